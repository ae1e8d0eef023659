//! The local Raft replica: its log, its vote and its state machine. Everything here needs a replica and nothing else:
//! `membership` decides whether the store has one, and `requests` what becomes of the results.
//!
//! ```text
//! metadata  log_rows    the stored membership, vote and log
//! prefetch  apply       applies committed entries, and compacts the log
//! clock  downtime       the group's clock, for TTLs, and how it survives an outage
//! takeover              a new leader updates that clock before it serves
//! admission  quota      full disks and backpressure
//! snapshot_transfer     sends and installs each `snapshot`
//! repair                detects corrupt rows, and has them replaced from an intact replica
//! ```

mod admission;
mod apply;
pub(super) mod clock;
mod downtime;
mod log_rows;
mod metadata;
mod prefetch;
mod quota;
mod repair;
mod snapshot;
mod snapshot_transfer;
mod takeover;

use alloc::collections::VecDeque;

pub(super) use self::apply::ApplyOutcome;
use self::clock::Clock;
use self::downtime::Witness;
pub(super) use self::log_rows::{LOG, LOG_END, LogRows, log_key};
#[cfg(feature = "inspection")]
pub use self::metadata::member_id_of;
use self::metadata::vote_key;
pub(super) use self::metadata::{MEMBER_KEY, MemberRow, read_generation, read_row, save_row};
use self::prefetch::EntryRows;
use self::quota::Quotas;
use self::repair::Health;
use self::snapshot::{Pause, Receiving, Sending};
use self::takeover::Takeover;
use crate::cluster_version::ClusterVersion;
use crate::id::{GroupId, NodeId, RaftMemberId};
use crate::message::StrongMessage;
use crate::planted::planted;
use crate::raft::{DurableVersion, Entry, Index, LogId, Outgoing, Payload, Raft, Start, Term};
use crate::sorted::SortedMap;
use crate::storage::{Batch, Seq, Space, Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::state_machine::{Action, Command, StateMachine, decode, encode};
use crate::time::Time;

/// This store's replica in the Raft group.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    group: GroupId,
    pub(super) raft: Raft,
    state_machine: StateMachine,
    log_rows: LogRows,
    entry_rows: EntryRows,
    /// The Raft states that are being written, with their batches.
    pending_saves: VecDeque<(Seq, DurableVersion)>,
    /// True once an applied configuration has included this member.
    is_in_applied_config: bool,
    clock: Clock,
    witness: Witness,
    /// The last term in which this member has led, and how far it got with its takeover.
    takeover: Option<(Term, Takeover)>,
    /// The last term for which [`Self::update_role`] has returned true.
    announced: Option<Term>,
    outgoing_snapshots: SortedMap<RaftMemberId, Sending>,
    snapshot_pauses: SortedMap<RaftMemberId, Pause>,
    quotas: Quotas,
    /// True if this replica's reads are forwarded to the leader, because its disk is full.
    is_left_behind: bool,
    incoming_snapshot: Option<Receiving>,
    /// The sender of the last message. A new learner has no log yet from which to look up the leader's node.
    last_sender: Option<(RaftMemberId, NodeId)>,
    pub(super) health: Health,
    /// True if a snapshot may have left unused rows since [`Self::take_unused_rows`].
    has_unused_rows: bool,
}

