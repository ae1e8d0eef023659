//! A pointer into the value log: a large row's file, offset and approximate length, in seven bytes. Sealed rows have at
//! least eight bytes, so the length alone distinguishes a pointer from a row.

use std::fmt;

use bytes::Bytes;

/// The encoded length of a pointer.
const BYTES: usize = 7;
/// The number of bits for an offset.
const AT_BITS: u32 = 26;
/// The number of bits for the size class.
const CLASS_BITS: u32 = 6;

/// A pointer to a large row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pointer {
    pub(crate) number: u32,
    pub(super) at: usize,
    /// The size class, from the two most significant bits of the length: see [`class_of`].
    class: u8,
}

impl Pointer {
    /// The highest offset.
    pub(super) const AT_MAX: usize = (1 << AT_BITS) - 1;
    /// The highest file number.
    pub(super) const NUMBER_MAX: u32 = (1 << 24) - 1;

    pub(super) const fn new(number: u32, at: usize, length: u32) -> Self {
        Self { number, at, class: class_of(length) }
    }

    /// Decodes a row as a pointer, if it is one.
    pub(super) fn read(row: &[u8]) -> Option<Self> {
        let bytes: &[u8; BYTES] = row.try_into().ok()?;
        let mut all = [0; 8];
        all[1..].copy_from_slice(bytes);
        let all = u64::from_be_bytes(all);
        let field = |shift: u32, bits: u32| (all >> shift) & ((1 << bits) - 1);
        Some(Self {
            number: u32::try_from(field(AT_BITS + CLASS_BITS, 24)).expect("24 bits"),
            at: usize::try_from(field(CLASS_BITS, AT_BITS)).expect("26 bits"),
            class: u8::try_from(field(0, CLASS_BITS)).expect("6 bits"),
        })
    }

    /// Encodes the pointer as a table row.
    pub(crate) fn to_row(self) -> Bytes {
        Bytes::copy_from_slice(&self.seed().to_be_bytes()[1..])
    }

    /// Packs all fields into one number.
    pub(super) fn seed(self) -> u64 {
        let at = u64::try_from(self.at).expect("an offset fits 64 bits");
        u64::from(self.number) << (AT_BITS + CLASS_BITS) | at << CLASS_BITS | u64::from(self.class)
    }

    /// Returns the length of the row, to within about a fifth.
    pub(crate) const fn approximate_length(self) -> u64 {
        let (digits, half) = (self.class / 2, self.class % 2);
        // The midpoint of the size class.
        (4 + 2 * half as u64 + 1) << digits >> 2
    }
}

/// Returns the size class: twice the number of bits after the leading one, plus the second bit.
const fn class_of(length: u32) -> u8 {
    let Some(digits) = length.checked_ilog2() else { return 0 };
    let half = if digits == 0 { 0 } else { (length >> (digits - 1)) & 1 };
    (2 * digits + half) as u8
}

impl fmt::Display for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in file {}", self.at, self.number)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_pointer_round_trips(number in 0..=Pointer::NUMBER_MAX, at in 0..=Pointer::AT_MAX, length: u32) {
            let pointer = Pointer::new(number, at, length);
            prop_assert_eq!(Pointer::read(&pointer.to_row()), Some(pointer));
            let (about, length) = (pointer.approximate_length(), u64::from(length));
            prop_assert!(length < 4 || about.abs_diff(length) <= length / 4, "{about} for {length}");
        }
    }

    #[test]
    fn no_row_of_another_length_is_a_pointer() {
        for length in [0, 6, 8, 40] {
            assert_eq!(Pointer::read(&vec![1; length]), None);
        }
    }
}
