//! Observes the Raft members for the web UI: their timers, votes, messages and overwritten entries. It has no effect on
//! the run.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quorate_core::event::MessageKind;
use quorate_core::id::{NodeId, RaftMemberId};
use quorate_core::message::{Envelope, Message, StrongMessage};
use quorate_core::raft::{self, ElectionStage, Index, LogId, RequestVote, Term};
use quorate_core::strong::Strong;
use quorate_core::time::Time;
use quorate_core::view::{
    BallotView, CampaignView, ElectionTimerView, EntryView, OverwrittenView, RaftActivityView, RaftMemberView,
    RaftMessageContent, RaftMessageView,
};

use super::World;
use super::queue::{Flight, Item};
use crate::world::HostIndex;

/// The number of campaigns that are kept.
const CAMPAIGNS_MAX: usize = 8;
/// The number of overwritten entries that are kept.
const OVERWRITTEN_MAX: usize = 32;
/// The most messages in flight in a view.
const IN_FLIGHT_MAX: usize = 64;

/// The observations so far.
#[derive(Clone, Debug, Default)]
pub(super) struct RaftActivity {
    /// The last reset and the expiry of each member's timer.
    timers: BTreeMap<HostIndex, (Time, Time)>,
    campaigns: Vec<CampaignView>,
    /// The latest `AppendEntries` by sender, receiver and whether it is a heartbeat.
    appends: BTreeMap<(HostIndex, HostIndex, bool), RaftMessageView>,
    /// The durable state of each member when its process ended.
    pub(super) down: BTreeMap<HostIndex, RaftMemberView>,
    overwritten: Vec<OverwrittenView>,
}

impl RaftActivity {
    /// Adds a ballot. A candidate sends all requests of a campaign at the same instant.
    fn note_request(&mut self, now: Time, candidate: &NodeId, voter: &NodeId, request: RequestVote) {
        let (term, is_pre_vote) = (request.term.0, request.stage == ElectionStage::PreVote);
        let ballot = BallotView { voter: voter.clone(), decision: None, is_received: false };
        let is_same =
            |old: &CampaignView| (&old.candidate, old.term, old.is_pre_vote) == (candidate, term, is_pre_vote);
        if let Some(campaign) = self.campaigns.iter_mut().find(|old| is_same(old) && old.started_at == now) {
            return campaign.ballots.push(ballot);
        }
        // An isolated member repeats its pre-vote forever, which would displace every other campaign.
        self.campaigns.retain(|old| !is_same(old));
        if self.campaigns.len() == CAMPAIGNS_MAX {
            self.campaigns.remove(0);
        }
        let (candidate, ballots) = (candidate.clone(), alloc::vec![ballot]);
        self.campaigns.push(CampaignView { candidate, term, is_pre_vote, started_at: now, is_won: false, ballots });
    }

    /// Returns a voter's ballot in the candidate's latest campaign of this stage and, if given, this term.
    fn ballot(
        &mut self,
        candidate: &NodeId,
        voter: &NodeId,
        stage: ElectionStage,
        term: Option<Term>,
    ) -> Option<&mut BallotView> {
        let campaign = self.campaigns.iter_mut().rfind(|campaign| {
            (&campaign.candidate, campaign.is_pre_vote) == (candidate, stage == ElectionStage::PreVote)
                && term.is_none_or(|term| term.0 == campaign.term)
        })?;
        campaign.ballots.iter_mut().find(|ballot| ballot.voter == *voter)
    }
}

impl World {
    /// Observes a member after it has handled an input.
    pub(super) fn observe_raft_member(&mut self, host: HostIndex) {
        let Some(raft) = self.cluster.hosts[host].strong().and_then(Strong::raft) else { return };
        let activity = &mut self.raft_activity;
        if activity.timers.get(&host).is_none_or(|(_, due_at)| *due_at != raft.next_wake()) {
            activity.timers.insert(host, (self.cluster.now, raft.next_wake()));
        }
        if raft.is_leader() {
            let won = (self.cluster.host_name(host), raft.current_term().0, false);
            for campaign in &mut activity.campaigns {
                campaign.is_won |= (&campaign.candidate, campaign.term, campaign.is_pre_vote) == won;
            }
        }
    }

    /// Keeps the durable state of a member whose process is about to end.
    pub(super) fn observe_raft_exit(&mut self, host: HostIndex) {
        let strong = self.cluster.hosts[host].strong().filter(|_| self.recording);
        let Some(mut member) = strong.and_then(|strong| strong.member_view(None)) else { return };
        member.last = member.saved;
        member.log.retain(|entry| entry.index <= member.saved);
        member.log.iter_mut().for_each(|entry| entry.wait = None);
        self.raft_activity.down.insert(host, member);
    }

    /// Observes a message that is being sent.
    pub(super) fn observe_raft_send(&mut self, flight: &Flight, envelope: &Envelope) {
        if let Some((_, _, raft::Message::RequestVote(request))) = raft_message(envelope).filter(|_| self.recording) {
            let (candidate, voter) = (self.cluster.host_name(flight.from), self.cluster.host_name(flight.to));
            self.raft_activity.note_request(self.cluster.now, candidate, voter, *request);
        }
    }

