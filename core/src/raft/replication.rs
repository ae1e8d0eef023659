//! The leader's part: it sends followers the entries that they lack, and finds out which are committed (sections 5.3 and
//! 5.4). It also finds out if it still leads, and hands leadership over.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    AppendEntries, Appended, Backoff, Disk, ELECTION_TIMEOUT, Entry, HEARTBEAT_INTERVAL, Index, Log, Message, Payload,
    Point, Raft, Role,
};
use crate::id::SeatId;
use crate::planted::PlantedBug;
use crate::sorted::SortedMap;
use crate::time::Time;

/// Most bytes of entries in one message; one entry may exceed it alone.
const APPEND_BYTES_MAX: usize = 1_024 * 1_024;
/// Most entries in one message.
const APPEND_ENTRIES_MAX: usize = 4_096;
/// Messages with entries that a follower may have unanswered.
const UNANSWERED_MAX: usize = 8;
/// Bytes of entries in flight above which a heartbeat may be stuck behind them.
const BACKLOG_BYTES: usize = 64 * 1_024;
/// A follower that is silent for this long may have its heartbeats stuck, too.
const SILENT_AFTER: Duration = Duration::from_millis(150);
/// The pause before entries are retried that a full follower has rejected.
const FULL_RETRY_AFTER: Duration = Duration::from_secs(2);
/// The time that the leader's disk may be behind a majority of the others before another seat should lead.
const SLOW_DISK_AFTER: Duration = Duration::from_secs(1);

/// The state of a leader (figure 2), reinitialized after each election.
#[derive(Clone, Debug)]
pub(super) struct Leadership {
    followers: SortedMap<SeatId, Follower>,
    /// The number of the last question whether this seat still leads.
    round: u64,
    /// The successor, while leadership is being handed over, and when that is given up.
    successor: Option<(SeatId, Time)>,
    /// The time since which a majority has entries that the leader's own disk lacks.
    behind_since: Option<Time>,
    /// It does not step down before this time: the first responses may take as long as the votes did.
    patient_until: Time,
}

/// The leader's view of another seat.
#[derive(Clone, Debug)]
struct Follower {
    next_index: Index,
    match_index: Index,
    flow: Flow,
    heard_at: Time,
    /// The last question that it has answered.
    round: u64,
    /// The question that was begun with its last refusal. Earlier answers belong to messages that overtook each other: if
    /// each of them were answered by more messages, their number would grow without end.
    refused_since: u64,
    /// The commit index that it was told last.
    told: Index,
    /// Set while its disk is full.
    full: Option<Full>,
}

/// The flow control for a follower whose disk is full.
#[derive(Clone, Copy, Debug, Default)]
struct Full {
    /// The last entry that it may be sent.
    limit: Index,
    /// The entry that it asked for last. If it asks for it again, it has rejected it.
    asked_for: Index,
    /// It gets no entries before this time.
    paused_until: Option<Time>,
}

/// The way in which a follower gets its entries.
#[derive(Clone, Debug)]
enum Flow {
    /// One message at a time, until the logs are known to agree.
    Probe { is_asked: bool },
    /// Several at a time. Holds the last index of each unanswered message.
    Stream { unanswered: Vec<Index> },
    /// None, because the log no longer has the next entry. The caller sends a snapshot.
    Snapshot,
}

impl Follower {
    const fn new(next_index: Index, now: Time) -> Self {
        Self {
            next_index,
            match_index: Index(0),
            flow: Flow::Probe { is_asked: false },
            heard_at: now,
            round: 0,
            refused_since: 0,
            told: Index(0),
            full: None,
        }
    }

    /// True if it has responded recently.
    fn is_heard(&self, now: Time) -> bool {
        now.since(self.heard_at) < ELECTION_TIMEOUT * 2
    }

    /// True if it responds, and needs no snapshot.
    fn is_responsive(&self, now: Time) -> bool {
        self.is_heard(now) && !matches!(self.flow, Flow::Snapshot)
    }

    /// The number of entries that its disk allows in the next message.
    fn entries_allowed(&self) -> usize {
        let allowed = match self.full {
            None => u64::MAX,
            Some(Full { paused_until: Some(_), .. }) => 0,
            Some(Full { limit, .. }) => limit.0.saturating_sub(self.next_index.before().0),
        };
        usize::try_from(allowed).unwrap_or(usize::MAX)
    }

