//! Ring positions, slices and a platform-independent hash. Positions use SHA-256. [`StableHasher`] is not cryptographic
//! and offers no protection against attacker-chosen input.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::digest;
use crate::id::Key;

/// Number of slices in the ring. It is fixed permanently, so that stored data does not depend on the thread count.
pub const SLICES: u8 = 64;

/// Number of leading bits of a position that select its slice.
const SLICE_BITS: u32 = SLICES.ilog2();

const _: () = assert!(1 << SLICE_BITS == SLICES);

/// A point on the ring of 2^64 points: the first 8 bytes of a SHA-256, big endian.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position(pub u64);

impl Position {
    /// The first point.
    pub const MIN: Self = Self(0);
    /// The last point; the next one clockwise is the first.
    pub const MAX: Self = Self(u64::MAX);

    /// Returns the position of a key.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        Self(key.place())
    }

    /// Returns the position of a byte string.
    #[must_use]
    pub fn of_bytes(bytes: &[u8]) -> Self {
        Self(digest::head(bytes))
    }

    /// Returns the upper 4 bytes: the position on the ring of 2^32 points that is shown to users.
    #[must_use]
    pub fn short(self) -> u32 {
        u32::try_from(self.0 >> 32).expect("the upper half of 64 bits has 32")
    }

    /// Returns the slice that contains the position.
    #[must_use]
    pub fn slice(self) -> Slice {
        Slice(u8::try_from(self.0 >> (u64::BITS - SLICE_BITS)).expect("a few bits fit a byte"))
    }

    /// Returns the next point counter-clockwise.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.wrapping_sub(1))
    }

    /// Returns the next point clockwise.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// One of the [`SLICES`] equal parts of the ring. Data is divided among threads by slice, and dots are counted per
/// slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u8", into = "u8")]
pub struct Slice(u8);

/// A slice number is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("slice {found}: slices are numbered 0 to {}", SLICES - 1)]
pub struct SliceError {
    /// The invalid number.
    pub(crate) found: u8,
}

impl Slice {
    /// Returns all slices, clockwise from position 0.
    pub fn all() -> impl DoubleEndedIterator<Item = Self> {
        (0..SLICES).map(Self)
    }

    /// Returns the slice number, 0 to 63.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Returns the first position of the slice.
    #[must_use]
    pub fn first(self) -> Position {
        Position(u64::from(self.0) << (u64::BITS - SLICE_BITS))
    }

    /// Returns the last position of the slice.
    #[must_use]
    pub fn last(self) -> Position {
        Position(self.first().0 | (u64::MAX >> SLICE_BITS))
    }
}

impl TryFrom<u8> for Slice {
    type Error = SliceError;

    fn try_from(number: u8) -> Result<Self, SliceError> {
        if number < SLICES { Ok(Self(number)) } else { Err(SliceError { found: number }) }
    }
}

impl From<Slice> for u8 {
    fn from(slice: Slice) -> Self {
        slice.0
    }
}

/// A streaming 64-bit hash for comparing states. It is stable across releases and between native and wasm builds.
///
/// The algorithm is FNV-1a (Fowler, Noll, Vo; RFC 9923). Integers are hashed big-endian at their own width, and
/// variable-length data is length-prefixed so that field boundaries are unambiguous. There is no method for `usize`,
/// whose width depends on the platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StableHasher(u64);

impl StableHasher {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;

    /// Creates a hasher in its initial state.
    #[must_use]
    pub const fn new() -> Self {
        Self(Self::OFFSET_BASIS)
    }

    /// Hashes a byte.
    pub(crate) fn u8(&mut self, number: u8) {
        self.0 = (self.0 ^ u64::from(number)).wrapping_mul(Self::PRIME);
    }

    /// Hashes a `u16`.
    pub(crate) fn u16(&mut self, number: u16) {
        self.fixed(&number.to_be_bytes());
    }

    /// Hashes a `u32`.
    pub(crate) fn u32(&mut self, number: u32) {
        self.fixed(&number.to_be_bytes());
    }

    /// Hashes a `u64`.
    pub fn u64(&mut self, number: u64) {
        self.fixed(&number.to_be_bytes());
    }

    /// Hashes a length-prefixed byte string.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.u64(u64::try_from(bytes.len()).expect("a length fits 64 bits"));
        self.fixed(bytes);
    }

    /// Returns the hash of the input so far. More input may follow.
    #[must_use]
    pub const fn finish(&self) -> u64 {
        self.0
    }

    fn fixed(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.u8(byte);
        }
    }
}

impl Default for StableHasher {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_the_head_of_sha_256() {
        // SHA-256("abc") = ba7816bf 8f01cfea ..., the example of FIPS 180-4.
        let position = Position::of(&Key::new("abc").expect("a good key"));
        assert_eq!(position, Position(0xba78_16bf_8f01_cfea));
        assert_eq!(position.short(), 0xba78_16bf);
        assert_eq!(position.slice().number(), 0xba >> 2);
    }

    #[test]
    fn slices_cover_the_ring_without_gap_or_overlap() {
        let mut expected = Position::MIN;
        for slice in Slice::all() {
            assert_eq!(slice.first(), expected);
            assert_eq!(slice.first().slice(), slice);
            assert_eq!(slice.last().slice(), slice);
            assert_eq!(u8::from(slice), slice.number());
            expected = slice.last().next();
        }
        assert_eq!(expected, Position::MIN);
        assert_eq!(Slice::all().count(), usize::from(SLICES));
        assert_eq!(Slice::try_from(64), Err(SliceError { found: 64 }));
        assert!(postcard::from_bytes::<Slice>(&[64]).is_err());
        assert!(postcard::from_bytes::<Slice>(&[63]).is_ok());
    }

    #[test]
    fn the_stable_hash_is_fnv_1a() {
        for (text, expected) in
            [("", 0xcbf2_9ce4_8422_2325), ("a", 0xaf63_dc4c_8601_ec8c), ("foobar", 0x8594_4171_f739_67e8)]
        {
            let mut hasher = StableHasher::new();
            hasher.fixed(text.as_bytes());
            assert_eq!(hasher.finish(), expected, "{text:?}");
        }
    }

    #[test]
    fn field_boundaries_are_unambiguous() {
        let hash = |parts: &[&[u8]]| {
            let mut hasher = StableHasher::new();
            parts.iter().for_each(|part| hasher.bytes(part));
            hasher.finish()
        };
        assert_ne!(hash(&[b"ab", b"c"]), hash(&[b"a", b"bc"]));
        assert_ne!(hash(&[b""]), hash(&[]));
        let mut narrow = StableHasher::new();
        narrow.u16(1);
        let mut wide = StableHasher::new();
        wide.u32(1);
        assert_ne!(narrow, wide);
    }
}
