//! Programs: read-modify-write requests that the core does not interpret, such as Redis commands. The leader reads a
//! program's keys, the runtime evaluates it, and the log holds only its effects.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Revision, StrongKey, TransactionError};
use crate::cluster_version::ClusterVersion;
use crate::limits;

/// What identifies the state of a key. A renewal changes the expiry time but not the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyVersion {
    /// The revision of the last modification.
    pub(crate) revision: Revision,
    /// The expiry time, in milliseconds of the group's clock.
    pub(crate) deadline_ms: Option<u64>,
}

/// A key as a client has read it, for optimistic locking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    /// The key.
    pub key: StrongKey,
    /// The revision of the read.
    pub at: Revision,
    /// The version that it found, or `None` if the key was absent.
    pub version: Option<KeyVersion>,
}

/// A request that is evaluated atomically on the current values of its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// The keys that it may read and write.
    pub keys: Vec<StrongKey>,
    /// The keys whose modification sets [`super::Snapshot::has_watched_change`].
    pub watched: Vec<Watched>,
    /// The input of the evaluator.
    pub code: Bytes,
}

impl Program {
    /// Returns its keys, including the watched ones.
    pub fn all_keys(&self) -> BTreeSet<StrongKey> {
        self.keys.iter().chain(self.watched.iter().map(|watched| &watched.key)).cloned().collect()
    }
}

/// The limits of programs, and of reads of several keys, at a cluster version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgramLimits {
    /// Most keys, and most watched keys.
    pub keys: usize,
    /// Most bytes of code, and most bytes of written keys and values.
    pub bytes: usize,
    /// Most bytes of replies.
    pub returned_bytes: usize,
}

impl ProgramLimits {
    /// The limits of 0.3.0. While it may lead, a request must not succeed or fail depending on who does.
    pub const OLDEST: Self = Self {
        keys: 1_000,
        bytes: limits::TRANSACTION_BYTES_MAX,
        returned_bytes: limits::TRANSACTION_RETURNED_BYTES_MAX,
    };
    /// The limits once the upgrade is finished.
    pub const NEWEST: Self = Self {
        keys: limits::PROGRAM_KEYS_MAX,
        bytes: limits::PROGRAM_BYTES_MAX,
        returned_bytes: limits::PROGRAM_RETURNED_BYTES_MAX,
    };

    /// Returns the limits at a cluster version.
    #[must_use]
    pub fn at(cluster_version: ClusterVersion) -> Self {
        if cluster_version >= ClusterVersion::LARGE_PROGRAMS { Self::NEWEST } else { Self::OLDEST }
    }

    /// Checks the size of a program.
    pub(crate) fn check_program(self, program: &Program) -> Result<(), TransactionError> {
        self.check_keys(program.keys.iter())?;
        self.check_keys(program.watched.iter().map(|watched| &watched.key))?;
        check_bytes(program.code.len(), self.bytes)
    }

    /// Checks the number of keys, and the size of their names, which the guards of a log entry repeat.
    pub(crate) fn check_keys<'a>(
        self,
        keys: impl ExactSizeIterator<Item = &'a StrongKey>,
    ) -> Result<(), TransactionError> {
        if keys.len() > self.keys {
            return Err(TransactionError::TooManyProgramKeys { keys: keys.len() });
        }
        check_bytes(keys.map(|key| key.as_bytes().len()).sum(), self.bytes)
    }
}

pub(super) fn check_bytes(bytes: usize, bytes_max: usize) -> Result<(), TransactionError> {
    if bytes > bytes_max {
        return Err(TransactionError::TooLarge { bytes: u64::try_from(bytes).unwrap_or(u64::MAX) });
    }
    Ok(())
}