    /// True if a heartbeat that follows its entries may arrive too late.
    fn may_miss_heartbeat(&self, now: Time, log: &Log) -> bool {
        let in_flight = || log.bytes_after(self.match_index).saturating_sub(log.bytes_after(self.next_index.before()));
        match self.flow {
            Flow::Snapshot => false,
            _ if now.since(self.heard_at) >= SILENT_AFTER => true,
            Flow::Stream { .. } => in_flight() > BACKLOG_BYTES,
            Flow::Probe { .. } => false,
        }
    }

    /// Goes back to an earlier entry. A full disk that rejects the same one twice gets a pause.
    fn rewind(&mut self, now: Time, next: Index, round: u64) {
        (self.next_index, self.flow, self.refused_since) = (next, Flow::Probe { is_asked: false }, round);
        if let Some(full) = &mut self.full
            && core::mem::replace(&mut full.asked_for, next) == next
        {
            full.paused_until = Some(now + FULL_RETRY_AFTER);
        }
    }
}

impl Raft {
    /// Leaders, upon election: an empty entry, and so the first heartbeat.
    pub(super) fn lead(&mut self, now: Time) {
        self.leader = Some(self.seat);
        let (followers, round) = Default::default();
        let patient_until = now + self.election_timeout() * 2;
        self.backoff = Backoff::default();
        self.role = Role::Leader(Leadership { followers, round, successor: None, behind_since: None, patient_until });
        self.log.push(Entry { term: self.current_term, content: Payload::Empty });
        self.meet_followers(now);
        self.beat(now);
    }