    /// Observes a message before its receiver handles it. Returns the receiver's entries that it may overwrite.
    pub(super) fn observe_raft_arrival(&mut self, flight: &Flight, envelope: &Envelope) -> Vec<EntryView> {
        let Some((from, to, message)) = raft_message(envelope).filter(|_| self.recording) else { return Vec::new() };
        self.note_append(flight, message, None);
        let Some(strong) = self.cluster.hosts[flight.to].strong() else { return Vec::new() };
        let (sender, receiver) = (self.cluster.host_name(flight.from), self.cluster.host_name(flight.to));
        match message {
            raft::Message::RequestVote(request) => {
                if let Some(ballot) = self.raft_activity.ballot(sender, receiver, request.stage, Some(request.term))
                    && ballot.decision.is_none()
                {
                    ballot.decision = strong.vote_decision(self.cluster.now, (from, to), *request);
                }
            }
            raft::Message::Vote(vote) => {
                // A refusal carries the voter's term, not the requested one.
                let term = vote.granted.then_some(vote.term);
                if let Some(ballot) = self.raft_activity.ballot(receiver, sender, vote.stage, term) {
                    ballot.is_received = ballot.decision.is_some();
                }
            }
            raft::Message::AppendEntries(append) if !append.entries.is_empty() => {
                return strong.uncommitted_after(append.previous.index);
            }
            _ => {}
        }
        Vec::new()
    }

    /// Records which of these entries a member no longer has.
    pub(super) fn observe_raft_overwrite(&mut self, host: HostIndex, mut entries: Vec<EntryView>) {
        let Some(raft) = self.cluster.hosts[host].strong().and_then(Strong::raft) else { return };
        entries.retain(|entry| !raft.log().has(LogId { term: Term(entry.term), index: Index(entry.index) }));
        let (node, at) = (self.cluster.host_name(host), self.cluster.now);
        let overwritten = &mut self.raft_activity.overwritten;
        overwritten.extend(entries.into_iter().map(|entry| OverwrittenView { node: node.clone(), entry, at }));
        overwritten.drain(..overwritten.len().saturating_sub(OVERWRITTEN_MAX));
    }

    /// Observes the loss of a message.
    pub(super) fn observe_raft_loss(&mut self, flight: &Flight) {
        if flight.kind == MessageKind::AppendEntries
            && let Ok(envelope) = Envelope::decode(&flight.bytes)
            && let Some((_, _, message)) = raft_message(&envelope)
        {
            self.note_append(flight, message, Some(self.cluster.now));
        }
    }

    fn note_append(&mut self, flight: &Flight, message: &raft::Message, lost_at: Option<Time>) {
        if let raft::Message::AppendEntries(append) = message
            && let Some(view) = self.raft_message_view(flight, message)
        {
            let link = (flight.from, flight.to, append.entries.is_empty());
            self.raft_activity.appends.insert(link, RaftMessageView { lost_at, ..view });
        }
    }

    fn raft_message_view(&self, flight: &Flight, message: &raft::Message) -> Option<RaftMessageView> {
        let content = match message {
            raft::Message::RequestVote(_) => RaftMessageContent::RequestVote,
            raft::Message::Vote(vote) => RaftMessageContent::Vote { granted: vote.granted },
            raft::Message::AppendEntries(append) if append.entries.is_empty() => RaftMessageContent::Heartbeat,
            raft::Message::AppendEntries(append) => RaftMessageContent::Entries {
                last: append.previous.index.0 + u64::try_from(append.entries.len()).ok()?,
            },
            raft::Message::Appended(_) => RaftMessageContent::Appended,
            raft::Message::TimeoutNow { .. } => return None,
        };
        Some(RaftMessageView {
            from: self.cluster.host_name(flight.from).clone(),
            to: self.cluster.host_name(flight.to).clone(),
            content,
            sent_at: flight.sent_at,
            due_at: flight.due_at,
            lost_at: flight.lost.map(|(at, _)| at),
        })
    }

    /// Returns the observations; `None` without strong keys, or if the simulation is not recorded.
    pub(super) fn raft_activity_view(&self) -> Option<RaftActivityView> {
        let activity = (self.recording && self.cluster.setting.strong).then_some(&self.raft_activity)?;
        let timer = |(host, &(reset_at, due_at)): (&HostIndex, &(Time, Time))| {
            let raft = self.cluster.hosts[*host].strong()?.raft().filter(|raft| !raft.is_leader())?;
            let node = self.cluster.host_name(*host).clone();
            Some(ElectionTimerView { node, reset_at, due_at, is_pre_candidate: raft.is_pre_candidate() })
        };
        let in_flight = |item: &Item| match item {
            Item::Message(flight) if flight.kind.is_for_strong_keys() => {
                self.raft_message_view(flight, raft_message(&Envelope::decode(&flight.bytes).ok()?)?.2)
            }
            _ => None,
        };
        let down = activity.down.iter().filter(|(host, _)| !self.cluster.hosts[**host].is_running());
        Some(RaftActivityView {
            timers: activity.timers.iter().filter_map(timer).collect(),
            campaigns: activity.campaigns.clone(),
            in_flight: self.queue.values().filter_map(in_flight).take(IN_FLIGHT_MAX).collect(),
            appends: activity.appends.values().cloned().collect(),
            down: down.map(|(_, member)| member.clone()).collect(),
            overwritten: activity.overwritten.clone(),
        })
    }
}

/// Returns the sender, the receiver and the Raft message in an envelope.
pub(super) fn raft_message(envelope: &Envelope) -> Option<(RaftMemberId, RaftMemberId, &raft::Message)> {
    let Message::Strong(message) = &envelope.message else { return None };
    let StrongMessage::Raft { from, to, message, .. } = &**message else { return None };
    Some((*from, *to, message))
}
