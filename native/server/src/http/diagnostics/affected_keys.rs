//! Reports the keys that cannot be read or written while owners are down. The core computes them.

use std::sync::Arc;

use quorate_api::{AffectedKeys, AffectedRange, AffectedShare, UnderReplicatedKeys};
use quorate_core::config::Replication;
use quorate_core::hash::Slice;
use quorate_core::id::NodeId;
use quorate_core::outage::{Affected, Availability, ByAvailability, Outage};

use crate::diagnosis::quorum::down;
use crate::diagnosis::redundancy;
use crate::http::App;
use crate::http::common::convert::percent;
use crate::http::common::error::ApiError;

/// The most ring ranges in one response. If there are more, the widest are listed.
const RANGES_MAX: usize = 64;

/// The availability of the ring, and of the keys that this node counts.
#[derive(Debug, Default)]
pub(crate) struct Served {
    outage: Outage,
    ring: ByAvailability,
    keys: ByAvailability,
}

impl App {
    /// Computes availability from this node's view of the owners. Counts no keys while all owners are alive.
    pub(crate) async fn served(&self) -> Result<Served, ApiError> {
        let (rings, snapshot, down) =
            self.runtime.node(|node| (node.rings().clone(), node.layout_snapshot(), down(node))).await?;
        self.count_keys(Outage::with_blocked_pulls(&rings, &snapshot, |owner| down.contains(owner))).await
    }

    /// Finds the keys with an owner that is down: those for which a read of all replicas would fail.
    pub(crate) async fn under_replicated(&self) -> Result<UnderReplicatedKeys, ApiError> {
        let (rings, down) = self.runtime.node(|node| (node.rings().clone(), down(node))).await?;
        let replication = rings.replication_max();
        if down.is_empty() {
            let fewest_replicas = redundancy::in_effect(rings.newest()).n.into();
            return Ok(UnderReplicatedKeys { ring_percent: 0.0, keys: Some(0), fewest_replicas });
        }
        let all = Replication { r: replication.n, ..replication };
        let served = self.count_keys(Outage::of(&rings, all, |owner| down.contains(owner))).await?;
        let [(_, fallback_ppm, fallback_keys), (_, refused_ppm, refused_keys), ..] = served.amounts();
        let live = |(_, owners): (_, &[NodeId])| owners.iter().filter(|owner| !down.contains(owner)).count();
        let fewest = Slice::all().filter_map(|slice| rings.reading(slice).ring.arcs_of(slice).map(live).min()).min();
        Ok(UnderReplicatedKeys {
            ring_percent: percent(fallback_ppm + refused_ppm),
            keys: Some(fallback_keys + refused_keys),
            fewest_replicas: fewest.unwrap_or(0),
        })
    }

    /// Counts this node's keys in each part of an outage.
    async fn count_keys(&self, outage: Outage) -> Result<Served, ApiError> {
        if outage.affected().is_empty() {
            return Ok(Served::default());
        }
        let outage = Arc::new(outage);
        let judged = outage.clone();
        let counted = self.runtime.shards(move |shard| shard.keys_by_availability(&judged)).await?;
        // An unreadable store is reported elsewhere, and its keys are omitted here.
        let keys = counted.into_iter().filter_map(Result::ok).fold(ByAvailability::default(), ByAvailability::with);
        let ring = outage.ring();
        Ok(Served { outage: Arc::unwrap_or_clone(outage), ring, keys })
    }
}

impl Served {
    /// Returns each kind of impact: its API name, the share of the ring in ppm, and the number of keys.
    pub(crate) fn amounts(&self) -> [(&'static str, u64, u64); 4] {
        let ring = self.ring.total().max(1);
        let amount =
            |name, ring_part: u128, keys: u128| (name, whole(ring_part.saturating_mul(1_000_000) / ring), whole(keys));
        let place = |service: Availability| service as usize;
        let fallbacks = place(Availability::Fallbacks);
        let nobody = place(Availability::Nobody);
        [
            amount("reads_only_newer", self.ring.reads[fallbacks], self.keys.reads[fallbacks]),
            amount("reads_refused", self.ring.reads[nobody], self.keys.reads[nobody]),
            amount("writes_only_sloppy", self.ring.writes[fallbacks], self.keys.writes[fallbacks]),
            amount("writes_refused", self.ring.writes[nobody], self.keys.writes[nobody]),
        ]
    }

    /// Returns the affected keys and ranges, if there are any.
    pub(crate) fn affected_keys(&self) -> Option<AffectedKeys> {
        let affected = self.outage.affected();
        let [reads_only_newer, reads_refused, writes_only_sloppy, writes_refused] =
            self.amounts().map(|(_, ppm, keys)| AffectedShare { ring_percent: percent(ppm), keys });
        (!affected.is_empty()).then(|| AffectedKeys {
            keys_counted: whole(self.keys.total()),
            reads_only_newer,
            reads_refused,
            writes_only_sloppy,
            writes_refused,
            ranges_total: affected.len(),
            ranges: widest(affected).iter().map(range).collect(),
        })
    }
}

fn whole(amount: u128) -> u64 {
    u64::try_from(amount).unwrap_or(u64::MAX)
}

/// Returns the widest ranges, in ring order.
fn widest(mut affected: Vec<Affected>) -> Vec<Affected> {
    affected.sort_by_key(|part| part.span.first.0.wrapping_sub(part.span.last.0));
    affected.truncate(RANGES_MAX);
    affected.sort_by_key(|part| part.span.first);
    affected
}

fn range(part: &Affected) -> AffectedRange {
    let served = |service: Availability, by_fallbacks: &'static str| match service {
        Availability::Owners => "served",
        Availability::Fallbacks => by_fallbacks,
        Availability::Nobody => "refused",
    };
    AffectedRange {
        first: part.span.first.short(),
        last: part.span.last.short(),
        reads: served(part.reads, "only_newer").into(),
        writes: served(part.writes, "only_sloppy").into(),
    }
}

/// Adds the key counts of another node. The ranges and shares of the ring stay as they are.
pub(crate) fn add_counts(mut sum: AffectedKeys, other: &AffectedKeys) -> AffectedKeys {
    sum.keys_counted += other.keys_counted;
    sum.reads_only_newer.keys += other.reads_only_newer.keys;
    sum.reads_refused.keys += other.reads_refused.keys;
    sum.writes_only_sloppy.keys += other.writes_only_sloppy.keys;
    sum.writes_refused.keys += other.writes_refused.keys;
    sum
}
