//! Redis values, and how they are stored. A string is stored as its bytes. A collection is one value with a content type of
//! its own, encoded as a RESP array of bulk strings. These encodings never change. The merged value of a CRDT is
//! decoded too: a counter is a string, and a map is a hash.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use quorate_core::change::CrdtType;
use quorate_core::value::{ContentType, Value};

use crate::error::Error;
use crate::limits::{COLLECTION_BYTES_MAX, MEMBERS_MAX};
use crate::reply::{bulk, header};
use crate::{crdt, number};

const STRING: &str = "application/octet-stream";
const HASH: &str = "application/x-redis-hash";
const SET: &str = "application/x-redis-set";
const LIST: &str = "application/x-redis-list";
const SORTED_SET: &str = "application/x-redis-zset";

const MALFORMED: Error =
    Error::fixed("ERR the key has the content type of a collection, but not its encoding: delete or overwrite it");

/// Fields and their values, in the order of their creation.
pub type Hash = Vec<(Bytes, Bytes)>;
/// Members.
pub type Set = BTreeSet<Bytes>;
/// Elements, from left to right.
pub type List = VecDeque<Bytes>;
/// Members with their scores, ordered by score and then by member.
pub type SortedSet = Vec<(Bytes, f64)>;

/// The value of a key.
#[derive(Clone, Debug, PartialEq)]
pub enum Object {
    /// A string.
    String(Bytes),
    /// A hash.
    Hash(Hash),
    /// A set.
    Set(Set),
    /// A list.
    List(List),
    /// A sorted set.
    SortedSet(SortedSet),
}

/// Returns the Redis type of a stored value, as `TYPE` names it. Any other content type is a string.
#[must_use]
pub fn type_name(content_type: &ContentType) -> &'static str {
    match (content_type.as_str(), CrdtType::of(content_type)) {
        (HASH, _) | (_, Some(CrdtType::Map)) => "hash",
        (SET, _) | (_, Some(CrdtType::Set)) => "set",
        (LIST, _) => "list",
        (SORTED_SET, _) => "zset",
        _ => "string",
    }
}

impl Object {
    /// Returns the number of members of a collection, and their size in bytes.
    #[must_use]
    pub fn size(&self) -> Option<(usize, usize)> {
        Some(match self {
            Self::String(_) => return None,
            Self::Hash(hash) => (hash.len(), hash.iter().map(|(field, value)| field.len() + value.len()).sum()),
            Self::Set(set) => (set.len(), set.iter().map(Bytes::len).sum()),
            Self::List(list) => (list.len(), list.iter().map(Bytes::len).sum()),
            Self::SortedSet(set) => (set.len(), set.iter().map(|(member, _)| member.len()).sum()),
        })
    }

    /// Returns whether this is a collection without members, which Redis deletes.
    pub(crate) fn is_empty_collection(&self) -> bool {
        self.size().is_some_and(|(members, _)| members == 0)
    }

