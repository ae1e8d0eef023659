//! Messages between the machines that keep the strong keys. The protocol is in `strong`.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::event::MessageKind;
use crate::id::{ActorId, GroupId, NodeId, RequestId, SeatId};
use crate::raft::{self, Index, Point, Term};
use crate::transaction::{Revision, StrongReply, StrongRequest};

/// A message between two nodes about the strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StrongMessage {
    /// From one seat to another.
    Raft {
        /// The group.
        group: GroupId,
        /// The sender.
        from: SeatId,
        /// The receiver.
        to: SeatId,
        /// The message.
        message: raft::Message,
    },
    /// The leader gives a node a seat.
    Seat {
        /// The group.
        group: GroupId,
        /// The name of the seat.
        seat: SeatId,
        /// The store that gets it. Any other store of that node refuses.
        store: ActorId,
        /// The entry that names the seat. A store takes no seat that is older than one it had.
        since: Index,
    },
    /// The receiver of a message does not have the seat that it was for.
    NoSeat {
        /// The group.
        group: GroupId,
        /// The seat.
        seat: SeatId,
    },
    /// The group has let a seat go: its store is not counted on any more.
    Dismissed {
        /// The group.
        group: GroupId,
        /// The seat.
        seat: SeatId,
    },
    /// A store that hears no leader of its group asks whether its seat still counts.
    Seated {
        /// The group.
        group: GroupId,
        /// The seat.
        seat: SeatId,
    },
    /// A part of a snapshot.
    Snapshot(SnapshotPage),
    /// The receiver's disk has a part of a snapshot.
    SnapshotStored {
        /// The group.
        group: GroupId,
        /// The seat that gets the snapshot.
        seat: SeatId,
        /// The snapshot.
        snapshot: u64,
        /// The number of the part.
        number: u32,
        /// The last entry that the snapshot has, once it is complete.
        complete: Option<Index>,
    },
    /// Asks which node leads.
    WhoLeads,
    /// The answer to that. Leaders also send it by themselves.
    Leads {
        /// The group.
        group: GroupId,
        /// The term of the leader.
        term: Term,
        /// The leader.
        leader: NodeId,
    },
    /// The sender was asked as the leader, and is none.
    LeadsNot {
        /// The latest term that it will never lead from now on.
        term: Term,
    },
    /// A node hands on the request of its client.
    Ask {
        /// The name of the question.
        request: RequestId,
        /// The request.
        body: Box<StrongRequest>,
    },
    /// The answer to that.
    Answer {
        /// The name of the question.
        request: RequestId,
        /// The reply.
        reply: Box<StrongReply>,
    },
    /// Asks the leader which entry a read must wait for.
    ReadIndex {
        /// The name of the question.
        request: RequestId,
    },
    /// The answer to that.
    ReadAt {
        /// The name of the question.
        request: RequestId,
        /// The entry.
        index: Index,
    },
    /// The receiver of a part does not have those before it, for example because it was restarted. The snapshot begins anew.
    /// With snapshot 0, the sender's replica is corrupt and it requests a snapshot. Older releases ignore that.
    SnapshotLost {
        /// The group.
        group: GroupId,
        /// The seat that gets the snapshot.
        seat: SeatId,
        /// The snapshot.
        snapshot: u64,
    },
    /// Asks which copy of the strong keys a node has: an operator wants to found the group again.
    WhichCopy {
        /// The name of the question.
        request: RequestId,
    },
    /// The answer to that.
    ThisCopy {
        /// The name of the question.
        request: RequestId,
        /// The copy, if the node has one.
        copy: Option<StrongCopy>,
    },
    /// As `Dismissed`, with the entry that it follows from: a deposed leader may not have heard of the member yet.
    Removed {
        /// The group.
        group: GroupId,
        /// The member.
        seat: SeatId,
        /// A committed entry as of which the group does not have it.
        committed: Index,
    },
}

/// A node's copy of the strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongCopy {
    /// The group that it belongs to.
    pub group: GroupId,
    /// The last entry of its log.
    pub last: Point,
    /// The revision that it shows. Later entries of the log may have changed more.
    pub revision: Revision,
    /// The node that leads the group, if the copy has just heard of it and the group has served clients.
    pub leader: Option<NodeId>,
}

/// A part of a snapshot: rows of all strong keys, in order, and changes of rows that were sent before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPage {
    /// The group.
    pub group: GroupId,
    /// The seat that gets the snapshot.
    pub seat: SeatId,
    /// Tells snapshots apart.
    pub snapshot: u64,
    /// The number of this part, from 0.
    pub number: u32,
    /// The rows, without their generation; `None` removes one.
    pub rows: Vec<(Bytes, Option<Bytes>)>,
    /// True if this is the last part.
    pub is_last: bool,
}

impl StrongMessage {
    /// The kind of the message, for drawing it.
    pub(super) const fn kind(&self) -> MessageKind {
        match self {
            Self::Raft { message, .. } => match message {
                raft::Message::RequestVote(_) | raft::Message::TimeoutNow { .. } => MessageKind::RequestVote,
                raft::Message::Vote(_) => MessageKind::Vote,
                raft::Message::AppendEntries(_) => MessageKind::AppendEntries,
                raft::Message::Appended(_) => MessageKind::Appended,
            },
            Self::Seat { .. }
            | Self::NoSeat { .. }
            | Self::Dismissed { .. }
            | Self::Removed { .. }
            | Self::Seated { .. }
            | Self::WhoLeads
            | Self::Leads { .. }
            | Self::LeadsNot { .. }
            | Self::WhichCopy { .. }
            | Self::ThisCopy { .. } => MessageKind::Seat,
            Self::Snapshot(_) | Self::SnapshotStored { .. } | Self::SnapshotLost { .. } => MessageKind::Snapshot,
            Self::Ask { .. } | Self::ReadIndex { .. } => MessageKind::StrongRequest,
            Self::Answer { .. } | Self::ReadAt { .. } => MessageKind::StrongAnswer,
        }
    }

    /// Checks the content of a message from outside.
    pub(super) fn validate(&self) -> Result<(), String> {
        let is_good = match self {
            Self::Raft { message: raft::Message::AppendEntries(append), .. } => {
                // An index that no log reaches would overflow.
                append.previous.index.0 < crate::limits::COUNTER_MAX && append.term.0 < crate::limits::COUNTER_MAX
            }
            Self::Raft { message: raft::Message::RequestVote(request), .. } => {
                request.term.0 < crate::limits::COUNTER_MAX && request.last.index.0 < crate::limits::COUNTER_MAX
            }
            Self::Raft { message: raft::Message::Vote(vote), .. } => vote.term.0 < crate::limits::COUNTER_MAX,
            Self::Raft { message: raft::Message::Appended(answer), .. } => answer.term.0 < crate::limits::COUNTER_MAX,
            _ => true,
        };
        if is_good { Ok(()) } else { Err(String::from("a term or an index that no group reaches")) }
    }
}
