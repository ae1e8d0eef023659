//! One round of a request: the nodes that were asked, their answers, and the state of the quorum. It counts votes and
//! finds the owners that need a fallback. It sends nothing.
//!
//! Votes are counted by owner. An owner has a vote once it has answered, or a fallback that stands in for it; never
//! two. Copies that two fallbacks keep for one owner become one copy when they are delivered.

use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::retry::Retry;
use crate::causality::SiblingSet;
use crate::error::{Answers, StandIn};
use crate::hash::Position;
use crate::id::{NodeId, RequestId};
use crate::layout::Rings;
use crate::limits;
use crate::node::Picture;
use crate::sorted::SortedSet;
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
    /// The read before a write, which finds the versions that the write replaces. A fallback that holds nothing votes
    /// too: a version that no answer shows stays as a sibling.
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
    /// The owners that are asked: for a read those of one layout, for a write those of all layouts that are still read.
    owners: Vec<NodeId>,
    /// The owners that a busy node's read asks only if the others cannot meet its quorum.
    reserve: Vec<NodeId>,
    /// The fallbacks that were asked, in that order.
    stand_ins: Vec<StandIn>,
    /// The time at which each node was asked first.
    asked: Vec<(NodeId, Time)>,
    /// The answers to a read, sorted by node, with those that are no votes.
    sets: Vec<(NodeId, SiblingSet)>,
    /// The nodes whose answers are votes, in the order of arrival.
    voted: Vec<NodeId>,
    /// The nodes that answered with an error.
    refused: Vec<NodeId>,
    /// Those of them whose copy is damaged.
    damaged: Vec<NodeId>,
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
        node != self.me && self.down.contains(node)
    }

    /// True if fallbacks may stand in. While the owners of the slice change they may not, because each layout has other
    /// fallbacks.
    fn has_fallbacks(&self) -> bool {
        self.rings.is_settled(self.at.slice())
    }
}

impl Round {
    pub(super) fn new(
        name: RequestId,
        needs: Needs,
        patience: Duration,
        retry: Retry,
        rings: &Rings,
        at: Position,
    ) -> Self {
        let mut owners = Vec::new();
        if needs.question == Question::Write {
            let all =
                rings.writing(at.slice()).iter().rev().flat_map(|active| active.ring.preference_list(at).primaries());
            for node in all {
                if !owners.contains(node) {
                    owners.push(node.clone());
                }
            }
        } else {
            owners.extend_from_slice(rings.reading(at.slice()).ring.preference_list(at).primaries());
        }
        Self {
            name,
            needs,
            reserve: Vec::new(),
            stand_ins: Vec::new(),
            asked: Vec::with_capacity(owners.len()),
            sets: Vec::new(),
            voted: Vec::with_capacity(owners.len()),
            owners,
            refused: Vec::new(),
            damaged: Vec::new(),
            reading_time: WallTime::default(),
            lacks_value: false,
            patience,
            replied: false,
            linger_until: None,
            retry,
        }
    }

    /// Asks no more owners than the quorum needs, unless one of those fails. The first ones after this node are asked, so
    /// that the work is spread evenly.
    pub(super) fn keep_reserve(&mut self, view: View<'_>) {
        let needed = self.owners_needed();
        let first = self.owners.iter().position(|owner| owner == view.me).unwrap_or(0);
        let in_turn = self.owners.iter().cycle().skip(first).take(self.owners.len());
        self.reserve = in_turn.filter(|owner| !view.is_down(owner)).skip(needed).cloned().collect();
    }

    /// Takes the owners out of the reserve if those that were asked cannot meet the quorum, or are late.
    pub(super) fn call_reserve(&mut self, view: View<'_>, now: Time) -> Vec<NodeId> {
        let is_late = |owner: &NodeId| self.waited_for(owner, now).is_some_and(|for_| for_ >= self.patience);
        let is_unanswered = |owner: &NodeId| self.set_of(owner).is_none() && self.is_awaited(owner, view);
        let is_hopeful = |owner: &&NodeId| {
            let is_asked = !self.reserve.contains(owner);
            let has_answered = self.voted.contains(owner) && !self.has_dropped(owner);
            is_asked && (has_answered || is_unanswered(owner) && !is_late(owner))
        };
        if self.replied || self.owners.iter().filter(is_hopeful).count() >= self.owners_needed() {
            return Vec::new();
        }
        mem::take(&mut self.reserve)
    }

