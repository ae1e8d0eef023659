//! The warnings about a node's disk.

use quorate_api::NodeWarning;
use quorate_api::wording::bytes;
use quorate_core::storage::Storage as _;

use crate::runtime::Runtime;

/// The free space below which a node warns, as in the alert `QuorateDiskLow`.
const FREE_BYTES_MIN: u64 = 2 << 30;

/// Returns the code and the message of the worst condition of the disk, if any.
pub(super) fn warning(runtime: &Runtime) -> Option<(&'static str, String)> {
    let store = runtime.store();
    match hang(runtime) {
        Some(message) => Some((NodeWarning::DISK_HUNG, message)),
        None => of_space(store.free_bytes()?, !store.has_space()),
    }
}

/// Describes a disk that does not complete writes.
pub(super) fn hang(runtime: &Runtime) -> Option<String> {
    let message = "a write to its disk has not returned for seconds, so it stores nothing. Check the disk, or stop the node, \
                   so that the others no longer wait for it";
    runtime.check().is_err().then(|| message.into())
}

/// Returns the code and the message for a disk with too few free bytes.
pub(super) fn of_space(free: u64, is_full: bool) -> Option<(&'static str, String)> {
    if is_full {
        let message = format!(
            "its disk has {} left, so it rejects writes with 507 disk_full; reads continue. Remove other files, enlarge \
             the disk, or delete keys",
            bytes(free)
        );
        return Some((NodeWarning::DISK_FULL, message));
    }
    let message = || format!("its disk has {} left. A full node rejects writes: add disk space or nodes", bytes(free));
    (free < FREE_BYTES_MIN).then(|| (NodeWarning::DISK_LOW, message()))
}
