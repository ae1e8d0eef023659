//! Parses query parameters.

use std::time::Duration;

use hyper::Uri;
use percent_encoding::percent_decode_str;
use quorate_api::TtlUnit;
use quorate_core::id::Key;
use quorate_core::limits;
use quorate_core::shard::Quorum;

use super::error::ApiError;
use crate::limits::LIST_KEYS_MAX;
use crate::runtime::Regions;
use crate::text::is_percent_encoded;

/// The default number of keys in a list.
const LIMIT_DEFAULT: usize = 1_000;

/// The parameters of one request, decoded.
#[derive(Debug, Default)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn of(uri: &Uri) -> Result<Self, ApiError> {
        let text = uri.query().unwrap_or_default();
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            // In a query, and only there, a plus sign is a space.
            Ok((decode(&name.replace('+', " "))?, decode(&value.replace('+', " "))?))
        });
        pairs.collect::<Result<_, ApiError>>().map(Self)
    }

    /// Returns the value of a parameter; the last one if it is repeated.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().rev().find(|(of, _)| of == name).map(|(_, value)| value.as_str())
    }

    /// Parses a required parameter as a key.
    pub(crate) fn key(&self, name: &str) -> Result<Key, ApiError> {
        match self.get(name) {
            Some(text) => Ok(Key::new(text)?),
            None => Err(ApiError::invalid(format!("the parameter {name} is missing: add ?{name}=KEY"))),
        }
    }

    /// Parses the optional `content_type`. A type has no spaces, so one is an unescaped plus sign, as in `image/svg+xml`.
    pub(crate) fn content_type(&self) -> Result<Option<String>, ApiError> {
        let Some(text) = self.get("content_type") else { return Ok(None) };
        if text.is_empty() || !text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
            return Err(ApiError::invalid(format!(
                "content_type must be a media type such as image/png, not {text:?}"
            )));
        }
        let (name, parameters) = text.split_at(text.find(';').unwrap_or(text.len()));
        Ok(Some(name.trim().replace(' ', "+") + parameters))
    }

    /// Parses an optional integer.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let parse = |text: &str| {
            let digits = text.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
            digits
                .map_or(text, |(digits, _)| digits)
                .parse()
                .map_err(|_| ApiError::invalid(format!("{name} must be a whole number, not {text:?}")))
        };
        self.get(name).map(parse).transpose()
    }

    /// Parses a quorum: 1 to the replication factor, or `all`.
    pub(crate) fn quorum(&self, name: &str, replication_factor: u8) -> Result<Option<Quorum>, ApiError> {
        match self.get(name) {
            Some("all") => Ok(Some(Quorum::All)),
            _ => Ok(self.count(name, replication_factor)?.map(Quorum::Count)),
        }
    }

    /// Parses a primary quorum, which counts only owners: 1 to the replication factor, or `all`.
    pub(crate) fn primaries(&self, name: &str, replication_factor: u8) -> Result<Option<u8>, ApiError> {
        match self.get(name) {
            Some("all") => Ok(Some(replication_factor)),
            _ => self.count(name, replication_factor),
        }
    }

    fn count(&self, name: &str, replication_factor: u8) -> Result<Option<u8>, ApiError> {
        let Some(text) = self.get(name) else { return Ok(None) };
        match text.parse() {
            Ok(count) if (1..=replication_factor).contains(&count) => Ok(Some(count)),
            _ => Err(ApiError::invalid(format!(
                "{name} must be 1 to {replication_factor} (the replication factor) or all, not {text:?}"
            ))),
        }
    }

    /// Parses an optional boolean.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        match self.get(name) {
            None => Ok(None),
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(text) => Err(ApiError::invalid(format!("{name} must be true or false, not {text:?}"))),
        }
    }

    /// Parses the regions in which a request needs its quorum.
    pub(crate) fn regions(&self) -> Result<Regions, ApiError> {
        match self.get("regions") {
            None | Some("local") => Ok(Regions::Local),
            Some("all") if self.flag("sloppy")? == Some(true) => {
                Err(ApiError::invalid("regions=all needs a strict quorum: remove sloppy=true"))
            }
            Some("all") => Ok(Regions::All),
            Some(other) => Err(ApiError::invalid(format!("regions must be local or all, not {other:?}"))),
        }
    }

    /// Returns the unit of the TTLs in the body.
    pub(crate) fn ttl_unit(&self) -> Result<TtlUnit, ApiError> {
        match self.get("ttl_unit") {
            None | Some("s") => Ok(TtlUnit::Seconds),
            Some("ms") => Ok(TtlUnit::Milliseconds),
            Some(other) => Err(ApiError::invalid(format!("ttl_unit must be s or ms, not {other:?}"))),
        }
    }

    /// Parses the request timeout.
    pub(crate) fn timeout(&self) -> Result<Option<Duration>, ApiError> {
        Ok(self.number("timeout_ms")?.map(Duration::from_millis))
    }

    /// Parses the request timeout and checks its range, for requests where the core does not.
    pub(crate) fn bounded_timeout(&self) -> Result<Option<Duration>, ApiError> {
        let max = limits::TIMEOUT_MAX;
        match self.timeout()? {
            Some(timeout) if timeout.is_zero() || timeout > max => {
                Err(ApiError::invalid(format!("timeout_ms must be 1 to {}", max.as_millis())))
            }
            timeout => Ok(timeout),
        }
    }

    /// Returns the prefix of the selected keys; empty for all keys.
    pub(crate) fn prefix(&self) -> Result<&str, ApiError> {
        let (prefix, max) = (self.get("prefix").unwrap_or_default(), limits::KEY_BYTES_MAX);
        if prefix.len() > max {
            return Err(ApiError::invalid(format!("prefix has {} bytes, but a key has at most {max}", prefix.len())));
        }
        Ok(prefix)
    }

    /// Returns the prefix of the keys to delete. An empty one needs `all=true`, because an unset variable is empty too.
    pub(crate) fn prefix_to_delete(&self) -> Result<&str, ApiError> {
        let prefix = self.prefix()?;
        match (prefix, self.flag("all")?) {
            ("", None | Some(false)) => Err(ApiError::invalid(
                "the parameter prefix is missing or empty, and nothing was deleted: to delete every key, send all=true",
            )),
            (_, Some(true)) if !prefix.is_empty() => {
                Err(ApiError::invalid("prefix and all=true cannot be combined: send only one"))
            }
            _ => Ok(prefix),
        }
    }

    /// Parses the maximum number of entries in a list.
    pub(crate) fn limit(&self) -> Result<usize, ApiError> {
        let Some(limit) = self.number("limit")? else { return Ok(LIMIT_DEFAULT) };
        let allowed = usize::try_from(limit).ok().filter(|limit| (1..=LIST_KEYS_MAX).contains(limit));
        allowed.ok_or_else(|| ApiError::invalid(format!("limit must be 1 to {LIST_KEYS_MAX}, not {limit}")))
    }
}

