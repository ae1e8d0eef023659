//! Collects tombstones: finds the old ones, asks for a floor above them, and removes those that lie below it. Never decides
//! that a floor may rise: `agreement` does, for all owners together, and says there why that is safe.
//!
//! A key of which only deletions are left, everything that is known of it below the floor, is removed whole. Deleted keys
//! have a row of their own each, written and removed with the object, so that a search reads nothing else.
//!
//! A value whose deadline lies before its horizon is a deletion. This node's own clock only finds such keys; it
//! never decides that one may go.

use alloc::vec::Vec;
use core::time::Duration;

use super::job::Job;
use crate::causality::{Floor, Version};
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::NodeId;
use crate::limits;
use crate::message::{CollectionMessage, ShardMessage};
use crate::planted::PlantedBug;
use crate::shard::store::{Context, Over, rows};
use crate::shard::task::Task;
use crate::sorted::SortedMap;
use crate::storage::{Storage, StorageError};
use crate::time::{Time, WallTime};

/// Between two pages of a sweep at least.
const PAUSE: Duration = Duration::from_millis(1);
/// Until a page that could not be swept is tried again.
const SWEEP_RETRY: Duration = Duration::from_secs(1);

/// The search for tombstones.
#[derive(Clone, Debug)]
pub(super) struct Tombstones {
    /// The time at which the next slice is looked through.
    turn_due: Time,
    turn: usize,
    /// The place up to which a slice was looked through; without one the search is at the beginning.
    looked: SortedMap<Slice, Vec<u8>>,
    /// Slices with tombstones below their floor.
    sweeps: SortedMap<Slice, Sweep>,
    /// The time before which no page of any slice is swept.
    page_due: Time,
}

/// The sweep of one slice.
#[derive(Clone, Debug)]
struct Sweep {
    /// The time of the next page.
    due: Time,
    /// The place where it begins.
    from: Vec<u8>,
    /// Keys that expire by this time are looked at.
    until: WallTime,
}

impl Tombstones {
    /// Looks through a page of a slice, one slice after the other.
    fn take_turn<S: Storage>(&mut self, context: &mut Context<S>) {
        let slices = u32::try_from(context.start.slices.len()).expect("64 at most").max(1);
        let pause = (context.start.config.repair.collect_interval / slices).max(PAUSE);
        self.turn_due = context.effects.now + pause;
        let turn = self.turn % context.start.slices.len().max(1);
        self.turn = turn + 1;
        if let Some(slice) = context.start.slices.get(turn).copied().filter(|slice| context.may_collect(*slice)) {
            self.look_through(context, slice);
        }
    }

    fn look_through<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Ok((upto, horizon)) = self.old_tombstones(context, slice) else { return };
        if context.has_bug(PlantedBug::CollectEarly) {
            context.adopt_floor(slice, &upto);
        } else if !upto.is_empty() {
            context.ask_for_floor(slice, upto, horizon);
        }
    }

    /// The floor below which the tombstones of the next page would go, and the horizon before which its values would be
    /// tombstones: those that are old enough.
    fn old_tombstones<S: Storage>(
        &mut self,
        context: &Context<S>,
        slice: Slice,
    ) -> Result<(Floor, WallTime), StorageError> {
        let long_ago = context.trusted_time().before(context.start.config.repair.collect_after);
        let from = self.looked.remove(&slice);
        let (mut keys, next) = context.over_keys(slice, from.as_deref(), long_ago, limits::TOMBSTONES_PER_LOOK)?;
        // These were mostly written last, too. A floor above them lies above all that ended earlier, however many there are.
        keys.extend(context.latest_ended(slice, long_ago, limits::STEP_WRITES_MAX)?);
        if let Some(next) = next {
            self.looked.insert(slice, next);
        }
        let (mut upto, mut horizon) = (Floor::new(), WallTime::default());
        for Over { key, ended_at } in keys {
            let Ok(set) = context.peek(&key) else { continue };
            // A key that only just ended, but was written long ago, is not old.
            let over_since = |version: &Version| version.value.deadline().unwrap_or(WallTime(version.stamp.wall_ms));
            if set.is_over(long_ago) && set.live().all(|(_, version)| over_since(version) <= long_ago) {
                upto.raise_above(set.context());
                horizon = horizon.max(ended_at.unwrap_or_default());
            }
        }
        Ok((upto, horizon))
    }

    /// Restarts the sweep of a slice. A horizon that is ahead of this node's clock is swept only once a member has `told` it.
    fn begin_sweep<S: Storage>(&mut self, context: &Context<S>, slice: Slice, told: WallTime) {
        let running = self.sweeps.get(&slice).map(|sweep| sweep.until).unwrap_or_default();
        let until = context.passed_horizon(slice).max(told).max(running);
        let (due, from) = (context.effects.now + PAUSE, rows::deleted_bounds(slice).0);
        self.sweeps.insert(slice, Sweep { due, from, until });
    }

    /// Removes a page of tombstones below the floor.
    fn sweep<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(Sweep { from, until, .. }) = self.sweeps.remove(&slice) else { return };
        let floor = context.floor(slice);
        let until = if context.has_bug(PlantedBug::SweepByOwnClock) { context.wall_now() } else { until };
        let mut upto = floor.clone();
        let now = context.effects.now;
        let swept = context.over_keys(slice, Some(&from), until, limits::STEP_WRITES_MAX).and_then(|(keys, next)| {
            self.page_due = now + context.waiting.rest_after(keys.len()).max(PAUSE);
            keys.iter().try_for_each(|over| sweep_key(context, over, &floor, &mut upto))?;
            Ok(next)
        });
        if upto != floor {
            context.ask_for_floor(slice, upto, WallTime::default());
        }
        match swept {
            Ok(Some(next)) => _ = self.sweeps.insert(slice, Sweep { due: now + PAUSE, from: next, until }),
            Ok(None) => {}
            // The other owners may have forgotten what this one still shows: the page is swept again until it can be.
            Err(_) => _ = self.sweeps.insert(slice, Sweep { due: now + SWEEP_RETRY, from, until }),
        }
    }
}

