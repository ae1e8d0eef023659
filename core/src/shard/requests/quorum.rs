//! One round of a request: the nodes that were asked, their answers, and the state of the quorum. It counts votes and
//! finds the owners that need a fallback. It sends nothing.
//!
//! Votes are counted by owner. An owner has a vote once it has answered, or a fallback that stands in for it; never
//! two. Copies that two fallbacks keep for one owner become one copy when they are delivered.

use alloc::vec::Vec;
use core::time::Duration;
use core::{iter, mem};

use super::retry::Retry;
use crate::causality::SiblingSet;
use crate::error::{Answers, StandIn};
use crate::hash::Position;
use crate::id::{NodeId, RequestId};
use crate::layout::Rings;
use crate::limits;
use crate::node::Picture;
use crate::sorted::{SortedMap, SortedSet};
use crate::time::{Time, WallTime};

/// The conditions for a quorum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Needs {
    /// Owners that must have a vote, their own or that of a fallback.
    pub(super) votes: u8,
    /// Owners that must have answered themselves, whatever fallbacks answer.
    pub(super) primaries: u8,
    pub(super) question: Question,
    /// True if the votes of fallbacks count.
    pub(super) sloppy: bool,
}

/// The kind of question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Question {
    /// A client's read. A fallback that holds nothing does not vote: only owners can say that a key is absent.
    Read,
    /// The read before a write, which finds the versions that the write replaces. A fallback that holds nothing fills
    /// its place; [`Needs::primaries`] says how many owners must answer all the same.
    ReadToWrite,
    /// A write, to be stored by the replicas.
    Write,
}

/// One question to all replicas of a key.
#[derive(Clone, Debug)]
pub(super) struct Round {
    /// The id of the question. Answers to earlier questions of the same request carry another one.
    pub(super) name: RequestId,
    pub(super) needs: Needs,
    /// The owners, then the fallbacks in the order in which they were asked. The owners of a read are those of one layout,
    /// those of a write of all layouts that are still read.
    members: Vec<Member>,
    /// The number of owners among them.
    owners: usize,
    /// The number of votes and refusals so far.
    answers: u32,
    /// The time of day by which answers are judged: a value whose deadline has come then is none.
    pub(super) reading_time: WallTime,
    /// True if an answer lacked a value that has not ended yet.
    lacks_value: bool,
    /// The time an answer may take before another node is asked too.
    pub(super) patience: Duration,
    /// True once the client was answered. Later answers are used for repair only.
    pub(super) replied: bool,
    /// The end of the wait for late answers after the quorum is met, so that the reply can name those nodes too.
    pub(super) linger_until: Option<Time>,
    /// The time at which silent nodes are asked again.
    pub(super) retry: Retry,
}

/// A node of a round, with everything that the round knows of it. So its name is compared once for each answer.
#[derive(Clone, Debug)]
struct Member {
    node: NodeId,
    /// The index of the owner that it stands in for; `None` for an owner.
    target: Option<usize>,
    /// True if a busy node's read asks this owner only once the others cannot meet its quorum.
    is_reserve: bool,
    /// The time at which it was asked first.
    asked_at: Option<Time>,
    state: State,
    /// True if it has reported a damaged copy.
    is_damaged: bool,
    /// Its answer to a read, be it a vote or not.
    set: Option<SiblingSet>,
}

/// The result of asking a member. The numbers are the order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Open,
    Voted(u32),
    /// It answered with an error, and may still vote.
    Refused(u32),
}

impl Member {
    fn new(node: &NodeId, target: Option<usize>) -> Self {
        let node = node.clone();
        Self { node, target, is_reserve: false, asked_at: None, state: State::Open, is_damaged: false, set: None }
    }

    const fn has_voted(&self) -> bool {
        matches!(self.state, State::Voted(_))
    }

