//! The end of a process whose store has failed.

use quorate_core::storage::StorageError;

/// The exit code of a node whose store failed: an input/output error, as sysexits.h has it.
const EXIT_STORE_FAILED: i32 = 74;

/// Ends the process. After a failure the content of the disk is unknown, and a node that went on would promise it.
/// If the store is corrupt, a new process takes its place and salvages it.
pub(super) fn die(error: &StorageError) -> ! {
    tracing::error!("the store cannot be relied on any more, so this node stops: {error}");
    crate::restart::if_corrupt();
    std::process::exit(EXIT_STORE_FAILED);
}
