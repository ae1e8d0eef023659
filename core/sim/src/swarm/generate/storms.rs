//! Storms: a few seconds in which voters are partitioned, crashed and restarted faster than they can elect a leader,
//! while clients send requests to all of them. Slower faults rarely coincide with an election.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{CLIENTS, Draw, SETTLING, ns};
use crate::schedule::action::LeaderFault;
use crate::{Action, CrashEffect, DiskFault, LayoutChange, StrongOperation};

/// The range of the number of storms per run.
const STORMS: (u64, u64) = (3, 7);
/// The range of the number of contested elections per run.
const CONTESTS: (u64, u64) = (1, 4);
/// The range of the number of entries per run that reach a majority and are still overwritten.
const OVERTAKEN: (u64, u64) = (1, 3);
/// The maximum time until a leader learns of a higher term: one heartbeat and its response.
const TERM_SEEN_WITHIN_MS: u64 = 120;
/// The duration of a contested election.
const CONTEST: Duration = Duration::from_millis(500);
/// The duration of a storm, in milliseconds.
const LENGTH_MS: (u64, u64) = (1_500, 5_000);
/// The pause between two faults, in milliseconds.
const PAUSE_MS: (u64, u64) = (5, 700);
/// The pause between two requests, in milliseconds.
const REQUEST_MS: (u64, u64) = (5, 40);

pub(super) fn link(from: &NodeId, to: &NodeId, cut: bool, latency: Duration) -> Action {
    Action::Link { from: from.clone(), to: to.clone(), cut, loss_per_million: 0, latency }
}

