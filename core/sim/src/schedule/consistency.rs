//! The consistency options of clients: quorum sizes, strict or sloppy quorums, and the use of contexts. They do not
//! choose the node or the operation.

use serde::{Deserialize, Serialize};

use quorate_core::config::Replication;

/// Client consistency options. Each request carries them, so they can change while the cluster runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsistencyOptions {
    /// The read quorum; defaults to the cluster's R.
    pub r: Option<u8>,
    /// The quorum for writes and deletes; defaults to the cluster's W.
    pub w: Option<u8>,
    /// True for strict quorums: only owners count, not fallback nodes.
    pub strict: bool,
    /// True if writes and deletes send the client's last context for the key, instead of replacing whatever is there.
    pub informed: bool,
    /// The TTL of each written value, in seconds; `None` never expires.
    pub ttl_s: Option<u64>,
}

impl ConsistencyOptions {
    /// Caps the quorums at the replication factor.
    #[must_use]
    pub fn within(self, replication: Replication) -> Self {
        let most = |count: u8| count.min(replication.n.get());
        Self { r: self.r.map(most), w: self.w.map(most), ..self }
    }

    /// Returns the effective read and write quorums in this cluster.
    #[must_use]
    pub fn quorums(self, replication: Replication) -> (u8, u8) {
        let Self { r, w, .. } = self.within(replication);
        (r.unwrap_or_else(|| replication.r.get()), w.unwrap_or_else(|| replication.w.get()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorums_are_capped_at_the_replication_factor() {
        let consistency = ConsistencyOptions { r: Some(1), w: Some(3), ..ConsistencyOptions::default() };
        let two = Replication::new(2, 1, 2).expect("two replicas");
        assert_eq!(consistency.within(two), ConsistencyOptions { w: Some(2), ..consistency });
        assert_eq!(consistency.quorums(two), (1, 2));
        assert_eq!(ConsistencyOptions::default().quorums(two), (1, 2));
    }
}
