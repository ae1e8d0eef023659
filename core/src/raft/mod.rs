//! The Raft consensus algorithm: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended
//! Version)", 2014. State and messages are named as in its figure 2, so the two can be read side by side.
//!
//! This module is independent of keys, and reads no clock and does no IO. The caller sends messages, persists state and
//! applies committed entries, so `lastApplied` belongs to the caller.
//!
//! Extensions and departures from the paper:
//!
//! - **Members are stores, not servers.** A member (`seat` in the API) has a random id. A store that has lost its log
//!   must not vote under its old id.
//! - **Pre-vote** precedes each election, and a voter with a live leader ignores vote requests. Otherwise a node that
//!   returns from a partition would disrupt a working leader (Ongaro's thesis, 2014, 9.6 and 4.2.3).
//! - **Check quorum:** a leader that gets no responses from a quorum steps down (6.2), so that its clients look for
//!   another one.
//! - **Parallel disk writes:** the leader writes its log while it replicates (10.2.1), and counts itself once the write
//!   is durable.
//! - **Read index:** a read confirms leadership with a quorum (6.4). Concurrent reads share one heartbeat round.
//! - **Learners** catch up before they become voters (4.2.1). Otherwise a new voter would delay every commit.
//! - **Leadership transfer** happens before a shutdown, or if the leader's disk is too slow (3.10).
//! - **Fast log backtracking:** a follower reports where the logs diverge (5.3), so the leader needs one round trip per
//!   term.
//! - **The election timeout backs off** with a slow disk and with each further term without a leader. The first one
//!   stays short.
//! - **A follower reports a full disk.** The caller then decides which entries it gets.

mod configuration;
mod election;
mod log;
mod log_id;
mod message;
mod replication;
mod settings;
mod status;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

pub use self::configuration::RaftConfiguration;
#[cfg(feature = "inspection")]
pub(crate) use self::election::VoteRejection;
use self::election::{Backoff, Candidacy};
pub(crate) use self::log::Unsaved;
pub use self::log::{Entry, Log, Payload};
pub use self::log_id::{Index, LogId, Term};
pub use self::message::{
    AppendEntries, AppendEntriesResponse, ElectionStage, Message, RequestVote, RequestVoteResponse,
};
use self::replication::Leadership;
pub use self::settings::{RaftSettings, RaftSettingsError};
use crate::id::{NodeId, RaftMemberId};
use crate::planted::{Planted, planted};
use crate::rng::Rng;
use crate::time::Time;

/// A message to another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outgoing {
    /// The receiver.
    pub(crate) to: RaftMemberId,
    /// The message.
    pub(crate) message: Message,
    /// True if it may be sent only once the state at the time of its creation is durable.
    pub(crate) after_disk: bool,
}

/// A version of the persistent state that is durable, or being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DurableVersion {
    /// `currentTerm`, which implies the vote in that term.
    pub(crate) term: Term,
    /// The last entry of the log.
    pub(crate) last: LogId,
}

/// The state that a member starts with.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    /// The member's id.
    pub(crate) seat: RaftMemberId,
    /// The persisted `currentTerm`.
    pub(crate) current_term: Term,
    /// The persisted `votedFor`.
    pub(crate) voted_for: Option<RaftMemberId>,
    /// The persisted log.
    pub(crate) log: Log,
    /// The last entry that the caller has applied.
    pub(crate) applied: Index,
}

/// The free space on a member's disk, which determines the entries that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskSpace {
    /// All entries are accepted.
    Free,
    /// Entries use up the reserve. The member reports this, and the leader sends only those that are worth the space.
    Full,
    /// Commands are rejected. Only no-ops and configuration changes are accepted.
    Exhausted,
}

#[derive(Clone, Debug)]
enum Role {
    Follower,
    Candidate(Candidacy),
    Leader(Leadership),
}

