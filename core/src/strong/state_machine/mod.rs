//! The replicated state machine: the strong keys, their history and their idempotency keys, as rows of the store. It is
//! deterministic: the same command on the same rows gives the same rows on every replica. So nothing here reads a local
//! clock or setting (both come with the command), sends a message, or knows who leads.
//!
//! ```text
//! command  state                   what a log entry holds; the metadata of one replica
//! apply                            applies entries, through:
//!   transaction  idempotency         one transaction, executed at most once
//!   effects                          the effects of programs, applied at most once
//!   expiry  compaction               the removal of expired keys and old history
//!   revision                         the rows of one revision
//! history  changes                 reads at a revision; changes for watches
//! catalog                          the names and numbers of the Redis keys, apart from their values
//! prefetch                         the rows that commands and queries are going to read
//! rows  codec  write_buffer        row keys, row contents, and batched writes
//! model                            a naive reference for tests and the simulator
//! ```

mod apply;
mod catalog;
mod changes;
mod codec;
mod command;
mod compaction;
mod effects;
mod expiry;
mod history;
mod idempotency;
mod idempotency_cache;
#[cfg(any(test, feature = "inspection"))]
pub mod model;
mod prefetch;
mod revision;
mod rows;
mod state;
#[cfg(test)]
mod tests;
mod transaction;
mod write_buffer;

pub(super) use self::changes::Events;
pub(super) use self::codec::{corrupt_row, decode, encode, if_readable, is_corrupt_row};
pub use self::command::key_of;
pub(super) use self::command::{Action, Applied, Command, ProgramReply, clock_of};
pub(super) use self::expiry::{ExpiryBatch, position_after};
pub(super) use self::idempotency::fingerprint;
pub(super) use self::prefetch::prefetch_rows;
pub(super) use self::rows::{Generation, key_of_now, successor};
#[cfg(test)]
pub(super) use self::state::State;
pub(super) use self::state::StateMachine;
pub(super) use self::write_buffer::{Change, write_row};
