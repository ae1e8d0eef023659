//! The panels that act on the cluster: client requests, the workload and cluster-wide actions.

pub(crate) mod cluster;
pub mod console;
mod replication;
pub mod request_options;
pub mod sliders;
pub mod workload;