impl Draw {
    pub(super) fn storms(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "storms");
        let window = ns(self.scale.duration - SETTLING * 4);
        for _ in 0..rng.between(STORMS.0, STORMS.1) {
            let begin = Time::ZERO + SETTLING + Duration::from_nanos(rng.below(window));
            self.storm(begin, &mut rng);
        }
        // The first node bootstraps the Raft group, and is briefly its only voter.
        for _ in 0..rng.below(5) {
            let at = Time::from_ms(rng.between(500, 4_000));
            self.crash_and_restart(at, at + Duration::from_millis(rng.between(1, 100)), self.nodes[0].clone());
        }
        let mut rng = Rng::labelled(self.setting.seed, "contests");
        for _ in 0..rng.between(CONTESTS.0, CONTESTS.1) {
            let begin = Time::ZERO + SETTLING + Duration::from_nanos(rng.below(window));
            self.contest(begin, &mut rng);
        }
        let mut rng = Rng::labelled(self.setting.seed, "overtaken");
        for _ in 0..rng.between(OVERTAKEN.0, OVERTAKEN.1) {
            let begin = Time::ZERO + SETTLING + Duration::from_nanos(rng.below(window));
            self.overtake(begin, &mut rng);
        }
    }

    /// Figure 8 of the Raft paper. A leader appends an entry that no other node gets, and is deposed by a second
    /// leader, whose first entry is not replicated either. Re-elected, the first replicates its entry to a majority,
    /// and is partitioned before any entry of its new term follows. The second can then win, and overwrites that entry.
    pub(super) fn overtake(&mut self, begin: Time, rng: &mut Rng) {
        let mut voters = self.nodes[..3].to_vec();
        rng.shuffle(&mut voters);
        let (first, second) = (voters[0].clone(), voters[1].clone());
        let mut at = begin;
        let mut later = |from_ms, upto_ms| {
            at = at + Duration::from_millis(rng.between(from_ms, upto_ms));
            at
        };
        self.at(begin, Action::Elect { node: first.clone() });
        let cut = later(80, 120);
        self.silence(cut, &first, true);
        let operation =
            StrongOperation::Put { key: "storm".into(), value: format!("{}", cut.0), informed: false, ttl_ms: None };
        let client = String::from(CLIENTS[0]);
        self.at(cut, Action::Strong { client, node: first.clone(), operation, retry: Vec::new() });
        self.at(later(10, 30), Action::Elect { node: second.clone() });
        self.silence(later(5, 15), &second, true);
        self.silence(later(20, 40), &first, false);
        self.at(later(TERM_SEEN_WITHIN_MS, TERM_SEEN_WITHIN_MS + 10), Action::Elect { node: first.clone() });
        self.silence(later(15, 50), &first, true);
        self.silence(later(20, 40), &second, false);
        self.at(later(TERM_SEEN_WITHIN_MS, TERM_SEEN_WITHIN_MS + 10), Action::Elect { node: second });
        self.silence(later(50, 200), &first, false);
    }

    /// Cuts or heals all outgoing links of a node. Its incoming links are unaffected.
    fn silence(&mut self, at: Time, node: &NodeId, cut: bool) {
        for other in self.nodes.clone().iter().filter(|other| *other != node) {
            self.at(at, link(node, other, cut, Duration::ZERO));
        }
    }

    /// Two voters that are partitioned from each other start elections in quick succession. The others restart in
    /// between, and must remember their votes.
    pub(super) fn contest(&mut self, begin: Time, rng: &mut Rng) {
        // The first nodes by name are the Raft members, unless a fault has changed that.
        let mut voters = self.nodes[..3].to_vec();
        rng.shuffle(&mut voters);
        let (first, second) = (voters[0].clone(), voters[1].clone());
        let end = begin + CONTEST;
        for (at, cut) in [(begin, true), (end, false)] {
            self.at(at, link(&first, &second, cut, Duration::ZERO));
            self.at(at, link(&second, &first, cut, Duration::ZERO));
        }
        self.at(begin, Action::Elect { node: first.clone() });
        let crash = begin + Duration::from_millis(rng.between(5, 100));
        let restart = crash + Duration::from_millis(rng.between(1, 10));
        for node in self.nodes.clone() {
            if node != first && node != second {
                self.crash_and_restart(crash, restart, node);
            }
        }
        self.at(restart + Duration::from_millis(rng.below(20)), Action::Elect { node: second });
        self.request_between(restart, end, rng);
    }

    fn storm(&mut self, begin: Time, rng: &mut Rng) {
        let end = begin + Duration::from_millis(rng.between(LENGTH_MS.0, LENGTH_MS.1));
        if rng.chance(300_000) {
            self.replace_voters(begin, rng);
        }
        if rng.chance(400_000) {
            self.slow_all_links(begin, end, rng);
        }
        let is_aimed = rng.chance(500_000);
        let mut at = begin;
        while at < end {
            if is_aimed {
                self.hit_leader(at, rng);
            } else {
                self.hit(at, rng);
            }
            at = at + Duration::from_millis(rng.between(PAUSE_MS.0, PAUSE_MS.1));
        }
        self.request_between(begin, end, rng);
        self.at(end, Action::Heal);
        for node in self.nodes.clone() {
            self.at(end, Action::Disk { node: node.clone(), fault: DiskFault::Healthy });
            self.at(end, Action::Restart { node });
        }
    }

    /// Slows all links. Candidates collide more often if messages take as long as elections.
    fn slow_all_links(&mut self, begin: Time, end: Time, rng: &mut Rng) {
        let nodes = self.nodes.clone();
        for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (from, to))) {
            if from != to {
                let latency = Duration::from_millis(rng.between(20, 400));
                self.at(begin, link(from, to, false, latency));
                self.at(end, link(from, to, false, Duration::ZERO));
            }
        }
    }

    /// Replaces several voters at once.
    fn replace_voters(&mut self, at: Time, rng: &mut Rng) {
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let count = usize::try_from(rng.between(2, 3)).expect("few");
        for node in nodes.into_iter().take(count) {
            let change = LayoutChange::Leave;
            self.at(at, Action::Layout { node: node.clone(), change });
            self.at(at + Duration::from_secs(rng.between(8, 20)), Action::Restart { node });
        }
    }

    /// Fails each new leader quickly, so that logs diverge. Voters that restart meanwhile must remember their votes.
    fn hit_leader(&mut self, at: Time, rng: &mut Rng) {
        let some = |most: u64, rng: &mut Rng, nodes: &[NodeId]| -> Vec<NodeId> {
            (0..rng.between(0, most)).map(|_| rng.pick(nodes).expect("a cluster has nodes").clone()).collect()
        };
        match rng.below(8) {
            0..3 => {
                let after = Duration::from_millis(rng.between(1, 800));
                self.at(at, Action::Leader { fault: LeaderFault::Restart { after } });
            }
            3..6 => {
                let with = some(1, rng, &self.nodes);
                self.at(at, Action::Leader { fault: LeaderFault::CutOff { with } });
            }
            6 => self.at(at, Action::Heal),
            _ => {
                for node in some(3, rng, &self.nodes) {
                    self.crash_and_restart(at, at + Duration::from_millis(rng.between(1, 20)), node);
                }
            }
        }
    }

    fn hit(&mut self, at: Time, rng: &mut Rng) {
        let node = |rng: &mut Rng, nodes: &[NodeId]| rng.pick(nodes).expect("a cluster has nodes").clone();
        let soon = |rng: &mut Rng| at + Duration::from_millis(rng.between(1, 400));
        let nodes = self.nodes.clone();
        match rng.below(12) {
            0..4 => {
                let side: Vec<NodeId> = (0..rng.between(1, 2)).map(|_| node(rng, &nodes)).collect();
                self.at(at, Action::Heal);
                self.at(at, Action::Partition { groups: [side].into() });
            }
            4 => self.at(at, Action::Heal),
            5..8 => {
                for _ in 0..rng.between(1, 3) {
                    let node = node(rng, &nodes);
                    self.crash_and_restart(at, soon(rng), node);
                }
            }
            8 => {
                self.at(at, Action::PowerFailure);
                for node in nodes {
                    self.at(soon(rng), Action::Restart { node });
                }
            }
            9..11 => {
                // A node with a slow disk loses its unsynced writes, while another node is partitioned.
                let (slow, cut) = (node(rng, &nodes), node(rng, &nodes));
                let fault = DiskFault::Slow { sync_max: Duration::from_millis(800) };
                self.at(at, Action::Disk { node: slow.clone(), fault });
                let then = soon(rng);
                self.at(then, Action::Crash { node: slow.clone(), disk: CrashEffect::Kept });
                self.at(then, Action::Partition { groups: [Vec::from([cut])].into() });
                self.at(then + Duration::from_millis(rng.between(1, 50)), Action::Restart { node: slow.clone() });
                self.at(then, Action::Disk { node: slow, fault: DiskFault::Healthy });
            }
            _ => {
                let sync_max = Duration::from_millis(rng.between(50, 1_000));
                self.at(at, Action::Disk { node: node(rng, &nodes), fault: DiskFault::Slow { sync_max } });
            }
        }
    }

    fn request_between(&mut self, mut at: Time, end: Time, rng: &mut Rng) {
        while at < end {
            let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
            self.get_or_put(at, node, "storm", format!("{}", at.0), rng);
            at = at + Duration::from_millis(rng.between(REQUEST_MS.0, REQUEST_MS.1));
        }
    }

    /// Sends a read or a write of a strong key from a random client, without retries.
    pub(super) fn get_or_put(&mut self, at: Time, node: NodeId, key: &str, value: String, rng: &mut Rng) {
        let client = String::from(*rng.pick(&CLIENTS).expect("the list is not empty"));
        let key = String::from(key);
        let operation = if rng.chance(500_000) {
            StrongOperation::Get { key }
        } else {
            StrongOperation::Put { key, value, informed: false, ttl_ms: None }
        };
        self.at(at, Action::Strong { client, node, operation, retry: Vec::new() });
    }
}
