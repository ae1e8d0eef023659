//! Focused runs for strong keys: a small cluster goes through one to three scenarios of ordinary use, separated by
//! quiet periods. The guarantees about progress and timing apply only with few faults, which is never the case in a
//! storm.

mod clients;
mod members;
mod programs;
mod resources;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{CLIENTS, Disturbance, Draw, Kind, ns};
use crate::schedule::action::LeaderFault;
use crate::{Action, Network, Schedule, Setting, StrongOperation, node_name};

/// Runs with strong keys that are focused, per million.
const FOCUSED_PER_MILLION: u32 = 800_000;
/// Focused runs that also have random faults, per million.
const DISTURBED_PER_MILLION: u32 = 250_000;
/// Focused runs with bursts of programs during their scenarios, per million.
const WITH_PROGRAMS_PER_MILLION: u32 = 200_000;
/// Focused runs that end with a scenario of programs, unless their last one is final, per million.
const THEN_PROGRAMS_PER_MILLION: u32 = 250_000;
/// The kinds of random faults.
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
/// The time within which a cluster must have formed or recovered, and serve again.
const QUIET: Duration = Duration::from_secs(9);

/// A scenario.
#[derive(Clone, Copy)]
struct Situation {
    /// Its relative probability. Scenarios that are expensive to simulate are rare.
    weight: u64,
    /// The cluster sizes that it suits.
    nodes: &'static [u8],
    draw: fn(&mut Scene<'_>),
}

const ANY: &[u8] = &[1, 2, 3, 3, 3, 4, 5];

/// The scenarios that leave the cluster unchanged, so that any other can follow.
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

/// The scenarios that change the set of nodes or are expensive. A run has at most one, at its end.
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

/// Draws a scenario by weight, and returns it with its index.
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
        let (index, last) = pick(&mut rng, &[&REPEATABLE[..], &FINAL].concat());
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
        // Operators fix existing faults before they give up on nodes.
        scene.disturb(if index < REPEATABLE.len() {
            scene.now
        } else {
            Time(last_began.0.saturating_sub(ns(QUIET * 2)))
        });
        scene.rng = Rng::labelled(scene.draw.setting.seed, "scenario of programs");
        if scene.rng.chance(WITH_PROGRAMS_PER_MILLION) {
            scene.draw.run_programs(&programs::KEYS);
        }
        if index < REPEATABLE.len() && scene.rng.chance(THEN_PROGRAMS_PER_MILLION) {
            scene.now = scene.now + QUIET;
            programs::contention(&mut scene);
        }
        self.steps.sort_by_key(|step| step.at);
        Schedule { setting: self.setting, steps: self.steps }
    }
}

/// A scenario under construction.
struct Scene<'a> {
    draw: &'a mut Draw,
    rng: Rng,
    /// The time of the next step.
    now: Time,
    /// The number of values written so far, which makes each one unique.
    written: u64,
}

impl Scene<'_> {
    fn wait(&mut self, least_ms: u64, most_ms: u64) {
        self.now = self.now + Duration::from_millis(self.rng.between(least_ms, most_ms));
    }

    fn act(&mut self, action: Action) {
        self.draw.at(self.now, action);
    }

    /// Applies an action to each node.
    fn each(&mut self, action: impl Fn(NodeId) -> Action) {
        self.nodes().into_iter().for_each(|node| self.act(action(node)));
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.draw.nodes.clone()
    }

    fn node(&mut self) -> NodeId {
        self.rng.pick(&self.draw.nodes).expect("a cluster has nodes").clone()
    }

    /// Picks one of the first three nodes, which are voters unless a fault has changed that.
    fn voter(&mut self) -> NodeId {
        self.rng.pick(&self.draw.nodes[..self.draw.nodes.len().min(3)]).expect("a cluster has nodes").clone()
    }

    /// Sends a request to one node, without retries.
    fn request_at(&mut self, client: &str, node: &NodeId, operation: StrongOperation) {
        self.act(Action::Strong { client: client.into(), node: node.clone(), operation, retry: Vec::new() });
    }

    /// Sends a request from a random client to a random node. Half of them are retried.
    fn send_request(&mut self, operation: StrongOperation) {
        let client = String::from(*self.rng.pick(&CLIENTS).expect("the list is not empty"));
        let retry = (0..self.rng.below(2) * 2).map(|_| self.node()).collect();
        let node = self.node();
        self.act(Action::Strong { client, node, operation, retry });
    }

    /// Returns a put of a new value.
    fn write(&mut self, key: &str) -> StrongOperation {
        self.written += 1;
        StrongOperation::Put { key: key.into(), value: format!("{}", self.written), informed: false, ttl_ms: None }
    }

    fn put(&mut self, key: &str) {
        let operation = self.write(key);
        self.send_request(operation);
    }

    fn get(&mut self, key: &str) {
        self.send_request(StrongOperation::Get { key: key.into() });
    }

    /// Reads and writes for the given duration, with pauses of up to `pause_ms`.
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

    /// Adds a few short faults before `until`, in some runs.
    fn disturb(&mut self, until: Time) {
        if until <= Time::ZERO + QUIET || !self.rng.chance(DISTURBED_PER_MILLION) {
            return;
        }
        for _ in 0..self.rng.between(1, 6) {
            let kind = *self.rng.pick(&FAULTS).expect("the list is not empty");
            let begin = Time(self.rng.between(ns(QUIET), until.0));
            let end = begin + Duration::from_millis(self.rng.between(100, 4_000));
            let steps = Disturbance { kind, nodes: &self.draw.nodes, begin, end }.draw(&mut self.rng);
            self.draw.steps.extend(steps);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Mode, Schedule};

    #[test]
    fn focused_runs_can_be_replayed_and_have_every_small_cluster_size() {
        let focused = (0..200).filter(|seed| super::is_focused(*seed));
        let schedules: alloc::vec::Vec<_> = focused.map(|seed| Schedule::swarm(seed, Mode::Strong)).collect();
        assert!(schedules.iter().all(Schedule::is_playable));
        assert!((1..=5).all(|nodes| schedules.iter().any(|schedule| schedule.setting.nodes == nodes)));
    }
}
