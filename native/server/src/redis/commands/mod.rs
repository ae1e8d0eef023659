//! The commands of the server, and the `table` that finds any command by its name.

pub(super) mod cluster;
pub(super) mod command;
pub(super) mod control;
pub(super) mod introspection;
pub(super) mod keyspace;
pub(super) mod scripts;
pub(super) mod subcommand;
pub(super) mod table;
