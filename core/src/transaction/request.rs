//! Requests for strong keys, and their responses.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    CatalogQuery, CatalogResponse, KeyRange, Outcome, Program, Revision, Stored, StrongIdempotencyKey, StrongKey,
    Transaction, TransactionError,
};
use crate::id::NodeId;

/// A client's request for strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongRequest {
    /// The read or transaction to run.
    pub query: StrongQuery,
    /// The timeout. Defaults to the node's request timeout.
    pub timeout: Option<Duration>,
}

/// A read, watch, transaction or administrative request on the strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StrongQuery {
    /// Reads a key.
    Get {
        /// The key.
        key: StrongKey,
        /// The point in time to read at.
        at: ReadConsistency,
    },
    /// Lists keys in order.
    List {
        /// The key range.
        range: KeyRange,
        /// The point in time to read at.
        at: ReadConsistency,
        /// The maximum number of keys.
        limit: u32,
    },
    /// Executes a transaction.
    Transact {
        /// The idempotency key, which makes retries execute at most once.
        name: Option<StrongIdempotencyKey>,
        /// The transaction.
        transaction: Transaction,
    },
    /// Waits for changes. Responds with the next change, or with none once a leader has confirmed that there are none.
    Watch {
        /// The key range.
        range: KeyRange,
        /// The last revision that the client has seen. `None` means the current one.
        since: Option<Revision>,
    },
    /// Recovers from permanent quorum loss: bootstraps a new Raft group from the longest log among these nodes.
    #[serde(rename = "FoundAgain")]
    Recover {
        /// The surviving nodes.
        nodes: Vec<NodeId>,
        /// True to start without any keys if none of them has a replica.
        empty: bool,
    },
    /// Starts a new history after a restore: the revision jumps far ahead, and older revisions count as compacted.
    Advance {
        /// The last revision that is known to have been used.
        beyond: Revision,
    },
    /// Like [`Self::Watch`], but responds with [`ResponsePayload::Events`], and also without changes to report
    /// progress.
    Events {
        /// The key range.
        range: KeyRange,
        /// The last revision that the client has seen.
        since: Revision,
        /// False to request only the changed keys. Values and expiries may then be omitted.
        values: bool,
    },
    /// Reads several keys at one revision, linearizably. Responds with [`ResponsePayload::Values`].
    Read {
        /// The keys.
        keys: Vec<StrongKey>,
        /// The size of their values above which the read fails with [`TransactionError::ReadsTooMuch`].
        bytes_max: u32,
    },
    /// Runs a program. Responds with an outcome whose only result is [`super::OpResult::Reply`].
    Run {
        /// The idempotency key, which makes retries execute at most once.
        name: Option<StrongIdempotencyKey>,
        /// The program.
        program: Program,
    },
    /// Reads the catalog of the Redis keys. Responds with [`ResponsePayload::Catalog`].
    Catalog(CatalogQuery),
    /// Like [`Self::List`], from the end of the range.
    ListDescending {
        /// The key range.
        range: KeyRange,
        /// The point in time to read at.
        at: ReadConsistency,
        /// The maximum number of keys.
        limit: u32,
    },
}

impl StrongQuery {
    /// Returns the point in time of a read that can choose one.
    pub(crate) const fn read_at(&self) -> Option<ReadConsistency> {
        match self {
            Self::Get { at, .. } | Self::List { at, .. } | Self::ListDescending { at, .. } => Some(*at),
            _ => None,
        }
    }

    /// Returns whether the request becomes a log entry.
    #[must_use]
    pub const fn is_proposal(&self) -> bool {
        matches!(self, Self::Transact { .. } | Self::Advance { .. } | Self::Run { .. })
    }

    /// Returns whether the request is a proposal that may change something.
    #[must_use]
    pub fn writes(&self) -> bool {
        match self {
            Self::Transact { transaction, .. } => !transaction.is_read(),
            query => query.is_proposal(),
        }
    }
}

/// The point in time at which strong keys are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadConsistency {
    /// A linearizable read, which sees every write acknowledged before the request.
    #[default]
    Now,
    /// A stale read from the node's own state, without contacting other nodes.
    Stale,
    /// A read at a given revision.
    At(Revision),
}

/// The changes of one revision: each key with its new value.
pub type Changed = (Revision, Vec<(StrongKey, Option<Stored>)>);

/// A page of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPage {
    /// The keys, in order.
    pub keys: Vec<(StrongKey, Stored)>,
    /// The start of the next page, or its exclusive end in descending order; `None` after the last one. An empty page
    /// may still have a next one.
    pub next: Option<Bytes>,
}

/// The result of a request for strong keys.
pub type StrongReply = Result<StrongResponse, StrongError>;

/// The successful response to a request for strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongResponse {
    /// The revision that the response reflects.
    pub revision: Revision,
    /// The group's clock, which expiry times refer to, rounded up to a millisecond.
    pub clock_ms: u64,
    /// The payload.
    pub found: ResponsePayload,
}

