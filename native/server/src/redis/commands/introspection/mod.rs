//! The commands with which clients and tools learn about this node.
//!
//! ```text
//! client    CLIENT: the connections
//! commands  COMMAND: the command tables
//! config    CONFIG: the settings, under Redis's names
//! info      INFO, ROLE and WAIT: the node's state
//! ```

mod client;
mod commands;
mod config;
mod info;

use super::command::ServerCommand;

pub(crate) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::asynchronous("client", -2, |call| Box::pin(client::run(call))),
    ServerCommand::asynchronous("command", -1, |call| Box::pin(commands::run(call))),
    ServerCommand::sync("config", -2, config::run),
    ServerCommand::asynchronous("info", -1, |call| Box::pin(info::run(call))),
    ServerCommand::sync("role", 1, |_| Ok(info::role())),
    ServerCommand::asynchronous("wait", 3, |call| Box::pin(info::wait(call))),
];
