//! Lua scripts: `EVAL` and `EVAL_RO`. The client's node replaces the digest of an `EVALSHA` by its source.
//!
//! ```text
//! interpreter       a thread's Lua state and compiled scripts; runs one script
//! sandbox.lua       removes or guards the unsafe parts of Lua's libraries, and makes the globals read-only
//! api  resp         the table `redis`; conversions between Lua values and RESP
//! json  bit  random the libraries `cjson` and `bit`; `math.random`
//! strings  pattern  the string functions that Lua's own versions cannot interrupt
//! native            arguments and errors of the functions above
//! source  budget    the `#!lua` line and compilation; the limits of time and memory
//! ```

mod api;
mod bit;
mod budget;
mod interpreter;
mod json;
mod native;
mod pattern;
mod random;
mod resp;
mod source;
mod strings;
#[cfg(test)]
mod tests;

use bytes::Bytes;

use self::interpreter::{Failure, Invocation};
pub use self::source::{check, check_size, digest};
use crate::database::Database;
use crate::error::Error;
use crate::number::integer;
use crate::reply::Reply;
use crate::spec::{Keys, Spec};

/// The stack that a thread needs to run scripts.
pub const STACK_BYTES: usize = 16 * 1_024 * 1_024;

/// The response to an `EVALSHA` whose script is not cached. Clients then send the source.
pub const NO_SCRIPT: Error = Error::fixed("NOSCRIPT No matching script. Please use EVAL.");

pub(crate) const COMMANDS: &[Spec] = &[
    Spec::writes("eval", -3, |db, args| eval(db, args, false)).keys(Keys::Counted(2)),
    Spec::reads("eval_ro", -3, |db, args| eval(db, args, true)).keys(Keys::Counted(2)),
    Spec::writes("evalsha", -3, |_, _| Err(NO_SCRIPT)).keys(Keys::Counted(2)),
    Spec::reads("evalsha_ro", -3, |_, _| Err(NO_SCRIPT)).keys(Keys::Counted(2)),
];

/// Splits the arguments of `EVAL` or `EVALSHA` into the script's keys and its other arguments.
///
/// # Errors
/// If the number of keys is invalid.
pub fn split_keys(args: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), Error> {
    let count = usize::try_from(integer(&args[2])?).map_err(|_| Error::new("Number of keys can't be negative"))?;
    args[3..].split_at_checked(count).ok_or(Error::fixed("ERR Number of keys can't be greater than number of args"))
}

/// Unlike other commands, a script that raises an error keeps the writes that it has made.
fn eval(db: &mut Database<'_>, args: &[Bytes], is_read_only: bool) -> Result<Reply, Error> {
    let (keys, arguments) = split_keys(args)?;
    check_size(&args[1]).map_err(|error| db.budget.reject(error))?;
    let protocol = db.protocol;
    db.budget.is_atomic.set(true);
    let result = interpreter::run(db, &Invocation { source: &args[1], keys, arguments, is_read_only });
    db.protocol = protocol;
    match result {
        Ok(encoded) => Ok(Reply::Encoded(encoded.into())),
        Err(Failure::Raised(error)) => Err(error),
        Err(Failure::Aborted(reason)) => Err(db.budget.reject(Error::new(reason))),
    }
}
