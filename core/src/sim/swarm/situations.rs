//! Focused runs of strong keys: a small cluster goes through one to three situations of ordinary use, with quiet times between
//! them. Promises about progress and time apply only while little is broken, which is never so in a storm.

mod clients;
mod members;
mod resources;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::{CLIENTS, Disturbance, Draw, Kind, ns};
use crate::id::NodeId;
use crate::rng::Rng;
use crate::sim::action::{Action, LeaderFault, Network, Setting};
use crate::sim::host::node_name;
use crate::sim::schedule::Schedule;
use crate::sim::strong::StrongOperation;
use crate::time::Time;

/// The runs of strong keys that are focused.
const FOCUSED_PER_MILLION: u32 = 800_000;
/// The focused runs that have random faults as well.
const DISTURBED_PER_MILLION: u32 = 250_000;
/// Those faults.
const FAULTS: [Kind; 8] = [
    Kind::Crash,
    Kind::Stop,
    Kind::Pause,
    Kind::Partition,
    Kind::LossyLink,
    Kind::PowerFailure,
    Kind::SlowDisk,
    Kind::Clock,
];
/// The time within which a cluster has formed, or has recovered, so that it must serve again.
const QUIET: Duration = Duration::from_secs(9);

/// A situation.
#[derive(Clone, Copy)]
struct Situation {
    /// Its share of the draws. Those that are costly to simulate are rare.
    weight: u64,
    /// The cluster sizes that it suits.
    nodes: &'static [u8],
    draw: fn(&mut Scene<'_>),
}

const ANY: &[u8] = &[1, 2, 3, 3, 3, 4, 5];

/// The situations that leave the cluster as they found it, so that any other can follow.
const REPEATABLE: [Situation; 14] = [
    Situation { weight: 16, nodes: ANY, draw: clients::idle_locks },
    Situation { weight: 3, nodes: ANY, draw: clients::expiry_burst },
    Situation { weight: 6, nodes: ANY, draw: clients::renewals },
    Situation { weight: 8, nodes: ANY, draw: clients::mixed_requests },
    Situation { weight: 4, nodes: ANY, draw: clients::watch_from_behind },
    Situation { weight: 8, nodes: &[2, 3, 3, 4, 5], draw: clients::watch_without_leader },
    Situation { weight: 3, nodes: ANY, draw: resources::large_values },
    Situation { weight: 6, nodes: ANY, draw: resources::slow_disks },
    Situation { weight: 6, nodes: &[2, 3, 3, 4, 5], draw: resources::long_links },
    Situation { weight: 8, nodes: ANY, draw: resources::full_disks },
    Situation { weight: 8, nodes: &[2, 3, 3, 4], draw: resources::lost_responses },
    Situation { weight: 4, nodes: &[3, 3, 3, 4, 5], draw: members::dead_voter },
    Situation { weight: 6, nodes: &[3, 4, 4], draw: members::needless_force },
    Situation { weight: 30, nodes: &[3, 3, 3, 4, 5], draw: members::elections },
];

/// The situations that change the nodes or are costly. A run has at most one, as its last.
const FINAL: [Situation; 8] = [
    Situation { weight: 5, nodes: &[1], draw: members::join_empty_cluster },
    Situation { weight: 10, nodes: &[4, 4, 5], draw: members::voter_leaves },
    Situation { weight: 8, nodes: &[3, 3, 5], draw: members::quorum_loss },
    Situation { weight: 6, nodes: &[3], draw: members::lost_disk },
    Situation { weight: 4, nodes: &[3, 3, 4], draw: members::restored_disk },
    Situation { weight: 3, nodes: &[1, 1, 2, 3], draw: resources::old_history },
    Situation { weight: 4, nodes: &[4], draw: clients::many_watchers },
    Situation { weight: 2, nodes: &[3], draw: resources::writes_without_follower },
];

pub(super) fn is_focused(seed: u64) -> bool {
    Rng::labelled(seed, "focus").chance(FOCUSED_PER_MILLION)
}

/// Draws a situation by weight. Returns its place, too.
fn pick(rng: &mut Rng, among: &[Situation]) -> (usize, Situation) {
    let mut left = rng.below(among.iter().map(|situation| situation.weight).sum());
    let is_drawn = |(_, situation): &(usize, Situation)| {
        let is_drawn = left < situation.weight;
        left = left.saturating_sub(situation.weight);
        is_drawn
    };
    among.iter().copied().enumerate().find(is_drawn).expect("a draw below the sum of the weights")
}

impl Draw {
    /// Draws a focused run.
    pub(super) fn focused(mut self) -> Schedule {
        let mut rng = Rng::labelled(self.setting.seed, "situations");
        let (place, last) = pick(&mut rng, &[&REPEATABLE[..], &FINAL].concat());
        let nodes = *rng.pick(last.nodes).expect("it suits some size");
        let Network { latency_min, latency_max, .. } = self.setting.network;
        let network = Network { latency_min, latency_max, ..Network::default() };
        let sync_max = Duration::from_millis(rng.between(1, 20));
        self.setting = Setting { nodes, network, sync_max, ..self.setting };
        self.nodes = (0..nodes).map(node_name).collect();
        let suitable: Vec<Situation> = REPEATABLE.into_iter().filter(|other| other.nodes.contains(&nodes)).collect();
        let before = rng.below(3).min(rng.below(3));
        let mut situations: Vec<Situation> = (0..before).map(|_| pick(&mut rng, &suitable).1).collect();
        situations.push(last);
        let mut scene = Scene { draw: &mut self, rng, now: Time::ZERO, written: 0 };
        let mut last_began = Time::ZERO;
        for situation in situations {
            scene.now = scene.now + QUIET;
            last_began = scene.now;
            scene.put("config");
            scene.wait(200, 500);
            (situation.draw)(&mut scene);
        }
        // Operators repair what is broken before they give up nodes.
        scene.disturb(if place < REPEATABLE.len() {
            scene.now
        } else {
            Time(last_began.0.saturating_sub(ns(QUIET * 2)))
        });
        self.steps.sort_by_key(|step| step.at);
        Schedule { setting: self.setting, steps: self.steps }
    }
}

/// A situation that is being drawn, step by step.
struct Scene<'a> {
    draw: &'a mut Draw,
    rng: Rng,
    /// The time of the next step.
    now: Time,
    /// The values so far: each one is new.
    written: u64,
}

