//! Translates failures into error responses. Those that changed nothing and may pass get a code that clients retry.

use quorate_core::change::CrdtType;
use quorate_core::error::RequestError;
use quorate_core::limits::{
    PROGRAM_KEYS_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_READ_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX,
};
use quorate_core::listing::ListError;
use quorate_core::transaction::{StrongError, TransactionError};
use quorate_redis::Error;
use quorate_redis::number::NOT_AN_INTEGER;

use crate::memory::Exhausted;
use crate::redis::limits::EVENTUAL_READ_BYTES_MAX;

/// The response to a write whose outcome is unknown. Clients must not retry it by themselves.
const UNKNOWN_OUTCOME: Error = Error::fixed(
    "ERR the outcome is unknown: the command was not confirmed in time, and may or may not take effect. Closing the \
     connection",
);

pub(crate) fn of_strong(error: &StrongError) -> Error {
    let code = match error {
        StrongError::NoMajority { write: true } => return UNKNOWN_OUTCOME,
        StrongError::Transaction(error) => return of_transaction(error),
        StrongError::NoMajority { write: false } | StrongError::NotBootstrapped { .. } => "CLUSTERDOWN",
        StrongError::Overloaded | StrongError::Abandoned => "TRYAGAIN",
        StrongError::Full => "OOM",
        _ => "ERR",
    };
    Error(format!("{code} {error}").into())
}

fn of_transaction(error: &TransactionError) -> Error {
    let (verb, max, unit) = match error {
        TransactionError::TooLarge { .. } => ("send or write", TRANSACTION_BYTES_MAX, "bytes"),
        TransactionError::ReadsTooMuch => ("read", TRANSACTION_READ_BYTES_MAX, "bytes"),
        TransactionError::ReturnsTooMuch => ("return", TRANSACTION_RETURNED_BYTES_MAX, "bytes"),
        TransactionError::TooManyProgramKeys { .. } => ("use", PROGRAM_KEYS_MAX, "keys"),
        _ => return Error::new(error),
    };
    Error::new(format_args!("a command or transaction may {verb} at most {max} {unit}: split it. Nothing was changed"))
}

pub(crate) fn of_memory(error: Exhausted) -> Error {
    Error(format!("OOM {error}").into())
}

/// Translates the failure of a request for an eventual key that has changed nothing.
pub(crate) fn of_eventual(error: &RequestError) -> Error {
    let code = match error {
        RequestError::QuorumNotMet { .. } | RequestError::Timeout { .. } | RequestError::NotReady { .. } => {
            "CLUSTERDOWN"
        }
        RequestError::Overloaded | RequestError::HotKey { .. } | RequestError::Abandoned => "TRYAGAIN",
        RequestError::WrongType { found: None, needed: Some(CrdtType::Counter) } => return NOT_AN_INTEGER,
        RequestError::WrongType { .. } => return Error::WRONG_TYPE,
        RequestError::Overflow => return Error::OVERFLOW,
        RequestError::UpgradeUnfinished { .. } => {
            return Error(format!("CLUSTERDOWN {error}: run `quorate upgrade finish`").into());
        }
        _ => "ERR",
    };
    Error(format!("{code} {error}").into())
}

/// Returns the error for a command that exceeds the eventual port's limit on values.
pub(crate) fn reads_too_much() -> Error {
    Error::new(format_args!("the values of these keys exceed {EVENTUAL_READ_BYTES_MAX} bytes: name fewer keys at once"))
}

pub(crate) fn of_list(error: &ListError) -> Error {
    let code = if *error == ListError::Overloaded { "TRYAGAIN" } else { "CLUSTERDOWN" };
    Error(format!("{code} {error}").into())
}

/// Returns whether a request has changed nothing, and its parts may be within the limits.
pub(crate) const fn is_too_large(error: &StrongError) -> bool {
    match error {
        StrongError::Transaction(TransactionError::TooManyProgramKeys { .. }) => true,
        StrongError::Transaction(error) => error.is_too_large(),
        _ => false,
    }
}

/// Adapts the error of one part of a large delete. Its code must not claim that nothing has changed.
pub(crate) fn after_deleting(count: i64, error: Error) -> Error {
    if count == 0 {
        error
    } else {
        Error::new(format_args!(
            "only {count} keys were deleted: repeat the command. The others failed with: {}",
            error.0
        ))
    }
}
