//! The leader decides who has seats: it follows the layout, which says whom to prefer, and replaces nodes that stay away. A
//! node learns everything before it gets a vote.

use alloc::vec::Vec;
use core::time::Duration;

use super::Strong;
use super::seat::Seat;
use super::voters::{Member, next_voters};
use crate::id::{GroupId, NodeId, SeatId};
use crate::level::Level;
use crate::message::StrongMessage;
use crate::node::Picture;
use crate::planted::PlantedBug;
use crate::raft::{Index, Payload, Seats};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::Storage;
use crate::time::Time;

/// The time after which the seat of a dead node goes to another one.
const MOVE_AFTER: Duration = Duration::from_secs(300);
/// The interval at which a seat without a leader looks for one.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a seat is offered. A store never takes an offer twice, so one that has lost the seat needs another.
const OFFERED_FOR: Duration = Duration::from_secs(5);
/// Entries that a learner may lack when it gets a vote.
const BEHIND_MAX: u64 = 1_000;

/// The leader's notes about nodes and their seats.
#[derive(Clone, Debug, Default)]
pub(super) struct Seating {
    /// The time since which each owner is known to be dead.
    dead_since: SortedMap<NodeId, Time>,
    /// Seats whose stores have forgotten them.
    lost: SortedSet<SeatId>,
    /// The time since which the store of each new seat says that it does not have it.
    untaken_since: SortedMap<SeatId, Time>,
    /// The last time at which the leader named itself, or a seat without a leader looked for one.
    told_at: Option<Time>,
}

impl Seating {
    /// Forgets what an earlier leadership has learned about the members.
    pub(super) fn begin_term(&mut self) {
        *self = Self { dead_since: core::mem::take(&mut self.dead_since), ..Self::default() };
    }

    /// Notes that the store of a seat has it.
    pub(super) fn found(&mut self, seat: SeatId) {
        self.lost.remove(&seat);
        self.untaken_since.remove(&seat);
    }

    /// True if the store of a seat has forgotten it.
    pub(super) fn is_lost(&self, seat: SeatId) -> bool {
        self.lost.contains(&seat)
    }

    /// Notes that the store of a new seat does not have it. True if the seat has been offered for long enough.
    fn note_untaken(&mut self, now: Time, seat: SeatId) -> bool {
        now.since(*self.untaken_since.entry(seat).or_insert(now)) >= OFFERED_FOR
    }

    /// Drops the notes about seats that the group no longer has.
    fn keep_only(&mut self, seats: &Seats) {
        let exists = |id: &SeatId| seats.node(*id).is_some();
        self.lost = self.lost.iter().copied().filter(exists).collect();
        self.untaken_since.retain(|id, _| exists(id));
    }

    /// True once in each interval.
    pub(super) fn is_due(&mut self, now: Time, interval: Duration) -> bool {
        let is_due = self.told_at.is_none_or(|at| now.since(at) >= interval);
        if is_due {
            self.told_at = Some(now);
        }
        is_due
    }
}

impl Seat {
    /// The node of a seat, as the log or the applied entries name it.
    pub(super) fn node_of(&self, id: SeatId) -> Option<NodeId> {
        let seats = self.raft.log().seats();
        let sender = self.sender.iter().find(|(sender, _)| *sender == id).map(|(_, node)| node);
        seats.node(id).or_else(|| self.map.state.seats.node(id)).or(sender).cloned()
    }
}

impl<S: Storage> Strong<S> {
    /// A node does not have the seat that a message was for. Either it does not know of it yet, or its store has forgotten it.
    pub(super) fn on_no_seat(&mut self, group: GroupId, id: SeatId) {
        let leads = self.leads();
        let Some(seat) = self.seat.as_ref().filter(|seat| leads && seat.group == group) else { return };
        let has_anything = seat.raft.match_index(id).is_some_and(|index| index > Index(0));
        let seats = seat.raft.log().seats();
        self.seating.keep_only(seats);
        if has_anything || seats.may_vote(id) || self.seating.note_untaken(self.effects.now, id) {
            self.seating.lost.insert(id);
        } else {
            self.offer(id);
        }
    }

    /// Notifies a member of its removal, if that is committed. It then drops its replica, which cannot be undone.
    pub(super) fn dismisses(&mut self, node: &NodeId, group: GroupId, id: SeatId) -> bool {
        let Some(Seat { raft, .. }) = self.seat.as_ref().filter(|seat| seat.group == group && self.leads()) else {
            return false;
        };
        let is_hasty = self.start.config.has_bug(PlantedBug::RemoveBeforeCommit);
        let committed = if is_hasty { raft.log().last().index } else { raft.commit_index() };
        if raft.log().seats_from(committed).any(|seats| seats.node(id).is_some()) {
            return false;
        }
        let message = if self.level() >= Level::STRONG_BOUNDS {
            StrongMessage::Removed { group, seat: id, committed }
        } else {
            StrongMessage::Dismissed { group, seat: id }
        };
        self.send(node.clone(), message);
        true
    }

    /// A removed seat does not get the entry that removes it. So one that hears no leader asks.
    pub(super) fn look_for_leader(&mut self) {
        let now = self.effects.now;
        let Some(seat) = self.seat.as_ref().filter(|seat| seat.raft.leader().is_none()) else { return };
        let (group, id) = (seat.group, seat.raft.seat());
        if self.seating.is_due(now, SEARCH_INTERVAL) {
            if let Some(leader) = self.leader.node.clone().filter(|node| *node != self.start.node) {
                self.send(leader, StrongMessage::Seated { group, seat: id });
            }
            self.ask_who_leads();
        }
    }

