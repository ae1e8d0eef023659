//! Helpers shared by the protocol tests: node names, the number of repetitions, and the location of the recorded
//! schedules. Also the core's fuzz targets.

pub mod untrusted;

use std::path::{Path, PathBuf};

use quorate_core::id::NodeId;

/// Returns the directory of the recorded schedules.
pub fn schedules() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("schedules")
}

/// Returns how often a test repeats its check: `exhaustive` times under `cargo xtask test --all`, otherwise `usual`.
pub fn repetitions<T>(usual: T, exhaustive: T) -> T {
    if std::env::var_os("EXHAUSTIVE_TESTS").is_some() { exhaustive } else { usual }
}

/// Returns the node id with this name.
///
/// # Panics
/// If the name is not a valid node id.
#[must_use]
pub fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("a valid name")
}
