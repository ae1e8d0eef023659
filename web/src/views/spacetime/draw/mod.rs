//! Computes the diagram's draw list: the axis, the lanes, the operations and the messages.

#[cfg(test)]
mod tests;

use std::cell::RefCell;

use quorate_core::event::OperationKind;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView};

use super::highlight::Emphasis;
use super::lanes::Lanes;
use super::positions::{LaneMap, way};
use super::scale::Scale;
use super::scene::{DIMMED, GLYPH, Scene};
use super::{bands, clock_skew, density, events, evicted, folded_gossip, positions};
use crate::model::freshness::Sight;
use crate::model::trace::{Arrow, DowntimeKind, End, MessageId};
use crate::model::{Model, NodeStatus, Selection};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::text::format;
use crate::views::cluster::message_name;
use crate::views::common::canvas::CanvasContent;
use crate::views::common::message_style::Look;
use crate::views::common::node_badge;

/// Minimum radius of a disc with a letter, in pixels.
const LETTERED_DISC_MIN: f64 = 6.5;
/// Maximum number of messages drawn individually.
const ARROWS_MAX: usize = 1_000;

/// Returns the number of lanes for the model.
#[must_use]
pub(crate) fn lane_count(model: &Model) -> usize {
    positions::lane_count(model.view.nodes.len(), model.clients().len())
}

/// Returns the lanes of the space-time diagram for a canvas of this size.
#[must_use]
pub fn lanes(model: &Model, (width, height): (f64, f64), now: Time) -> Lanes {
    Lanes::new(width, height, height > width, lane_count(model), now, Scale::of(model, now))
}

/// Draws the diagram, and reports whether its messages are aggregated.
#[must_use]
pub fn canvas_content(model: &Model, lanes: &Lanes) -> CanvasContent {
    let mut list = DrawList::default();
    let (cast, emphasis) = (LaneMap::new(model), Emphasis::of(model));
    let scene = Scene { model, lanes, cast, emphasis, notes: RefCell::default() };
    if lanes.now <= lanes.end {
        future(&mut list, lanes);
    }
    evicted::draw(&mut list, &scene);
    axis(&mut list, lanes);
    bands::draw(&mut list, &scene);
    plain_lanes(&mut list, &scene);
    for node in &model.view.nodes {
        node_lane(&mut list, model, lanes, &scene.cast, &node.node);
        clock_skew::draw(&mut list, &scene, &node.node);
    }
    let is_counted = positions::drawn(model, lanes).count() > ARROWS_MAX;
    // Highlighted operations get label space first, then the newest.
    let newest_first = || model.operations.values().rev();
    let (story, rest): (Vec<_>, Vec<_>) = newest_first().partition(|operation| scene.emphasis.has_operation(operation));
    for operation in story.into_iter().chain(rest) {
        operation_bar(&mut list, &scene, operation);
        if !is_counted {
            quorum(&scene, operation);
        }
    }
    if is_counted {
        density::draw(&mut list, &scene);
    } else {
        // Draw dimmed messages below highlighted ones.
        let (story, rest): (Vec<_>, Vec<_>) =
            positions::drawn(model, lanes).partition(|arrow| scene.emphasis.has_arrow(model, arrow));
        rest.into_iter().for_each(|arrow| arrow_line(&mut list, &scene, arrow, false));
        story.into_iter().for_each(|arrow| arrow_line(&mut list, &scene, arrow, true));
        events::draw(&mut list, &scene);
        folded_gossip::draw(&mut list, &scene);
    }
    list.marks.append(&mut scene.notes.borrow_mut().list.marks);
    events::focus(&mut list, &scene);
    if lanes.now <= lanes.end {
        now_line(&mut list, lanes);
    }
    CanvasContent { list, flow: is_counted }
}

fn future(list: &mut DrawList, lanes: &Lanes) {
    let (near, far) = lanes.edges();
    let from = lanes.turned(lanes.along(lanes.now), near);
    list.push(Shape::Rect(from, lanes.turned(lanes.far_edge(), far)), Style::fill(Token::Future));
}

