//! Calls that may wait for a disk or a lock, in code that can run on a connection thread.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Returns true inside a runtime that can move its tasks to another thread.
pub(crate) fn is_supported() -> bool {
    Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Runs `work`. On a connection thread, another thread serves the connections meanwhile.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    if is_supported() { tokio::task::block_in_place(work) } else { work() }
}
