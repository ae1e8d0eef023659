//! Reads the journal during recovery, and distinguishes a torn tail from corruption. A bad record is a torn tail only
//! if neither the next generation's header nor a later record shows that an fsync had covered it. A file that is
//! truncated within its records is always corrupt.

use super::super::bits::correct_one;
use super::super::volume::Volume;
use super::header::{HEADER_BYTES, Header, USED_BYTES, is_truncated};
use super::record::{self, SALT_AT, Stored};

/// The unused part of a file is mostly zeros, which are skipped in chunks of this size.
const ZEROS: &[u8] = &[0; 4_096];

/// The records that the engine may not have.
#[derive(Debug, Default)]
pub(crate) struct Replay<'a> {
    /// The header of the latest generation.
    pub(super) head: Header,
    /// The records before the first lost one, in order.
    pub(crate) records: Vec<&'a [u8]>,
    /// `Some` if durable records may be lost, with the intact records that follow the loss.
    pub(crate) after_loss: Option<Vec<&'a [u8]>>,
    /// True if the latest generation never had a record, as after a graceful shutdown. It then has no tail to lose.
    pub(crate) is_closed: bool,
}

impl<'a> Replay<'a> {
    /// Returns whether neither file has a header.
    pub(crate) const fn is_blank(&self) -> bool {
        self.head.generation == 0
    }

    /// Reads the contents of both files, and corrects flipped bits in them.
    pub(crate) fn read(contents: &'a mut [Vec<u8>; 2], volume: &Volume) -> Self {
        let heads = contents.each_mut().map(|content| read_header(content, volume));
        let last = heads.into_iter().flatten().max_by_key(|head| head.generation);
        let head = last.unwrap_or_default();
        let before =
            heads[1 - head.file()].filter(|before| before.generation + 1 == head.generation && head.end_before > 0);
        // Each generation to replay, with the offset up to which it is known to be durable.
        let generations = [before.map(|before| (before, head.end_before)), last.map(|last| (last, 0))];
        for (generation, _) in generations.iter().flatten() {
            correct_records(&mut contents[generation.file()], *generation, volume);
        }
        let contents: &'a [Vec<u8>; 2] = contents;
        let latest = &contents[head.file()];
        let is_closed = latest.len() == USED_BYTES || record::is_stale(latest, head.salt, HEADER_BYTES);
        let mut replay = Self { head, is_closed, ..Self::default() };
        if head.end_before > 0 && heads[1 - head.file()].is_none() {
            replay.after_loss = Some(Vec::new());
        }
        for (generation, durable) in generations.into_iter().flatten() {
            replay.add(&contents[generation.file()], generation.salt, durable);
        }
        // A header is durable before anything else is written to its file, and from generation 2 on both files have
        // one.
        let is_used = |content: &[u8]| head.generation >= 2 || content.iter().any(|byte| *byte != 0);
        if heads.iter().zip(contents).any(|(head, content)| head.is_none() && is_used(content)) {
            replay.after_loss.get_or_insert_default();
        }
        replay
    }

    /// Adds the records of a file.
    fn add(&mut self, content: &'a [u8], salt: u64, durable: usize) {
        let mut end = HEADER_BYTES;
        while let Some(record) = Stored::read(content, salt, end) {
            self.after_loss.as_mut().unwrap_or(&mut self.records).push(record.payload);
            end = record.end;
        }
        let later = records_after(content, salt, end);
        let is_cut_off = is_truncated(content) && record::is_cut_off(content, end);
        if is_cut_off || durable > end || later.iter().any(|record| record.durable > end) {
            self.after_loss.get_or_insert_default().extend(later.iter().map(|record| record.payload));
        }
    }
}

fn read_header(content: &mut [u8], volume: &Volume) -> Option<Header> {
    Header::read(content).or_else(|| {
        correct_one(content.get_mut(..USED_BYTES)?, |head| Header::read(head).is_some())?;
        volume.corrected("the header of a journal file");
        Header::read(content)
    })
}

fn correct_records(content: &mut [u8], head: Header, volume: &Volume) {
    let mut at = HEADER_BYTES;
    loop {
        if let Some(record) = Stored::read(content, head.salt, at) {
            at = record.end;
        } else if record::correct(content, head.salt, at) {
            volume.corrected(format_args!("journal.{} at offset {at}", head.file()));
        } else {
            return;
        }
    }
}

/// Finds the intact records after an offset by searching for the salt in their trailers.
fn records_after(content: &[u8], salt: u64, from: usize) -> Vec<Stored<'_>> {
    let (mut records, pattern) = (Vec::new(), salt.to_le_bytes());
    for first in (from..content.len()).step_by(ZEROS.len() - pattern.len() + 1) {
        let part = &content[first..content.len().min(first + ZEROS.len())];
        if ZEROS.starts_with(part) {
            continue;
        }
        let mut at = 0;
        while at < part.len() {
            if part[at] == pattern[0] && part[at..].starts_with(&pattern) {
                records.extend(Stored::with_trailer_at(content, salt, first + at - SALT_AT));
            }
            at += 1;
        }
    }
    records
}
