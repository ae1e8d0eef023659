//! A dry run of a layout change: the data that it would move.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::rings::cuts;
use super::{Active, RegionId, Regional};
use crate::hash::Slice;
use crate::id::NodeId;

/// The effect of a change on one node. Shares are in millionths of all replicas in its region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// Its share before the change.
    pub before_ppm: u64,
    /// Its share after the change.
    pub after_ppm: u64,
    /// The share that it must pull.
    pub takes_ppm: u64,
    /// The number of arcs that it must pull.
    pub ranges_taken: u32,
    /// The share that it gives up.
    pub gives_ppm: u64,
    /// The number of arcs that it gives up.
    pub ranges_given: u32,
}

/// The data that a change would move, per node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The version on which the plan is based.
    pub from: u64,
    /// The effect on each node that is an owner before or after.
    pub moves: BTreeMap<NodeId, Move>,
}

/// Widths of arcs, in positions.
#[derive(Clone, Copy, Default)]
struct Widths {
    before: u128,
    after: u128,
    takes: u128,
    gives: u128,
    taken: u32,
    given: u32,
}

impl Plan {
    /// Computes the movement from `before` to `after`, in one region.
    #[cfg(test)]
    pub(crate) fn new(before: &Active, after: &Active) -> Self {
        Self { from: before.id.version, moves: Self::moves_in(Some(before), Some(after)) }
    }

    /// Computes the movement from `before` to `after`, in each region.
    #[must_use]
    pub fn between(before: &Regional, after: &Regional) -> Self {
        let regions: BTreeSet<RegionId> = before.rings().chain(after.rings()).map(|(region, _)| region).collect();
        let moves = regions.into_iter().flat_map(|region| {
            let [before, after] =
                [before, after].map(|it| it.rings().find(|(of, _)| *of == region).map(|(_, ring)| ring));
            Self::moves_in(before, after)
        });
        Self { from: before.id.version, moves: moves.collect() }
    }

    /// Computes the moves in one region, which either layout may lack.
    fn moves_in(before: Option<&Active>, after: Option<&Active>) -> BTreeMap<NodeId, Move> {
        let mut widths: BTreeMap<NodeId, Widths> = BTreeMap::new();
        let mut copies_before = 0_u128;
        let mut copies_after = 0_u128;
        for slice in Slice::all() {
            let mut first = slice.first();
            for last in cuts(before.into_iter().chain(after), slice) {
                let width = u128::from(last.0 - first.0) + 1;
                let [old, new]: [Vec<&NodeId>; 2] = [before, after].map(|rings| {
                    rings.iter().flat_map(|active| active.ring.preference_list(last).primaries()).collect()
                });
                for node in &old {
                    let of = widths.entry(NodeId::clone(node)).or_default();
                    of.before += width;
                    copies_before += width;
                    if !new.contains(node) {
                        of.gives += width;
                        of.given += 1;
                    }
                }
                for node in &new {
                    let of = widths.entry(NodeId::clone(node)).or_default();
                    of.after += width;
                    copies_after += width;
                    if !old.contains(node) {
                        of.takes += width;
                        of.taken += 1;
                    }
                }
                first = last.next();
            }
        }
        let ppm = |part: u128, whole: u128| u64::try_from(part * 1_000_000 / whole.max(1)).expect("at most a million");
        let moves = widths.into_iter().map(|(node, of)| {
            let what = Move {
                before_ppm: ppm(of.before, copies_before),
                after_ppm: ppm(of.after, copies_after),
                takes_ppm: ppm(of.takes, copies_after),
                ranges_taken: of.taken,
                gives_ppm: ppm(of.gives, copies_before),
                ranges_given: of.given,
            };
            (node, what)
        });
        moves.collect()
    }
}
