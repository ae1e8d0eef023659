//! Translates failures into error responses. Those that changed nothing and may pass get a code that clients retry.

use quorate_core::change::CrdtType;
use quorate_core::error::RequestError;
use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_READ_BYTES_MAX};
use quorate_core::listing::ListError;
use quorate_core::transaction::{ProgramLimits, StrongError, TransactionError};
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
        StrongError::NoMajority { write: false } | StrongError::NotBootstrapped { .. } => "CLUSTERDOWN",
        StrongError::Overloaded | StrongError::Abandoned => "TRYAGAIN",
        StrongError::Full => "OOM",
        _ => "ERR",
    };
    Error(format!("{code} {error}").into())
}

/// Like [`of_strong`], for a request that may have exceeded these limits.
pub(crate) fn of_program(error: &StrongError, limits: ProgramLimits) -> Error {
    let StrongError::Transaction(rejection) = error else { return of_strong(error) };
    let (verb, unit, max): (_, _, fn(ProgramLimits) -> usize) = match rejection {
        TransactionError::TooLarge { bytes } if *bytes <= limits.bytes as u64 => {
            ("write", "bytes for one key and its value", |_| TRANSACTION_BYTES_MAX)
        }
        TransactionError::TooLarge { .. } => ("send or write", "bytes", |limits| limits.bytes),
        TransactionError::ReadsTooMuch => ("read", "bytes", |_| TRANSACTION_READ_BYTES_MAX),
        TransactionError::ReturnsTooMuch => ("return", "bytes", |limits| limits.returned_bytes),
        TransactionError::TooManyProgramKeys { .. } => ("use", "keys", |limits| limits.keys),
        _ => return of_strong(error),
    };
    let (max, raised) = (max(limits), max(ProgramLimits::NEWEST));
    let remedy =
        if max < raised { format!(", or run `quorate upgrade finish` to allow {raised}") } else { String::new() };
    Error::new(format_args!(
        "a command or transaction may {verb} at most {max} {unit}: split it{remedy}. Nothing was changed"
    ))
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
