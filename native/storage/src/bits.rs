//! Single-bit error correction by brute force against a checksum. It is only used with checksums that are wide enough
//! to rule out a false correction.

use std::ops::Range;

/// The maximum number of bytes searched. The cost is quadratic: this many take a few seconds.
const BYTES_MAX: usize = 68 * 1_024;
/// The bytes at the start and at the end of a larger block or page that hold everything but its one large value.
const AROUND_BYTES: [usize; 2] = [6 * 1_024, 256];

/// Flips each bit in turn until `is_intact` accepts the bytes. Returns the offset of the corrected byte; `None` if no
/// single bit helps, and then the bytes are unchanged.
pub(super) fn correct_one(bytes: &mut [u8], is_intact: impl Fn(&[u8]) -> bool) -> Option<usize> {
    let searched = if bytes.len() <= BYTES_MAX { 0..bytes.len() } else { 0..0 };
    correct_one_of(bytes, searched, is_intact)
}

/// Returns whether a block or page is too large for [`correct_one`], which means that it holds one large value.
pub(super) const fn is_large(bytes: &[u8]) -> bool {
    bytes.len() > BYTES_MAX
}

/// Like [`correct_one`] for a large block or page, but skips its large value. If the value's range is unknown, only the
/// first and last bytes are searched.
pub(super) fn correct_one_around(
    bytes: &mut [u8],
    value: Option<Range<usize>>,
    is_intact: impl Fn(&[u8]) -> bool,
) -> Option<usize> {
    let (head, tail) = (AROUND_BYTES[0], bytes.len() - AROUND_BYTES[1]);
    let value = value.map_or(head..tail, |value| value.start.min(head)..value.end.max(tail));
    correct_one_of(bytes, (0..value.start).chain(value.end..bytes.len()), is_intact)
}

/// Like [`correct_one`], but only tries the bytes at these offsets.
pub(super) fn correct_one_of(
    bytes: &mut [u8],
    offsets: impl IntoIterator<Item = usize>,
    is_intact: impl Fn(&[u8]) -> bool,
) -> Option<usize> {
    for at in offsets {
        for bit in 0..u8::BITS {
            bytes[at] ^= 1 << bit;
            if is_intact(bytes) {
                return Some(at);
            }
            bytes[at] ^= 1 << bit;
        }
    }
    None
}

/// Reads a little-endian `u32` as a length or an offset; `None` beyond the end.
pub(super) fn usize_at(bytes: &[u8], at: usize) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(array_at(bytes, at)?)).ok()
}

/// Reads a little-endian `u64`; `None` beyond the end.
pub(super) fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    array_at(bytes, at).map(u64::from_le_bytes)
}

/// Reads a little-endian `u128`; `None` beyond the end.
pub(super) fn u128_at(bytes: &[u8], at: usize) -> Option<u128> {
    array_at(bytes, at).map(u128::from_le_bytes)
}

fn array_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// Widens a length or an offset.
pub(super) fn wide(number: usize) -> u64 {
    u64::try_from(number).expect("a length fits 64 bits")
}
