//! Loads a node's state machines from its store, before any of their threads runs.

use quorate_core::hash::Slice;
use quorate_core::node::discovery::{Discovery, Service};
use quorate_core::node::{self, Node, StartError};
use quorate_core::rng::Rng;
use quorate_core::shard::{self, Shard};
use quorate_core::strong::{self, Strong};
use quorate_storage::Store;

use super::clock::Clock;
use super::shard_of;
use crate::config::{DiscoveryService, Settings};

/// State machines that have not taken a step yet.
pub(super) struct StateMachines {
    pub(super) node: Node<Store>,
    pub(super) shards: Vec<Shard<Store>>,
    pub(super) strong: Strong<Store>,
}

impl StateMachines {
    pub(super) fn load(settings: &Settings, store: &Store, clock: Clock, mut rng: Rng) -> Result<Self, StartError> {
        let start = node::Start {
            node: settings.node_id.clone(),
            address: settings.advertise.clone(),
            config: settings.core.clone(),
            seeds: settings.seeds.clone(),
            discovery: discovery(settings),
            wall: clock.wall(),
        };
        let mut node = Node::start(clock.now(), start, store.clone(), rng.fork())?;
        node.note_raft_settings(&settings.raft);
        let shard = |index| Shard::start(clock.now(), shard_start(settings, &node, index), store.keys_only());
        let shards = (0..u32::from(settings.shards)).map(shard).collect::<Result<Vec<_>, _>>()?;
        // The control plane waits for the report of the strong keys, but not for those of the shards.
        if shards.iter().any(Shard::holds_data) {
            node.note_data();
        }
        let strong = Strong::start_with(clock.now(), strong_start(settings, &node), settings.raft, store.clone(), rng)?;
        Ok(Self { node, shards, strong })
    }
}

fn discovery(settings: &Settings) -> Discovery {
    let kind = |service: &DiscoveryService| if service.registry.is_some() { Service::Registry } else { Service::Dns };
    Discovery { service: settings.discovery.as_ref().map(kind), initial_nodes: settings.initial_nodes.clone() }
}

fn shard_start(settings: &Settings, node: &Node<Store>, index: u32) -> shard::Start {
    let shards = usize::from(settings.shards);
    let own = |slice: &Slice| u32::try_from(shard_of(*slice, shards)) == Ok(index);
    shard::Start {
        node: settings.node_id.clone(),
        actor: node.actor(),
        boot: node.boot(),
        index,
        slices: Slice::all().filter(own).collect(),
        config: settings.core.clone(),
    }
}

fn strong_start(settings: &Settings, node: &Node<Store>) -> strong::Start {
    let (actor, boot, config) = (node.actor(), node.boot(), settings.core.clone());
    strong::Start { node: settings.node_id.clone(), actor, boot, config }
}
