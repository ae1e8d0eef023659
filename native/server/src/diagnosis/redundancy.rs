//! The replication in effect, which is lower than the configured one in a region with few owners.

use quorate_api::LayoutReplication;
use quorate_api::wording::count;
use quorate_core::config::Replication;
use quorate_core::layout::{Active, Rings};

/// Returns the numbers that apply in the ring of one region.
pub(crate) fn in_effect(ring: &Active) -> LayoutReplication {
    let Replication { n, r, w } = ring.replication().among(ring.ring.owners().len());
    LayoutReplication::new(n.get(), r.get(), w.get())
}

/// Describes a cluster that has removed owners, and now has fewer than N replicas in all regions together. One that never
/// had more owners is merely small.
pub(super) fn describe_loss(rings: &Rings) -> Option<String> {
    let wanted = rings.replication().n.get();
    let replicas: u8 = rings.regional(rings.newest()).rings().map(|(_, ring)| in_effect(ring).n).sum();
    (replicas < wanted && rings.layout().has_former_owners()).then(|| {
        let Replication { n, r, w } = rings.replication().among(replicas.into());
        format!(
            "each key has {} instead of {wanted}, because too few owners are left. Add nodes, or accept that with \
             `quorate layout apply --replication-factor {n} --read-quorum {r} --write-quorum {w}`",
            count(replicas.into(), "replica")
        )
    })
}
