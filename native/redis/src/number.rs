//! Numbers, parsed and formatted as Redis does.

use rustc_apfloat::Float;
use rustc_apfloat::ieee::{Double, X87DoubleExtended};

use crate::error::Error;

/// An argument or a value is not an integer of 64 bits.
pub const NOT_AN_INTEGER: Error = Error::fixed("ERR value is not an integer or out of range");
/// An argument or a value is not a floating-point number.
pub(crate) const NOT_A_FLOAT: Error = Error::fixed("ERR value is not a valid float");

/// Most bytes of a number that is parsed in software. Redis has the same limit for `INCRBYFLOAT`.
pub(crate) const FLOAT_BYTES_MAX: usize = 5 * 1_024 - 1;
/// Beyond this exponent, any number of [`FLOAT_BYTES_MAX`] digits overflows or underflows.
const EXPONENT_MAX: u32 = 40_000;

/// Parses an integer in its only accepted form: no plus sign, leading zero or space.
///
/// # Errors
/// [`NOT_AN_INTEGER`].
pub fn integer(bytes: &[u8]) -> Result<i64, Error> {
    let is_canonical = matches!(bytes, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(bytes).ok().filter(|_| is_canonical).and_then(|text| text.parse().ok()).ok_or(NOT_AN_INTEGER)
}

/// Parses a floating-point number, in decimal or hexadecimal. Infinity is accepted. NaN, and a number that overflows or
/// underflows to zero, are not.
///
/// # Errors
/// [`NOT_A_FLOAT`].
pub(crate) fn double(bytes: &[u8]) -> Result<f64, Error> {
    let literal = Literal::split(bytes).ok_or(NOT_A_FLOAT)?;
    let number = if literal.is_hexadecimal {
        literal.parse::<Double>().and_then(|number| number.to_bits().try_into().ok()).map(f64::from_bits)
    } else {
        literal.text.parse().ok()
    };
    number.filter(|number| literal.is_in_range(number.is_infinite(), *number == 0.0)).ok_or(NOT_A_FLOAT)
}

/// Formats a floating-point number for a response, like `%.17g` in C.
#[must_use]
pub(crate) fn format_double(number: f64) -> String {
    let scientific = format!("{number:.16e}");
    let parts = scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?)));
    match parts {
        None => scientific.to_ascii_lowercase(),
        Some((_, exponent @ -4..17)) => {
            let decimals = exponent.abs_diff(16) as usize;
            without_trailing_zeros(&format!("{number:.decimals$}")).to_owned()
        }
        Some((digits, exponent)) => format!("{}e{exponent:+03}", without_trailing_zeros(digits)),
    }
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

/// A number of `INCRBYFLOAT` and `HINCRBYFLOAT`: the 80-bit `long double` of x86-64. Its extra precision makes 0.1 + 0.2
/// print as 0.3.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LongDouble(X87DoubleExtended);

impl LongDouble {
    /// Zero, the value of a missing key or field.
    pub(crate) const ZERO: Self = Self(X87DoubleExtended::ZERO);

    /// Parses a number by the rules of [`double`].
    ///
    /// # Errors
    /// [`NOT_A_FLOAT`].
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Error> {
        let literal = Literal::split(bytes).ok_or(NOT_A_FLOAT)?;
        let number = literal.parse::<X87DoubleExtended>();
        number.filter(|number| literal.is_in_range(number.is_infinite(), number.is_zero())).map(Self).ok_or(NOT_A_FLOAT)
    }

    /// Returns whether it is neither infinity nor its negative.
    #[must_use]
    pub(crate) fn is_finite(self) -> bool {
        self.0.is_finite()
    }

    /// Returns the magnitude of its binary exponent. Conversion to or from text takes time quadratic in it.
    pub(crate) fn exponent_magnitude(self) -> usize {
        if self.0.is_finite_non_zero() { self.0.ilogb().unsigned_abs() as usize } else { 0 }
    }

    /// Returns the text of the sum: at most 17 decimals, and no exponent.
    ///
    /// # Errors
    /// The sum is not finite.
    pub(crate) fn sum_text(self, increment: Self) -> Result<String, Error> {
        const SCALE: u128 = 10_u128.pow(17);
        let sum = (self.0 + increment.0).value;
        if !sum.is_finite() {
            return Err(Error::fixed("ERR increment would produce NaN or Infinity"));
        }
        // The magnitude is `significand / 2^shift`.
        let (significand, shift) =
            (sum.to_bits() & u128::from(u64::MAX), 16_446 - (sum.to_bits() >> 64 & 0x7fff) as i32);
        let scaled = match shift {
            ..=0 => return Ok(format!("{sum:FLOAT_BYTES_MAX$.FLOAT_BYTES_MAX$}")),
            1..128 => {
                // Rounds to the nearest, and a tie to even.
                let exact = significand * SCALE;
                (exact + (1 << (shift - 1)) - 1 + (exact >> shift & 1)) >> shift
            }
            128.. => 0,
        };
        let sign = if sum.is_negative() && scaled != 0 { "-" } else { "" };
        Ok(without_trailing_zeros(&format!("{sign}{}.{:017}", scaled / SCALE, scaled % SCALE)).to_owned())
    }
}

