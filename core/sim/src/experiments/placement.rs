//! Measures the guarantees of a placement: how evenly it balances, and how little data moves when nodes change. It
//! counts replicas and arc widths, so the results are exact and no keys are sampled. Never used for routing.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::{NonZeroU8, NonZeroU16};

use quorate_core::config::Placement;
use quorate_core::hash::Position;
use quorate_core::id::{NodeId, Zone};
use quorate_core::ring::{Assignment, Owner, Place, Range, Ring};

/// The scale of ratios, which are in millionths.
const MILLION: u64 = 1_000_000;
/// With tokens: the maximum data moved to a joining node, averaged over sets of names, in millionths of a fair share.
const MOVED_ON_AVERAGE_MAX: u64 = 1_020_000;
/// With tokens: the maximum data moved to a joining node for any set of names, in millionths of a fair share.
const MOVED_AT_WORST_MAX: u64 = 1_250_000;
/// With tokens: the maximum load of one node for any set of names, in millionths of the mean.
const HEAVIEST_MAX: u64 = 1_250_000;

/// The data movement caused by one node joining.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Join {
    /// The gain of the joining nodes, in millionths of one node's fair share of all replicas.
    moved: u64,
    /// True if an existing node gained anything.
    is_spilled: bool,
}

impl Join {
    /// Compares the rings before and after.
    fn between(before: &Ring, after: &Ring) -> Self {
        let (mut gained, mut spilled) = (0_u128, 0_u128);
        let mut ends: Vec<Position> = [before, after].into_iter().flat_map(Ring::tokens).map(|t| t.position).collect();
        ends.sort_unstable();
        ends.dedup();
        let starts = ends.iter().cycle().skip(ends.len().saturating_sub(1));
        for (&end, &start) in ends.iter().zip(starts) {
            let old = before.preference_list(end).primaries();
            for node in after.preference_list(end).primaries().iter().filter(|node| !old.contains(node)) {
                let width = Range::new(start, end).width();
                *(if before.is_owner(node) { &mut spilled } else { &mut gained }) += width;
            }
        }
        Self { moved: in_millionths(gained, fair_share(after)), is_spilled: spilled > 0 }
    }
}

/// Returns the most loaded node and its load in percent of a fair share; `None` for an empty ring.
pub(crate) fn largest_share(ring: &Ring) -> Option<(&NodeId, u64)> {
    let (node, held) = largest(ring)?;
    Some((node, in_millionths(held, fair_share(ring)) / (MILLION / 100)))
}

/// Returns the load of the most loaded node, in millionths of the mean.
fn heaviest(ring: &Ring) -> u64 {
    in_millionths(largest(ring).map_or(0, |(_, held)| held), fair_share(ring))
}

fn largest(ring: &Ring) -> Option<(&NodeId, u128)> {
    let mut held: BTreeMap<&NodeId, u128> = BTreeMap::new();
    for (range, nodes) in ring.segments() {
        nodes.iter().for_each(|node| *held.entry(node).or_default() += range.width());
    }
    held.into_iter().max_by_key(|(_, held)| *held)
}

/// Returns one node's fair share of all replicas, as an arc width.
fn fair_share(ring: &Ring) -> u128 {
    let nodes = ring.owners().len();
    let replicas = nodes.min(usize::from(ring.n().get()));
    let wide = |count: usize| u128::try_from(count).expect("a length fits");
    wide(replicas) * Range::FULL.width() / wide(nodes)
}

fn in_millionths(part: u128, whole: u128) -> u64 {
    u64::try_from(part * u128::from(MILLION) / whole).expect("at most a few thousand times the whole")
}

fn owner(name: &str) -> Owner {
    let zone = Zone::new("default").expect("a valid name");
    Owner::new(NodeId::new(name).expect("a valid name"), zone, NonZeroU16::MIN)
}

/// The measurements of token placement for one cluster size, over many sets of node names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokensRow {
    /// The number of nodes before the join.
    pub nodes: u16,
    /// The mean data moved to the joining node, in millionths of its fair share.
    pub moved_on_average: u64,
    /// The maximum data moved to the joining node, in millionths of its fair share.
    pub moved_at_worst: u64,
    /// The highest load of a node in any set, in millionths of the mean.
    pub heaviest: u64,
    /// The number of sets in which an existing node gained data.
    pub spilled: u64,
}

impl TokensRow {
    /// Measures `sets` sets of node names.
    ///
    /// # Panics
    /// If `nodes` or `sets` is zero.
    #[must_use]
    pub fn measure(per_weight: NonZeroU16, n: NonZeroU8, nodes: u16, sets: u16) -> Self {
        assert!(nodes > 0 && sets > 0, "{sets} sets of {nodes} nodes");
        let mut row = Self { nodes, moved_on_average: 0, moved_at_worst: 0, heaviest: 0, spilled: 0 };
        for set in 0..sets {
            let mut owners: Vec<_> = (0..nodes).map(|index| owner(&format!("set{set}-node{index}"))).collect();
            let before = Ring::new(Placement::Tokens(per_weight), n, owners.clone());
            owners.push(owner(&format!("set{set}-node{nodes}")));
            let join = Join::between(&before, &Ring::new(Placement::Tokens(per_weight), n, owners));
            row.moved_on_average += join.moved;
            row.moved_at_worst = row.moved_at_worst.max(join.moved);
            row.heaviest = row.heaviest.max(heaviest(&before));
            row.spilled += u64::from(join.is_spilled);
        }
        row.moved_on_average /= u64::from(sets);
        row
    }

