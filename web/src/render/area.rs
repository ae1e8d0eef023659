//! `Area`, a rectangle on a canvas: its division into parts, and what it collides with.

use super::draw_list::{Point, Shape};

/// An axis-aligned rectangle.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Area {
    pub(crate) left: f64,
    pub(crate) top: f64,
    pub(crate) width: f64,
    pub(crate) height: f64,
}

impl Area {
    pub(crate) const fn new(left: f64, top: f64, width: f64, height: f64) -> Self {
        Self { left, top, width, height }
    }

    pub(crate) fn between(from: Point, to: Point) -> Self {
        Self::new(from.x, from.y, to.x - from.x, to.y - from.y)
    }

    pub(crate) fn around(center: Point, width: f64, height: f64) -> Self {
        Self::new(center.x - width / 2.0, center.y - height / 2.0, width, height)
    }

    pub(crate) fn right(self) -> f64 {
        self.left + self.width
    }

    pub(crate) fn bottom(self) -> f64 {
        self.top + self.height
    }

    pub(crate) fn center(self) -> Point {
        Point::new(self.left + self.width / 2.0, self.top + self.height / 2.0)
    }

    /// Returns the point at `x` and at a share of its height.
    pub(crate) fn at(self, x: f64, share: f64) -> Point {
        Point::new(x, self.top + share * self.height)
    }

    /// Returns a column of it that is centred on `x`.
    pub(crate) fn column(self, x: f64, width: f64) -> Self {
        Self { left: x - width / 2.0, width, ..self }
    }

    /// Returns the top left and bottom right corners.
    pub(crate) fn corners(self) -> (Point, Point) {
        (Point::new(self.left, self.top), Point::new(self.right(), self.bottom()))
    }

    pub(crate) fn rounded(self, radius: f64) -> Shape {
        let (from, to) = self.corners();
        Shape::Rounded(from, to, radius)
    }

    pub(crate) fn inset(self, x: f64, y: f64) -> Self {
        Self::new(self.left + x, self.top + y, self.width - 2.0 * x, self.height - 2.0 * y)
    }

    /// Returns the smallest area that contains both.
    pub(crate) fn union(self, other: Self) -> Self {
        let to = Point::new(self.right().max(other.right()), self.bottom().max(other.bottom()));
        Self::between(Point::new(self.left.min(other.left), self.top.min(other.top)), to)
    }

    /// Splits it into a left part with this share of the width, and a right part.
    pub(crate) fn split_columns(self, share: f64, gap: f64) -> (Self, Self) {
        let width = (self.width - gap) * share;
        (Self { width, ..self }, Self { left: self.left + width + gap, width: self.width - width - gap, ..self })
    }

    /// Splits it into an upper part with this share of the height, and a lower part.
    pub(crate) fn split_rows(self, share: f64, gap: f64) -> (Self, Self) {
        let height = (self.height - gap) * share;
        (Self { height, ..self }, Self { top: self.top + height + gap, height: self.height - height - gap, ..self })
    }

    pub(crate) fn contains(self, area: Self) -> bool {
        self.left <= area.left && self.top <= area.top && area.right() <= self.right() && area.bottom() <= self.bottom()
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.left < other.right() && other.left < self.right() && self.top < other.bottom() && other.top < self.bottom()
    }

    /// Returns its point that is nearest to another.
    pub(crate) fn nearest(self, to: Point) -> Point {
        Point::new(to.x.max(self.left).min(self.right()), to.y.max(self.top).min(self.bottom()))
    }
}

/// Spreads sorted positions at least `gap` apart within a range, moving them as little as possible.
pub(crate) fn spread(mut places: Vec<f64>, gap: f64, mut least: f64, mut most: f64) -> Vec<f64> {
    for place in &mut places {
        *place = place.max(least);
        least = *place + gap;
    }
    for place in places.iter_mut().rev() {
        *place = place.min(most);
        most = *place - gap;
    }
    places
}
