//! Breaks glyphs, crosses and hatchings down into simple shapes, for the canvas and for SVG alike.

use std::f64::consts::{FRAC_PI_4, SQRT_2, TAU};

use super::draw_list::{Glyph, Mark, Point, Shape, Style, Token};

/// The distance between the lines of a hatching, in pixels.
const HATCH_STEP: f64 = 8.0;

pub(super) fn parts(shape: &Shape, style: Style) -> Vec<Mark> {
    let mark = |shape| Mark { shape, style };
    let polygon = |at: Point, radius: f64, corners: u8, turn: f64| {
        let corner = |index| at.around(radius, turn + TAU * f64::from(index) / f64::from(corners));
        // One more edge closes the outline with a proper corner.
        vec![mark(Shape::Path((0..corners + 2).map(corner).collect()))]
    };
    match *shape {
        Shape::Glyph(Glyph::Triangle, at, size) => polygon(at, size * 0.6, 3, 0.0),
        Shape::Glyph(Glyph::Diamond, at, size) => polygon(at, size * 0.6, 4, 0.0),
        Shape::Glyph(Glyph::Square, at, size) => polygon(at, size * 0.4 * SQRT_2, 4, FRAC_PI_4),
        Shape::Glyph(Glyph::Pentagon, at, size) => polygon(at, size * 0.55, 5, 0.0),
        Shape::Glyph(Glyph::Dot, at, size) => vec![mark(Shape::Disc(at, size * 0.25))],
        Shape::Glyph(Glyph::DotRing, at, size) => {
            let style = Style::stroke(Token::Gossip, 1.3).opacity(style.opacity);
            vec![mark(Shape::Disc(at, size * 0.2)), Mark { shape: Shape::Disc(at, size * 0.45), style }]
        }
        Shape::Cross(at, size) => {
            let line = |angle| mark(Shape::Line(at.around(size / SQRT_2, angle), at.around(-size / SQRT_2, angle)));
            vec![line(FRAC_PI_4), line(-FRAC_PI_4)]
        }
        Shape::Hatched(from, to) => {
            let (height, at) = (to.y - from.y, |start: f64, x: f64| Point::new(x, to.y - (x - start)));
            let starts = (0..).map(|step| from.x - height + f64::from(step) * HATCH_STEP).take_while(|x| *x < to.x);
            starts.map(|x| mark(Shape::Line(at(x, x.max(from.x)), at(x, (x + height).min(to.x))))).collect()
        }
        _ => vec![mark(shape.clone())],
    }
}