    /// Returns the worse of each figure, with the larger cluster size.
    #[must_use]
    pub fn or_worse(&self, other: &Self) -> Self {
        Self {
            nodes: self.nodes.max(other.nodes),
            moved_on_average: self.moved_on_average.max(other.moved_on_average),
            moved_at_worst: self.moved_at_worst.max(other.moved_at_worst),
            heaviest: self.heaviest.max(other.heaviest),
            spilled: self.spilled.max(other.spilled),
        }
    }

    /// Returns one sentence for each bound that is exceeded.
    #[must_use]
    pub fn misses(&self) -> Vec<String> {
        let nodes = self.nodes;
        let bounds = [
            ("moved on average", self.moved_on_average, MOVED_ON_AVERAGE_MAX),
            ("moved at worst", self.moved_at_worst, MOVED_AT_WORST_MAX),
            ("held by the most loaded node", self.heaviest, HEAVIEST_MAX),
            ("sets in which an existing node gained", self.spilled, 0),
        ];
        let missed = bounds.into_iter().filter(|(_, found, most)| found > most);
        missed.map(|(what, found, most)| format!("{nodes} nodes, {what}: {found}, {most} at most")).collect()
    }
}

/// The measurements of partition placement, on nodes of equal weight that joined one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionsRow {
    /// The number of partitions.
    pub partitions: NonZeroU16,
    /// The replicas per partition, given enough nodes.
    pub n: NonZeroU8,
    /// The number of nodes before the join.
    pub nodes: u16,
    /// The partition replicas on the most loaded node, and the allowed maximum.
    pub most: (u32, u32),
    /// The replicas moved when another node joined, and the optimum.
    pub joining: (u32, u32),
    /// The replicas moved when the first node left, and the optimum.
    pub leaving: (u32, u32),
    /// The replicas that the join moved to existing nodes.
    pub spilled: u32,
}

impl PartitionsRow {
    /// Adds nodes one at a time, and measures at each cluster size in `sizes`.
    #[must_use]
    pub fn measure(partitions: NonZeroU16, n: NonZeroU8, sizes: &[u16]) -> Vec<Self> {
        let mut owners = Vec::from([owner("node1")]);
        let mut before = Assignment::new(partitions, n, &owners, None);
        let mut rows = Vec::new();
        for nodes in 1..=sizes.iter().copied().max().unwrap_or(0) {
            owners.push(owner(&format!("node{}", nodes + 1)));
            let after = Assignment::new(partitions, n, &owners, Some(&before));
            if sizes.contains(&nodes) {
                rows.push(Self::of(n, nodes, &before, &after, &owners));
            }
            before = after;
        }
        rows
    }

    fn of(n: NonZeroU8, nodes: u16, before: &Assignment, after: &Assignment, owners: &[Owner]) -> Self {
        let there = &owners[..usize::from(nodes)];
        let left = there.get(1..).filter(|rest| !rest.is_empty());
        let joiner = &owners[usize::from(nodes)].place;
        let to_joiner = held(after).get(joiner).copied().unwrap_or(0);
        let joining = after.moved_since(before);
        let leaving = left.map_or((0, 0), |left| {
            let moved = Assignment::new(before.partitions(), n, left, Some(before)).moved_since(before);
            (moved, optimum(n, before, left))
        });
        Self {
            partitions: before.partitions(),
            n,
            nodes,
            most: (held(before).into_values().max().unwrap_or(0), slots(n, before, there).div_ceil(nodes.into())),
            joining: (joining, optimum(n, before, owners)),
            leaving,
            spilled: joining - to_joiner,
        }
    }

    /// Returns one sentence for each bound that is exceeded.
    #[must_use]
    pub fn misses(&self) -> Vec<String> {
        let slack = u32::from(self.nodes);
        let bounds = [
            ("held by the most loaded node", self.most.0, self.most.1),
            ("moved by joining", self.joining.0, self.joining.1 + slack),
            ("moved by leaving", self.leaving.0, self.leaving.1 + slack),
            ("moved to existing nodes", self.spilled, 0),
        ];
        let missed = bounds.into_iter().filter(|(_, found, most)| found > most);
        let of = format!("{} replicas of {} partitions, {} nodes", self.n, self.partitions, self.nodes);
        missed.map(|(what, found, most)| format!("{of}, {what}: {found}, {most} at most")).collect()
    }
}

/// Returns the number of partitions that each place holds.
fn held(assignment: &Assignment) -> BTreeMap<&Place, u32> {
    let mut held: BTreeMap<&Place, u32> = BTreeMap::new();
    let places = (0..assignment.partitions().get()).flat_map(|partition| assignment.list(partition));
    places.for_each(|place| *held.entry(place).or_default() += 1);
    held
}

fn slots(n: NonZeroU8, assignment: &Assignment, owners: &[Owner]) -> u32 {
    let owners = u32::try_from(owners.len()).expect("as few owners as members");
    u32::from(assignment.partitions().get()) * owners.min(n.get().into())
}

/// Returns a lower bound on the replicas that must move for these owners to hold equal shares: the larger of the
/// orphaned or surplus replicas, and the missing ones.
fn optimum(n: NonZeroU8, before: &Assignment, owners: &[Owner]) -> u32 {
    let (slots, held) = (slots(n, before, owners), held(before));
    let count = u32::try_from(owners.len()).expect("as few owners as members");
    let kept = |owner: &Owner| held.get(&owner.place).copied().unwrap_or(0).min(slots.div_ceil(count));
    let lacking = |owner: &Owner| (slots / count).saturating_sub(kept(owner));
    (slots - owners.iter().map(kept).sum::<u32>()).max(owners.iter().map(lacking).sum())
}
