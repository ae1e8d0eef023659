//! The last third of a liveness run: the permanent failures, and the operators' reaction. The remaining nodes must
//! serve requests, and every layout change must complete.

use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::config::Replication;
use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Draw, ns};
use crate::{Action, CrashEffect, DiskFault, LayoutChange, node_name};

/// The final scenario of a liveness run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    /// Some nodes stay faulty, and no operator intervenes.
    Broken,
    /// Some nodes crash permanently and are removed.
    Removed,
    /// A node joins and crashes before it has pulled its data. By the time it is back, another node has crashed
    /// permanently.
    Young,
    /// All but a minority crash permanently, the survivors restart, and a layout without the others is forced.
    Forced,
    /// The only fault is a stalling disk, on a process that is also paused briefly from time to time.
    Stalled,
}

/// The endings, repeated according to their weight.
const ENDINGS: [Ending; 10] = [
    Ending::Broken,
    Ending::Broken,
    Ending::Broken,
    Ending::Removed,
    Ending::Removed,
    Ending::Removed,
    Ending::Young,
    Ending::Young,
    Ending::Forced,
    Ending::Stalled,
];

/// Runs that end with the loss of a whole write quorum instead, per million.
const QUORUM_LOST_PER_MILLION: u32 = 200_000;

/// The idle time that lets the replicas of a healed cluster converge.
const REST: Duration = Duration::from_secs(100);

impl Ending {
    fn draw(rng: &mut Rng, Replication { r, w, .. }: Replication) -> Self {
        let drawn = *rng.pick(&ENDINGS).expect("the list is not empty");
        let may_lose = match drawn {
            Self::Broken | Self::Stalled => true,
            // The lost node may have had the only replica.
            Self::Removed => w.get() > 1,
            // A value that was read from one owner may exist only on the lost node.
            Self::Young | Self::Forced => r.get() > 1 && w.get() > 1,
        };
        if may_lose { drawn } else { Self::Broken }
    }
}

impl Draw {
    /// Draws the ending. This must come first, because one ending needs a small cluster.
    pub(super) fn end(&mut self) {
        let Replication { n, r, w } = self.setting.replication;
        let mut rng = Rng::labelled(self.setting.seed, "lost quorum");
        // Every key keeps a replica, and a majority remains to decide on layouts.
        let is_survivable = r.get() > 1 && w.get() > 1 && w < n && w.get() * 2 < self.setting.nodes;
        if is_survivable && rng.chance(QUORUM_LOST_PER_MILLION) {
            return self.lose_a_write_quorum(&mut rng);
        }
        let mut rng = Rng::labelled(self.setting.seed, "ending");
        match Ending::draw(&mut rng, self.setting.replication) {
            Ending::Broken => self.break_permanently(),
            Ending::Removed => self.remove_the_dead(&mut rng),
            Ending::Young => self.crash_new_node(&mut rng),
            Ending::Forced => self.force(&mut rng),
            Ending::Stalled => self.stall(&mut rng),
        }
    }

    /// Heals the core, and leaves as many other nodes faulty as requests to the core can tolerate.
    fn break_permanently(&mut self) {
        let Replication { n, r, w } = self.setting.replication;
        let most = u64::from(n.get() - r.max(w).get());
        let count = usize::try_from(self.rng.between(most.min(1), most)).expect("few nodes");
        self.rng.shuffle(&mut self.nodes);
        self.broken = self.nodes[..count].to_vec();
        let core = self.nodes[count..].to_vec();
        let healed_at = self.healed_at();
        let before = self.scale.duration / 30;
        for node in self.broken.clone() {
            let at = Time(healed_at.0 - self.rng.below(ns(before)));
            let action = match self.rng.below(3) {
                0 => Action::Crash { node, disk: CrashEffect::Kept },
                1 => Action::Pause { node },
                _ => Action::Partition { groups: [[node].into()].into() },
            };
            self.at(at, action);
        }
        self.at(healed_at, Action::HealCore { core });
    }

