//! Marks for the events of a node that are not messages, and the ring and label of the focused item.

use quorate_core::event::{Event, EventKind};

use super::highlight;
use super::positions::{EventSign, sign_of, way};
use super::scene::{DIMMED, GLYPH, Scene};
use crate::model::Selection;
use crate::model::trace::endpoint_name;
use crate::render::draw_list::{Align, DrawList, Glyph, Point, Shape, Style, Token};
use crate::text::{describe, format};

/// Approximate width of a character in a label, in pixels.
const LETTER: f64 = 6.2;

/// Draws the event marks, and labels those in a causal cone where there is space.
pub(super) fn draw(list: &mut DrawList, scene: &Scene<'_>) {
    let (model, lanes) = (scene.model, scene.lanes);
    let log = model.trace.log();
    for (number, event) in log.between(lanes.start.max(model.playback.begin), lanes.now.min(lanes.end)) {
        let Some(sign) = sign_of(model, number, event) else { continue };
        let Some(lane) = scene.cast.own(&event.node) else { continue };
        let key = log.key(number);
        if !model.diagram_shows_event(event, key) {
            continue;
        }
        let in_story = scene.emphasis.has_event(number, key);
        let at = lanes.place(event.at, lane);
        mark(list, sign, at, GLYPH.min(lanes.pitch() * 0.7).max(5.0), if in_story { 1.0 } else { DIMMED });
        if in_story && scene.emphasis.is_cone() && lanes.is_lettered() && !lanes.downward {
            let text = note_of(scene, number, event, sign);
            scene.note(Point::new(at.x + 7.0, at.y - 8.0), text, 500, Align::Start, Token::Ink2);
        }
    }
}

fn mark(list: &mut DrawList, sign: EventSign, at: Point, size: f64, opacity: f64) {
    let outlined = |token| Style::stroke(Token::Outline, 1.0).filled(token).opacity(opacity);
    let hollow = |token| Style::stroke(token, 1.6).filled(Token::Stage).opacity(opacity);
    let glyph = |glyph| Shape::Glyph(glyph, at, size);
    match sign {
        EventSign::OwnDisk => list.push(glyph(Glyph::Square), outlined(Token::Node2)),
        EventSign::Hint { delivered: false } => list.push(glyph(Glyph::Diamond), outlined(Token::Node)),
        EventSign::Hint { delivered: true } => list.push(glyph(Glyph::Diamond), hollow(Token::Ink2)),
        EventSign::Repair => list.push(glyph(Glyph::Pentagon), outlined(Token::Node2)),
        EventSign::Missed => list.push(Shape::Cross(at, size), Style::stroke(Token::Lost, 2.2)),
        EventSign::Clock => {
            let line = Style::stroke(Token::Ink, 1.3).opacity(opacity);
            list.push(Shape::Disc(at, size * 0.55), line.filled(Token::Stage));
            list.line(at, Point::new(at.x, at.y - size * 0.36), line);
            list.line(at, Point::new(at.x + size * 0.26, at.y), line);
        }
        EventSign::Doubt => {
            list.push(Shape::Disc(at, size * 0.65), hollow(Token::WarningLine).dashed(&[3.0, 2.4]));
            letter(list, at, "?", Token::WarningLine, opacity);
        }
        EventSign::Conflict(siblings) => {
            list.push(Shape::Disc(at, size * 0.65), hollow(Token::Lost));
            letter(list, at, &siblings.to_string(), Token::Lost, opacity);
        }
    }
}

fn letter(list: &mut DrawList, at: Point, text: &str, token: Token, opacity: f64) {
    let at = Point::new(at.x, at.y + 3.2);
    let shape = Shape::Text { at, text: text.into(), size: 9.0, weight: 700, align: Align::Middle };
    list.push(shape, Style::fill(token).opacity(opacity));
}

/// Returns the label of a highlighted mark.
fn note_of(scene: &Scene<'_>, number: u64, event: &Event, sign: EventSign) -> String {
    match (&event.kind, sign) {
        (_, EventSign::OwnDisk) => "own disk".into(),
        (EventKind::SentToFallback { target, .. }, _) => {
            let log = scene.model.trace.log();
            let began = log.get(log.root(number)).map_or(event.at, |root| root.at);
            format!("{} without {target}", format::duration(event.at.since(began)))
        }
        (EventKind::HintStored { target, .. }, _) => format!("hint for {target} stored"),
        (EventKind::HintDelivered { to, .. }, _) => format!("handed off to {to}"),
        (EventKind::Repaired { replica, .. }, _) => format!("repair sent to {replica}"),
        (EventKind::MemberChanged { change }, _) => format!("{} is suspected", change.node),
        (EventKind::QuorumMissed { needed, .. }, _) => format!("fewer than {needed} responses"),
        _ => describe::event(event),
    }
}

/// Draws a ring round the focused or selected item, and labels it.
pub(super) fn focus(list: &mut DrawList, scene: &Scene<'_>) {
    let model = scene.model;
    let Some(selection) = model.camera.focus.as_ref().or(Some(&model.selection)) else { return };
    let Some((at, text)) = place_of(scene, selection) else { return };
    list.push(Shape::Disc(at, 10.0), Style::stroke(Token::Ink, 1.6));
    if model.camera.focus.is_some() && !scene.lanes.downward {
        let width = text.chars().count() as f64 * LETTER;
        let left = (at.x + 14.0 + width > scene.lanes.length()) && at.x > width;
        let (x, align) = if left { (at.x - 14.0, Align::End) } else { (at.x + 14.0, Align::Start) };
        list.text(Point::new(x, at.y + 17.0), text, 11.5, 600, align, Token::Ink);
    }
}

/// Returns the position and description of a selected event or message, if it is visible.
fn place_of(scene: &Scene<'_>, selection: &Selection) -> Option<(Point, String)> {
    let (model, lanes) = (scene.model, scene.lanes);
    match selection {
        // An operation is drawn as a bar; its cone starts at its request.
        Selection::Operation(_) if model.camera.focus.is_none() => None,
        Selection::Event(_) | Selection::Operation(_) => {
            let id = highlight::event_of(model, selection)?;
            let event = model.trace.log().find(id).filter(|event| lanes.shows(event.at))?;
            Some((lanes.place(event.at, scene.cast.node(&event.node)?), describe::event(event)))
        }
        Selection::Message(id) => {
            let arrow = model.trace.arrow(*id)?;
            let [from, to] = [&arrow.from, &arrow.to].map(endpoint_name);
            let text = format!("{}, {from} → {to}", describe::message(arrow.kind));
            Some((way(lanes, &scene.cast, arrow)?.head, text))
        }
        _ => None,
    }
}