    /// Begins to follow the progress of new seats, and forgets those that are gone.
    fn meet_followers(&mut self, now: Time) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let next = self.log.last().index;
        let seats = self.log.seats();
        for (seat, _) in seats.all().filter(|(seat, _)| *seat != self.seat) {
            leadership.followers.entry(seat).or_insert_with(|| Follower::new(next, now));
        }
        leadership.followers.retain(|seat, _| seats.node(*seat).is_some());
    }

    /// Adds an entry. [`Self::replicate`] sends it. `None` if this seat does not lead, is handing over, or has no free
    /// space for it.
    pub fn propose(&mut self, now: Time, content: Payload) -> Option<Point> {
        let Role::Leader(Leadership { successor: None, .. }) = self.role else { return None };
        if !self.takes(&content) {
            return None;
        }
        let changes_seats = matches!(content, Payload::Seats(_));
        self.log.push(Entry { term: self.current_term, content });
        if changes_seats {
            self.meet_followers(now);
        }
        Some(self.log.last())
    }

    /// True if other seats may be proposed: the last change is committed, and so is an entry of this term. Without the
    /// latter, two leaders could change the seats in different ways.
    #[must_use]
    pub fn may_change_seats(&self) -> bool {
        self.is_leader()
            && !self.log.seats().is_joint()
            && self.log.seats_since() <= self.commit_index
            && self.has_committed_in_term()
    }

    /// True if an entry of the current term is committed. Only then does the leader know which entries are (section 8).
    #[must_use]
    pub fn has_committed_in_term(&self) -> bool {
        self.log.term(self.commit_index) == Some(self.current_term)
    }

    /// Sends all followers the entries that they lack.
    pub fn replicate(&mut self, now: Time) {
        self.send_to_all(now, false);
    }

    /// Leaders, repeatedly: a heartbeat. Also steps down if no majority answers.
    pub(super) fn beat(&mut self, now: Time) {
        self.due = now + HEARTBEAT_INTERVAL;
        let has_blind_trust = self.has_blind_trust();
        let Role::Leader(leadership) = &mut self.role else { return };
        let is_heard = |seat| leadership.followers.get(&seat).is_none_or(|follower| follower.is_heard(now));
        if !self.log.seats().decides(is_heard) && now >= leadership.patient_until && !has_blind_trust {
            return self.follow(now);
        }
        for full in leadership.followers.values_mut().filter_map(|follower| follower.full.as_mut()) {
            full.paused_until.take_if(|until| *until <= now);
        }
        leadership.successor.take_if(|(_, until)| *until <= now);
        let is_behind = self.commit_index > self.durable.last.index;
        leadership.behind_since = if is_behind { leadership.behind_since.or(Some(now)) } else { None };
        if leadership.behind_since.is_some_and(|since| now.since(since) >= SLOW_DISK_AFTER) {
            self.hand_over(now);
        }
        self.send_to_all(now, true);
    }

    fn send_to_all(&mut self, now: Time, is_beat: bool) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let seats: Vec<SeatId> = leadership.followers.keys().copied().collect();
        for seat in seats {
            if is_beat && self.follower(seat).is_some_and(|follower| follower.may_miss_heartbeat(now, &self.log)) {
                self.send(seat, Message::AppendEntries(self.bare_heartbeat()), false);
            }
            self.append_entries(seat, is_beat);
        }
        self.advance_commit_index(now);
    }

    /// A heartbeat that every log matches, so that it may overtake entries.
    fn bare_heartbeat(&self) -> AppendEntries {
        let round = if let Role::Leader(leadership) = &self.role { leadership.round } else { 0 };
        let (term, leader_commit) = (self.current_term, self.commit_index);
        AppendEntries {
            term,
            previous: Point::default(),
            entries: Vec::new(),
            leader_commit,
            everywhere: Index(0),
            round,
        }
    }

    /// Sends a follower what it lacks, as far as its flow allows; a heartbeat in any case.
    fn append_entries(&mut self, to: SeatId, is_beat: bool) {
        let mut is_owed = is_beat;
        while let Some(append) = self.next_append(to, is_owed) {
            is_owed = false;
            self.send(to, Message::AppendEntries(append), false);
        }
    }

    /// The next message for a follower; `None` if it has all, or enough under way, and none is owed.
    fn next_append(&mut self, to: SeatId, is_owed: bool) -> Option<AppendEntries> {
        let (term, everywhere, commit) = (self.current_term, self.everywhere(), self.commit_index);
        let Role::Leader(leadership) = &mut self.role else { return None };
        let round = leadership.round;
        let follower = leadership.followers.get_mut(&to)?;
        let index = follower.next_index.before();
        let Some(previous) = self.log.term(index).map(|term| Point { term, index }) else {
            follower.flow = Flow::Snapshot;
            return is_owed.then(|| self.bare_heartbeat());
        };
        let may_send = match &mut follower.flow {
            Flow::Probe { is_asked } => !core::mem::replace(is_asked, true),
            Flow::Stream { unanswered } => unanswered.len() < UNANSWERED_MAX,
            Flow::Snapshot => false,
        };
        let most = if self.bugs.has(PlantedBug::CommitOlderTerm) { 1 } else { APPEND_ENTRIES_MAX };
        let most = most.min(follower.entries_allowed());
        let entries = if may_send { next_entries(&self.log, follower.next_index, most) } else { Vec::new() };
        // While later entries wait for their commit, the commit index goes with the next entries, heartbeat or commit.
        let tells_commit = may_send && follower.told < commit && commit == self.log.last().index;
        if entries.is_empty() && !is_owed && !tells_commit {
            return None;
        }
        if let Flow::Stream { unanswered } = &mut follower.flow
            && !entries.is_empty()
        {
            follower.next_index.0 += u64::try_from(entries.len()).expect("a length fits 64 bits");
            unanswered.push(follower.next_index.before());
        }
        follower.told = commit;
        Some(AppendEntries { term, previous, entries, leader_commit: commit, everywhere, round })
    }

    /// The last entry that every seat has, as far as this one knows. Logs may begin after it.
    #[must_use]
    pub fn everywhere(&self) -> Index {
        let Role::Leader(leadership) = &self.role else { return self.everywhere };
        let others = leadership.followers.values().map(|follower| follower.match_index);
        others.chain([self.durable.last.index]).min().unwrap_or_default()
    }

    pub(super) fn on_appended(&mut self, now: Time, from: SeatId, answer: Appended) {
        if answer.term > self.current_term {
            return self.enter(now, answer.term);
        }
        let last = self.log.last().index;
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(follower) = leadership.followers.get_mut(&from).filter(|_| answer.term == self.current_term) else {
            return;
        };
        follower.heard_at = now;
        follower.full = (!answer.has_room).then(|| follower.full.unwrap_or_default());
        follower.round = follower.round.max(answer.round);
        let is_late = answer.round < follower.refused_since;
        match answer.matched {
            Ok(index) => {
                follower.match_index = follower.match_index.max(index);
                match &mut follower.flow {
                    Flow::Stream { unanswered } => unanswered.retain(|last| *last > index),
                    // The response to a bare heartbeat does not show where the logs agree.
                    Flow::Probe { .. } if is_late || index == Index(0) && follower.next_index > Index(1) => {}
                    Flow::Probe { .. } => follower.flow = Flow::Stream { unanswered: Vec::new() },
                    Flow::Snapshot => {}
                }
                follower.next_index = follower.next_index.max(follower.match_index.next());
            }
            Err(_) if is_late => return,
            Err(index) => {
                // A late answer may name an entry that the follower has got since.
                let next = index.min(last).max(follower.match_index.next());
                if next >= follower.next_index {
                    // That is no news. To ask again at once would keep both busy with nothing else, where a disk has lost what
                    // it had confirmed. The next heartbeat asks.
                    return;
                }
                leadership.round += 1;
                follower.rewind(now, next, leadership.round);
            }
        }
        let is_ready = follower.match_index == last;
        if leadership.successor.is_some_and(|(successor, _)| successor == from && is_ready) {
            self.send(from, Message::TimeoutNow { term: self.current_term }, false);
        }
        self.advance_commit_index(now);
        self.append_entries(from, false);
    }

    /// Leaders: an entry is committed if a majority has it and it is of the current term (sections 5.3 and 5.4.2).
    pub(super) fn advance_commit_index(&mut self, now: Time) {
        let Role::Leader(leadership) = &self.role else { return };
        let own =
            if self.bugs.has(PlantedBug::CountOwnEarly) { self.log.last().index } else { self.durable.last.index };
        let reached = |seat| leadership.followers.get(&seat).map_or(own, |follower| follower.match_index);
        let agreed = self.log.seats().agreed(reached);
        let is_own_term = self.log.term(agreed) == Some(self.current_term);
        if agreed <= self.commit_index || !is_own_term && !self.bugs.has(PlantedBug::CommitOlderTerm) {
            return;
        }
        self.commit_index = agreed;
        if self.log.seats_since() > agreed {
            return;
        }
        if self.log.seats().is_joint() {
            // The second step of a change of the voters. Nobody asks for it, so that no change stops halfway.
            let settled = self.log.seats().settled();
            self.log.push(Entry { term: self.current_term, content: Payload::Seats(settled) });
            self.meet_followers(now);
            self.replicate(now);
        } else if !self.log.seats().may_vote(self.seat) && !self.bugs.has(PlantedBug::LeadWithoutSeat) {
            // The leader was voted out. It tells the others of the last commit before it stops leading.
            self.send_to_all(now, true);
            self.follow(now);
        }
    }

    /// Begins another question whether this seat still leads. Returns its number, and the last entry that a read after it
    /// must see. `None` if this seat does not know that yet.
    pub fn begin_round(&mut self, now: Time) -> Option<(u64, Index)> {
        let knows = self.has_committed_in_term() || self.bugs.has(PlantedBug::ReadBeforeFirstEntry);
        let Role::Leader(leadership) = &mut self.role else { return None };
        if !knows {
            return None;
        }
        leadership.round += 1;
        let begun = (leadership.round, self.commit_index);
        self.send_to_all(now, true);
        Some(begun)
    }

    /// The last question to which a majority has answered.
    #[must_use]
    pub fn confirmed_round(&self) -> u64 {
        let Role::Leader(leadership) = &self.role else { return 0 };
        if self.bugs.has(PlantedBug::ReadUnasked) || self.has_blind_trust() {
            return leadership.round;
        }
        let round = |seat| leadership.followers.get(&seat).map_or(leadership.round, |follower| follower.round);
        self.log.seats().agreed(|seat| Index(round(seat))).0
    }

    /// Lets the voter with the most entries lead, if possible one with free space. False if there is none, or this seat does not lead.
    pub fn hand_over(&mut self, now: Time) -> bool {
        self.hand_over_to(now, |_| true)
    }

    /// As [`Self::hand_over`], among the eligible voters.
    pub fn hand_over_to(&mut self, now: Time, is_eligible: impl Fn(SeatId) -> bool) -> bool {
        let Role::Leader(leadership) = &mut self.role else { return false };
        if leadership.successor.is_some() {
            return true;
        }
        let seats = self.log.seats();
        let followers = leadership.followers.iter().filter(|(seat, _)| seats.may_vote(**seat) && is_eligible(**seat));
        let heard = followers.filter(|(_, follower)| now.since(follower.heard_at) < ELECTION_TIMEOUT);
        let best = heard.max_by_key(|(_, follower)| (follower.full.is_none(), follower.match_index));
        let Some((seat, follower)) = best else { return false };
        let (seat, is_ready) = (*seat, follower.match_index == self.log.last().index);
        leadership.successor = Some((seat, now + ELECTION_TIMEOUT));
        if is_ready {
            self.send(seat, Message::TimeoutNow { term: self.current_term }, false);
        }
        true
    }

    /// True while leadership is being transferred.
    #[must_use]
    pub const fn is_handing_over(&self) -> bool {
        matches!(self.role, Role::Leader(Leadership { successor: Some(_), .. }))
    }

    /// The seats that need a snapshot, because the log no longer has their next entry.
    pub fn waiting_for_snapshot(&self) -> impl Iterator<Item = SeatId> {
        self.followers().filter(|(_, follower)| matches!(follower.flow, Flow::Snapshot)).map(|(seat, _)| *seat)
    }

    /// The followers that have responded recently, and need no snapshot.
    pub fn responsive(&self, now: Time) -> impl Iterator<Item = SeatId> {
        self.followers().filter(move |(_, follower)| follower.is_responsive(now)).map(|(seat, _)| *seat)
    }

    /// True if a follower has responded recently.
    #[must_use]
    pub fn is_heard(&self, now: Time, seat: SeatId) -> bool {
        self.follower(seat).is_some_and(|follower| follower.is_heard(now))
    }

    fn follower(&self, seat: SeatId) -> Option<&Follower> {
        let Role::Leader(leadership) = &self.role else { return None };
        leadership.followers.get(&seat)
    }

    fn followers(&self) -> impl Iterator<Item = (&SeatId, &Follower)> {
        let followers = match &self.role {
            Role::Leader(leadership) => Some(leadership.followers.iter()),
            Role::Follower | Role::Candidate(_) => None,
        };
        followers.into_iter().flatten()
    }

    /// A follower has a snapshot up to an index.
    pub fn on_snapshot_installed(&mut self, seat: SeatId, upto: Index) {
        let Role::Leader(leadership) = &mut self.role else { return };
        if let Some(follower) = leadership.followers.get_mut(&seat) {
            follower.match_index = follower.match_index.max(upto);
            follower.next_index = follower.match_index.next();
            follower.flow = Flow::Probe { is_asked: false };
            self.append_entries(seat, false);
        }
    }

    /// The last entry that another seat has; `None` if this seat does not lead or does not know the other one.
    #[must_use]
    pub fn match_index(&self, seat: SeatId) -> Option<Index> {
        self.follower(seat).map(|follower| follower.match_index)
    }

    /// True if the disks of a majority are not known to be full.
    #[must_use]
    pub fn has_room(&self) -> bool {
        let own = self.disk == Disk::Free;
        if !self.is_leader() {
            return own;
        }
        self.log.seats().decides(|seat| self.follower(seat).map_or(own, |follower| follower.full.is_none()))
    }

    /// The followers that have reported a full disk.
    pub fn full_followers(&self) -> impl Iterator<Item = SeatId> {
        self.followers().filter(|(_, follower)| follower.full.is_some()).map(|(seat, _)| *seat)
    }

    /// True if nothing can be committed without a follower whose disk is full.
    #[must_use]
    pub fn needs_full_follower(&self, now: Time) -> bool {
        let seats = self.log.seats();
        let helps = |seat| self.follower(seat).is_none_or(|other| other.full.is_none() && other.is_responsive(now));
        self.full_followers().any(|seat| seats.may_vote(seat) && self.is_heard(now, seat)) && !seats.decides(helps)
    }

    /// Sets the last entry that a full follower is sent. Until the first call it gets only heartbeats.
    pub fn limit_full_follower(&mut self, seat: SeatId, upto: Index) {
        let Role::Leader(leadership) = &mut self.role else { return };
        if let Some(full) = leadership.followers.get_mut(&seat).and_then(|follower| follower.full.as_mut()) {
            full.limit = upto;
        }
    }
}

/// The next entries of a message.
fn next_entries(log: &Log, from: Index, most: usize) -> Vec<Entry> {
    let mut bytes = 0;
    let mut fits = |entry: &Entry| {
        let is_first = bytes == 0;
        bytes += entry.bytes();
        is_first || bytes <= APPEND_BYTES_MAX
    };
    log.from(from).take(most).map(|(_, entry)| entry).take_while(|entry| fits(entry)).cloned().collect()
}
