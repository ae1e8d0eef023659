//! Fault injection for tests with real processes: the disk stalls while a given file exists. Not included in releases.

use std::path::PathBuf;
use std::sync::LazyLock;
use std::thread;
use std::time::Duration;

/// The environment variable that names the file.
const VARIABLE: &str = "PLANTED_STUCK_DISK";
const POLL_INTERVAL: Duration = Duration::from_millis(5);

static FILE: LazyLock<Option<PathBuf>> = LazyLock::new(|| std::env::var_os(VARIABLE).map(Into::into));

/// Blocks while the disk is stalled.
pub(super) fn wait() {
    while FILE.as_ref().is_some_and(|file| file.exists()) {
        thread::sleep(POLL_INTERVAL);
    }
}
