//! A stroke across the stage, and the partition that it draws. Pure.

use quorate_core::id::NodeId;

use crate::render::draw_list::Point;

/// The length in pixels from which a press becomes a stroke.
const LENGTH_MIN: f64 = 40.0;
/// A stroke is a loop if its ends are closer than this share of its length.
const LOOP_GAP_MAX: f64 = 0.4;
/// Further than any stage is wide.
const FAR: f64 = 100_000.0;

/// The way of a pointer since it was pressed.
pub(super) struct Stroke(pub(super) Vec<Point>);

impl Stroke {
    fn length(&self) -> f64 {
        self.0.windows(2).map(|leg| leg[0].distance(leg[1])).sum()
    }

    /// Returns false while it may still be a click.
    pub(super) fn is_drawn(&self) -> bool {
        self.0.iter().any(|at| at.distance(self.0[0]) >= LENGTH_MIN / 2.0) && self.length() >= LENGTH_MIN
    }

    /// Returns the smaller side. A loop encloses it, and a line continues straight on at both ends. Returns nothing
    /// unless the stroke itself passes between two nodes.
    pub(super) fn cuts_off(&self, nodes: &[(NodeId, Point)]) -> Vec<NodeId> {
        let (first, last) = (self.0[0], self.0[self.0.len() - 1]);
        let separates =
            |(_, one): &(NodeId, Point)| nodes.iter().any(|(_, other)| crossings(&self.0, *one, *other) > 0);
        if !nodes.iter().any(separates) {
            return Vec::new();
        }
        let border = if first.distance(last) < LOOP_GAP_MAX * self.length() {
            [&self.0[..], &[first]].concat()
        } else {
            [&[last.step_towards(first, FAR)], &self.0[..], &[first.step_towards(last, FAR)]].concat()
        };
        let is_beyond = |(_, at): &&(NodeId, Point)| crossings(&border, nodes[0].1, *at) % 2 == 1;
        let (beyond, near): (Vec<_>, Vec<_>) = nodes.iter().partition(is_beyond);
        let smaller = if beyond.len() <= near.len() { beyond } else { near };
        smaller.into_iter().map(|(node, _)| node.clone()).collect()
    }
}

/// Counts the legs of a path that cross the line from one point to another.
fn crossings(path: &[Point], from: Point, to: Point) -> usize {
    let is_left = |a: Point, b: Point, at: Point| (b.x - a.x) * (at.y - a.y) > (b.y - a.y) * (at.x - a.x);
    let crosses = |leg: &&[Point]| {
        is_left(from, to, leg[0]) != is_left(from, to, leg[1])
            && is_left(leg[0], leg[1], from) != is_left(leg[0], leg[1], to)
    };
    path.windows(2).filter(crosses).count()
}

#[cfg(test)]
mod tests {
    use quorate_sim::node_name;

    use super::*;

    #[test]
    fn a_line_or_a_loop_cuts_off_the_smaller_side() {
        let row: Vec<_> = (0..5).map(|index| (node_name(index), Point::new(100.0 * f64::from(index), 0.0))).collect();
        for (case, points, expected) in [
            ("between two nodes", &[(150, -30), (150, 30)][..], "AB"),
            ("upwards, through a corner on the row", &[(250, 30), (255, 0), (250, -30)], "DE"),
            ("a loop that is not quite closed", &[(150, -50), (350, -50), (350, 50), (150, 50), (150, -20)], "CD"),
            ("beside all nodes", &[(150, 20), (150, 90)], ""),
            ("round all nodes", &[(-50, -50), (450, -50), (450, 50), (-50, 50), (-50, -50)], ""),
        ] {
            let stroke = Stroke(points.iter().map(|(x, y)| Point::new(f64::from(*x), f64::from(*y))).collect());
            assert!(stroke.is_drawn(), "{case}");
            assert_eq!(stroke.cuts_off(&row).iter().map(NodeId::as_str).collect::<String>(), expected, "{case}");
        }
    }
}
