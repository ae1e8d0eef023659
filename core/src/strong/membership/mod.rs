//! This store's membership in the Raft group: it owns the local replica, and creates and drops it as the store joins
//! and leaves. Who should be a member is decided in `leader`.
//!
//! ```text
//! transitions         joining and leaving, as the layout and the leader direct
//! salvaged  retired   replicas without a vote, kept for a recovery from quorum loss
//! cleanup             removes the rows of former members and replicas
//! ```

mod cleanup;
mod retired;
mod salvaged;
mod transitions;

use alloc::format;
use alloc::string::String;

use self::cleanup::Cleanup;
use self::retired::Retired;
pub(crate) use self::salvaged::demote;
use self::salvaged::{RETIRED, Salvaged};
use crate::id::{ActorId, GroupId, RaftMemberId};
use crate::message::StrongReplicaState;
use crate::node::FromShard;
use crate::planted::planted;
use crate::raft::Index;
use crate::storage::{Batch, Space, Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::{MemberRow, Replica, read_row, save_row};
use crate::strong::requests::Requests;
use crate::strong::state_machine::{Generation, decode};
use crate::time::Time;

/// The row that holds [`Membership::found_stale`].
const STALE: &[u8] = b"strong/stale";

/// The replicas in this store, and its place in the Raft group.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    actor: ActorId,
    /// The actor of the last `FoundStale` event that has taken effect.
    found_stale: Option<ActorId>,
    row: MemberRow,
    replica: Option<Replica>,
    /// The reason why the replica's rows are unreadable. The node then acts as a non-member, but keeps the rows.
    unreadable: Option<String>,
    /// The non-voting replica that these rows still form after a salvage.
    salvaged: Option<Salvaged>,
    retired: Option<Retired>,
    has_reported_data: bool,
    cleanup: Cleanup,
}

impl Membership {
    /// Loads the store's replicas.
    pub(super) fn read<S: Storage>(now: Time, context: &mut Context<S>, actor: ActorId) -> Result<Self, StorageError> {
        let row = read_row(&context.storage)?;
        let (replica, unreadable) = match row.member_id.map(|id| Replica::load(now, context, &row, id)) {
            Some(Err(error @ StorageError::Corrupt(_))) => (None, Some(unreadable(&error))),
            read => (read.transpose()?, None),
        };
        let salvaged = Salvaged::read(&context.storage, &row, context.bugs())?;
        let unreadable = unreadable.or_else(|| salvaged.as_ref().map(|_| salvaged::ADVICE.into()));
        let retired = Retired::read(&context.storage, context.bugs())?;
        let found_stale = match context.storage.get(Space::Meta, STALE) {
            Err(StorageError::Corrupt(_)) => None,
            row => row?.and_then(|row| decode(&row).ok()),
        };
        Ok(Self {
            actor,
            found_stale,
            row,
            replica,
            unreadable,
            salvaged,
            retired,
            has_reported_data: false,
            cleanup: Cleanup::default(),
        })
    }

    pub(super) const fn replica(&self) -> Option<&Replica> {
        self.replica.as_ref()
    }

    pub(super) const fn replica_mut(&mut self) -> Option<&mut Replica> {
        self.replica.as_mut()
    }

    /// Returns the local replica, if it belongs to this group.
    pub(super) fn replica_of(&mut self, group: GroupId) -> Option<&mut Replica> {
        self.replica_mut().filter(|replica| replica.group() == group)
    }

    /// Returns the local replica, if it is this member of this group.
    pub(super) fn member(&mut self, group: GroupId, id: RaftMemberId) -> Option<&mut Replica> {
        self.replica_of(group).filter(|replica| replica.raft.id() == id)
    }

    /// Returns the current or last membership.
    pub(super) const fn row(&self) -> &MemberRow {
        &self.row
    }

    /// Returns the reason why the store's replica cannot be loaded, if there is one.
    pub(super) fn unreadable(&self) -> Option<&str> {
        self.unreadable.as_deref()
    }

    /// Returns the replica of a replaced group, unless this node has a complete newer one.
    fn retired_replica(&self) -> Option<&StrongReplicaState> {
        let has_newer = self.replica().is_some_and(Replica::is_in_applied_config);
        self.retired.as_ref().filter(|_| !has_newer).map(|retired| &retired.replica.report)
    }

