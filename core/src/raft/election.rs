//! Leader election (section 5.2), with a trial before it.

use alloc::vec::Vec;
use core::time::Duration;

use super::{ELECTION_TIMEOUT, HEARTBEAT_INTERVAL, Message, Raft, RequestVote, Role, Stage, Term, Vote};
use crate::id::SeatId;
use crate::planted::PlantedBug;
use crate::sorted::SortedSet;
use crate::time::Time;

/// The state of a candidate.
#[derive(Clone, Debug)]
pub(super) struct Candidacy {
    stage: Stage,
    votes: SortedSet<SeatId>,
}

/// Terms without a leader that keep the usual timeout: a split vote is no sign of slow disks or links.
const QUICK_TERMS: u32 = 2;
/// The election timeout doubles at most so many times.
const DOUBLINGS_MAX: u32 = 4;
/// The longest fsync that the election timeout allows for.
const FSYNC_MAX: Duration = Duration::from_secs(10);

/// What lengthens the election timeout until there is a leader again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    /// The terms since the last leader.
    terms: u32,
    /// The beginning of the current term.
    entered_at: Time,
    /// The time that the disk took to store a term, if that was slow.
    fsync: Duration,
}

impl Backoff {
    pub(super) const fn note_term(&mut self, now: Time) {
        (self.terms, self.entered_at) = (self.terms.saturating_add(1), now);
    }

    /// The disk has the current term. Returns true if it was slow.
    pub(super) fn note_durable(&mut self, now: Time) -> bool {
        let took = now.since(self.entered_at);
        self.fsync = if took > HEARTBEAT_INTERVAL { took.min(FSYNC_MAX) } else { Duration::ZERO };
        !self.fsync.is_zero()
    }

    /// An election takes two fsyncs in a row: the candidate's, then the voter's.
    fn timeout(self) -> Duration {
        ELECTION_TIMEOUT * (1 << self.terms.saturating_sub(QUICK_TERMS).min(DOUBLINGS_MAX)) + self.fsync * 2
    }
}

impl Raft {
    /// The shortest wait before the next pre-vote. A failed pre-vote changes no term, so it is retried without backoff.
    pub(super) fn election_timeout(&self) -> Duration {
        let is_pre_vote = matches!(self.role, Role::Candidate(Candidacy { stage: Stage::Trial, .. }));
        let is_fixed = is_pre_vote || self.bugs.has(PlantedBug::FixedElectionTimeout);
        if is_fixed { ELECTION_TIMEOUT } else { self.backoff.timeout() }
    }

    /// True while the disk lacks the term of an election in progress.
    pub(super) fn is_voting(&self) -> bool {
        self.backoff.terms > 0
            && self.durable.term < self.current_term
            && !self.bugs.has(PlantedBug::FixedElectionTimeout)
    }

    /// The latest term that this seat will never lead from now on. A candidate may still win its term.
    #[must_use]
    pub const fn last_lost_term(&self) -> Term {
        match &self.role {
            Role::Leader(_) | Role::Candidate(Candidacy { stage: Stage::Election | Stage::HandOver, .. }) => {
                Term(self.current_term.0.saturating_sub(1))
            }
            Role::Follower | Role::Candidate(Candidacy { stage: Stage::Trial, .. }) => self.current_term,
        }
    }

    /// Begins an election, or a trial of one.
    pub(super) fn begin_election(&mut self, now: Time, stage: Stage) {
        let term = Term(self.current_term.0 + 1);
        let mut votes = SortedSet::new();
        if stage == Stage::Trial {
            votes.insert(self.seat);
        } else {
            // Increment currentTerm and vote for self. That vote counts once the disk has it.
            self.enter(now, term);
            self.voted_for = Some(self.seat);
        }
        self.leader = None;
        self.role = Role::Candidate(Candidacy { stage, votes });
        self.wait_for_leader(now);
        let request = RequestVote { term, last: self.log.last(), stage };
        let seats = self.log.seats();
        let others: Vec<SeatId> =
            seats.all().map(|(seat, _)| seat).filter(|seat| *seat != self.seat && seats.may_vote(*seat)).collect();
        for seat in others {
            self.send(seat, Message::RequestVote(request), stage != Stage::Trial);
        }
        self.count_votes(now);
    }

    /// Receiver implementation of `RequestVote` (figure 2).
    pub(super) fn on_request_vote(&mut self, now: Time, from: SeatId, request: RequestVote) {
        let RequestVote { term, last, stage } = request;
        if self.hears_leader(now) && stage != Stage::HandOver {
            return;
        }
        let is_up_to_date = last >= self.log.last();
        if stage == Stage::Trial {
            let granted = term > self.current_term && is_up_to_date;
            let term = if granted { term } else { self.current_term };
            return self.send(from, Message::Vote(Vote { term, stage, granted }), false);
        }
        if term > self.current_term {
            self.enter(now, term);
        }
        let is_free = self.voted_for.is_none_or(|other| other == from);
        let granted = term == self.current_term && is_free && is_up_to_date;
        if granted {
            if self.voted_for.replace(from).is_none() {
                self.is_vote_saved = false;
            }
            self.wait_for_leader(now);
        }
        self.send(from, Message::Vote(Vote { term: self.current_term, stage, granted }), true);
    }

    pub(super) fn on_vote(&mut self, now: Time, from: SeatId, vote: Vote) {
        if !vote.granted && vote.term > self.current_term {
            return self.enter(now, vote.term);
        }
        let Role::Candidate(Candidacy { stage, votes }) = &mut self.role else { return };
        let term = if *stage == Stage::Trial { Term(self.current_term.0 + 1) } else { self.current_term };
        if vote.granted && vote.stage == *stage && vote.term == term {
            votes.insert(from);
            self.count_votes(now);
        }
    }

    /// Goes on to the next stage if a majority has voted for this seat.
    pub(super) fn count_votes(&mut self, now: Time) {
        let has_own_vote = self.durable.term == self.current_term;
        let Role::Candidate(Candidacy { stage, votes }) = &mut self.role else { return };
        if has_own_vote {
            votes.insert(self.seat);
        }
        if !self.log.seats().decides(|seat| votes.contains(&seat)) {
            return;
        }
        if *stage == Stage::Trial {
            self.begin_election(now, Stage::Election);
        } else {
            self.lead(now);
        }
    }

    /// The leader asks this seat to take its place.
    pub(super) fn on_timeout_now(&mut self, now: Time, term: Term) {
        if term == self.current_term && !self.is_leader() && self.may_run() {
            self.begin_election(now, Stage::HandOver);
        }
    }
}
