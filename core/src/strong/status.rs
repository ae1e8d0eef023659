//! The status of this node's strong keys, for operators and metrics.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Strong;
use super::requests::NotReady;
use crate::id::{GroupId, NodeId, RaftMemberId};
use crate::raft::{Index, Term};
use crate::storage::Storage;
use crate::transaction::Revision;

/// The state of the strong keys, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongStatus {
    /// The Raft group, or `None` if this node knows of none.
    pub group: Option<GroupId>,
    /// True if clients are served.
    pub is_open: bool,
    /// The reason why clients are not served yet.
    pub closed: Option<String>,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The term of that leader.
    pub term: Term,
    /// This node's Raft member id, or `None` if it has no replica.
    #[serde(rename = "seat")]
    pub member_id: Option<RaftMemberId>,
    /// True if this node is a voter in a committed configuration, and so remains one after a crash of all nodes.
    pub votes: bool,
    /// True if this node is the leader.
    pub leads: bool,
    /// All Raft members, according to the local log.
    #[serde(rename = "seats")]
    pub members: Vec<RaftMemberStatus>,
    /// During joint consensus, the two sets of voters that each need a majority.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joint_voters: Vec<Vec<NodeId>>,
    /// The last revision applied on this node.
    pub revision: Revision,
    /// The compaction revision: the oldest one that can be read.
    pub floor: Revision,
    /// The last index of the local log.
    pub last_index: Index,
    /// The last committed entry.
    pub commit_index: Index,
    /// The last applied entry.
    pub applied_index: Index,
    /// The number of requests in flight on this node.
    pub requests: u64,
    /// A description of any corruption in this node's replica, and of its repair.
    #[serde(default)]
    pub corruption: Option<String>,
}

/// The status of one Raft member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftMemberStatus {
    /// The member id.
    #[serde(rename = "seat")]
    pub member_id: RaftMemberId,
    /// Its node.
    pub node: NodeId,
    /// False for a learner.
    pub votes: bool,
    /// The last entry that it is known to have. Only the leader knows this for other members.
    pub match_index: Option<Index>,
}

/// What a node knows about the Raft leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownLeadership<'a> {
    /// The leader and its term.
    Leader(&'a NodeId, Term),
    /// The node is a voter, and has no leader.
    Election,
    /// The node is no voter, and looks for the leader only while a request waits.
    Unknown,
}

impl<S: Storage> Strong<S> {
    /// Returns what this node knows about the leader. It is cheap enough to call after every step.
    #[must_use]
    pub fn known_leadership(&self) -> KnownLeadership<'_> {
        let raft = self.membership.replica().map(|replica| &replica.raft);
        let voter = raft.filter(|raft| raft.log().configuration().may_vote(raft.id()));
        match (self.requests.leader.node(), voter) {
            // A voter whose election timeout has expired still forwards requests to the last leader.
            (_, Some(raft)) if raft.leader().is_none() => KnownLeadership::Election,
            (Some(leader), _) => KnownLeadership::Leader(leader, self.requests.leader.term()),
            (None, Some(_)) => KnownLeadership::Election,
            (None, None) => KnownLeadership::Unknown,
        }
    }

    /// Describes the corruption in this node's replica and its repair, or returns `None` if none is known.
    #[must_use]
    pub fn corruption(&self) -> Option<&str> {
        let Some(replica) = self.membership.replica() else { return self.membership.unreadable() };
        replica.health.corruption()
    }

    /// Returns why stopping another node could endanger the strong keys, or `None` if this node is ready. It
    /// complements [`crate::node::Node::not_ready`].
    #[must_use]
    pub fn not_ready(&self) -> Option<&'static str> {
        (!self.readiness.is_ready(&self.context)).then_some(
            match (self.membership.replica(), self.requests.leader.node()) {
                (_, None) => "it is waiting for a leader of the strong keys: see `quorate strong status`",
                (Some(_), _) => "it is catching up with the strong keys",
                (None, _) => "it is waiting for the strong keys to have all their voters: see `quorate strong status`",
            },
        )
    }

    /// Returns for how long a snapshot that this node is sending has made no progress.
    #[must_use]
    pub fn transfer_stalled_for(&self) -> Duration {
        self.membership.replica().map_or(Duration::ZERO, |replica| replica.snapshot_stalled_for(self.context.now()))
    }

    /// Returns the status of the strong keys, as this node sees it.
    #[must_use]
    pub fn status(&self) -> StrongStatus {
        let (group, leader) = (self.context.group(), &self.requests.leader);
        let mut status = StrongStatus {
            group: group.map(|group| group.id),
            is_open: group.is_some_and(|group| group.is_open),
            closed: NotReady::of(self.context.layout()).map(|closed| closed.reason),
            leader: leader.node().filter(|_| self.known_leadership() != KnownLeadership::Election).cloned(),
            term: leader.term(),
            requests: u64::try_from(self.requests.pending.count()).unwrap_or(u64::MAX),
            corruption: self.corruption().map(String::from),
            ..StrongStatus::default()
        };
        let Some(replica) = self.membership.replica() else { return status };
        let (raft, state) = (&replica.raft, &replica.state_machine().state);
        let configuration = raft.log().configuration();
        let last = raft.log().last().index;
        let of = |(id, node): (RaftMemberId, &NodeId)| RaftMemberStatus {
            member_id: id,
            node: node.clone(),
            votes: configuration.may_vote(id),
            match_index: if id == raft.id() { Some(last) } else { raft.match_index(id) },
        };
        status.members = configuration.all().map(of).collect();
        status.joint_voters = configuration.joint_voters();
        (status.member_id, status.leads, status.term) =
            (Some(raft.id()), replica.is_ready_leader(), raft.current_term());
        let is_decided = !configuration.is_joint() && raft.log().configuration_index() <= raft.commit_index();
        status.votes = is_decided && configuration.may_vote(raft.id());
        (status.revision, status.floor) = (state.revision, state.compaction_revision);
        (status.last_index, status.commit_index) = (last, raft.commit_index());
        status.applied_index = state.applied.index;
        status
    }
}
