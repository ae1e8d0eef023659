//! Disks and their faults, and backups.

pub(super) mod backup;
pub(super) mod compression;
pub(super) mod corruption;
pub(super) mod disks;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(super) mod fsyncs;
pub(super) mod hung_reads;
pub(super) mod lost_wal;
