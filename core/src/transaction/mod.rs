//! Transactions on strong keys, and their outcomes. These are plain data types; `strong` executes them.

mod catalog;
mod evaluation;
mod pages;
mod program;
mod range;
mod request;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::catalog::{CatalogQuery, CatalogResponse, KeyCount, KeySummary};
pub(crate) use self::evaluation::Effects;
pub use self::evaluation::{Evaluated, Evaluation, Execution, Item, Snapshot, Write};
pub use self::pages::{PagesId, ROOT_TYPE_PREFIX};
pub use self::program::{KeyVersion, Program, ProgramLimits, Watched};
pub use self::range::KeyRange;
pub use self::request::{
    Changed, KeyPage, ReadConsistency, ResponsePayload, StrongError, StrongQuery, StrongReply, StrongRequest,
    StrongResponse,
};
use crate::id::{NameError, RequestKey};
use crate::limits;
use crate::value::Value;

/// A revision: a counter shared by all strong keys. It increases by one with each transaction that changes something,
/// and jumps ahead after a restore or a forced recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Revision(pub u64);

impl Revision {
    /// Returns the next revision.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A strong key: 1 to 1,024 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Bytes")]
pub struct StrongKey(Bytes);

impl StrongKey {
    /// Creates a key, checking its length.
    ///
    /// # Errors
    /// Returns [`NameError::Length`] if the key is empty or too long.
    pub fn new(bytes: impl Into<Bytes>) -> Result<Self, NameError> {
        let bytes = bytes.into();
        let length = bytes.len();
        if length == 0 || length > limits::KEY_BYTES_MAX {
            return Err(NameError::Length { what: "a key", max: limits::KEY_BYTES_MAX, length });
        }
        Ok(Self(bytes))
    }

    /// Returns the key's bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// Returns the key as text, replacing invalid UTF-8.
    #[must_use]
    pub fn text(&self) -> alloc::borrow::Cow<'_, str> {
        alloc::string::String::from_utf8_lossy(&self.0)
    }
}

impl TryFrom<Bytes> for StrongKey {
    type Error = NameError;

    fn try_from(bytes: Bytes) -> Result<Self, NameError> {
        Self::new(bytes)
    }
}

impl fmt::Debug for StrongKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The value and metadata of a key at some revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The revision of the last modification.
    pub revision: Revision,
    /// The revision at which the key was created. It increases with each holder of a lock, so it can serve as a fencing
    /// token.
    pub created: Revision,
    /// The expiry time, in milliseconds of the group's clock. `None` if the key never expires.
    pub deadline_ms: Option<u64>,
    /// The value.
    pub value: Value,
}

impl Stored {
    /// Returns what identifies this state of the key.
    #[must_use]
    pub const fn version(&self) -> KeyVersion {
        KeyVersion { revision: self.revision, deadline_ms: self.deadline_ms }
    }
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The key.
    pub key: StrongKey,
    /// The test that it must pass.
    pub test: Compare,
}

/// A comparison against the current state of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compare {
    /// The key was last modified at this revision.
    Revision(Revision),
    /// The key has this value.
    Value(Value),
    /// The key exists (`true`) or is absent (`false`).
    Exists(bool),
    /// The key has this revision and expiry time.
    Version(KeyVersion),
    /// The key holds an integer within these inclusive bounds. An absent key counts as 0, and any other value fails the
    /// transaction.
    Between {
        /// The lower bound.
        min: i64,
        /// The upper bound.
        max: i64,
    },
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(alias = "operation")]
pub enum Op {
    /// Reads a key, including the effects of earlier operations.
    Get(StrongKey),
    /// Sets a key.
    Put {
        /// The key.
        key: StrongKey,
        /// The value.
        value: Value,
        /// The TTL in milliseconds. `None` for no expiry.
        ttl_ms: Option<u64>,
    },
    /// Deletes a key.
    Delete(StrongKey),
    /// Adds to an integer value. An absent key counts as 0.
    Add {
        /// The key.
        key: StrongKey,
        /// The number to add.
        amount: i64,
    },
    /// Resets the TTL of a key. This does not count as a change, so the revision stays the same.
    Renew {
        /// The key.
        key: StrongKey,
        /// The TTL in milliseconds. `None` for no expiry.
        ttl_ms: Option<u64>,
    },
}

impl Op {
    /// Returns the key that the operation applies to.
    #[must_use]
    pub const fn key(&self) -> &StrongKey {
        match self {
            Self::Get(key)
            | Self::Put { key, .. }
            | Self::Delete(key)
            | Self::Add { key, .. }
            | Self::Renew { key, .. } => key,
        }
    }

    fn bytes(&self) -> usize {
        let value = match self {
            Self::Put { value, .. } => value.bytes.len(),
            Self::Get(_) | Self::Delete(_) | Self::Add { .. } | Self::Renew { .. } => 0,
        };
        self.key().0.len() + value
    }
}

/// A transaction: conditions, and the operations to run depending on them. It executes atomically across all strong
/// keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The conditions, which must all hold for `then` to run.
    pub conditions: Vec<Condition>,
    /// The operations to run if all conditions hold.
    pub then: Vec<Op>,
    /// The operations to run if any condition fails.
    pub otherwise: Vec<Op>,
}

