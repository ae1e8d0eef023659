//! What only the simulator can observe of the Raft group: election timers, votes with their reasons, messages with
//! their content, and entries that no running member has.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::strong::{EntryView, RaftMemberView};
use crate::id::NodeId;
use crate::time::Time;

/// The recent activity of the Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftActivityView {
    /// The election timer of each running member that is not a leader.
    pub timers: Vec<ElectionTimerView>,
    /// The latest elections and pre-votes, oldest first.
    pub campaigns: Vec<CampaignView>,
    /// The messages in flight, including heartbeats.
    pub in_flight: Vec<RaftMessageView>,
    /// The latest heartbeat and the latest entries that have arrived or were lost on each link.
    pub appends: Vec<RaftMessageView>,
    /// The durable state of the members that are down.
    pub down: Vec<RaftMemberView>,
    /// The latest entries that a leader has removed from a member's log, oldest first.
    pub overwritten: Vec<OverwrittenView>,
}

/// A member's election timer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionTimerView {
    /// The member.
    pub node: NodeId,
    /// The time of its last reset.
    pub reset_at: Time,
    /// The time at which it expires.
    pub due_at: Time,
    /// Set if the member is in a pre-vote, so that it has not incremented its term.
    pub is_pre_candidate: bool,
}

/// One member's attempt to become the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignView {
    /// The candidate.
    pub candidate: NodeId,
    /// The term that it wants to lead.
    pub term: u64,
    /// Set for a pre-vote.
    pub is_pre_vote: bool,
    /// The time at which it sent its requests.
    pub started_at: Time,
    /// Set once the candidate has become the leader of the term.
    pub is_won: bool,
    /// A ballot for each of the other voters.
    pub ballots: Vec<BallotView>,
}

/// A vote request to one voter, and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BallotView {
    /// The voter.
    pub voter: NodeId,
    /// Its decision; `None` unless the request has reached it.
    pub decision: Option<VoteDecision>,
    /// Set once its response has reached the candidate.
    pub is_received: bool,
}

/// A voter's decision on a vote request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VoteDecision {
    /// It grants its vote.
    Granted,
    /// It refuses, because the candidate's log is less up to date than its own.
    LogBehind,
    /// It refuses, because it has voted for this node in the same term.
    AlreadyVoted(NodeId),
    /// It refuses, because the candidate's term is out of date.
    StaleTerm,
    /// It sends no response, because it has a live leader.
    HasLeader,
}

/// A Raft message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftMessageView {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Its content.
    pub content: RaftMessageContent,
    /// The send time.
    pub sent_at: Time,
    /// The arrival time, or the time at which it would have arrived.
    pub due_at: Time,
    /// The time of its loss, if it is lost.
    pub lost_at: Option<Time>,
}

/// The content of a Raft message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RaftMessageContent {
    /// A request for a vote or a pre-vote.
    RequestVote,
    /// The response to it.
    Vote {
        /// True if the vote is granted.
        granted: bool,
    },
    /// `AppendEntries` without entries.
    Heartbeat,
    /// `AppendEntries` with entries.
    Entries {
        /// The index of the last one.
        last: u64,
    },
    /// The response to `AppendEntries`.
    Appended,
}

/// An uncommitted entry that conflicted with a leader's log, and was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverwrittenView {
    /// The member that had it.
    pub node: NodeId,
    /// The entry.
    pub entry: EntryView,
    /// The time of its removal.
    pub at: Time,
}
