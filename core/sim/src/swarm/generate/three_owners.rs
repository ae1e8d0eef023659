//! Races that need to know a key's owners, or a stable cluster. They start on three nodes without random faults.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::change::Edit;
use quorate_core::id::{Key, NodeId};
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Mode, SETTLING};
use crate::check::CRDT_PREFIX;
use crate::{Action, ClientOperation, CrashEffect, DiskFault, RequestOptions, Schedule, Setting, Step, node_name};

/// One in this many consecutive seeds is such a run.
const PERIOD: u64 = 25;

/// Returns the schedule of a seed, if it is one of these runs.
pub(super) fn schedule(seed: u64, mode: Mode) -> Option<Schedule> {
    if seed % PERIOD != PERIOD / 2 || !matches!(mode, Mode::Safety | Mode::Crdt | Mode::Liveness) {
        return None;
    }
    let mut rng = Rng::labelled(seed, "three owners");
    let mut setting = Setting {
        seed,
        nodes: 3,
        optimistic_writes: true,
        busy_from: rng.chance(500_000).into(),
        ..Setting::default()
    };
    let mut nodes = [0, 1, 2].map(node_name);
    rng.shuffle(&mut nodes);
    let mut script = Script { rng, now: Time::ZERO + SETTLING, steps: Vec::new() };
    if mode == Mode::Crdt {
        setting.repair.collect_after = Duration::from_secs(1);
        setting.repair.collect_interval = Duration::from_secs(3);
        script.fill_one_disk(&nodes);
        script.restore_after_collection(&nodes);
    } else if mode == Mode::Liveness {
        script.lose_an_owner_while_a_joiner_is_down(&nodes);
    } else {
        script.propose_in_a_circle(&nodes);
        script.overwrite_before_widening(&nodes);
    }
    Some(Schedule { setting, steps: script.steps })
}

struct Script {
    rng: Rng,
    now: Time,
    steps: Vec<Step>,
}

impl Script {
    /// All owners propose at once, and each reaches one neighbour long before the other.
    fn propose_in_a_circle(&mut self, nodes @ [a, b, c]: &[NodeId; 3]) {
        let (key, latency_ms) = (self.written_by_all("circle", nodes), self.rng.between(20, 80));
        for (from, to) in [(a, b), (b, c), (c, a)] {
            self.link(from, to, Some(latency_ms));
        }
        for _ in 0..20 {
            nodes.iter().for_each(|node| self.put(node, &key, false));
            self.wait(600).get(a, &key, 2);
            self.wait(200);
        }
        self.act(Action::Heal);
    }

    /// `c` accepts a proposal and overwrites it, before a version on `b` makes `a` widen it. Then `a` loses its disk,
    /// unless the simulator finds that the cluster could not tolerate that.
    fn overwrite_before_widening(&mut self, nodes @ [a, b, c]: &[NodeId; 3]) {
        let key = self.written_by_all("widened", nodes);
        self.get(b, &key, 2);
        self.wait(1_000).cut(&[(b, a), (b, c), (c, a)]);
        self.put(b, &key, true);
        self.wait(14).link(b, a, Some(100));
        self.cut(&[(c, b)]);
        self.put(a, &key, false);
        self.wait(19).get(c, &key, 1);
        self.wait(19).link(c, b, Some(0));
        self.link(b, c, Some(0));
        self.put(c, &key, true);
        self.wait(170).cut(&[(b, a), (a, b), (a, c)]);
        self.wait(250).get(c, &key, 2);
        self.wait(100).restart(a, CrashEffect::Lost);
        self.wait(500).act(Action::Heal);
        self.wait(2_000).get(c, &key, 3);
    }

    /// Every node gets increments while one disk is full. As the first fault of the run, that must fail none of them.
    fn fill_one_disk(&mut self, nodes: &[NodeId; 3]) {
        let key = Key::new(&format!("{CRDT_PREFIX}full")).expect("a valid key");
        self.act(Action::Disk { node: nodes[0].clone(), fault: DiskFault::Full });
        for (power, node) in (0..12).zip(nodes.iter().cycle()) {
            let change = Edit::Add(4_i64.pow(power)).into();
            self.request(node, ClientOperation::Change { key: key.clone(), change }, 2);
            self.now = self.now + Duration::from_millis(100);
        }
        self.act(Action::Disk { node: nodes[0].clone(), fault: DiskFault::Healthy });
    }

