//! Redis commands as functions of the keys that they read. This crate has no sockets, threads or storage: the server
//! parses commands, groups them into a [`Batch`], and runs its [`Task`] on the node that has read the keys.
//!
//! ```text
//! task              a batch with its keys, as a program; `discovery` finds the keys that scripts have not declared
//! batch             the commands of one request; `evaluation` runs them within a `budget`
//! cost              how long a batch may take, which decides the thread that evaluates it
//! table             finds a command by its name
//! script/           Lua scripts
//! commands/         the commands on keys, one file for each type
//! spec              what a command declares: its arity, keys and guarantees
//! database          the keys as a batch sees them, with its changes
//! clock             the wall clock, its offset from the group's clock, and CPU time
//! object  key       how values and keys are stored
//! collection/       hashes, sets, lists and sorted sets, and the pages of large ones
//! crdt              how the sets and maps of eventual keys store bytes
//! reply  number     responses and their RESP encoding; Redis's number formats
//! glob              the patterns of `KEYS` and `MATCH`
//! error  limits  version
//! ```

mod batch;
mod budget;
mod clock;
pub mod collection;
mod commands;
mod cost;
pub mod crdt;
mod database;
mod discovery;
mod error;
mod evaluation;
pub mod glob;
pub mod key;
pub mod limits;
pub mod number;
pub mod object;
mod reply;
pub mod script;
mod spec;
pub mod table;
mod task;
#[cfg(test)]
mod transcript;
mod version;

pub use self::batch::{Batch, Command, Step};
pub use self::cost::Cost;
pub use self::error::Error;
pub use self::reply::{Protocol, Reply};
pub use self::spec::{Access, Eventual, Keys, Spec};
pub use self::task::{Task, evaluate_or_replace};
pub use self::version::REDIS_VERSION;
