//! A steady load on a fault-free cluster, for benchmarking the simulator. The load is the same on every platform; the
//! caller measures the time.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::{Key, NodeId};
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use crate::world::name_of;
use crate::{Action, ClientOperation, RequestOptions, Setting, World};

/// The number of keys, which are accessed uniformly.
const KEYS: u64 = 10_000;
/// The interval between operations: 100 per second.
const OPERATION_INTERVAL: Duration = Duration::from_millis(10);
/// The interval between writes during the initial fill.
const FILL_INTERVAL: Duration = Duration::from_millis(1);
/// The interval between readiness polls; their maximum number follows.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLLS_MAX: u32 = 600;

/// A cluster under load. Every key has been written once before the benchmark starts.
#[derive(Clone, Debug)]
pub struct Bench {
    world: World,
    nodes: Vec<NodeId>,
    rng: Rng,
    operations: u64,
    steps: u64,
}

impl Bench {
    /// Creates a cluster of `nodes` nodes, at least one, with default quorums and placement, and waits until all are
    /// ready. Events are checked but not recorded.
    ///
    /// # Panics
    /// If the cluster does not form within ten simulated minutes, which would be a bug.
    #[must_use]
    pub fn new(nodes: u16) -> Self {
        let setting = Setting { nodes: 1, ..Setting::default() };
        let mut world = World::unrecorded(&setting);
        (1..nodes).for_each(|_| world.grow());
        let mut bench = Self {
            world,
            nodes: (0..nodes).map(name_of).collect(),
            rng: Rng::labelled(setting.seed, "bench"),
            operations: 0,
            steps: 0,
        };
        let mut polls = 0;
        while bench.world.view().nodes.iter().any(|node| node.not_ready.is_some()) {
            assert!(polls < POLLS_MAX, "a fault-free cluster becomes ready");
            bench.pass(POLL_INTERVAL);
            polls += 1;
        }
        for number in 0..KEYS {
            bench.request(ClientOperation::Put { key: key(number), value: format!("value {number}"), informed: false });
            bench.pass(FILL_INTERVAL);
        }
        bench.pass(POLL_INTERVAL);
        bench.steps = 0;
        bench
    }

    /// Runs the load for the given duration: half reads and half writes, on random keys through random nodes.
    pub fn run(&mut self, duration: Duration) {
        let until = self.world.now() + duration;
        while self.world.now() < until {
            let key = key(self.rng.below(KEYS));
            let operation = if self.rng.chance(500_000) {
                ClientOperation::Get { key }
            } else {
                ClientOperation::Put { key, value: format!("value {}", self.rng.u64()), informed: false }
            };
            self.request(operation);
            self.pass(OPERATION_INTERVAL);
        }
    }

    /// Returns the number of simulation steps since the start: deliveries, timers and disk completions.
    #[must_use]
    pub const fn steps(&self) -> u64 {
        self.steps
    }

    fn request(&mut self, operation: ClientOperation) {
        let node = self.rng.pick(&self.nodes).expect("a cluster has nodes").clone();
        let client = format!("client {}", self.operations % 10);
        self.operations += 1;
        let options = RequestOptions::default();
        self.world.apply(&Action::Client { client, node, operation, options });
    }

    fn pass(&mut self, duration: Duration) {
        let until: Time = self.world.now() + duration;
        while self.world.next_at().is_some_and(|at| at <= until) {
            self.world.step();
            self.steps += 1;
        }
        self.world.run_until(until);
    }
}

fn key(number: u64) -> Key {
    Key::new(&format!("key-{number}")).expect("a valid key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_has_its_nominal_rate_and_violates_no_invariant() {
        let mut bench = Bench::new(3);
        let (before, began) = (bench.operations, bench.world.now());
        bench.run(Duration::from_secs(10));
        assert_eq!((bench.operations - before, bench.world.now().since(began)), (1_000, Duration::from_secs(10)));
        assert!(bench.steps() > 1_000);
        assert!(bench.world.violations().is_empty(), "{:?}", bench.world.violations());
        let view = bench.world.view();
        assert_eq!(view.nodes.iter().map(|node| node.keys).collect::<Vec<_>>(), [KEYS; 3]);
    }
}
