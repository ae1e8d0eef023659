//! The commands that the leader proposes on its own: they record the clock, expire keys, compact the history and
//! idempotency keys, and build the catalog.

use alloc::collections::VecDeque;

use bytes::Bytes;

use crate::cluster_version::ClusterVersion;
use crate::planted::planted;
use crate::raft::Index;
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::strong::requests::{BUMP_MIN, advance_beyond};
use crate::strong::state_machine::{Action, ExpiryBatch, StateMachine, position_after};
use crate::transaction::Revision;

/// The interval at which the clock is recorded while any key has a TTL, in milliseconds. It keeps the replicas'
/// estimates of the clock fresh.
const TICK_MS: u64 = 400;
/// The longest retention of the history while disks are full. Deleted values free their space only when they leave the history.
const SHORT_HISTORY_MS: u64 = 5_000;
/// The maximum number of unapplied maintenance commands.
const IN_FLIGHT_MAX: usize = 4;

/// The state of the leader's maintenance, for one term.
#[derive(Clone, Debug, Default)]
pub(super) struct Maintenance {
    /// The unapplied commands, each with the position up to which it expires keys.
    in_flight: VecDeque<(Index, Bytes)>,
    /// The last scan for expiry times that `Progress` does not cover: whether the map was bounded, and the earliest
    /// expiry time.
    searched: Option<(bool, Option<u64>)>,
    /// The revision, and the progress of compaction and of the catalog, after the last maintenance command.
    reached: (Revision, Revision, Option<Bytes>),
    /// The entry that advances the revision after a recovery.
    advance: Option<Index>,
    /// True if the next command waits for rows.
    pub(super) is_loading: bool,
}

impl Maintenance {
    /// Proposes the commands that are due.
    pub(super) fn run<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<(), StorageError> {
        self.forget_applied(replica.state_machine().state.applied.index);
        self.propose(context, replica)
    }

    /// Continues immediately after a command that made progress, so that a backlog is cleared at full speed.
    pub(super) fn resume<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<(), StorageError> {
        let state = &replica.state_machine().state;
        if !self.forget_applied(state.applied.index) || !replica.is_ready_leader() {
            return Ok(());
        }
        let reached = (state.revision, state.dropped, replica.state_machine().uncatalogued_from());
        let has_progressed = self.reached != reached;
        self.reached = reached;
        planted!(context.bugs(), ExpiryWaitsInLine, return Ok(()));
        if has_progressed { self.propose(context, replica) } else { Ok(()) }
    }

    /// Drops the commands up to `applied` from `in_flight`. Returns true if there were any.
    pub(super) fn forget_applied(&mut self, applied: Index) -> bool {
        let in_flight = self.in_flight.len();
        self.in_flight.retain(|(index, _)| *index > applied);
        self.in_flight.len() < in_flight
    }

    /// Returns whether this leader's group may serve clients. After a recovery, the revision must first have jumped
    /// ahead, which this proposes.
    pub(super) fn may_open<S>(&mut self, context: &Context<S>, replica: &mut Replica, was_open: bool) -> bool {
        let Some(known) = context.group().filter(|known| known.id == replica.group()) else { return was_open };
        let is_forced = !known.is_open && known.heir_of.is_some();
        planted!(context.bugs(), ForceReusesRevisions, return true);
        if !is_forced {
            return true;
        }
        if self.advance.is_none() {
            // The lost voters may have reached a higher revision.
            let beyond = Revision(replica.state_machine().state.revision.0 + BUMP_MIN);
            let advance = advance_beyond(replica.state_machine(), beyond, context.wall);
            self.advance = replica.append(context, advance).map(|entry| entry.index);
        }
        self.advance.is_some_and(|index| replica.state_machine().state.applied.index >= index)
    }

    fn propose<S: Storage>(&mut self, context: &mut Context<S>, replica: &mut Replica) -> Result<(), StorageError> {
        loop {
            match self.propose_next(context, replica) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => return replica.health.note_corruption(context.now(), error, None),
            }
        }
    }

    /// Proposes one command, if one is due. Returns true if another may follow immediately.
    fn propose_next<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<bool, StorageError> {
        let now = context.now();
        let clock_ms = replica.clock_ms(now);
        let history_ms = u64::try_from(context.settings.history.as_millis()).unwrap_or(u64::MAX);
        let history_ms = if replica.is_short_of_space(context) { history_ms.min(SHORT_HISTORY_MS) } else { history_ms };
        let (map, has_capacity) = (replica.state_machine(), self.in_flight.len() < IN_FLIGHT_MAX);
        let from = self.in_flight.back().map_or_else(Bytes::new, |(_, position)| position.clone());
        let reads = |storage: &S| {
            if self.known_deadlines(map).unwrap_or_else(|| map.first_deadline(storage).is_ok()) {
                map.prefetch_expiry(storage, &from, clock_ms);
            }
            map.next_compaction_revision(storage, clock_ms, history_ms)
        };
        self.is_loading = has_capacity && !context.is_loaded(reads);
        if !has_capacity || self.is_loading {
            return Ok(false);
        }
        let storage = &context.storage;
        let has_deadlines = self.has_deadlines(map, storage)?;
        let batch = if has_deadlines {
            map.next_expiry_batch(storage, &from, clock_ms)?
        } else {
            ExpiryBatch { before: position_after(clock_ms), is_empty: true }
        };
        let is_idle = self.in_flight.is_empty();
        let compaction_revision = map.next_compaction_revision(storage, clock_ms, history_ms)?;
        let needs_clock = has_deadlines || map.is_sweeping();
        planted!(context.bugs(), IdleClockStops, needs_clock = map.is_sweeping());
        let ticks = needs_clock && clock_ms >= map.progress.maintained_ms + TICK_MS;
        let compacts = compaction_revision > map.state.compaction_revision || map.has_compaction_backlog(clock_ms);
        let catalogues = context.cluster_version() >= ClusterVersion::CATALOG
            && map.uncatalogued_from().is_some()
            && !replica.is_short_of_space(context);
        if batch.is_empty && !(is_idle && (ticks || compacts || catalogues)) {
            return Ok(false);
        }
        let action = Action::Maintain { compaction_revision, expire_before: batch.before.clone() };
        let Some(entry) = replica.append(context, action) else { return Ok(false) };
        self.in_flight.push_back((entry.index, batch.before));
        replica.raft.replicate(now);
        planted!(context.bugs(), ExpiryWaitsInLine, return Ok(false));
        Ok(!batch.is_empty)
    }

    /// Returns whether any key may have a TTL.
    fn has_deadlines<S: Storage>(&mut self, map: &StateMachine, storage: &S) -> Result<bool, StorageError> {
        if let Some(known) = self.known_deadlines(map) {
            return Ok(known);
        }
        let first = map.first_deadline(storage)?;
        self.searched = Some((map.is_bounded, first));
        Ok(first.is_some())
    }

    /// Like [`Self::has_deadlines`], or `None` if that needs a scan.
    fn known_deadlines(&self, map: &StateMachine) -> Option<bool> {
        if map.progress.last_deadline_ms.is_some_and(|deadline_ms| map.is_pending(deadline_ms)) {
            return Some(true);
        }
        let (was_bounded, first) = self.searched?;
        let is_current = was_bounded == map.is_bounded && first.is_none_or(|deadline_ms| map.is_pending(deadline_ms));
        is_current.then_some(first.is_some())
    }
}