    /// A node is restored from a copy that has deleted counters, and increments them before it has synced.
    fn restore_after_collection(&mut self, [a, b, _]: &[NodeId; 3]) {
        let keys: Vec<Key> =
            (0..16).map(|number| Key::new(&format!("{CRDT_PREFIX}{number}")).expect("a valid key")).collect();
        let add = |key: &Key, amount| ClientOperation::Change { key: key.clone(), change: Edit::Add(amount).into() };
        keys.iter().for_each(|key| self.request(b, add(key, 1), 2));
        self.wait(1_000).act(Action::Disk { node: a.clone(), fault: DiskFault::Copied });
        keys.iter().for_each(|key| self.request(a, ClientOperation::Delete { key: key.clone(), informed: false }, 2));
        // The simulator restores a copy only after 20 seconds of stability, when the other nodes can tell that it is
        // old.
        self.wait(25_000).restart(a, CrashEffect::RolledBack);
        keys.iter().for_each(|key| self.wait(3).request(a, add(key, 4), 2));
    }

    /// A node joins, and crashes before it has pulled its keys. It returns after an owner is permanently lost.
    fn lose_an_owner_while_a_joiner_is_down(&mut self, nodes @ [a, b, c]: &[NodeId; 3]) {
        let joiner = node_name(3);
        for number in 0..8 {
            self.written_by_all(&format!("before {number}"), nodes);
        }
        self.act(Action::Add);
        self.wait(400).act(Action::Crash { node: joiner.clone(), disk: CrashEffect::Kept });
        self.wait(60_000).act(Action::Crash { node: b.clone(), disk: CrashEffect::Kept });
        self.wait(1_000).act(Action::HealCore { core: Vec::from([a.clone(), c.clone(), joiner]) });
    }

    /// Returns a key for which each node holds a lease of dots, without which it proposes nothing.
    fn written_by_all(&mut self, name: &str, nodes: &[NodeId]) -> Key {
        let key = Key::new(name).expect("a valid key");
        for node in nodes {
            self.put(node, &key, false);
            self.wait(300);
        }
        key
    }

    /// Waits for up to a fifth longer than given.
    fn wait(&mut self, ms: u64) -> &mut Self {
        self.now = self.now + Duration::from_micros(self.rng.between(ms * 1_000, ms * 1_200));
        self
    }

    fn act(&mut self, action: Action) {
        self.steps.push(Step { at: self.now, action });
    }

    /// Sets the extra latency of a link. `None` cuts it.
    fn link(&mut self, from: &NodeId, to: &NodeId, latency_ms: Option<u64>) {
        let (cut, latency) = (latency_ms.is_none(), Duration::from_millis(latency_ms.unwrap_or(0)));
        self.act(Action::Link { from: from.clone(), to: to.clone(), cut, loss_per_million: 0, latency });
    }

    fn cut(&mut self, links: &[(&NodeId, &NodeId)]) {
        links.iter().for_each(|(from, to)| self.link(from, to, None));
    }

    fn restart(&mut self, node: &NodeId, disk: CrashEffect) {
        self.act(Action::Crash { node: node.clone(), disk });
        self.wait(100).act(Action::Restart { node: node.clone() });
    }

    fn get(&mut self, node: &NodeId, key: &Key, quorum: u8) {
        self.request(node, ClientOperation::Get { key: key.clone() }, quorum);
    }

    fn put(&mut self, node: &NodeId, key: &Key, informed: bool) {
        let value = format!("value {}", self.steps.len());
        self.request(node, ClientOperation::Put { key: key.clone(), value, informed }, 2);
    }

    /// Sends a request from the node's own client.
    fn request(&mut self, node: &NodeId, operation: ClientOperation, quorum: u8) {
        let options =
            RequestOptions { strict: true, quorum: (quorum != 2).then_some(quorum), ..RequestOptions::default() };
        self.act(Action::Client { client: format!("client {node}"), node: node.clone(), operation, options });
    }
}
