//! Compression of single rows. A compressed row is a marker, its original length and an LZ4 block. The checksums of the
//! journal, the engines and the value log cover these stored bytes.

use bytes::Bytes;
use quorate_core::salvage::LOG_ROWS;
use quorate_core::storage::{Change, Space};

/// No row of the core starts with this: each starts with a varint, which has at most nine continuation bytes.
const MARKER: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xffz4";
/// The size from which a row is compressed.
const ROW_BYTES_MIN: usize = 512;
/// The most bytes that one byte of an LZ4 block can stand for.
const RATIO_MAX: usize = 255;

/// Compresses the row of a change if it holds users' data, and shrinks by an eighth or more.
pub(super) fn compress(change: &mut Change) {
    let holds_values = match change.space {
        Space::Objects | Space::Hints | Space::Strong => true,
        // A salvage reads the other metadata as it is stored.
        Space::Meta => change.key.starts_with(LOG_ROWS),
        Space::Tree => false,
    };
    let Some(row) = change.row.as_mut().filter(|row| holds_values && row.len() >= ROW_BYTES_MIN) else { return };
    let block = lz4_flex::compress_prepend_size(row);
    if MARKER.len() + block.len() <= row.len() - row.len() / 8 {
        *row = [MARKER, &block].concat().into();
    }
}

/// Returns the row that a stored one stands for. One that cannot be decompressed is returned empty, which the core
/// treats as corrupt.
pub(super) fn decompress(stored: Bytes) -> Bytes {
    let Some(rest) = stored.strip_prefix(MARKER) else { return stored };
    let row = lz4_flex::block::uncompressed_size(rest).ok().and_then(|(length, block)| {
        // A corrupt length must not cause a huge allocation.
        let row = (length <= block.len() * RATIO_MAX).then(|| lz4_flex::decompress(block, length))?;
        row.ok().filter(|row| row.len() == length)
    });
    row.map(Bytes::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn stored(space: Space, key: &'static [u8], row: &[u8]) -> Bytes {
        let mut change = Change { space, key: Bytes::from_static(key), row: Some(Bytes::copy_from_slice(row)) };
        compress(&mut change);
        change.row.expect("a row")
    }

    #[test]
    fn only_large_rows_with_values_are_compressed() {
        for (space, key, bytes, is_compressed) in [
            (Space::Objects, &b"k"[..], 511, false),
            (Space::Objects, b"k", 512, true),
            (Space::Hints, b"k", 16 << 20, true),
            (Space::Strong, b"k", 512, true),
            (Space::Meta, LOG_ROWS, 512, true),
            (Space::Meta, b"node/", 512, false),
        ] {
            let (row, found) = (vec![7; bytes], stored(space, key, &vec![7; bytes]));
            assert_eq!(found.len() < bytes, is_compressed, "{space:?} {bytes}");
            assert!(decompress(found) == row, "{space:?} {bytes}");
        }
    }

    proptest! {
        #[test]
        fn a_row_round_trips_and_a_truncated_one_is_corrupt(part in vec(any::<u8>(), 0..600), repeats in 1..20_usize) {
            let row = part.repeat(repeats);
            let found = stored(Space::Objects, b"k", &row);
            prop_assert!(found.len() <= row.len());
            prop_assert_eq!(&decompress(found.clone()), &row);
            prop_assert!(found == row || decompress(found.slice(..found.len() - 1)).is_empty());
        }
    }
}
