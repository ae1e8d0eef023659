//! Values with a TTL, and clocks that are far off for a while. Most values expire during a fault, some long after the
//! run.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::config::{Strategies, Strategy};
use quorate_core::hash::Position;
use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Draw, Mode, SETTLING, ns};
use crate::{Action, ClientOperation};

/// Runs in which values have TTLs, per million.
const RUNS_PER_MILLION: u32 = 600_000;
/// Those runs in which the hot keys use last-writer-wins, per million.
const LAST_WRITER_PER_MILLION: u32 = 400_000;
/// Values that outlive the run, per million.
const LONG_PER_MILLION: u32 = 100_000;
/// Runs with TTLs in which clocks are far off, per million.
const WRONG_CLOCKS_PER_MILLION: u32 = 500_000;
/// The clock offsets, in seconds: ten minutes to a year.
const OFFSETS_S: [i64; 4] = [600, 86_400, 2_592_000, 31_536_000];

impl Draw {
    /// Gives some of the written values a TTL.
    pub(super) fn set_ttls(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "deadlines");
        if !self.scale.all_kinds && !rng.chance(RUNS_PER_MILLION) {
            return;
        }
        if rng.chance(LAST_WRITER_PER_MILLION) {
            let hot = [(String::from("hot-"), Strategy::Lww)];
            self.setting.strategies = Strategies::new(hot).expect("one short prefix");
        }
        let often = u32::try_from(rng.between(100_000, 800_000)).expect("a share of a million");
        for step in &mut self.steps {
            if let Action::Client { operation: ClientOperation::Put { .. }, options, .. } = &mut step.action {
                let most = if rng.chance(LONG_PER_MILLION) { 1_000_000 } else { 60 };
                let ttl_s = rng.between(1, most);
                options.ttl_s = rng.chance(often).then_some(ttl_s);
            }
        }
        if self.mode == Mode::Safety && !self.scale.all_kinds && rng.chance(WRONG_CLOCKS_PER_MILLION) {
            self.set_clocks_wrong(&mut rng);
        }
    }

    /// Sets clocks far off and corrects them later: all clocks, one, or that of the first node from its start.
    pub(super) fn set_clocks_wrong(&mut self, rng: &mut Rng) {
        let any_time = Time::ZERO + SETTLING + Duration::from_nanos(rng.below(ns(self.scale.duration / 2)));
        let (begin, nodes): (Time, Vec<NodeId>) = match rng.below(5) {
            0 | 1 => (any_time, self.nodes.clone()),
            2 | 3 => (any_time, rng.pick(&self.nodes).cloned().into_iter().collect()),
            _ => (Time::ZERO, self.nodes[..1].to_vec()),
        };
        let direction = if rng.chance(750_000) { 1_000 } else { -1_000 };
        let jump_ms = rng.pick(&OFFSETS_S).expect("the list is not empty") * direction;
        let lasts = Duration::from_secs(rng.between(10, 240));
        for node in &nodes {
            // A time server steps the clocks one after the other.
            let mut soon = || Duration::from_millis(if nodes.len() > 1 { rng.below(5_000) } else { 0 });
            self.at(begin + soon(), Action::Clock { node: node.clone(), jump_ms, drift_ppm: 0 });
            self.at(begin + lasts + soon(), Action::Clock { node: node.clone(), jump_ms: -jump_ms, drift_ppm: 0 });
        }
        if nodes.len() == 1 && rng.chance(300_000) {
            // A partitioned node cannot detect that its clock is wrong.
            self.at(begin, Action::Partition { groups: [nodes.clone()].into() });
            self.at(begin + lasts, Action::Heal);
        }
        // Take backups, both while the clocks are wrong and afterwards.
        for at in [begin + lasts / 2, begin + lasts + Duration::from_secs(6)] {
            let nodes = nodes[..1].to_vec();
            self.at(at, Action::List { from: Position::MIN.slice(), nodes, rows_max: 256, values: true });
        }
    }
}
