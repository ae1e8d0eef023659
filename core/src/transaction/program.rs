//! Programs: read-modify-write requests that the core does not interpret, such as Redis commands. The leader reads a
//! program's keys, the runtime evaluates it, and the log holds only its effects.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Revision, StrongKey, TransactionError};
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

    /// Checks the size limits.
    ///
    /// # Errors
    /// Returns a [`TransactionError`] if the program has too many keys or bytes.
    pub(crate) fn validate(&self) -> Result<(), TransactionError> {
        check_key_count(self.keys.len().max(self.watched.len()))?;
        check_bytes(self.code.len())
    }
}

/// Checks the number of keys of a program, or of a read of several keys.
pub(crate) const fn check_key_count(keys: usize) -> Result<(), TransactionError> {
    if keys > limits::PROGRAM_KEYS_MAX { Err(TransactionError::TooManyProgramKeys { keys }) } else { Ok(()) }
}

pub(super) fn check_bytes(bytes: usize) -> Result<(), TransactionError> {
    if bytes > limits::TRANSACTION_BYTES_MAX {
        return Err(TransactionError::TooLarge { bytes: u64::try_from(bytes).unwrap_or(u64::MAX) });
    }
    Ok(())
}