/// The Raft state machine of one member of a group.
#[derive(Clone, Debug)]
pub struct Raft {
    id: RaftMemberId,
    settings: RaftSettings,
    rng: Rng,
    bugs: Planted,
    // Persistent state on all servers: durable before any message that depends on it is sent.
    current_term: Term,
    voted_for: Option<RaftMemberId>,
    log: Log,
    // Volatile state on all servers.
    commit_index: Index,
    role: Role,
    /// The last entry that all members have, as reported by the leader.
    min_match_index: Index,
    /// The commit index in the first message from a leader.
    first_leader_commit: Option<Index>,
    /// The leader of the current term, once known.
    leader: Option<RaftMemberId>,
    last_contact: Option<Time>,
    /// The time of the next election timeout or heartbeat.
    due: Time,
    backoff: Backoff,
    durable: DurableVersion,
    is_vote_saved: bool,
    disk: DiskSpace,
    /// The time since which this follower has lacked committed entries because its disk is full.
    left_behind_since: Option<Time>,
    /// True if a leader lacks an entry that is committed here, which means that some store has lost acknowledged state.
    has_commit_conflict: bool,
    outbox: Vec<Outgoing>,
}

impl Raft {
    /// Starts as a follower.
    pub(crate) fn start(now: Time, start: Start, settings: RaftSettings, rng: Rng, bugs: Planted) -> Self {
        let Start { seat: member_id, current_term, voted_for, log, applied } = start;
        let durable = DurableVersion { term: current_term, last: log.last() };
        let mut raft = Self {
            id: member_id,
            settings,
            rng,
            bugs,
            current_term,
            voted_for,
            commit_index: applied.max(log.start().index),
            log,
            role: Role::Follower,
            min_match_index: Index(0),
            first_leader_commit: None,
            leader: None,
            last_contact: None,
            due: now,
            backoff: Backoff::default(),
            durable,
            is_vote_saved: true,
            disk: DiskSpace::Free,
            left_behind_since: None,
            has_commit_conflict: false,
            outbox: Vec::new(),
        };
        raft.reset_election_timer(now);
        raft
    }

    /// Handles a message from another member.
    pub(crate) fn handle(&mut self, now: Time, from: RaftMemberId, message: Message) {
        match message {
            Message::RequestVote(request) => self.on_request_vote(now, from, request),
            Message::Vote(vote) => self.on_request_vote_response(now, from, vote),
            Message::AppendEntries(append) => self.on_append_entries(now, from, append),
            Message::Appended(response) => self.on_append_entries_response(now, from, response),
            Message::TimeoutNow { term } => self.on_timeout_now(now, term),
        }
    }

    /// Runs the election or heartbeat timer if it is due. Spurious or early calls are harmless.
    pub(crate) fn on_time(&mut self, now: Time) {
        if now < self.due {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.heartbeat(now),
            // The last vote is not yet durable. Another election would only queue behind that write.
            Role::Follower | Role::Candidate(_) if self.is_persisting_term() => self.reset_election_timer(now),
            Role::Follower | Role::Candidate(_) if self.may_campaign() => {
                self.campaign(now, ElectionStage::Trial);
            }
            Role::Follower | Role::Candidate(_) => self.become_follower(now),
        }
    }

    /// Returns when to call `on_time` next.
    #[must_use]
    pub const fn next_wake(&self) -> Time {
        self.due
    }

    /// Records that a state returned earlier by [`Self::state`] is durable.
    pub(crate) fn on_durable(&mut self, now: Time, saved: DurableVersion) {
        let was_persisting_term = self.is_persisting_term();
        self.durable.term = self.durable.term.max(saved.term);
        if was_persisting_term && !self.is_persisting_term() && self.backoff.note_durable(now, &self.settings) {
            self.reset_election_timer(now);
        }
        // Ignore an entry that has been replaced meanwhile.
        if self.log.has(saved.last) && saved.last.index > self.durable.last.index {
            self.durable.last = saved.last;
        }
        self.count_votes(now);
        self.advance_commit_index(now);
    }

    /// Returns the state that the caller is about to persist, and later passes to [`Self::on_durable`].
    #[must_use]
    pub(crate) fn state(&self) -> DurableVersion {
        DurableVersion { term: self.current_term, last: self.log.last() }
    }

    /// Returns `currentTerm` and `votedFor` if the caller must persist them.
    pub(crate) fn take_unsaved_vote(&mut self) -> Option<(Term, Option<RaftMemberId>)> {
        if core::mem::replace(&mut self.is_vote_saved, true) {
            return None;
        }
        planted!(self.bugs, ForgetVote, return Some((self.current_term, None)));
        Some((self.current_term, self.voted_for))
    }