/// A floating-point number in the syntax of C's `strtod`, except for NaN.
struct Literal<'a> {
    text: &'a str,
    is_hexadecimal: bool,
    /// The digits with their point; `None` for infinity.
    digits: Option<&'a str>,
    exponent: i64,
}

impl<'a> Literal<'a> {
    fn split(bytes: &'a [u8]) -> Option<Self> {
        let text = str::from_utf8(bytes).ok()?;
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        if unsigned.eq_ignore_ascii_case("inf") || unsigned.eq_ignore_ascii_case("infinity") {
            return Some(Self { text, is_hexadecimal: false, digits: None, exponent: 0 });
        }
        let hexadecimal = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"));
        let (rest, radix, marks) = hexadecimal.map_or((unsigned, 10, ['e', 'E']), |rest| (rest, 16, ['p', 'P']));
        let (digits, exponent) = rest.split_once(marks).unwrap_or((rest, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let magnitude = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        let is_valid = whole.len() + fraction.len() > 0
            && whole.chars().chain(fraction.chars()).all(|digit| digit.is_digit(radix))
            && !magnitude.is_empty()
            && magnitude.bytes().all(|digit| digit.is_ascii_digit());
        let magnitude = i64::from(magnitude.parse().unwrap_or(EXPONENT_MAX).min(EXPONENT_MAX));
        let exponent = if exponent.starts_with('-') { -magnitude } else { magnitude };
        is_valid.then_some(Self { text, is_hexadecimal: hexadecimal.is_some(), digits: Some(digits), exponent })
    }

    fn parse<F: Float>(&self) -> Option<F> {
        let magnitude: F = match self.digits {
            _ if self.text.len() > FLOAT_BYTES_MAX => return None,
            None => F::INFINITY,
            Some(digits) if self.is_hexadecimal => format!("0x{digits}p{}", self.exponent).parse().ok()?,
            Some(digits) => format!("{digits}e{}", self.exponent).parse().ok()?,
        };
        Some(if self.text.starts_with('-') { -magnitude } else { magnitude })
    }

    /// Returns false if rounding has turned it into infinity or zero.
    fn is_in_range(&self, is_infinite: bool, is_zero: bool) -> bool {
        self.digits.is_none_or(|digits| !is_infinite && is_zero == digits.bytes().all(|digit| b"0.".contains(&digit)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn integers_have_one_form() {
        assert_eq!(integer(b"-9223372036854775808"), Ok(i64::MIN));
        for text in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "9223372036854775808"] {
            assert_eq!(integer(text.as_bytes()), Err(NOT_AN_INTEGER), "{text}");
        }
    }

    #[test]
    fn doubles_are_parsed_and_formatted_as_in_c() {
        let cases = [
            ("0.1", "0.10000000000000001"),
            ("+100.", "100"),
            ("-0", "-0"),
            ("0e99999999999", "0"),
            (".0001", "0.0001"),
            ("1E-5", "1.0000000000000001e-05"),
            ("1e16", "10000000000000000"),
            ("1e17", "1e+17"),
            ("5e-324", "4.9406564584124654e-324"),
            ("0x1.8p1", "3"),
            ("-0XfF", "-255"),
            ("-Infinity", "-inf"),
        ];
        for (text, expected) in cases {
            assert_eq!(double(text.as_bytes()).map(format_double).as_deref(), Ok(expected));
        }
        for text in ["", ".", "nan", " 1", "1 ", "1e", "1e+", "--1", "0x", "1.2.3", "1e309", "1e-400", "0x1p1024"] {
            assert_eq!(double(text.as_bytes()), Err(NOT_A_FLOAT), "{text}");
        }
    }

    fn sum(value: &str, increment: &str) -> Result<String, Error> {
        LongDouble::parse(value.as_bytes())?.sum_text(LongDouble::parse(increment.as_bytes())?)
    }

    #[test]
    fn sums_have_the_digits_of_a_long_double() {
        let cases = [
            ("0.1", "0.2", "0.3"),
            ("1000", "0.1", "1000.09999999999999998"),
            ("-1e-18", "0", "0"),
            ("-1.5", "0x1", "-0.5"),
            ("0x1p-18", "0", "0.00000381469726562"),
            ("0x3p-18", "0", "0.00001144409179688"),
            ("9223372036854775807", "2", "9223372036854775809"),
            ("-1e30", "1", "-1000000000000000000024696061952"),
        ];
        for (value, increment, expected) in cases {
            assert_eq!(sum(value, increment).as_deref(), Ok(expected));
        }
        assert_eq!(sum("1e4932", "0").map(|text| text.len()), Ok(4_933));
        assert_eq!(sum("1e4933", "0"), Err(NOT_A_FLOAT));
        assert_eq!(sum("inf", "-inf"), Err(Error::fixed("ERR increment would produce NaN or Infinity")));
    }

    proptest! {
        #[test]
        fn every_double_comes_back(number in any::<f64>()) {
            prop_assert_eq!(double(format_double(number).as_bytes()).map(f64::to_bits), Ok(number.to_bits()));
        }

        #[test]
        fn a_long_double_accepts_every_double(text in "-?(0x)?[019f]{0,30}\\.?[019]{0,30}([ep]-?[019]{0,12})?") {
            prop_assert!(sum(&text, "1").is_ok() || double(text.as_bytes()).is_err());
        }
    }
}