/// Parses the key at the end of a path.
pub(crate) fn key_in_path(uri: &Uri, prefix: &str) -> Result<Key, ApiError> {
    Ok(Key::new(&decode(uri.path().strip_prefix(prefix).unwrap_or_default())?)?)
}

/// Decodes percent-encoded UTF-8, and rejects invalid input.
fn decode(text: &str) -> Result<String, ApiError> {
    if !is_percent_encoded(text) {
        return Err(ApiError::invalid(format!(
            "{text:?} is not percent-encoded: % must be followed by two hex digits"
        )));
    }
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| ApiError::invalid(format!("{text:?} is not percent-encoded UTF-8")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> Query {
        Query::of(&format!("/x?{text}").parse().expect("a URI")).expect("well-formed")
    }

    fn key(path: &str) -> Option<String> {
        key_in_path(&path.parse().expect("a URI"), "/api/v1/data/").ok().map(|key| key.to_string())
    }

    #[test]
    fn parameters_are_decoded_and_the_last_one_counts() {
        let query = query("key=a%20b+c%2Bd&r=1&r=2&flag&=x&&");
        assert_eq!(query.get("key"), Some("a b c+d"));
        assert_eq!(query.get("r"), Some("2"));
        assert_eq!(query.get("flag"), Some(""));
        assert_eq!(query.get("w"), None);
    }

    #[test]
    fn quorums_are_one_to_the_replication_factor_or_all() {
        for (text, expected) in [
            ("w=1", Some(Quorum::Count(1))),
            ("w=3", Some(Quorum::Count(3))),
            ("w=all", Some(Quorum::All)),
            ("x=1", None),
        ] {
            assert_eq!(query(text).quorum("w", 3).expect("good"), expected, "{text}");
        }
        for text in ["w=0", "w=4", "w=300", "w=-1", "w=", "w=two"] {
            assert!(query(text).quorum("w", 3).is_err(), "{text}");
            assert!(query(text).primaries("w", 3).is_err(), "{text}");
        }
        assert_eq!(query("pw=all").primaries("pw", 3).expect("good"), Some(3));
    }

    #[test]
    fn flags_are_true_or_false_and_nothing_else() {
        assert_eq!(query("a=b").flag("sloppy").ok(), Some(None));
        assert_eq!(query("sloppy=false").flag("sloppy").ok(), Some(Some(false)));
        assert_eq!(query("sloppy=true").flag("sloppy").ok(), Some(Some(true)));
        for malformed in ["sloppy", "sloppy=", "sloppy=0", "sloppy=False"] {
            assert!(query(malformed).flag("sloppy").is_err(), "{malformed}");
        }
    }

    #[test]
    fn keys_in_paths_are_percent_encoded_utf8() {
        for (path, expected) in [
            ("/api/v1/data/user:123", Some("user:123")),
            ("/api/v1/data/a%2Fb%20c", Some("a/b c")),
            ("/api/v1/data/a+b", Some("a+b")),
            ("/api/v1/data/%C3%A4", Some("ä")),
            ("/api/v1/data/a/b", Some("a/b")),
            ("/api/v1/data//a//b/", Some("/a//b/")),
            ("/api/v1/data/", None),
            ("/api/v1/data/%zz", None),
            ("/api/v1/data/%4", None),
            ("/api/v1/data/%FF", None),
        ] {
            assert_eq!(key(path).as_deref(), expected, "{path}");
        }
    }
}
