//! The headers `If-Match` and `If-None-Match`: conditions of a transaction for writes, and a check of the result for reads.
//!
//! A weak tag counts as a strong one. Proxies that compress a response weaken its tag, but the revision in it stays exact.

use hyper::HeaderMap;
use hyper::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use quorate_core::transaction::{Compare, Condition, Revision, StrongKey};

use crate::http::common::error::ApiError;

/// Returns the test for a revision. As in etcd, an absent key has revision 0.
pub(super) const fn has_revision(revision: Revision) -> Compare {
    if revision.0 == 0 { Compare::Exists(false) } else { Compare::Revision(revision) }
}

/// Returns the conditions that the headers of a write set for its key.
pub(super) fn of_headers(headers: &HeaderMap, key: &StrongKey) -> Result<Vec<Condition>, ApiError> {
    let mut tests = Vec::new();
    match tags(headers, IF_MATCH)[..] {
        [] => {}
        ["*"] => tests.push(Compare::Exists(true)),
        [tag] if let Some(revision) = revision(tag) => tests.push(has_revision(revision)),
        ref tags => {
            let tags = tags.join(", ");
            return Err(ApiError::invalid(format!(
                "If-Match of a write must be * or one revision in quotes, as in an ETag, not {tags}; nothing was changed"
            )));
        }
    }
    match tags(headers, IF_NONE_MATCH)[..] {
        [] => {}
        ["*"] => tests.push(Compare::Exists(false)),
        ref tags => {
            let tags = tags.join(", ");
            return Err(ApiError::invalid(format!(
                "If-None-Match of a write must be *, for a key that does not exist, not {tags}; nothing was changed"
            )));
        }
    }
    Ok(tests.into_iter().map(|test| Condition { key: key.clone(), test }).collect())
}

/// The effect of its conditions on a read of an existing key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReadCondition {
    Holds,
    /// `If-None-Match` lists the revision.
    NotModified,
    /// `If-Match` does not list the revision.
    Fails,
}

impl ReadCondition {
    pub(super) fn of(headers: &HeaderMap, current: Revision) -> Self {
        let is_current = |tag: &&str| *tag == "*" || revision(tag) == Some(current);
        if headers.contains_key(IF_MATCH) && !tags(headers, IF_MATCH).iter().any(is_current) {
            Self::Fails
        } else if tags(headers, IF_NONE_MATCH).iter().any(is_current) {
            Self::NotModified
        } else {
            Self::Holds
        }
    }
}

/// Returns the tags of a header, from all its lines.
fn tags(headers: &HeaderMap, name: HeaderName) -> Vec<&str> {
    let lines = headers.get_all(name).into_iter().map(|line| line.to_str().unwrap_or_default());
    lines.flat_map(|line| line.split(',')).map(str::trim).collect()
}

/// Parses a revision, in quotes or without.
fn revision(tag: &str) -> Option<Revision> {
    let tag = tag.strip_prefix("W/").unwrap_or(tag);
    let bare = tag.strip_prefix('"').map_or(Some(tag), |tag| tag.strip_suffix('"'))?;
    bare.parse().ok().map(Revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &HeaderName, lines: &str) -> HeaderMap {
        lines.split('\n').map(|line| (name.clone(), line.parse().expect("good"))).collect()
    }

    #[test]
    fn headers_of_a_write_are_conditions_or_rejected() {
        let key = StrongKey::new("k").expect("good");
        for (name, text, expected) in [
            (IF_MATCH, "\"12\"", Some(Compare::Revision(Revision(12)))),
            (IF_MATCH, "12", Some(Compare::Revision(Revision(12)))),
            (IF_MATCH, "W/\"1\"", Some(Compare::Revision(Revision(1)))),
            (IF_MATCH, "\"0\"", Some(Compare::Exists(false))),
            (IF_MATCH, "*", Some(Compare::Exists(true))),
            (IF_MATCH, "\"1\", \"2\"", None),
            (IF_MATCH, "\"1\"\n\"2\"", None),
            (IF_MATCH, "", None),
            (IF_NONE_MATCH, "*", Some(Compare::Exists(false))),
            (IF_NONE_MATCH, "\"1\"", None),
        ] {
            let found = of_headers(&headers(&name, text), &key).ok();
            let found = found.map(|found| found.into_iter().map(|one| one.test).collect());
            assert_eq!(found, expected.map(|test| vec![test]), "{name}: {text}");
        }
        assert_eq!(of_headers(&HeaderMap::new(), &key).expect("good"), []);
    }

    #[test]
    fn a_read_evaluates_lists_of_tags() {
        for (name, text, expected) in [
            (IF_MATCH, "\"6\", \"7\"", ReadCondition::Holds),
            (IF_MATCH, "*", ReadCondition::Holds),
            (IF_MATCH, "\"6\"", ReadCondition::Fails),
            (IF_NONE_MATCH, "\"6\"\nW/\"7\"", ReadCondition::NotModified),
            (IF_NONE_MATCH, "*", ReadCondition::NotModified),
            (IF_NONE_MATCH, "\"6\", \"other\"", ReadCondition::Holds),
        ] {
            assert_eq!(ReadCondition::of(&headers(&name, text), Revision(7)), expected, "{name}: {text}");
        }
    }
}