    /// True if it may still answer, be it asked or in reserve.
    fn is_awaited(&self, view: View<'_>) -> bool {
        // A fallback that holds nothing has answered; an owner that is not synced is asked again.
        let said_nothing = self.target.is_some() && self.set.is_some();
        self.state == State::Open && !said_nothing && !view.is_down(&self.node)
    }
}

/// The state of the quorum, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    Met,
    /// The quorum can still be met.
    Open,
    /// Too many nodes have failed.
    Missed,
}

/// The routing state that a round is judged by.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) rings: &'a Rings,
    pub(super) at: Position,
    /// The owners that a read asks.
    owners: &'a [NodeId],
    pub(super) down: &'a SortedSet<NodeId>,
    /// This node, which never counts as down.
    pub(super) me: &'a NodeId,
}

impl<'a> View<'a> {
    pub(super) fn new(picture: &'a Picture, at: Position) -> Self {
        let rings = &*picture.rings;
        let owners = rings.reading(at.slice()).ring.preference_list(at).primaries();
        Self { rings, at, owners, down: &picture.down, me: &picture.me }
    }

    fn is_down(&self, node: &NodeId) -> bool {
        self.down.contains(node) && node != self.me
    }

    /// The owners under each layout that a write needs a quorum of.
    fn writing(self) -> impl DoubleEndedIterator<Item = &'a [NodeId]> {
        self.rings.writing(self.at.slice()).iter().map(move |active| active.ring.preference_list(self.at).primaries())
    }
}

