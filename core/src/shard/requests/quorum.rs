//! The state of one round of a request: the nodes contacted, their responses and the quorum. Counts votes and finds the
//! owners that need a fallback, but sends nothing.
//!
//! Votes are counted per owner. An owner gets one vote, never two, once it or one of its fallbacks has responded: hints
//! that two fallbacks hold for the same owner end up as a single replica.
//!
//! With R + W > N, every read quorum of owners includes one that has acknowledged the latest write (Dynamo, section
//! 4.5). A sloppy quorum gives that up for availability, by counting fallbacks too (section 4.6).

use alloc::vec::Vec;
use core::iter;
use core::time::Duration;

use super::retry::Retry;
use crate::causality::SiblingSet;
use crate::config::Replication;
use crate::error::{FallbackNode, Responders};
use crate::hash::Position;
use crate::id::{NodeId, RequestId};
use crate::layout::{Active, Rings};
use crate::limits;
use crate::node::RoutingSnapshot;
use crate::sorted::{SortedMap, SortedSet};
use crate::time::{Time, WallTime};

/// The conditions for a quorum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requirements {
    /// The number of owners that need a vote, their own or a fallback's; `None` for each layout's own R or W.
    pub(super) votes: Option<u8>,
    /// The number of owners that must respond themselves, regardless of fallbacks.
    pub(super) primaries: u8,
    pub(super) kind: RoundKind,
    /// True if fallback votes count (sloppy quorum).
    pub(super) sloppy: bool,
}

impl Requirements {
    /// Returns the number of votes needed under a layout with this replication.
    pub(super) fn votes_under(self, Replication { r, w, .. }: Replication) -> u8 {
        match (self.kind, self.votes) {
            (RoundKind::Write, None) => w.get(),
            (RoundKind::Read | RoundKind::ReadBeforeWrite, None) => r.get(),
            // A rebalancing fences only quorums of R. Fewer owners may have missed it, and every write since.
            (RoundKind::Read, Some(votes)) if !self.sloppy => votes.max(r.get()),
            (_, Some(votes)) => votes,
        }
    }
}

/// The regions in which a request needs its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::shard) enum Reach {
    /// The coordinator's region.
    Local,
    /// Every region. Such a quorum is always strict.
    AllRegions,
}

/// The kind of round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoundKind {
    /// A client's read. An empty fallback does not vote, because only owners can establish that a key is absent.
    Read,
    /// The read before a write, which finds the versions to replace. An empty fallback does vote, but
    /// [`Requirements::primaries`] owners must still respond.
    ReadBeforeWrite,
    /// A write, to be stored by the replicas.
    Write,
}

/// One request sent to all replicas of a key.
#[derive(Clone, Debug)]
pub(super) struct Round {
    /// The id of the round. Responses to earlier rounds of the same request carry a different one.
    pub(super) id: RequestId,
    pub(super) requirements: Requirements,
    /// The number of votes needed among the owners that serve reads.
    votes: u8,
    /// The owners, followed by the fallbacks in the order in which they were contacted. A read uses the owners of one
    /// layout; a write uses those of all layouts that are still read.
    members: Vec<Member>,
    /// The number of owners in `members`.
    owners: usize,
    /// The number of votes and rejections so far.
    response_count: u32,
    /// The wall-clock time against which responses are checked for expiry.
    pub(super) expiry_check_time: WallTime,
    /// True if a response lacked a value that has not expired yet.
    lacks_value: bool,
    /// The time to wait for a response before also contacting another node.
    pub(super) hedge_delay: Duration,
    /// True once the client has its reply. Later responses are used only for read repair.
    pub(super) replied: bool,
    /// The end of the wait for late responses after the quorum is met, which lets the reply list those nodes too.
    pub(super) linger_until: Option<Time>,
    /// The retry timer for unresponsive nodes.
    pub(super) retry: Retry,
}

