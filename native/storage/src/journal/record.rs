//! The on-disk format of a record: checksum, length, payload, trailer.
//!
//! The trailer holds the salt, which is used to find records after a corrupt one; the offset up to which the file was
//! durable, which distinguishes corruption from a torn tail; and two Fletcher sums, which locate and correct one
//! corrupt word. It is encoded as the removal of an unused key, so releases that predate trailers replay it as a no-op.

use std::io;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::super::bits::{correct_one_of, u64_at, usize_at, wide};
use super::super::table::Table;

/// The size of the checksum before each record.
const CHECKSUM_BYTES: usize = 8;
/// The size of the checksum and the length.
pub(super) const PREFIX_BYTES: usize = CHECKSUM_BYTES + 4;
/// The size of the trailer: table, key length, key, and no row.
pub(super) const TRAILER_BYTES: usize = 35;
/// The offsets of the trailer's fields.
pub(super) const SALT_AT: usize = 2;
const DURABLE_AT: usize = 10;
const LENGTH_AT: usize = 14;
const SUMS_AT: usize = 18;
/// The size of a word of the Fletcher sums.
const WORD_BYTES: usize = 4;
/// The size that few records exceed.
const USUAL_RECORD_BYTES: usize = 128 * 1_024;

/// A record under construction, with space reserved for its checksum and length.
pub(crate) struct Record(Vec<u8>);

impl Default for Record {
    fn default() -> Self {
        Self(vec![0; PREFIX_BYTES])
    }
}

impl Record {
    /// Appends to the payload.
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Returns the length of the payload so far.
    pub(crate) fn len(&self) -> usize {
        self.0.len() - PREFIX_BYTES
    }

    /// Empties the record, keeping its allocation unless that is unusually large.
    pub(crate) fn clear(&mut self) {
        if self.0.capacity() > USUAL_RECORD_BYTES {
            *self = Self::default();
        }
        self.0.truncate(PREFIX_BYTES);
    }

    /// Adds the length, trailer and checksum for a write at offset `at` of a file that is durable up to `durable`.
    pub(super) fn seal(&mut self, salt: u64, at: usize, durable: usize) -> io::Result<&[u8]> {
        let narrow = |number| u32::try_from(number).map_err(|_| io::Error::other("the journal exceeds 4 GiB"));
        let length = narrow(self.len() + TRAILER_BYTES)?.to_le_bytes();
        let sums = fletcher(&self.0[PREFIX_BYTES..]);
        let removal = [Table::Operations.number(), TRAILER_BYTES - SALT_AT - 1];
        self.0.extend(removal.map(|byte| u8::try_from(byte).expect("a small number")));
        let [sum, weighted] = sums.map(u64::to_le_bytes);
        for field in [&salt.to_le_bytes()[..], &narrow(durable)?.to_le_bytes(), &length, &sum, &weighted, &[0]] {
            self.0.extend_from_slice(field);
        }
        self.0[CHECKSUM_BYTES..PREFIX_BYTES].copy_from_slice(&length);
        let sum = checksum(&self.0[CHECKSUM_BYTES..], salt, at);
        self.0[..CHECKSUM_BYTES].copy_from_slice(&sum.to_le_bytes());
        Ok(&self.0)
    }
}

/// An intact record in a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    pub(super) payload: &'a [u8],
    /// The offset up to which the file was durable when the record was written; 0 if it has no trailer.
    pub(super) durable: usize,
    pub(super) end: usize,
}

impl<'a> Stored<'a> {
    /// Reads the record at an offset. Returns `None` if there is no intact one.
    pub(super) fn read(content: &'a [u8], salt: u64, at: usize) -> Option<Self> {
        let end = (at + PREFIX_BYTES).checked_add(usize_at(content, at + CHECKSUM_BYTES)?)?;
        let body = &content.get(at..end).filter(|record| is_intact(record, salt, at))?[PREFIX_BYTES..];
        Some(match body.split_last_chunk::<TRAILER_BYTES>() {
            Some((payload, trailer)) if u64_at(trailer, SALT_AT) == Some(salt) => {
                Self { payload, durable: usize_at(trailer, DURABLE_AT)?, end }
            }
            _ => Self { payload: body, durable: 0, end },
        })
    }

    /// Reads the record whose trailer begins at an offset.
    pub(super) fn with_trailer_at(content: &'a [u8], salt: u64, trailer: usize) -> Option<Self> {
        let length = usize_at(content, trailer + LENGTH_AT)?;
        Self::read(content, salt, (trailer + TRAILER_BYTES).checked_sub(length.checked_add(PREFIX_BYTES)?)?)
    }
}

/// Returns whether the record at an offset extends beyond the end of the file.
pub(super) fn is_cut_off(content: &[u8], at: usize) -> bool {
    usize_at(content, at + CHECKSUM_BYTES)
        .is_none_or(|length| (at + PREFIX_BYTES).saturating_add(length) > content.len())
}

/// Returns whether an intact record of an earlier generation is at an offset.
pub(super) fn is_stale(content: &[u8], salt: u64, at: usize) -> bool {
    let trailer = usize_at(content, at + CHECKSUM_BYTES).and_then(|length| length.checked_sub(TRAILER_BYTES));
    let found = trailer.and_then(|trailer| u64_at(content, at + PREFIX_BYTES + trailer + SALT_AT));
    found.is_some_and(|found| found != salt && Stored::read(content, found, at).is_some())
}

