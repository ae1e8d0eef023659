//! The cluster version: one number for the messages and rows that all nodes support. It lets different releases
//! interoperate during a rolling upgrade. The code that checks for a version defines what it enables.

use core::fmt;

use serde::{Deserialize, Serialize};

/// A cluster version, which identifies a set of supported messages and rows. It is decided with the layout and never
/// lowered. Until it is raised, nodes can be rolled back to the previous release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(u16);

impl ClusterVersion {
    /// The lowest version that this release supports, which is the highest of 0.3.0. A stored layout of a lower one
    /// counts as this one.
    pub const OLDEST: Self = Self(18);
    /// Late writes are dropped, a context says whether it covers siblings, and a TTL acts like a timely delete.
    pub const KEPT_WRITES: Self = Self(19);
    /// A cursor of the feed marks the logs of nodes that were already leaving.
    pub const RETIRED_LOGS: Self = Self(19);
    /// Peers prove a token also if they have certificates or a secret.
    pub const ALL_CREDENTIALS: Self = Self(19);
    /// One change can write a whole key, with its siblings and their expiry times.
    pub const WHOLE_KEYS: Self = Self(19);
    /// The feed, index scans, flow control and the flags of a forwarded request have messages and fields of their own.
    pub(crate) const OWN_MESSAGES: Self = Self(19);
    /// Each region rebalances on its own.
    pub const INDEPENDENT_REGIONS: Self = Self(19);
    /// The number of Raft voters depends on the sizes of the regions.
    pub(crate) const VOTERS_BY_REGION: Self = Self(19);
    /// A member reports that its handler of a query has failed.
    pub(crate) const FAILED_QUERIES: Self = Self(19);
    /// A Redis collection can be stored in pages.
    pub const LARGE_COLLECTIONS: Self = Self(19);
    /// Programs have the limits of [`crate::transaction::ProgramLimits::NEWEST`].
    pub(crate) const LARGE_PROGRAMS: Self = Self(19);
    /// The strong keys have a catalog of the Redis keys.
    pub(crate) const CATALOG: Self = Self(19);
    /// A sorted listing and the feed name the keys that they read.
    pub(crate) const LOOKUPS: Self = Self(19);
    /// A transaction can compare integers.
    pub const NUMERIC_CONDITIONS: Self = Self(19);
    /// Strong keys can be listed in descending order.
    pub const DESCENDING_LISTS: Self = Self(19);
    /// Every node stores the body of a put as it is, if the query has its content type.
    pub const VERBATIM_JSON: Self = Self(19);
    /// The highest version that this release supports.
    pub const NEWEST: Self = Self::KEPT_WRITES;

    /// Creates a cluster version from its number.
    #[must_use]
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the version number.
    #[must_use]
    pub const fn number(self) -> u16 {
        self.0
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
