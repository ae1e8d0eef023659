//! The head of a journal file.

use super::super::bits::{u64_at, wide};
use super::record::checksum;

/// The size of the head, which is one sector: a disk writes it completely or not at all.
pub(super) const HEAD_BYTES: usize = 512;
/// The bytes of it that are used: a checksum and three fields.
pub(super) const USED_BYTES: usize = 32;

/// The offset of the file's length, which has a checksum of its own: earlier releases neither read nor overwrite it.
pub(super) const LENGTH_AT: usize = USED_BYTES;

/// The stored form of a length that the file durably has. A file never shrinks, so a shorter one was truncated.
pub(super) fn length_to_bytes(length: usize) -> Vec<u8> {
    let field = wide(length).to_le_bytes();
    [checksum(&field, 0, LENGTH_AT).to_le_bytes(), field].concat()
}

/// True if a file is shorter than its head says.
pub(super) fn is_truncated(content: &[u8]) -> bool {
    let length = u64_at(content, LENGTH_AT + 8).and_then(|length| usize::try_from(length).ok());
    length.is_some_and(|length| length > content.len() && content[LENGTH_AT..].starts_with(&length_to_bytes(length)))
}

/// The head of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Head {
    /// The number of the turn. Its lowest bit is the index of the file.
    pub(super) turn: u64,
    pub(super) salt: u64,
    /// The end of the last record of the turn before; 0 if none of its records is needed.
    pub(super) end_before: usize,
}

impl Head {
    pub(super) const fn file(self) -> usize {
        if self.turn.is_multiple_of(2) { 0 } else { 1 }
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        let fields = [self.turn, self.salt, wide(self.end_before)].map(u64::to_le_bytes).concat();
        [&checksum(&fields, 0, 0).to_le_bytes(), &fields[..]].concat()
    }

    /// Reads the head of a file; `None` if it has no intact one.
    pub(super) fn read(content: &[u8]) -> Option<Self> {
        let field = |number: usize| u64_at(content, 8 * number);
        let head = Self { turn: field(1)?, salt: field(2)?, end_before: usize::try_from(field(3)?).ok()? };
        (field(0)? == checksum(content.get(8..USED_BYTES)?, 0, 0)).then_some(head)
    }
}
