//! Numbers, parsed and formatted as Redis does.

use crate::reply::Error;

/// An argument or a value is not an integer of 64 bits.
pub const NOT_AN_INTEGER: Error = Error::fixed("ERR value is not an integer or out of range");
/// An argument or a value is not a floating-point number.
pub const NOT_A_FLOAT: Error = Error::fixed("ERR value is not a valid float");

/// Parses an integer in its only accepted form: no plus sign, leading zero or space.
///
/// # Errors
/// [`NOT_AN_INTEGER`].
pub fn integer(bytes: &[u8]) -> Result<i64, Error> {
    let is_canonical = matches!(bytes, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(bytes).ok().filter(|_| is_canonical).and_then(|text| text.parse().ok()).ok_or(NOT_AN_INTEGER)
}

/// Parses a floating-point number. Infinity is accepted, and NaN is not.
///
/// # Errors
/// [`NOT_A_FLOAT`].
pub fn double(bytes: &[u8]) -> Result<f64, Error> {
    let number = str::from_utf8(bytes).ok().and_then(|text| text.parse::<f64>().ok());
    number.filter(|number| !number.is_nan()).ok_or(NOT_A_FLOAT)
}

/// Formats a floating-point number for a response.
#[must_use]
pub fn format_double(number: f64) -> String {
    number.to_string()
}
