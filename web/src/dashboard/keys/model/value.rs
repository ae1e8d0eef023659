//! A value as exact bytes with a content type, and the ways to show it. Pure.

use std::fmt::Write as _;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{CrdtType, StoredValue};
use quorate_collection::{Element, Kind, decode, encode_score};
use quorate_core::transaction::ROOT_TYPE_PREFIX;

use super::escape::quoted;
use crate::text::format;

/// The content type of JSON.
pub(crate) const JSON: &str = "application/json";
/// The content type of text that is not JSON.
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
/// The content type of bytes of an unknown type.
pub(crate) const BINARY: &str = "application/octet-stream";
/// The size of the largest value that is edited as text. A browser's text area lags beyond it.
const EDITABLE_BYTES_MAX: usize = 256 * 1_024;
/// The number of bytes in a hex preview.
pub(crate) const HEX_BYTES: usize = 256;

/// A value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Value {
    /// The content type, as it was stored.
    pub(crate) content_type: String,
    /// The bytes.
    pub(crate) bytes: Rc<[u8]>,
}

impl Value {
    /// Creates a value.
    pub(crate) fn new(content_type: &str, bytes: impl AsRef<[u8]>) -> Self {
        Self { content_type: content_type.into(), bytes: bytes.as_ref().into() }
    }

    /// Decodes a value from a response. Base64 takes precedence, because only it has the whitespace around JSON.
    pub(crate) fn decode(stored: &StoredValue<'_>) -> Result<Self, String> {
        match (&stored.value_base64, stored.value) {
            (Some(text), _) => {
                let bytes =
                    STANDARD.decode(text).map_err(|error| format!("the node sent an invalid value: {error}"))?;
                Ok(Self::new(stored.content_type.as_deref().unwrap_or(BINARY), bytes))
            }
            (None, Some(json)) => Ok(Self::new(stored.crdt_type.map_or(JSON, CrdtType::content_type), json.get())),
            (None, None) => Err("the node sent a kind of value that this dashboard cannot show".into()),
        }
    }

    /// Returns the type of a merged value, or `None` for a plain value.
    pub(crate) fn crdt_type(&self) -> Option<CrdtType> {
        CrdtType::of(&self.content_type)
    }

    /// Returns the type of Redis collection that the content type declares.
    pub(crate) fn collection(&self) -> Option<Kind> {
        Kind::of(&self.content_type)
    }

    /// Returns the type of the large Redis collection whose root this is.
    pub(crate) fn large_collection(&self) -> Option<Kind> {
        kind_of_root(&self.content_type)
    }

    /// Returns a line of text for each element of a valid Redis collection.
    pub(crate) fn element_lines(&self) -> Option<String> {
        let kind = self.collection()?;
        Some(decode(kind, &self.bytes).ok()?.into_iter().map(|element| element_line(kind, element)).collect())
    }

    /// Returns the bytes in Base64.
    pub(crate) fn base64(&self) -> String {
        STANDARD.encode(&self.bytes)
    }

    /// Returns true if the content type declares JSON.
    pub(crate) fn is_json(&self) -> bool {
        let essence = essence(&self.content_type).to_ascii_lowercase();
        essence == JSON || essence.ends_with("+json")
    }

    /// Returns the value as text, unless it is binary or too large to edit.
    pub(crate) fn text(&self) -> Option<&str> {
        self.any_text().filter(|text| text.len() <= EDITABLE_BYTES_MAX)
    }

    /// Returns the value as text of any size, unless it is binary.
    pub(crate) fn any_text(&self) -> Option<&str> {
        as_text(&self.bytes)
    }

