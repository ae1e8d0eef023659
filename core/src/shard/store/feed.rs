//! The change log. While the feed is enabled, every change of an object's live versions appends its key, in the batch
//! of the object. Removing an object appends nothing, so rows outlive tombstones and ownership.

use alloc::vec::Vec;
use core::time::Duration;

use super::Context;
use super::feed_rows::{self, Mark, Row, SliceLog};
use crate::change_log::{LogPage, LogPosition, LogQuery};
use crate::hash::Slice;
use crate::id::Key;
use crate::limits;
use crate::storage::{Batch, Storage, StorageError};

/// The result of trimming one page of a slice.
pub(in crate::shard) enum Trimmed {
    /// Call it again: the page is still loading, or the next one may be old too.
    Unfinished,
    /// The slice's oldest row now has this age.
    Finished(Duration),
}

impl<S: Storage> Context<S> {
    /// Adds a key's row to a batch, if the feed is enabled. Pass the result to [`Self::note_logged`] once it is applied.
    pub(super) fn log_change(&mut self, batch: &mut Batch, slice: Slice, key: &Key) -> Option<Mark> {
        self.routing.as_ref()?.rings.layout().feed()?;
        self.feed.closed_to = self.feed.closed_to.next_instant().max(self.present_position());
        let (head, position) = (self.feed.logs[slice].head, self.feed.closed_to.of_slice(slice));
        Some(feed_rows::put_row(batch, head, position, key, self.wall_now()))
    }

    pub(super) fn note_logged(&mut self, slice: Slice, head: Option<Mark>) {
        if let Some(head) = head {
            self.feed.set(slice, SliceLog { head, ..self.feed.logs[slice] });
        }
    }

    const fn present_position(&self) -> LogPosition {
        LogPosition::at(self.start.boot, self.effects.now)
    }

    /// Reads a page of all slices, and promises that no later row will precede its end.
    pub(in crate::shard) fn read_log(&mut self, query: LogQuery) -> Result<LogPage, StorageError> {
        self.feed.closed_to = self.feed.closed_to.max(self.present_position());
        self.peek_log(query)
    }

    /// Like [`Self::read_log`], without the promise.
    pub(in crate::shard) fn peek_log(&self, query: LogQuery) -> Result<LogPage, StorageError> {
        let logs = || self.feed.logs.iter();
        let slices = logs().fold(0, |bits, (slice, _)| bits | 1 << slice.number());
        let mut page = LogPage { slices, complete_to: self.feed.closed_to, ..LogPage::default() };
        let Some(after) = query.after else {
            page.rows.extend(logs().map(|(_, log)| (log.head.position, None)).max());
            return Ok(page);
        };
        page.is_lost = !self.has_had(after)?;
        let unread = || logs().filter(|(_, log)| log.head.position > after);
        let rows_max = query.rows_max.clamp(1, limits::FEED_PAGE_ROWS_MAX);
        let share = rows_max / (unread().count() as u32).max(1) + 2;
        for (slice, SliceLog { trimmed, .. }) in unread() {
            if trimmed.position > after {
                page.is_trimmed = true;
                page.rows.push((trimmed.position, None));
            }
            let (rows, has_more) = feed_rows::scan(&self.storage, slice, after.max(trimmed.position).next(), share)?;
            if let Some(last) = rows.last().filter(|_| has_more) {
                (page.complete_to, page.has_more) = (page.complete_to.min(last.mark.position), true);
            }
            page.rows.extend(rows.into_iter().map(|row| (row.mark.position, Some(row.key))));
        }
        Ok(truncated(page, rows_max))
    }

    /// Returns false if a position should be a row of this shard, and is not. Every cursor points at a row.
    fn has_had(&self, position: LogPosition) -> Result<bool, StorageError> {
        let Some(SliceLog { trimmed, head }) = self.feed.logs.get(position.slice()) else { return Ok(true) };
        if position <= trimmed.position || position >= head.position {
            return Ok(position <= head.position);
        }
        let (rows, _) = feed_rows::scan(&self.storage, position.slice(), position, 1)?;
        Ok(rows.first().is_some_and(|row| row.mark.position == position))
    }

    /// Returns the slices whose logs have rows, one bit each.
    pub(in crate::shard) const fn logged_slices(&self) -> u64 {
        self.feed.filled
    }

    pub(in crate::shard) const fn log_bytes(&self) -> u64 {
        self.feed.bytes
    }

    /// Removes a page of a slice's rows that have reached an age. An error changes nothing.
    pub(in crate::shard) fn trim_log(&mut self, slice: Slice, age_max: Duration) -> Result<Trimmed, StorageError> {
        let log = self.feed.logs[slice];
        let scan = || feed_rows::scan(&self.storage, slice, log.trimmed.position.next(), limits::STEP_WRITES_MAX);
        if !self.is_loaded(scan) {
            return Ok(Trimmed::Unfinished);
        }
        let (mut old, has_more) = scan()?;
        let kept: Vec<Row> = old.split_off(old.iter().take_while(|row| self.age(row) >= age_max).count());
        if let Some(last) = old.last() {
            let trimmed = Mark { total: last.mark.total.max(log.trimmed.total), ..last.mark };
            let mut batch = Batch::default();
            old.into_iter().for_each(|row| batch.index(row.storage_key, None));
            feed_rows::put_mark(&mut batch, slice, trimmed);
            self.apply(batch)?;
            self.feed.set(slice, SliceLog { trimmed, ..log });
        }
        Ok(match kept.first() {
            None if has_more => Trimmed::Unfinished,
            oldest => Trimmed::Finished(oldest.map_or(Duration::ZERO, |row| self.age(row))),
        })
    }

    /// Returns the age of a row. Only that of an earlier process depends on the wall clock, and it is at least as old
    /// as this process, so that a wrong clock cannot keep it forever.
    fn age(&self, row: &Row) -> Duration {
        let now = self.effects.now;
        row.mark.position.time_in(self.start.boot).map(|at| now.since(at)).unwrap_or_else(|| {
            let by_clock = Duration::from_millis(self.clocks.cautious(now).0.saturating_sub(row.written.0));
            by_clock.max(now.since(self.feed.started))
        })
    }
}

/// Sorts the rows, and ends the page where it stops being complete or exceeds its limits.
fn truncated(mut page: LogPage, rows_max: u32) -> LogPage {
    page.rows.sort_unstable_by_key(|(position, _)| *position);
    page.rows.retain(|(position, _)| *position <= page.complete_to);
    let mut bytes = 0;
    let fits = |(_, key): &&(LogPosition, Option<Key>)| {
        let before = bytes;
        bytes += key.as_ref().map_or(0, |key| key.as_bytes().len());
        before < rows_max as usize * limits::FEED_BYTES_PER_ROW
    };
    let count = page.rows.iter().take(rows_max as usize).take_while(fits).count();
    if count < page.rows.len() {
        page.rows.truncate(count);
        (page.complete_to, page.has_more) = (page.rows[count - 1].0, true);
    }
    page
}
