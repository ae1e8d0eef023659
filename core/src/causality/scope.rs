//! What a writer records beside a version, so that all replicas agree on what a TTL applies to. Versions from before
//! [`crate::cluster_version::ClusterVersion::GENERATIONS`] have no scope, and their CRDTs count as created at the
//! epoch.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{CrdtType, Dot, Timestamp};
use crate::time::WallTime;

/// Data that expires as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Generation {
    /// A plain value.
    Value(Dot),
    /// A CRDT that was created at this time, with everything that has been added to it.
    Crdt(CrdtType, WallTime),
}

impl Generation {
    pub(crate) const fn crdt_type(self) -> Option<CrdtType> {
        match self {
            Self::Value(_) => None,
            Self::Crdt(kind, _) => Some(kind),
        }
    }
}

/// The scope of a version. A counter has none, because each of its runs has its own generation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Scope {
    /// A member or field belongs to the generation that was created at this time.
    Entry(WallTime),
    Ttl(Box<TtlScope>),
    /// A tombstone has deleted a value with this timestamp, which was hiding older siblings from the Redis port.
    Tombstone(Timestamp),
}

/// The generations to which a TTL applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct TtlScope {
    /// It applies to these, which its writer found live.
    pub(crate) live: Vec<Generation>,
    /// It does not apply to these, which its writer found expired.
    pub(crate) expired: Vec<Generation>,
    /// It applies to any other that is live between this time and its expiry time.
    pub(crate) since: Option<WallTime>,
}
