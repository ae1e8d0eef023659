//! Consensus about one log: all voters have the same entries in the same order. Raft, after Ongaro and Ousterhout, "In
//! Search of an Understandable Consensus Algorithm (Extended Version)", 2014. State and messages have the names of its
//! figure 2, so that both can be read side by side.
//!
//! This module knows nothing of keys. It reads no clock, sends nothing and writes nothing: the caller does, and applies
//! the committed entries. `lastApplied` is the caller's.
//!
//! Departures from the paper, and their reasons:
//!
//! - **Seats vote, not servers.** A store that has forgotten its log must not vote in the name of the old one.
//! - **A trial comes before each election**, and a voter that hears a leader takes part in no other one. A node that was cut
//!   off would otherwise depose a working leader when it comes back (Ongaro's thesis, 2014, 9.6 and 4.2.3).
//! - **A leader that hears no majority steps down** (6.2), so that its clients look for another one.
//! - **The leader's disk works while those of the followers do** (10.2.1). The leader counts itself once its disk is done.
//! - **A read asks a majority whether the leader still leads** (6.4). Reads share one question.
//! - **Learners** get all entries before they get a vote (4.2.1). Otherwise a new voter holds up every commit.
//! - **Leadership is handed over** before a process stops, or if its disk is too slow (3.10).
//! - **A follower names the place where the logs part** (5.3), so that the leader needs one question for each term.
//! - **The election timeout grows** with a slow disk and with each further term without a leader. The first one stays short.
//! - **A follower reports a full disk.** The caller then decides which entries it gets.

mod election;
mod log;
mod message;
mod replication;
mod seats;
mod sight;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use self::election::{Backoff, Candidacy};
pub use self::log::{Entry, Index, Log, Payload, Point, Term, Unsaved};
pub use self::message::{AppendEntries, Appended, Message, RequestVote, Stage, Vote};
use self::replication::Leadership;
pub use self::seats::Seats;
use crate::id::{NodeId, SeatId};
use crate::planted::{Planted, PlantedBug};
use crate::rng::Rng;
use crate::time::Time;

/// The interval at which a leader shows that it leads.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// The shortest time without a leader after which a voter wants to lead. The longest is twice as long.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

/// A message to another seat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// The receiver.
    pub to: SeatId,
    /// The message.
    pub message: Message,
    /// True if it may leave only once the disk has the state that was current when it was made.
    pub after_disk: bool,
}

/// The persistent state that a disk has, or is about to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Saved {
    /// `currentTerm`, with the vote in it.
    pub term: Term,
    /// The last entry of the log.
    pub last: Point,
}

/// The state that a seat starts with.
#[derive(Clone, Debug)]
pub struct Start {
    /// The seat.
    pub seat: SeatId,
    /// `currentTerm`, as saved.
    pub current_term: Term,
    /// `votedFor`, as saved.
    pub voted_for: Option<SeatId>,
    /// The log, as saved.
    pub log: Log,
    /// The last entry that the caller has applied.
    pub applied: Index,
}

/// The entries that a disk has free space for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// All entries.
    Free,
    /// Entries use its reserve. It reports that; the leader sends only those that are worth it.
    Full,
    /// No commands: only no-ops and configuration changes.
    Exhausted,
}

#[derive(Clone, Debug)]
enum Role {
    Follower,
    Candidate(Candidacy),
    Leader(Leadership),
}

/// One seat of a group.
#[derive(Clone, Debug)]
pub struct Raft {
    seat: SeatId,
    rng: Rng,
    bugs: Planted,
    // Persistent state on all servers: saved before any message that depends on it.
    current_term: Term,
    voted_for: Option<SeatId>,
    log: Log,
    // Volatile state on all servers.
    commit_index: Index,
    role: Role,
    /// The last entry that every seat has, as the leader said.
    everywhere: Index,
    /// The leader of the current term, once it was heard.
    leader: Option<SeatId>,
    heard_at: Option<Time>,
    /// The time of the next election or heartbeat.
    due: Time,
    backoff: Backoff,
    durable: Saved,
    is_vote_saved: bool,
    disk: Disk,
    /// The time since which this follower lacks committed entries because its disk is full.
    left_behind_since: Option<Time>,
    /// True if a leader lacks an entry that is committed here: some store has forgotten what it promised.
    is_torn: bool,
    outbox: Vec<Outgoing>,
    /// See `trust_itself`.
    #[cfg(feature = "sim")]
    trusts_itself: bool,
}

