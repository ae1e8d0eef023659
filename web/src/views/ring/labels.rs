//! Places labels where they cover nothing: first come, first served. A label for which there is no space is left out.

use std::f64::consts::FRAC_PI_4;

use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};

/// The height of a line of text, relative to its font size.
const LINE_HEIGHT: f64 = 1.25;

/// An axis-aligned rectangle.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Area {
    /// The top left corner.
    pub from: Point,
    /// The bottom right corner.
    pub to: Point,
}

impl Area {
    pub(super) fn new(left: f64, top: f64, width: f64, height: f64) -> Self {
        Self { from: Point::new(left, top), to: Point::new(left + width, top + height) }
    }

    pub(super) fn around(center: Point, width: f64, height: f64) -> Self {
        Self::new(center.x - width / 2.0, center.y - height / 2.0, width, height)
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

    fn overlaps(self, other: Self) -> bool {
        self.from.x < other.to.x && other.from.x < self.to.x && self.from.y < other.to.y && other.from.y < self.to.y
    }

    fn contains(self, other: Self) -> bool {
        self.from.x <= other.from.x && other.to.x <= self.to.x && self.from.y <= other.from.y && other.to.y <= self.to.y
    }

    /// Returns the distances from a point to the nearest and the farthest point of the rectangle.
    fn distances(self, at: Point) -> (f64, f64) {
        let (x, y) = ((self.center().x - at.x).abs(), (self.center().y - at.y).abs());
        let (half_x, half_y) = (self.width() / 2.0, self.height() / 2.0);
        ((x - half_x).max(0.0).hypot((y - half_y).max(0.0)), (x + half_x).hypot(y + half_y))
    }
}

/// One line of a label.
#[derive(Clone, Debug)]
pub(super) struct Line {
    text: String,
    size: f64,
    weight: u16,
    token: Token,
}

impl Line {
    pub(super) fn title(text: impl Into<String>, size: f64) -> Self {
        Self { text: text.into(), size, weight: 650, token: Token::Ink }
    }

    pub(super) fn detail(text: impl Into<String>, size: f64) -> Self {
        Self { text: text.into(), size, weight: 450, token: Token::Ink2 }
    }

    pub(super) fn coloured(self, token: Token) -> Self {
        Self { token, ..self }
    }

    /// Shortens it to a width in pixels.
    pub(super) fn within(self, width: f64) -> Self {
        Self { text: fit(&self.text, self.size, self.weight, width), ..self }
    }
}

/// Returns the width and height of a label.
fn extent(lines: &[Line]) -> (f64, f64) {
    let widths = lines.iter().map(|line| text_width(&line.text, line.size, line.weight));
    (widths.fold(0.0, f64::max), lines.iter().map(|line| line.size * LINE_HEIGHT).sum())
}

/// Returns the eight directions round a point, those nearest to `angle` first.
pub(super) fn directions(angle: f64) -> [f64; 8] {
    [0.0, 1.0, -1.0, 2.0, -2.0, 3.0, -3.0, 4.0].map(|eighths| angle + eighths * FRAC_PI_4)
}

/// The labels of a picture, and the space that is taken.
pub(super) struct Labels {
    bounds: Area,
    taken: Vec<Area>,
    /// The centre of the band, and its inner and outer radius.
    band: (Point, f64, f64),
    /// The marks, which are painted above all lines.
    pub(super) list: DrawList,
}

impl Labels {
    pub(super) fn new(bounds: Area, band: (Point, f64, f64)) -> Self {
        Self { bounds, taken: Vec::new(), band, list: DrawList::default() }
    }

    /// Keeps labels out of an area.
    pub(super) fn reserve(&mut self, area: Area) {
        self.taken.push(area);
    }

    /// Keeps labels off a disc.
    pub(super) fn reserve_disc(&mut self, at: Point, radius: f64) {
        self.reserve(Area::around(at, 1.8 * radius, 1.8 * radius));
    }

    /// Writes a label centred on a point. Returns false if there is no space.
    pub(super) fn write_at(&mut self, at: Point, lines: &[Line]) -> bool {
        let (width, height) = extent(lines);
        self.write(Area::around(at, width, height), Align::Middle, lines)
    }

    /// Writes a label `gap` pixels from a point, in the first direction that has space. Returns false if none has.
    pub(super) fn write_beside(&mut self, at: Point, gap: f64, directions: &[f64], lines: &[Line]) -> bool {
        let (width, height) = extent(lines);
        directions.iter().any(|angle| {
            let near = at.around(gap, *angle);
            let (right, down) = ((angle.sin() * 1.5).clamp(-1.0, 1.0), (-angle.cos() * 1.5).clamp(-1.0, 1.0));
            let x = near.x + right * width / 2.0;
            // A label above or below its point may slide away from the edge of the canvas.
            let slid = x.max(self.bounds.from.x + width / 2.0 + 1.0).min(self.bounds.to.x - width / 2.0 - 1.0);
            let center = Point::new(if down.abs() > 0.9 { slid } else { x }, near.y + down * height / 2.0);
            let align = match right {
                0.5.. => Align::Start,
                ..-0.5 => Align::End,
                _ => Align::Middle,
            };
            self.write(Area::around(center, width, height), align, lines)
        })
    }

    fn write(&mut self, area: Area, align: Align, lines: &[Line]) -> bool {
        let (center, inner, outer) = self.band;
        let (nearest, farthest) = area.distances(center);
        let is_off_band = nearest >= outer || farthest <= inner;
        if !is_off_band || !self.bounds.contains(area) || self.taken.iter().any(|other| other.overlaps(area)) {
            return false;
        }
        self.reserve(area);
        if farthest <= inner {
            // Links run through the inside of the ring.
            self.list.push(Shape::Rounded(area.from, area.to, 6.0), Style::fill(Token::Stage).opacity(0.85));
        }
        let x = match align {
            Align::Start => area.from.x,
            Align::Middle => area.center().x,
            Align::End => area.to.x,
        };
        let mut top = area.from.y;
        for Line { text, size, weight, token } in lines {
            self.list.label(Point::new(x, top + size * LINE_HEIGHT / 2.0), text, *size, *weight, align, *token);
            top += size * LINE_HEIGHT;
        }
        true
    }
}