/// Corrects one wrong bit, or one wrong payload word, in the record at an offset. Returns whether it is now intact.
pub(super) fn correct(content: &mut [u8], salt: u64, at: usize) -> bool {
    let Some(stored) = usize_at(content, at + CHECKSUM_BYTES) else { return false };
    let lengths = std::iter::once(stored).chain((0..u32::BITS).map(|bit| stored ^ (1 << bit)));
    lengths.filter(|length| *length >= TRAILER_BYTES).any(|length| {
        let Some(record) = content[at..].get_mut(..length.saturating_add(PREFIX_BYTES)) else { return false };
        let (trailer, end) = (record.len() - TRAILER_BYTES, record.len());
        // Without the salt in its trailer this is not a record of this generation, but a torn tail or a wrong length.
        if u64_at(record, trailer + SALT_AT).is_none_or(|found| (found ^ salt).count_ones() > 1) {
            return false;
        }
        let is_intact = |record: &[u8]| is_intact(record, salt, at);
        correct_word(record, is_intact).is_some()
            || correct_one_of(record, (0..PREFIX_BYTES).chain(trailer..end), is_intact).is_some()
    })
}

/// Corrects the payload word that the Fletcher sums locate, if that makes the record intact.
fn correct_word(record: &mut [u8], is_intact: impl Fn(&[u8]) -> bool) -> Option<()> {
    let trailer = record.len() - TRAILER_BYTES;
    let [sum, weighted] = fletcher(&record[PREFIX_BYTES..trailer]);
    let error = sum.wrapping_sub(u64_at(record, trailer + SUMS_AT)?).cast_signed();
    let weighted_error = weighted.wrapping_sub(u64_at(record, trailer + SUMS_AT + 8)?).cast_signed();
    // The weight of a word is its distance from the end.
    let weight = usize::try_from(weighted_error.checked_div(error)?).ok().filter(|weight| *weight > 0)?;
    let at = PREFIX_BYTES + (trailer - PREFIX_BYTES).div_ceil(WORD_BYTES).checked_sub(weight)? * WORD_BYTES;
    let range = at..trailer.min(at + WORD_BYTES);
    let wrong = word(&record[range.clone()]);
    let right = u32::try_from(i64::from(wrong).checked_sub(error)?).ok()?;
    let set = |record: &mut [u8], word: u32| record[range.clone()].copy_from_slice(&word.to_le_bytes()[..range.len()]);
    set(record, right);
    if is_intact(record) {
        return Some(());
    }
    set(record, wrong);
    None
}

/// Returns the Fletcher sums: the sum of all words, and the sum of its intermediate values.
fn fletcher(payload: &[u8]) -> [u64; 2] {
    let (mut sum, mut weighted) = (0_u64, 0_u64);
    let (words, rest) = payload.as_chunks::<WORD_BYTES>();
    for word in words {
        sum = sum.wrapping_add(u32::from_le_bytes(*word).into());
        weighted = weighted.wrapping_add(sum);
    }
    if !rest.is_empty() {
        sum = sum.wrapping_add(word(rest).into());
        weighted = weighted.wrapping_add(sum);
    }
    [sum, weighted]
}

/// Reads a word, padded with zeros.
fn word(bytes: &[u8]) -> u32 {
    let mut word = [0; WORD_BYTES];
    word[..bytes.len()].copy_from_slice(bytes);
    u32::from_le_bytes(word)
}

fn is_intact(record: &[u8], salt: u64, at: usize) -> bool {
    u64_at(record, 0) == Some(checksum(&record[CHECKSUM_BYTES..], salt, at))
}

pub(super) fn checksum(bytes: &[u8], salt: u64, at: usize) -> u64 {
    xxh3_64_with_seed(bytes, salt.wrapping_add(wide(at)))
}

#[cfg(test)]
mod tests {
    use super::super::super::table::Write;
    use super::*;

    const SALT: u64 = 0x1234_5678_9abc_def0;

    fn sealed(payload: &[u8]) -> Vec<u8> {
        let mut record = Record::default();
        record.add(payload);
        record.seal(SALT, 0, 77).expect("it is short").to_vec()
    }

    #[test]
    fn every_flipped_bit_is_corrected() {
        for payload in [&b"x"[..], b"four", b"a payload of odd length", &[0xff; 9], &[0; 8]] {
            let intact = sealed(payload);
            for bit in 0..8 * intact.len() {
                let mut content = intact.clone();
                content[bit / 8] ^= 1 << (bit % 8);
                assert!(Stored::read(&content, SALT, 0).is_none());
                assert!(correct(&mut content, SALT, 0), "bit {bit} of {payload:?}");
                assert_eq!(content, intact);
            }
        }
    }

    #[test]
    fn an_earlier_release_reads_the_trailer_as_the_removal_of_an_unused_key() {
        let record = sealed(b"");
        let (write, rest): (Write, _) = postcard::take_from_bytes(&record[PREFIX_BYTES..]).expect("a write");
        assert_eq!((write.table, write.key.len(), write.row, rest.len()), (Table::Operations, 32, None, 0));
    }
}
