//! The command line.

pub(super) mod bench;
pub(super) mod commands;
pub(super) mod delete_all;
pub(super) mod demo;
pub(super) mod dev;
pub(super) mod load;
#[cfg(target_os = "linux")]
pub(super) mod lock;
pub(super) mod replan;
pub(super) mod scripting;
pub(super) mod sim;