/// Forgets a deleted key if everything that is known of it lies below the floor. A damaged one is healed first, by the next
/// job that meets it.
///
/// This store may know more of the key than others, which have forgotten it already and would be shown its tombstones until
/// they are old by this store's clock, too: `upto` is raised above what is in the way.
fn sweep_key<S: Storage>(
    context: &mut Context<S>,
    Over { key, ended_at }: &Over,
    floor: &Floor,
    upto: &mut Floor,
) -> Result<(), StorageError> {
    let set = match context.peek(key) {
        Err(StorageError::Corrupt(_)) => return Ok(()),
        read => read?,
    };
    let horizon = match context.has_bug(PlantedBug::SweepByOwnClock) {
        true => context.wall_now(),
        false => context.horizon_of(Position::of(key).slice(), [&set]),
    };
    if !set.is_over(horizon) {
        return ended_at.map_or(Ok(()), |at| context.unlist(key, &set, at));
    }
    if floor.covers_all(set.context()) {
        context.remove(key, &set)?;
        context.effects.event(|| EventKind::TombstoneCollected { key: key.clone() });
    } else if set.live().all(|(dot, _)| floor.covers(dot)) {
        upto.raise_above(set.context());
    }
    Ok(())
}

impl Job for Tombstones {
    fn new<S: Storage>(context: &Context<S>) -> Self {
        let now = context.effects.now;
        Self { turn_due: now, turn: 0, looked: SortedMap::new(), sweeps: SortedMap::new(), page_due: now }
    }

    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        let sweep = self.sweeps.values().map(|sweep| sweep.due).min().map(|due| due.max(self.page_due));
        context.picture.as_ref().map(|_| sweep.map_or(self.turn_due, |sweep| sweep.min(self.turn_due)))
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        if context.picture.is_none() {
            return;
        }
        if self.turn_due <= now {
            self.take_turn(context);
        }
        let first = self.sweeps.iter().min_by_key(|(_, sweep)| sweep.due);
        let first = first.filter(|(_, sweep)| sweep.due.max(self.page_due) <= now).map(|(slice, _)| *slice);
        first.into_iter().for_each(|slice| self.sweep(context, slice));
    }

    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        _: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        let (floor, horizon) = match message {
            ShardMessage::Collection(CollectionMessage::Raised { floor }) => (floor, WallTime::default()),
            ShardMessage::Collection(CollectionMessage::RaisedTo { floor, horizon }) => (floor, horizon),
            other => return Some(other),
        };
        context.adopt_floor(slice, &floor);
        context.adopt_horizon(slice, &floor, horizon);
        // The sender may have been shown tombstones that a crash here kept from being swept.
        self.begin_sweep(context, slice, horizon);
        None
    }

    fn on_task<S: Storage>(&mut self, context: &mut Context<S>, task: &Task) {
        match task {
            Task::FloorRaised(slice) | Task::Sweep(slice) => self.begin_sweep(context, *slice, WallTime::default()),
            Task::Entered => *self = Self::new(context),
            _ => {}
        }
    }
}