impl Transaction {
    /// Creates an unconditional transaction.
    #[must_use]
    pub const fn of(then: Vec<Op>) -> Self {
        Self { conditions: Vec::new(), then, otherwise: Vec::new() }
    }

    /// Returns whether the transaction is read-only.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.ops().all(|op| matches!(op, Op::Get(_)))
    }

    /// Returns the operations of both branches.
    pub fn ops(&self) -> impl Iterator<Item = &Op> {
        self.then.iter().chain(&self.otherwise)
    }

    /// Returns the number of conditions and operations.
    #[must_use]
    pub const fn keys(&self) -> usize {
        self.conditions.len() + self.then.len() + self.otherwise.len()
    }

    /// Returns the key of each condition and operation.
    pub(crate) fn all_keys(&self) -> impl Iterator<Item = &StrongKey> {
        let conditions = self.conditions.iter().map(|condition| &condition.key);
        conditions.chain(self.then.iter().chain(&self.otherwise).map(Op::key))
    }

    /// Like [`Self::all_keys`], without repetitions.
    pub(crate) fn distinct_keys(&self) -> impl Iterator<Item = &StrongKey> {
        let mut seen = BTreeSet::new();
        self.all_keys().filter(move |key| seen.insert(*key))
    }

    /// Checks the size limits.
    ///
    /// # Errors
    /// Returns a [`TransactionError`] if the transaction has too many keys or bytes.
    pub(crate) fn validate(&self) -> Result<(), TransactionError> {
        let keys = self.keys();
        if keys > limits::TRANSACTION_KEYS_MAX {
            return Err(TransactionError::TooManyKeys { keys });
        }
        let tested = self.conditions.iter().map(|condition| match &condition.test {
            Compare::Value(value) => condition.key.0.len() + value.bytes.len(),
            Compare::Revision(_) | Compare::Exists(_) | Compare::Version(_) | Compare::Between { .. } => {
                condition.key.0.len()
            }
        });
        // One key is free, so that any value that can be written can also be written conditionally.
        let free = self.conditions.first().map_or(0, |condition| condition.key.0.len());
        let bytes = tested.chain(self.ops().map(Op::bytes)).sum::<usize>() - free;
        if bytes > limits::TRANSACTION_BYTES_MAX {
            return Err(TransactionError::TooLarge { bytes: u64::try_from(bytes).unwrap_or(u64::MAX) });
        }
        Ok(())
    }
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    /// The key that was read, or `None` if it does not exist.
    Found(Option<Stored>),
    /// The key was set. Holds the revision at which it was created.
    Put(Revision),
    /// True if the key existed.
    Deleted(bool),
    /// The new value of the integer.
    Sum(i64),
    /// True if the key exists.
    Renewed(bool),
    /// The response of a program.
    Reply(Bytes),
}

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// True if all conditions held.
    pub succeeded: bool,
    /// The revision after the transaction, which is its own if it changed something.
    pub revision: Revision,
    /// The result of each executed operation.
    pub results: Vec<OpResult>,
}

/// The reason why a transaction failed. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TransactionError {
    /// The transaction has too many conditions and operations.
    #[error("a transaction of {keys} conditions and operations; at most {} are allowed", limits::TRANSACTION_KEYS_MAX)]
    TooManyKeys {
        /// The number of conditions and operations.
        keys: usize,
    },
    /// The transaction is too large.
    #[error("a transaction of {bytes} bytes; at most {} are allowed", limits::TRANSACTION_BYTES_MAX)]
    TooLarge {
        /// The size of its keys and values in bytes.
        bytes: u64,
    },
    /// The value to add to or to compare is not an integer, or the sum overflows 64 bits.
    #[error("the value of {:?} is not an integer, or would overflow 64 bits. Nothing was changed", .0.text())]
    NoNumber(StrongKey),
    /// The existing values of its keys are too large in total.
    #[error(
        "the keys of this transaction hold more than {} bytes of values: split it. Nothing was changed",
        limits::TRANSACTION_READ_BYTES_MAX
    )]
    ReadsTooMuch,
    /// Its results are too large.
    #[error(
        "this transaction would return more than {} bytes of values: get fewer keys, or list them. Nothing was changed",
        limits::TRANSACTION_RETURNED_BYTES_MAX
    )]
    ReturnsTooMuch,
    /// Its idempotency key was used for another transaction.
    #[error("this Idempotency-Key was used for another request: choose a new one for each. Nothing was changed")]
    NameReused,
    /// A program, or a read of several keys, has too many keys.
    #[error("a request for {keys} keys, which are too many")]
    TooManyProgramKeys {
        /// The number of keys.
        keys: usize,
    },
    /// A program wrote a key that it had not declared.
    #[error("the request writes {:?} without declaring it. Nothing was changed", .0.text())]
    UndeclaredKey(StrongKey),
}

impl TransactionError {
    /// Returns whether the transaction exceeds a size limit.
    #[must_use]
    pub const fn is_too_large(&self) -> bool {
        matches!(self, Self::TooLarge { .. } | Self::ReadsTooMuch | Self::ReturnsTooMuch)
    }
}

/// The idempotency key of a transaction: retries under the same key execute at most once. A client that sends
/// transactions sequentially keeps the id and increments the number, so that one row covers all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StrongIdempotencyKey {
    /// The session.
    pub id: RequestKey,
    /// The sequence number of the transaction within its session.
    pub number: u64,
}
