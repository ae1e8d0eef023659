//! An edit of a key, with the version that it is based on. Pure.

use std::rc::Rc;

use quorate_collection::{Malformed, decode};

use super::elements::{ElementEdit, Elements};
use super::snapshot::Snapshot;
use super::value::{JSON, Value};
use super::{json, line_endings};
use crate::model::ttl;

/// The TTL to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ttl {
    /// The expiry time of the value that the edit started from, or none if it had none.
    Keep,
    /// No expiry.
    Never,
    /// A number of seconds from the write, as typed.
    Seconds(String),
}

/// An edit.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Draft {
    /// The read that the edit replaces.
    pub(crate) base: Rc<Snapshot>,
    /// The index of the sibling that the edit started from.
    pub(crate) source: usize,
    /// The value to write.
    pub(crate) value: Value,
    /// The TTL to write.
    pub(crate) ttl: Ttl,
    /// True if the value comes from the text area, which then stays whatever was pasted into it.
    pub(crate) is_typed: bool,
    /// The rows of a Redis collection. While they are invalid, `value` holds their last valid state.
    pub(crate) elements: Option<Rc<Elements>>,
}

impl Draft {
    /// Starts from one of the values that were read, or from an empty one for a new key.
    pub(crate) fn new(base: Rc<Snapshot>, source: usize) -> Self {
        let (value, ttl) = match base.versions.get(source) {
            Some(version) => (version.value.clone(), Ttl::Keep),
            None => (Value::new(JSON, ""), Ttl::Never),
        };
        let elements = Elements::of(&value).map(Rc::new);
        Self { base, source, value, ttl, is_typed: false, elements }
    }

    /// Starts from a merge of all siblings, with the longest of their TTLs.
    pub(crate) fn merged(base: Rc<Snapshot>, text: &str) -> Self {
        let longest = base.versions.iter().enumerate().max_by_key(|(_, version)| version.ttl_s.unwrap_or(u64::MAX));
        let source = longest.map_or(0, |(source, _)| source);
        let draft = Self::new(base, source);
        Self { value: Value::new(&draft.value.content_type, text), is_typed: true, ..draft }
    }

    /// Returns the value that the edit started from.
    pub(crate) fn original(&self) -> Option<&Value> {
        self.base.versions.get(self.source).map(|version| &version.value)
    }

    /// Returns true if saving would write exactly what was read.
    pub(crate) fn is_unchanged(&self) -> bool {
        self.keeps_value() && self.ttl == Ttl::Keep && self.elements.as_deref() == Elements::of(&self.value).as_ref()
    }

    /// Returns true if the edit changes at most the TTL.
    pub(crate) fn keeps_value(&self) -> bool {
        self.base.versions.len() == 1 && self.original() == Some(&self.value)
    }

    /// Returns the value as text, if it is edited as text.
    pub(crate) fn text(&self) -> Option<&str> {
        if self.value.collection().is_some() {
            return None;
        }
        if self.is_typed { std::str::from_utf8(&self.value.bytes).ok() } else { self.value.text() }
    }

    /// Applies the new content of the text area.
    pub(crate) fn type_text(&mut self, typed: &str) {
        // Undoing all edits restores every byte, even the line endings of deleted lines.
        let original = self.original().and_then(Value::text).filter(|text| line_endings::normalized(text) == typed);
        let text = original.map_or_else(|| line_endings::edited(self.text().unwrap_or_default(), typed), Into::into);
        self.value.bytes = text.as_bytes().into();
        self.is_typed = true;
    }

    /// Replaces the value or its content type. Without bytes, it starts a new collection.
    pub(crate) fn set_value(&mut self, value: Value) {
        let blank =
            value.collection().filter(|_| value.bytes.is_empty()).map(|kind| Elements { kind, rows: Vec::new() });
        self.elements = Elements::of(&value).or(blank).map(Rc::new);
        self.value = value;
    }

    /// Changes an element of a Redis collection.
    pub(crate) fn edit_element(&mut self, edit: ElementEdit) {
        let Some(elements) = self.elements.as_mut().map(Rc::make_mut) else { return };
        elements.apply(edit);
        if let Ok(bytes) = elements.encode() {
            self.value.bytes = bytes.into();
        }
    }

