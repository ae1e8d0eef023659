//! The panels that act on the cluster: client requests, the workload and cluster-wide actions.

pub(crate) mod cluster;
pub(crate) mod console;
mod replication;
pub mod request_options;
pub(crate) mod sliders;
pub mod workload;
