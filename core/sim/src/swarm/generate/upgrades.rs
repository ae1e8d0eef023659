//! Rolling upgrades during faults: the nodes move to the newer release one by one, some are downgraded again, and
//! operators raise the cluster version too early, at the right time, or never.

use alloc::string::String;
use core::time::Duration;

use quorate_core::config::Strategy;
use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Draw, SETTLING, ns};
use crate::{Action, LayoutChange};

/// Runs that start on the older release, per million.
const OLDER_PER_MILLION: u32 = 250_000;
/// Nodes that are downgraded for a while, per million.
const BACK_PER_MILLION: u32 = 300_000;
/// The maximum number of requests to raise the cluster version.
const RAISES_MAX: u64 = 4;

impl Draw {
    /// Draws the upgrade of a run, if it has one.
    pub(super) fn upgrade(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "versions");
        if !self.scale.all_kinds && !rng.chance(OLDER_PER_MILLION) {
            return;
        }
        self.setting.older = self.setting.nodes;
        if rng.chance(500_000) {
            self.setting.raise_after = Some(Duration::from_nanos(rng.below(ns(self.scale.duration / 4))));
        }
        let (begin, end) = (Time::ZERO + SETTLING, Time::ZERO + self.scale.duration / 2);
        for node in self.nodes.clone() {
            let at = Time(rng.between(begin.0, end.0));
            self.install(at, &node, false, &mut rng);
            if rng.chance(BACK_PER_MILLION) {
                let back = Time(rng.between(at.0, end.0));
                self.install(back, &node, true, &mut rng);
                self.install(Time(rng.between(back.0, end.0)), &node, false, &mut rng);
            }
        }
        for _ in 0..rng.below(RAISES_MAX + 1) {
            let at = Time(rng.between(begin.0, (Time::ZERO + self.scale.duration).0));
            self.request_change(at, LayoutChange::Raise, &mut rng);
            // No client uses these keys: their conflict resolution is not what this tests.
            let change = LayoutChange::Strategy { prefix: String::from("newest/"), strategy: Strategy::Lww };
            self.request_change(at + Duration::from_nanos(rng.below(ns(self.scale.duration / 4))), change, &mut rng);
        }
    }

    /// Stops a node and restarts it on another release.
    fn install(&mut self, at: Time, node: &NodeId, older: bool, rng: &mut Rng) {
        self.at(at, Action::Install { node: node.clone(), older });
        self.at(at, Action::Stop { node: node.clone() });
        let back = at + Duration::from_millis(rng.between(500, 5_000));
        self.at(back, Action::Restart { node: node.clone() });
    }

    pub(super) fn request_change(&mut self, at: Time, change: LayoutChange, rng: &mut Rng) {
        let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
        self.at(at, Action::Layout { node, change });
    }
}
