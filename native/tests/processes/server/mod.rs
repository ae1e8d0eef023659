//! One server process: its settings, signals and limits.

pub(super) mod check;
pub(super) mod departures;
pub(super) mod limits;
pub(super) mod memory;
pub(super) mod oversized;
pub(super) mod ranges;
pub(super) mod reload;
pub(super) mod settings;
pub(super) mod startup;
#[cfg(target_os = "linux")]
pub(super) mod supervisor;
