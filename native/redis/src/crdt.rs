//! How members, fields and values are stored in the sets and maps of eventual keys, which hold only text.
//!
//! Text stands for itself. Other bytes are escaped as a prefix and base64, and so is text that would be mistaken for such
//! an escape. Each text thus stands for exactly one byte string, so Redis can name whatever an HTTP client has written.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_core::change::Text;
use serde_json::value::RawValue;

const ESCAPE_PREFIX: &str = "quorate-base64:";

/// Returns the text that stores bytes.
#[must_use]
pub fn to_text(bytes: &[u8]) -> Text {
    plain_text(bytes).map_or_else(|| format!("{ESCAPE_PREFIX}{}", STANDARD.encode(bytes)).into(), Text::from)
}

/// Returns the JSON string that stores the value of a field.
#[must_use]
pub fn to_json(bytes: &[u8]) -> Text {
    serde_json::Value::from(to_text(bytes).as_str()).to_string().into()
}

fn from_text(text: String) -> Bytes {
    unescaped(&text).unwrap_or_else(|| text.into_bytes()).into()
}

/// Returns the bytes as text, if they need no escape.
fn plain_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| unescaped(text).is_none())
}

/// Decodes an escape. Each level of the recursion is a quarter shorter.
fn unescaped(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.strip_prefix(ESCAPE_PREFIX)?).ok().filter(|bytes| plain_text(bytes).is_none())
}

/// Decodes the merged value of a set.
pub(crate) fn set(json: &[u8]) -> Option<BTreeSet<Bytes>> {
    Some(serde_json::from_slice::<Vec<String>>(json).ok()?.into_iter().map(from_text).collect())
}

/// Decodes the merged value of a map. A value that is not a string reads as its JSON text.
pub(crate) fn hash(json: &[u8]) -> Option<Vec<(Bytes, Bytes)>> {
    let value = |json: &str| serde_json::from_str(json).map_or_else(|_| json.to_owned().into(), from_text);
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
    Some(fields.into_iter().map(|(name, json)| (from_text(name), value(json.get()))).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Nodes of other releases, backups and HTTP clients read this text.
    #[test]
    fn the_text_form_is_pinned() {
        let cases: [(&[u8], &str); 6] = [
            (b"", ""),
            ("é \"100%\"\0".as_bytes(), "é \"100%\"\0"),
            (b"\xff", "quorate-base64:/w=="),
            (b"quorate-base64:/w==", "quorate-base64:cXVvcmF0ZS1iYXNlNjQ6L3c9PQ=="),
            (b"quorate-base64:/w", "quorate-base64:/w"),
            (b"quorate-base64:aGk=", "quorate-base64:aGk="),
        ];
        for (bytes, text) in cases {
            assert_eq!((to_text(bytes), from_text(text.into())), (text.into(), bytes.into()));
        }
    }

    #[test]
    fn a_value_that_is_not_a_string_reads_as_its_json() {
        let fields = hash(br#"{"a":"\u00e9","b":1.50,"c":{"d": null},"e":"\ud800"}"#).unwrap();
        let values: Vec<_> = fields.into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["é", "1.50", r#"{"d": null}"#, r#""\ud800""#]);
    }

    proptest! {
        #[test]
        fn bytes_and_texts_correspond_one_to_one(mut bytes in prop::collection::vec(any::<u8>(), 0..3)) {
            for _ in 0..3 {
                prop_assert_eq!(from_text(to_text(&bytes).into()), &bytes);
                let text = format!("{ESCAPE_PREFIX}{}", STANDARD.encode(&bytes));
                prop_assert_eq!(to_text(&from_text(text.clone())), text.as_str());
                bytes = text.into_bytes();
            }
        }
    }
}
