//! Reads the journal at a start, and tells a torn tail from corruption. A bad record is a torn tail only if nothing shows
//! that an fsync had covered it: neither the head of the next turn, nor a later record. A file that is truncated
//! within its records is always corrupt.

use super::super::bits::correct_one;
use super::super::volume::Volume;
use super::head::{HEAD_BYTES, Head, USED_BYTES, is_truncated};
use super::record::{self, SALT_AT, Stored};

/// Most of a file's unused part is zeros, which are skipped this many at a time.
const ZEROS: &[u8] = &[0; 4_096];

/// The records that the engine may not have.
#[derive(Debug, Default)]
pub(in crate::storage) struct Replay<'a> {
    /// The head of the last turn.
    pub(super) head: Head,
    /// The records before the first lost one, in order.
    pub(in crate::storage) records: Vec<&'a [u8]>,
    /// `Some` if durable records may be lost, with the intact ones behind them.
    pub(in crate::storage) after_loss: Option<Vec<&'a [u8]>>,
}

impl<'a> Replay<'a> {
    /// Reads the contents of both files, and corrects flipped bits in them.
    pub(in crate::storage) fn read(contents: &'a mut [Vec<u8>; 2], volume: &Volume) -> Self {
        let heads = contents.each_mut().map(|content| read_head(content, volume));
        let last = heads.into_iter().flatten().max_by_key(|head| head.turn);
        let head = last.unwrap_or_default();
        let before = heads[1 - head.file()].filter(|before| before.turn + 1 == head.turn && head.end_before > 0);
        // Each needed turn, with the offset up to which it is known to be durable.
        let turns = [before.map(|before| (before, head.end_before)), last.map(|last| (last, 0))];
        for (turn, _) in turns.iter().flatten() {
            correct_records(&mut contents[turn.file()], *turn, volume);
        }
        let contents: &'a [Vec<u8>; 2] = contents;
        let mut replay = Self { head, ..Self::default() };
        if head.end_before > 0 && heads[1 - head.file()].is_none() {
            replay.after_loss = Some(Vec::new());
        }
        for (turn, durable) in turns.into_iter().flatten() {
            replay.add(&contents[turn.file()], turn.salt, durable);
        }
        // A head is durable before anything else is written to its file, and from the second turn on both have one.
        let is_used = |content: &[u8]| head.turn >= 2 || content.iter().any(|byte| *byte != 0);
        if heads.iter().zip(contents).any(|(head, content)| head.is_none() && is_used(content)) {
            replay.after_loss.get_or_insert_default();
        }
        replay
    }

    /// Adds the records of a file.
    fn add(&mut self, content: &'a [u8], salt: u64, durable: usize) {
        let mut end = HEAD_BYTES;
        while let Some(record) = Stored::read(content, salt, end) {
            self.after_loss.as_mut().unwrap_or(&mut self.records).push(record.payload);
            end = record.end;
        }
        let later = records_behind(content, salt, end);
        let is_cut_off = is_truncated(content) && record::is_cut_off(content, end);
        if is_cut_off || durable > end || later.iter().any(|record| record.durable > end) {
            self.after_loss.get_or_insert_default().extend(later.iter().map(|record| record.payload));
        }
    }
}

fn read_head(content: &mut [u8], volume: &Volume) -> Option<Head> {
    Head::read(content).or_else(|| {
        correct_one(content.get_mut(..USED_BYTES)?, |head| Head::read(head).is_some())?;
        volume.corrected("the head of a journal file");
        Head::read(content)
    })
}

fn correct_records(content: &mut [u8], head: Head, volume: &Volume) {
    let mut at = HEAD_BYTES;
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

/// Finds the intact records behind an offset by the salt in their trailers.
fn records_behind(content: &[u8], salt: u64, from: usize) -> Vec<Stored<'_>> {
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