/// A node and all its state in the round, kept together so that each response needs only one lookup by name.
#[derive(Clone, Debug)]
struct Member {
    node: NodeId,
    /// For a fallback, the index of its target owner; `None` for an owner.
    target: Option<usize>,
    /// True if a read under load contacts this owner only once the others cannot meet the quorum.
    is_reserve: bool,
    /// The time of the first request to it.
    requested_at: Option<Time>,
    state: State,
    /// True if it has reported a corrupt replica.
    is_corrupt: bool,
    /// Its response to a read, whether or not that is a vote.
    set: Option<SiblingSet>,
}

/// The outcome of the request to a member. The numbers give the order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Pending,
    Voted(u32),
    /// It returned an error, but may still vote.
    Rejected(u32),
}

impl Member {
    fn new(node: &NodeId, target: Option<usize>) -> Self {
        let node = node.clone();
        Self {
            node,
            target,
            is_reserve: false,
            requested_at: None,
            state: State::Pending,
            is_corrupt: false,
            set: None,
        }
    }

    const fn has_voted(&self) -> bool {
        matches!(self.state, State::Voted(_))
    }

    /// Returns true if it may still respond, whether contacted or in reserve.
    fn is_awaited(&self, view: KeyRouting<'_>) -> bool {
        // An empty response from a fallback is final, whereas an unsynced owner is retried.
        let was_empty = self.target.is_some() && self.set.is_some();
        self.state == State::Pending && !was_empty && !view.is_down(&self.node)
    }
}

/// The state of the quorum, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QuorumState {
    Met,
    /// The quorum can still be met.
    Pending,
    /// Too many nodes have failed.
    Missed,
}

/// The routing state against which a round is evaluated.
#[derive(Clone, Copy)]
pub(super) struct KeyRouting<'a> {
    pub(super) rings: &'a Rings,
    pub(super) position: Position,
    /// The owners that serve reads.
    pub(super) owners: &'a [NodeId],
    replication: Replication,
    reach: Reach,
    pub(super) down: &'a SortedSet<NodeId>,
    /// This node, which never counts as down.
    pub(super) me: &'a NodeId,
}

impl<'a> KeyRouting<'a> {
    pub(super) fn new(routing: &'a RoutingSnapshot, at: Position, reach: Reach) -> Self {
        let rings = &*routing.rings;
        let reading = rings.reading(at.slice());
        let owners = reading.ring.preference_list(at).primaries();
        let replication = reading.replication();
        Self { rings, position: at, owners, replication, reach, down: &routing.down, me: &routing.me }
    }

    /// Returns N, R and W of the layout that serves reads.
    pub(super) const fn replication(&self) -> Replication {
        self.replication
    }

    fn is_down(&self, node: &NodeId) -> bool {
        self.down.contains(node) && node != self.me
    }

    /// Yields the owners and the replication of each ring in which a write needs a quorum.
    fn write_owner_sets(self) -> impl DoubleEndedIterator<Item = (&'a [NodeId], Replication)> {
        let slice = self.position.slice();
        let remote = (self.reach == Reach::AllRegions).then(|| self.rings.remote_write_rings(slice));
        let local = self.rings.writing(slice).iter().map(|active| &**active);
        remote.into_iter().flatten().chain(local).map(move |active| self.owner_set(active))
    }

    /// Yields the same for the rings in which a read needs a quorum, the local one first.
    fn read_owner_sets(self) -> impl Iterator<Item = (&'a [NodeId], Replication)> {
        let remote = (self.reach == Reach::AllRegions).then(|| self.rings.remote_read_rings(self.position.slice()));
        let remote = remote.into_iter().flatten().map(move |active| self.owner_set(active));
        iter::once((self.owners, self.replication)).chain(remote)
    }

    fn owner_set(self, active: &'a Active) -> (&'a [NodeId], Replication) {
        (active.ring.preference_list(self.position).primaries(), active.replication())
    }
}

