//! Bulk transfers over slow links. Besides all other invariants, a transfer must complete in about the time that its
//! data needs, send that data about once, and cause neither a false death nor an election.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::limits;
use quorate_core::rng::Rng;

use crate::engine::World;
use crate::schedule::action::{Action, ClientOperation, CrashEffect, Setting};
use crate::schedule::layout_change::LayoutChange;
use crate::schedule::request_options::RequestOptions;
use crate::schedule::strong_operation::StrongOperation;
use crate::world::bandwidth::Bandwidth;
use crate::world::host::node_name;

/// The most bytes sent, in percent of the data.
const SENT_PERCENT_MAX: u64 = 150;
/// The time allowed for round trips and repair intervals, besides twice that for the data.
const OVERHEAD: Duration = Duration::from_secs(240);

/// A cause of bulk traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// A node joins.
    Join,
    /// A node leaves.
    Leave,
    /// A node returns, and others have hints for it.
    Hints,
    /// A node returns with old values, and there are no hints.
    AntiEntropy,
    /// A voter's disk is replaced.
    Snapshot,
}

impl Transfer {
    /// All causes.
    pub const ALL: [Self; 5] = [Self::Join, Self::Leave, Self::Hints, Self::AntiEntropy, Self::Snapshot];
}

/// One run.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The seed, which also picks the node.
    pub(crate) seed: u64,
    /// What is transferred.
    pub transfer: Transfer,
    /// The capacity of the links.
    pub(crate) bandwidth: Bandwidth,
    /// Their round-trip time.
    pub(crate) round_trip: Duration,
    /// The size of a value.
    pub value_bytes: usize,
    /// The number of keys.
    pub keys: usize,
    /// The time after which the node is partitioned for two seconds, which loses what is in flight. Such a run must
    /// only complete.
    pub(crate) interrupted_after: Option<Duration>,
}

impl Scenario {
    /// Returns a transfer of the largest values at 1 Mbit/s, with a round trip of 200 ms.
    #[must_use]
    pub const fn slowest(transfer: Transfer) -> Self {
        let (bandwidth, round_trip) =
            (Bandwidth::new(1_000_000, Duration::from_millis(200)), Duration::from_millis(200));
        let value_bytes = limits::VALUE_BYTES_DEFAULT - 2;
        Self { seed: 1, transfer, bandwidth, round_trip, value_bytes, keys: 12, interrupted_after: None }
    }

    /// Generates a scenario.
    #[must_use]
    pub fn swarm(seed: u64) -> Self {
        let mut rng = Rng::labelled(seed, "slow links");
        let value_bytes = 1_000_000 >> rng.below(8);
        Self {
            seed,
            transfer: *rng.pick(&Transfer::ALL).unwrap_or(&Transfer::Join),
            bandwidth: Bandwidth::new(1_000_000 << rng.below(5), Duration::from_millis(rng.below(250))),
            round_trip: Duration::from_millis(rng.between(2, 200)),
            value_bytes,
            keys: 8 + 2_000_000 / value_bytes,
            interrupted_after: rng.chance(400_000).then(|| Duration::from_millis(rng.below(20_000))),
        }
    }

    /// Runs the scenario. Returns the duration of the transfer, and the bytes sent in percent of its data.
    ///
    /// # Errors
    /// Describes the first violation.
    pub fn check(&self) -> Result<(Duration, u64), String> {
        self.run().map_err(|problem| format!("{problem}, in {self:?}"))
    }

    fn run(&self) -> Result<(Duration, u64), String> {
        let (mut world, node) = self.prepare()?;
        let before = self.replicas(&world);
        world.limit_bandwidth(self.bandwidth);
        world.apply(&match self.transfer {
            Transfer::Join => Action::Add,
            Transfer::Leave => Action::Layout { node: node.clone(), change: LayoutChange::Leave },
            Transfer::Hints | Transfer::AntiEntropy | Transfer::Snapshot => Action::Restart { node: node.clone() },
        });
        let took = self.complete(&mut world, &node)?;
        let moved = match self.transfer {
            Transfer::Join | Transfer::Leave => self.replicas(&world).difference(&before).count(),
            Transfer::Hints | Transfer::AntiEntropy => before.iter().filter(|(_, owner)| *owner == node).count(),
            Transfer::Snapshot => self.keys,
        };
        let sent = world.cluster.network.downlinks.as_ref().map_or(0, |links| links.bulk_bytes);
        let percent = sent * 100 / (moved.max(1) * self.value_bytes) as u64;
        if percent > SENT_PERCENT_MAX && self.interrupted_after.is_none() {
            return Err(format!("{percent} % of the data was sent"));
        }
        world.conclude().violations.first().map_or(Ok((took, percent)), |violation| Err(format!("{violation:?}")))
    }