impl Replica {
    /// Loads a member's replica from the store. Fails if its vote or a needed entry is corrupt: a member that went on
    /// without them could vote twice in a term, or for a candidate that lacks a committed entry.
    pub(super) fn load<S: Storage>(
        now: Time,
        context: &mut Context<S>,
        row: &MemberRow,
        member_id: RaftMemberId,
    ) -> Result<Self, StorageError> {
        let rng = context.rng.fork();
        let bugs = context.bugs();
        let storage = &context.storage;
        let map = StateMachine::read(storage, read_generation(storage)?, row.first.clone(), bugs)?;
        let (current_term, voted_for) = match storage.get(Space::Meta, &vote_key(member_id))? {
            Some(vote) => decode(&vote)?,
            // The member is new. A store that has lost its rows has lost the member id too.
            None => (Term(0), None),
        };
        let (log_rows, log) = LogRows::read(storage, member_id, map.state.configuration.clone(), map.state.applied)?;
        let start = Start { member_id, current_term, voted_for, log, applied: map.state.applied.index };
        let is_in_applied_config =
            map.state.applied.index > Index(0) && map.state.configuration.node(member_id).is_some();
        Ok(Self {
            group: row.group,
            raft: Raft::start(now, start, context.settings, rng, bugs),
            clock: Clock::new(&map, now),
            witness: Witness::load(storage, row.group)?,
            takeover: None,
            announced: None,
            state_machine: map,
            log_rows,
            entry_rows: EntryRows::default(),
            pending_saves: VecDeque::new(),
            is_in_applied_config,
            outgoing_snapshots: SortedMap::new(),
            snapshot_pauses: SortedMap::new(),
            quotas: Quotas::default(),
            is_left_behind: false,
            incoming_snapshot: None,
            last_sender: None,
            health: Health::default(),
            has_unused_rows: false,
        })
    }

    pub(super) const fn group(&self) -> GroupId {
        self.group
    }

    pub(super) const fn state_machine(&self) -> &StateMachine {
        &self.state_machine
    }

    pub(super) const fn is_in_applied_config(&self) -> bool {
        self.is_in_applied_config
    }

    /// Returns whether this member is the leader, even if its no-op is not applied yet.
    pub(super) const fn is_leader(&self) -> bool {
        self.raft.is_leader()
    }

    /// Returns whether this member is the leader and has applied an entry of its term, so that it knows what is
    /// committed.
    pub(super) fn has_applied_as_leader(&self) -> bool {
        planted!(self.state_machine.bugs, ReadBeforeFirstEntry, return self.is_leader());
        self.is_leader() && self.state_machine.state.applied.term == self.raft.current_term()
    }

    /// Returns whether this member is the leader, knows what is committed, and has brought the clock up to date.
    pub(super) fn is_ready_leader(&self) -> bool {
        self.has_applied_as_leader()
            && matches!(self.takeover, Some((term, Takeover::Done)) if term == self.raft.current_term())
    }

    /// Returns whether clients have written to this replica. After a crash, acknowledged writes may be in the log only.
    pub(super) fn has_data(&self) -> bool {
        let is_command = |(_, entry): (Index, &Entry)| entry.command().is_some();
        self.state_machine.state.revision.0 > 0
            || self.raft.log().from(self.state_machine.state.applied.index.next()).any(is_command)
    }

    /// Returns the node of a member, from the log, the applied configuration or the last message.
    pub(super) fn node_of(&self, id: RaftMemberId) -> Option<NodeId> {
        let configuration = self.raft.log().configuration();
        let sender = self.last_sender.iter().find(|(sender, _)| *sender == id).map(|(_, node)| node);
        configuration.node(id).or_else(|| self.state_machine.state.configuration.node(id)).or(sender).cloned()
    }

    /// Returns whether reads may use this replica. A follower's may not while it is corrupt or still catching up.
    /// Unless the read may be stale, it also may not while it receives a snapshot or its disk is full.
    pub(super) fn is_readable(&self, may_be_stale: bool) -> bool {
        let is_replaced = self
            .incoming_snapshot
            .as_ref()
            .is_some_and(|receiving| receiving.generation != self.state_machine.generation);
        let is_current = may_be_stale || !is_replaced && !self.is_left_behind;
        self.is_leader() || self.is_in_applied_config && !self.health.is_corrupt() && is_current
    }

    /// Returns the committed entries that are not applied yet.
    fn unapplied(&self) -> impl Iterator<Item = (Index, &Entry)> {
        let commit = self.raft.commit_index();
        self.raft
            .log()
            .from(self.state_machine.state.applied.index.next())
            .take_while(move |(index, _)| *index <= commit)
    }

    /// Returns this replica's estimate of the group's clock, in milliseconds.
    pub(super) fn clock_ms(&self, now: Time) -> u64 {
        self.clock.read(now).max(self.state_machine.state.clock_ms)
    }

    /// Returns the reading of the group's clock from which clients count TTLs.
    pub(super) fn client_clock_ms(&self, now: Time) -> u64 {
        clock::rounded_up(self.clock_ms(now))
    }

