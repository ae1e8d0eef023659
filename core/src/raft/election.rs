//! Leader election (section 5.2), with pre-vote.

use alloc::vec::Vec;
use core::time::Duration;

use super::{ElectionStage, Message, Raft, RaftSettings, RequestVote, RequestVoteResponse, Role, Term};
use crate::id::RaftMemberId;
use crate::planted::planted;
use crate::sorted::SortedSet;
use crate::time::Time;

/// The state of a candidate.
#[derive(Clone, Debug)]
pub(super) struct Candidacy {
    stage: ElectionStage,
    votes: SortedSet<RaftMemberId>,
}

/// The reason why a voter does not grant its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteRejection {
    /// It has a live leader, and ignores the request.
    HasLeader,
    /// The candidate's term is out of date.
    StaleTerm,
    /// The candidate's log is less up to date than its own (section 5.4.1).
    LogBehind,
    /// It has voted for this member in the same term.
    AlreadyVoted(RaftMemberId),
}

/// The number of leaderless terms before the timeout backs off. A split vote does not indicate slow disks or links.
const TERMS_BEFORE_BACKOFF: u32 = 2;
/// The maximum number of times that the election timeout doubles.
const DOUBLINGS_MAX: u32 = 4;
/// The longest fsync that the election timeout allows for.
const FSYNC_MAX: Duration = Duration::from_secs(10);

/// The backoff of the election timeout. It is reset once there is a leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    /// The number of terms since the last leader.
    terms: u32,
    /// The start of the current term.
    entered_at: Time,
    /// The time that it took to persist the term, or zero if that was fast.
    fsync: Duration,
}

impl Backoff {
    pub(super) const fn note_term(&mut self, now: Time) {
        (self.terms, self.entered_at) = (self.terms.saturating_add(1), now);
    }

    /// Records that the current term is durable. Returns true if that was slow.
    pub(super) fn note_durable(&mut self, now: Time, settings: &RaftSettings) -> bool {
        let took = now.since(self.entered_at);
        self.fsync = if took > settings.heartbeat_interval { took.min(FSYNC_MAX) } else { Duration::ZERO };
        !self.fsync.is_zero()
    }

    /// Returns the election timeout. An election takes two consecutive fsyncs: the candidate's, then the voter's.
    fn timeout(self, base: Duration) -> Duration {
        base * (1 << self.terms.saturating_sub(TERMS_BEFORE_BACKOFF).min(DOUBLINGS_MAX)) + self.fsync * 2
    }
}

impl Raft {
    /// Returns the minimum wait before the next pre-vote. A failed pre-vote changes no term, so it is retried without
    /// backoff.
    pub(super) fn election_timeout(&self) -> Duration {
        let base = self.settings.election_timeout;
        planted!(self.bugs, FixedElectionTimeout, return base);
        if self.is_pre_candidate() { base } else { self.backoff.timeout(base) }
    }

    /// Returns whether this member is in a pre-vote.
    pub const fn is_pre_candidate(&self) -> bool {
        matches!(self.role, Role::Candidate(Candidacy { stage: ElectionStage::Trial, .. }))
    }

    /// Returns whether the term of an election in progress is not yet durable.
    pub(super) fn is_persisting_term(&self) -> bool {
        planted!(self.bugs, FixedElectionTimeout, return false);
        self.backoff.terms > 0 && self.durable.term < self.current_term
    }

    /// Returns the latest term in which this member can no longer be leader. A candidate may still win its current
    /// term.
    #[must_use]
    pub(crate) const fn last_lost_term(&self) -> Term {
        match &self.role {
            Role::Leader(_)
            | Role::Candidate(Candidacy { stage: ElectionStage::Election | ElectionStage::HandOver, .. }) => {
                Term(self.current_term.0.saturating_sub(1))
            }
            Role::Follower | Role::Candidate(Candidacy { stage: ElectionStage::Trial, .. }) => self.current_term,
        }
    }