    /// Tells a node of its seat. Only the store that the layout names may take it.
    fn offer(&mut self, id: SeatId) {
        let (Some(seat), Some(picture)) = (&self.seat, &self.picture) else { return };
        let Some(node) = seat.raft.log().seats().node(id).cloned() else { return };
        let Some(role) = picture.rings.layout().role(&node) else { return };
        let (group, store, since) = (seat.group, role.store, seat.raft.log().seats_since());
        self.send(node, StrongMessage::Seat { group, seat: id, store, since });
    }

    /// Takes the next step towards the seats that there should be, if there is one.
    pub(super) fn give_seats(&mut self) {
        let now = self.effects.now;
        if self.closed().is_some() {
            return;
        }
        let Some(next) = self.next_seats() else { return };
        let Some(seat) = &mut self.seat else { return };
        let known: Vec<SeatId> = seat.raft.log().seats().all().map(|(id, _)| id).collect();
        let new: Vec<SeatId> = next.all().map(|(id, _)| id).filter(|id| !known.contains(id)).collect();
        if seat.raft.propose(now, Payload::Seats(next)).is_some() {
            new.into_iter().for_each(|id| self.offer(id));
        }
    }

    /// Every node keeps this, so that a new leader need not wait anew for a dead voter.
    pub(super) fn note_the_dead(&mut self) {
        let Some(picture) = &self.picture else { return };
        let now = self.effects.now;
        self.seating.dead_since.retain(|node, _| picture.down.contains(node));
        for node in &picture.down {
            self.seating.dead_since.entry(node.clone()).or_insert(now);
        }
    }

    /// The nodes that should vote, as far as they are usable.
    fn wanted_nodes(&self, seats: &Seats, picture: &Picture) -> Vec<NodeId> {
        let (now, layout) = (self.effects.now, picture.rings.layout());
        let is_member = |node: &NodeId| seats.all().any(|(id, other)| other == node && !self.seating.is_lost(id));
        // A dead member is waited for, unless some voter has to go anyway.
        let has_surplus = seats.voters().count() > layout.voter_count();
        let is_awaited = |since: &Time| now.since(*since) < MOVE_AFTER && !has_surplus;
        let is_usable =
            |node: &NodeId| self.seating.dead_since.get(node).is_none_or(|since| is_member(node) && is_awaited(since));
        layout.preferred_seats(is_usable, is_member)
    }

    /// The members, the leader first.
    fn members(&self, seat: &Seat, picture: &Picture, wanted: &[NodeId]) -> Vec<Member> {
        let (raft, own) = (&seat.raft, seat.raft.seat());
        let (seats, last) = (raft.log().seats(), raft.log().last().index);
        let responsive: Vec<SeatId> = raft.responsive(self.effects.now).collect();
        let member = |(id, node): (SeatId, &NodeId)| {
            let (is_voter, is_lost) = (seats.may_vote(id), self.seating.is_lost(id));
            let is_up = id == own || responsive.contains(&id) && !is_lost;
            let has_caught_up = raft.match_index(id).is_some_and(|index| index.0 > 0 && index.0 + BEHIND_MAX >= last.0);
            let is_chosen = wanted.contains(node) && !is_lost && (is_voter || is_up && has_caught_up);
            Member {
                id,
                node: node.clone(),
                is_voter,
                is_owner: picture.rings.layout().is_owner(node),
                is_up,
                is_chosen,
            }
        };
        let mut members: Vec<Member> = seats.all().map(member).collect();
        members.sort_by_key(|member| member.id != own);
        members
    }

    fn next_seats(&mut self) -> Option<Seats> {
        let picture = self.picture.clone()?;
        let seat = self.seat.as_ref().filter(|seat| seat.raft.may_change_seats())?;
        let (seats, lost) = (seat.raft.log().seats(), &self.seating.lost);
        let wanted = self.wanted_nodes(seats, &picture);
        if wanted.is_empty() {
            return None;
        }
        let intact = |node: &NodeId| seats.all().find(|(id, other)| *other == node && !lost.contains(id));
        // A node that still has its vote needs no second seat.
        let has_vote = |node: &NodeId| intact(node).is_some_and(|(id, _)| seats.may_vote(id));
        let is_extra = |(id, node): &(SeatId, &NodeId)| lost.contains(id) || !wanted.contains(node) || has_vote(node);
        if let Some((id, _)) = seats.learners().find(is_extra) {
            return Some(seats.without_learner(id));
        }
        if let Some(node) = wanted.iter().find(|node| intact(node).is_none()) {
            return Some(seats.with_learner(SeatId(self.rng.u128()), node.clone()));
        }
        let members = self.members(seat, &picture, &wanted);
        let follows_live = self.start.config.has_bug(PlantedBug::VotersFollowLiveNodes);
        let target = if follows_live { wanted.len().div_ceil(2) * 2 - 1 } else { picture.rings.layout().voter_count() };
        let voters = next_voters(&members, target, wanted.len());
        if seats.voters().map(|(id, _)| id).eq(voters.keys().copied()) {
            return None;
        }
        // A change that cannot be committed would stop all writes.
        let next = seats.towards(voters);
        let can_commit = next.settled().decides(|id| members.iter().any(|member| member.id == id && member.is_up));
        can_commit.then(|| if self.start.config.has_bug(PlantedBug::ChangeAtOnce) { next.settled() } else { next })
    }
}
