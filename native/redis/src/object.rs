//! Redis values, and how they are stored. A string is stored as its bytes, and a collection as `collection` says. These
//! encodings never change. The merged value of a CRDT is decoded too: a counter is a string, and a map is a hash.

use bytes::Bytes;
use quorate_collection::{Kind, Malformed};
use quorate_core::change::CrdtType;
use quorate_core::transaction::{ROOT_TYPE_PREFIX, Snapshot};
use quorate_core::value::{ContentType, Value};

use crate::collection::parts::with_reader;
use crate::collection::{Collection, PageReader, kind_of};
use crate::error::Error;
use crate::limits::{SMALL_BYTES_MAX, SMALL_MEMBERS_MAX};

const MALFORMED: Error =
    Error::fixed("ERR the key has the content type of a collection, but not its encoding: delete or overwrite it");

/// The value of a key.
#[derive(Clone)]
pub(crate) enum Object<'a> {
    String(Bytes),
    Collection(Box<Collection<'a>>),
}

/// Returns the Redis type of a stored value, as `TYPE` names it.
#[must_use]
pub fn type_name(content_type: &ContentType) -> &'static str {
    kind_of(content_type).map_or("string", Kind::redis_name)
}

/// Returns the value that stores a string.
#[must_use]
pub fn string(bytes: Bytes) -> Value {
    Value { content_type: ContentType::new("application/octet-stream").expect("a short content type"), bytes }
}

impl<'a> Object<'a> {
    /// Decodes a stored value. Fails for a malformed collection, which earlier releases accepted over HTTP.
    pub(crate) fn decode(value: &Value, reader: &'a PageReader<'a>) -> Result<Self, Error> {
        let Some(kind) = kind_of(&value.content_type) else { return Ok(Self::String(value.bytes.clone())) };
        Collection::decode(kind, value, reader).map(Self::from).ok_or(MALFORMED)
    }
}

impl<'a> From<Collection<'a>> for Object<'a> {
    fn from(collection: Collection<'a>) -> Self {
        Self::Collection(Box::new(collection))
    }
}

/// Returns true if a value holds all of a valid collection, which is small.
fn is_small_collection(value: &Value) -> bool {
    with_reader(
        &Snapshot::default(),
        |reader| matches!(Object::decode(value, reader), Ok(Object::Collection(collection)) if collection.is_small()),
    )
}

/// Returns true for an integer or a collection. In a strong key they grow regardless of `--max-value-size`, and must be
/// restorable.
#[must_use]
pub fn has_own_size_limit(value: &Value) -> bool {
    let is_integer = value.integer().is_some_and(|number| value.bytes == number.to_string());
    is_integer || CrdtType::of(&value.content_type).is_none() && is_small_collection(value)
}

/// Checks that the Redis ports can use a value that another interface is about to store. Returns the value to store:
/// the content type of a collection is matched in any case and with any parameters, and stored without them.
///
/// # Errors
/// Its content type is that of a collection, but its bytes are not. The message names the cause and the fix.
pub fn checked(value: Value) -> Result<Value, String> {
    let essence = value.content_type.as_str().split(';').next().unwrap_or_default().trim();
    // A second root would share the pages of the first, even beyond the prefixes of a token.
    if essence.starts_with(ROOT_TYPE_PREFIX) {
        return Err(
            "the value is the root of a large Redis collection, which holds none of its members: copy it with \
                    `quorate backup` and `quorate restore`, or through a Redis port"
                .into(),
        );
    }
    let Some(kind) = Kind::ALL.into_iter().find(|kind| kind.content_type().eq_ignore_ascii_case(essence)) else {
        return check_merged(&value).map(|()| value);
    };
    if let Err(cause) = quorate_collection::decode(kind, &value.bytes) {
        let fix = match cause {
            Malformed::Empty => "delete the key instead",
            Malformed::TooLarge => "write it through the strong Redis port, or split it into several keys",
            _ => "correct it, write it through a Redis port, or use another content type",
        };
        return Err(format!("the value is not a valid {}, because {cause}: {fix}", kind.name()));
    }
    Ok(Value { content_type: ContentType::new(kind.content_type()).expect("a short content type"), ..value })
}