fn axis(list: &mut DrawList, lanes: &Lanes) {
    let (near, far) = lanes.edges();
    let now = lanes.along(lanes.now);
    let pill = pill_half(lanes);
    for tick in lanes.ticks() {
        let along = lanes.along(tick);
        list.line(lanes.turned(along, near), lanes.turned(along, far), Style::stroke(Token::Fainter, 1.0));
        // Skip a label that the current-time pill would cover, or that the far edge would clip.
        if (along - now).abs() < pill + 23.0 || (!lanes.downward && along > lanes.far_edge() - 20.0) {
            continue;
        }
        let label = format::moment(tick);
        if lanes.downward {
            list.text(Point::new(4.0, along - 3.0), label, 10.0, 400, Align::Start, Token::Ink3);
        } else {
            list.text(Point::new(along, far + 18.0), label, 11.0, 400, Align::Middle, Token::Ink3);
        }
    }
}

/// Returns half the width of the current-time pill, in pixels.
fn pill_half(lanes: &Lanes) -> f64 {
    let letters = format::moment(lanes.now).chars().count().max(8) as f64;
    letters * 3.0 + if lanes.downward { 6.0 } else { 9.0 }
}

fn now_line(list: &mut DrawList, lanes: &Lanes) {
    let (near, far) = lanes.edges();
    let along = lanes.along(lanes.now);
    list.line(lanes.turned(along, near - 6.0), lanes.turned(along, far), Style::stroke(Token::Ink, 1.3));
    let middle = if lanes.downward { Point::new(pill_half(lanes) + 4.0, along) } else { Point::new(along, far + 14.0) };
    let half = pill_half(lanes);
    let (left, right) = (Point::new(middle.x - half + 9.0, middle.y), Point::new(middle.x + half - 9.0, middle.y));
    // A thick line with round ends is the pill.
    list.line(left, right, Style::stroke(Token::Ink, 18.0));
    list.text(Point::new(middle.x, middle.y + 4.0), format::moment(lanes.now), 11.0, 600, Align::Middle, Token::Stage);
}

fn lane_line(list: &mut DrawList, lanes: &Lanes, lane: f64, from: Time, to: Time, style: Style) {
    if to > from {
        list.line(lanes.place(from, lane), lanes.place(to, lane), style);
    }
}

/// Draws the lanes of the clients, and the one shared by all nodes without their own.
fn plain_lanes(list: &mut DrawList, Scene { model, lanes, cast, .. }: &Scene<'_>) {
    let mut draw = |lane: f64, style, name: &str, is_outermost: bool| {
        lane_line(list, lanes, lane, lanes.start, lanes.now.min(lanes.end), style);
        // Even if the lanes are too close for names, the first and last client have space on the outside.
        if lanes.is_lettered() || is_outermost {
            list.label(lanes.head(lane), name, 12.0, 400, Align::Middle, Token::Ink2);
        }
    };
    let outermost = [model.clients().first(), model.clients().last()];
    for (name, lane) in model.clients().iter().filter_map(|name| Some((name, cast.client(name)?))) {
        draw(lane, Style::stroke(Token::Fainter, 1.2), name, outermost.contains(&Some(name)));
    }
    if let Some((lane, count)) = cast.others() {
        draw(lane, Style::stroke(Token::Faint, 3.0), &format!("{count} more"), false);
    }
}

