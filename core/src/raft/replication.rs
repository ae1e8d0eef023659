//! The leader's role: log replication and commitment (sections 5.3 and 5.4), check quorum, read index and leadership
//! transfer.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    AppendEntries, AppendEntriesResponse, Backoff, Entry, Index, Log, LogId, Message, Payload, Raft, RaftSettings, Role,
};
use crate::id::RaftMemberId;
use crate::planted::planted;
use crate::sorted::SortedMap;
use crate::time::Time;

/// The maximum size of the entries in one message. A single entry may exceed it.
const APPEND_BYTES_MAX: usize = 1_024 * 1_024;
/// The maximum number of entries in one message.
const APPEND_ENTRIES_MAX: usize = 4_096;
/// The maximum number of unacknowledged messages with entries per follower.
const IN_FLIGHT_MAX: usize = 8;
/// The size of the entries in flight above which a heartbeat may be delayed behind them.
const BACKLOG_BYTES: usize = 64 * 1_024;
/// The delay before retrying entries that a full follower has rejected.
const FULL_RETRY_AFTER: Duration = Duration::from_secs(2);
/// The least time for which the leader's disk may lag behind a quorum before it transfers leadership.
const SLOW_DISK_AFTER: Duration = Duration::from_secs(1);

/// The volatile state of a leader (figure 2), reinitialised after each election.
#[derive(Clone, Debug)]
pub(super) struct Leadership {
    followers: SortedMap<RaftMemberId, FollowerProgress>,
    /// The latest heartbeat round, which confirms leadership for reads.
    round: u64,
    /// The target of a leadership transfer in progress, and the transfer's deadline.
    transferee: Option<(RaftMemberId, Time)>,
    /// The time since which committed entries have been missing from the leader's own disk.
    disk_behind_since: Option<Time>,
    /// Check quorum is suspended until this time, because the first responses may take as long as the votes did.
    check_quorum_from: Time,
}

/// The leader's view of another member's progress.
#[derive(Clone, Debug)]
struct FollowerProgress {
    next_index: Index,
    match_index: Index,
    mode: ReplicationMode,
    last_contact: Time,
    /// The latest round that it has acknowledged.
    round: u64,
    /// The round that began with its last rejection. Responses from earlier rounds stem from reordered messages. If
    /// each triggered more messages, their number would grow without bound.
    rejection_round: u64,
    /// The last commit index sent to it.
    commit_sent: Index,
    /// Set while its disk is full.
    full_disk: Option<FullDiskThrottle>,
}

/// Flow control for a follower whose disk is full.
#[derive(Clone, Copy, Debug, Default)]
struct FullDiskThrottle {
    /// The last entry that it may be sent.
    limit: Index,
    /// The entry that it last requested. A repeated request means that it rejected the entry.
    requested: Index,
    /// No entries are sent before this time.
    paused_until: Option<Time>,
}

/// The replication mode of a follower.
#[derive(Clone, Debug)]
enum ReplicationMode {
    /// One message at a time, until the logs are known to match.
    Probe { is_sent: bool },
    /// Pipelined. Holds the last index of each message in flight.
    Replicate { in_flight: Vec<Index> },
    /// Paused, because the next entry has been compacted. The caller sends a snapshot.
    Snapshot,
}

impl FollowerProgress {
    const fn new(next_index: Index, now: Time) -> Self {
        Self {
            next_index,
            match_index: Index(0),
            mode: ReplicationMode::Probe { is_sent: false },
            last_contact: now,
            round: 0,
            rejection_round: 0,
            commit_sent: Index(0),
            full_disk: None,
        }
    }

    /// Returns whether it has responded recently.
    fn is_recently_active(&self, now: Time, settings: &RaftSettings) -> bool {
        now.since(self.last_contact) < settings.election_timeout * 2
    }

    /// Returns whether it has responded recently and needs no snapshot.
    fn is_responsive(&self, now: Time, settings: &RaftSettings) -> bool {
        self.is_recently_active(now, settings) && !matches!(self.mode, ReplicationMode::Snapshot)
    }

