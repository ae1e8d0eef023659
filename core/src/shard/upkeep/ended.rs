//! Frees the space of values that expired long ago, by this node's clock if it is steady and not ahead: dot, stamp and deadline stay, until all owners
//! agree that the key may go (`agreement`). So a dead node, which stops all collection, costs a few bytes a key. It also
//! counts what waits for collection.

use alloc::vec::Vec;
use core::time::Duration;

use super::job::Job;
use crate::hash::Slice;
use crate::id::Key;
use crate::limits;
use crate::planted::PlantedBug;
use crate::shard::store::{Context, rows};
use crate::shard::task::Task;
use crate::storage::{Storage, StorageError};
use crate::time::{Time, WallTime};

/// Collection has this many times `collect_after` to remove a key whole, before its values go alone: that is another write.
const PATIENCE: u32 = 2;
/// Between two pages of one slice at least.
const PAUSE: Duration = Duration::from_millis(1);

/// The walk through the keys whose values have ended, one slice after the other.
#[derive(Clone, Debug)]
pub(super) struct Ended {
    due: Time,
    turn: usize,
    /// The place where the next page of the present slice begins, and what was counted before it.
    reading: Option<Reading>,
}

#[derive(Clone, Debug)]
struct Reading {
    from: Vec<u8>,
    keys: u64,
    bytes: u64,
}

impl Ended {
    /// Reads a page of the present slice, or begins with the next one.
    fn read_on<S: Storage>(&mut self, context: &mut Context<S>) {
        let slices = u32::try_from(context.start.slices.len()).expect("64 at most").max(1);
        let next_slice = context.effects.now + (context.start.config.repair.collect_interval / slices).max(PAUSE);
        self.due = next_slice;
        let Some(slice) = context.start.slices.get(self.turn).copied() else {
            self.turn = 0;
            return;
        };
        let begin = || Reading { from: rows::ending_bounds(slice, WallTime::default()).0, keys: 0, bytes: 0 };
        let mut reading = self.reading.take().unwrap_or_else(begin);
        match read_page(context, slice, &mut reading) {
            Ok((true, dropped)) => {
                self.reading = Some(reading);
                self.due = context.effects.now + context.waiting.rest_after(dropped).max(PAUSE);
                return;
            }
            Ok((false, _)) => context.waiting.counted(slice, reading.keys, reading.bytes),
            Err(error) => context.note_failure(&error),
        }
        self.turn += 1;
    }
}

/// Drops the values of a page that ended long ago, and counts the others. Returns true if there are more pages, and the
/// number of keys whose values were dropped.
fn read_page<S: Storage>(
    context: &mut Context<S>,
    slice: Slice,
    reading: &mut Reading,
) -> Result<(bool, usize), StorageError> {
    let now = context.wall_now();
    let trusted = if context.has_bug(PlantedBug::ListDroppedValues) { now } else { context.trusted_time() };
    let long_ago = trusted.before(context.start.config.repair.collect_after * PATIENCE);
    let (page, next) = context.ending_keys(slice, &reading.from, now, limits::STEP_WRITES_MAX)?;
    let mut dropped = 0;
    for ending in page {
        reading.keys += 1;
        if ending.bytes == 0 || ending.at > long_ago {
            reading.bytes += ending.bytes;
        } else {
            drop_values(context, &ending.key, long_ago)?;
            dropped += 1;
        }
    }
    let more = next.is_some();
    next.into_iter().for_each(|next| reading.from = next);
    Ok((more, dropped))
}

/// Drops the values of a key that ended before a time. A damaged object is healed first, by the next job that meets it.
fn drop_values<S: Storage>(context: &mut Context<S>, key: &Key, before: WallTime) -> Result<(), StorageError> {
    let held = match context.peek(key) {
        Err(StorageError::Corrupt(_)) => return Ok(()),
        read => read?,
    };
    let mut left = held.clone();
    if left.end(before) { context.store(key, &held, &left) } else { Ok(()) }
}

impl Job for Ended {
    fn new<S: Storage>(context: &Context<S>) -> Self {
        Self { due: context.effects.now, turn: 0, reading: None }
    }

    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        context.knows_deadlines().then_some(self.due)
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        if context.knows_deadlines() && self.due <= context.effects.now {
            self.read_on(context);
        }
    }

    fn on_task<S: Storage>(&mut self, context: &mut Context<S>, task: &Task) {
        if matches!(task, Task::Entered) {
            *self = Self::new(context);
        }
    }
}
