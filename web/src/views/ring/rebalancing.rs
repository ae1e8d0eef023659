//! Rebalancing progress: an arc round each new owner that closes as the node syncs its slices. It disappears when the
//! sync is complete.

use std::f64::consts::TAU;

use quorate_core::hash::SLICES;
use quorate_core::view::{ClusterView, NodeView, ProcessState};

use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};

/// Gap between a disc and its arc, in pixels, which leaves space for a mark or selection ring.
const GAP: f64 = 7.5;
const WIDTH: f64 = 2.5;

/// Returns the number of slices that a new owner has synced, or `None` if it has all of them or is down.
#[must_use]
pub(crate) fn taken(view: &ClusterView, node: &NodeView) -> Option<u32> {
    let slices = *view.handover.as_ref()?.synced.get(&node.node)?;
    (node.process == ProcessState::Running && slices < u32::from(SLICES)).then_some(slices)
}

/// Draws the arc round a node's disc.
pub(super) fn draw(list: &mut DrawList, view: &ClusterView, node: &NodeView, center: Point, radius: f64) {
    let Some(slices) = taken(view, node) else { return };
    let arc = |end| Shape::Arc { center, radius: radius + GAP, start: 0.0, end };
    list.push(arc(TAU), Style::stroke(Token::Faint, 1.0));
    list.push(arc(TAU * f64::from(slices) / f64::from(SLICES)), Style::stroke(Token::Ink2, WIDTH));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;

    #[test]
    fn the_arc_closes_as_an_owner_syncs_and_then_disappears() {
        let arcs = |slices, process| {
            let view = cluster(5).handing_over("E", slices).down("E", process).view;
            let mut list = DrawList::default();
            view.nodes.iter().for_each(|node| draw(&mut list, &view, node, Point::default(), 20.0));
            let ends = list.marks.iter().map(|mark| match mark.shape {
                Shape::Arc { end, .. } => end / TAU,
                _ => panic!("only arcs are drawn"),
            });
            (taken(&view, view.nodes.last().expect("E is the last")), ends.collect::<Vec<_>>())
        };
        assert_eq!(arcs(16, ProcessState::Running), (Some(16), vec![1.0, 0.25]));
        assert_eq!(arcs(64, ProcessState::Running), (None, vec![]));
        assert_eq!(arcs(16, ProcessState::Crashed), (None, vec![]));
    }
}
