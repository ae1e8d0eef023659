//! Finds places for labels where they cover no node, arrow or other label.

use super::area::{Area, right_of, shifted};
use crate::model::Model;
use crate::render::draw_list::Point;
use crate::text::format;

/// The turns away from the preferred direction at which a node's label is tried, in radians.
const TURNS: [f64; 8] = [0.0, 0.5, -0.5, 1.05, -1.05, 1.57, -1.57, std::f64::consts::PI];
/// The positions along an arrow at which its label is tried.
const SHARES: [f64; 9] = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74, 0.18, 0.82];
/// The distance between an arrow and its label, in pixels.
const LINE_GAP: f64 = 4.0;

/// Returns the smallest radius at which the name on every node's badge is legible.
pub(super) fn named_radius(model: &Model, font: f64) -> f64 {
    let has_long_name = model.view.nodes.iter().any(|node| format::badge(node.node.as_str()).chars().count() > 2);
    font * if has_long_name { 1.34 } else { 0.96 }
}

/// The space that is taken.
#[derive(Clone)]
pub(super) struct Labels {
    bounds: Area,
    /// The centres and radii of the nodes.
    discs: Vec<(Point, f64)>,
    placed: Vec<Area>,
    pub(super) lines: Vec<(Point, Point)>,
}

impl Labels {
    pub(super) const fn new(bounds: Area, discs: Vec<(Point, f64)>) -> Self {
        Self { bounds, discs, placed: Vec::new(), lines: Vec::new() }
    }

    /// Keeps labels away from a mark.
    pub(super) fn avoid(&mut self, center: Point, radius: f64) {
        self.discs.push((center, radius));
    }

    /// Reserves a place at a distance from a point, as close to the direction `angle` as possible.
    pub(super) fn beside(&mut self, at: Point, distance: f64, angle: f64, size: (f64, f64)) -> Option<Area> {
        let bounds = self.bounds;
        self.reserve(TURNS.iter().map(|turn| {
            let (edge, unit) = (at.around(distance, angle + turn), Point::default().around(1.0, angle + turn));
            let longer = unit.x.abs().max(unit.y.abs());
            let center = Point::new(edge.x + unit.x / longer * size.0 / 2.0, edge.y + unit.y / longer * size.1 / 2.0);
            let x = center.x.max(bounds.from.x + size.0 / 2.0 + 0.5).min(bounds.to.x - size.0 / 2.0 - 0.5);
            Area::around(Point::new(x, center.y), size.0, size.1)
        }))
    }

    /// Reserves a place on the right of an arrow, as close to its middle as possible.
    pub(super) fn along(&mut self, from: Point, to: Point, size: (f64, f64)) -> Option<Area> {
        let right = right_of(from, to);
        let distance = Area::around(from, size.0, size.1).reach(right) + LINE_GAP;
        let place = |share: &f64| Area::around(shifted(from.towards(to, *share), right, distance), size.0, size.1);
        self.reserve(SHARES.iter().map(place))
    }

    fn reserve(&mut self, mut candidates: impl Iterator<Item = Area>) -> Option<Area> {
        let found = candidates.find(|area| {
            self.bounds.contains(*area)
                && !self.placed.iter().any(|other| other.inset(-2.0, 0.0).overlaps(*area))
                && !self.lines.iter().any(|(from, to)| area.is_crossed_by(*from, *to))
                && self.discs.iter().all(|(center, radius)| area.distance(*center) >= *radius)
        });
        self.placed.extend(found);
        found
    }
}
