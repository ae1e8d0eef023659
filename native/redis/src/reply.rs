//! Responses, and their encoding in RESP2 and RESP3.

use std::borrow::Cow;
use std::io::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::number::format_double;

/// The protocol version of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// RESP2, with which every connection starts.
    #[default]
    Resp2,
    /// RESP3, after `HELLO 3`.
    Resp3,
}

/// A response. Types that RESP2 lacks are encoded as Redis does.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// A status line.
    Status(Cow<'static, str>),
    /// An error.
    Error(Error),
    /// An integer.
    Integer(i64),
    /// A byte string.
    Bulk(Bytes),
    /// Text that a client shows as it is.
    Verbatim(Bytes),
    /// A floating-point number.
    Double(f64),
    /// A truth value.
    Boolean(bool),
    /// A missing value.
    Nil,
    /// A missing array.
    NilArray,
    /// An array.
    Array(Vec<Self>),
    /// A set.
    Set(Vec<Self>),
    /// A map; a flat array in RESP2.
    Map(Vec<(Self, Self)>),
    /// An array of arrays of two; a flat array in RESP2.
    Pairs(Vec<(Self, Self)>),
    /// A response that is already encoded in the client's protocol.
    Encoded(Bytes),
}

impl From<Result<Self, Error>> for Reply {
    fn from(result: Result<Self, Error>) -> Self {
        result.unwrap_or_else(Self::Error)
    }
}

impl From<Option<Bytes>> for Reply {
    fn from(bytes: Option<Bytes>) -> Self {
        bytes.map_or(Self::Nil, Self::Bulk)
    }
}

impl Reply {
    /// The status `OK`.
    pub const OK: Self = Self::Status(Cow::Borrowed("OK"));

    /// Creates an integer from a count.
    #[must_use]
    pub fn count(count: usize) -> Self {
        Self::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// Creates a byte string from text.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Bulk(text.into().into())
    }

    /// Appends the encoding to `out`.
    pub fn encode(&self, protocol: Protocol, out: &mut Vec<u8>) {
        self.encode_within(protocol, out, usize::MAX);
    }

    /// Like [`Self::encode`], but stops after the element with which `out` exceeds `bytes_max`. Elements share their bytes,
    /// so a small response can have a huge encoding.
    pub(crate) fn encode_within(&self, protocol: Protocol, out: &mut Vec<u8>, bytes_max: usize) {
        if out.len() > bytes_max {
            return;
        }
        let is_resp3 = protocol == Protocol::Resp3;
        match self {
            Self::Status(text) => line(out, b'+', text),
            Self::Error(Error(text)) => line(out, b'-', text),
            Self::Encoded(bytes) => out.extend_from_slice(bytes),
            Self::Integer(number) => header(out, ':', number),
            Self::Verbatim(text) if is_resp3 => bulk(out, '=', &[b"txt:", &text[..]].concat()),
            Self::Bulk(bytes) | Self::Verbatim(bytes) => bulk(out, '$', bytes),
            Self::Double(number) if is_resp3 => header(out, ',', format_double(*number)),
            Self::Double(number) => bulk(out, '$', format_double(*number).as_bytes()),
            Self::Boolean(value) if is_resp3 => header(out, '#', if *value { 't' } else { 'f' }),
            Self::Boolean(value) => header(out, ':', u8::from(*value)),
            Self::Nil | Self::NilArray if is_resp3 => out.extend_from_slice(b"_\r\n"),
            Self::Nil => header(out, '$', -1),
            Self::NilArray => header(out, '*', -1),
            Self::Array(items) | Self::Set(items) => {
                header(out, if is_resp3 && matches!(self, Self::Set(_)) { '~' } else { '*' }, items.len());
                items.iter().for_each(|item| item.encode_within(protocol, out, bytes_max));
            }
            Self::Map(pairs) | Self::Pairs(pairs) => {
                let is_nested = is_resp3 && matches!(self, Self::Pairs(_));
                let count = if is_resp3 { pairs.len() } else { 2 * pairs.len() };
                header(out, if is_resp3 && !is_nested { '%' } else { '*' }, count);
                for (first, second) in pairs {
                    if is_nested {
                        header(out, '*', 2);
                    }
                    first.encode_within(protocol, out, bytes_max);
                    second.encode_within(protocol, out, bytes_max);
                }
            }
        }
    }
}

/// Appends a line with a type and a number.
pub(crate) fn header(out: &mut Vec<u8>, kind: char, value: impl std::fmt::Display) {
    write!(out, "{kind}{value}\r\n").expect("a vector grows");
}

pub(crate) fn bulk(out: &mut Vec<u8>, kind: char, bytes: &[u8]) {
    header(out, kind, bytes.len());
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

/// Appends one line. The text may quote a client's input, whose line breaks would forge further responses.
fn line(out: &mut Vec<u8>, kind: u8, text: &str) {
    out.push(kind);
    out.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}
