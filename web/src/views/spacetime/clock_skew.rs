//! A second time axis on the lane of a node whose wall clock is skewed. It shows the offset that was set, and ignores
//! drift.

use quorate_core::id::NodeId;
use quorate_core::time::Time;

use super::scene::Scene;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::text::format;

/// Half the height of a tick, in pixels.
const TICK: f64 = 4.5;
const NS_PER_MS: i64 = 1_000_000;

/// Repeats the ticks of the axis on a node's lane, labelled with the node's own wall-clock time.
pub(super) fn draw(list: &mut DrawList, scene: &Scene<'_>, node: &NodeId) {
    let lanes = scene.lanes;
    let Some(lane) = scene.cast.own(node).filter(|_| lanes.is_lettered()) else { return };
    for tick in lanes.ticks().into_iter().filter(|tick| *tick <= lanes.now) {
        let ahead_ms = scene.model.trace.clock_ahead_ms(node, tick);
        if ahead_ms == 0 {
            continue;
        }
        let half = TICK / lanes.pitch();
        list.line(
            lanes.place(tick, lane - half),
            lanes.place(tick, lane + half),
            Style::stroke(Token::WarningLine, 1.4),
        );
        if !lanes.downward {
            let shown = Time(tick.0.saturating_add_signed(ahead_ms.saturating_mul(NS_PER_MS)));
            let at = lanes.place(tick, lane);
            scene.note(Point::new(at.x, at.y - 7.0), format::moment(shown), 500, Align::Middle, Token::WarningLine);
        }
    }
}
