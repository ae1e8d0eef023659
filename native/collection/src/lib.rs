//! The stored encoding of Redis hashes, sets, lists and sorted sets: a RESP array of bulk strings. It never changes.
//!
//! The server and the dashboard share this crate, because `quorate-redis` does not compile to WebAssembly.

use std::fmt;
use std::io::Write as _;

/// Most members of a collection that is stored as one value. Each change rewrites all of them.
pub const MEMBERS_MAX: usize = 1_000;
/// Most bytes of the members of such a collection, or of its fields and values.
pub const BYTES_MAX: usize = 64 * 1_024;
/// Most characters of a name that an error quotes.
const QUOTED_CHARS_MAX: usize = 40;

/// The type of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Fields and their values, in the order of their creation.
    Hash,
    /// Members. They are written in byte order, and read in any order and with repetitions.
    Set,
    /// Elements, from left to right.
    List,
    /// Members and their scores, ordered by score and then by member.
    SortedSet,
}

impl Kind {
    /// All types.
    pub const ALL: [Self; 4] = [Self::Hash, Self::Set, Self::List, Self::SortedSet];

    /// Returns the type that is stored under exactly this content type.
    #[must_use]
    pub fn of(content_type: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.content_type() == content_type)
    }

    /// Returns the type that `TYPE` gives this name.
    #[must_use]
    pub fn of_redis_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.redis_name() == name)
    }

    /// Returns its content type.
    #[must_use]
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Hash => "application/x-redis-hash",
            Self::Set => "application/x-redis-set",
            Self::List => "application/x-redis-list",
            Self::SortedSet => "application/x-redis-zset",
        }
    }

    /// Returns the name that `TYPE` gives it.
    #[must_use]
    pub const fn redis_name(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::Set => "set",
            Self::List => "list",
            Self::SortedSet => "zset",
        }
    }

    /// Returns its name for messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Hash => "Redis hash",
            Self::Set => "Redis set",
            Self::List => "Redis list",
            Self::SortedSet => "Redis sorted set",
        }
    }

    /// Returns the number of bulk strings that store one element.
    #[must_use]
    pub const fn width(self) -> usize {
        match self {
            Self::Hash | Self::SortedSet => 2,
            Self::Set | Self::List => 1,
        }
    }
}

/// An element of a collection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Element<'a> {
    /// The field or member, or the element of a list.
    pub name: &'a [u8],
    /// The value of a field; otherwise empty.
    pub value: &'a [u8],
    /// The score in a sorted set; otherwise 0.
    pub score: f64,
}

/// The reason why bytes are not a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The array's header is missing or invalid.
    NoArray,
    /// The bulk string with this number, from 1, is missing or invalid.
    BulkString(usize),
    /// Bytes follow the array.
    TrailingBytes,
    /// The last field has no value, or the last member no score.
    Unpaired,
    /// There are no elements. Redis deletes such a key.
    Empty,
    /// A size limit is exceeded.
    TooLarge,
    /// This field or member is repeated.
    Duplicate(Vec<u8>),
    /// The score of this member is not a number.
    Score(Vec<u8>),
    /// A sorted set is out of order.
    Order,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |name| String::from_utf8_lossy(name).chars().take(QUOTED_CHARS_MAX).collect::<String>();
        match self {
            Self::NoArray => f.write_str("it is not a RESP array"),
            Self::BulkString(number) => write!(f, "bulk string {number} is missing or has the wrong length"),
            Self::TrailingBytes => f.write_str("it has bytes after the end of the array"),
            Self::Unpaired => f.write_str("it has an odd number of bulk strings"),
            Self::Empty => f.write_str("it has no elements"),
            Self::TooLarge => write!(f, "it has more than {MEMBERS_MAX} elements or {BYTES_MAX} bytes"),
            Self::Duplicate(name) => write!(f, "{:?} occurs more than once", short(name)),
            Self::Score(name) => write!(f, "the score of {:?} is not a number", short(name)),
            Self::Order => f.write_str("it is not ordered by score and then by member"),
        }
    }
}

impl std::error::Error for Malformed {}

/// Encodes `count` bulk strings as an array.
pub fn encode(count: usize, items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut out = format!("*{count}\r\n").into_bytes();
    for item in items {
        write!(out, "${}\r\n", item.as_ref().len()).expect("a vector grows");
        out.extend_from_slice(item.as_ref());
        out.extend_from_slice(b"\r\n");
    }
    out
}

/// Returns the text that stores a score.
#[must_use]
pub fn encode_score(score: f64) -> String {
    format!("{score:?}")
}

