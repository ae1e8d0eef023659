//! The symbols of the states of nodes, and of votes. Each has its own shape and colour.

use crate::model::membership::SeenState;
use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};

/// Draws the symbol of a state within a circle. States without an opinion have none.
pub(crate) fn draw(list: &mut DrawList, state: SeenState, center: Point, radius: f64) {
    let at = |x: f64, y: f64| Point::new(center.x + x * radius, center.y + y * radius);
    let pen = |token| Style::stroke(token, (radius * 0.2).max(1.3));
    match state {
        SeenState::Down | SeenState::Own | SeenState::Unknown => {}
        SeenState::Alive | SeenState::Behind => {
            let style = pen(if state == SeenState::Alive { Token::HealthyLine } else { Token::Ink3 });
            list.line(at(-0.45, 0.03), at(-0.13, 0.36), style);
            list.line(at(-0.13, 0.36), at(0.47, -0.36), style);
            if state == SeenState::Behind {
                list.push(Shape::Disc(center, radius * 0.9), Style::stroke(Token::Ink3, 1.0).dashed(&[2.0, 2.0]));
            }
        }
        SeenState::Gone => list.line(at(-0.55, 0.0), at(0.55, 0.0), pen(Token::Ink3)),
        SeenState::Suspect => {
            // A question mark of strokes, which stays legible below the smallest font size.
            list.push(Shape::Disc(center, radius), Style::fill(Token::Warning));
            let (ink, hook) = (Token::OnMember(1), at(0.0, -0.27));
            list.push(Shape::Arc { center: hook, radius: radius * 0.3, start: -1.5, end: 3.0 }, pen(ink));
            list.line(at(0.0, 0.0), at(0.0, 0.25), pen(ink));
            list.push(Shape::Disc(at(0.0, 0.56), radius * 0.13), Style::fill(ink));
        }
        SeenState::Dead => {
            list.push(Shape::Disc(center, radius), Style::fill(Token::Lost));
            list.push(Shape::Cross(center, radius * 0.8), pen(Token::Stage));
        }
    }
}

/// Draws the sign of a process that is stopped (one bar) or paused (two), with the bars at these offsets.
pub(super) fn bars(list: &mut DrawList, center: Point, radius: f64, offsets: &[f64]) {
    list.push(Shape::Disc(center, radius), Style::fill(Token::Ink2));
    for x in offsets {
        let at = |y: f64| Point::new(center.x + x * radius, center.y + y * radius);
        list.line(at(-0.4), at(0.4), Style::stroke(Token::Stage, radius * 0.24));
    }
}

/// Draws a vote: a tick if it is granted, and a cross if not.
pub(crate) fn vote(list: &mut DrawList, center: Point, radius: f64, is_granted: bool) {
    if !is_granted {
        return draw(list, SeenState::Dead, center, radius);
    }
    let at = |x: f64, y: f64| Point::new(center.x + x * radius, center.y + y * radius);
    list.push(Shape::Disc(center, radius), Style::fill(Token::Ink));
    let tick = Shape::Path(vec![at(-0.45, 0.02), at(-0.13, 0.38), at(0.45, -0.34)]);
    list.push(tick, Style::stroke(Token::Stage, radius * 0.2));
}
