//! The header of a journal file.

use super::super::bits::{u64_at, wide};
use super::record::checksum;

/// The size of the header: one sector, which a disk writes atomically.
pub(super) const HEADER_BYTES: usize = 512;
/// The used part of the header: a checksum and three fields.
pub(super) const USED_BYTES: usize = 32;

/// The offset of the file's length. It has a separate checksum, and earlier releases neither read nor overwrite it.
pub(super) const LENGTH_AT: usize = USED_BYTES;

/// Encodes the durable length of a file. A file never shrinks, so a shorter one was truncated.
pub(super) fn length_to_bytes(length: usize) -> Vec<u8> {
    let field = wide(length).to_le_bytes();
    [checksum(&field, 0, LENGTH_AT).to_le_bytes(), field].concat()
}

/// Returns whether a file is shorter than the length in its header.
pub(super) fn is_truncated(content: &[u8]) -> bool {
    let length = u64_at(content, LENGTH_AT + 8).and_then(|length| usize::try_from(length).ok());
    length.is_some_and(|length| length > content.len() && content[LENGTH_AT..].starts_with(&length_to_bytes(length)))
}

/// The header of a journal file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Header {
    /// The generation number. Its lowest bit is the index of the file.
    pub(super) generation: u64,
    pub(super) salt: u64,
    /// The end of the previous generation's last record; 0 if none of its records is needed.
    pub(super) end_before: usize,
}

impl Header {
    pub(super) const fn file(self) -> usize {
        if self.generation.is_multiple_of(2) { 0 } else { 1 }
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        let fields = [self.generation, self.salt, wide(self.end_before)].map(u64::to_le_bytes).concat();
        [&checksum(&fields, 0, 0).to_le_bytes(), &fields[..]].concat()
    }

    /// Reads the header of a file. Returns `None` if it is missing or corrupt.
    pub(super) fn read(content: &[u8]) -> Option<Self> {
        let field = |number: usize| u64_at(content, 8 * number);
        let head = Self { generation: field(1)?, salt: field(2)?, end_before: usize::try_from(field(3)?).ok()? };
        (field(0)? == checksum(content.get(8..USED_BYTES)?, 0, 0)).then_some(head)
    }
}