fn node_lane(list: &mut DrawList, model: &Model, lanes: &Lanes, cast: &LaneMap<'_>, name: &NodeId) {
    let Some(lane) = cast.own(name) else { return };
    let style = Style::stroke(if lanes.is_lettered() { Token::Faint } else { Token::Fainter }, 1.2);
    let mut up_since = lanes.start;
    let last = lanes.now.min(lanes.end);
    let spells = model.trace.spells().filter(|spell| spell.node == *name);
    for spell in spells.filter(|spell| spell.until.is_none_or(|until| until >= lanes.start)) {
        lane_line(list, lanes, lane, up_since, spell.since.min(last), style);
        up_since = spell.until.unwrap_or(Time(u64::MAX)).max(lanes.start);
        let begins_here = lanes.shows(spell.since);
        match spell.kind {
            DowntimeKind::Down if begins_here => {
                list.push(Shape::Cross(lanes.place(spell.since, lane), GLYPH), Style::stroke(Token::Lost, 2.2));
            }
            DowntimeKind::Down => {}
            DowntimeKind::Paused => {
                let dotted = Style::stroke(Token::WarningLine, 1.4).dashed(&[1.5, 4.0]);
                lane_line(list, lanes, lane, spell.since.max(lanes.start), up_since.min(last), dotted);
                if begins_here && lanes.is_lettered() && !lanes.downward {
                    let at = lanes.place(spell.since, lane);
                    list.text(
                        Point::new(at.x + 4.0, at.y - 5.0),
                        "paused",
                        11.5,
                        550,
                        Align::Start,
                        Token::WarningLine,
                    );
                }
            }
        }
    }
    lane_line(list, lanes, lane, up_since, last, style);
    if up_since <= lanes.now && lanes.now <= lanes.end && lanes.is_lettered() {
        let ahead = Style::stroke(Token::Fainter, 1.2).dashed(&[2.0, 4.0]);
        lane_line(list, lanes, lane, lanes.now, lanes.end, ahead);
    }
    if lanes.is_lettered() {
        lane_head(list, model, lanes, lane, name);
    }
}

fn lane_head(list: &mut DrawList, model: &Model, lanes: &Lanes, lane: f64, name: &NodeId) {
    let head = lanes.head(lane);
    let radius = (lanes.pitch() * 0.4).min(10.5);
    let standing = model.node(name).map(|node| model.standing(node).0);
    let is_replica = model.watched_key_at(name).is_some_and(|key| key.primaries.contains(name));
    let colour = node_badge::colour(model, name);
    let (style, letter) = match standing {
        Some(NodeStatus::Suspected | NodeStatus::Dead) => {
            (Style::stroke(Token::WarningLine, 1.5).dashed(&[3.0, 2.4]).filled(Token::Stage), Token::Ink)
        }
        Some(NodeStatus::Crashed | NodeStatus::Stopped) => {
            (Style::stroke(Token::Ink3, 1.3).filled(Token::Stage), Token::Ink3)
        }
        _ if colour != Token::Node2 => {
            let outline = if is_replica { Style::stroke(Token::Ink, 1.8) } else { Style::fill(Token::Stage) };
            (outline.filled(colour), node_badge::ink(model, name))
        }
        _ if is_replica => (Style::fill(Token::Node), Token::OnNode),
        _ => (Style::fill(Token::Node2), Token::OnDisc),
    };
    // A disc that is smaller than its letter would hide it.
    let letter = if radius < LETTERED_DISC_MIN { style.stroke.unwrap_or(Token::Ink2) } else { letter };
    if radius >= LETTERED_DISC_MIN {
        list.push(Shape::Disc(head, radius), style);
    }
    list.text(Point::new(head.x, head.y + 4.0), format::badge(name.as_str()), 11.0, 650, Align::Middle, letter);
}

fn operation_bar(list: &mut DrawList, scene: &Scene<'_>, operation: &OperationView) {
    let (model, lanes) = (scene.model, scene.lanes);
    let Some(lane) = scene.cast.client(&operation.client) else { return };
    let last = lanes.now.min(lanes.end);
    let ended = operation.ended_at.filter(|ended| *ended <= last);
    let end = ended.unwrap_or(last);
    if operation.started_at > last || end < lanes.start {
        return;
    }
    let start = operation.started_at.max(lanes.start);
    let selected = model.selection == Selection::Operation(operation.id);
    let opacity = if selected || scene.emphasis.has_operation(operation) { 0.3 } else { 0.16 };
    lane_line(list, lanes, lane, start, end, Style::stroke(Token::Ink, 5.0).opacity(opacity));
    if lanes.downward || !lanes.is_lettered() {
        return;
    }
    let at = lanes.place(start, lane);
    let label = format!("{} {}", format::operation_verb(operation), format::short(operation.key.as_str(), 16));
    let weight = if selected { 650 } else { 500 };
    let token = if selected { Token::Ink } else { Token::Ink2 };
    scene.note(Point::new(at.x, at.y - 8.0), label, weight, Align::Start, token);
    if ended.is_some() {
        let place = lanes.place(end, lane);
        let (word, token) = match response_word(operation) {
            (word, _) if Sight::is_old(operation, &model.operations) => (format!("{word}, stale"), Token::WarningLine),
            fresh => fresh,
        };
        scene.note(Point::new(place.x + 10.0, place.y + 4.0), word, 550, Align::Start, token);
    }
}

