//! Reads the blocks of a table file without its index. Data blocks come first, in key order. Each block has a
//! header with two checksums: one of the header and one of the content.

use std::fs::OpenOptions;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use lsm_tree::coding::Decode as _;
use lsm_tree::file::MAGIC_BYTES;
use lsm_tree::table::block::{BlockType, Header};
use xxhash_rust::xxh3::xxh3_128;

use super::super::bits::{correct_one, correct_one_around, wide};
use super::super::volume::{Volume, readable_content};

const HEADER_BYTES: usize = Header::serialized_len();

/// A part of a table file.
#[derive(Debug)]
pub(super) enum Part {
    /// An intact block, with its header.
    Block(BlockType, Range<usize>),
    /// A block, with its header, whose data cannot be corrected.
    Corrupt(BlockType, Range<usize>),
    /// Bytes without a header, or the missing end of the file.
    Unreadable,
}

/// Splits a file into its parts, and corrects flipped bits in `content`. Also returns the offsets of the corrected bytes.
pub(super) fn split(content: &mut [u8]) -> (Vec<Part>, Vec<usize>) {
    let (mut parts, mut corrected, mut at) = (Vec::new(), Vec::new(), 0);
    while let Some(bytes) = content.get_mut(at..at + HEADER_BYTES) {
        if header(bytes).is_none() {
            corrected.extend(correct_one(bytes, |bytes| header(bytes).is_some()).map(|byte| at + byte));
        }
        let Some(Header { block_type, checksum, data_length, .. }) = header(bytes) else {
            // After the data blocks, the format puts a few bytes of its own between blocks.
            if !parts.iter().any(|part| matches!(part, Part::Block(found, _) if *found != BlockType::Data)) {
                parts.push(Part::Unreadable);
            }
            let is_block = |bytes: &[u8]| bytes.starts_with(&MAGIC_BYTES) && header(bytes).is_some();
            let Some(skipped) = content[at + 1..].windows(HEADER_BYTES).position(is_block) else { break };
            at += 1 + skipped;
            continue;
        };
        let start = at + HEADER_BYTES;
        let end = start.saturating_add(usize::try_from(data_length).unwrap_or(usize::MAX));
        let is_intact = |data: &[u8]| xxh3_128(data) == checksum.into_u128();
        let is_read = content.get_mut(start..end).is_some_and(|data| {
            is_intact(data) || correct_one(data, is_intact).inspect(|byte| corrected.push(start + byte)).is_some()
        });
        let range = at..end.min(content.len());
        at = range.end;
        parts.push(if is_read { Part::Block(block_type, range) } else { Part::Corrupt(block_type, range) });
    }
    if parts
        .last()
        .is_none_or(|part| matches!(part, Part::Block(BlockType::Data, _) | Part::Corrupt(BlockType::Data, _)))
    {
        // The file is truncated.
        parts.push(Part::Unreadable);
    }
    (parts, corrected)
}

/// Corrects a flipped bit in a large block, outside the range of its large value. Returns whether it is now intact.
pub(super) fn correct_around(block: &mut [u8], value: Option<Range<usize>>) -> bool {
    let Some(Header { checksum, data_length, uncompressed_length, .. }) = header(block) else { return false };
    let value = value.filter(|_| data_length == uncompressed_length);
    correct_one_around(&mut block[HEADER_BYTES..], value, |data| xxh3_128(data) == checksum.into_u128()).is_some()
}

fn header(mut bytes: &[u8]) -> Option<Header> {
    Header::decode_from(&mut bytes).ok()
}

/// The result of scrubbing a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scrubbed {
    Intact,
    Corrected,
    Corrupt,
}

/// Verifies all blocks of a file, and corrects flipped bits in place.
pub(super) fn scrub(path: &Path, volume: &Volume) -> io::Result<Scrubbed> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut content = readable_content(&file)?;
    let (parts, corrected) = split(&mut content);
    for &at in &corrected {
        file.write_all_at(&content[at..=at], wide(at))?;
        volume.corrected(format_args!("{} at offset {at}", path.display()));
    }
    Ok(if parts.iter().any(|part| !matches!(part, Part::Block(..))) {
        Scrubbed::Corrupt
    } else if corrected.is_empty() {
        Scrubbed::Intact
    } else {
        Scrubbed::Corrected
    })
}