    /// Returns true if the edit removes the last element, and with it the key.
    pub(crate) fn deletes_key(&self) -> bool {
        self.original().is_some() && self.elements.as_ref().is_some_and(|elements| elements.rows.is_empty())
    }

    /// Returns the reason why a value that is declared as a Redis collection cannot be saved.
    pub(crate) fn collection_error(&self) -> Option<String> {
        match &self.elements {
            Some(elements) if elements.rows.is_empty() && !self.deletes_key() => Some(Malformed::Empty.to_string()),
            Some(elements) => elements.encode().err(),
            None => decode(self.value.collection()?, &self.value.bytes).err().map(|error| error.to_string()),
        }
    }

    /// Returns the syntax error of a value that is declared as JSON.
    pub(crate) fn json_error(&self) -> Option<String> {
        if !self.value.is_json() {
            return None;
        }
        std::str::from_utf8(&self.value.bytes).map_or_else(|_| Some("it is not UTF-8".into()), json::error)
    }

    /// Returns the TTL to write. `current` is a read of the version that the edit is based on.
    pub(crate) fn ttl_s(&self, current: &Snapshot, now_ms: f64) -> Result<Option<u64>, String> {
        match &self.ttl {
            Ttl::Keep => Ok(current.ttl_s(self.source, now_ms).map(|ttl_s| ttl_s.max(1))),
            Ttl::Never => Ok(None),
            Ttl::Seconds(typed) => ttl::parse_seconds(typed.trim()).map(Some),
        }
    }

    /// Bases the edit on a newer read. It keeps its own expiry time; if that has passed, the user must enter a TTL.
    pub(crate) fn rebase(&mut self, current: Rc<Snapshot>, now_ms: f64) {
        if self.ttl == Ttl::Keep {
            self.ttl = match self.base.ttl_s(self.source, now_ms) {
                None => Ttl::Never,
                Some(0) => Ttl::Seconds(String::new()),
                Some(left) => Ttl::Seconds(left.to_string()),
            };
        }
        self.base = current;
        self.source = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::{Precondition, Version};
    use super::*;

    fn snapshot(values: &[(&str, Option<u64>)]) -> Rc<Snapshot> {
        let version = |(text, ttl_s): &(&str, Option<u64>)| Version {
            value: Value::new(JSON, text),
            ttl_s: *ttl_s,
            deadline_ms: None,
            written_s: None,
        };
        let (versions, precondition) = (values.iter().map(version).collect(), Precondition::Context(String::new()));
        Rc::new(Snapshot { versions, precondition, is_sloppy: false, read_at_ms: 0.0 })
    }

    #[test]
    fn undoing_an_edit_restores_every_byte() {
        let mut draft = Draft::new(snapshot(&[("[1,\r\n2,\n3]", None)]), 0);
        draft.type_text("[3]");
        assert!(!draft.is_unchanged());
        draft.type_text("[1,\n2,\n3]");
        assert!(draft.is_unchanged());
    }

    #[test]
    fn a_pasted_control_character_can_be_removed_again() {
        let mut draft = Draft::new(snapshot(&[("1\r\n", None)]), 0);
        draft.type_text("1\n\x1b");
        assert_eq!(draft.text(), Some("1\r\n\x1b"));
    }

    #[test]
    fn the_expiry_time_survives_an_edit_and_a_conflict() {
        let mut draft = Draft::new(snapshot(&[("1", Some(100))]), 0);
        assert_eq!(draft.ttl_s(&draft.base, 30_000.0), Ok(Some(70)));
        let mut expired = draft.clone();
        draft.rebase(snapshot(&[("2", None)]), 40_000.0);
        assert_eq!(draft.ttl_s(&draft.base, 40_000.0), Ok(Some(60)));
        expired.rebase(snapshot(&[]), 200_000.0);
        assert!(expired.ttl_s(&expired.base, 200_000.0).is_err(), "an elapsed TTL does not become none");
    }

    #[test]
    fn a_merge_has_the_longest_ttl() {
        for (ttls, expected) in [([Some(5), Some(9)], Some(9)), ([None, Some(5)], None)] {
            let draft = Draft::merged(snapshot(&[("[1]", ttls[0]), ("[2]", ttls[1])]), "[1,2]");
            assert_eq!(draft.ttl_s(&draft.base, 0.0), Ok(expected));
        }
    }
}
