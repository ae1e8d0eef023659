//! Renders a draw list as SVG that matches the canvas. Pure: the caller supplies the colour of each token.

use std::f64::consts::TAU;

use crate::render::compound;
use crate::render::draw_list::{Align, DrawList, Mark, Point, Shape, Style, Token};

/// The font stack, which falls back to the viewer's system font.
const FONT: &str = "Inter, system-ui, sans-serif";

/// Returns the SVG document for an image of this size.
#[must_use]
pub fn write<'a>(list: &DrawList, (width, height): (f64, f64), colour: impl Fn(Token) -> &'a str) -> String {
    let elements: String = list.marks.iter().map(|mark| element(mark, &|token| colour(token).into())).collect();
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"{FONT}\">{elements}</svg>\n"
    )
}

/// Returns an element for the page, which takes its colours from the theme.
pub(crate) fn inline(list: &DrawList, (width, height): (f64, f64)) -> String {
    let colour = |token: Token| format!("var({})", token.property());
    let elements: String = list.marks.iter().map(|mark| element(mark, &colour)).collect();
    format!(r#"<svg viewBox="0 0 {width} {height}" aria-hidden="true">{elements}</svg>"#)
}

fn element(Mark { shape, style }: &Mark, colour: &dyn Fn(Token) -> String) -> String {
    let look = attributes(style, colour);
    let path = |path: String| format!(r#"<path d="{path}" {look}/>"#);
    match *shape {
        Shape::Line(from, to) => path(polyline(&[from, to])),
        Shape::Path(ref points) => path(polyline(points)),
        Shape::Arc { center, radius, start, end } => path(arc(center, radius, start, end)),
        Shape::Rect(Point { x, y }, to) => path(format!("M{x:.1} {y:.1}H{:.1}V{:.1}H{x:.1}Z", to.x, to.y)),
        Shape::Disc(Point { x, y }, radius) => format!(r#"<circle cx="{x:.1}" cy="{y:.1}" r="{radius:.1}" {look}/>"#),
        Shape::Rounded(Point { x, y }, to, radius) => {
            let (width, height) = (to.x - x, to.y - y);
            let radius = radius.min(width / 2.0).min(height / 2.0);
            format!(r#"<rect x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}" rx="{radius:.1}" {look}/>"#)
        }
        Shape::Hatched(..) | Shape::Cross(..) | Shape::Glyph(..) => {
            compound::parts(shape, *style).iter().map(|part| element(part, colour)).collect()
        }
        Shape::Text { at: Point { x, y }, ref text, size, weight, align } => {
            let anchor = match align {
                Align::Start => "start",
                Align::Middle => "middle",
                Align::End => "end",
            };
            let mut look = format!(r#"font-size="{size}" font-weight="{weight}" text-anchor="{anchor}" {look}"#);
            // As on the canvas, a halo in the background colour keeps text readable over lines.
            if !style.fill.is_some_and(Token::is_on_mark) && size > 9.5 {
                let halo = colour(Token::Stage);
                look += &format!(r#" stroke="{halo}" stroke-width="4" stroke-linejoin="round" paint-order="stroke""#);
            }
            format!(r#"<text x="{x:.1}" y="{y:.1}" {look}>{}</text>"#, escaped(text))
        }
    }
}

/// Returns the presentation attributes of a style.
fn attributes(style: &Style, colour: &dyn Fn(Token) -> String) -> String {
    let mut look = format!(r#"fill="{}""#, style.fill.map_or_else(|| "none".into(), colour));
    if let Some(stroke) = style.stroke {
        look += &format!(r#" stroke="{}" stroke-width="{}""#, colour(stroke), style.width);
        if !style.dash.is_empty() {
            let dashes: Vec<_> = style.dash.iter().map(ToString::to_string).collect();
            look += &format!(r#" stroke-dasharray="{}""#, dashes.join(" "));
        }
    }
    if style.opacity < 1.0 {
        look += &format!(r#" opacity="{:.2}""#, style.opacity);
    }
    look
}

fn polyline(points: &[Point]) -> String {
    let corners: Vec<_> = points.iter().map(|at| format!("{:.1} {:.1}", at.x, at.y)).collect();
    format!("M{}", corners.join("L"))
}

fn arc(center: Point, radius: f64, start: f64, end: f64) -> String {
    // SVG draws nothing between equal ends, so a full circle stops just short of its start.
    let end = end.min(start + TAU - 0.2 / radius.max(1.0));
    let (from, to) = (center.around(radius, start), center.around(radius, end));
    let is_large = u8::from((end - start).rem_euclid(TAU) > TAU / 2.0);
    format!("M{:.1} {:.1}A{radius:.1} {radius:.1} 0 {is_large} 1 {:.1} {:.1}", from.x, from.y, to.x, to.y)
}

/// Escapes text for XML, since client values are arbitrary.
fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn written(shape: Shape, style: Style) -> String {
        let mut list = DrawList::default();
        list.push(shape, style);
        let text = write(&list, (100.0, 50.0), |token| if token == Token::Lost { "#b84b00" } else { "#fff" });
        let (_, inside) = text.split_once("sans-serif\">").expect("a frame");
        inside.trim_end().trim_end_matches("</svg>").to_owned()
    }

    #[test]
    fn shapes_become_elements_with_the_colours_of_the_theme() {
        let (from, to) = (Point::new(1.0, 2.0), Point::new(9.0, 6.0));
        for (shape, style, expected) in [
            (
                Shape::Line(from, to),
                Style::stroke(Token::Lost, 1.5).dashed(&[2.0, 3.0]).opacity(0.34),
                r##"<path d="M1.0 2.0L9.0 6.0" fill="none" stroke="#b84b00" stroke-width="1.5" stroke-dasharray="2 3" opacity="0.34"/>"##,
            ),
            (
                Shape::Disc(from, 4.0),
                Style::fill(Token::Lost),
                r##"<circle cx="1.0" cy="2.0" r="4.0" fill="#b84b00"/>"##,
            ),
            (Shape::Rect(from, to), Style::fill(Token::Lost), r##"<path d="M1.0 2.0H9.0V6.0H1.0Z" fill="#b84b00"/>"##),
        ] {
            assert_eq!(written(shape, style), expected);
        }
    }

    #[test]
    fn a_hatching_stays_within_its_rectangle() {
        let drawn =
            written(Shape::Hatched(Point::new(10.0, 10.0), Point::new(40.0, 20.0)), Style::stroke(Token::Hatch, 1.0));
        let path: String = drawn.split('"').filter(|value| value.starts_with('M')).collect();
        let parts = path.split(['M', 'L', ' ']).filter(|part| !part.is_empty());
        let numbers: Vec<f64> = parts.map(|part| part.parse().expect("a number")).collect();
        assert!(numbers.len() >= 16, "{path}");
        for place in numbers.chunks(2) {
            assert!((10.0..=40.0).contains(&place[0]) && (10.0..=20.0).contains(&place[1]), "{place:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_is_escaped(text in any::<String>()) {
            let shape = Shape::Text { at: Point::new(1.0, 2.0), text, size: 12.0, weight: 400, align: Align::Start };
            let drawn = written(shape, Style::fill(Token::Ink));
            prop_assert_eq!(drawn.matches('<').count(), 2, "{}", drawn);
            prop_assert!(!drawn.chars().any(char::is_control));
        }
    }
}
