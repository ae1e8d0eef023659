//! The workload on strong keys: clients compare-and-swap, transfer money, append, list and watch, through random nodes
//! and during faults.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{CLIENTS, Draw, SETTLING, ns};
use crate::{Action, DiskFault, StrongOperation};

/// The number of operations per run.
const OPERATIONS: u64 = 500;
/// The keys that they use.
pub(super) const KEYS: [&str; 5] = ["lock", "leader", "config", "a", "a/b"];
/// The counters between which money is transferred.
const ACCOUNTS: [&str; 3] = ["alice", "bob", "carol"];
/// The key of the list that clients append to.
const LIST: &str = "list";
/// The number of clients that watch all keys.
const WATCHERS: u64 = 4;

impl Draw {
    /// Draws the operations on strong keys.
    pub(super) fn use_strong_keys(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "strong");
        let (begin, end) = (Time::ZERO + SETTLING / 2, Time::ZERO + self.scale.duration);
        for number in 0..OPERATIONS {
            let mut at = Time(rng.between(begin.0, end.0));
            let together = if rng.chance(200_000) { rng.between(2, 8) } else { 1 };
            for turn in 0..together {
                let operation = draw_operation(&mut rng, number, turn);
                self.send_strong_request(at, operation, &mut rng);
                at = at + Duration::from_millis(rng.below(10));
            }
        }
        for _ in 0..WATCHERS {
            let at = Time(begin.0 + rng.below(ns(self.scale.duration / 2)));
            self.send_strong_request(at, StrongOperation::Watch, &mut rng);
        }
    }

    /// Corrupts rows of the strong keys in half of the runs, and restarts some of the affected nodes.
    pub(super) fn corrupt_strong_keys(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "corrupt strong keys");
        // An operator who forces a layout may discard the last intact replica.
        if rng.chance(500_000) || self.forces_layout() {
            return;
        }
        for _ in 0..rng.between(2, 12) {
            let at = Time::ZERO + SETTLING + Duration::from_nanos(rng.below(ns(self.scale.duration - SETTLING)));
            let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
            self.at(at, Action::Disk { node: node.clone(), fault: DiskFault::CorruptStrong });
            if rng.chance(500_000) {
                self.crash_and_restart(at, at + Duration::from_millis(rng.below(1_000)), node);
            }
        }
    }

    fn send_strong_request(&mut self, at: Time, operation: StrongOperation, rng: &mut Rng) {
        let node = |rng: &mut Rng| rng.pick(&self.nodes).expect("a cluster has nodes").clone();
        let tries = if rng.chance(500_000) { rng.between(1, 3) } else { 0 };
        let retry: Vec<NodeId> = (0..tries).map(|_| node(rng)).collect();
        let client = String::from(*rng.pick(&CLIENTS).expect("the list is not empty"));
        let action = Action::Strong { client, node: node(rng), operation, retry };
        self.at(at, action);
    }
}

fn draw_operation(rng: &mut Rng, number: u64, turn: u64) -> StrongOperation {
    let pick = |rng: &mut Rng, names: &[&str]| String::from(*rng.pick(names).expect("the list is not empty"));
    let key = pick(rng, &KEYS);
    match rng.below(23) {
        0..6 => StrongOperation::Get { key },
        6 => StrongOperation::List,
        7 => StrongOperation::Delete { key },
        8..12 => {
            let (from, to) = (pick(rng, &ACCOUNTS), pick(rng, &ACCOUNTS));
            StrongOperation::Transfer { from, to, amount: i64::try_from(rng.between(1, 9)).expect("small") }
        }
        // The operations of a burst share `number`, and there are fewer than ten of them.
        20..23 => StrongOperation::Append { key: LIST.into(), number: number * 10 + turn },
        _ => {
            let ttl_ms = rng.chance(300_000).then(|| rng.between(100, 20_000));
            StrongOperation::Put { key, value: format!("{number}"), informed: rng.chance(500_000), ttl_ms }
        }
    }
}
