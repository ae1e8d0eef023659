//! `Path`, a line of straight pieces along which things are drawn and moved.

use super::draw_list::{Point, Shape};

/// A line through at least two points. A position on it is a share of its length, from 0 to 1.
#[derive(Clone, Debug)]
pub(crate) struct Path(pub(crate) Vec<Point>);

impl Path {
    /// Approximates a quadratic Bézier curve.
    pub(crate) fn curve(from: Point, control: Point, to: Point) -> Self {
        let pieces = (2.0 * control.distance_to_line(from, to).sqrt()).clamp(1.0, 24.0) as u8;
        let shares = (0..=pieces).map(|piece| f64::from(piece) / f64::from(pieces));
        Self(shares.map(|share| from.towards(control, share).towards(control.towards(to, share), share)).collect())
    }

    /// Joins points with rounded corners.
    pub(crate) fn rounded(points: &[Point], radius: f64) -> Self {
        let corners = points.windows(3).flat_map(|corner| {
            let end = |goal: Point| corner[1].step_towards(goal, radius.min(corner[1].distance(goal) / 2.0));
            Self::curve(end(corner[0]), corner[1], end(corner[2])).0
        });
        Self([points[0]].into_iter().chain(corners).chain(points.last().copied()).collect())
    }

    pub(crate) fn length(&self) -> f64 {
        self.0.windows(2).map(|piece| piece[0].distance(piece[1])).sum::<f64>().max(1.0)
    }

    /// Returns the point at a position, and the number of corners before it.
    fn locate(&self, share: f64) -> (Point, usize) {
        let mut ahead = self.length() * share.max(0.0);
        for (index, piece) in self.0.windows(2).enumerate() {
            if ahead <= piece[0].distance(piece[1]) {
                return (piece[0].step_towards(piece[1], ahead), index + 1);
            }
            ahead -= piece[0].distance(piece[1]);
        }
        (self.0[self.0.len() - 1], self.0.len() - 1)
    }

    pub(crate) fn at(&self, share: f64) -> Point {
        self.locate(share).0
    }

    /// Returns the part between two positions.
    pub(crate) fn part(&self, from: f64, to: f64) -> Self {
        let ((start, first), (end, last)) = (self.locate(from), self.locate(to.max(from)));
        Self([&[start], &self.0[first..last], &[end]].concat())
    }

    pub(crate) fn reversed(&self) -> Self {
        Self(self.0.iter().rev().copied().collect())
    }

    /// Returns the direction to the right of the way from its start to its end.
    pub(crate) fn right(&self) -> f64 {
        self.0[0].angle_to(self.at(1.0)) + std::f64::consts::FRAC_PI_2
    }

    /// Returns the first position at which it crosses another path.
    pub(crate) fn crossing(&self, other: &Self) -> Option<f64> {
        let reach = self.length() / 120.0;
        let touches = |at: Point| other.0.windows(2).any(|piece| at.distance_to_line(piece[0], piece[1]) <= reach);
        (0..=60).map(|step| f64::from(step) / 60.0).find(|share| touches(self.at(*share)))
    }

    pub(crate) fn shape(&self) -> Shape {
        Shape::Path(self.0.clone())
    }
}
