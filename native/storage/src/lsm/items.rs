//! Decodes a data block. Unlike fjall's decoder it does not trust the bytes, so it can read a corrupt block.

use std::ops::Range;

use lsm_tree::coding::{Decode as _, Encode as _};
use lsm_tree::table::Block;
use lsm_tree::table::block::Header;
use lsm_tree::{Checksum, CompressionType, Slice};
use xxhash_rust::xxh3::xxh3_128;

use super::super::bits::usize_at;

/// The size of a block's trailer. It begins with the restart interval (the number of items that share one key's prefix)
/// and ends with the total number of items.
const TRAILER_BYTES: usize = 31;
/// The tags of a value and of a tombstone, and the marker after the last item.
const VALUE: u8 = 0;
const TOMBSTONE: u8 = 1;
const END: u8 = 255;

/// A key and the range of its value in the block's data; `None` for a removal.
pub(super) type Item = (Vec<u8>, Option<Range<usize>>);

/// Returns a block's decompressed data and its items, without verifying the data's checksum.
pub(super) fn decode(block: &[u8]) -> Option<(Slice, Vec<Item>)> {
    let mut data = block;
    let header = Header::decode_from(&mut data).ok()?;
    let header = Header { checksum: Checksum::from_raw(xxh3_128(data)), ..header };
    let accepted = [&header.encode_into_vec()[..], data].concat();
    // The compression type is stored elsewhere. But an uncompressed block is never valid LZ4: it would begin with a
    // back-reference.
    let data = match Block::from_reader(&mut &accepted[..], CompressionType::Lz4) {
        Ok(block) => block.data,
        Err(_) if header.data_length == header.uncompressed_length => data.into(),
        Err(_) => return None,
    };
    items(&data).map(|items| (data, items))
}

fn items(data: &[u8]) -> Option<Vec<Item>> {
    let (body, trailer) = data.split_last_chunk::<TRAILER_BYTES>()?;
    let (mut rest, mut items) = (body, Vec::<Item>::new());
    for index in 0..usize_at(trailer, TRAILER_BYTES - 4)? {
        let kind = *rest.split_off_first()?;
        let _sequence_number = number(&mut rest)?;
        let shared = match index.checked_rem(trailer[0].into())? {
            0 => &[][..],
            distance => items[index - distance].0.get(..number(&mut rest)?)?,
        };
        let own_bytes = number(&mut rest)?;
        let key = [shared, rest.split_off(..own_bytes)?].concat();
        let value = match kind {
            VALUE => {
                let (bytes, at) = (number(&mut rest)?, body.len() - rest.len());
                Some(at..at + rest.split_off(..bytes)?.len())
            }
            TOMBSTONE => None,
            _ => return None,
        };
        items.push((key, value));
    }
    (rest.first() == Some(&END) && items.is_sorted_by_key(|(key, _)| key)).then_some(items)
}

/// Consumes a variable-length integer.
fn number(bytes: &mut &[u8]) -> Option<usize> {
    let (number, rest) = postcard::take_from_bytes(bytes).ok()?;
    *bytes = rest;
    Some(number)
}