impl Round {
    pub(super) fn new(
        id: RequestId,
        requirements: Requirements,
        hedge_delay: Duration,
        retry: Retry,
        view: KeyRouting<'_>,
    ) -> Self {
        let read = view.read_owner_sets().flat_map(|(owners, _)| owners).map(|owner| Member::new(owner, None));
        let members = if requirements.kind == RoundKind::Write { write_owners(view) } else { read.collect() };
        Self {
            id,
            requirements,
            votes: requirements.votes_under(view.replication),
            owners: members.len(),
            members,
            response_count: 0,
            expiry_check_time: WallTime::default(),
            lacks_value: false,
            hedge_delay,
            replied: false,
            linger_until: None,
            retry,
        }
    }

    fn owners(&self) -> &[Member] {
        &self.members[..self.owners]
    }

    fn fallbacks(&self) -> &[Member] {
        &self.members[self.owners..]
    }

    /// Yields the fallbacks that were contacted for an owner.
    fn fallbacks_for(&self, owner: &NodeId) -> impl Iterator<Item = &Member> {
        self.fallbacks().iter().filter(move |fallback| self.target(fallback) == Some(owner))
    }

    fn target(&self, member: &Member) -> Option<&NodeId> {
        member.target.map(|index| &self.members[index].node)
    }