impl Raft {
    /// Begins as a follower.
    pub(crate) fn start(now: Time, start: Start, rng: Rng, bugs: Planted) -> Self {
        let Start { seat, current_term, voted_for, log, applied } = start;
        let durable = Saved { term: current_term, last: log.last() };
        let mut raft = Self {
            seat,
            rng,
            bugs,
            current_term,
            voted_for,
            commit_index: applied.max(log.start().index),
            log,
            role: Role::Follower,
            everywhere: Index(0),
            leader: None,
            heard_at: None,
            due: now,
            backoff: Backoff::default(),
            durable,
            is_vote_saved: true,
            disk: Disk::Free,
            left_behind_since: None,
            is_torn: false,
            outbox: Vec::new(),
            #[cfg(feature = "sim")]
            trusts_itself: false,
        };
        raft.wait_for_leader(now);
        raft
    }

    /// Takes a message of another seat.
    pub fn handle(&mut self, now: Time, from: SeatId, message: Message) {
        match message {
            Message::RequestVote(request) => self.on_request_vote(now, from, request),
            Message::Vote(vote) => self.on_vote(now, from, vote),
            Message::AppendEntries(append) => self.on_append_entries(now, from, append),
            Message::Appended(answer) => self.on_appended(now, from, answer),
            Message::TimeoutNow { term } => self.on_timeout_now(now, term),
        }
    }

    /// Does what is due. Extra or early calls do no harm.
    pub fn on_time(&mut self, now: Time) {
        if now < self.due {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.beat(now),
            // Its last vote is still on its way to the disk. Another election would only queue behind it.
            Role::Follower | Role::Candidate(_) if self.is_voting() => self.wait_for_leader(now),
            Role::Follower | Role::Candidate(_) if self.may_run() => {
                self.begin_election(now, Stage::Trial);
            }
            Role::Follower | Role::Candidate(_) => self.follow(now),
        }
    }

    /// The time of the next call of [`Self::on_time`].
    #[must_use]
    pub const fn next_wake(&self) -> Time {
        self.due
    }

    /// The disk has the state that [`Self::state`] returned earlier.
    pub fn on_durable(&mut self, now: Time, saved: Saved) {
        let was_voting = self.is_voting();
        self.durable.term = self.durable.term.max(saved.term);
        if was_voting && !self.is_voting() && self.backoff.note_durable(now) {
            self.wait_for_leader(now);
        }
        // An entry that was replaced meanwhile counts for nothing.
        if self.log.has(saved.last) && saved.last.index > self.durable.last.index {
            self.durable.last = saved.last;
        }
        self.count_votes(now);
        self.advance_commit_index(now);
    }

    /// The state that the caller is about to save. It comes back with [`Self::on_durable`].
    #[must_use]
    pub fn state(&self) -> Saved {
        Saved { term: self.current_term, last: self.log.last() }
    }

    /// `currentTerm` and `votedFor`, if the caller has to save them.
    pub fn take_unsaved_vote(&mut self) -> Option<(Term, Option<SeatId>)> {
        if core::mem::replace(&mut self.is_vote_saved, true) {
            return None;
        }
        let vote = if self.bugs.has(PlantedBug::ForgetVote) { None } else { self.voted_for };
        Some((self.current_term, vote))
    }

    /// The changes of the log that the caller has to save.
    pub fn take_unsaved_entries(&mut self) -> Option<Unsaved> {
        self.log.take_unsaved()
    }

    /// The messages to send, in their order.
    pub fn take_messages(&mut self) -> Vec<Outgoing> {
        core::mem::take(&mut self.outbox)
    }