    /// Returns the number of entries that its disk state allows in the next message.
    fn entries_allowed(&self) -> usize {
        let allowed = match self.full_disk {
            None => u64::MAX,
            Some(FullDiskThrottle { paused_until: Some(_), .. }) => 0,
            Some(FullDiskThrottle { limit, .. }) => limit.0.saturating_sub(self.next_index.before().0),
        };
        usize::try_from(allowed).unwrap_or(usize::MAX)
    }

    /// Returns whether a heartbeat queued behind its entries may arrive too late.
    fn may_miss_heartbeat(&self, now: Time, log: &Log, settings: &RaftSettings) -> bool {
        let in_flight = || log.bytes_after(self.match_index).saturating_sub(log.bytes_after(self.next_index.before()));
        match self.mode {
            ReplicationMode::Snapshot => false,
            _ if now.since(self.last_contact) >= settings.heartbeat_interval * 3 / 2 => true,
            ReplicationMode::Replicate { .. } => in_flight() > BACKLOG_BYTES,
            ReplicationMode::Probe { .. } => false,
        }
    }

    /// Returns to probing at an earlier entry. A full follower that rejects the same entry twice is paused.
    fn rewind(&mut self, now: Time, next: Index, round: u64) {
        (self.next_index, self.mode, self.rejection_round) = (next, ReplicationMode::Probe { is_sent: false }, round);
        if let Some(full) = &mut self.full_disk
            && core::mem::replace(&mut full.requested, next) == next
        {
            full.paused_until = Some(now + FULL_RETRY_AFTER);
        }
    }
}

impl Raft {
    /// Leaders, upon election: append a no-op, and send it as the first heartbeat.
    pub(super) fn become_leader(&mut self, now: Time) {
        self.leader = Some(self.id);
        let (followers, round) = Default::default();
        let check_quorum_from = now + self.election_timeout() * 2;
        self.backoff = Backoff::default();
        self.role =
            Role::Leader(Leadership { followers, round, transferee: None, disk_behind_since: None, check_quorum_from });
        self.log.push(Entry { term: self.current_term, content: Payload::Empty });
        self.update_followers(now);
        self.heartbeat(now);
    }

