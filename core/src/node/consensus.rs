//! This node's roles in deciding the next layout: Paxos proposer and acceptor. It runs one proposal at a time, and the
//! owners order competing ones. What to propose comes from `layout_requests` and `reconciler`.

use alloc::boxed::Box;
use core::time::Duration;

use super::context::Context;
use super::layout_requests::{LayoutRequests, Wanted};
use super::reconciler::BATCH_DELAY;
use super::rows;
use crate::id::{NodeId, Token};
use crate::layout::{Acceptor, Ballot, History, Layout, LayoutId, PaxosMessage, PaxosPayload, Proposal, Step};
use crate::limits;
use crate::message::NodeMessage;
use crate::planted::planted;
use crate::storage::Storage;
use crate::time::Time;

/// The retry interval for voters that have not responded.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which a proposal is abandoned and a new one started.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum and maximum backoff, in milliseconds, of a proposer that was preempted by a higher ballot.
const BACK_OFF_MS: (u64, u64) = (20, 300);

#[derive(Clone, Debug)]
struct Attempt {
    proposal: Proposal,
    retry_at: Time,
    deadline: Time,
}

/// A node's proposer and acceptor state for layout decisions.
#[derive(Clone, Debug)]
pub(super) struct Consensus {
    acceptor: Acceptor,
    /// The time at which this node last accepted a proposal, or the start of this process.
    accepted_at: Time,
    attempt: Option<Attempt>,
    /// The highest ballot round that this node has seen.
    round: u64,
    backoff_until: Time,
    pub(super) requests: LayoutRequests,
    /// The time of the next check for something to propose.
    check_at: Time,
}

impl Consensus {
    pub(super) fn new(acceptor: Acceptor, now: Time) -> Self {
        let requests = LayoutRequests::default();
        Self { acceptor, accepted_at: now, attempt: None, round: 0, backoff_until: now, requests, check_at: now }
    }

    /// Returns the layout that this node is proposing or has accepted. If both exist, returns the one with the higher
    /// cluster version.
    pub(super) fn proposed(&self) -> Option<&Layout> {
        let attempt = self.attempt.as_ref().map(|attempt| attempt.proposal.proposed_layout());
        attempt.into_iter().chain(self.acceptor.any_accepted()).max_by_key(|layout| layout.cluster_version())
    }

    /// Returns the layout that this node has accepted as the successor of `base`.
    pub(super) fn accepted(&self, base: LayoutId) -> Option<&Layout> {
        self.acceptor.accepted(base)
    }

    /// Queues an operator's request, and checks it in this step.
    pub(super) fn request(&mut self, context: &mut Context<impl Storage>, token: Token, request: Wanted) {
        if self.requests.push(context, token, request) {
            self.check_at = context.now();
        }
    }

    /// Records that a node is up. A request that was waiting for it proceeds immediately.
    pub(super) fn note_message(&mut self, from: &NodeId, now: Time) {
        if self.requests.note_message(from) {
            self.check_at = now;
        }
    }

    /// Completes the requests that a new layout satisfies, and checks for the next change in this step.
    pub(super) fn on_layout(&mut self, context: &mut Context<impl Storage>, history: &History) {
        self.check_at = context.now();
        self.requests.complete(context, history);
    }

    pub(super) fn next_wake(&self) -> Time {
        let attempt = self.attempt.as_ref().map(|attempt| attempt.retry_at.min(attempt.deadline));
        attempt.into_iter().chain(self.requests.next_timeout()).fold(self.check_at, Time::min)
    }