    fn after(&self, rng: &mut Rng, least: u64, most: u64) -> Time {
        self.healed_at() + Duration::from_millis(rng.between(least * 1_000, most * 1_000))
    }

    fn crash(&mut self, at: Time, node: &NodeId) {
        self.at(at, Action::Crash { node: node.clone(), disk: CrashEffect::Kept });
    }

    /// Crashes as many nodes as requests can tolerate, and removes them. If requests need every owner, crashes one.
    fn remove_the_dead(&mut self, rng: &mut Rng) {
        let Replication { n, r, w } = self.setting.replication;
        let most = if r.get() > 1 { u64::from(n.get() - r.max(w).get()).max(1) } else { 1 };
        let core = self.lose(rng.between(1, most), rng);
        self.at(self.healed_at(), Action::HealCore { core: core.clone() });
        for lost in self.broken.clone() {
            // The node that gets the first request may not know yet that the other is dead.
            for (least, most) in [(20, 40), (60, 80)] {
                let (at, node) = (self.after(rng, least, most), rng.pick(&core).expect("a core has nodes").clone());
                self.at(at, Action::Layout { node, change: LayoutChange::Remove { node: lost.clone() } });
            }
        }
    }

    /// Permanently crashes as many nodes as a write quorum, and has an operator remove them, often before they are
    /// declared dead. Each removal must complete or be rejected. Forcing the nodes out must complete too, even if one
    /// crashed only after the removal of another was accepted.
    fn lose_a_write_quorum(&mut self, rng: &mut Rng) {
        self.at(self.healed_at(), Action::HealCore { core: self.nodes.clone() });
        self.operations_end = self.healed_at();
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let (lost, core) = nodes.split_at(self.setting.replication.w.get().into());
        if Rng::labelled(self.setting.seed, "newcomer").chance(400_000) {
            return self.add_beside_the_dead(lost, core);
        }
        let (forces, mut at) = (rng.chance(500_000), self.healed_at() + REST);
        let (early, late) = lost.split_at(if forces && rng.chance(500_000) { 1 } else { lost.len() });
        early.iter().for_each(|node| self.crash(at, node));
        self.at(at, Action::HealCore { core: core.to_vec() });
        for node in lost {
            at = at + Duration::from_millis(rng.below(10_000));
            let change = LayoutChange::Remove { node: node.clone() };
            self.at(at, Action::Layout { node: rng.pick(core).expect("a core has nodes").clone(), change });
            if node == &lost[0] {
                at = at + Duration::from_millis(rng.below(500));
                late.iter().for_each(|node| self.crash(at, node));
            }
        }
        if forces {
            let change = LayoutChange::Force { lost: lost.to_vec() };
            self.at(at + Duration::from_secs(15), Action::Layout { node: core[0].clone(), change });
        }
    }

    /// Adds a node while too many are down for the rebalancing to complete. Writes must continue.
    fn add_beside_the_dead(&mut self, lost: &[NodeId], core: &[NodeId]) {
        let at = self.healed_at() + REST;
        lost.iter().for_each(|node| self.crash(at, node));
        self.at(at, Action::HealCore { core: core.to_vec() });
        self.at(at + Duration::from_secs(15), Action::Add);
    }

    /// Permanently crashes `count` nodes shortly before the others are healed. Returns the others.
    fn lose(&mut self, count: u64, rng: &mut Rng) -> Vec<NodeId> {
        rng.shuffle(&mut self.nodes);
        let (broken, core) = self.nodes.split_at(usize::try_from(count).expect("few nodes"));
        let (broken, core) = (broken.to_vec(), core.to_vec());
        for node in &broken {
            let at = Time(self.healed_at().0 - rng.below(ns(self.scale.duration / 30)));
            self.crash(at, node);
        }
        self.broken = broken;
        core
    }