    /// Notes if the disk is [`Disk::Free`] or [`Disk::Full`].
    pub const fn set_room(&mut self, has_room: bool) {
        self.disk = if has_room { Disk::Free } else { Disk::Full };
    }

    /// Notes which entries the disk has free space for.
    pub const fn set_disk(&mut self, disk: Disk) {
        self.disk = disk;
    }

    /// True if the leader commits entries without this follower, because its disk is or was full.
    #[must_use]
    pub fn is_left_behind(&self, now: Time) -> bool {
        let has_lasted = |since| now.since(since) >= HEARTBEAT_INTERVAL * 2;
        !self.is_leader() && self.hears_leader(now) && self.left_behind_since.is_some_and(has_lasted)
    }

    /// True if the disk has free space for an entry.
    fn takes(&self, content: &Payload) -> bool {
        self.disk != Disk::Exhausted || !matches!(content, Payload::Command(_))
    }

    /// Drops entries that the caller has applied and every seat has.
    pub fn drop_upto(&mut self, upto: Index) {
        self.log.drop_upto(upto.min(self.commit_index));
    }

    /// Goes on from a snapshot. Entries after it stay if the log agrees with it: this seat may
    /// have acknowledged them.
    pub fn restore(&mut self, last: Point, seats: Seats) {
        if self.log.term(last.index) == Some(last.term) {
            self.log.drop_upto(last.index);
        } else {
            self.log = Log::new(last, seats, Vec::new());
            // The caller reports it once more when the disk has it.
            self.durable.last = Point::default();
        }
        self.commit_index = self.commit_index.max(last.index);
    }

    /// Goes on alone, with every entry of its log: an operator has given up the other seats. Each entry counts as committed
    /// once this seat leads, also those that the others never had.
    pub fn go_on_alone(&mut self, now: Time, node: NodeId) {
        // A salvage may have lost the row of the term.
        self.enter(now, Term(self.current_term.max(self.log.last().term).0 + 1));
        let seats = Seats::first([(self.seat, node)]);
        self.log.push(Entry { term: self.current_term, content: Payload::Seats(seats) });
    }

    /// This seat.
    #[must_use]
    pub const fn seat(&self) -> SeatId {
        self.seat
    }

    /// `currentTerm`.
    #[must_use]
    pub const fn current_term(&self) -> Term {
        self.current_term
    }

    /// `commitIndex`.
    #[must_use]
    pub const fn commit_index(&self) -> Index {
        self.commit_index
    }

    /// The log.
    #[must_use]
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// The leader of the current term, if it is known.
    #[must_use]
    pub const fn leader(&self) -> Option<SeatId> {
        self.leader
    }

    /// The leader, if it was heard a short time ago.
    #[must_use]
    pub fn heard_leader(&self, now: Time) -> Option<SeatId> {
        self.leader.filter(|_| self.hears_leader(now))
    }

    /// True if this seat leads.
    #[must_use]
    pub const fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// True if a leader wanted to replace a committed entry. Nothing can be done in the name of this seat then.
    #[must_use]
    pub const fn is_torn(&self) -> bool {
        self.is_torn
    }

    fn send(&mut self, to: SeatId, message: Message, after_disk: bool) {
        self.outbox.push(Outgoing { to, message, after_disk });
    }

    /// All servers: a greater term makes a follower (figure 2).
    fn enter(&mut self, now: Time, term: Term) {
        self.current_term = term;
        self.voted_for = None;
        self.is_vote_saved = false;
        self.backoff.note_term(now);
        self.follow(now);
    }

    fn follow(&mut self, now: Time) {
        self.role = Role::Follower;
        self.leader = None;
        self.wait_for_leader(now);
    }

    fn wait_for_leader(&mut self, now: Time) {
        let timeout = self.election_timeout();
        let spread = u64::try_from(timeout.as_nanos()).expect("a short duration");
        self.due = now + timeout + Duration::from_nanos(self.rng.below(spread));
    }

