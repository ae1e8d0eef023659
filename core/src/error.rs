//! Errors of client requests. Each variant documents whether state may have changed.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::causality::CrdtType;
use crate::cluster_version::ClusterVersion;
use crate::id::NodeId;
use crate::limits;
use crate::storage::StorageError;

/// The nodes that responded to a request, and those that failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Responders {
    /// Nodes that responded successfully, in order of arrival: owners of the key, and fallback nodes.
    pub successful: Vec<NodeId>,
    /// Nodes that returned an error, and owners that are known to be dead.
    pub failed: Vec<NodeId>,
    /// The fallback nodes in `successful`, each with the owner that it replaced. Empty for a strict quorum.
    #[serde(rename = "stand_ins")]
    pub fallbacks: Vec<FallbackNode>,
}

/// A fallback node acting for an owner (sloppy quorum; DeCandia et al., "Dynamo", 2007, section 4.6).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FallbackNode {
    /// The fallback node. It stores the write as a hint until it can hand it off to the owner.
    pub fallback: NodeId,
    /// The owner.
    pub target: NodeId,
}

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RequestError {
    /// A quorum outside 1 to N. Nothing was changed.
    #[error("{parameter} must be 1 to {max}, the replication factor; {given} is not")]
    InvalidQuorum {
        /// The parameter: r, w, pr or pw.
        parameter: String,
        /// The requested value.
        given: u8,
        /// The replication factor.
        max: u8,
    },
    /// The timeout is zero or above the limit. Nothing was changed.
    #[error("timeout_ms must be 1 to {max}; {given} is not")]
    InvalidTimeout {
        /// The requested timeout in milliseconds.
        given: u64,
        /// The limit in milliseconds.
        max: u64,
    },
    /// This cluster did not issue the context for this key. Nothing was changed.
    #[error("the context cannot be used: {0}")]
    InvalidContext(String),
    /// The value is too large. Nothing was changed.
    #[error("the value has {bytes} bytes; at most {max} are accepted")]
    TooLarge {
        /// Its size in bytes.
        bytes: u64,
        /// The limit in bytes.
        max: u64,
    },
    /// The key is at the sibling limit, and the write would add one. Nothing was changed.
    #[error("the key has {siblings} siblings: read them and write one value with the context of that read")]
    TooManySiblings {
        /// The current number of siblings.
        siblings: u32,
    },
    /// This node has too many requests in flight. Nothing was changed.
    #[error(
        "too many requests in flight on this node: retry with backoff (limits: {} requests and {} bytes of values per shard)",
        crate::limits::REQUESTS_MAX,
        crate::limits::VALUE_BYTES_IN_FLIGHT_MAX
    )]
    Overloaded,
    /// The node is not ready to serve. Nothing was changed.
    #[error("this node cannot serve yet: {reason}")]
    NotReady {
        /// The condition that the node is waiting for.
        reason: String,
    },
    /// Too few replicas responded. A write may still appear later.
    #[error("quorum not met, too few responses: got {}, need {needed}{}{}",
        format_count(responders), of_owners(*primaries), if *write { "; the write may still appear later" } else { "" })]
    QuorumNotMet {
        /// Set if the request was a write.
        write: bool,
        /// The number of responses needed.
        needed: u8,
        /// The number of those that must come from owners.
        primaries: u8,
        /// The responses received.
        #[serde(rename = "answers")]
        responders: Responders,
        /// The nodes that were expected to respond.
        replicas: Vec<NodeId>,
    },
    /// The coordinator to which the request was forwarded did not respond in time, or restarted and does not know the
    /// outcome. A write may still appear later.
    #[error("no response from {coordinator} before the timeout: a write may still appear later")]
    Timeout {
        /// The coordinator.
        coordinator: NodeId,
    },
    /// Disks failed or are full, on this node or on too many replicas. The write may still appear later.
    #[error("the request could not be stored: {0}")]
    Storage(StorageError),
    /// The TTL is out of range, or the request writes no value. Nothing was changed.
    #[error("ttl_s must be a whole number from 1 to {max}, on a request that writes a value; {given} is not")]
    InvalidTtl {
        /// The requested TTL in seconds.
        given: u64,
        /// The limit in seconds.
        max: u64,
    },
    /// The request needs a higher cluster version; older releases may still be running. Nothing was changed.
    #[error("the cluster's upgrade is not finished: this needs cluster version {needed}, but it is at {level}")]
    UpgradeUnfinished {
        /// The current cluster version.
        level: ClusterVersion,
        /// The cluster version that supports the request.
        needed: ClusterVersion,
    },
    /// The node's clock skew is too large for it to set an expiry time. Nothing was changed.
    #[error("the clock of {node} is {off_ms} ms off those of the other members: correct it, or use another node")]
    ClockOff {
        /// The node.
        node: NodeId,
        /// The difference from the median, in milliseconds.
        off_ms: u64,
    },
    /// The change is not valid for any key. Nothing was changed.
    #[error("the change cannot be applied: {0}")]
    InvalidChange(String),
    /// The key has another type than the change needs. Nothing was changed.
    #[error("{}: use another key, or delete this one first", format_types(*found, *needed))]
    WrongType {
        /// The key's type; `None` for a plain value.
        found: Option<CrdtType>,
        /// The type that the change needs; `None` for a set or a map.
        needed: Option<CrdtType>,
    },
    /// The increment would take the counter out of the range of 64-bit integers. Nothing was changed.
    #[error("the counter would overflow: its range is {} to {}", i64::MIN, i64::MAX)]
    Overflow,
    /// The change would make a set or map grow beyond its limit. Nothing was changed.
    #[error(
        "the set or map would have {entries} members or fields with {bytes} bytes, and its limits are {} and {}: remove \
         some, or use several keys",
        limits::CRDT_ENTRIES_MAX,
        limits::CRDT_BYTES_MAX
    )]
    CrdtFull {
        /// The resulting number of members or fields.
        entries: u64,
        /// Their resulting size in bytes.
        bytes: u64,
    },
    /// The counter has too many runs for this store to start another. Nothing was changed.
    #[error(
        "the counter has outlived {} replacements of its nodes, or crashes while an owner was down: retry once all owners \
         are up, or continue it under a new key",
        limits::COUNTER_RUNS_MAX
    )]
    CounterFull,
    /// The write was dropped, because its client may have given up. Nothing was changed.
    #[error("{ABANDONED}")]
    Abandoned,
    /// Too many writes wait for this key. Nothing was changed.
    #[error("too many writes wait for this key, of which the limit is {max}: retry with backoff")]
    HotKey {
        /// The limit.
        max: u32,
    },
}