    /// Returns the log changes that the caller must persist.
    pub(crate) fn take_unsaved_entries(&mut self) -> Option<Unsaved> {
        self.log.take_unsaved()
    }

    /// Returns the messages to send, in order.
    pub(crate) fn take_messages(&mut self) -> Vec<Outgoing> {
        core::mem::take(&mut self.outbox)
    }

    /// Sets the disk state.
    pub(crate) const fn set_disk(&mut self, disk: DiskSpace) {
        self.disk = disk;
    }

    /// Returns whether the leader is committing entries without this follower, because its disk is or was full.
    #[must_use]
    pub(crate) fn is_left_behind(&self, now: Time) -> bool {
        let has_lasted = |since| now.since(since) >= self.settings.heartbeat_interval * 2;
        !self.is_leader() && self.has_live_leader(now) && self.left_behind_since.is_some_and(has_lasted)
    }

    /// Returns whether the disk state allows appending this payload.
    fn has_space_for(&self, payload: &Payload) -> bool {
        self.disk != DiskSpace::Exhausted || !matches!(payload, Payload::Command(_))
    }

    /// Compacts entries that the caller has applied and that all members have.
    pub(crate) fn compact(&mut self, upto: Index) {
        self.log.compact(upto.min(self.commit_index));
    }

    /// Installs a snapshot. Later entries are kept if the log matches it, because this member may have acknowledged
    /// them.
    pub(crate) fn restore(&mut self, last: LogId, configuration: RaftConfiguration) {
        if self.log.term(last.index) == Some(last.term) {
            self.log.compact(last.index);
        } else {
            self.log = Log::new(last, configuration, Vec::new());
            // The caller reports it again once it is durable.
            self.durable.last = LogId::default();
        }
        self.commit_index = self.commit_index.max(last.index);
    }

    /// Forces a configuration with this member as the only voter, after an operator has declared the others lost. Once
    /// it leads, all entries in its log are committed, including those that the others never had.
    pub(crate) fn force_single_voter(&mut self, now: Time, node: NodeId) {
        // A salvage may have lost the persisted term.
        self.advance_term(now, Term(self.current_term.max(self.log.last().term).0 + 1));
        let configuration = RaftConfiguration::first([(self.id, node)]);
        self.log.push(Entry { term: self.current_term, content: Payload::Seats(configuration) });
    }

    /// Returns this member's id.
    #[must_use]
    pub(crate) const fn id(&self) -> RaftMemberId {
        self.id
    }

    pub(crate) const fn settings(&self) -> &RaftSettings {
        &self.settings
    }

    /// Returns `currentTerm`.
    #[must_use]
    pub const fn current_term(&self) -> Term {
        self.current_term
    }

    /// Returns `commitIndex`.
    #[must_use]
    pub const fn commit_index(&self) -> Index {
        self.commit_index
    }

    /// Returns the log.
    #[must_use]
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub(crate) const fn leader(&self) -> Option<RaftMemberId> {
        self.leader
    }

    /// Returns the leader, if it was heard from within the election timeout.
    #[must_use]
    pub(crate) fn active_leader(&self, now: Time) -> Option<RaftMemberId> {
        self.leader.filter(|_| self.has_live_leader(now))
    }

    /// Returns whether this member is the leader.
    #[must_use]
    pub const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns whether a leader tried to replace a committed entry. The member must not be used after that.
    #[must_use]
    pub(crate) const fn has_commit_conflict(&self) -> bool {
        self.has_commit_conflict
    }

    fn send(&mut self, to: RaftMemberId, message: Message, after_disk: bool) {
        self.outbox.push(Outgoing { to, message, after_disk });
    }

    /// All servers: on a higher term, adopt it and become a follower (figure 2).
    fn advance_term(&mut self, now: Time, term: Term) {
        self.current_term = term;
        self.voted_for = None;
        self.is_vote_saved = false;
        self.backoff.note_term(now);
        self.become_follower(now);
    }

    fn become_follower(&mut self, now: Time) {
        self.role = Role::Follower;
        self.leader = None;
        self.reset_election_timer(now);
    }

    fn reset_election_timer(&mut self, now: Time) {
        let timeout = self.election_timeout();
        let spread = u64::try_from(timeout.as_nanos()).expect("a short duration");
        self.due = now + timeout + Duration::from_nanos(self.rng.below(spread));
    }

