//! What all tasks share: processes, directories, tools and progress output.

#[cfg(unix)]
pub(super) mod cluster;
pub(super) mod command;
pub(super) mod directory;
#[cfg(unix)]
pub(super) mod process_group;
pub(super) mod progress;
pub(super) mod tools;
pub(super) mod workspace;