    /// Checks the size limits. `string_bytes_max` is the node's limit for values.
    pub(crate) fn check_size(&self, string_bytes_max: usize) -> Result<(), Error> {
        match (self, self.size()) {
            (Self::String(bytes), _) if bytes.len() > string_bytes_max => Err(string_too_large(string_bytes_max)),
            (_, Some((members, bytes))) if members > MEMBERS_MAX || bytes > COLLECTION_BYTES_MAX => {
                Err(Error::new(format_args!(
                    "a collection holds at most {MEMBERS_MAX} members and {COLLECTION_BYTES_MAX} bytes: split it into \
                     several keys"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Returns the value that stores it.
    #[must_use]
    pub fn encode(&self) -> Value {
        let (content_type, bytes) = match self {
            Self::String(bytes) => (STRING, bytes.clone()),
            Self::Hash(hash) => (HASH, array(2 * hash.len(), hash.iter().flat_map(|(field, value)| [field, value]))),
            Self::Set(set) => (SET, array(set.len(), set)),
            Self::List(list) => (LIST, array(list.len(), list)),
            Self::SortedSet(set) => {
                let pair = |(member, score): &(Bytes, f64)| [member.clone(), format!("{score:?}").into()];
                (SORTED_SET, array(2 * set.len(), set.iter().flat_map(pair)))
            }
        };
        Value { content_type: ContentType::new(content_type).expect("a short content type"), bytes }
    }

    /// Decodes a stored value.
    ///
    /// # Errors
    /// It is a malformed collection, which only an HTTP client can have written.
    pub fn decode(value: &Value) -> Result<Self, Error> {
        let items = || parse_array(&value.bytes);
        let merged = CrdtType::of(&value.content_type);
        let object = match (value.content_type.as_str(), merged) {
            (HASH, _) => items().and_then(pairs).filter(|hash| has_unique_names(hash)).map(Self::Hash),
            (SET, _) => items().map(|items| Self::Set(items.into_iter().collect())),
            (LIST, _) => items().map(|items| Self::List(items.into())),
            (SORTED_SET, _) => items().and_then(pairs).and_then(sorted_set).map(Self::SortedSet),
            (_, Some(CrdtType::Map)) => crdt::hash(&value.bytes).map(Self::Hash),
            (_, Some(CrdtType::Set)) => crdt::set(&value.bytes).map(Self::Set),
            _ => return Ok(Self::String(value.bytes.clone())),
        };
        // Concurrent additions can take a CRDT beyond the limits.
        let has_valid_size = |object: &Self| merged.is_some() || object.check_size(0).is_ok();
        object.filter(|object| !object.is_empty_collection() && has_valid_size(object)).ok_or(MALFORMED)
    }
}

/// Returns the error for a string above the node's limit.
#[must_use]
pub fn string_too_large(bytes_max: usize) -> Error {
    Error::new(format_args!("string exceeds maximum allowed size (--max-value-size, {bytes_max} bytes)"))
}

fn array(count: usize, items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Bytes {
    let mut out = Vec::new();
    header(&mut out, '*', count);
    items.into_iter().for_each(|item| bulk(&mut out, '$', item.as_ref()));
    out.into()
}

fn parse_array(bytes: &Bytes) -> Option<Vec<Bytes>> {
    fn length(bytes: &[u8], kind: u8) -> Option<(usize, &[u8])> {
        let (digits, rest) = bytes.strip_prefix(&[kind])?.split_at(bytes.iter().position(|byte| *byte == b'\r')? - 1);
        Some((number::integer(digits).ok()?.try_into().ok()?, rest.strip_prefix(b"\r\n")?))
    }
    let (count, mut rest) = length(bytes, b'*').filter(|(count, _)| *count <= 2 * MEMBERS_MAX)?;
    let mut items = Vec::with_capacity(count);
    for _ in 0..count {
        let (item, after) = length(rest, b'$').and_then(|(length, rest)| rest.split_at_checked(length))?;
        items.push(bytes.slice_ref(item));
        rest = after.strip_prefix(b"\r\n")?;
    }
    rest.is_empty().then_some(items)
}

fn pairs(items: Vec<Bytes>) -> Option<Vec<(Bytes, Bytes)>> {
    let (is_even, mut items) = (items.len().is_multiple_of(2), items.into_iter());
    is_even.then(|| std::iter::from_fn(|| items.next().zip(items.next())).collect())
}

fn has_unique_names<T>(pairs: &[(Bytes, T)]) -> bool {
    pairs.iter().map(|(name, _)| name).collect::<BTreeSet<_>>().len() == pairs.len()
}

fn sorted_set(pairs: Vec<(Bytes, Bytes)>) -> Option<SortedSet> {
    // Not the parser of arguments, which may change with Redis. The addition turns -0 into 0.
    let parse = |score: &[u8]| Some(str::from_utf8(score).ok()?.parse::<f64>().ok()? + 0.0).filter(|s| !s.is_nan());
    let scored = pairs.into_iter().map(|(member, score)| Some((member, parse(&score)?)));
    let set: SortedSet = scored.collect::<Option<_>>()?;
    (has_unique_names(&set) && set.is_sorted_by_key(|(member, score)| (*score, member))).then_some(set)
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, btree_set, vec, vec_deque};
    use proptest::prelude::*;

    use super::*;

    fn stored(content_type: &str, bytes: impl Into<Bytes>) -> Value {
        Value { content_type: ContentType::new(content_type).unwrap(), bytes: bytes.into() }
    }

    /// Nodes of other releases, backups and HTTP clients read these bytes.
    #[test]
    fn encodings_are_pinned() {
        let scores = [("a", f64::NEG_INFINITY), ("b", 0.1), ("c", 2.0), ("d", 1e300)];
        let cases = [
            (Object::String("a\r\n".into()), "application/octet-stream", "a\r\n"),
            (
                Object::Hash(vec![("b".into(), "".into()), ("a".into(), "1".into())]),
                "application/x-redis-hash",
                "*4\r\n$1\r\nb\r\n$0\r\n\r\n$1\r\na\r\n$1\r\n1\r\n",
            ),
            (Object::Set(["9".into(), "10".into()].into()), "application/x-redis-set", "*2\r\n$2\r\n10\r\n$1\r\n9\r\n"),
            (Object::List(["b".into(), "a".into()].into()), "application/x-redis-list", "*2\r\n$1\r\nb\r\n$1\r\na\r\n"),
            (
                Object::SortedSet(scores.map(|(member, score)| (member.into(), score)).into()),
                "application/x-redis-zset",
                "*8\r\n$1\r\na\r\n$4\r\n-inf\r\n$1\r\nb\r\n$3\r\n0.1\r\n$1\r\nc\r\n$3\r\n2.0\r\n$1\r\nd\r\n$5\r\n1e300\r\n",
            ),
        ];
        for (object, content_type, bytes) in cases {
            assert_eq!(object.encode(), stored(content_type, bytes));
            assert_eq!(Object::decode(&stored(content_type, bytes)), Ok(object));
        }
    }

    #[test]
    fn malformed_collections_are_errors() {
        let items = |items: &[&str]| array(items.len(), items);
        let cases = [
            (LIST, "".into()),
            (LIST, "*".into()),
            (LIST, "*\r\n".into()),
            (LIST, "*0\r\n".into()),
            (LIST, "*-1\r\n".into()),
            (LIST, "*9223372036854775807\r\n".into()),
            (LIST, "*1\r\n$9223372036854775807\r\na\r\n".into()),
            (LIST, "*1\r\n$1\r\na\r\nmore".into()),
            (LIST, items(&[""; MEMBERS_MAX + 1])),
            (SET, items(&[&"a".repeat(COLLECTION_BYTES_MAX + 1)])),
            (HASH, items(&["a"])),
            (HASH, items(&["a", "1", "a", "2"])),
            (SORTED_SET, items(&["a", "NaN"])),
            (SORTED_SET, items(&["a", "one"])),
            (SORTED_SET, items(&["a", "1", "a", "2"])),
            (SORTED_SET, items(&["a", "2", "b", "1"])),
            (SORTED_SET, items(&["b", "1", "a", "1"])),
        ];
        for (content_type, bytes) in cases {
            assert_eq!(Object::decode(&stored(content_type, bytes.clone())), Err(MALFORMED), "{bytes:?}");
        }
    }

    #[test]
    fn a_merged_set_may_exceed_the_limits() {
        let members: Vec<_> = (0..=MEMBERS_MAX).map(|number| number.to_string()).collect();
        let value = stored(CrdtType::Set.content_type().as_str(), serde_json::to_vec(&members).unwrap());
        assert_eq!(Object::decode(&value), Ok(Object::Set(members.into_iter().map(Bytes::from).collect())));
    }

    fn syntax_byte() -> impl Strategy<Value = u8> {
        prop_oneof![any::<u8>(), prop::sample::select(&b"*$\r\n-0129"[..])]
    }

    fn collection() -> impl Strategy<Value = Object> {
        let bytes = || vec(syntax_byte(), 0..4).prop_map(Bytes::from);
        let score = prop_oneof![prop::num::f64::ANY.prop_filter("NaN", |score| !score.is_nan()), Just(1.0)];
        prop_oneof![
            btree_map(bytes(), bytes(), 1..5).prop_map(|hash| Object::Hash(hash.into_iter().rev().collect())),
            btree_set(bytes(), 1..5).prop_map(Object::Set),
            vec_deque(bytes(), 1..5).prop_map(Object::List),
            btree_map(bytes(), score, 1..5).prop_map(|scores| {
                let mut set: SortedSet = scores.into_iter().collect();
                set.sort_by(|a, b| a.1.partial_cmp(&b.1).unwrap());
                Object::SortedSet(set)
            }),
        ]
    }

    proptest! {
        #[test]
        fn collections_round_trip(object in collection()) {
            prop_assert_eq!(Object::decode(&object.encode()), Ok(object));
        }

        #[test]
        fn truncated_collections_are_errors(object in collection(), at: prop::sample::Index) {
            let mut value = object.encode();
            value.bytes.truncate(at.index(value.bytes.len()));
            prop_assert_eq!(Object::decode(&value), Err(MALFORMED));
        }

        #[test]
        fn corrupt_values_are_errors_or_valid_collections(
            object in collection(),
            content_type in prop::sample::select(&[HASH, SET, LIST, SORTED_SET][..]),
            edits in vec((any::<prop::sample::Index>(), syntax_byte()), 0..3),
        ) {
            let mut bytes = object.encode().bytes.to_vec();
            edits.into_iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = byte);
            if let Ok(object) = Object::decode(&stored(content_type, bytes)) {
                prop_assert_eq!(Object::decode(&object.encode()), Ok(object));
            }
        }
    }
}
