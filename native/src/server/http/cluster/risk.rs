//! The risk of declaring nodes lost: the share of the ring with no replica left, and the share that may lose its latest
//! writes. Computed locally from the layout.

use std::fmt;

use quorate_client::api::LayoutRisk;
use quorate_core::hash::Slice;
use quorate_core::id::NodeId;
use quorate_core::layout::{LayoutSnapshot, Rings};
use serde::Serialize;

use crate::server::http::common::convert::{percent, strings};

/// The data at risk if some owners are declared lost.
#[derive(Debug, Serialize)]
pub(crate) struct Risk(LayoutRisk);

impl Risk {
    pub(crate) fn of(rings: &Rings, layout_snapshot: &LayoutSnapshot, lost: &[NodeId]) -> Self {
        let (mut all, mut gone, mut doubtful) = (0_u128, 0_u128, 0_u128);
        for slice in Slice::all() {
            let (mut first, write_quorum) = (slice.first(), usize::from(rings.reading(slice).replication().w.get()));
            // The data is with the owners that serve reads; the newest layout may not have the lost nodes any more.
            for last in rings.cuts(slice) {
                let width = u128::from(last.0 - first.0) + 1;
                let lacks = |owner: &&NodeId| lost.contains(owner) || layout_snapshot.is_still_pulling(owner, slice);
                // A region's latest writes may not have reached the others.
                let loses_quorum = |owners: &[NodeId]| {
                    owners.iter().any(|owner| lost.contains(owner))
                        && owners.iter().filter(lacks).count() >= write_quorum.min(owners.len())
                };
                all += width;
                if rings.owners_by_region(last).flatten().all(|owner| lost.contains(owner)) {
                    gone += width;
                } else if rings.owners_by_region(last).any(loses_quorum) {
                    doubtful += width;
                }
                first = last.next();
            }
        }
        let share = |part: u128| percent(u64::try_from(part * 1_000_000 / all.max(1)).unwrap_or(u64::MAX));
        let (no_copy_left_percent, last_writes_at_risk_percent) = (share(gone), share(doubtful));
        let also_down = strings(layout_snapshot.down().filter(|node| !lost.contains(node)));
        Self(LayoutRisk { lost: strings(lost), no_copy_left_percent, last_writes_at_risk_percent, also_down })
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "without {}, {}% of all keys have no owner left and are lost; {}% may lose their latest acknowledged \
             writes, because a write quorum of their owners is gone; a lost node that still runs is overruled",
            self.0.lost.join(", "),
            self.0.no_copy_left_percent,
            self.0.last_writes_at_risk_percent,
        )
    }
}
