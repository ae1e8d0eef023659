//! Read-only introspection of a Raft member, for status views.

use alloc::vec::Vec;

use super::{Index, Raft, Role};
use crate::id::SeatId;

impl Raft {
    /// Returns whether this member has every entry that was committed when it first heard from a leader.
    pub(crate) fn has_caught_up(&self) -> bool {
        let stored = self.commit_index.min(self.durable.last.index);
        self.is_leader() || self.first_leader_commit.is_some_and(|index| stored >= index)
    }

    /// Returns whether this member is a candidate or pre-candidate.
    #[must_use]
    pub const fn is_candidate(&self) -> bool {
        matches!(self.role, Role::Candidate(_))
    }

    /// Returns `votedFor`.
    #[must_use]
    pub const fn voted_for(&self) -> Option<SeatId> {
        self.voted_for
    }

    /// Returns the last entry that is known to be durable.
    #[must_use]
    pub const fn last_saved(&self) -> Index {
        self.durable.last.index
    }

    /// Returns how many more voters must persist an entry for it to commit, and the voters that are not known to have
    /// done so. Returns `None` if this member is not the leader.
    #[must_use]
    pub fn missing_votes(&self, index: Index) -> Option<(usize, Vec<SeatId>)> {
        if !self.is_leader() {
            return None;
        }
        let seats = self.log.seats();
        let has = |seat| self.match_index(seat).unwrap_or(self.durable.last.index) >= index;
        let voters = seats.all().map(|(seat, _)| seat).filter(|seat| seats.may_vote(*seat));
        let missing: Vec<SeatId> = voters.filter(|seat| !has(*seat)).collect();
        let decides =
            |count: &usize| seats.decides(|seat| has(seat) || missing.iter().take(*count).any(|one| *one == seat));
        let needed = (0..=missing.len()).find(decides).unwrap_or(missing.len());
        Some((needed, missing))
    }
}