    /// Describes the replica that a recovery could continue from, if there is one.
    pub(super) fn replica_report<S>(&self, context: &Context<S>) -> Option<StrongReplicaState> {
        let Some(replica) = &self.replica else {
            return self.salvaged.as_ref().map(|salvaged| &salvaged.report).or_else(|| self.retired_replica()).cloned();
        };
        // A group that has served no clients can be replaced even if it has a leader.
        let leader = replica.raft.active_leader(context.now()).filter(|_| self.row.was_open);
        let leader = leader.and_then(|leader| replica.node_of(leader));
        if let Some(retired) = self.retired_replica() {
            return Some(StrongReplicaState { leader, ..retired.clone() });
        }
        // A node that is being removed cannot be named in a recovery, so its unused replica must not block one.
        let is_owner = context.layout().is_none_or(|layout| layout.is_owner(context.node()));
        if !is_owner && !self.row.was_open && !replica.has_data() {
            return None;
        }
        let (last, revision) = (replica.raft.log().last(), replica.state_machine().state.revision);
        Some(StrongReplicaState { group: replica.group(), last, revision, leader })
    }

    /// Notifies the control plane that joining another cluster would lose strong keys or their revision.
    pub(super) fn report_data<S>(&mut self, context: &mut Context<S>) {
        planted!(context.bugs(), JoinDropsStrongKeys, return);
        if self.has_reported_data {
            return;
        }
        if self.replica.as_ref().is_some_and(Replica::has_data) || self.unreadable.is_some() || self.retired.is_some() {
            self.has_reported_data = true;
            context.notify_control(FromShard::HoldsData);
        }
    }

    /// Returns true if this store has no replica, and no rows of one.
    pub(super) const fn is_empty(&self) -> bool {
        self.replica.is_none() && self.unreadable.is_none() && self.retired.is_none() && self.cleanup.is_done()
    }

    /// Repairs the replica, and removes one page of unused rows.
    pub(super) fn run_background_jobs<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        requests: &mut Requests,
    ) -> Result<(), StorageError> {
        let leader = requests.leader.remote(context);
        if self.unreadable.is_some() && self.salvaged.is_none() && leader.is_some() {
            self.drop_replica(context, requests)?;
        } else if let Some(replica) = &mut self.replica {
            replica.repair(context, leader)?;
        }
        if self.retired_replica().is_none() {
            self.drop_retired(context)?;
        }
        if self.replica_mut().is_some_and(Replica::take_unused_rows) {
            self.cleanup.request();
        }
        if self.unreadable.is_none() && self.retired.is_none() {
            self.cleanup.run(context, self.replica.as_ref())?;
        }
        planted!(context.bugs(), CompactAlone, self.replica_mut().into_iter().for_each(Replica::compact_alone));
        Ok(())
    }

    /// Stops acting as a member because its log, vote or state is unreadable. Its rows are kept until another member is
    /// leader.
    pub(super) fn abandon_replica<S>(
        &mut self,
        context: &mut Context<S>,
        requests: &mut Requests,
        error: &StorageError,
    ) {
        self.unreadable = Some(unreadable(error));
        requests.pending.postpone_local();
        if self.replica.take().is_some() {
            context.notify_control(FromShard::RaftMembership { is_member: false });
        }
    }

    /// Drops the local replica, because it was removed from the group or because this store has lost state.
    pub(super) fn drop_replica<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        requests: &mut Requests,
    ) -> Result<(), StorageError> {
        requests.restart_reads(context.now());
        self.salvaged = None;
        let unreadable = self.unreadable.take().map(|_| Generation::default());
        let Some(generation) = self.replica.take().map(|replica| replica.state_machine().generation).or(unreadable)
        else {
            return Ok(());
        };
        requests.pending.skip_entries(Index(u64::MAX - 1));
        self.row.member_id = None;
        sync_row(context, &self.row, generation)?;
        self.cleanup.request();
        context.notify_control(FromShard::RaftMembership { is_member: false });
        Ok(())
    }

    /// Releases the replica of a replaced group, so that its rows get removed.
    fn drop_retired<S: Storage>(&mut self, context: &mut Context<S>) -> Result<(), StorageError> {
        if self.retired.take().is_none() {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.remove(Space::Meta, RETIRED);
        self.cleanup.request();
        context.storage.apply(batch).map(drop)
    }
}

/// Writes the membership row and the generation in use, and has them made durable.
fn sync_row<S: Storage>(context: &mut Context<S>, row: &MemberRow, generation: Generation) -> Result<(), StorageError> {
    save_row(&mut context.storage, row, generation).map(|seq| context.sync(seq))
}

/// Returns the cause and the recovery step for a member that cannot read its own state.
fn unreadable(error: &StorageError) -> String {
    format!(
        "the Raft state of the strong keys is unreadable on this node ({error}). It rejoins with a snapshot if a majority of \
         the voters is intact. Otherwise run `quorate strong force`; on a single node add `--empty`, then restore a backup"
    )
}
