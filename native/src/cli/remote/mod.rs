//! The parts shared by all commands that talk to a running cluster: connection flags with failover, errors, and output.

pub(crate) mod arguments;
pub(crate) mod error;
pub(crate) mod limits;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod table;
mod token_file;
pub(crate) mod window;