    fn crash_new_node(&mut self, rng: &mut Rng) {
        let young = node_name(self.setting.nodes);
        // Long enough for all other nodes to proceed without it.
        let joins = Time(self.healed_at().0 - ns(Duration::from_secs(rng.between(60, 80))));
        self.at(joins, Action::Add);
        self.crash(joins + Duration::from_millis(rng.between(100, 900)), &young);
        let mut core = self.lose(1, rng);
        core.push(young);
        self.at(self.healed_at(), Action::HealCore { core });
    }

    /// Forces a layout after a majority is lost. The cluster has only N nodes, so the survivors have a replica of
    /// everything.
    fn force(&mut self, rng: &mut Rng) {
        let n = self.setting.replication.n.get();
        self.setting.nodes = n;
        self.nodes = (0..n).map(node_name).collect();
        self.at(self.healed_at(), Action::HealCore { core: self.nodes.clone() });
        self.operations_end = self.healed_at();
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let survivors = usize::try_from(rng.between(1, u64::from(n - 1) / 2)).expect("few nodes");
        let (core, lost) = nodes.split_at(survivors);
        let at = self.healed_at() + REST;
        lost.iter().for_each(|node| self.crash(at, node));
        for node in core {
            let ends = at + Duration::from_millis(rng.between(0, 10_000));
            let back = ends + Duration::from_millis(rng.between(500, 3_000));
            if rng.chance(700_000) {
                self.crash_and_restart(ends, back, node.clone());
            }
        }
        let forced = at + Duration::from_secs(rng.between(20, 40));
        let change = LayoutChange::Force { lost: lost.to_vec() };
        self.at(forced, Action::Layout { node: core[0].clone(), change });
        self.at(forced + Duration::from_secs(1), Action::HealCore { core: core.to_vec() });
    }

    /// Stalls a disk. A node that responds must not be declared dead, however slow its disk is.
    fn stall(&mut self, rng: &mut Rng) {
        let network = &mut self.setting.network;
        (network.loss_per_million, network.duplicate_per_million, network.tail_per_million) = (0, 0, 0);
        self.at(self.healed_at(), Action::HealCore { core: self.nodes.clone() });
        let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
        let sync_max = Duration::from_millis(rng.between(3_000, 10_000));
        let mut at = self.healed_at() + Duration::from_secs(40);
        self.at(at, Action::Disk { node: node.clone(), fault: DiskFault::Slow { sync_max } });
        for _ in 0..6 {
            at = at + Duration::from_millis(rng.between(10_000, 20_000));
            self.at(at, Action::Pause { node: node.clone() });
            let resumes = at + Duration::from_millis(rng.between(1_500, 2_500));
            self.at(resumes, Action::Resume { node: node.clone() });
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::{Mode, Schedule};

    /// Returns the label of the ending that an action identifies.
    fn sign(action: &Action) -> Option<&'static str> {
        match action {
            Action::Add => Some("young"),
            Action::Layout { change: LayoutChange::Force { .. }, .. } => Some("forced"),
            _ => None,
        }
    }

    #[test]
    fn liveness_runs_cover_every_ending() {
        let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
        for seed in 0..100 {
            let steps = Schedule::swarm(seed, Mode::Liveness).steps;
            let healed = steps.iter().position(|step| matches!(step.action, Action::HealCore { .. }));
            let late = &steps[healed.expect("a core is healed")..];
            let removes =
                |action: &Action| matches!(action, Action::Layout { change: LayoutChange::Remove { .. }, .. });
            let removed = late.iter().any(|step| removes(&step.action)).then_some("removed");
            let stalls = |action: &Action| matches!(action, Action::Disk { fault: DiskFault::Slow { .. }, .. });
            let stalled = late.iter().any(|step| stalls(&step.action)).then_some("stalled");
            let signs = steps.iter().filter_map(|step| sign(&step.action));
            signs.chain(removed).chain(stalled).for_each(|sign| *seen.entry(sign).or_default() += 1);
        }
        assert!(seen.len() == 4 && seen.values().all(|count| *count >= 3), "{seen:?}");
    }
}
