//! `Area`, a rectangle of the canvas: its division into parts, and what it collides with.

use crate::render::draw_list::Point;

/// An axis-aligned rectangle.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Area {
    /// The top left corner.
    pub(super) from: Point,
    /// The bottom right corner.
    pub(super) to: Point,
}

impl Area {
    pub(super) const fn new(from: Point, to: Point) -> Self {
        Self { from, to }
    }

    pub(super) fn around(center: Point, width: f64, height: f64) -> Self {
        Self::new(center, center).inset(-width / 2.0, -height / 2.0)
    }

    pub(super) fn width(self) -> f64 {
        self.to.x - self.from.x
    }

    pub(super) fn height(self) -> f64 {
        self.to.y - self.from.y
    }

    pub(super) fn center(self) -> Point {
        self.from.towards(self.to, 0.5)
    }

    pub(super) fn inset(self, x: f64, y: f64) -> Self {
        Self::new(Point::new(self.from.x + x, self.from.y + y), Point::new(self.to.x - x, self.to.y - y))
    }

    /// Returns the left `share` of the area and the rest, with a gap between them.
    pub(super) fn split_columns(self, share: f64, gap: f64) -> (Self, Self) {
        let x = self.from.towards(self.to, share).x;
        let left = Self::new(self.from, Point::new(x - gap / 2.0, self.to.y));
        (left, Self::new(Point::new(x + gap / 2.0, self.from.y), self.to))
    }

    /// Returns the top `share` of the area and the rest, with a gap between them.
    pub(super) fn split_rows(self, share: f64, gap: f64) -> (Self, Self) {
        let y = self.from.towards(self.to, share).y;
        let top = Self::new(self.from, Point::new(self.to.x, y - gap / 2.0));
        (top, Self::new(Point::new(self.from.x, y + gap / 2.0), self.to))
    }

    pub(super) fn contains(self, inner: Self) -> bool {
        self.from.x <= inner.from.x && self.from.y <= inner.from.y && inner.to.x <= self.to.x && inner.to.y <= self.to.y
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.from.x < other.to.x && other.from.x < self.to.x && self.from.y < other.to.y && other.from.y < self.to.y
    }

    pub(super) fn distance(self, to: Point) -> f64 {
        Point::new(to.x.max(self.from.x).min(self.to.x), to.y.max(self.from.y).min(self.to.y)).distance(to)
    }

    /// Returns half of the area's extent along a unit vector.
    pub(super) fn reach(self, direction: Point) -> f64 {
        (direction.x.abs() * self.width() + direction.y.abs() * self.height()) / 2.0
    }

    /// Returns whether a line segment passes through the area, by the separating axis test.
    pub(super) fn is_crossed_by(self, from: Point, to: Point) -> bool {
        let low = Point::new(from.x.min(to.x), from.y.min(to.y));
        let bounds = Self::new(low, Point::new(from.x.max(to.x), from.y.max(to.y)));
        let (normal, center) = (right_of(from, to), self.center());
        let offset = (center.x - from.x) * normal.x + (center.y - from.y) * normal.y;
        self.overlaps(bounds) && offset.abs() < self.reach(normal)
    }
}

/// Returns the unit vector that points to the right of a direction of travel.
pub(super) fn right_of(from: Point, to: Point) -> Point {
    let length = from.distance(to).max(f64::EPSILON);
    Point::new((from.y - to.y) / length, (to.x - from.x) / length)
}

/// Moves a point along a unit vector.
pub(super) fn shifted(point: Point, direction: Point, by: f64) -> Point {
    Point::new(point.x + direction.x * by, point.y + direction.y * by)
}
