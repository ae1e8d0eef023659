//! What a sibling set records about a write with an idempotency key. The deduplication rules are in `idempotency`.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{Dot, VersionVector};
use crate::id::RequestKey;

/// A write's idempotency key, together with a digest of the context that the write replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// The client's idempotency key.
    pub(crate) key: RequestKey,
    /// A digest of the context with which the write was accepted.
    seen: u64,
}

impl IdempotencyKey {
    /// Creates the idempotency key of a write that replaces the versions covered by `replaces`.
    #[must_use]
    pub fn new(key: RequestKey, replaces: &VersionVector) -> Self {
        let mut hash = Sha256::new();
        for range in replaces.iter() {
            hash.update(range.actor.0.to_be_bytes());
            hash.update(range.after.to_be_bytes());
            hash.update(range.upto.to_be_bytes());
        }
        let digest = hash.finalize();
        let seen = u64::from_be_bytes(*digest.first_chunk::<8>().expect("a SHA-256 has 32 bytes"));
        Self { key, seen }
    }

    /// Creates the idempotency key of a change to a CRDT, which is never a duplicate of another dot. Two coordinators
    /// compute different states from one change, so neither may be dropped.
    pub(crate) fn unique(key: RequestKey, dot: Dot) -> Self {
        let mut own = VersionVector::new();
        own.insert(dot);
        Self::new(key, &own)
    }

    /// Returns a number that is equal for equal idempotency keys, and rarely for others.
    #[expect(clippy::cast_possible_truncation, reason = "half of a hash is enough")]
    pub(super) const fn fingerprint(self) -> u64 {
        self.key.0 as u64 ^ self.seen
    }
}

/// The state of a version that is no longer live. Later states compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum VersionState {
    /// A context covers the version, or the same write exists under a greater dot.
    Superseded,
    /// A store that held or remembered the version accepted a write from a client that had seen it.
    Overwritten,
}

/// The record of a superseded version that had an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Remembered {
    pub(super) name: IdempotencyKey,
    pub(super) state: VersionState,
    /// The time when the version was first seen to be superseded, in milliseconds since the Unix epoch. It is 0 until
    /// `SiblingSet::forget_requests` sets it.
    pub(super) noticed_ms: u64,
}