    /// Returns whether this member may campaign. A removed voter may be the only one with the entry that removes it, so
    /// it is needed until that entry is committed (Ongaro's thesis, 4.2.2).
    fn may_campaign(&self) -> bool {
        self.log.configurations_from(self.commit_index).any(|configuration| configuration.may_vote(self.id))
    }

    /// Returns whether this member is the leader, or has heard from one within the election timeout.
    fn has_live_leader(&self, now: Time) -> bool {
        self.is_leader()
            || self.leader.is_some()
                && self.last_contact.is_some_and(|at| now.since(at) < self.settings.election_timeout)
    }

    /// Receiver implementation of `AppendEntries` (figure 2).
    fn on_append_entries(&mut self, now: Time, from: RaftMemberId, append: AppendEntries) {
        let AppendEntries { term, previous, entries, leader_commit, everywhere, round } = append;
        // 1. Reply false if term < currentTerm.
        if term < self.current_term {
            // The sender may be leader again in this term, so do not echo a round from an earlier term.
            let matched = Err(self.log.last().index.next());
            let rejection = AppendEntriesResponse { term: self.current_term, matched, round: 0, has_room: true };
            return self.send(from, Message::Appended(rejection), true);
        }
        if term > self.current_term {
            self.advance_term(now, term);
        }
        self.role = Role::Follower;
        (self.leader, self.last_contact) = (Some(from), Some(now));
        self.first_leader_commit.get_or_insert(leader_commit);
        self.backoff = Backoff::default();
        self.reset_election_timer(now);
        let has_space = self.disk == DiskSpace::Free;
        self.left_behind_since = self.left_behind_since.or_else(|| (!has_space).then_some(now));
        let response = |matched| Message::Appended(AppendEntriesResponse { term, matched, round, has_room: has_space });
        // 2. Reply false if the log has no entry at prevLogIndex whose term is prevLogTerm.
        if !self.log.has(previous) {
            if previous.index <= self.commit_index {
                self.has_commit_conflict = true;
                return;
            }
            let next = self.conflict_index(previous);
            return self.send(from, response(Err(next)), false);
        }
        // 3. and 4. Delete entries that conflict with new ones, and append any not already in the log.
        let mut last = previous.index;
        let mut is_new = false;
        // A leader serves no reads until its no-op commits, so even an exhausted disk accepts the entries before it.
        let no_op = entries.iter().position(|entry| entry.term == term && entry.content == Payload::Empty);
        for (offset, entry) in entries.into_iter().enumerate() {
            let index = last.next();
            if !self.log.has(LogId { term: entry.term, index }) {
                let fits = Some(offset) < no_op || self.has_space_for(&entry.content);
                planted!(self.bugs, FullDiskRejectsDeletes, fits = fits && has_space);
                if !fits {
                    break;
                }
                if index <= self.commit_index {
                    self.has_commit_conflict = true;
                    return;
                }
                if index <= self.log.last().index {
                    self.truncate_from(index);
                }
                self.log.push(entry);
                is_new = true;
            }
            last = index;
        }
        // 5. Set commitIndex to the lesser of leaderCommit and the last new entry.
        self.commit_index = self.commit_index.max(leader_commit.min(last));
        self.min_match_index = everywhere;
        self.left_behind_since.take_if(|_| leader_commit <= self.log.last().index);
        // Respond to a heartbeat immediately, reporting only what is already durable.
        let matched = if is_new { last } else { last.min(self.durable.last.index) };
        planted!(self.bugs, AppendBeforeDurable, return self.send(from, response(Ok(matched)), false));
        self.send(from, response(Ok(matched)), is_new);
    }

    fn truncate_from(&mut self, from: Index) {
        self.log.truncate_from(from);
        if self.durable.last.index >= from {
            let index = from.before();
            let term = self.log.term(index).expect("the previous entry is in the log or the last compacted one");
            self.durable.last = LogId { term, index };
        }
    }

    /// Returns the index from which the leader should retry: the first entry of the conflicting term, or the end of the
    /// log.
    fn conflict_index(&self, previous: LogId) -> Index {
        let Some(term) = self.log.term(previous.index) else { return self.log.last().index.next() };
        let mut index = previous.index;
        while index > self.commit_index.next() && self.log.term(index.before()) == Some(term) {
            index = index.before();
        }
        index
    }
}