    /// Starts tracking the progress of new members, and stops for removed ones.
    fn update_followers(&mut self, now: Time) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let next = self.log.last().index;
        let configuration = self.log.configuration();
        for (member_id, _) in configuration.all().filter(|(member_id, _)| *member_id != self.id) {
            leadership.followers.entry(member_id).or_insert_with(|| FollowerProgress::new(next, now));
        }
        leadership.followers.retain(|member_id, _| configuration.node(*member_id).is_some());
    }

    /// Appends an entry, which [`Self::replicate`] then sends. Returns `None` if this member is not the leader, is
    /// transferring leadership, or has no free space for it.
    pub(crate) fn propose(&mut self, now: Time, payload: Payload) -> Option<LogId> {
        let Role::Leader(Leadership { transferee: None, .. }) = self.role else { return None };
        if !self.has_space_for(&payload) {
            return None;
        }
        let changes_configuration = matches!(payload, Payload::Seats(_));
        self.log.push(Entry { term: self.current_term, content: payload });
        if changes_configuration {
            self.update_followers(now);
        }
        Some(self.log.last())
    }

    /// Returns whether a configuration change may be proposed: the previous one is committed, and so is an entry of
    /// this term. Without the latter, two leaders could make conflicting changes.
    #[must_use]
    pub(crate) fn may_change_configuration(&self) -> bool {
        self.is_leader()
            && !self.log.configuration().is_joint()
            && self.log.configuration_index() <= self.commit_index
            && self.has_committed_in_term()
    }

    /// Returns whether an entry of the current term is committed. Only then is the leader's commit index up to date
    /// (section 8).
    #[must_use]
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.log.term(self.commit_index) == Some(self.current_term)
    }

    /// Sends all followers the entries that they lack.
    pub(crate) fn replicate(&mut self, now: Time) {
        self.broadcast_append(now, false);
    }

    /// Leaders, periodically: send a heartbeat. Steps down if no quorum has responded (check quorum).
    pub(super) fn heartbeat(&mut self, now: Time) {
        let settings = self.settings;
        self.due = now + settings.heartbeat_interval;
        let Role::Leader(leadership) = &mut self.role else { return };
        let is_recently_active = |member_id| {
            leadership.followers.get(&member_id).is_none_or(|follower| follower.is_recently_active(now, &settings))
        };
        if !self.log.configuration().has_quorum(is_recently_active) && now >= leadership.check_quorum_from {
            return self.become_follower(now);
        }
        for full in leadership.followers.values_mut().filter_map(|follower| follower.full_disk.as_mut()) {
            full.paused_until.take_if(|until| *until <= now);
        }
        leadership.transferee.take_if(|(_, until)| *until <= now);
        let is_behind = self.commit_index > self.durable.last.index;
        leadership.disk_behind_since = if is_behind { leadership.disk_behind_since.or(Some(now)) } else { None };
        let slow_after = SLOW_DISK_AFTER.max(settings.election_timeout * 2);
        if leadership.disk_behind_since.is_some_and(|since| now.since(since) >= slow_after) {
            self.transfer_leadership(now);
        }
        self.broadcast_append(now, true);
    }

    fn broadcast_append(&mut self, now: Time, is_heartbeat: bool) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let follower_ids: Vec<RaftMemberId> = leadership.followers.keys().copied().collect();
        for member_id in follower_ids {
            if is_heartbeat
                && self
                    .follower(member_id)
                    .is_some_and(|follower| follower.may_miss_heartbeat(now, &self.log, &self.settings))
            {
                self.send(member_id, Message::AppendEntries(self.bare_heartbeat()), false);
            }
            self.send_append(member_id, is_heartbeat);
        }
        self.advance_commit_index(now);
    }

    /// Returns a heartbeat that matches every log, so that it may overtake entries.
    fn bare_heartbeat(&self) -> AppendEntries {
        let round = if let Role::Leader(leadership) = &self.role { leadership.round } else { 0 };
        let (term, leader_commit, entries) = (self.current_term, self.commit_index, Vec::new());
        AppendEntries { term, previous: LogId::default(), entries, leader_commit, everywhere: Index(0), round }
    }

    /// Sends a follower its missing entries, as far as flow control allows. A heartbeat is sent even without entries.
    fn send_append(&mut self, to: RaftMemberId, is_heartbeat: bool) {
        let mut must_send = is_heartbeat;
        while let Some(append) = self.next_append(to, must_send) {
            must_send = false;
            self.send(to, Message::AppendEntries(append), false);
        }
    }

    /// Returns the next message for a follower. Unless `must_send` is set, returns `None` if it is up to date or has
    /// enough in flight.
    fn next_append(&mut self, to: RaftMemberId, must_send: bool) -> Option<AppendEntries> {
        let (term, everywhere, commit) = (self.current_term, self.min_match_index(), self.commit_index);
        let Role::Leader(leadership) = &mut self.role else { return None };
        let round = leadership.round;
        let follower = leadership.followers.get_mut(&to)?;
        let index = follower.next_index.before();
        let Some(previous) = self.log.term(index).map(|term| LogId { term, index }) else {
            follower.mode = ReplicationMode::Snapshot;
            return must_send.then(|| self.bare_heartbeat());
        };
        // Every log matches at its start. The response to a bare heartbeat would overtake a large probe, and repeat it.
        if index == Index(0)
            && matches!(follower.mode, ReplicationMode::Probe { .. })
            && self.log.bytes_after(index) > BACKLOG_BYTES
        {
            follower.mode = ReplicationMode::Replicate { in_flight: Vec::new() };
        }
        let may_send = match &mut follower.mode {
            ReplicationMode::Probe { is_sent } => !core::mem::replace(is_sent, true),
            ReplicationMode::Replicate { in_flight } => in_flight.len() < IN_FLIGHT_MAX,
            ReplicationMode::Snapshot => false,
        };
        let max_entries = APPEND_ENTRIES_MAX.min(follower.entries_allowed());
        planted!(self.bugs, CommitOlderTerm, max_entries = max_entries.min(1));
        let entries = if may_send { next_entries(&self.log, follower.next_index, max_entries) } else { Vec::new() };
        // While later entries are uncommitted, the commit index is sent with the next entries, heartbeat or commit.
        let sends_commit = may_send && follower.commit_sent < commit && commit == self.log.last().index;
        if entries.is_empty() && !must_send && !sends_commit {
            return None;
        }
        if let ReplicationMode::Replicate { in_flight } = &mut follower.mode
            && !entries.is_empty()
        {
            follower.next_index.0 += u64::try_from(entries.len()).expect("a length fits 64 bits");
            in_flight.push(follower.next_index.before());
        }
        follower.commit_sent = commit;
        Some(AppendEntries { term, previous, entries, leader_commit: commit, everywhere, round })
    }

    /// Returns the last entry that all members are known to have. Logs may be compacted up to it.
    #[must_use]
    pub(crate) fn min_match_index(&self) -> Index {
        let Role::Leader(leadership) = &self.role else { return self.min_match_index };
        let others = leadership.followers.values().map(|follower| follower.match_index);
        others.chain([self.durable.last.index]).min().unwrap_or_default()
    }

    pub(super) fn on_append_entries_response(
        &mut self,
        now: Time,
        from: RaftMemberId,
        response: AppendEntriesResponse,
    ) {
        if response.term > self.current_term {
            return self.advance_term(now, response.term);
        }
        let last = self.log.last().index;
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(follower) = leadership.followers.get_mut(&from).filter(|_| response.term == self.current_term) else {
            return;
        };
        follower.last_contact = now;
        follower.full_disk = (!response.has_room).then(|| follower.full_disk.unwrap_or_default());
        follower.round = follower.round.max(response.round);
        let is_late = response.round < follower.rejection_round;
        match response.matched {
            Ok(index) => {
                follower.match_index = follower.match_index.max(index);
                match &mut follower.mode {
                    ReplicationMode::Replicate { in_flight } => in_flight.retain(|last| *last > index),
                    // The response to a bare heartbeat does not show where the logs match.
                    ReplicationMode::Probe { .. } if is_late || index == Index(0) && follower.next_index > Index(1) => {
                    }
                    ReplicationMode::Probe { .. } => {
                        follower.mode = ReplicationMode::Replicate { in_flight: Vec::new() }
                    }
                    ReplicationMode::Snapshot => {}
                }
                follower.next_index = follower.next_index.max(follower.match_index.next());
            }
            Err(_) if is_late => return,
            Err(index) => {
                // A late response may name an entry that the follower has received since.
                let next = index.min(last).max(follower.match_index.next());
                if next >= follower.next_index {
                    // Nothing new. If the follower's disk has lost acknowledged entries, an immediate retry would keep
                    // both sides in a busy loop. The next heartbeat retries.
                    return;
                }
                leadership.round += 1;
                follower.rewind(now, next, leadership.round);
            }
        }
        let is_ready = follower.match_index == last;
        if leadership.transferee.is_some_and(|(transferee, _)| transferee == from && is_ready) {
            self.send(from, Message::TimeoutNow { term: self.current_term }, false);
        }
        self.advance_commit_index(now);
        self.send_append(from, false);
    }

    /// Leaders: an entry is committed if a quorum has it and it is from the current term (sections 5.3 and 5.4.2).
    pub(super) fn advance_commit_index(&mut self, now: Time) {
        let Role::Leader(leadership) = &self.role else { return };
        let own = self.durable.last.index;
        planted!(self.bugs, CountOwnEarly, own = self.log.last().index);
        let match_index = |member_id| leadership.followers.get(&member_id).map_or(own, |follower| follower.match_index);
        let quorum_index = self.log.configuration().quorum_index(match_index);
        let is_own_term = self.log.term(quorum_index) == Some(self.current_term);
        planted!(self.bugs, CommitOlderTerm, is_own_term = true);
        if quorum_index <= self.commit_index || !is_own_term {
            return;
        }
        self.commit_index = quorum_index;
        if self.log.configuration_index() > quorum_index {
            return;
        }
        if self.log.configuration().is_joint() {
            // Leave joint consensus automatically, so that no change stops halfway.
            let new_configuration = self.log.configuration().leave_joint();
            self.log.push(Entry { term: self.current_term, content: Payload::Seats(new_configuration) });
            self.update_followers(now);
            self.replicate(now);
        } else if !self.log.configuration().may_vote(self.id) {
            planted!(self.bugs, LeadWithoutSeat, return);
            // The leader has been removed. It sends the final commit index before it steps down.
            self.broadcast_append(now, true);
            self.become_follower(now);
        }
    }

    /// Starts a heartbeat round to confirm leadership. Returns the round and the read index, which reads must wait to
    /// be applied. Returns `None` if this member is not the leader or has not yet committed an entry in its term.
    pub(crate) fn begin_read_round(&mut self, now: Time) -> Option<(u64, Index)> {
        let is_commit_index_current = self.has_committed_in_term();
        planted!(self.bugs, ReadBeforeFirstEntry, is_commit_index_current = true);
        let Role::Leader(leadership) = &mut self.role else { return None };
        if !is_commit_index_current {
            return None;
        }
        leadership.round += 1;
        let begun = (leadership.round, self.commit_index);
        self.broadcast_append(now, true);
        Some(begun)
    }

    /// Returns the latest round that a quorum has acknowledged.
    #[must_use]
    pub(crate) fn confirmed_read_round(&self) -> u64 {
        let Role::Leader(leadership) = &self.role else { return 0 };
        planted!(self.bugs, ReadUnasked, return leadership.round);
        let round =
            |member_id| leadership.followers.get(&member_id).map_or(leadership.round, |follower| follower.round);
        self.log.configuration().quorum_index(|member_id| Index(round(member_id))).0
    }

    /// A fault that the simulator injects: overwrites a leader's state as if its followers had acknowledged all future
    /// heartbeats. It then serves stale reads until it sees a higher term, as naive implementations do.
    #[cfg(feature = "inspection")]
    pub(crate) fn forge_quorum(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        leadership.check_quorum_from = Time(u64::MAX);
        leadership.followers.values_mut().for_each(|follower| follower.round = u64::MAX);
    }

    /// Transfers leadership to the most up-to-date voter, preferring one with free space. Returns false if there is
    /// none, or if this member is not the leader.
    pub(crate) fn transfer_leadership(&mut self, now: Time) -> bool {
        self.transfer_leadership_to(now, |_| true)
    }

    /// Like [`Self::transfer_leadership`], but considers only eligible voters.
    pub(crate) fn transfer_leadership_to(&mut self, now: Time, is_eligible: impl Fn(RaftMemberId) -> bool) -> bool {
        let Role::Leader(leadership) = &mut self.role else { return false };
        if leadership.transferee.is_some() {
            return true;
        }
        let configuration = self.log.configuration();
        let followers = leadership
            .followers
            .iter()
            .filter(|(member_id, _)| configuration.may_vote(**member_id) && is_eligible(**member_id));
        let active =
            followers.filter(|(_, follower)| now.since(follower.last_contact) < self.settings.election_timeout);
        let best = active.max_by_key(|(_, follower)| (follower.full_disk.is_none(), follower.match_index));
        let Some((member_id, follower)) = best else { return false };
        let (member_id, is_ready) = (*member_id, follower.match_index == self.log.last().index);
        leadership.transferee = Some((member_id, now + self.settings.election_timeout));
        if is_ready {
            self.send(member_id, Message::TimeoutNow { term: self.current_term }, false);
        }
        true
    }

    /// Returns whether a leadership transfer is in progress.
    #[must_use]
    pub(crate) const fn is_transferring_leadership(&self) -> bool {
        matches!(self.role, Role::Leader(Leadership { transferee: Some(_), .. }))
    }

    /// Returns the members that need a snapshot, because their next entry has been compacted.
    pub(crate) fn waiting_for_snapshot(&self) -> impl Iterator<Item = RaftMemberId> {
        self.followers()
            .filter(|(_, follower)| matches!(follower.mode, ReplicationMode::Snapshot))
            .map(|(member_id, _)| *member_id)
    }

    /// Returns the followers that have responded recently and need no snapshot.
    pub(crate) fn responsive(&self, now: Time) -> impl Iterator<Item = RaftMemberId> {
        self.followers()
            .filter(move |(_, follower)| follower.is_responsive(now, &self.settings))
            .map(|(member_id, _)| *member_id)
    }

    /// Returns whether a follower has responded recently.
    #[must_use]
    pub(crate) fn is_recently_active(&self, now: Time, member_id: RaftMemberId) -> bool {
        self.follower(member_id).is_some_and(|follower| follower.is_recently_active(now, &self.settings))
    }

    fn follower(&self, member_id: RaftMemberId) -> Option<&FollowerProgress> {
        let Role::Leader(leadership) = &self.role else { return None };
        leadership.followers.get(&member_id)
    }

    fn followers(&self) -> impl Iterator<Item = (&RaftMemberId, &FollowerProgress)> {
        let followers = match &self.role {
            Role::Leader(leadership) => Some(leadership.followers.iter()),
            Role::Follower | Role::Candidate(_) => None,
        };
        followers.into_iter().flatten()
    }

    /// Records that a follower has installed a snapshot up to `upto`.
    pub(crate) fn on_snapshot_installed(&mut self, member_id: RaftMemberId, upto: Index) {
        let Role::Leader(leadership) = &mut self.role else { return };
        if let Some(follower) = leadership.followers.get_mut(&member_id) {
            follower.match_index = follower.match_index.max(upto);
            follower.next_index = follower.match_index.next();
            follower.mode = ReplicationMode::Probe { is_sent: false };
            self.send_append(member_id, false);
        }
    }

    /// Returns a follower's `matchIndex`, or `None` if this member is not the leader or does not know the follower.
    #[must_use]
    pub(crate) fn match_index(&self, member_id: RaftMemberId) -> Option<Index> {
        self.follower(member_id).map(|follower| follower.match_index)
    }

    /// Returns the followers that have reported a full disk.
    pub(crate) fn full_followers(&self) -> impl Iterator<Item = RaftMemberId> {
        self.followers().filter(|(_, follower)| follower.full_disk.is_some()).map(|(member_id, _)| *member_id)
    }

    /// Returns whether nothing can be committed without a follower whose disk is full.
    #[must_use]
    pub(crate) fn needs_full_follower(&self, now: Time) -> bool {
        let configuration = self.log.configuration();
        let helps = |member_id| {
            self.follower(member_id)
                .is_none_or(|other| other.full_disk.is_none() && other.is_responsive(now, &self.settings))
        };
        self.full_followers()
            .any(|member_id| configuration.may_vote(member_id) && self.is_recently_active(now, member_id))
            && !configuration.has_quorum(helps)
    }

    /// Sets the last entry to send to a full follower. Until the first call, it gets only heartbeats.
    pub(crate) fn limit_full_follower(&mut self, member_id: RaftMemberId, upto: Index) {
        let Role::Leader(leadership) = &mut self.role else { return };
        if let Some(full) = leadership.followers.get_mut(&member_id).and_then(|follower| follower.full_disk.as_mut()) {
            full.limit = upto;
        }
    }
}

/// Returns the entries for the next message, within the size limits.
fn next_entries(log: &Log, from: Index, max_entries: usize) -> Vec<Entry> {
    let mut bytes = 0;
    let mut fits = |entry: &Entry| {
        let is_first = bytes == 0;
        bytes += entry.bytes();
        is_first || bytes <= APPEND_BYTES_MAX
    };
    log.from(from).take(max_entries).map(|(_, entry)| entry).take_while(|entry| fits(entry)).cloned().collect()
}