/// The message for a write of either kind of key that was dropped.
pub(crate) const ABANDONED: &str = "the write was held up for so long that its client may have sent a newer one, so \
    it was dropped. Nothing was changed: send it again";

fn format_types(found: Option<CrdtType>, needed: Option<CrdtType>) -> String {
    if (found, needed) == (None, Some(CrdtType::Counter)) {
        return "the key has a plain value that is not a 64-bit integer".into();
    }
    let (found, needed) = (found.map_or("plain value", CrdtType::name), needed.map_or("set or map", CrdtType::name));
    alloc::format!("the key has a {found}, and this change needs a {needed}")
}

/// Formats the response count of a failed request.
fn format_count(responders: &Responders) -> String {
    match (responders.successful.len(), responders.fallbacks.len()) {
        (all, 0) => alloc::format!("{all}"),
        (all, fallbacks) => alloc::format!("{all} ({fallbacks} from fallback nodes)"),
    }
}

fn of_owners(primaries: u8) -> String {
    if primaries == 0 { String::new() } else { alloc::format!(" with {primaries} from owners") }
}

impl RequestError {
    /// Returns the machine-readable error code, which is part of the HTTP API.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::InvalidQuorum { .. }
            | Self::InvalidTimeout { .. }
            | Self::InvalidContext(_)
            | Self::InvalidTtl { .. }
            | Self::InvalidChange(_)
            | Self::Overflow => "invalid_argument",
            Self::TooLarge { .. } | Self::CrdtFull { .. } | Self::CounterFull => "too_large",
            Self::WrongType { .. } => "wrong_type",
            Self::TooManySiblings { .. } => "too_many_siblings",
            Self::Overloaded | Self::HotKey { .. } => "overloaded",
            Self::NotReady { .. } | Self::Abandoned => "not_ready",
            Self::QuorumNotMet { .. } => "quorum_not_met",
            Self::Timeout { .. } => "timeout",
            Self::Storage(StorageError::Full) => "disk_full",
            Self::Storage(_) => "storage_failed",
            Self::UpgradeUnfinished { .. } => "upgrade_unfinished",
            Self::ClockOff { .. } => "clock_off",
        }
    }

    /// Returns `true` if a write that failed with this error may have taken effect, or may still. After any other
    /// error, it never will.
    #[must_use]
    pub const fn may_have_taken_effect(&self) -> bool {
        matches!(self, Self::QuorumNotMet { write: true, .. } | Self::Timeout { .. } | Self::Storage(_))
    }

    /// Returns `true` if a retry of the same request may succeed.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Overloaded
                | Self::HotKey { .. }
                | Self::NotReady { .. }
                | Self::QuorumNotMet { .. }
                | Self::Timeout { .. }
                | Self::Storage(_)
                | Self::ClockOff { .. }
                | Self::Abandoned
        )
    }
}