    /// Schedules the next check, and ends the requests and the proposal that have timed out or lost their `base`.
    /// Returns true if the proposal must be retried.
    pub(super) fn on_time(&mut self, context: &mut Context<impl Storage>, base: LayoutId, owners: usize) -> bool {
        let now = context.now();
        self.check_at = now + BATCH_DELAY + context.batch_window;
        self.requests.expire(context, owners);
        self.attempt.take_if(|attempt| attempt.deadline <= now || attempt.proposal.base() != base);
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.retry_at <= now) else { return false };
        attempt.retry_at = now + RETRY_INTERVAL + context.batch_window;
        true
    }

    pub(super) fn may_propose(&self, now: Time) -> bool {
        self.attempt.is_none() && self.backoff_until <= now
    }

    /// Returns a layout that this node accepted without learning the outcome. Its proposer may have failed, and it may
    /// already be chosen.
    pub(super) fn orphaned_proposal(
        &self,
        context: &Context<impl Storage>,
        base: LayoutId,
        stagger: Duration,
    ) -> Option<Layout> {
        self.acceptor
            .accepted(base)
            .filter(|_| self.accepted_at + attempt_timeout(context) + stagger <= context.now())
            .cloned()
    }

    /// Starts a proposal of `next` as the successor of `base`.
    pub(super) fn propose(&mut self, context: &mut Context<impl Storage>, base: &Layout, next: Layout) {
        let now = context.now();
        self.round = round_above(self.round, context.rng.u64());
        let proposal = Proposal::new(base, next, Ballot { round: self.round, node: context.me().clone() });
        let deadline = now + attempt_timeout(context) + back_off(context);
        self.attempt = Some(Attempt { proposal, retry_at: now + RETRY_INTERVAL + context.batch_window, deadline });
    }

    /// Sends the current Paxos request to the other voters that have not responded. Returns it if this node's own vote
    /// is missing too.
    pub(super) fn send_to_acceptors(&self, context: &mut Context<impl Storage>) -> Option<PaxosMessage> {
        let proposal = &self.attempt.as_ref()?.proposal;
        let (request, me) = (proposal.request(), context.me().clone());
        for node in proposal.pending_acceptors().filter(|node| **node != me) {
            context.send(node.clone(), NodeMessage::Decision(Box::new(request.clone())));
        }
        proposal.pending_acceptors().any(|node| *node == me).then_some(request)
    }

    /// Records the round of a ballot from another node. Returns false if it was rejected.
    pub(super) fn note_ballot(&mut self, context: &mut Context<impl Storage>, from: &NodeId, ballot: &Ballot) -> bool {
        if ballot.round >= limits::COUNTER_MAX {
            context.reject(from.clone(), "the ballot's round is out of range");
            return false;
        }
        self.round = self.round.max(ballot.round);
        true
    }

    /// Votes on a ballot. Call [`Self::save_acceptor`] before the response is sent.
    pub(super) fn vote(&mut self, context: &Context<impl Storage>, request: PaxosMessage) -> Option<PaxosMessage> {
        planted!(context.bugs(), TwoContents, self.acceptor = Acceptor::default());
        let response = self.acceptor.respond(request)?;
        if response.verdict == PaxosPayload::Accepted {
            self.accepted_at = context.now();
        }
        Some(response)
    }

    pub(super) fn save_acceptor(&self, context: &mut Context<impl Storage>) {
        context.persist(rows::batch(rows::ACCEPTOR, &self.acceptor));
    }

    /// Counts a vote on this node's proposal, and returns the proposal's next step.
    pub(super) fn on_vote(
        &mut self,
        context: &mut Context<impl Storage>,
        from: &NodeId,
        response: PaxosMessage,
    ) -> Step {
        let now = context.now();
        let Some(attempt) = &mut self.attempt else { return Step::Wait };
        let step = attempt.proposal.on_response(from, response);
        match step {
            Step::Wait => {}
            Step::SendAccept => attempt.retry_at = now + RETRY_INTERVAL + context.batch_window,
            Step::Outbid(round) => {
                self.round = self.round.max(round);
                self.attempt = None;
                self.backoff_until = now + back_off(context);
                self.check_at = self.check_at.min(self.backoff_until);
            }
            Step::Decided(_) => self.attempt = None,
        }
        step
    }
}

/// Returns the time for ten retries.
fn attempt_timeout(context: &Context<impl Storage>) -> Duration {
    ATTEMPT_TIMEOUT + context.batch_window * 10
}

fn back_off(context: &mut Context<impl Storage>) -> Duration {
    Duration::from_millis(context.rng.between(BACK_OFF_MS.0, BACK_OFF_MS.1))
}

/// Returns a round above all rounds seen. The lower half is random, because a ballot must never be reused: a proposer
/// that is not a voter forgets its ballots on restart, and one that lost its disk also forgets its boot count.
const fn round_above(seen: u64, random: u64) -> u64 {
    (((seen >> u32::BITS) + 1) << u32::BITS) | (random >> u32::BITS)
}
