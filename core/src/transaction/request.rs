//! Requests for strong keys, and their replies. Never knows how a reply comes about.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Outcome, Revision, Stored, StrongKey, Transaction, TransactionError, TransactionName};
use crate::id::NodeId;

/// A client's request for strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongRequest {
    /// The question, or the transaction.
    pub query: StrongQuery,
    /// The time that it may take. Defaults to the node's.
    pub timeout: Option<Duration>,
}

/// A question about strong keys, or a transaction on them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StrongQuery {
    /// Reads a key.
    Get {
        /// The key.
        key: StrongKey,
        /// The moment that is read.
        at: Moment,
    },
    /// Reads keys in their order.
    List {
        /// The keys.
        range: KeyRange,
        /// The moment that is read.
        at: Moment,
        /// Most keys.
        limit: u32,
    },
    /// Carries out a transaction.
    Transact {
        /// The name, by which one that is sent again is carried out once.
        name: Option<TransactionName>,
        /// The transaction.
        transaction: Transaction,
    },
    /// Waits for changes. The answer comes with the next one, or without any once a leader has confirmed that there is none.
    Watch {
        /// The keys.
        range: KeyRange,
        /// The last revision that the client knows; `None` is the present one.
        since: Option<Revision>,
    },
    /// Founds the group again from the longest log of these nodes: the others are lost for ever, and with them the majority.
    FoundAgain {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// True to begin without any key if none of them has a copy.
        empty: bool,
    },
    /// Starts a new history, for a restore: the revision jumps far ahead, and older revisions count as compacted.
    Advance {
        /// The last revision that is known to have been used.
        beyond: Revision,
    },
    /// As [`Self::Watch`], answered with [`Found::Events`]. The answer also comes without changes, to report progress.
    Events {
        /// The keys.
        range: KeyRange,
        /// The last revision that the client knows.
        since: Revision,
        /// False to learn only which keys have changed: values and expiries may then be left out.
        values: bool,
    },
}

impl StrongQuery {
    /// True if it becomes an entry of the log.
    #[must_use]
    pub const fn is_proposal(&self) -> bool {
        matches!(self, Self::Transact { .. } | Self::Advance { .. })
    }

    /// True if it is a proposal that may change something.
    #[must_use]
    pub fn writes(&self) -> bool {
        match self {
            Self::Transact { transaction, .. } => !transaction.is_read(),
            query => query.is_proposal(),
        }
    }
}

/// The moment at which strong keys are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    /// Now: everything that was acknowledged before the request is seen.
    #[default]
    Now,
    /// Whatever the node knows. It asks no other one, and may be behind.
    Stale,
    /// As of a revision.
    At(Revision),
}

/// The changes of one revision: each key, and its value after it.
pub type Changed = (Revision, Vec<(StrongKey, Option<Stored>)>);

/// Keys from one (included) to another one (excluded; `None` is the end).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// The first key; empty bytes come before all keys.
    pub from: Bytes,
    /// The end.
    pub to: Option<Bytes>,
}

impl KeyRange {
    /// All keys with a prefix.
    #[must_use]
    pub fn with_prefix(prefix: Bytes) -> Self {
        let mut end = prefix.to_vec();
        while end.last() == Some(&0xff) {
            end.pop();
        }
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        Self { from: prefix, to: (!end.is_empty()).then(|| end.into()) }
    }

    pub(crate) fn has(&self, key: &StrongKey) -> bool {
        *key.as_bytes() >= self.from && self.to.as_ref().is_none_or(|to| key.as_bytes() < to)
    }
}

/// A page of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPage {
    /// The keys in their order.
    pub keys: Vec<(StrongKey, Stored)>,
    /// The place at which the next page begins; `None` after the last one. A page may have no keys and still have a
    /// next one.
    pub next: Option<Bytes>,
}

/// The reply to a request for strong keys.
pub type StrongReply = Result<StrongAnswer, StrongError>;

/// The answer to a request for strong keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongAnswer {
    /// The revision that the answer shows.
    pub revision: Revision,
    /// The group's clock in milliseconds: deadlines are times of it.
    pub clock_ms: u64,
    /// The answer.
    pub found: Found,
}

/// What was found, or done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found {
    /// The key; `None` if it does not exist.
    Key(Option<Stored>),
    /// A page of keys.
    Keys(KeyPage),
    /// The outcome of a transaction.
    Outcome(Outcome),
    /// The changes since the last revision that the client knew, as far as the revision of the answer.
    Changes(Vec<Changed>),
    /// The group was founded again.
    Founded {
        /// The node whose copy it goes on with.
        node: NodeId,
        /// The revision of each copy that was found.
        copies: Vec<(NodeId, Revision)>,
    },
    /// As [`Self::Changes`], with expiry told from deletion.
    Events {
        /// The changes.
        changes: Vec<Changed>,
        /// The removals among them that are expiries, in order. Below level 8 a node without a replica knows of none.
        expired: Vec<(Revision, StrongKey)>,
    },
}

/// The reason why a request for strong keys failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StrongError {
    /// The transaction cannot be carried out. Nothing was changed.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// The strong keys are not founded yet. Nothing was changed.
    #[error("this cluster has no strong keys yet: {reason}")]
    NotFounded {
        /// The reason, for people.
        reason: String,
    },
    /// No majority answered in time. A transaction may still be carried out.
    #[error("no majority of the nodes that keep the strong keys has answered in time{}", if *write { ": the transaction may still be carried out" } else { "" })]
    NoMajority {
        /// True if it was a transaction that writes.
        write: bool,
    },
    /// The history does not go back so far.
    #[error("revision {revision} is no longer there: the history begins at {floor}")]
    Compacted {
        /// The revision that was asked for.
        revision: Revision,
        /// The first one that is there.
        floor: Revision,
    },
    /// The revision does not exist yet.
    #[error("revision {revision} does not exist yet: the last one is {last}")]
    Future {
        /// The revision that was asked for.
        revision: Revision,
        /// The last revision.
        last: Revision,
    },
    /// Most disks have no room. Nothing was changed.
    #[error("the disks of most nodes that keep the strong keys are full")]
    Full,
    /// Too much is under way. Nothing was changed.
    #[error("this node has as much under way as it can hold: try again, slower")]
    Overloaded,
    /// A later transaction of the same name was carried out, so this one is not.
    #[error("a later transaction of this session was carried out before")]
    Superseded,
    /// The group has not been founded again. Nothing was changed, unless the reason says that it still may be.
    #[error("the strong keys have not been founded again: {reason}")]
    NotFoundedAgain {
        /// The reason, for people.
        reason: String,
    },
    /// The request needs a corrupt row, and no intact replica is reachable. Nothing was changed.
    #[error("{}", corruption(key.as_ref()))]
    Corrupt {
        /// The corrupt key, if it is known.
        key: Option<StrongKey>,
    },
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
    /// The code that programs look at; fixed by the HTTP interface.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Transaction(error) if error.is_too_large() => "too_large",
            Self::Transaction(_) => "invalid_argument",
            Self::NotFounded { .. } => "not_ready",
            Self::NoMajority { .. } => "quorum_not_met",
            Self::Compacted { .. } => "compacted",
            Self::Future { .. } => "future_revision",
            Self::Full => "disk_full",
            Self::Overloaded => "overloaded",
            Self::Superseded => "superseded",
            Self::NotFoundedAgain { .. } => "conflict",
            Self::Corrupt { .. } => "storage_failed",
        }
    }

    /// True if the same request may succeed later.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(self, Self::NotFounded { .. } | Self::NoMajority { .. } | Self::Full | Self::Overloaded)
    }
}