/// Parses a stored score. This is not the parser of arguments, which may change with Redis.
#[must_use]
pub fn decode_score(text: &[u8]) -> Option<f64> {
    // The addition turns -0 into 0.
    Some(str::from_utf8(text).ok()?.parse::<f64>().ok()? + 0.0).filter(|score| !score.is_nan())
}

/// Decodes a collection that is stored as one value, and checks every invariant that the Redis commands rely on.
///
/// # Errors
/// The first violation that was found.
pub fn decode(kind: Kind, bytes: &[u8]) -> Result<Vec<Element<'_>>, Malformed> {
    decode_within(kind, bytes, MEMBERS_MAX, BYTES_MAX)
}

/// Like [`decode`], for a large collection or a part of one.
///
/// # Errors
/// The first violation that was found.
pub fn decode_any_size(kind: Kind, bytes: &[u8]) -> Result<Vec<Element<'_>>, Malformed> {
    decode_within(kind, bytes, usize::MAX, usize::MAX)
}

fn decode_within(
    kind: Kind,
    bytes: &[u8],
    members_max: usize,
    bytes_max: usize,
) -> Result<Vec<Element<'_>>, Malformed> {
    let mut items = parse_array(bytes, members_max.saturating_mul(2))?;
    if kind == Kind::Set {
        items.sort_unstable();
        items.dedup();
    }
    let elements = items.chunks(kind.width()).map(|items| element(kind, items)).collect::<Result<Vec<_>, _>>()?;
    let size: usize = elements.iter().map(|element| element.name.len() + element.value.len()).sum();
    if elements.is_empty() {
        return Err(Malformed::Empty);
    }
    if elements.len() > members_max || size > bytes_max {
        return Err(Malformed::TooLarge);
    }
    if matches!(kind, Kind::Hash | Kind::SortedSet) {
        check_unique(elements.iter().map(|element| element.name).collect())?;
    }
    if kind == Kind::SortedSet && !elements.is_sorted_by_key(|element| (element.score, element.name)) {
        return Err(Malformed::Order);
    }
    Ok(elements)
}

/// Checks that no field or member is repeated.
///
/// # Errors
/// [`Malformed::Duplicate`].
pub fn check_unique(mut names: Vec<&[u8]>) -> Result<(), Malformed> {
    names.sort_unstable();
    names.windows(2).find(|pair| pair[0] == pair[1]).map_or(Ok(()), |pair| Err(Malformed::Duplicate(pair[0].into())))
}

fn element<'a>(kind: Kind, items: &[&'a [u8]]) -> Result<Element<'a>, Malformed> {
    match (kind, items) {
        (Kind::Set | Kind::List, &[name]) => Ok(Element { name, value: b"", score: 0.0 }),
        (Kind::Hash, &[name, value]) => Ok(Element { name, value, score: 0.0 }),
        (Kind::SortedSet, &[name, score]) => {
            Ok(Element { name, value: b"", score: decode_score(score).ok_or_else(|| Malformed::Score(name.into()))? })
        }
        _ => Err(Malformed::Unpaired),
    }
}

/// Returns the bulk strings of an array as they are encoded, so that arrays can be joined.
#[must_use]
pub fn without_header(array: &[u8]) -> &[u8] {
    parse_length(array, b'*').map_or(array, |(_, items)| items)
}

fn parse_array(bytes: &[u8], count_max: usize) -> Result<Vec<&[u8]>, Malformed> {
    let (count, mut rest) = parse_length(bytes, b'*').ok_or(Malformed::NoArray)?;
    if count > count_max {
        return Err(Malformed::TooLarge);
    }
    let mut items = Vec::with_capacity(count.min(2 * MEMBERS_MAX));
    for number in 1..=count {
        let (item, after) = parse_bulk(rest).ok_or(Malformed::BulkString(number))?;
        items.push(item);
        rest = after;
    }
    if rest.is_empty() { Ok(items) } else { Err(Malformed::TrailingBytes) }
}

fn parse_bulk(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = parse_length(bytes, b'$')?;
    let (item, rest) = rest.split_at_checked(length)?;
    Some((item, rest.strip_prefix(b"\r\n")?))
}

fn parse_length(bytes: &[u8], marker: u8) -> Option<(usize, &[u8])> {
    let bytes = bytes.strip_prefix(&[marker])?;
    let (digits, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\r')?);
    let digits = str::from_utf8(digits).ok().filter(|_| matches!(digits, [b'0'] | [b'1'..=b'9', ..]))?;
    Some((digits.parse().ok()?, rest.strip_prefix(b"\r\n")?))
}