    /// The owners that must answer a read for its quorum to be met without fallbacks.
    fn owners_needed(&self) -> usize {
        at_most(self.needs.votes.max(self.needs.primaries), &self.owners)
    }

    pub(super) fn is_write(&self) -> bool {
        self.needs.question == Question::Write
    }

    pub(super) fn is_owner(&self, node: &NodeId) -> bool {
        self.owners.contains(node)
    }

    /// The owner that a fallback stands in for; `None` for an owner.
    pub(super) fn target_of(&self, node: &NodeId) -> Option<&NodeId> {
        self.stand_ins.iter().find(|pair| pair.fallback == *node).map(|pair| &pair.target)
    }

    /// True if the node is an owner, or a fallback that was asked.
    pub(super) fn includes(&self, node: &NodeId) -> bool {
        self.is_owner(node) || self.target_of(node).is_some()
    }

    pub(super) fn votes_of(&self) -> &[NodeId] {
        &self.voted
    }

    /// Notes the time at which a node is asked, if this is the first time.
    pub(super) fn note_asked(&mut self, node: &NodeId, now: Time) {
        if !self.asked.iter().any(|(asked, _)| asked == node) {
            self.asked.push((node.clone(), now));
        }
    }

    /// The time since the node was asked first.
    pub(super) fn waited_for(&self, node: &NodeId, now: Time) -> Option<Duration> {
        self.asked.iter().find(|(asked, _)| asked == node).map(|(_, at)| now.since(*at))
    }

    /// Counts a vote. True if it is the first one of this node.
    pub(super) fn count(&mut self, from: &NodeId) -> bool {
        if !self.includes(from) || self.voted.contains(from) {
            return false;
        }
        self.refused.retain(|node| node != from);
        self.voted.push(from.clone());
        true
    }

    /// Takes an answer to a read. True if it is a new vote.
    ///
    /// An owner that is not synced may lack versions: its answer is no vote, and it is asked again later. A fallback
    /// may lack versions too, so an empty answer is no vote, unless the read precedes a write.
    pub(super) fn take(&mut self, from: &NodeId, set: SiblingSet, synced: bool) -> bool {
        if !self.includes(from) {
            return false;
        }
        let tells =
            if self.is_owner(from) { synced } else { !set.is_empty() || self.needs.question == Question::ReadToWrite };
        self.lacks_value |= set.lacks_value(self.reading_time);
        match self.place_of(from) {
            Ok(index) => self.sets[index].1 = set,
            Err(index) => self.sets.insert(index, (from.clone(), set)),
        }
        tells && self.count(from)
    }

    /// The set that a node answered a read with.
    pub(super) fn set_of(&self, node: &NodeId) -> Option<&SiblingSet> {
        self.place_of(node).ok().map(|index| &self.sets[index].1)
    }

    /// All answers to a read, sorted by node.
    pub(super) fn into_sets(self) -> Vec<(NodeId, SiblingSet)> {
        self.sets
    }

    /// True if all answers are votes for the same set.
    pub(super) fn is_unanimous(&self) -> bool {
        self.sets.windows(2).all(|pair| pair[0].1 == pair[1].1)
            && self.sets.iter().all(|(node, _)| self.voted.contains(node))
    }

    fn place_of(&self, node: &NodeId) -> Result<usize, usize> {
        self.sets.binary_search_by(|(other, _)| other.cmp(node))
    }

    /// Notes that a node's copy is damaged.
    pub(super) fn note_damaged(&mut self, node: &NodeId) {
        if !self.damaged.contains(node) {
            self.damaged.push(node.clone());
        }
    }

    /// True if the copies of all owners that have answered are damaged, and all others may still answer.
    pub(super) fn finds_only_damage(&self, view: View<'_>) -> bool {
        let is_damaged = |owner: &NodeId| self.damaged.contains(owner) && !self.voted.contains(owner);
        !self.damaged.is_empty() && self.owners.iter().all(|owner| is_damaged(owner) || self.is_awaited(owner, view))
    }