    /// True if this seat may want to lead. One that was voted out may be the only one with the entry that says so, and is
    /// needed until that is committed (Ongaro's thesis, 4.2.2).
    fn may_run(&self) -> bool {
        self.log.seats_from(self.commit_index).any(|seats| seats.may_vote(self.seat))
    }

    /// True if this seat leads, or has heard a leader a short time ago.
    fn hears_leader(&self, now: Time) -> bool {
        self.is_leader() || self.leader.is_some() && self.heard_at.is_some_and(|at| now.since(at) < ELECTION_TIMEOUT)
    }

    /// Receiver implementation of `AppendEntries` (figure 2).
    fn on_append_entries(&mut self, now: Time, from: SeatId, append: AppendEntries) {
        let AppendEntries { term, previous, entries, leader_commit, everywhere, round } = append;
        // 1. Reply false if term < currentTerm.
        if term < self.current_term {
            // The sender may lead again in this term: it must not take the question of an earlier one for its own.
            let matched = Err(self.log.last().index.next());
            let refusal = Appended { term: self.current_term, matched, round: 0, has_room: true };
            return self.send(from, Message::Appended(refusal), true);
        }
        if term > self.current_term {
            self.enter(now, term);
        }
        self.role = Role::Follower;
        (self.leader, self.heard_at) = (Some(from), Some(now));
        self.backoff = Backoff::default();
        self.wait_for_leader(now);
        let has_room = self.disk == Disk::Free;
        self.left_behind_since = self.left_behind_since.or_else(|| (!has_room).then_some(now));
        let answer = |matched| Message::Appended(Appended { term, matched, round, has_room });
        // 2. Reply false if the log has no entry at prevLogIndex whose term is prevLogTerm.
        if !self.log.has(previous) {
            if previous.index <= self.commit_index {
                self.is_torn = true;
                return;
            }
            let next = self.place_of_difference(previous);
            return self.send(from, answer(Err(next)), false);
        }
        // 3. and 4. Delete entries that conflict with new ones, and append those that are not there.
        let mut last = previous.index;
        let mut is_new = false;
        // Without its no-op a leader serves no read, so even an exhausted disk takes the entries before that.
        let no_op = entries.iter().position(|entry| entry.term == term && entry.content == Payload::Empty);
        for (place, entry) in entries.into_iter().enumerate() {
            let index = last.next();
            if !self.log.has(Point { term: entry.term, index }) {
                let fits = Some(place) < no_op || self.takes(&entry.content);
                if !fits || !has_room && self.bugs.has(PlantedBug::FullDiskRejectsDeletes) {
                    break;
                }
                if index <= self.commit_index {
                    self.is_torn = true;
                    return;
                }
                if index <= self.log.last().index {
                    self.cut(index);
                }
                self.log.push(entry);
                is_new = true;
            }
            last = index;
        }
        // 5. Set commitIndex to the lesser of leaderCommit and the last new entry.
        self.commit_index = self.commit_index.max(leader_commit.min(last));
        self.everywhere = everywhere;
        self.left_behind_since.take_if(|_| leader_commit <= self.log.last().index);
        // A heartbeat is answered at once, with what the disk has by now.
        let waits = is_new && !self.bugs.has(PlantedBug::AppendBeforeDurable);
        let matched = if is_new { last } else { last.min(self.durable.last.index) };
        self.send(from, answer(Ok(matched)), waits);
    }

    fn cut(&mut self, from: Index) {
        self.log.cut(from);
        if self.durable.last.index >= from {
            let index = from.before();
            let term = self.log.term(index).expect("the entry before is here, or was the last one dropped");
            self.durable.last = Point { term, index };
        }
    }

    /// The index from which a leader should try again: the first entry of the term that differs, or the end of the log.
    fn place_of_difference(&self, previous: Point) -> Index {
        let Some(term) = self.log.term(previous.index) else { return self.log.last().index.next() };
        let mut index = previous.index;
        while index > self.commit_index.next() && self.log.term(index.before()) == Some(term) {
            index = index.before();
        }
        index
    }
}
