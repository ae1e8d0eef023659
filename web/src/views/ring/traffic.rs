//! Draws messages and losses. Positions follow simulated time, without easing. If messages are too fast or too many to
//! follow, it draws the load of each link instead and reports that to the caller.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::sim::player::Speed;
use quorate_core::time::Time;
use quorate_core::view::Endpoint;

use super::labels::Labels;
use super::layers::shows_message;
use super::messages::{self, is_gossip, share};
use super::positions::Places;
use crate::model::trace::{Arrow, End, MessageId};
use crate::model::{Model, Selection};
use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};

/// The speed from which a message is visible too briefly to follow.
const FLOW_SPEED: Speed = Speed::Tenth;
/// Real time for which a loss cross stays, and then fades.
const CROSS_STAYS: Duration = Duration::from_millis(600);
const CROSS_FADES: Duration = Duration::from_millis(200);
/// Real-time window over which the load of a link is measured.
const FLOW_WINDOW: Duration = Duration::from_secs(1);
/// Maximum number of busy links drawn in a large cluster. The busiest are kept.
const BUSY_LINKS_MAX: usize = 40;
/// Maximum number of crosses while messages are aggregated, or in a large cluster.
const LOST_IN_FLOW_MAX: usize = 20;

/// Yields the recent messages of the kinds that are shown.
fn shown(model: &Model) -> impl DoubleEndedIterator<Item = &Arrow> {
    model.trace.arrows().filter(|arrow| shows_message(model, arrow.kind))
}

fn in_flight(model: &Model, now: Time) -> impl Iterator<Item = &Arrow> {
    let is_in_flight = move |arrow: &&Arrow| arrow.sent_at <= now && arrow.end.at().is_some_and(|end| now < end);
    model.trace.arrows().filter(is_in_flight).filter(|arrow| shows_message(model, arrow.kind))
}

/// Draws lines into the first list and messages into the second. Returns whether it drew link load instead of messages.
pub(super) fn draw(
    (lines, top): (&mut DrawList, &mut DrawList),
    labels: &mut Labels,
    model: &Model,
    places: &Places<'_>,
    now: Time,
) -> bool {
    let in_flight: Vec<_> = in_flight(model, now).collect();
    let is_running = model.clock.is_running() || model.playback.behind;
    let flow = is_running && (model.playback.speed >= FLOW_SPEED || in_flight.len() > messages::FOLLOWED_MAX);
    if flow {
        busy_links(lines, model, places, now);
    } else {
        let selected = in_flight.iter().filter(|arrow| model.selection == Selection::Message(arrow.id));
        for place in selected.filter_map(|arrow| place_of(places, arrow, now)) {
            top.push(Shape::Disc(place, places.layout.font * 1.1), Style::stroke(Token::Ink, 1.6));
        }
        client_lines(lines, model, places, now);
        messages::draw((lines, top), labels, model, places, in_flight, now);
    }
    crosses(top, model, places, now, flow);
    flow
}

/// Returns the position of a message.
fn place_of(places: &Places<'_>, arrow: &Arrow, now: Time) -> Option<Point> {
    Some(places.path(&arrow.from, &arrow.to)?.at(share(arrow, now)))
}

/// Returns the in-flight message nearest to a point, within `reach` pixels.
#[must_use]
pub fn message_at(model: &Model, places: &Places<'_>, now: Time, at: Point, reach: f64) -> Option<MessageId> {
    let near = in_flight(model, now).filter_map(|arrow| Some((place_of(places, arrow, now)?.distance(at), arrow.id)));
    near.filter(|(distance, _)| *distance <= reach).min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, id)| id)
}

/// Draws a dotted line from each waiting client to the node that has its request.
fn client_lines(list: &mut DrawList, model: &Model, places: &Places<'_>, now: Time) {
    let operations = model.view.operations.iter();
    for operation in
        operations.filter(|operation| operation.started_at <= now && operation.ended_at.is_none_or(|end| now < end))
    {
        let (client, node) = (Endpoint::Client(operation.client.clone()), Endpoint::Node(operation.node.clone()));
        if let Some(path) = places.path(&client, &node) {
            path.draw(list, 0.0, 1.0, Style::stroke(Token::Ink3, 1.0).dashed(&[1.5, 3.5]));
        }
    }
}

fn crosses(list: &mut DrawList, model: &Model, places: &Places<'_>, now: Time, flow: bool) {
    let speed = model.playback.speed;
    let (stays, fades) = (speed.cluster_time(CROSS_STAYS), speed.cluster_time(CROSS_FADES));
    let cross = |arrow: &Arrow| {
        let End::Lost(at, _) = arrow.end else { return None };
        let is_hidden = places.is_crowded() && is_gossip(arrow.kind) || !shows_message(model, arrow.kind);
        if now < at || now.since(at) > stays + fades || is_hidden {
            return None;
        }
        let faded = now.since(at).saturating_sub(stays).as_secs_f64() / fades.as_secs_f64().max(1e-9);
        Some((place_of(places, arrow, at)?, (1.0 - faded).clamp(0.0, 1.0)))
    };
    let most = if flow || places.is_crowded() { LOST_IN_FLOW_MAX } else { usize::MAX };
    for (at, opacity) in model.trace.arrows().rev().filter_map(cross).take(most) {
        list.push(Shape::Cross(at, 11.0), Style::stroke(Token::Lost, 2.2).opacity(opacity));
    }
}

/// Draws each link with a width that reflects its load. Links that carry only gossip are fainter.
fn busy_links(list: &mut DrawList, model: &Model, places: &Places<'_>, now: Time) {
    let window = model.playback.speed.cluster_time(FLOW_WINDOW);
    let mut counts: BTreeMap<(&Endpoint, &Endpoint), (u32, bool)> = BTreeMap::new();
    for arrow in shown(model).filter(|arrow| arrow.sent_at <= now && now.since(arrow.sent_at) <= window) {
        let ends = if arrow.from < arrow.to { (&arrow.from, &arrow.to) } else { (&arrow.to, &arrow.from) };
        let (count, has_data) = counts.entry(ends).or_default();
        *count += 1;
        *has_data |= !is_gossip(arrow.kind);
    }
    let mut links: Vec<_> = counts.into_iter().collect();
    if places.is_crowded() {
        // Every pair of nodes gossips, so only data is informative.
        links.retain(|(_, (_, has_data))| *has_data);
        links.sort_by_key(|(_, (count, _))| Reverse(*count));
        links.truncate(BUSY_LINKS_MAX);
    }
    let most = links.iter().map(|(_, (count, _))| *count).max().unwrap_or(1);
    for ((from, to), (count, has_data)) in links {
        let Some(path) = places.path(from, to) else { continue };
        let width = 1.0 + 2.5 * (f64::from(count) / f64::from(most)).sqrt();
        path.draw(list, 0.0, 1.0, Style::stroke(Token::Ink3, width).opacity(if has_data { 0.45 } else { 0.15 }));
    }
}