    /// Returns the content type that claims no more than whether the value is text.
    pub(crate) fn plain_type(&self) -> &'static str {
        if self.any_text().is_some() { TEXT } else { BINARY }
    }

    /// Returns the formatted size.
    pub(crate) fn size(&self) -> String {
        format::bytes(self.bytes.len() as u64)
    }

    /// Returns the beginning of the value on one line.
    pub(crate) fn preview(&self) -> String {
        if let Some(kind) = self.collection() {
            let joined = |lines: String| format::short(&lines.lines().take(80).collect::<Vec<_>>().join(", "), 80);
            return self.element_lines().map_or_else(|| format!("(malformed {})", kind.name()), joined);
        }
        match self.any_text() {
            Some("") => "(empty)".into(),
            Some(text) => format::short(&text.split_whitespace().take(80).collect::<Vec<_>>().join(" "), 80),
            None => format!("({})", type_label(&self.content_type)),
        }
    }

    /// Returns a hex dump of the first [`HEX_BYTES`].
    pub(crate) fn hex(&self) -> String {
        let mut dump = String::new();
        for (row, bytes) in self.bytes.chunks(16).take(HEX_BYTES / 16).enumerate() {
            let hex: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            let printable = |byte: &u8| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' };
            let ascii: String = bytes.iter().map(printable).collect();
            writeln!(dump, "{:04x}  {:47}  {ascii}", row * 16, hex.join(" ")).expect("a string accepts any text");
        }
        dump
    }
}

fn kind_of_root(content_type: &str) -> Option<Kind> {
    Kind::of_redis_name(content_type.strip_prefix(ROOT_TYPE_PREFIX)?)
}

/// Returns an element of a collection as a line of text.
pub(crate) fn element_line(kind: Kind, element: Element<'_>) -> String {
    let name = visible(&quoted(element.name));
    match kind {
        Kind::Hash => format!("{name}: {}\n", visible(&quoted(element.value))),
        Kind::SortedSet => format!("{name}: {}\n", score_text(element.score)),
        Kind::Set | Kind::List => name + "\n",
    }
}

/// Returns bytes as text, unless they are binary.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |byte: &u8| *byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r');
    std::str::from_utf8(bytes).ok().filter(|_| !bytes.iter().any(is_binary))
}

/// Formats the score of a member exactly.
pub(crate) fn score_text(score: f64) -> String {
    encode_score(score).trim_end_matches(".0").into()
}

fn essence(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

/// Abbreviates a content type for a list.
pub(crate) fn type_label(content_type: &str) -> &str {
    if let Some(kind) = Kind::of(content_type).or_else(|| kind_of_root(content_type)) {
        return kind.name();
    }
    match essence(content_type) {
        JSON => "JSON",
        "text/plain" => "text",
        BINARY => "bytes",
        other => CrdtType::of(other).map_or(other, |kind| kind.name()),
    }
}

/// Replaces control characters and bidirectional overrides in a name with visible ones, so that different names look
/// different.
pub(crate) fn visible(name: &str) -> String {
    let mut shown = String::new();
    for character in name.chars() {
        match character {
            '\0'..='\x1f' => shown.extend(char::from_u32(0x2400 + u32::from(character))),
            '\x7f'..='\u{9f}' | '\u{200b}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' => {
                shown.extend(character.escape_unicode());
            }
            _ => shown.push(character),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_decoded_byte_for_byte() {
        for (response, content_type, bytes) in [
            (r#"{"value": null}"#, JSON, &b"null"[..]),
            (
                r#"{"value": {"b": 12345678901234567890123,  "a":1.0}}"#,
                JSON,
                br#"{"b": 12345678901234567890123,  "a":1.0}"#,
            ),
            (r#"{"value": 1, "value_base64": "MQo=", "content_type": "application/json"}"#, JSON, b"1\n"),
            (r#"{"value_base64": "", "content_type": "a/b"}"#, "a/b", b""),
            (r#"{"value_base64": "/w==", "content_type": "a/b"}"#, "a/b", b"\xff"),
        ] {
            let stored = serde_json::from_str(response).expect("JSON");
            assert_eq!(Value::decode(&stored), Ok(Value::new(content_type, bytes)), "{response}");
        }
        assert!(Value::decode(&StoredValue::default()).is_err());
    }

    #[test]
    fn only_small_utf8_without_control_characters_is_edited_as_text() {
        let large = vec![b'a'; EDITABLE_BYTES_MAX + 1];
        for (bytes, is_text) in
            [(&b""[..], true), (b"a\r\n\tb", true), (b"a\0", false), (b"\xff", false), (&large, false)]
        {
            assert_eq!(Value::new(TEXT, bytes).text().is_some(), is_text);
        }
    }

    #[test]
    fn invisible_characters_in_a_name_are_shown() {
        assert_eq!(visible("a\nb\u{202e}ü"), "a␊b\\u{202e}ü");
    }
}
