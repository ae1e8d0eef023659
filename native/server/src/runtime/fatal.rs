//! Terminates the process after a storage failure.

use quorate_core::storage::StorageError;

/// The exit code after a storage failure: `EX_IOERR` of sysexits.h.
const EXIT_STORE_FAILED: i32 = 74;

/// Terminates the process. After a failure the contents of the disk are unknown, so the node could acknowledge data
/// that it does not have. If the store is corrupt, a new process replaces this one and salvages it.
pub(super) fn die(error: &StorageError) -> ! {
    tracing::error!("storage failure, stopping this node: {error}");
    crate::runtime::restart::if_corrupt();
    crate::observability::logging::close();
    std::process::exit(EXIT_STORE_FAILED);
}
