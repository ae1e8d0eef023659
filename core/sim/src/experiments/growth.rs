//! The cost of growth: all further nodes start at once, and join a cluster of three. Each is a real control plane with
//! one shard, on a disk without delay. There are no keys, so all traffic is overhead.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::config::{Config, Placement, Trace};
use quorate_core::hash::Slice;
use quorate_core::id::{Address, NodeId};
use quorate_core::message::{Envelope, Message};
use quorate_core::node::{self, Node};
use quorate_core::rng::Rng;
use quorate_core::shard::{self, Shard};
use quorate_core::storage::MemoryStore;
use quorate_core::time::{Time, WallTime};

/// The latency of a message, and the resolution of timers.
const TICK: Duration = Duration::from_millis(5);
/// The time after which a run is given up.
const TIMEOUT: Duration = Duration::from_secs(1_200);

/// What a growth has cost until every node was ready, and all rebalancing was complete.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// The simulated time.
    pub took: Duration,
    /// The number of layout changes.
    pub layouts: u64,
    /// The number of messages of all nodes.
    pub messages: u64,
    /// Their size.
    pub bytes: u64,
}

/// Grows a cluster to `nodes`. Returns `None` if it does not settle.
#[must_use]
pub fn measure(nodes: usize, placement: Placement, seed: u64) -> Option<Cost> {
    let mut config = Config { trace: Trace::Off, strong_keys: false, ..Config::default() };
    config.cluster.placement = placement;
    let mut cluster = Cluster::default();
    let before = cluster.grow(3, &config, seed)?;
    cluster.grow(nodes, &config, seed).map(|cost| Cost { layouts: cost.layouts - before.layouts, ..cost })
}

struct Process {
    node: Node<MemoryStore>,
    shard: Shard<MemoryStore>,
    node_wake: Time,
    shard_wake: Time,
}

enum Input {
    Node(node::Input),
    Shard(shard::Input),
}

#[derive(Default)]
struct Cluster {
    now: Time,
    processes: Vec<Process>,
    by_name: BTreeMap<NodeId, usize>,
    /// The receiver, the sender and the wire form of each message.
    in_flight: Vec<(usize, usize, Vec<u8>)>,
}

impl Cluster {
    fn grow(&mut self, nodes: usize, config: &Config, seed: u64) -> Option<Cost> {
        (self.processes.len()..nodes).for_each(|index| self.start(index, config, seed));
        let is_settled =
            |Process { node, .. }: &Process| node.rings().layout().len() >= nodes && node.rings().is_all_settled();
        let mut cost = Cost::default();
        while !self.processes.iter().all(is_settled) || self.processes.iter().any(|one| one.node.not_ready().is_some())
        {
            cost.took = Some(cost.took + TICK).filter(|took| *took < TIMEOUT)?;
            cost.messages += self.in_flight.len() as u64;
            cost.bytes += self.in_flight.iter().map(|(.., bytes)| bytes.len() as u64).sum::<u64>();
            self.tick();
        }
        Some(Cost { layouts: self.processes[0].node.rings().id.version, ..cost })
    }

    fn start(&mut self, index: usize, config: &Config, seed: u64) {
        let name = NodeId::new(&format!("n{index}")).expect("a valid name");
        let [address, first] = [name.as_str(), "n0"].map(|name| Address::new(name).expect("a valid address"));
        let wall = WallTime(1_000_000).after(self.now.since(Time::ZERO));
        let start = node::Start {
            node: name.clone(),
            address,
            config: config.clone(),
            seeds: Vec::from([first]),
            discovery: node::discovery::Discovery::default(),
            wall,
        };
        let node = Node::start(self.now, start, MemoryStore::default(), Rng::labelled(seed, name.as_str()))
            .expect("an empty store");
        let (slices, config) = (Slice::all().collect(), config.clone());
        let start =
            shard::Start { node: name.clone(), actor: node.actor(), boot: node.boot(), index: 0, slices, config };
        let shard = Shard::start(self.now, start, MemoryStore::default()).expect("an empty store");
        self.processes.push(Process { node, shard, node_wake: self.now, shard_wake: self.now });
        self.by_name.insert(name, index);
        self.step(index, Input::Shard(shard::Input::Wall(wall.into())));
    }

    fn tick(&mut self) {
        self.now = self.now + TICK;
        let mut arrived = core::mem::take(&mut self.in_flight);
        // One node at a time, so that its state stays in the processor's cache.
        arrived.sort_by_key(|(to, ..)| *to);
        for (to, from, bytes) in arrived {
            let (from, envelope) =
                (self.processes[from].node.id().clone(), Envelope::decode(&bytes).expect("a valid message"));
            self.step(
                to,
                match envelope.message {
                    Message::Node(_) => Input::Node(node::Input::Message { from, envelope }),
                    _ => Input::Shard(shard::Input::Message { from, envelope }),
                },
            );
        }
        for index in 0..self.processes.len() {
            if self.processes[index].node_wake <= self.now {
                self.step(index, Input::Node(node::Input::Timer));
            }
            if self.processes[index].shard_wake <= self.now {
                self.step(index, Input::Shard(shard::Input::Timer));
            }
        }
    }

    /// Handles an input, and all that it causes within the process.
    fn step(&mut self, index: usize, input: Input) {
        let (Process { node, shard, node_wake, shard_wake }, mut inputs) =
            (&mut self.processes[index], VecDeque::from([input]));
        let mut send =
            |to: &NodeId, envelope: Envelope| self.in_flight.push((self.by_name[to], index, envelope.encode()));
        while let Some(input) = inputs.pop_front() {
            match input {
                Input::Node(node::Input::Durable { upto }) => _ = node.storage_mut().sync(upto),
                Input::Shard(shard::Input::Durable { upto }) => _ = shard.storage_mut().sync(upto),
                _ => {}
            }
            match input {
                Input::Node(input) => node.step(self.now, input).for_each(|output| match output {
                    node::Output::Send { to, envelope } => send(&to, envelope),
                    node::Output::Contact { address, envelope } => {
                        send(&NodeId::new(address.as_str()).expect("a name"), envelope);
                    }
                    node::Output::Sync { upto } => inputs.push_back(Input::Node(node::Input::Durable { upto })),
                    node::Output::Shards(event) => inputs.push_back(Input::Shard(shard::Input::Control(event))),
                    node::Output::Wake { at } => *node_wake = at,
                    _ => {}
                }),
                Input::Shard(input) => shard.step(self.now, input).for_each(|output| match output {
                    shard::Output::Send { to, envelope } => send(&to, envelope),
                    shard::Output::Sync { upto } => inputs.push_back(Input::Shard(shard::Input::Durable { upto })),
                    shard::Output::Control(event) => inputs.push_back(Input::Node(node::Input::Shard(event))),
                    shard::Output::Wake { at } => *shard_wake = at,
                    _ => {}
                }),
            }
        }
    }
}