    /// Fills a cluster over fast links. Returns it with the node that is to join, leave or return.
    fn prepare(&self) -> Result<(World, NodeId), String> {
        let nodes = if matches!(self.transfer, Transfer::Leave | Transfer::Hints) { 4 } else { 3 };
        let mut setting = Setting { seed: self.seed, nodes, strong: true, ..Setting::default() };
        (setting.network.latency_min, setting.network.latency_max) = (self.round_trip / 2, self.round_trip / 2);
        let (mut world, index) = (World::unrecorded(&setting), self.seed.to_le_bytes()[0] % nodes);
        let (node, writer) = (node_name(index), node_name((index + 1) % nodes));
        world.run_until(world.now() + Duration::from_secs(30));
        if !is_complete(&world) {
            return Err("the cluster did not form".into());
        }
        self.write(&mut world, &writer, "old");
        match self.transfer {
            Transfer::Join => return Ok((world, node_name(nodes))),
            Transfer::Leave => return Ok((world, node)),
            Transfer::Snapshot => world.apply(&Action::Crash { node: node.clone(), disk: CrashEffect::Lost }),
            Transfer::Hints | Transfer::AntiEntropy => world.apply(&Action::Stop { node: node.clone() }),
        }
        world.run_until(world.now() + Duration::from_secs(10));
        if self.transfer != Transfer::Snapshot {
            self.write(&mut world, &writer, "new");
        }
        Ok((world, node))
    }

    fn write(&self, world: &mut World, node: &NodeId, version: &str) {
        for key in self.key_names() {
            let (client, node, mut value) = (format!("{version} {key}"), node.clone(), format!("{version} {key} "));
            value.push_str(&"x".repeat(self.value_bytes.saturating_sub(value.len())));
            world.apply(&if self.transfer == Transfer::Snapshot {
                let operation = StrongOperation::Put { key: key.as_str().into(), value, informed: false, ttl_ms: None };
                Action::Strong { client, node, operation, retry: Vec::new() }
            } else {
                let operation = ClientOperation::Put { key, value, informed: false };
                Action::Client { client, node, operation, options: RequestOptions::default() }
            });
            world.run_until(world.now() + Duration::from_millis(5_000 / self.keys as u64));
        }
        world.run_until(world.now() + Duration::from_secs(10));
    }

    /// Runs until the transfer is complete, and returns its duration.
    fn complete(&self, world: &mut World, node: &NodeId) -> Result<Duration, String> {
        let term = |world: &World| world.strong_states().map(|(_, status)| status.term).max();
        let (began, first_term) = (world.now(), term(world));
        let timeout = OVERHEAD + self.bandwidth.time_for(2 * (self.keys * self.value_bytes) as u64);
        if let Some(after) = self.interrupted_after {
            world.run_until(began + after);
            let others = world.cluster.hosts().map(|host| host.node.clone()).filter(|other| other != node).collect();
            world.apply(&Action::Partition { groups: Vec::from([Vec::from([node.clone()]), others]) });
            world.run_until(world.now() + Duration::from_secs(2));
            world.apply(&Action::Heal);
        }
        world.run_until(world.now() + Duration::from_secs(5));
        while !is_complete(world) {
            let has_death = world
                .cluster
                .present()
                .filter_map(|host| host.control())
                .any(|node| node.membership().counts().dead > 0);
            // A leader that leaves is replaced.
            let has_election = term(world) != first_term && self.transfer != Transfer::Leave;
            if (has_death || has_election) && self.interrupted_after.is_none() {
                return Err(format!("heartbeats were starved by {}", world.now()));
            }
            if world.now().since(began) > timeout {
                return Err(format!("the transfer took more than {timeout:?}"));
            }
            world.run_until(world.now() + Duration::from_secs(2));
        }
        Ok(world.now().since(began))
    }

    fn key_names(&self) -> impl Iterator<Item = Key> + use<> {
        (0..self.keys).map(|number| Key::new(&format!("key{number}")).expect("a valid key"))
    }

    /// Returns each key with each of its owners.
    fn replicas(&self, world: &World) -> BTreeSet<(Key, NodeId)> {
        let ring = world.cluster.rings().expect("a cluster").ring();
        let owners = |key: Key| {
            ring.preference_list(Position::of(&key)).primaries().iter().map(move |owner| (key.clone(), owner.clone()))
        };
        self.key_names().flat_map(owners).collect()
    }
}

fn is_complete(world: &World) -> bool {
    world.is_settled() && world.cluster.present().all(|host| world.is_ready(&host.node)) && world.has_converged()
}
