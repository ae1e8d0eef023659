//! Admission control for the log: the entries that a full disk still accepts, and backpressure on transactions.
//!
//! A committed entry must be applied, so the leader decides before it proposes. Puts need free space on the leader and
//! on a majority. Everything else may use the reserve, because deletes, expiry and elections are how a full disk
//! recovers.

use alloc::vec::Vec;

use super::Replica;
use super::quota::{ENTRIES_MAX, Effect, transaction_of};
use crate::id::{NodeId, RaftMemberId};
use crate::limits;
use crate::planted::planted;
use crate::raft::DiskSpace;
use crate::storage::{FreeSpace, Space, Storage};
use crate::strong::context::Context;
use crate::time::Time;
use crate::transaction::{Op, Transaction};

/// The size above which a transaction counts as large. Deletes and renewals write the stored value again.
const SMALL_BYTES: usize = 64 * 1_024;
/// The bytes by which puts may run ahead of a snapshot. Other transactions may run three times as far ahead.
const SNAPSHOT_DEBT_BYTES: usize = limits::SNAPSHOT_BUFFER_BYTES_MAX / 4;

impl Replica {
    /// Reports the free space to Raft, and returns it.
    pub(in crate::strong) fn measure_space<S: Storage>(&mut self, context: &Context<S>) -> FreeSpace {
        let free = context.storage.free_space();
        // A clogged log is too long and cannot be applied, so it cannot be compacted. It must stop growing.
        let is_clogged = self.health.is_clogged(&self.raft);
        self.raft.set_disk(match free {
            _ if is_clogged || free < FreeSpace::Low => DiskSpace::Exhausted,
            FreeSpace::Ample => DiskSpace::Free,
            FreeSpace::Reserve | FreeSpace::Low | FreeSpace::Exhausted => DiskSpace::Full,
        });
        free
    }

    /// Reacts to full disks on this node and its followers. Runs before new requests are dispatched. Returns true if
    /// this replica has just fallen behind, so that its reads must be forwarded.
    pub(in crate::strong) fn manage_space<S: Storage>(&mut self, context: &Context<S>) -> bool {
        let (now, free) = (context.now(), self.measure_space(context));
        self.drop_stale_snapshot(now, free);
        self.quotas.limit_full_followers(now, &mut self.raft, context.bugs());
        if self.is_leader() && self.quotas.should_step_down(now, self.raft.current_term(), free) {
            self.yield_to(now, |_| true);
        }
        !core::mem::replace(&mut self.is_left_behind, self.raft.is_left_behind(now)) && self.is_left_behind
    }

    /// Transfers leadership to an up-to-date, intact voter with free space on one of these nodes, if there is one.
    pub(in crate::strong) fn yield_to(&mut self, now: Time, is_wanted: impl Fn(&NodeId) -> bool) {
        let raft = &self.raft;
        let is_fit = |id: &RaftMemberId| {
            raft.match_index(*id) >= Some(raft.commit_index())
                && raft.full_followers().all(|full| full != *id)
                && raft.log().configuration().node(*id).is_some_and(&is_wanted)
        };
        let fit: Vec<RaftMemberId> = self.health.intact_peers(raft, now).filter(is_fit).collect();
        if raft.has_committed_in_term() {
            self.raft.transfer_leadership_to(now, |id| fit.contains(&id));
        }
    }

    /// Returns whether this leader rejects puts: its disk is full and no other voter takes over, or the quorum needs a
    /// full disk.
    pub(in crate::strong) fn is_short_of_space<S: Storage>(&self, context: &Context<S>) -> bool {
        !self.raft.is_transferring_leadership()
            && (context.storage.free_space() < FreeSpace::Ample || self.raft.needs_full_follower(context.now()))
    }

    /// Returns whether a transaction must be rejected for lack of free space.
    pub(in crate::strong) fn lacks_space_for<S: Storage>(
        &self,
        context: &Context<S>,
        transaction: &Transaction,
    ) -> bool {
        if !self.is_short_of_space(context) {
            return false;
        }
        planted!(context.bugs(), FullDiskRejectsDeletes, return true);
        if Effect::of(transaction) == Effect::Adds {
            return true;
        }
        match context.storage.free_space() {
            FreeSpace::Ample | FreeSpace::Reserve => false,
            FreeSpace::Low => self.is_large(&context.storage, transaction),
            FreeSpace::Exhausted => true,
        }
    }

    /// Returns whether a transaction must wait for earlier entries or for a snapshot. If not, it must become the next
    /// entry.
    pub(in crate::strong) fn must_wait<S: Storage>(&mut self, context: &Context<S>, transaction: &Transaction) -> bool {
        if self.is_backlogged(context.now(), transaction) {
            return true;
        }
        let (applied, last) = (self.state_machine.state.applied.index, self.raft.log().last().index);
        self.is_short_of_space(context)
            && self.is_large(&context.storage, transaction)
            && !self.quotas.admit_large(applied, last)
    }

    /// Returns whether too much is unapplied, or not yet in a snapshot, for a transaction to be appended.
    pub(in crate::strong) fn is_backlogged(&self, now: Time, transaction: &Transaction) -> bool {
        if self.health.is_stalled() {
            return true;
        }
        let unapplied = self.raft.log().bytes_after(self.state_machine.state.applied.index);
        // Renewals and deletes overtake waiting puts, so that a burst of puts cannot make a lock expire.
        let (unapplied_max, debt_max) = match Effect::of(transaction) {
            Effect::Adds => (limits::STRONG_UNAPPLIED_BYTES_MAX, SNAPSHOT_DEBT_BYTES),
            Effect::Keeps | Effect::Frees => (limits::STRONG_UNAPPLIED_BYTES_MAX / 2 * 3, SNAPSHOT_DEBT_BYTES * 3),
        };
        // An entry changes twice its size in rows: the key and its history.
        let is_ahead = |debt: usize| debt + 2 * unapplied > debt_max;
        unapplied > unapplied_max
            || self.outgoing_snapshots.values().filter_map(|sending| sending.debt(now)).any(is_ahead)
    }

    /// Returns whether applying the next entries could take the last free bytes.
    pub(super) fn may_take_last_bytes<S: Storage>(&self, storage: &S) -> bool {
        if self.state_machine.state.applied.index >= self.raft.commit_index()
            || storage.free_space() > FreeSpace::Exhausted
        {
            return false;
        }
        let mut next = self.unapplied().take(ENTRIES_MAX).filter_map(|(_, entry)| transaction_of(entry));
        next.any(|transaction| self.is_large(storage, &transaction))
    }

    /// Returns whether a transaction writes more than [`SMALL_BYTES`].
    fn is_large<S: Storage>(&self, storage: &S, transaction: &Transaction) -> bool {
        let stored = |op: &Op| {
            let row = storage.get(Space::Strong, &self.state_machine.generation.now(op.key()));
            row.ok().flatten().map_or(0, |row| row.len())
        };
        let mut bytes = 0;
        transaction.ops().any(|op| {
            bytes += match op {
                Op::Get(_) => 0,
                Op::Put { value, .. } => value.bytes.len() + stored(op),
                Op::Add { .. } | Op::Renew { .. } | Op::Delete(_) => stored(op),
            };
            bytes > SMALL_BYTES
        })
    }
}
