//! Collects the wanted layout changes from operators and from the other parts, and runs them through `consensus`.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::id::{NodeId, Token};
use crate::layout::{Change, ChangeError, ExclusionReason, Layout, PaxosMessage, PaxosPayload, Step};
use crate::message::NodeMessage;
use crate::node::layout_requests::{Wanted, respond};
use crate::node::{LayoutRequest, Node, departure, reconciler};
use crate::planted::planted;
use crate::storage::Storage;

impl<S: Storage> Node<S> {
    /// Handles an operator's layout request. A forced change applies immediately; others wait for the owners' decision.
    pub(super) fn on_layout_request(&mut self, token: Token, request: LayoutRequest) {
        match request {
            LayoutRequest::Changes { base, changes } => {
                self.queue_layout_request(token, Wanted::Changes { base, set: changes });
            }
            LayoutRequest::Revert => self.queue_layout_request(token, Wanted::Revert),
            LayoutRequest::Force { changes } => {
                let layout = self.check_cluster().and_then(|()| self.plan_force(&changes));
                let result = layout.map(|layout| self.follow(layout));
                respond(&mut self.context, token, result);
            }
        }
    }

    fn queue_layout_request(&mut self, token: Token, request: Wanted) {
        match self.check_cluster() {
            Ok(()) => self.consensus.request(&mut self.context, token, request),
            Err(error) => respond(&mut self.context, token, Err(error)),
        }
    }

    fn check_cluster(&self) -> Result<(), ChangeError> {
        if self.context.has_cluster() && !self.layouts.newest().is_empty() {
            Ok(())
        } else {
            Err(ChangeError::NoCluster)
        }
    }

    /// Requests the removal of this node. It leaves once it has handed off all its data.
    pub(super) fn on_leave_request(&mut self, token: Token) {
        let node = self.id().clone();
        let owns_nothing = self.context.has_cluster() && !self.layouts.newest().is_owner(&node);
        if owns_nothing && departure::is_source(self.membership.me(), self.layouts.history()) {
            // It was removed before this process started.
            self.departure.start_leaving(&mut self.context);
        }
        if self.departure.is_leaving() {
            respond(&mut self.context, token, Ok(self.layouts.id()));
        } else if owns_nothing && self.group.may_leave(&self.context) {
            respond(&mut self.context, token, Ok(self.layouts.id()));
            self.leave_now();
        } else {
            let changes = alloc::vec![Change::Remove { node, why: ExclusionReason::Removed }];
            self.on_layout_request(token, LayoutRequest::Changes { base: None, changes: changes.into() });
        }
    }

    pub(super) fn proposals_on_time(&mut self) {
        let now = self.context.now();
        if self.consensus.next_wake() > now {
            return;
        }
        if self.local_store.is_confirmed() && self.departure.must_rejoin(self.membership.me(), self.layouts.history()) {
            self.rejoin_as_new_store("the layout excluded this store while it was down");
        }
        self.reconciler.track_dead_owners(&self.context, &self.membership, self.layouts.history());
        if self.consensus.on_time(&mut self.context, self.layouts.id(), self.layouts.newest().len()) {
            self.send_to_voters();
        }
        if self.consensus.may_propose(now)
            && self.local_store.is_confirmed()
            && let Some(next) = self.requested_layout().or_else(|| self.automatic_layout())
        {
            self.consensus.propose(&mut self.context, self.layouts.newest(), next);
            self.report_cluster_version();
            self.send_to_voters();
        }
    }

    /// Returns the layout for the oldest operator request, or pings the owners that its removal check waits for.
    fn requested_layout(&mut self) -> Option<Layout> {
        let (requests, history) = (&mut self.consensus.requests, self.layouts.history());
        let next =
            requests.next_layout(&mut self.context, &self.membership, history, &self.peer_stores, &self.versions);
        if next.is_none() {
            let awaited: Vec<NodeId> = requests.awaited().cloned().collect();
            self.update_membership(|list, _, out| awaited.iter().for_each(|node| list.ping(node, out)));
        }
        next
    }

    /// Returns the layout that the other parts require, or else an undecided one, once it is this node's turn.
    fn automatic_layout(&mut self) -> Option<Layout> {
        let Self { context, membership, .. } = self;
        let (history, layout) = (self.layouts.history(), self.layouts.newest());
        let Some(stagger) = reconciler::stagger(membership, layout) else {
            let change = self.group.reopen(membership.me(), layout);
            return self.reconciler.layout_when_due(context, history, &Vec::from_iter(change).into(), Duration::ZERO);
        };
        let mut set = self.reconciler.changes(context, membership, history, &self.peer_stores);
        set.changes.extend(self.versions.raise_when_due(context, membership, history));
        set.changes.extend(self.group.next_change(context, membership, layout));
        let next = self.reconciler.layout_when_due(context, history, &set, stagger);
        next.or_else(|| self.consensus.orphaned_proposal(context, self.layouts.id(), stagger))
    }

    /// Sends the current Paxos request to every voter that has not responded. This node votes last.
    fn send_to_voters(&mut self) {
        if let Some(request) = self.consensus.send_to_acceptors(&mut self.context)
            && let Some(response) = self.vote(request)
        {
            self.on_vote(&self.id().clone(), response);
        }
    }

    pub(super) fn on_decision(&mut self, from: NodeId, decision: PaxosMessage) {
        if decision.base != self.layouts.id() {
            // One of the two nodes has missed a version.
            return self.layouts.send_digest(&mut self.context, from);
        }
        if !self.consensus.note_ballot(&mut self.context, &from, &decision.ballot) {
            return;
        }
        match decision.verdict {
            PaxosPayload::Prepare | PaxosPayload::Accept { .. } => {
                if let Some(response) = self.vote(decision) {
                    self.follow_sole_vote();
                    self.context.send(from, NodeMessage::Decision(Box::new(response)));
                }
            }
            PaxosPayload::Promise { .. } | PaxosPayload::Accepted | PaxosPayload::Outbid => {
                self.on_vote(&from, decision);
            }
        }
    }

    /// Votes on a ballot, unless this store must abstain. The vote is durable before it is sent.
    fn vote(&mut self, request: PaxosMessage) -> Option<PaxosMessage> {
        let may_vote = self.local_store.may_vote(self.membership.me(), self.layouts.newest());
        planted!(self.context.bugs(), VoteAfterLoss, may_vote = true);
        if !may_vote {
            return None;
        }
        let response = self.consensus.vote(&self.context, request)?;
        self.report_cluster_version();
        self.consensus.save_acceptor(&mut self.context);
        Some(response)
    }

    /// Adopts the layout that this node has accepted, if no other has a vote. That must be durable before the proposer
    /// learns of it, because a sole owner decides the next version alone when it restarts.
    fn follow_sole_vote(&mut self) {
        if self.layouts.newest().is_alone(self.id())
            && let Some(layout) = self.consensus.accepted(self.layouts.id())
        {
            self.follow(layout.clone());
        }
    }

    fn on_vote(&mut self, from: &NodeId, response: PaxosMessage) {
        match self.consensus.on_vote(&mut self.context, from, response) {
            Step::Wait | Step::Outbid(_) => {}
            Step::SendAccept => self.send_to_voters(),
            Step::Decided(layout) => _ = self.follow(layout),
        }
    }
}
