//! The settings and the results of a service that supplies seeds: DNS or a registry.

use alloc::string::String;
use alloc::vec::Vec;

use crate::id::{Address, NodeId};

/// How a node finds its cluster besides its seeds, and who may bootstrap one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Discovery {
    /// The service that lists the nodes, if any.
    pub service: Option<Service>,
    /// The nodes that bootstrap a cluster together. If there are any, only the first one does so.
    pub initial_nodes: Vec<NodeId>,
}

/// A kind of service that lists nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// A DNS name, whose addresses someone else maintains.
    Dns,
    /// A registry, in which each node enters itself.
    Registry,
}

/// The result of a lookup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The listed nodes, including this one. None if the lookup has failed.
    pub entries: Vec<Entry>,
    /// Why the lookup has failed, or this node's registration.
    pub error: Option<String>,
}

/// A listed node. The entry may be stale, and its address may belong to another node by now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name, if the service knows it.
    pub node: Option<NodeId>,
    /// Its address.
    pub address: Address,
}