    /// Notes that a node cannot answer.
    pub(super) fn refuse(&mut self, node: &NodeId) {
        if self.includes(node) && !self.voted.contains(node) && !self.refused.contains(node) {
            self.refused.push(node.clone());
        }
    }

    /// The nodes that are asked and may still answer.
    pub(super) fn waiting(&self, view: View<'_>) -> impl Iterator<Item = &NodeId> {
        let stand_ins = self.stand_ins.iter().map(|pair| &pair.fallback);
        let nodes = self.owners.iter().chain(stand_ins).filter(|node| !self.reserve.contains(node));
        nodes.filter(move |node| self.is_awaited(node, view))
    }

    /// True if no node that is asked may still answer.
    pub(super) fn is_complete(&self, view: View<'_>) -> bool {
        self.waiting(view).next().is_none()
    }

    /// True if the node may still answer, be it asked or in reserve.
    fn is_awaited(&self, node: &NodeId, view: View<'_>) -> bool {
        // A fallback that holds nothing has answered; an owner that is not synced is asked again.
        let said_nothing = !self.is_owner(node) && self.set_of(node).is_some();
        !(self.voted.contains(node) || self.refused.contains(node) || said_nothing || view.is_down(node))
    }

    /// True if the owner has a vote, its own or that of a fallback.
    fn is_covered(&self, owner: &NodeId) -> bool {
        let by_fallback = |pair: &StandIn| pair.target == *owner && self.voted.contains(&pair.fallback);
        self.voted.contains(owner) || (self.needs.sloppy && self.stand_ins.iter().any(by_fallback))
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
            let rings = view.rings.writing(view.at.slice()).iter();
            let standings =
                rings.map(|active| self.standing_among(active.ring.preference_list(view.at).primaries(), view));
            return standings.max().unwrap_or(Standing::Missed);
        }
        match self.standing_among(view.owners, view) {
            Standing::Met if self.absence_is_sure(view) => Standing::Met,
            Standing::Met if self.reserve.is_empty() && self.is_complete(view) => Standing::Missed,
            Standing::Met => Standing::Open,
            other => other,
        }
    }

    fn standing_among(&self, primaries: &[NodeId], view: View<'_>) -> Standing {
        let (votes, owners) = (at_most(self.needs.votes, primaries), at_most(self.needs.primaries, primaries));
        let count = |counts: &dyn Fn(&NodeId) -> bool| primaries.iter().filter(|owner| counts(owner)).count();
        let answered = |owner: &NodeId| self.voted.contains(owner);
        let may_answer = |owner: &NodeId| answered(owner) || self.is_awaited(owner, view);
        let may_be_covered =
            |owner: &NodeId| self.is_covered(owner) || may_answer(owner) || self.has_hopeful_stand_in(owner, view);
        if count(&|owner| self.is_covered(owner)) >= votes && count(&answered) >= owners {
            Standing::Met
        } else if count(&may_be_covered) < votes || count(&may_answer) < owners {
            Standing::Missed
        } else {
            Standing::Open
        }
    }

    fn has_hopeful_stand_in(&self, owner: &NodeId, view: View<'_>) -> bool {
        let hopeful = |pair: &StandIn| pair.target == *owner && self.is_awaited(&pair.fallback, view);
        self.needs.sloppy && self.stand_ins.iter().any(hopeful)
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
        let owners = view.owners.iter().filter(|owner| self.voted.contains(owner)).count();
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
        let dropped = view.owners.iter().filter(|owner| self.has_dropped(owner)).count();
        let have_all_answered = view.owners.iter().all(|owner| self.voted.contains(owner));
        let is_complete = self.reserve.is_empty() && self.is_complete(view);
        is_complete && (have_all_answered || 2 * dropped > view.owners.len())
    }

    fn has_dropped(&self, node: &NodeId) -> bool {
        self.lacks_value && self.set_of(node).is_some_and(|set| set.lacks_value(self.reading_time))
    }

    /// The owners that need a fallback now, in the order of the preference list.
    ///
    /// A write wants a copy for every owner, so each owner that is down or refuses needs one. An owner that is only
    /// late needs one while the quorum is missing. A read asks fallbacks only if the owners cannot meet its quorum.
    pub(super) fn vacancies(&self, view: View<'_>, now: Time) -> Vec<NodeId> {
        let counts = self.needs.sloppy || self.is_write();
        if self.replied || !counts || !view.has_fallbacks() {
            return Vec::new();
        }
        let is_missing = || self.needs.sloppy && self.standing(view) != Standing::Met;
        let is_late =
            |node: &NodeId| self.waited_for(node, now).is_some_and(|for_| for_ >= self.patience) && is_missing();
        let is_hopeful = |node: &NodeId| self.is_awaited(node, view) && !is_late(node);
        if !self.is_write() {
            let owners = self.owners.iter().filter(|owner| self.voted.contains(owner) || is_hopeful(owner)).count();
            if owners >= at_most(self.needs.votes, &self.owners) || !is_missing() {
                return Vec::new();
            }
        }
        let is_vacant = |owner: &&NodeId| {
            let mut stand_ins = self.stand_ins.iter().filter(|pair| pair.target == **owner).map(|pair| &pair.fallback);
            let has_one = stand_ins.clone().any(|node| self.voted.contains(node) || is_hopeful(node));
            !self.voted.contains(owner)
                && !is_hopeful(owner)
                && !has_one
                && stand_ins.by_ref().count() < limits::STAND_INS_PER_OWNER_MAX
        };
        self.owners.iter().filter(is_vacant).cloned().collect()
    }

    /// Takes the next fallbacks of the preference list that are not down and were not asked yet.
    pub(super) fn enlist(&mut self, vacancies: Vec<NodeId>, view: View<'_>) -> Vec<StandIn> {
        let list = view.rings.ring().preference_list(view.at);
        let free = list.fallbacks().filter(|node| !view.is_down(node) && !self.includes(node));
        let pair = |(target, fallback): (NodeId, &NodeId)| StandIn { fallback: fallback.clone(), target };
        let enlisted: Vec<StandIn> = vacancies.into_iter().zip(free).map(pair).collect();
        self.stand_ins.extend(enlisted.iter().cloned());
        enlisted
    }

    /// The time at which the round must be looked at next.
    pub(super) fn due(&self, view: View<'_>, now: Time) -> Time {
        [self.linger_until, self.next_late(view, now)].into_iter().flatten().fold(self.retry.at, Time::min)
    }

    /// The time at which the next awaited answer becomes late; `None` if no other node would be asked because of that.
    fn next_late(&self, view: View<'_>, now: Time) -> Option<Time> {
        let has_others = !self.reserve.is_empty() || self.needs.sloppy && view.has_fallbacks();
        if self.replied || self.linger_until.is_some() || !has_others {
            return None;
        }
        let awaited = self.asked.iter().filter(|(node, _)| self.is_awaited(node, view));
        awaited.map(|(_, at)| *at + self.patience).filter(|late_at| *late_at > now).min()
    }

    /// The nodes that answered, those that failed, and the fallbacks that stood in for owners.
    pub(super) fn answers(&self, view: View<'_>) -> Answers {
        let mut failed = self.refused.clone();
        let lost = |owner: &&NodeId| view.is_down(owner) && !self.voted.contains(owner) && !failed.contains(owner);
        let down: Vec<NodeId> = self.owners.iter().filter(lost).cloned().collect();
        failed.extend(down);
        let stood_in = |pair: &&StandIn| self.voted.contains(&pair.fallback);
        let stand_ins = self.stand_ins.iter().filter(stood_in).cloned().collect();
        Answers { successful: self.voted.clone(), failed, stand_ins }
    }

    /// Merges the answers that are votes. Others are left out: a store that is not synced may show a version that was
    /// superseded long ago, by one that has been collected since.
    pub(super) fn merged(&self) -> SiblingSet {
        SiblingSet::merged(self.sets.iter().filter(|(node, _)| self.voted.contains(node)).map(|(_, set)| set))
    }
}

/// The number of votes needed, at most one for each owner.
fn at_most(needed: u8, primaries: &[NodeId]) -> usize {
    usize::from(needed).min(primaries.len())
}

fn few(count: usize) -> u8 {
    u8::try_from(count).expect("no more than the cluster's copies")
}
