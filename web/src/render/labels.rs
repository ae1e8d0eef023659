//! Places labels where they cover nothing: first come, first served. A label for which there is no space is left out.

use std::f64::consts::FRAC_PI_4;

use super::area::Area;
use super::draw_list::{Align, DrawList, Point, Style, Token};
use super::path::Path;
use super::text_box::{fit, text_width};

/// The height of a line of text, relative to its font size.
const LINE_HEIGHT: f64 = 1.22;
/// The positions along a path at which its label is tried.
pub(crate) const SHARES: [f64; 9] = [0.5, 0.42, 0.58, 0.34, 0.66, 0.26, 0.74, 0.18, 0.82];

/// One line of a label.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) size: f64,
    pub(crate) weight: u16,
    pub(crate) token: Token,
    /// The style of a box behind the label that starts with this line.
    pub(crate) frame: Option<Style>,
}

impl Line {
    pub(crate) fn new(text: impl Into<String>, size: f64, weight: u16, token: Token) -> Self {
        Self { text: text.into(), size, weight, token, frame: None }
    }

    pub(crate) fn title(text: impl Into<String>, size: f64) -> Self {
        Self::new(text, size, 650, Token::Ink)
    }

    pub(crate) fn detail(text: impl Into<String>, size: f64) -> Self {
        Self::new(text, size, 450, Token::Ink2)
    }

    pub(crate) fn coloured(self, token: Token) -> Self {
        Self { token, ..self }
    }

    /// Draws it centred on a point, whatever it covers.
    pub(crate) fn draw(self, list: &mut DrawList, at: Point) {
        list.label(at, self.text, self.size, self.weight, Align::Middle, self.token);
    }

    /// Shortens it to a width in pixels.
    pub(crate) fn within(self, width: f64) -> Self {
        Self { text: fit(&self.text, self.size, self.weight, width), ..self }
    }
}

/// Returns the width and height of a label.
fn extent(lines: &[Line]) -> (f64, f64) {
    let padding = lines.first().filter(|line| line.frame.is_some()).map_or(0.0, |line| 0.3 * line.size);
    let width = lines.iter().map(|line| text_width(&line.text, line.size, line.weight)).fold(0.0, f64::max);
    (width + 2.0 * padding, lines.iter().map(|line| line.size * LINE_HEIGHT).sum::<f64>() + padding)
}

/// Returns the eight directions round a point, those nearest to `angle` first.
pub(crate) fn directions(angle: f64) -> [f64; 8] {
    [0.0, 1.0, -1.0, 2.0, -2.0, 3.0, -3.0, 4.0].map(|eighths| angle + eighths * FRAC_PI_4)
}

/// The labels of a picture, and the space that is taken.
#[derive(Clone, Default)]
pub(crate) struct Labels {
    pub(crate) bounds: Area,
    pub(crate) taken: Vec<Area>,
    /// The centre, and the inner and outer radius, of rings that stay free.
    pub(crate) rings: Vec<(Point, f64, f64)>,
    pub(crate) list: DrawList,
}

impl Labels {
    /// Keeps labels off a disc.
    pub(crate) fn reserve_disc(&mut self, at: Point, radius: f64) {
        self.rings.push((at, 0.0, radius));
    }

    /// Keeps labels off a line.
    pub(crate) fn reserve_path(&mut self, path: &Path) {
        (0..=40).for_each(|step| self.reserve_disc(path.at(f64::from(step) / 40.0), 1.0));
    }

    /// Writes a label centred on a point. Like the other methods, it returns false if there is no space.
    pub(crate) fn write_at(&mut self, at: Point, lines: &[Line]) -> bool {
        let (width, height) = extent(lines);
        self.write(Area::around(at, width, height), Align::Middle, lines)
    }

    /// Writes a label on the right of a path, as close to its middle as possible.
    pub(crate) fn write_along(&mut self, path: &Path, lines: &[Line]) -> bool {
        let ((width, height), right) = (extent(lines), path.right());
        let distance = (right.sin().abs() * width + right.cos().abs() * height) / 2.0 + 3.0;
        SHARES.iter().any(|share| self.write_at(path.at(*share).around(distance, right), lines))
    }

    /// Writes a label `gap` pixels from a point, in the first direction that has space.
    pub(crate) fn write_beside(&mut self, at: Point, gap: f64, directions: &[f64], lines: &[Line]) -> bool {
        let (width, height) = extent(lines);
        directions.iter().any(|angle| {
            let near = at.around(gap, *angle);
            let (right, down) = ((angle.sin() * 1.5).clamp(-1.0, 1.0), (-angle.cos() * 1.5).clamp(-1.0, 1.0));
            let center = Point::new(near.x + right * width / 2.0, near.y + down * height / 2.0);
            // A label may slide away from the left and the right edge.
            let x = self.bounds.inset(width / 2.0 + 1.0, 0.0).nearest(center).x;
            let align = match right {
                0.5.. => Align::Start,
                ..-0.5 => Align::End,
                _ => Align::Middle,
            };
            self.write(Area::around(Point::new(x, center.y), width, height), align, lines)
        })
    }

    fn write(&mut self, area: Area, align: Align, lines: &[Line]) -> bool {
        let is_clear = |&(at, inner, outer): &(Point, f64, f64)| {
            let (x, y) = ((at.x - area.left).max(area.right() - at.x), (at.y - area.top).max(area.bottom() - at.y));
            area.nearest(at).distance(at) >= outer || x.hypot(y) <= inner
        };
        let is_free = !self.taken.iter().any(|other| other.overlaps(area)) && self.rings.iter().all(is_clear);
        let Some(first) = lines.first().filter(|_| is_free && self.bounds.contains(area)) else { return false };
        self.taken.push(area.inset(-2.0, 0.0));
        // Without a frame, the box fades the links that run behind the text.
        let backing = Style::fill(Token::Stage).opacity(0.85);
        self.list.push(area.rounded(0.6 * first.size), first.frame.unwrap_or(backing));
        let area = if first.frame.is_some() { area.inset(0.3 * first.size, 0.15 * first.size) } else { area };
        let x = match align {
            Align::Start => area.left,
            Align::Middle => area.center().x,
            Align::End => area.right(),
        };
        let mut top = area.top;
        for Line { text, size, weight, token, .. } in lines {
            let token = first.frame.map_or(*token, |_| Token::OnSegment);
            self.list.label(Point::new(x, top + size * LINE_HEIGHT / 2.0), text, *size, *weight, align, token);
            top += size * LINE_HEIGHT;
        }
        true
    }
}