    /// Starts a pre-vote or an election.
    pub(super) fn campaign(&mut self, now: Time, stage: ElectionStage) {
        let term = Term(self.current_term.0 + 1);
        let mut votes = SortedSet::new();
        if stage == ElectionStage::Trial {
            votes.insert(self.id);
        } else {
            // Increment currentTerm and vote for self. That vote counts once it is durable.
            self.advance_term(now, term);
            self.voted_for = Some(self.id);
        }
        self.leader = None;
        self.role = Role::Candidate(Candidacy { stage, votes });
        self.reset_election_timer(now);
        let request = RequestVote { term, last: self.log.last(), stage };
        let configuration = self.log.configuration();
        let others: Vec<RaftMemberId> = configuration
            .all()
            .map(|(member_id, _)| member_id)
            .filter(|member_id| *member_id != self.id && configuration.may_vote(*member_id))
            .collect();
        for member_id in others {
            self.send(member_id, Message::RequestVote(request), stage != ElectionStage::Trial);
        }
        self.count_votes(now);
    }

    /// Returns why this member would refuse a vote request; `None` if it would grant it.
    pub(crate) fn vote_rejection(&self, now: Time, from: RaftMemberId, request: RequestVote) -> Option<VoteRejection> {
        let RequestVote { term, last, stage } = request;
        let is_new_term = term > self.current_term;
        if self.has_live_leader(now) && stage != ElectionStage::HandOver {
            Some(VoteRejection::HasLeader)
        } else if term < self.current_term || stage == ElectionStage::Trial && !is_new_term {
            Some(VoteRejection::StaleTerm)
        } else if last < self.log.last() {
            Some(VoteRejection::LogBehind)
        } else {
            self.voted_for.filter(|other| !is_new_term && *other != from).map(VoteRejection::AlreadyVoted)
        }
    }

    /// Receiver implementation of `RequestVote` (figure 2).
    pub(super) fn on_request_vote(&mut self, now: Time, from: RaftMemberId, request: RequestVote) {
        let RequestVote { term, stage, .. } = request;
        let granted = match self.vote_rejection(now, from, request) {
            Some(VoteRejection::HasLeader) => return,
            rejection => rejection.is_none(),
        };
        if stage == ElectionStage::Trial {
            let term = if granted { term } else { self.current_term };
            return self.send(from, Message::Vote(RequestVoteResponse { term, stage, granted }), false);
        }
        if term > self.current_term {
            self.advance_term(now, term);
        }
        if granted {
            if self.voted_for.replace(from).is_none() {
                self.is_vote_saved = false;
            }
            self.reset_election_timer(now);
        }
        self.send(from, Message::Vote(RequestVoteResponse { term: self.current_term, stage, granted }), true);
    }

    pub(super) fn on_request_vote_response(&mut self, now: Time, from: RaftMemberId, vote: RequestVoteResponse) {
        if !vote.granted && vote.term > self.current_term {
            return self.advance_term(now, vote.term);
        }
        let Role::Candidate(Candidacy { stage, votes }) = &mut self.role else { return };
        let term = if *stage == ElectionStage::Trial { Term(self.current_term.0 + 1) } else { self.current_term };
        if vote.granted && vote.stage == *stage && vote.term == term {
            votes.insert(from);
            self.count_votes(now);
        }
    }

    /// Advances from pre-vote to election, or from election to leader, if a quorum has granted its vote.
    pub(super) fn count_votes(&mut self, now: Time) {
        let has_own_vote = self.durable.term == self.current_term;
        let Role::Candidate(Candidacy { stage, votes }) = &mut self.role else { return };
        if has_own_vote {
            votes.insert(self.id);
        }
        if !self.log.configuration().has_quorum(|member_id| votes.contains(&member_id)) {
            return;
        }
        if *stage == ElectionStage::Trial {
            self.campaign(now, ElectionStage::Election);
        } else {
            self.become_leader(now);
        }
    }

    /// Handles `TimeoutNow`: the leader transfers leadership to this member.
    pub(super) fn on_timeout_now(&mut self, now: Time, term: Term) {
        if term == self.current_term && !self.is_leader() && self.may_campaign() {
            self.campaign(now, ElectionStage::HandOver);
        }
    }
}
