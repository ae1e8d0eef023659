//! Starting, changing and operating a cluster.

pub(super) mod basics;
pub(super) mod directory_copies;
pub(super) mod events;
pub(super) mod faults;
pub(super) mod identity;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(super) mod late_threads;
pub(super) mod ownership;
pub(super) mod readiness;
pub(super) mod removed_nodes;
pub(super) mod replication;
pub(super) mod under_load;
