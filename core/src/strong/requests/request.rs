//! One request in flight.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::forwarded::Origin;
use crate::id::{NodeId, RequestId, Token};
use crate::lease::Lease;
use crate::limits;
use crate::message::StrongMessage;
use crate::storage::PageLimit;
use crate::strong::context::Context;
use crate::strong::interface::Output;
use crate::time::Time;
use crate::transaction::{Changed, Program, ResponsePayload, Revision, StrongKey, StrongQuery, StrongReply};

/// The local number of a request.
pub(in crate::strong) type RequestNumber = u64;

/// The maximum rows and bytes in one page of keys or changes.
pub(super) const PAGE: PageLimit = PageLimit { rows: 256, bytes: 1_024 * 1_024 };

const _: () = assert!(PAGE.rows <= limits::STEP_ROWS_MAX);

/// Returns the size of the page for a listing that asks for `limit` keys.
pub(super) fn page_of(limit: u32) -> PageLimit {
    PageLimit { rows: limit.clamp(1, PAGE.rows), ..PAGE }
}

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::strong) enum Caller {
    Client(Token),
    Node(NodeId, RequestId),
}

impl Caller {
    pub(super) fn origin(&self) -> Option<Origin> {
        match self {
            Self::Client(_) => None,
            Self::Node(node, request) => Some((node.clone(), *request)),
        }
    }

    pub(super) fn reply<S>(self, context: &mut Context<S>, reply: StrongReply) {
        let reply = Box::new(reply);
        match self {
            Self::Client(token) => context.effects.push(Output::Reply { token, reply }),
            Self::Node(node, request) => context.send(node, StrongMessage::Response { request, reply }),
        }
    }
}

/// The state of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Waiting for the end of the turn, or for a leader.
    New,
    /// Forwarded to the leader, and retried at `retry_at`.
    Forwarded { retry_at: Time },
    /// Waiting on the leader for the confirmation that its client, or that of an earlier write, still waits.
    Renewing,
    /// Waiting on the leader for its keys, or for its evaluation.
    Queued,
    /// Appended to the log.
    Proposed,
    /// Waiting for its read index to be confirmed and applied.
    Reading,
    /// Waiting for a recovery to complete.
    Recovering,
    /// Waiting for changes after a revision.
    Watching { since: Revision },
}

/// A request in flight.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) caller: Caller,
    pub(super) lease: Lease,
    pub(super) query: StrongQuery,
    pub(super) until: Time,
    pub(super) state: State,
    /// The number of times that it was forwarded or proposed.
    pub(super) attempts: u32,
    /// What this node evaluates in place of the query's program, once that has discovered further keys.
    pub(super) replacement: Option<Box<Program>>,
}

impl Request {
    /// Returns the program to evaluate, if the query has one.
    pub(super) fn program(&self) -> Option<&Program> {
        let StrongQuery::Run { program, .. } = &self.query else { return None };
        Some(self.replacement.as_deref().unwrap_or(program))
    }
}

/// The response format of a watch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WatchFormat {
    Changes,
    Events { values: bool },
}

impl WatchFormat {
    pub(super) fn found(self, changes: Vec<Changed>, expired: Vec<(Revision, StrongKey)>) -> ResponsePayload {
        match self {
            Self::Changes => ResponsePayload::Changes(changes),
            Self::Events { .. } => ResponsePayload::Events { changes, expired },
        }
    }
}

/// The state of a watch request, apart from its query, which is always [`StrongQuery::Watch`].
#[derive(Clone, Debug)]
pub(super) struct Watch {
    pub(super) format: WatchFormat,
    /// The time from which [`StrongQuery::Events`] reports its progress.
    pub(super) report_at: Time,
    /// The time at which the leader is confirmed, if there has been no change.
    pub(super) idle_at: Time,
    /// True while it waits for the read that confirms the leader.
    pub(super) is_confirming: bool,
}
