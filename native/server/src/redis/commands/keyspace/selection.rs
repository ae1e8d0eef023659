//! The keys that a command on a whole database concerns: by its pattern and type, and by the prefixes of the token.

use bytes::Bytes;
use quorate_core::limits::KEY_BYTES_MAX;
use quorate_core::redis_key::database_of;
use quorate_redis::key::{PREFIX, from_stored_name, stored_name};
use quorate_redis::{Error, glob};

use crate::redis::limits::MATCH_STEPS_MAX;
use crate::redis::state::session::Session;

/// A key of a page.
pub(super) struct Listed {
    pub(super) stored_name: Bytes,
    pub(super) type_name: &'static str,
    pub(super) ttl_ms: Option<u64>,
}

pub(super) struct Selection {
    /// The prefixes of the stored names, in order. None starts with another.
    pub(super) prefixes: Vec<String>,
    database: u8,
    pattern: Option<Bytes>,
    type_name: Option<Bytes>,
}

impl Selection {
    /// Selects the keys of the session's database that match.
    pub(super) fn of_database(
        session: &Session,
        pattern: Option<Bytes>,
        type_name: Option<Bytes>,
    ) -> Result<Self, Error> {
        let all = Self::of_prefix(session, stored_name(session.database, b""))?;
        let prefix = stored_name(session.database, literal_prefix(pattern.as_deref().unwrap_or_default()).as_bytes());
        Ok(Self { prefixes: intersection(&prefix, &all.prefixes), pattern, type_name, ..all })
    }

    /// Selects the stored names with a prefix. Fails if the token may use none of them.
    pub(super) fn of_prefix(session: &Session, prefix: String) -> Result<Self, Error> {
        let allowed = session.token.as_ref().and_then(|token| token.grant.prefixes.as_ref());
        let prefixes = allowed.map_or_else(|| vec![prefix.clone()], |allowed| intersection(&prefix, &allowed.to_vec()));
        if prefixes.is_empty() {
            session.check_name(&prefix)?;
        }
        Ok(Self { prefixes, database: session.database, pattern: None, type_name: None })
    }

    /// Returns whether a stored name has one of the prefixes.
    pub(super) fn covers(&self, stored_name: &str) -> bool {
        self.prefixes.iter().any(|prefix| stored_name.starts_with(prefix))
    }

    /// Returns whether each database is selected entirely or not at all, apart from the pattern and the type.
    pub(super) fn is_whole_databases(&self) -> bool {
        let is_database =
            |prefix: &str| database_of(prefix.as_bytes()).is_some_and(|one| stored_name(one, b"") == prefix);
        self.prefixes.iter().all(|prefix| prefix == PREFIX || is_database(prefix))
    }

    /// Returns the longest prefix of all selected names.
    pub(super) fn common_prefix(&self) -> Option<&str> {
        let (first, last) = (self.prefixes.first()?, self.prefixes.last()?);
        let shared = first.chars().zip(last.chars()).take_while(|(one, other)| one == other);
        first.get(..shared.map(|(one, _)| one.len_utf8()).sum())
    }

    /// Returns the keys of a page that match the pattern and the type, as the client names them.
    pub(super) fn matching(&self, page: &[Listed]) -> Result<Vec<Bytes>, Error> {
        let has_type = |listed: &&Listed| {
            self.type_name.as_ref().is_none_or(|name| name.eq_ignore_ascii_case(listed.type_name.as_bytes()))
        };
        let (mut keys, mut steps) = (Vec::new(), MATCH_STEPS_MAX);
        for key in
            page.iter().filter(has_type).filter_map(|listed| from_stored_name(self.database, &listed.stored_name))
        {
            let is_match = self.pattern.as_ref().map_or(Some(true), |one| glob::matches_within(one, &key, &mut steps));
            if is_match.ok_or(Error::fixed("ERR the pattern is too slow to match: simplify it, or lower COUNT"))? {
                keys.push(key);
            }
        }
        Ok(keys)
    }
}

/// Returns the start of every key that matches. It ends before any byte that is not UTF-8, whose encoding depends on the
/// bytes after it.
fn literal_prefix(pattern: &[u8]) -> String {
    let (mut prefix, mut rest) = (Vec::new(), pattern);
    while prefix.len() < KEY_BYTES_MAX {
        rest = match rest {
            [b'\\', byte, rest @ ..] => {
                prefix.push(*byte);
                rest
            }
            [] | [b'*' | b'?' | b'[', ..] => break,
            [byte, rest @ ..] => {
                prefix.push(*byte);
                rest
            }
        };
    }
    prefix.utf8_chunks().next().map(|chunk| chunk.valid().to_owned()).unwrap_or_default()
}

/// Returns the prefixes of the names that start with `prefix` and with one of `allowed`.
fn intersection(prefix: &str, allowed: &[String]) -> Vec<String> {
    let longer = |other: &String| match other.starts_with(prefix) {
        true => Some(other.clone()),
        false => prefix.starts_with(other).then(|| prefix.to_owned()),
    };
    let mut prefixes: Vec<String> =
        allowed.iter().filter_map(longer).filter(|one| one.len() <= KEY_BYTES_MAX).collect();
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(&*earlier));
    prefixes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_literal_prefix_ends_at_the_first_wildcard() {
        let cases: [(&[u8], &str); 5] =
            [(b"user:*", "user:"), (b"a\\*b?c", "a*b"), (b"[ab]", ""), (b"a\xc3*", "a"), ("é%".as_bytes(), "é%")];
        for (pattern, prefix) in cases {
            assert_eq!(literal_prefix(pattern), prefix);
        }
    }

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(&b"a%*?\\\xc3\xa9"[..]), 0..4)
    }

    proptest! {
        #[test]
        fn the_literal_prefix_excludes_no_match(pattern in bytes(), keys in prop::collection::vec(bytes(), 200)) {
            let prefix = stored_name(0, literal_prefix(&pattern).as_bytes());
            for key in keys.iter().filter(|key| glob::matches(&pattern, key)) {
                prop_assert!(stored_name(0, key).starts_with(&prefix), "{key:?}");
            }
        }

        #[test]
        fn each_allowed_name_has_exactly_one_prefix(
            prefix in "[ab]{0,2}",
            allowed in prop::collection::vec("[ab]{0,3}", 0..4),
            name in "[ab]{0,4}",
        ) {
            let is_selected = name.starts_with(&prefix) && allowed.iter().any(|one| name.starts_with(one));
            let count = intersection(&prefix, &allowed).iter().filter(|one| name.starts_with(*one)).count();
            prop_assert_eq!(count, usize::from(is_selected));
        }
    }
}
