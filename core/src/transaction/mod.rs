//! Transactions on strong keys, as clients ask for them, and their outcomes. Plain data: `strong` carries them out.

mod request;

use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::request::{
    Changed, Found, KeyPage, KeyRange, Moment, StrongAnswer, StrongError, StrongQuery, StrongReply, StrongRequest,
};
use crate::id::{NameError, RequestKey};
use crate::limits;
use crate::value::Value;

/// The number of a change. All strong keys share one count, which grows by one with each transaction that changes something,
/// and jumps ahead after a restore or a force.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Revision(pub u64);

impl Revision {
    /// The next revision.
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
    /// Checks the length.
    ///
    /// # Errors
    /// [`NameError::Length`].
    pub fn new(bytes: impl Into<Bytes>) -> Result<Self, NameError> {
        let bytes = bytes.into();
        let length = bytes.len();
        if length == 0 || length > limits::KEY_BYTES_MAX {
            return Err(NameError::Length { what: "a key", max: limits::KEY_BYTES_MAX, length });
        }
        Ok(Self(bytes))
    }

    /// The bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The key as text; bytes that are not UTF-8 are replaced.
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

/// A key with its value, as of some revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The revision of the last change.
    pub revision: Revision,
    /// The revision at which the key began to exist. It grows with each holder of a lock, and so serves as a fencing token.
    pub created: Revision,
    /// The end of the key, in milliseconds of the group's clock; `None` is never.
    pub deadline_ms: Option<u64>,
    /// The value.
    pub value: Value,
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The key.
    pub key: StrongKey,
    /// The test that it must pass.
    pub test: Test,
}

/// A test of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Test {
    /// The key was changed last at this revision.
    Revision(Revision),
    /// The key has this value.
    Value(Value),
    /// The key exists, or does not.
    Exists(bool),
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deed {
    /// Reads a key, as the steps before have left it.
    Get(StrongKey),
    /// Sets a key.
    Put {
        /// The key.
        key: StrongKey,
        /// The value.
        value: Value,
        /// The time to live in milliseconds; `None` is for ever.
        ttl_ms: Option<u64>,
    },
    /// Removes a key.
    Delete(StrongKey),
    /// Adds to a whole number, which is 0 if the key does not exist.
    Add {
        /// The key.
        key: StrongKey,
        /// The number to add.
        amount: i64,
    },
    /// Sets the end of a key. That is no change: its revision stays.
    Renew {
        /// The key.
        key: StrongKey,
        /// The time to live in milliseconds; `None` is for ever.
        ttl_ms: Option<u64>,
    },
}

impl Deed {
    /// The key that it is about.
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

/// Conditions, and the steps that follow from them. It is carried out as a whole, at one moment of all strong keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// All of them must hold for `then`.
    pub conditions: Vec<Condition>,
    /// The steps if all conditions hold.
    pub then: Vec<Deed>,
    /// The steps if one does not hold.
    pub otherwise: Vec<Deed>,
}

impl Transaction {
    /// Steps without a condition.
    #[must_use]
    pub const fn of(then: Vec<Deed>) -> Self {
        Self { conditions: Vec::new(), then, otherwise: Vec::new() }
    }

    /// True if it can change nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.then.iter().chain(&self.otherwise).all(|deed| matches!(deed, Deed::Get(_)))
    }

    /// The number of its conditions and steps.
    #[must_use]
    pub const fn keys(&self) -> usize {
        self.conditions.len() + self.then.len() + self.otherwise.len()
    }

    /// Checks the bounds.
    ///
    /// # Errors
    /// [`TransactionError`].
    pub fn validate(&self) -> Result<(), TransactionError> {
        let deeds = || self.then.iter().chain(&self.otherwise);
        let keys = self.keys();
        if keys > limits::TRANSACTION_KEYS_MAX {
            return Err(TransactionError::TooManyKeys { keys });
        }
        let tested = self.conditions.iter().map(|condition| match &condition.test {
            Test::Value(value) => condition.key.0.len() + value.bytes.len(),
            Test::Revision(_) | Test::Exists(_) => condition.key.0.len(),
        });
        let bytes = tested.chain(deeds().map(Deed::bytes)).sum::<usize>();
        if bytes > limits::TRANSACTION_BYTES_MAX {
            return Err(TransactionError::TooLarge { bytes: u64::try_from(bytes).unwrap_or(u64::MAX) });
        }
        Ok(())
    }
}

/// The result of one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Done {
    /// The key that was read; `None` if it does not exist.
    Found(Option<Stored>),
    /// The key was set. Returns the revision at which it began to exist.
    Put(Revision),
    /// True if the key existed.
    Deleted(bool),
    /// The new number.
    Sum(i64),
    /// True if the key exists.
    Renewed(bool),
}

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// True if all conditions held.
    pub succeeded: bool,
    /// The revision after the transaction: its own, if it changed something.
    pub revision: Revision,
    /// The result of each step that was carried out.
    pub results: Vec<Done>,
}

/// An error of a transaction. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TransactionError {
    /// It names too many keys.
    #[error("a transaction of {keys} conditions and steps; at most {} are possible", limits::TRANSACTION_KEYS_MAX)]
    TooManyKeys {
        /// The number of conditions and steps.
        keys: usize,
    },
    /// It is too large.
    #[error("a transaction of {bytes} bytes; at most {} are possible", limits::TRANSACTION_BYTES_MAX)]
    TooLarge {
        /// The bytes of its keys and values.
        bytes: u64,
    },
    /// A value to add to is no whole number, or the sum does not fit 64 bits.
    #[error("nothing can be added to {0:?}: its value is no whole number, or the sum would be too large")]
    NoNumber(StrongKey),
    /// The existing values of its keys are too large together.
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
    /// Its name belongs to another transaction.
    #[error("this Idempotency-Key was used for another request: choose a new one for each. Nothing was changed")]
    NameReused,
}

impl TransactionError {
    /// True if the transaction exceeds a limit in bytes.
    #[must_use]
    pub const fn is_too_large(&self) -> bool {
        matches!(self, Self::TooLarge { .. } | Self::ReadsTooMuch | Self::ReturnsTooMuch)
    }
}

/// The name of a transaction: one that is sent again under its name is carried out once. A client that sends its transactions
/// one after the other keeps the id and counts up the number; then one row remembers all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransactionName {
    /// The session.
    pub id: RequestKey,
    /// The number of the transaction in its session.
    pub number: u64,
}