impl Round {
    pub(super) fn new(name: RequestId, needs: Needs, patience: Duration, retry: Retry, view: View<'_>) -> Self {
        let read = view.owners.iter().map(|owner| Member::new(owner, None));
        let members = if needs.question == Question::Write { writers(view) } else { read.collect() };
        Self {
            name,
            needs,
            owners: members.len(),
            members,
            answers: 0,
            reading_time: WallTime::default(),
            lacks_value: false,
            patience,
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

    /// The fallbacks that were asked for an owner.
    fn stand_ins(&self, owner: &NodeId) -> impl Iterator<Item = &Member> {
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

    /// Asks no more owners than the quorum needs, unless one of those fails. The first ones after this node are asked, so
    /// that the work is spread evenly.
    pub(super) fn keep_reserve(&mut self, view: View<'_>) {
        let (needed, first) = (self.owners_needed(), self.first_in_turn(view));
        let (before, from) = self.members[..self.owners].split_at_mut(first);
        let living = from.iter_mut().chain(before).filter(|owner| !view.is_down(&owner.node));
        living.skip(needed).for_each(|owner| owner.is_reserve = true);
    }

    /// The index of the owner that is asked before all others: this node, if it is one.
    fn first_in_turn(&self, view: View<'_>) -> usize {
        self.owners().iter().position(|owner| owner.node == *view.me).unwrap_or(0)
    }

    /// Takes the owners out of the reserve if those that were asked cannot meet the quorum, or are late.
    pub(super) fn call_reserve(&mut self, view: View<'_>, now: Time) -> Vec<NodeId> {
        let is_hopeful = |owner: &&Member| {
            let has_answered = owner.has_voted() && !self.has_dropped(owner);
            let is_unanswered = || owner.set.is_none() && owner.is_awaited(view);
            !owner.is_reserve && (has_answered || is_unanswered() && !self.is_late(owner, now))
        };
        if self.replied
            || !self.has_reserve()
            || self.owners().iter().filter(is_hopeful).count() >= self.owners_needed()
        {
            return Vec::new();
        }
        let first = self.first_in_turn(view);
        let (before, from) = self.members[..self.owners].split_at_mut(first);
        let call = |owner: &mut Member| mem::take(&mut owner.is_reserve).then(|| owner.node.clone());
        from.iter_mut().chain(before).filter_map(call).collect()
    }

    fn is_late(&self, member: &Member, now: Time) -> bool {
        member.asked_at.is_some_and(|at| now.since(at) >= self.patience)
    }

    /// The owners that must answer a read for its quorum to be met without fallbacks.
    fn owners_needed(&self) -> usize {
        at_most(self.needs.votes.max(self.needs.primaries), self.owners())
    }

    pub(super) fn is_write(&self) -> bool {
        self.needs.question == Question::Write
    }

    /// The owner that a fallback stands in for; `None` for an owner.
    pub(super) fn target_of(&self, node: &NodeId) -> Option<&NodeId> {
        self.target(self.fallbacks().iter().find(|fallback| fallback.node == *node)?)
    }

    /// True if the node is an owner, or a fallback that was asked.
    pub(super) fn includes(&self, node: &NodeId) -> bool {
        self.member(node).is_some()
    }

    /// The nodes whose answers are votes, in the order of arrival.
    pub(super) fn voters(&self) -> Vec<NodeId> {
        self.in_order_of_arrival(Member::has_voted)
    }

    fn in_order_of_arrival(&self, is_meant: fn(&Member) -> bool) -> Vec<NodeId> {
        let after = |last: State| {
            let later = self.members.iter().filter(|member| is_meant(member) && member.state > last);
            later.min_by_key(|member| member.state)
        };
        iter::successors(after(State::Open), |last| after(last.state)).map(|member| member.node.clone()).collect()
    }

    /// Notes the time at which a node is asked, if this is the first time.
    pub(super) fn note_asked(&mut self, node: &NodeId, now: Time) {
        if let Some(member) = self.member_mut(node) {
            member.asked_at.get_or_insert(now);
        }
    }

    /// The time since the node was asked first.
    pub(super) fn waited_for(&self, node: &NodeId, now: Time) -> Option<Duration> {
        self.member(node)?.asked_at.map(|at| now.since(at))
    }

    /// Counts a vote. True if it is the first one of this node.
    pub(super) fn count(&mut self, from: &NodeId) -> bool {
        let vote = State::Voted(self.answers);
        let Some(member) = self.member_mut(from).filter(|member| !member.has_voted()) else { return false };
        member.state = vote;
        self.answers += 1;
        true
    }

    /// Takes an answer to a read. True if it is a new vote.
    ///
    /// An owner that is not synced may lack versions: its answer is no vote, and it is asked again later. A fallback
    /// may lack versions too, so an empty answer is no vote, unless the read precedes a write.
    pub(super) fn take(&mut self, from: &NodeId, set: SiblingSet, synced: bool) -> bool {
        let (precedes_write, lacks_value) =
            (self.needs.question == Question::ReadToWrite, set.lacks_value(self.reading_time));
        let Some(member) = self.member_mut(from) else { return false };
        let tells = if member.target.is_none() { synced } else { !set.is_empty() || precedes_write };
        member.set = Some(set);
        self.lacks_value |= lacks_value;
        tells && self.count(from)
    }

    /// The set that a node answered a read with.
    pub(super) fn set_of(&self, node: &NodeId) -> Option<&SiblingSet> {
        self.member(node)?.set.as_ref()
    }

    /// All answers to a read, sorted by node.
    pub(super) fn into_sets(self) -> SortedMap<NodeId, SiblingSet> {
        self.members.into_iter().filter_map(|member| Some((member.node, member.set?))).collect()
    }

    /// True if all answers are votes for the same set.
    pub(super) fn is_unanimous(&self) -> bool {
        let mut answered = self.members.iter().filter(|member| member.set.is_some());
        let Some(first) = answered.next() else { return true };
        first.has_voted() && answered.all(|member| member.has_voted() && member.set == first.set)
    }

    /// Notes that a node's copy is damaged.
    pub(super) fn note_damaged(&mut self, node: &NodeId) {
        if let Some(member) = self.member_mut(node) {
            member.is_damaged = true;
        }
    }

    /// True if every node that was asked has answered or is down. An owner that is not synced counts: it is asked again,
    /// but may be waiting for this very key.
    pub(super) fn has_heard_all(&self, view: View<'_>) -> bool {
        self.members.iter().all(|member| member.set.is_some() || !member.is_awaited(view))
    }

    /// True if the copies of all owners that have answered are damaged, and all others may still answer.
    pub(super) fn finds_only_damage(&self, view: View<'_>) -> bool {
        self.members.iter().any(|member| member.is_damaged)
            && self.owners().iter().all(|owner| owner.is_damaged && !owner.has_voted() || owner.is_awaited(view))
    }

    /// Notes that a node cannot answer.
    pub(super) fn refuse(&mut self, node: &NodeId) {
        let refusal = State::Refused(self.answers);
        if let Some(member) = self.member_mut(node).filter(|member| member.state == State::Open) {
            member.state = refusal;
            self.answers += 1;
        }
    }

    /// The nodes that are asked and may still answer.
    pub(super) fn waiting(&self, view: View<'_>) -> impl Iterator<Item = &NodeId> {
        let waiting = self.members.iter().filter(move |member| !member.is_reserve && member.is_awaited(view));
        waiting.map(|member| &member.node)
    }

    /// True if no node that is asked may still answer.
    pub(super) fn is_complete(&self, view: View<'_>) -> bool {
        self.waiting(view).next().is_none()
    }

    /// True if the owner has a vote, its own or that of a fallback.
    fn is_covered(&self, owner: &NodeId) -> bool {
        self.has_voted(owner) || self.needs.sloppy && self.stand_ins(owner).any(Member::has_voted)
    }

    /// The number of votes among the owners that a read asks, for display.
    pub(super) fn votes(&self, view: View<'_>) -> u8 {
        few(view.owners.iter().filter(|owner| self.is_covered(owner)).count())
    }

    /// The number of votes needed among the owners that a read asks, for display.
    pub(super) fn needed(&self, view: View<'_>) -> u8 {
        few(at_most(self.needs.votes, view.owners))
    }

    /// The state of the quorum. A write needs one under every layout that is still read.
    pub(super) fn standing(&self, view: View<'_>) -> Standing {
        if self.is_write() {
            let standings = view.writing().map(|owners| self.standing_among(owners, view));
            return standings.max().unwrap_or(Standing::Missed);
        }
        match self.standing_among(view.owners, view) {
            Standing::Met if self.absence_is_sure(view) => Standing::Met,
            Standing::Met if !self.has_reserve() && self.is_complete(view) => Standing::Missed,
            Standing::Met => Standing::Open,
            other => other,
        }
    }

    fn standing_among(&self, primaries: &[NodeId], view: View<'_>) -> Standing {
        let (mut answered, mut may_answer, mut covered, mut may_be_covered) = (0, 0, 0, 0);
        for owner in primaries {
            let member = self.member(owner);
            let has_voted = member.is_some_and(Member::has_voted);
            let may_vote = has_voted || member.map_or_else(|| !view.is_down(owner), |member| member.is_awaited(view));
            let stand_ins = || self.stand_ins(owner).filter(|_| self.needs.sloppy);
            let is_covered = has_voted || stand_ins().any(Member::has_voted);
            answered += usize::from(has_voted);
            may_answer += usize::from(may_vote);
            covered += usize::from(is_covered);
            may_be_covered += usize::from(is_covered || may_vote || stand_ins().any(|member| member.is_awaited(view)));
        }
        for (_, substitute) in self.substitutes(primaries, view) {
            covered += usize::from(substitute.has_voted());
            may_be_covered += usize::from(substitute.has_voted() || substitute.is_awaited(view));
        }
        let (votes, owners) = (at_most(self.needs.votes, primaries), at_most(self.needs.primaries, primaries));
        if covered >= votes && answered >= owners {
            Standing::Met
        } else if may_be_covered < votes || may_answer < owners {
            Standing::Missed
        } else {
            Standing::Open
        }
    }

    /// During a rebalancing, pairs each of these owners that is down and has no fallback with an owner under another
    /// layout. That node cannot keep a hint, for it stores the write itself; rebalancing or anti-entropy passes it on.
    fn substitutes<'a>(
        &'a self,
        primaries: &'a [NodeId],
        view: View<'a>,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        let owners = if self.needs.sloppy && self.owners > primaries.len() { self.owners() } else { &[] };
        let others = owners.iter().filter(|owner| !primaries.contains(&owner.node));
        let others =
            others.clone().filter(|other| other.has_voted()).chain(others.filter(move |other| other.is_awaited(view)));
        let serves = move |fallback: &Member| fallback.has_voted() || fallback.is_awaited(view);
        let is_vacant =
            move |owner: &&NodeId| view.is_down(owner) && !self.has_voted(owner) && !self.stand_ins(owner).any(serves);
        others.zip(primaries.iter().filter(is_vacant)).map(|(other, owner)| (owner, other))
    }

    /// True unless a client's read would find no value with too few answers of owners. Only a quorum of owners can say
    /// that a key is absent.
    fn absence_is_sure(&self, view: View<'_>) -> bool {
        if self.needs.question != Question::Read {
            return true;
        }
        if self.lacks_value && self.merged().lacks_value(self.reading_time) {
            return self.is_dropped_everywhere(view);
        }
        let owners = view.owners.iter().filter(|owner| self.has_voted(owner)).count();
        owners >= at_most(self.needs.votes, view.owners) || {
            let mut merged = self.merged();
            merged.end(self.reading_time);
            !merged.values().is_empty()
        }
    }

    /// True if owners have dropped a value that has not ended by this node's clock, and no other one can show it: all have
    /// answered, or most have dropped it. Then this clock is wrong. Until then theirs may be, and an error is never an
    /// absence.
    fn is_dropped_everywhere(&self, view: View<'_>) -> bool {
        let members = view.owners.iter().filter_map(|owner| self.member(owner));
        let dropped = members.filter(|owner| self.has_dropped(owner)).count();
        let have_all_answered = view.owners.iter().all(|owner| self.has_voted(owner));
        let is_complete = !self.has_reserve() && self.is_complete(view);
        is_complete && (have_all_answered || 2 * dropped > view.owners.len())
    }

    fn has_dropped(&self, member: &Member) -> bool {
        self.lacks_value && member.set.as_ref().is_some_and(|set| set.lacks_value(self.reading_time))
    }

    /// The owners that need a fallback now, in the order of the preference list.
    ///
    /// A write wants a copy for every owner, so each owner that is down or refuses needs one. An owner that is only
    /// late needs one while the quorum is missing. A read asks fallbacks only if the owners cannot meet its quorum.
    pub(super) fn vacancies(&self, view: View<'_>, now: Time) -> Vec<NodeId> {
        let counts = self.needs.sloppy || self.is_write();
        if self.replied || !counts {
            return Vec::new();
        }
        let is_missing = || self.needs.sloppy && self.standing(view) != Standing::Met;
        let serves = |member: &Member| {
            member.has_voted() || member.is_awaited(view) && !(self.is_late(member, now) && is_missing())
        };
        if !self.is_write() {
            let owners = self.owners().iter().filter(|owner| serves(owner)).count();
            if owners >= at_most(self.needs.votes, self.owners()) || !is_missing() {
                return Vec::new();
            }
        }
        let is_vacant = |owner: &&Member| {
            !serves(owner)
                && !self.stand_ins(&owner.node).any(serves)
                && self.stand_ins(&owner.node).count() < limits::STAND_INS_PER_OWNER_MAX
        };
        self.owners().iter().filter(is_vacant).map(|owner| owner.node.clone()).collect()
    }

    /// Takes the next fallbacks of the preference list that are not down, were not asked yet, and own the key under no
    /// active layout.
    pub(super) fn enlist(&mut self, vacancies: Vec<NodeId>, view: View<'_>) -> Vec<StandIn> {
        let list = view.rings.ring().preference_list(view.at);
        let is_free = |node: &&NodeId| !view.is_down(node) && !self.includes(node) && !view.rings.owns(node, view.at);
        let free = list.fallbacks().filter(is_free);
        let pair = |(target, fallback): (NodeId, &NodeId)| StandIn { fallback: fallback.clone(), target };
        let enlisted: Vec<StandIn> = vacancies.into_iter().zip(free).map(pair).collect();
        for StandIn { fallback, target } in &enlisted {
            let index = self.owners().iter().position(|owner| owner.node == *target).expect("a vacancy is an owner");
            self.members.push(Member::new(fallback, Some(index)));
        }
        enlisted
    }

    /// The time at which the round must be looked at next.
    pub(super) fn due(&self, view: View<'_>, now: Time) -> Time {
        [self.linger_until, self.next_late(view, now)].into_iter().flatten().fold(self.retry.at, Time::min)
    }

    /// The time at which the next awaited answer becomes late; `None` if no other node would be asked because of that.
    fn next_late(&self, view: View<'_>, now: Time) -> Option<Time> {
        let has_others = || self.has_reserve() || self.needs.sloppy;
        if self.replied || self.linger_until.is_some() || !has_others() {
            return None;
        }
        let asked = self.members.iter().filter(|member| member.is_awaited(view)).filter_map(|member| member.asked_at);
        asked.map(|at| at + self.patience).filter(|late_at| *late_at > now).min()
    }

    /// The fallbacks that have voted, each with its owner.
    pub(super) fn voting_stand_ins(&self) -> Vec<StandIn> {
        let pair =
            |member: &Member| Some(StandIn { fallback: member.node.clone(), target: self.target(member)?.clone() });
        self.fallbacks().iter().filter(|member| member.has_voted()).filter_map(pair).collect()
    }

    /// The nodes that answered, those that failed, and the fallbacks that stood in for owners.
    pub(super) fn answers(&self, view: View<'_>) -> Answers {
        let mut failed = self.in_order_of_arrival(|member| matches!(member.state, State::Refused(_)));
        let down = self.owners().iter().filter(|owner| owner.state == State::Open && view.is_down(&owner.node));
        failed.extend(down.map(|owner| owner.node.clone()));
        let mut stand_ins = self.voting_stand_ins();
        for owners in view.writing().filter(|_| self.is_write()) {
            let covered = owners.iter().filter(|owner| self.is_covered(owner)).count();
            let needed = self.substitutes(owners, view).take(at_most(self.needs.votes, owners).saturating_sub(covered));
            let voted = needed.filter(|(_, substitute)| substitute.has_voted());
            stand_ins.extend(voted.map(|(owner, by)| StandIn { fallback: by.node.clone(), target: owner.clone() }));
        }
        Answers { successful: self.voters(), failed, stand_ins }
    }

    /// All answers to a read, votes or not.
    pub(super) fn sets(&self) -> impl Iterator<Item = &SiblingSet> + Clone {
        self.members.iter().filter_map(|member| member.set.as_ref())
    }

    /// Merges the answers that are votes. Others are left out: a store that is not synced may show a version that was
    /// superseded long ago, by one that has been collected since.
    pub(super) fn merged(&self) -> SiblingSet {
        let voters = self.members.iter().filter(|member| member.has_voted());
        SiblingSet::merged(voters.filter_map(|member| member.set.as_ref()))
    }
}

/// The owners under all layouts that are still read, those of the newest one first.
fn writers(view: View<'_>) -> Vec<Member> {
    let mut owners: Vec<Member> = Vec::with_capacity(view.owners.len());
    for node in view.writing().rev().flatten() {
        if owners.iter().all(|owner| owner.node != *node) {
            owners.push(Member::new(node, None));
        }
    }
    owners
}

/// The number of votes needed, at most one for each owner.
fn at_most<T>(needed: u8, primaries: &[T]) -> usize {
    usize::from(needed).min(primaries.len())
}

fn few(count: usize) -> u8 {
    u8::try_from(count).expect("no more than the cluster's copies")
}
