//! `Area`, the rectangle that one part of the drawing may use.

use crate::render::draw_list::{Point, Shape};
use crate::views::common::drawing::Size;

/// A rectangle on the canvas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) left: f64,
    pub(super) top: f64,
    pub(super) width: f64,
    pub(super) height: f64,
}

impl Area {
    /// Returns a canvas without its margins.
    pub(super) fn of(size: Size) -> Self {
        let side = if size.is_narrow() { 8.0 } else { 1.25 * size.font() };
        Self::around(size.center(), (size.width - 2.0 * side).max(1.0), (size.height - 8.0).max(1.0))
    }

    pub(super) fn around(center: Point, width: f64, height: f64) -> Self {
        Self { left: center.x - width / 2.0, top: center.y - height / 2.0, width, height }
    }

    pub(super) fn right(self) -> f64 {
        self.left + self.width
    }

    pub(super) fn bottom(self) -> f64 {
        self.top + self.height
    }

    pub(super) fn center(self) -> Point {
        Point::new(self.left + self.width / 2.0, self.top + self.height / 2.0)
    }

    /// Returns the top left and bottom right corners.
    pub(super) fn corners(self) -> (Point, Point) {
        (Point::new(self.left, self.top), Point::new(self.right(), self.bottom()))
    }

    pub(super) fn rounded(self, radius: f64) -> Shape {
        let (from, to) = self.corners();
        Shape::Rounded(from, to, radius)
    }

    /// Splits it into a left part with this share of the width, and a right part.
    pub(super) fn split_columns(self, share: f64, gap: f64) -> (Self, Self) {
        let width = (self.width - gap) * share;
        (Self { width, ..self }, Self { left: self.left + width + gap, width: self.width - width - gap, ..self })
    }

    /// Splits it into an upper part with this share of the height, and a lower part.
    pub(super) fn split_rows(self, share: f64) -> (Self, Self) {
        let height = self.height * share;
        (Self { height, ..self }, Self { top: self.top + height, height: self.height - height, ..self })
    }
}
