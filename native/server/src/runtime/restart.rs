//! Restarts a node in place when its store is corrupt. Startup salvages the store, and not every node has a supervisor
//! to restart it.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use quorate_storage::DataDirectory;

/// The data directory of this process's node.
static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Registers the data directory, once its store is open.
pub(crate) fn watch(directory: &Path) {
    let _ = DIRECTORY.set(directory.into());
}

/// Replaces this process by a new one with the same arguments if its store is marked as corrupt. Returns otherwise.
pub(crate) fn if_corrupt() {
    if DIRECTORY.get().is_some_and(|directory| DataDirectory::corrupt_mark(directory).exists()) {
        tracing::warn!("restarting to salvage the corrupt store");
        crate::observability::logging::close();
        let error = std::env::current_exe()
            .map_or_else(|error| error, |program| Command::new(program).args(std::env::args_os().skip(1)).exec());
        tracing::error!("cannot restart: {error}; start this node again");
    }
}