fn response_word(operation: &OperationView) -> (String, Token) {
    match &operation.outcome {
        None => (String::new(), Token::Ink2),
        Some(OutcomeView::Written) => ("ok".into(), Token::Ink),
        Some(OutcomeView::Found(values)) => match (values.as_slice(), operation.operation) {
            ([], OperationKind::Get) => (format::nothing(operation.absence).into(), Token::Ink2),
            ([one], _) => (format::short(one, 14), Token::Ink),
            (several, _) => (format!("{} siblings", several.len()), Token::Ink),
        },
        Some(OutcomeView::Failed { code, .. }) => (code.replace('_', " "), Token::Lost),
    }
}

fn arrow_line(list: &mut DrawList, scene: &Scene<'_>, arrow: &Arrow, in_story: bool) {
    let lanes = scene.lanes;
    let Some(way) = way(lanes, &scene.cast, arrow) else { return };
    let look = Look::of(arrow.kind);
    let opacity = if in_story || way.due.is_some() { 1.0 } else { DIMMED };
    let width = if in_story { 1.7 } else { 1.2 };
    list.line(way.tail, way.head, Style::stroke(look.line, width).opacity(opacity));
    if lanes.is_lettered() && way.leaves_here {
        list.push(Shape::Disc(way.tail, 2.2), Style::fill(look.line).opacity(opacity));
    }
    let is_peer_request = matches!(arrow.id, MessageId::Sending(_)) && !look.hollow;
    if is_peer_request && in_story && way.leaves_here && lanes.is_by_order() && lanes.is_lettered() {
        let at = Point::new(way.tail.x + 5.0, way.tail.y - 7.0);
        scene.note(at, message_name(arrow.kind), 500, Align::Start, look.line);
    }
    let size = GLYPH.min(lanes.pitch() * 0.7).max(4.0);
    match arrow.end {
        // A message that ends beyond the visible range has no head.
        End::Arrives(at) | End::Lost(at, _) if at > lanes.end && way.due.is_none() => {}
        // Faults are never dimmed.
        End::Lost(at, _) if at <= lanes.now => {
            list.push(Shape::Cross(way.head, size), Style::stroke(Token::Lost, 2.2));
            if in_story && scene.emphasis.is_cone() && lanes.is_lettered() && !lanes.downward {
                scene.note(Point::new(way.head.x - 9.0, way.head.y + 4.0), "lost", 550, Align::End, Token::Lost);
            }
        }
        _ => look.draw(list, way.head, size, opacity),
    }
    if let Some(due) = way.due {
        list.line(way.head, due, Style::stroke(Token::Ink3, 1.0).dashed(&[1.5, 3.5]).opacity(0.7));
    }
}

/// Draws a ring round the vote that completed a quorum.
fn quorum(scene: &Scene<'_>, operation: &OperationView) {
    let lanes = scene.lanes;
    let Some(lane) = operation.coordinator.as_ref().and_then(|node| scene.cast.node(node)) else { return };
    for vote in operation.votes.iter().filter(|vote| vote.decisive && lanes.shows(vote.at)) {
        let at = lanes.place(vote.at, lane);
        let belongs = scene.emphasis.has_operation(operation);
        let opacity = if belongs { 1.0 } else { DIMMED };
        let is_ringed = scene.notes.borrow_mut().ring(at, Style::stroke(Token::Ink, 2.2).opacity(opacity));
        if is_ringed && belongs && lanes.is_lettered() && !lanes.downward {
            let letter = if operation.operation == OperationKind::Get { "R" } else { "W" };
            scene.note(Point::new(at.x, at.y - 13.0), format!("{letter} met"), 600, Align::Middle, Token::Ink);
        }
    }
}