impl Scene<'_> {
    fn wait(&mut self, least_ms: u64, most_ms: u64) {
        self.now = self.now + Duration::from_millis(self.rng.between(least_ms, most_ms));
    }

    fn act(&mut self, action: Action) {
        self.draw.at(self.now, action);
    }

    /// Does something to each node.
    fn each(&mut self, action: impl Fn(NodeId) -> Action) {
        self.nodes().into_iter().for_each(|node| self.act(action(node)));
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.draw.nodes.clone()
    }

    fn node(&mut self) -> NodeId {
        self.rng.pick(&self.draw.nodes).expect("a world has nodes").clone()
    }

    /// One of the first three nodes, which vote unless something has happened to them.
    fn voter(&mut self) -> NodeId {
        self.rng.pick(&self.draw.nodes[..self.draw.nodes.len().min(3)]).expect("a world has nodes").clone()
    }

    /// A client asks one node, once.
    fn ask_at(&mut self, client: &str, node: &NodeId, operation: StrongOperation) {
        self.act(Action::Strong { client: client.into(), node: node.clone(), operation, retry: Vec::new() });
    }

    /// Any client asks any node, and half of them retry.
    fn ask(&mut self, operation: StrongOperation) {
        let client = String::from(*self.rng.pick(&CLIENTS).expect("there are some"));
        let retry = (0..self.rng.below(2) * 2).map(|_| self.node()).collect();
        let node = self.node();
        self.act(Action::Strong { client, node, operation, retry });
    }

    /// The write of a new value.
    fn write(&mut self, key: &str) -> StrongOperation {
        self.written += 1;
        StrongOperation::Put { key: key.into(), value: format!("{}", self.written), informed: false, ttl_ms: None }
    }

    fn put(&mut self, key: &str) {
        let operation = self.write(key);
        self.ask(operation);
    }

    fn get(&mut self, key: &str) {
        self.ask(StrongOperation::Get { key: key.into() });
    }

    /// Clients read and write for some time, with pauses of up to so long.
    fn work(&mut self, lasts: Duration, pause_ms: u64) {
        let end = self.now + lasts;
        while self.now < end {
            if self.rng.chance(500_000) {
                self.get("config");
            } else {
                self.put("config");
            }
            self.wait(1, pause_ms);
        }
    }

    fn restart_leader(&mut self) {
        let after = Duration::from_millis(self.rng.between(1, 2_000));
        self.act(Action::Leader { fault: LeaderFault::Restart { after } });
    }

    /// Adds a few short faults up to some time, in some runs.
    fn disturb(&mut self, until: Time) {
        if until <= Time::ZERO + QUIET || !self.rng.chance(DISTURBED_PER_MILLION) {
            return;
        }
        for _ in 0..self.rng.between(1, 6) {
            let kind = *self.rng.pick(&FAULTS).expect("there are some");
            let begin = Time(self.rng.between(ns(QUIET), until.0));
            let end = begin + Duration::from_millis(self.rng.between(100, 4_000));
            let steps = Disturbance { kind, nodes: &self.draw.nodes, begin, end }.draw(&mut self.rng);
            self.draw.steps.extend(steps);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::sim::{Mode, Schedule};

    #[test]
    fn focused_runs_can_be_replayed_and_have_every_small_cluster_size() {
        let focused = (0..200).filter(|seed| super::is_focused(*seed));
        let schedules: alloc::vec::Vec<_> = focused.map(|seed| Schedule::swarm(seed, Mode::Strong)).collect();
        assert!(schedules.iter().all(Schedule::is_playable));
        assert!((1..=5).all(|nodes| schedules.iter().any(|schedule| schedule.setting.nodes == nodes)));
    }
}
