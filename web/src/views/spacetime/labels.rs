//! Label placement on the lanes, first come, first served. Labels never overlap; one that does not fit appears after
//! zooming in. They are drawn above all lines.

use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};

/// Approximate width of a character, in pixels.
const LETTER: f64 = 6.4;
/// Height of a line, in pixels.
const LINE: f64 = 12.0;
/// Radius of a ring, in pixels.
const RING: f64 = 9.0;

/// The labels and the space that they occupy.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The area of each label, with the gap after it.
    taken: Vec<Area>,
    rings: Vec<Point>,
    /// The marks of the top layer.
    pub(super) list: DrawList,
}

impl Notes {
    /// Draws a ring round a mark unless it would cross another ring. Returns whether it was drawn.
    pub(super) fn ring(&mut self, at: Point, style: Style) -> bool {
        let is_free = self.rings.iter().all(|other| other.distance(at) >= 2.0 * RING);
        if is_free {
            self.rings.push(at);
            self.list.push(Shape::Disc(at, RING), style);
        }
        is_free
    }

    /// Adds a label unless it would overlap another.
    pub(super) fn write(&mut self, at: Point, text: impl Into<String>, weight: u16, align: Align, token: Token) {
        let text = text.into();
        let width = text.chars().count() as f64 * LETTER;
        let area = Area::new(align.left(at.x, width), at.y, width + LETTER, LINE);
        if !self.taken.iter().any(|other| other.overlaps(area)) {
            self.taken.push(area);
            self.list.text(at, text, 11.5, weight, align, token);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rings_do_not_cross() {
        let mut notes = Notes::default();
        let ringed = [10.0, 20.0, 29.0].map(|x| notes.ring(Point::new(x, 5.0), Style::stroke(Token::Ink, 2.0)));
        assert_eq!(ringed, [true, false, true]);
    }

    #[test]
    fn labels_do_not_overlap() {
        let mut notes = Notes::default();
        for (x, y, text, align) in [
            (100.0, 50.0, "put cart", Align::Start),
            (120.0, 52.0, "put wishlist", Align::Start),
            (98.0, 50.0, "close", Align::End),
            (90.0, 50.0, "ok", Align::End),
            (120.0, 50.0, "lost", Align::Middle),
            (120.0, 65.0, "W met", Align::Start),
        ] {
            notes.write(Point::new(x, y), text, 500, align, Token::Ink);
        }
        assert_eq!(notes.list.words().collect::<Vec<_>>(), ["put cart", "ok", "W met"]);
    }
}
