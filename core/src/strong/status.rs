//! The state of this node's strong keys, for people and metrics.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Strong;
use crate::id::{GroupId, NodeId, SeatId};
use crate::raft::{Index, Term};
use crate::storage::Storage;
use crate::transaction::Revision;

/// The state of the strong keys, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongStatus {
    /// The group that keeps them; `None` if this node knows of none.
    pub group: Option<GroupId>,
    /// True if clients are served.
    pub is_open: bool,
    /// The reason why clients are not served yet.
    pub closed: Option<String>,
    /// The node that leads, as far as it is known.
    pub leader: Option<NodeId>,
    /// The term of that leader.
    pub term: Term,
    /// The own seat; `None` if this node keeps no copy.
    pub seat: Option<SeatId>,
    /// True if the own vote counts, and will after a crash of every node.
    pub votes: bool,
    /// True if this node leads.
    pub leads: bool,
    /// All seats, as the own log names them.
    pub seats: Vec<SeatStatus>,
    /// The last revision that was applied here.
    pub revision: Revision,
    /// The first revision that can be read.
    pub floor: Revision,
    /// The last entry of the own log.
    pub last_index: Index,
    /// The last committed entry.
    pub commit_index: Index,
    /// The last applied entry.
    pub applied_index: Index,
    /// Requests under way at this node.
    pub requests: u64,
    /// What is corrupt in this node's replica, and how it is repaired.
    #[serde(default)]
    pub corruption: Option<String>,
}

/// One seat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatStatus {
    /// Its name.
    pub seat: SeatId,
    /// Its node.
    pub node: NodeId,
    /// False for a learner.
    pub votes: bool,
    /// The last entry that it is known to have. Only the leader knows that.
    pub match_index: Option<Index>,
}

impl<S: Storage> Strong<S> {
    /// What is corrupt in this node's replica, and how it is repaired; `None` if no corruption is known.
    #[must_use]
    pub fn corruption(&self) -> Option<&str> {
        self.seat.as_ref().map_or(self.unreadable.as_deref(), |seat| seat.health.corruption.as_deref())
    }

    /// The state of the strong keys, as this node sees it.
    #[must_use]
    pub fn status(&self) -> StrongStatus {
        let group = self.picture.as_ref().and_then(|picture| picture.rings.layout().group());
        let mut status = StrongStatus {
            group: group.map(|group| group.id),
            is_open: group.is_some_and(|group| group.is_open),
            closed: self.closed().map(|closed| closed.reason),
            leader: self.leader.node.clone(),
            term: self.leader.term,
            requests: u64::try_from(self.requests.open.len()).unwrap_or(u64::MAX),
            corruption: self.corruption().map(String::from),
            ..StrongStatus::default()
        };
        let Some(seat) = &self.seat else { return status };
        let (raft, state) = (&seat.raft, &seat.map.state);
        let seats = raft.log().seats();
        let last = raft.log().last().index;
        let of = |(id, node): (SeatId, &NodeId)| SeatStatus {
            seat: id,
            node: node.clone(),
            votes: seats.may_vote(id),
            match_index: if id == raft.seat() { Some(last) } else { raft.match_index(id) },
        };
        status.seats = seats.all().map(of).collect();
        // A voter whose election timeout has run out still forwards requests to the last leader.
        status.leader.take_if(|_| raft.leader().is_none() && seats.may_vote(raft.seat()));
        (status.seat, status.leads, status.term) = (Some(raft.seat()), self.leads(), raft.current_term());
        let is_decided = !seats.is_joint() && raft.log().seats_since() <= raft.commit_index();
        status.votes = is_decided && seats.may_vote(raft.seat());
        (status.revision, status.floor) = (state.revision, state.floor);
        (status.last_index, status.commit_index) = (last, raft.commit_index());
        status.applied_index = state.applied.index;
        status
    }
}
