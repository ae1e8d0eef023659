//! Deserialisers for fields that Serde's defaults do not cover: a present `null`, whole floats and bounded lists.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// Deserialises a field that is present as `Some`, even if it is `null`.
#[doc(hidden)]
pub fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Reads an optional integer, also from a float without a fraction: `600.0` is how many languages write a computed duration.
#[doc(hidden)]
pub fn whole<'de, D: Deserializer<'de>, T: TryFrom<i128>>(deserializer: D) -> Result<Option<T>, D::Error> {
    /// Above this, a float may be a rounded integer.
    const EXACT_MAX: f64 = 1e15;
    let Some(number) = Option::<serde_json::Number>::deserialize(deserializer)? else { return Ok(None) };
    let from_float = || number.as_f64().filter(|float| float.fract() == 0.0 && float.abs() <= EXACT_MAX);
    let integer = number.as_i128().or_else(|| from_float().map(|float| float as i128));
    let refused =
        || D::Error::custom(format_args!("invalid type: {number}, expected a whole number in the field's range"));
    integer.and_then(|integer| T::try_from(integer).ok()).map(Some).ok_or_else(refused)
}

/// Like [`whole`], but tells `null` from an absent field.
pub(super) fn whole_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<u64>>, D::Error> {
    whole(deserializer).map(Some)
}

/// Reads the first `max` elements of a list, and its whole length. A parsed element takes 80 times the memory of its
/// shortest JSON.
pub(super) fn bounded<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
    max: usize,
) -> Result<(Vec<T>, usize), D::Error> {
    bounded_with(deserializer, max, |_| Ok(()))
}

/// Like [`bounded`], and fails as soon as `check` rejects an element.
pub(super) fn bounded_with<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
    max: usize,
    check: impl FnMut(&T) -> Result<(), String>,
) -> Result<(Vec<T>, usize), D::Error> {
    deserializer.deserialize_seq(Bounded { max, check, element: PhantomData })
}

struct Bounded<T, F> {
    max: usize,
    check: F,
    element: PhantomData<T>,
}

impl<'de, T: Deserialize<'de>, F: FnMut(&T) -> Result<(), String>> Visitor<'de> for Bounded<T, F> {
    type Value = (Vec<T>, usize);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut sequence: A) -> Result<Self::Value, A::Error> {
        let mut elements = Vec::new();
        let mut count = 0;
        while count < self.max {
            let Some(element) = sequence.next_element()? else { return Ok((elements, count)) };
            (self.check)(&element).map_err(A::Error::custom)?;
            elements.push(element);
            count += 1;
        }
        while sequence.next_element::<IgnoredAny>()?.is_some() {
            count += 1;
        }
        Ok((elements, count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_number_may_be_written_as_a_float() {
        for (text, expected) in [
            ("600", Ok(Some(600))),
            ("600.0", Ok(Some(600))),
            ("6e2", Ok(Some(600))),
            ("18446744073709551615", Ok(Some(u64::MAX))),
            ("null", Ok(None)),
            ("0.5", Err(())),
            ("-1.0", Err(())),
            ("9007199254740993.0", Err(())),
            ("\"600\"", Err(())),
        ] {
            assert_eq!(whole(&mut serde_json::Deserializer::from_str(text)).map_err(drop), expected, "{text}");
        }
    }
}
