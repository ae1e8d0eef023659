//! The simulated environment: hosts with their processes, clocks and disks, and the network between them. It holds
//! state and draws latencies and losses. It knows no clients and checks nothing, and `engine` decides what happens.

pub(super) mod bandwidth;
mod cluster;
pub(super) mod disk;
mod evaluator;
pub(super) mod host;
mod network;
pub(super) mod raft_settings;
pub(super) mod registry;
pub(super) mod slow_reads;

pub(super) use self::cluster::Cluster;
pub(super) use self::disk::StepCost;
pub(super) use self::evaluator::{Receipt, Script};
pub(super) use self::host::{
    CONTROL, Host, HostOutput, Part, REPLICATION_CHANGE, Release, address_of, name_of, true_wall,
};
pub(super) use self::network::{DeliveryOutcome, HostIndex, Link, Network};
