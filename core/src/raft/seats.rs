//! Seats: the right to vote of one store. A store that has forgotten its log or its votes loses its seat, and gets another
//! one under a new name. Two sets of voters share no majority while one becomes the other, so both decide meanwhile
//! (section 6, joint consensus).

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Index;
use crate::id::{NodeId, SeatId};
use crate::sorted::SortedMap;

/// The seats of a group, each with the node that has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seats {
    voters: SortedMap<SeatId, NodeId>,
    /// The voters before, while a change is under way. Decisions need a majority of both.
    outgoing: Option<SortedMap<SeatId, NodeId>>,
    /// Seats that get every entry and have no vote yet.
    learners: SortedMap<SeatId, NodeId>,
}

impl Seats {
    /// The first seats of a group: all of them vote.
    pub fn first(voters: impl IntoIterator<Item = (SeatId, NodeId)>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// The voters, without those that are going.
    pub fn voters(&self) -> impl Iterator<Item = (SeatId, &NodeId)> {
        self.voters.iter().map(|(seat, node)| (*seat, node))
    }

    /// The learners.
    pub fn learners(&self) -> impl Iterator<Item = (SeatId, &NodeId)> {
        self.learners.iter().map(|(seat, node)| (*seat, node))
    }

    /// Every seat, each once.
    pub fn all(&self) -> impl Iterator<Item = (SeatId, &NodeId)> {
        let is_new = |(seat, _): &(&SeatId, &NodeId)| !self.voters.contains_key(*seat);
        let outgoing = self.outgoing.iter().flatten().filter(is_new);
        let learners = self.learners.iter().filter(move |(seat, _)| !self.may_vote(**seat));
        self.voters.iter().chain(outgoing).chain(learners).map(|(seat, node)| (*seat, node))
    }

    /// The number of seats.
    #[must_use]
    pub fn len(&self) -> usize {
        self.all().count()
    }

    /// True if nobody has a seat.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// True if there is one voter, and no other member.
    #[must_use]
    pub fn is_single(&self) -> bool {
        self.voters.len() == 1 && self.outgoing.is_none() && self.learners.is_empty()
    }

    /// The node of a seat.
    #[must_use]
    pub fn node(&self, seat: SeatId) -> Option<&NodeId> {
        self.all().find(|(other, _)| *other == seat).map(|(_, node)| node)
    }

    /// The seat of a node, if it has one. Of two, the one that will stay.
    #[must_use]
    pub fn of_node(&self, node: &NodeId) -> Option<SeatId> {
        self.all().find(|(_, other)| *other == node).map(|(seat, _)| seat)
    }

    /// True if the seat's vote counts.
    #[must_use]
    pub fn may_vote(&self, seat: SeatId) -> bool {
        self.voters.contains_key(&seat) || self.outgoing.as_ref().is_some_and(|voters| voters.contains_key(&seat))
    }

    /// True if a change of the voters is under way.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        self.outgoing.is_some()
    }

    /// The sets of voters that must agree.
    fn sets(&self) -> impl Iterator<Item = &SortedMap<SeatId, NodeId>> {
        core::iter::once(&self.voters).chain(&self.outgoing)
    }

    /// True if these seats are a majority.
    pub fn decides(&self, has: impl Fn(SeatId) -> bool) -> bool {
        self.sets().all(|voters| voters.keys().filter(|seat| has(**seat)).count() > voters.len() / 2)
    }

    /// The greatest index that a majority has reached.
    pub fn agreed(&self, reached: impl Fn(SeatId) -> Index) -> Index {
        let of_majority = |voters: &SortedMap<SeatId, NodeId>| {
            let mut all: Vec<Index> = voters.keys().map(|seat| reached(*seat)).collect();
            all.sort_unstable_by(|one, other| other.cmp(one));
            all.get(voters.len() / 2).copied().unwrap_or_default()
        };
        self.sets().map(of_majority).min().unwrap_or_default()
    }

    /// These seats, with one more learner.
    #[must_use]
    pub fn with_learner(&self, seat: SeatId, node: NodeId) -> Self {
        let mut seats = self.clone();
        seats.learners.insert(seat, node);
        seats
    }

    /// These seats, without a learner.
    #[must_use]
    pub fn without_learner(&self, seat: SeatId) -> Self {
        let mut seats = self.clone();
        seats.learners.remove(&seat);
        seats
    }

    /// The first step to other voters: the old and the new ones decide together. Learners among the new ones get a vote.
    #[must_use]
    pub fn towards(&self, voters: SortedMap<SeatId, NodeId>) -> Self {
        let mut learners = self.learners.clone();
        learners.retain(|seat, _| !voters.contains_key(seat));
        Self { voters, outgoing: Some(self.voters.clone()), learners }
    }

    /// The second step: the new voters decide alone.
    #[must_use]
    pub fn settled(&self) -> Self {
        Self { outgoing: None, ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[u128]) -> SortedMap<SeatId, NodeId> {
        let node = |name: u128| NodeId::new(&alloc::format!("n{name}")).expect("a good name");
        names.iter().map(|name| (SeatId(*name), node(*name))).collect()
    }

    #[test]
    fn both_sets_of_voters_decide_while_one_becomes_the_other() {
        let before = Seats::first(set(&[1, 2, 3]));
        let during = before.towards(set(&[3, 4, 5]));
        for (votes, decides) in [
            (&[1, 2][..], [true, false, false]),
            (&[4, 5], [false, false, true]),
            (&[2, 3, 4], [true, true, true]),
            (&[1, 3, 5], [true, true, true]),
            (&[3], [false, false, false]),
        ] {
            let has = |seat: SeatId| votes.contains(&seat.0);
            let found = [before.decides(has), during.decides(has), during.settled().decides(has)];
            assert_eq!(found, decides, "{votes:?}");
        }
    }

    #[test]
    fn a_majority_has_reached_the_index_that_is_agreed() {
        let reached = |seat: SeatId| Index(u64::try_from(seat.0).expect("small") * 10);
        for (voters, agreed) in [(&[1][..], 10), (&[1, 2], 10), (&[1, 2, 3], 20), (&[1, 2, 3, 4], 20), (&[], 0)] {
            assert_eq!(Seats::first(set(voters)).agreed(reached), Index(agreed), "{voters:?}");
        }
        assert_eq!(Seats::first(set(&[1, 2, 3])).towards(set(&[4, 5, 6])).agreed(reached), Index(20));
    }
}