    fn member(&self, node: &NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.node == *node)
    }

    fn member_mut(&mut self, node: &NodeId) -> Option<&mut Member> {
        self.members.iter_mut().find(|member| member.node == *node)
    }

    fn has_voted(&self, node: &NodeId) -> bool {
        self.member(node).is_some_and(Member::has_voted)
    }

    fn has_reserve(&self) -> bool {
        self.owners().iter().any(|owner| owner.is_reserve)
    }

    /// Contacts only as many owners as the quorum needs, and keeps the rest in reserve in case one fails. Among those
    /// with the lowest handicap, picks the owners that follow this node, which spreads the load evenly.
    pub(super) fn keep_reserve(&mut self, view: KeyRouting<'_>, handicap: impl Fn(&NodeId) -> Duration) {
        let needed = self.owners_needed();
        let first = self.first_owner_index(view);
        let (before, from) = self.members[..self.owners].split_at_mut(first);
        let mut live: Vec<_> = from.iter_mut().chain(before).filter(|owner| !view.is_down(&owner.node)).collect();
        live.sort_by_key(|owner| handicap(&owner.node));
        for owner in live.into_iter().skip(needed) {
            owner.is_reserve = true;
        }
    }

    /// Returns the index of the owner to contact first: this node, if it is an owner.
    fn first_owner_index(&self, view: KeyRouting<'_>) -> usize {
        self.owners().iter().position(|owner| owner.node == *view.me).unwrap_or(0)
    }

    /// Releases the reserve if the contacted owners cannot meet the quorum or are late.
    pub(super) fn release_reserve(&mut self, view: KeyRouting<'_>, now: Time) -> Vec<NodeId> {
        if self.replied || !self.has_reserve() {
            return Vec::new();
        }
        let viable = self.owners().iter().filter(|owner| !owner.is_reserve && self.is_viable(owner, view, now));
        if viable.count() >= self.owners_needed() {
            return Vec::new();
        }
        let first = self.first_owner_index(view);
        let (before, from) = self.members[..self.owners].split_at_mut(first);
        let mut released = Vec::new();
        for owner in from.iter_mut().chain(before).filter(|owner| owner.is_reserve) {
            owner.is_reserve = false;
            released.push(owner.node.clone());
        }
        released
    }

    /// Returns true if a read can rely on an owner: it has given a usable response, or may still do so in time.
    fn is_viable(&self, owner: &Member, view: KeyRouting<'_>, now: Time) -> bool {
        if owner.has_voted() {
            // If it has dropped the value too early, only another owner can supply it.
            return !self.has_dropped(owner);
        }
        // It has responded without voting, and will not vote before it is synced.
        let is_unsynced = owner.set.is_some();
        !is_unsynced && owner.is_awaited(view) && !self.is_late(owner, now)
    }

    fn is_late(&self, member: &Member, now: Time) -> bool {
        member.requested_at.is_some_and(|at| now.since(at) >= self.hedge_delay)
    }

    /// Returns the number of owners that must respond for a read to meet its quorum without fallbacks.
    fn owners_needed(&self) -> usize {
        cap_quorum(self.votes.max(self.requirements.primaries), self.owners())
    }

    pub(super) fn is_write(&self) -> bool {
        self.requirements.kind == RoundKind::Write
    }

    /// Returns a fallback's target owner, or `None` for an owner.
    pub(super) fn target_of(&self, node: &NodeId) -> Option<&NodeId> {
        self.target(self.fallbacks().iter().find(|fallback| fallback.node == *node)?)
    }

    /// Returns true if the node is an owner or an enlisted fallback.
    pub(super) fn includes(&self, node: &NodeId) -> bool {
        self.member(node).is_some()
    }

    /// Returns the nodes that have voted, in order of arrival.
    pub(super) fn voters(&self) -> Vec<NodeId> {
        self.in_order_of_arrival(Member::has_voted)
    }

    fn in_order_of_arrival(&self, is_selected: fn(&Member) -> bool) -> Vec<NodeId> {
        let after = |last: State| {
            let later = self.members.iter().filter(|member| is_selected(member) && member.state > last);
            later.min_by_key(|member| member.state)
        };
        iter::successors(after(State::Pending), |last| after(last.state)).map(|member| member.node.clone()).collect()
    }

    /// Records the time of the first request to a node.
    pub(super) fn record_request_time(&mut self, node: &NodeId, now: Time) {
        if let Some(member) = self.member_mut(node) {
            member.requested_at.get_or_insert(now);
        }
    }

    /// Returns the time since the first request to a node.
    pub(super) fn waited_for(&self, node: &NodeId, now: Time) -> Option<Duration> {
        self.member(node)?.requested_at.map(|at| now.since(at))
    }

    /// Counts a vote. Returns true if it is the node's first.
    pub(super) fn record_vote(&mut self, from: &NodeId) -> bool {
        let vote = State::Voted(self.response_count);
        let Some(member) = self.member_mut(from) else { return false };
        if member.has_voted() {
            return false;
        }
        member.state = vote;
        self.response_count += 1;
        true
    }

    /// Records a response to a read. Returns true if it is a new vote.
    pub(super) fn record_read(&mut self, from: &NodeId, set: SiblingSet, synced: bool) -> bool {
        let precedes_write = self.requirements.kind == RoundKind::ReadBeforeWrite;
        let lacks_value = set.lacks_value(self.expiry_check_time);
        let Some(member) = self.member_mut(from) else { return false };
        let is_owner = member.target.is_none();
        let is_vote = if is_owner {
            // An unsynced owner may lack acknowledged writes. It is retried later.
            synced
        } else {
            // A fallback holds only hints, so its empty response does not show that the key is absent. A write accepts
            // that, because what its read misses stays as a sibling.
            !set.is_empty() || precedes_write
        };
        member.set = Some(set);
        self.lacks_value |= lacks_value;
        is_vote && self.record_vote(from)
    }

    /// Returns the set that a node returned for a read.
    pub(super) fn set_of(&self, node: &NodeId) -> Option<&SiblingSet> {
        self.member(node)?.set.as_ref()
    }

    /// Returns all read responses, sorted by node.
    pub(super) fn into_sets(self) -> SortedMap<NodeId, SiblingSet> {
        self.members.into_iter().filter_map(|member| Some((member.node, member.set?))).collect()
    }

    /// Returns true if all responses are votes for the same set.
    pub(super) fn is_unanimous(&self) -> bool {
        let mut responded = self.members.iter().filter(|member| member.set.is_some());
        let Some(first) = responded.next() else { return true };
        first.has_voted() && responded.all(|member| member.has_voted() && member.set == first.set)
    }

    /// Records that a node's replica is corrupt.
    pub(super) fn note_corrupt(&mut self, node: &NodeId) {
        if let Some(member) = self.member_mut(node) {
            member.is_corrupt = true;
        }
    }

    /// Returns true if every contacted node has responded or is down. An unsynced owner counts as having responded: it
    /// is retried, but may be waiting for this very key.
    pub(super) fn all_responded(&self, view: KeyRouting<'_>) -> bool {
        self.members.iter().all(|member| member.set.is_some() || !member.is_awaited(view))
    }

    /// Returns true if all owners that have responded have corrupt replicas, and all others may still respond.
    pub(super) fn finds_only_corruption(&self, view: KeyRouting<'_>) -> bool {
        let has_corruption = self.members.iter().any(|member| member.is_corrupt);
        // An owner that has been repaired since has voted, and one that is down may have an intact replica.
        let is_still_corrupt = |owner: &Member| owner.is_corrupt && !owner.has_voted();
        has_corruption && self.owners().iter().all(|owner| is_still_corrupt(owner) || owner.is_awaited(view))
    }

    /// Records that a node has rejected the request.
    pub(super) fn record_rejection(&mut self, node: &NodeId) {
        let rejection = State::Rejected(self.response_count);
        if let Some(member) = self.member_mut(node)
            && member.state == State::Pending
        {
            member.state = rejection;
            self.response_count += 1;
        }
    }

    /// Yields the contacted nodes that may still respond.
    pub(super) fn waiting(&self, view: KeyRouting<'_>) -> impl Iterator<Item = &NodeId> {
        let waiting = self.members.iter().filter(move |member| !member.is_reserve && member.is_awaited(view));
        waiting.map(|member| &member.node)
    }

    /// Returns true if no more responses are expected.
    pub(super) fn is_complete(&self, view: KeyRouting<'_>) -> bool {
        self.waiting(view).next().is_none()
    }

    /// Returns true if the owner has a vote, its own or a fallback's.
    fn is_covered(&self, owner: &NodeId) -> bool {
        self.has_voted(owner) || self.counted_fallbacks(owner).any(Member::has_voted)
    }

    /// Yields the fallbacks that may vote for an owner. A strict quorum has none, because another quorum need not
    /// include them.
    fn counted_fallbacks(&self, owner: &NodeId) -> impl Iterator<Item = &Member> {
        let fallbacks = if self.requirements.sloppy { self.fallbacks() } else { &[] };
        fallbacks.iter().filter(move |fallback| self.target(fallback) == Some(owner))
    }

    /// Returns the number of votes among the owners that serve reads, for display.
    pub(super) fn votes(&self, view: KeyRouting<'_>) -> u8 {
        to_u8(view.owners.iter().filter(|owner| self.is_covered(owner)).count())
    }

    /// Returns the number of votes needed among the owners that serve reads, for display.
    pub(super) fn votes_needed(&self, view: KeyRouting<'_>) -> u8 {
        to_u8(cap_quorum(self.votes, view.owners))
    }

    /// Returns the number of votes to name in an error: those of the layout whose quorum is furthest from being met.
    pub(super) fn votes_missed(&self, view: KeyRouting<'_>) -> u8 {
        if !self.is_write() {
            return self.votes_needed(view);
        }
        match view.write_owner_sets().rev().max_by_key(|set| self.quorum_state_among(*set, view)) {
            Some((owners, replication)) => to_u8(cap_quorum(self.requirements.votes_under(replication), owners)),
            None => self.votes_needed(view),
        }
    }

    /// Returns the state of the quorum, which is the worst among the sets of owners that it needs.
    pub(super) fn quorum_state(&self, view: KeyRouting<'_>) -> QuorumState {
        if self.is_write() {
            // During a rebalancing, other nodes may read under any of these layouts, and each must find the write.
            let states = view.write_owner_sets().map(|owners| self.quorum_state_among(owners, view));
            return states.max().unwrap_or(QuorumState::Missed);
        }
        let states = view.read_owner_sets().map(|owners| self.quorum_state_among(owners, view));
        match states.max().unwrap_or(QuorumState::Missed) {
            QuorumState::Met if self.is_absence_confirmed(view) => QuorumState::Met,
            // No other response can confirm it. An error is better than reporting a key as absent that may exist.
            QuorumState::Met if !self.has_reserve() && self.is_complete(view) => QuorumState::Missed,
            QuorumState::Met => QuorumState::Pending,
            other => other,
        }
    }

    fn quorum_state_among(
        &self,
        (primaries, replication): (&[NodeId], Replication),
        view: KeyRouting<'_>,
    ) -> QuorumState {
        // Owners that have voted themselves, and those with a vote from anyone. Both also with those that still may.
        let mut responded = 0;
        let mut may_respond = 0;
        let mut covered = 0;
        let mut may_be_covered = 0;
        for owner in primaries {
            let member = self.member(owner);
            let has_voted = member.is_some_and(Member::has_voted);
            let may_vote = match member {
                Some(member) => has_voted || member.is_awaited(view),
                None => !view.is_down(owner),
            };
            let is_covered = has_voted || self.counted_fallbacks(owner).any(Member::has_voted);
            let awaits_fallback = || self.counted_fallbacks(owner).any(|fallback| fallback.is_awaited(view));
            responded += usize::from(has_voted);
            may_respond += usize::from(may_vote);
            covered += usize::from(is_covered);
            may_be_covered += usize::from(is_covered || may_vote || awaits_fallback());
        }
        for (_, substitute) in self.substitutes(primaries, view) {
            covered += usize::from(substitute.has_voted());
            may_be_covered += usize::from(substitute.has_voted() || substitute.is_awaited(view));
        }
        let votes = cap_quorum(self.requirements.votes_under(replication), primaries);
        let owners = cap_quorum(self.requirements.primaries, primaries);
        let is_met = covered >= votes && responded >= owners;
        let is_out_of_reach = may_be_covered < votes || may_respond < owners;
        if is_met {
            QuorumState::Met
        } else if is_out_of_reach {
            QuorumState::Missed
        } else {
            QuorumState::Pending
        }
    }

    /// During rebalancing, pairs each of `primaries` that is down and has no fallback with an owner under another
    /// layout. That node stores the write itself and so cannot keep a hint; rebalancing or anti-entropy propagates the
    /// write.
    fn substitutes<'a>(
        &'a self,
        primaries: &'a [NodeId],
        view: KeyRouting<'a>,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        let has_other_owners = self.owners > primaries.len();
        // A substitute is outside this layout's read quorums, like a fallback, so only a sloppy quorum counts it.
        let owners = if self.requirements.sloppy && has_other_owners { self.owners() } else { &[] };
        let others = owners.iter().filter(|owner| !primaries.contains(&owner.node));
        let others =
            others.clone().filter(|other| other.has_voted()).chain(others.filter(move |other| other.is_awaited(view)));
        let serves = move |fallback: &Member| fallback.has_voted() || fallback.is_awaited(view);
        // An owner that has or may get a vote otherwise must not get a second one.
        let is_vacant = move |owner: &&NodeId| {
            view.is_down(owner) && !self.has_voted(owner) && !self.fallbacks_for(owner).any(serves)
        };
        others.zip(primaries.iter().filter(is_vacant)).map(|(other, owner)| (owner, other))
    }

    /// Returns false if a client's read would find no value without enough responses from owners. Only a quorum of
    /// owners can establish that a key is absent.
    fn is_absence_confirmed(&self, view: KeyRouting<'_>) -> bool {
        if self.requirements.kind != RoundKind::Read {
            return true;
        }
        // A value that a store has dropped too early looks absent, although it has not expired.
        if self.lacks_value && self.merged().lacks_value(self.expiry_check_time) {
            return self.is_dropped_everywhere(view);
        }
        let owners = view.owners.iter().filter(|owner| self.has_voted(owner)).count();
        let has_quorum_of_owners = owners >= cap_quorum(self.votes, view.owners);
        let finds_value = || self.merged().resolved(self.expiry_check_time, false).value_count() > 0;
        has_quorum_of_owners || finds_value()
    }

    /// Returns true if owners have dropped a value that is unexpired by the local clock, and no other owner can supply
    /// it: all have responded, or a majority has dropped it. Then the local clock is wrong. Until then theirs may be,
    /// and an error must never be reported as an absence.
    fn is_dropped_everywhere(&self, view: KeyRouting<'_>) -> bool {
        let members = view.owners.iter().filter_map(|owner| self.member(owner));
        let dropped = members.filter(|owner| self.has_dropped(owner)).count();
        let have_all_responded = view.owners.iter().all(|owner| self.has_voted(owner));
        let is_complete = !self.has_reserve() && self.is_complete(view);
        let has_majority_dropped = 2 * dropped > view.owners.len();
        is_complete && (have_all_responded || has_majority_dropped)
    }

    fn has_dropped(&self, member: &Member) -> bool {
        self.lacks_value && member.set.as_ref().is_some_and(|set| set.lacks_value(self.expiry_check_time))
    }

    /// Returns the owners that currently need a fallback, in preference order.
    ///
    /// A write aims for one replica per owner, so every owner that is down or rejects it needs a fallback. An owner
    /// that is merely late needs one only while the quorum is not met. A read uses fallbacks only if the owners cannot
    /// meet its quorum.
    pub(super) fn owners_needing_fallback(&self, view: KeyRouting<'_>, now: Time) -> Vec<NodeId> {
        // A strict write still leaves hints, although they are no votes. A strict read has no use for fallbacks.
        let uses_fallbacks = self.requirements.sloppy || self.is_write();
        if self.replied || !uses_fallbacks {
            return Vec::new();
        }
        let is_missing = || self.requirements.sloppy && self.quorum_state(view) != QuorumState::Met;
        let delays_quorum = |member: &Member| self.is_late(member, now) && is_missing();
        let serves = |member: &Member| member.has_voted() || (member.is_awaited(view) && !delays_quorum(member));
        if !self.is_write() {
            let owners = self.owners().iter().filter(|owner| serves(owner)).count();
            if owners >= cap_quorum(self.votes, self.owners()) || !is_missing() {
                return Vec::new();
            }
        }
        // Fallbacks come from this region's ring, so they cannot take the place of another region's owner.
        let is_local = |owner: &Member| view.reach == Reach::Local || view.rings.owns(&owner.node, view.position);
        let may_get_fallback = |owner: &Member| {
            let has_one = self.fallbacks_for(&owner.node).any(serves);
            !has_one && self.fallbacks_for(&owner.node).count() < limits::FALLBACKS_PER_OWNER_MAX
        };
        let is_vacant = |owner: &&Member| !serves(owner) && is_local(owner) && may_get_fallback(owner);
        self.owners().iter().filter(is_vacant).map(|owner| owner.node.clone()).collect()
    }

    /// Enlists the next fallbacks in the preference list that are up, have not been contacted, and do not own the key
    /// under any active layout.
    pub(super) fn assign_fallbacks(&mut self, vacancies: Vec<NodeId>, view: KeyRouting<'_>) -> Vec<FallbackNode> {
        let list = view.rings.ring().preference_list(view.position);
        // A node that held the write in two roles would count twice, but be a single replica.
        let is_free =
            |node: &&NodeId| !view.is_down(node) && !self.includes(node) && !view.rings.owns(node, view.position);
        let free = list.fallbacks().filter(is_free);
        let pair = |(target, fallback): (NodeId, &NodeId)| FallbackNode { fallback: fallback.clone(), target };
        let enlisted: Vec<FallbackNode> = vacancies.into_iter().zip(free).map(pair).collect();
        for FallbackNode { fallback, target } in &enlisted {
            let index = self.owners().iter().position(|owner| owner.node == *target).expect("a vacancy is an owner");
            self.members.push(Member::new(fallback, Some(index)));
        }
        enlisted
    }

    /// Returns the time at which the round next needs attention.
    pub(super) fn due(&self, view: KeyRouting<'_>, now: Time) -> Time {
        [self.linger_until, self.next_hedge_at(view, now)].into_iter().flatten().fold(self.retry.at, Time::min)
    }

    /// Returns the time at which the next awaited response becomes late, or `None` if that would not cause another node
    /// to be contacted.
    fn next_hedge_at(&self, view: KeyRouting<'_>, now: Time) -> Option<Time> {
        let has_others = || self.has_reserve() || self.requirements.sloppy;
        if self.replied || self.linger_until.is_some() || !has_others() {
            return None;
        }
        let request_times =
            self.members.iter().filter(|member| member.is_awaited(view)).filter_map(|member| member.requested_at);
        request_times.map(|at| at + self.hedge_delay).filter(|late_at| *late_at > now).min()
    }

    /// Returns the fallbacks that have voted, each with its target owner.
    pub(super) fn voting_fallbacks(&self) -> Vec<FallbackNode> {
        let pair = |member: &Member| {
            Some(FallbackNode { fallback: member.node.clone(), target: self.target(member)?.clone() })
        };
        self.fallbacks().iter().filter(|member| member.has_voted()).filter_map(pair).collect()
    }

    /// Returns the nodes that succeeded, those that failed, and the fallbacks used.
    pub(super) fn responders(&self, view: KeyRouting<'_>) -> Responders {
        let mut failed = self.in_order_of_arrival(|member| matches!(member.state, State::Rejected(_)));
        let down = self.owners().iter().filter(|owner| owner.state == State::Pending && view.is_down(&owner.node));
        failed.extend(down.map(|owner| owner.node.clone()));
        let mut fallbacks = self.voting_fallbacks();
        if self.is_write() {
            for (owners, replication) in view.write_owner_sets() {
                let covered = owners.iter().filter(|owner| self.is_covered(owner)).count();
                let missing = cap_quorum(self.requirements.votes_under(replication), owners).saturating_sub(covered);
                for (owner, substitute) in self.substitutes(owners, view).take(missing) {
                    if substitute.has_voted() {
                        fallbacks.push(FallbackNode { fallback: substitute.node.clone(), target: owner.clone() });
                    }
                }
            }
        }
        Responders { successful: self.voters(), failed, fallbacks }
    }

    /// Yields all read responses, whether or not they are votes.
    pub(super) fn sets(&self) -> impl Iterator<Item = &SiblingSet> + Clone {
        self.members.iter().filter_map(|member| member.set.as_ref())
    }

    /// Merges the responses that are votes. The others are excluded because an unsynced store may return a version that
    /// was superseded long ago by one that has since been garbage-collected.
    pub(super) fn merged(&self) -> SiblingSet {
        let voters = self.members.iter().filter(|member| member.has_voted());
        SiblingSet::merged(voters.filter_map(|member| member.set.as_ref()))
    }

    /// Like [`Self::merged`], without the fallbacks.
    pub(super) fn merged_by_owners(&self) -> SiblingSet {
        let voters = self.owners().iter().filter(|member| member.has_voted());
        SiblingSet::merged(voters.filter_map(|member| member.set.as_ref()))
    }
}

/// Returns the owners under all layouts that are still read, newest layout first.
fn write_owners(view: KeyRouting<'_>) -> Vec<Member> {
    let mut owners: Vec<Member> = Vec::with_capacity(view.owners.len());
    for node in view.write_owner_sets().rev().flat_map(|(owners, _)| owners) {
        if owners.iter().all(|owner| owner.node != *node) {
            owners.push(Member::new(node, None));
        }
    }
    owners
}

/// Caps the number of votes needed at the number of owners, so that a cluster of fewer than N nodes can serve.
fn cap_quorum<T>(needed: u8, primaries: &[T]) -> usize {
    usize::from(needed).min(primaries.len())
}

fn to_u8(count: usize) -> u8 {
    u8::try_from(count).expect("bounded by the replication factor")
}