/// Checks a strong key with the content type of a set or map CRDT, which the strong port reads as a collection.
fn check_merged(value: &Value) -> Result<(), String> {
    let format = match CrdtType::of(&value.content_type) {
        Some(CrdtType::Map) => "object",
        Some(CrdtType::Set) => "array of strings",
        _ => return Ok(()),
    };
    if is_small_collection(value) {
        return Ok(());
    }
    Err(format!(
        "a strong key of the type {} must be a JSON {format} with 1 to {SMALL_MEMBERS_MAX} elements and at most \
         {SMALL_BYTES_MAX} bytes: correct it, or use another content type",
        value.content_type.as_str()
    ))
}

/// Returns the error for a string above the node's limit.
#[must_use]
pub(crate) fn string_too_large(bytes_max: usize) -> Error {
    Error::new(format_args!("string exceeds maximum allowed size (--max-value-size, {bytes_max} bytes)"))
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use quorate_core::transaction::PagesId;

    use super::*;
    use crate::collection::Member;

    const HASH: &str = Kind::Hash.content_type();
    const SET: &str = Kind::Set.content_type();
    const LIST: &str = Kind::List.content_type();
    const SORTED_SET: &str = Kind::SortedSet.content_type();

    fn stored(content_type: &str, bytes: impl Into<Bytes>) -> Value {
        Value { content_type: ContentType::new(content_type).unwrap(), bytes: bytes.into() }
    }

    fn encoded(kind: Kind, members: Vec<Member>) -> Value {
        with_reader(&Snapshot::default(), |reader| {
            Collection::of(kind, members, reader).save(PagesId(0), &mut Vec::new())
        })
    }

    /// Returns the type and the members of a collection. Only those of a sorted set have scores.
    fn decoded(value: &Value) -> Result<(Kind, Vec<Member>), Error> {
        with_reader(&Snapshot::default(), |reader| {
            let Object::Collection(collection) = Object::decode(value, reader)? else { panic!("a string") };
            let kind = collection.kind();
            let plain = |member: Member| if kind == Kind::SortedSet { member } else { Member { score: 0.0, ..member } };
            Ok((kind, collection.all().into_iter().map(plain).collect()))
        })
    }

    /// Nodes of other releases, backups and HTTP clients read these bytes.
    #[test]
    fn encodings_are_pinned() {
        assert_eq!(string("a\r\n".into()), stored("application/octet-stream", "a\r\n"));
        let member =
            |name: &'static str, value: &'static str, score| Member { name: name.into(), value: value.into(), score };
        let scores = [("a", f64::NEG_INFINITY), ("b", 0.1), ("c", 2.0), ("d", 1e300)];
        let cases = [
            (
                Kind::Hash,
                vec![member("b", "", 0.0), member("a", "1", 0.0)],
                "application/x-redis-hash",
                "*4\r\n$1\r\nb\r\n$0\r\n\r\n$1\r\na\r\n$1\r\n1\r\n",
            ),
            (
                Kind::Set,
                vec![member("10", "", 0.0), member("9", "", 0.0)],
                "application/x-redis-set",
                "*2\r\n$2\r\n10\r\n$1\r\n9\r\n",
            ),
            (
                Kind::List,
                vec![member("b", "", 0.0), member("a", "", 0.0)],
                "application/x-redis-list",
                "*2\r\n$1\r\nb\r\n$1\r\na\r\n",
            ),
            (
                Kind::SortedSet,
                scores.map(|(name, score)| member(name, "", score)).into(),
                "application/x-redis-zset",
                "*8\r\n$1\r\na\r\n$4\r\n-inf\r\n$1\r\nb\r\n$3\r\n0.1\r\n$1\r\nc\r\n$3\r\n2.0\r\n$1\r\nd\r\n$5\r\n1e300\r\n",
            ),
        ];
        for (kind, members, content_type, bytes) in cases {
            assert_eq!(encoded(kind, members.clone()), stored(content_type, bytes));
            assert_eq!(decoded(&stored(content_type, bytes)), Ok((kind, members)));
        }
    }

    #[test]
    fn malformed_collections_are_errors() {
        let items = |items: &[&str]| Bytes::from(quorate_collection::encode(items.len(), items));
        let cases = [
            (LIST, "".into()),
            (LIST, "*".into()),
            (LIST, "*\r\n".into()),
            (LIST, "*0\r\n".into()),
            (LIST, "*-1\r\n".into()),
            (LIST, "*9223372036854775807\r\n".into()),
            (LIST, "*1\r\n$9223372036854775807\r\na\r\n".into()),
            (LIST, "*1\r\n$1\r\na\r\nmore".into()),
            (LIST, items(&[""; SMALL_MEMBERS_MAX + 1])),
            (SET, items(&[&"a".repeat(SMALL_BYTES_MAX + 1)])),
            (HASH, items(&["a"])),
            (HASH, items(&["a", "1", "a", "2"])),
            (SORTED_SET, items(&["a", "NaN"])),
            (SORTED_SET, items(&["a", "one"])),
            (SORTED_SET, items(&["a", "1", "a", "2"])),
            (SORTED_SET, items(&["a", "2", "b", "1"])),
            (SORTED_SET, items(&["b", "1", "a", "1"])),
        ];
        for (content_type, bytes) in cases {
            assert_eq!(decoded(&stored(content_type, bytes.clone())), Err(MALFORMED), "{bytes:?}");
        }
    }

    #[test]
    fn a_merged_set_may_exceed_the_limits() {
        let members: Vec<_> = (0..=SMALL_MEMBERS_MAX).map(|number| format!("{number:04}")).collect();
        let value = stored(CrdtType::Set.content_type().as_str(), serde_json::to_vec(&members).unwrap());
        assert_eq!(
            decoded(&value),
            Ok((Kind::Set, members.into_iter().map(|name| Member::named(name.into())).collect()))
        );
    }

    fn syntax_byte() -> impl Strategy<Value = u8> {
        prop_oneof![any::<u8>(), prop::sample::select(&b"*$\r\n-0129"[..])]
    }

    fn collection() -> impl Strategy<Value = (Kind, Vec<Member>)> {
        let bytes = || vec(syntax_byte(), 0..4).prop_map(Bytes::from);
        let score = prop_oneof![prop::num::f64::ANY.prop_filter("NaN", |score| !score.is_nan()), Just(1.0)];
        (prop::sample::select(&Kind::ALL[..]), btree_map(bytes(), (bytes(), score), 1..5)).prop_map(
            |(kind, members)| {
                let member = |(name, (value, score))| match kind {
                    Kind::Hash => Member { name, value, score: 0.0 },
                    Kind::SortedSet => Member { score, ..Member::named(name) },
                    Kind::Set | Kind::List => Member::named(name),
                };
                let mut members: Vec<_> = members.into_iter().map(member).collect();
                match kind {
                    Kind::Hash | Kind::List => members.reverse(),
                    Kind::Set | Kind::SortedSet => members.sort_by(|a, b| a.score.partial_cmp(&b.score).unwrap()),
                }
                (kind, members)
            },
        )
    }

    proptest! {
        #[test]
        fn collections_round_trip((kind, members) in collection()) {
            prop_assert_eq!(decoded(&encoded(kind, members.clone())), Ok((kind, members)));
        }

        #[test]
        fn truncated_collections_are_errors((kind, members) in collection(), at: prop::sample::Index) {
            let mut value = encoded(kind, members);
            value.bytes.truncate(at.index(value.bytes.len()));
            prop_assert_eq!(decoded(&value), Err(MALFORMED));
        }

        #[test]
        fn corrupt_values_are_errors_or_valid_collections(
            (kind, members) in collection(),
            content_type in prop::sample::select(&[HASH, SET, LIST, SORTED_SET][..]),
            edits in vec((any::<prop::sample::Index>(), syntax_byte()), 0..3),
        ) {
            let mut bytes = encoded(kind, members).bytes.to_vec();
            edits.into_iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = byte);
            if let Ok((kind, members)) = decoded(&stored(content_type, bytes)) {
                prop_assert_eq!(decoded(&encoded(kind, members.clone())), Ok((kind, members)));
            }
        }
    }
}