    /// Updates the snapshots for the current Raft role. Returns true if this member has just become a ready leader.
    pub(super) fn update_role(&mut self) -> bool {
        if !self.is_leader() {
            self.outgoing_snapshots.clear();
        }
        let term = self.raft.current_term();
        self.is_ready_leader() && self.announced.replace(term) != Some(term)
    }

    /// Appends a command to the log. Returns `None` if this member is not the leader, or is transferring leadership.
    pub(super) fn append<S>(&mut self, context: &Context<S>, action: Action) -> Option<LogId> {
        let command =
            Command { cluster_version: context.cluster_version(), clock_ms: self.clock_ms(context.now()), action };
        self.raft.propose(context.now(), Payload::Command(crate::codec::encode(&command).into()))
    }

    /// Delivers a message of the member `from`, which is on `node`.
    pub(super) fn on_message(&mut self, now: Time, node: &NodeId, from: RaftMemberId, message: crate::raft::Message) {
        self.last_sender = Some((from, node.clone()));
        self.raft.handle(now, from, message);
    }

    /// Reports to Raft the states whose batches an fsync has covered. Only now does it count its own vote and entries.
    pub(super) fn on_durable(&mut self, now: Time, upto: Seq) {
        while let Some((_, saved)) = self.pending_saves.pop_front_if(|(seq, _)| *seq <= upto) {
            self.raft.on_durable(now, saved);
        }
    }

    /// Persists the changed term, vote and entries, and sends Raft's messages. This is figure 2's rule that persistent
    /// state reaches the disk before a member responds:
    ///
    /// 1. The changes form one atomic batch, so that no entry is durable without the term in which it was accepted.
    /// 2. [`Context::sync`] requests an fsync. Batches become durable in order.
    /// 3. Only then are the messages taken. [`Context::send_when_durable`] holds those that depend on the state until
    ///    the last requested fsync is done. That may be an earlier step's, if a message repeats a vote.
    pub(super) fn save<S: Storage>(&mut self, context: &mut Context<S>) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        let from = self.raft.id();
        if let Some(vote) = self.raft.take_unsaved_vote() {
            batch.put(Space::Meta, vote_key(from), encode(&vote));
        }
        if let Some(unsaved) = self.raft.take_unsaved_entries() {
            self.log_rows.save(&context.storage, &mut batch, self.raft.log(), unsaved)?;
            self.observe_clock(context.now(), unsaved.from);
        }
        if context.cluster_version() >= ClusterVersion::KEPT_WRITES {
            // In the batch of the entries, so that a majority has a reading from the leader that set a TTL.
            self.witness.save(&mut batch, self.group, context.now(), context.wall);
        }
        if !batch.changes.is_empty() {
            let seq = context.storage.apply(batch)?;
            self.pending_saves.push_back((seq, self.raft.state()));
            context.sync(seq);
        }
        for Outgoing { to, message, after_disk } in self.raft.take_messages() {
            let Some(node) = self.node_of(to) else { continue };
            let message = StrongMessage::Raft { group: self.group, from, to, message };
            if after_disk { context.send_when_durable(node, message) } else { context.send(node, message) }
        }
        Ok(())
    }

    /// Continues the log as the only voter of a new group.
    pub(super) fn force_new_group<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        group: GroupId,
    ) -> Result<(), StorageError> {
        self.raft.force_single_voter(context.now(), context.node().clone());
        self.save(context)?;
        self.group = group;
        self.incoming_snapshot = None;
        self.outgoing_snapshots.clear();
        Ok(())
    }

    /// Returns whether another member responds to this leader and is not known to be corrupt.
    pub(super) fn has_intact_peer(&self, now: Time) -> bool {
        self.health.intact_peers(&self.raft, now).next().is_some()
    }

    /// Raises the compaction revision outside the log. Used only by a planted bug.
    #[cfg(feature = "planted")]
    pub(super) fn compact_alone(&mut self) {
        let state = &mut self.state_machine.state;
        state.compaction_revision.0 = state.compaction_revision.0.max(state.revision.0.saturating_sub(20));
    }
}