/// The payload of a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResponsePayload {
    /// The key, or `None` if it does not exist.
    Key(Option<Stored>),
    /// A page of keys.
    Keys(KeyPage),
    /// The outcome of a transaction.
    Outcome(Outcome),
    /// The changes after the client's last revision, up to the revision of the response.
    Changes(Vec<Changed>),
    /// The Raft group was recovered from quorum loss.
    #[serde(rename = "Founded")]
    Recovered {
        /// The node whose replica the new group continues from.
        node: NodeId,
        /// The revision of each surviving replica.
        copies: Vec<(NodeId, Revision)>,
    },
    /// Like [`Self::Changes`], but distinguishes expiry from deletion.
    Events {
        /// The changes.
        changes: Vec<Changed>,
        /// The removals among them that are expiries, in order. Below cluster version 8, a node without a replica
        /// reports none.
        expired: Vec<(Revision, StrongKey)>,
    },
    /// Each requested key, or `None` if it does not exist.
    Values(Vec<Option<Stored>>),
    /// The names or numbers of Redis keys.
    Catalog(CatalogResponse),
}

/// The reason why a request for strong keys failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StrongError {
    /// The transaction was rejected. Nothing was changed.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// The strong keys are not bootstrapped yet. Nothing was changed.
    #[error("this cluster has no strong keys yet: {reason}")]
    #[serde(rename = "NotFounded")]
    NotBootstrapped {
        /// The human-readable reason.
        reason: String,
    },
    /// No quorum responded in time. A transaction may still be applied.
    #[error(
        "no majority of the strong keys' voters responded in time{}",
        if *write { ": the transaction may still be applied" } else { "" }
    )]
    NoMajority {
        /// True if the request was a transaction that writes.
        write: bool,
    },
    /// The revision has been compacted.
    #[error("revision {revision} has been compacted: the history begins at {floor}")]
    Compacted {
        /// The requested revision.
        revision: Revision,
        /// The compaction revision: the oldest one that can be read.
        floor: Revision,
    },
    /// The revision does not exist yet.
    #[error("revision {revision} does not exist yet: the latest is {last}")]
    Future {
        /// The requested revision.
        revision: Revision,
        /// The latest revision.
        last: Revision,
    },
    /// The disks of a majority are full. Nothing was changed.
    #[error("the disks of a majority of the strong keys' voters are full")]
    Full,
    /// Too many requests are in flight. Nothing was changed.
    #[error("too many requests in flight on this node: retry with backoff")]
    Overloaded,
    /// A later transaction of the same session has been applied, so this one is not.
    #[error("a later transaction of this session has already been applied")]
    Superseded,
    /// Recovery from quorum loss failed. Nothing was changed.
    #[error("the strong keys have not been recovered: {reason}")]
    #[serde(rename = "NotFoundedAgain")]
    RecoveryRefused {
        /// The human-readable reason.
        reason: String,
    },
    /// The request needs a corrupt row, and no intact replica is reachable. Nothing was changed.
    #[error("{}", corruption(key.as_ref()))]
    Corrupt {
        /// The corrupt key, if known.
        key: Option<StrongKey>,
    },
    /// The write was dropped, because its client may have given up. Nothing was changed.
    #[error("{}", crate::error::ABANDONED)]
    Abandoned,
    /// Recovery from quorum loss has timed out, but may still succeed. Only the node that runs it reports this.
    #[error(
        "the strong keys have not been recovered: the owners did not decide in time, but may still do so: see \
         `quorate strong status`. If most of them are lost, force a layout without them first: `quorate layout force`"
    )]
    RecoveryUndecided,
}

fn corruption(key: Option<&StrongKey>) -> String {
    let Some(key) = key else {
        return "stored data of the strong keys is corrupt and no intact replica is reachable: the leader's log names the \
                recovery step. Nothing was changed"
            .into();
    };
    alloc::format!(
        "the strong key {:?} is corrupt and no intact replica is reachable: write or delete it without a condition. Nothing \
         was changed",
        key.text()
    )
}

impl StrongError {
    /// Returns the machine-readable error code, which is part of the HTTP API.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Transaction(error) if error.is_too_large() => "too_large",
            Self::Transaction(_) => "invalid_argument",
            Self::NotBootstrapped { .. } | Self::Abandoned => "not_ready",
            Self::NoMajority { .. } => "quorum_not_met",
            Self::Compacted { .. } => "compacted",
            Self::Future { .. } => "future_revision",
            Self::Full => "disk_full",
            Self::Overloaded => "overloaded",
            Self::Superseded => "superseded",
            Self::RecoveryRefused { .. } | Self::RecoveryUndecided => "conflict",
            Self::Corrupt { .. } => "storage_failed",
        }
    }

    /// Returns whether the same request may succeed later.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::NotBootstrapped { .. } | Self::NoMajority { .. } | Self::Full | Self::Overloaded | Self::Abandoned
        )
    }
}
