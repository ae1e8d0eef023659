//! Opens the collection that a value stores: a small one, the root of a large one, or a merged CRDT.

use quorate_collection::Kind;
use quorate_core::change::CrdtType;
use quorate_core::value::{ContentType, Value};

use super::{Collection, Member, PageReader, kind_of_root};
use crate::crdt;

/// Returns the type of the collection that a content type stores. Any other content type is a string.
pub(crate) fn kind_of(content_type: &ContentType) -> Option<Kind> {
    match CrdtType::of(content_type) {
        Some(CrdtType::Map) => Some(Kind::Hash),
        Some(CrdtType::Set) => Some(Kind::Set),
        _ => Kind::of(content_type.as_str()).or_else(|| kind_of_root(content_type.as_str())),
    }
}

impl<'a> Collection<'a> {
    /// Decodes a value whose content type is that of `kind`. Returns `None` if it is malformed or empty.
    pub(crate) fn decode(kind: Kind, value: &Value, reader: &'a PageReader<'a>) -> Option<Self> {
        let collection = if CrdtType::of(&value.content_type).is_some() {
            // The limits do not apply, because concurrent additions can take a CRDT beyond them.
            merged_members(kind, &value.bytes).map(|members| Self::of(kind, members, reader))
        } else if Kind::of(value.content_type.as_str()).is_some() {
            let elements = quorate_collection::decode(kind, &value.bytes).ok();
            elements.map(|elements| Self::of_elements(kind, &elements, &value.bytes, reader))
        } else {
            Self::of_root(value, reader)
        };
        collection.filter(|collection| !collection.is_empty())
    }
}

fn merged_members(kind: Kind, json: &[u8]) -> Option<Vec<Member>> {
    if kind == Kind::Set {
        return Some(crdt::set(json)?.into_iter().map(Member::named).collect());
    }
    Some(crdt::hash(json)?.into_iter().map(|(name, value)| Member { name, value, score: 0.0 }).collect())
}
