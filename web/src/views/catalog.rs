//! The drawing of each view.

use super::common::drawing::Drawing;
use super::{causality, gossip, linearization, merkle, quorum, raft, ring, versions};
use crate::model::StageView;

/// Returns a view's drawing; `None` for the views that are tables or charts.
#[must_use]
pub(crate) const fn drawing(view: StageView) -> Option<&'static Drawing> {
    match view {
        StageView::Ring => Some(&ring::DRAWING),
        StageView::Quorum => Some(&quorum::DRAWING),
        StageView::Versions => Some(&versions::DRAWING),
        StageView::Merkle => Some(&merkle::DRAWING),
        StageView::Gossip => Some(&gossip::DRAWING),
        StageView::Raft => Some(&raft::DRAWING),
        StageView::Causality => Some(&causality::DRAWING),
        StageView::Linearization => Some(&linearization::DRAWING),
        StageView::History | StageView::Metrics => None,
    }
}
