//! The ring of a large cluster. Each node is a bar whose length is its share of the ring and whose colour is its state.
//! Notable nodes are named beside the ring. If nodes outnumber the pixels, several share a bar, which shows their worst
//! state.

use std::f64::consts::{PI, TAU};

use super::layout::{BARS_DEPTH, Layout, display_order};
use super::ownership::{Shares, percent};
use super::rebalancing;
use crate::model::{Model, NodeStatus};
use crate::render::area::spread;
use crate::render::draw_list::{DrawList, Point, Shape, Style, Token};
use crate::render::labels::{Labels, Line};
use crate::text::format;
use crate::views::cluster::{Cluster, Node};
use crate::views::common::notable::notable;

/// Minimum spacing, maximum width, and minimum and maximum length of the bars, in pixels.
const BAR_SPACING: f64 = 2.4;
const BAR_WIDTH: f64 = 8.0;
const BAR_SHORTEST: f64 = 5.0;
const BAR_LONGEST: f64 = 18.0;
/// Maximum number of zones for their names to be shown.
const NAMED_ZONES_MAX: usize = 8;

/// Returns the radius of the disc of a named node.
pub(super) fn disc_radius(layout: &Layout) -> f64 {
    layout.font * 1.35
}

/// Positions the notable nodes beside the ring, by index. If there are none, names the node with the largest share.
pub(super) fn named(model: &Model, layout: &Layout, shares: &Shares<'_>) -> Vec<(usize, Point)> {
    // The corners belong to the clients.
    let (row, corner) = (layout.font * 3.4, layout.font * 4.8);
    let (from, to) = (layout.area.top + corner, layout.area.bottom() - corner);
    let most = 1.0 + ((to - from) / row).floor();
    let mut wanted = notable(model);
    if wanted.is_empty() {
        let largest = shares.largest().map(|(node, _)| node);
        wanted.push(model.view.nodes.iter().position(|node| Some(&node.node) == largest).unwrap_or(0));
    }
    let places = wanted.into_iter().filter_map(|node| Some((*layout.nodes.get(node)?, node)));
    let (left, right): (Vec<_>, _) = places.partition(|(place, _)| place.x < layout.center.x - 0.5);
    let aside = layout.outer + BARS_DEPTH + disc_radius(layout);
    let mut named = Vec::new();
    for (mut side, x) in [(right, layout.center.x + aside), (left, layout.center.x - aside)] {
        side.truncate(most as usize);
        side.sort_by(|(one, _), (other, _)| one.y.total_cmp(&other.y));
        let ideal: Vec<_> = side.iter().map(|(place, _)| place.y).collect();
        named.extend(side.iter().zip(spread(ideal, row, from, to)).map(|((_, node), y)| (*node, Point::new(x, y))));
    }
    named
}

/// The state that determines a bar's colour, ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Well,
    Changing,
    Stopped,
    Owner,
    Suspected,
    Down,
}

impl State {
    const fn token(self) -> Token {
        match self {
            Self::Well => Token::Node2,
            Self::Changing => Token::Ink2,
            Self::Stopped => Token::Faint,
            Self::Owner => Token::Ink,
            Self::Suspected => Token::WarningLine,
            Self::Down => Token::Lost,
        }
    }
}

/// Draws the bars, zones, lines to the named nodes, and the summary in the centre.
pub(super) fn draw(cluster: &mut Cluster<'_>, layout: &Layout, owned: &Shares<'_>) {
    let model = cluster.model;
    let shares: Vec<_> = model.view.nodes.iter().map(|node| owned.get(&node.node).unwrap_or(0.0)).collect();
    let (states, order) = (states(model), display_order(model));
    let most = shares.iter().copied().fold(0.0, f64::max);
    let length = |share: &f64| BAR_SHORTEST + (BAR_LONGEST - BAR_SHORTEST) * share / most.max(1e-9);
    let lengths: Vec<_> = shares.iter().map(length).collect();
    for index in &order {
        let at = layout.center.step_towards(layout.nodes[*index], layout.circle + BAR_LONGEST / 2.0);
        let radius = (PI * layout.circle / order.len() as f64).min(BAR_LONGEST / 2.0);
        cluster.place(Node::new(&model.view.nodes[*index].node, at, radius));
    }
    let (list, labels) = (&mut cluster.sheet.list, &mut cluster.labels);
    bars(list, layout, &Vec::from_iter(order.iter().map(|node| (lengths[*node], states[*node]))));
    if model.watched_key().is_none() {
        summary(labels, model, layout, &states, most);
    }
    zones(list, labels, model, layout, &order);
    for (node, at) in named(model, layout, owned) {
        let end = layout.center.step_towards(layout.nodes[node], layout.circle + lengths[node] + 4.0);
        list.line(end, at.step_towards(end, disc_radius(layout) + 4.0), Style::stroke(Token::Ink3, 1.0));
    }
}

fn states(model: &Model) -> Vec<State> {
    let owners = model.watched_key().map(|key| key.primaries.as_slice()).unwrap_or_default();
    let state = |node| match model.standing(node).0 {
        NodeStatus::Crashed | NodeStatus::Dead => State::Down,
        NodeStatus::Suspected => State::Suspected,
        _ if owners.contains(&node.node) => State::Owner,
        NodeStatus::Stopped => State::Stopped,
        NodeStatus::NotReady | NodeStatus::Leaving => State::Changing,
        NodeStatus::Alive if rebalancing::taken(&model.view, node).is_some() => State::Changing,
        NodeStatus::Alive => State::Well,
    };
    model.view.nodes.iter().map(state).collect()
}

/// Draws the lengths and states of the nodes, clockwise. A shared bar has the greatest length and the worst state.
fn bars(list: &mut DrawList, layout: &Layout, nodes: &[(f64, State)]) {
    let each = nodes.len().div_ceil(((TAU * layout.circle / BAR_SPACING) as usize).max(1)).max(1);
    let worst = |nodes: &[(f64, State)]| nodes.iter().fold(nodes[0], |a, b| (a.0.max(b.0), a.1.max(b.1)));
    let mut bars: Vec<_> = nodes.chunks(each).map(|nodes| (worst(nodes), nodes.len())).enumerate().collect();
    let width = (TAU / bars.len() as f64 * layout.circle * 0.7).min(BAR_WIDTH);
    // Grouped by colour, so that the canvas switches colour once per state and the worst states are on top.
    bars.sort_by_key(|(_, ((_, state), _))| *state);
    for (index, ((length, state), count)) in bars {
        let angle = TAU * ((index * each) as f64 + (count - 1) as f64 / 2.0) / nodes.len() as f64;
        // A node that is down still owns its share. Widen its bar so that it stands out.
        let width = if state > State::Stopped { width.max(3.0) } else { width };
        let at = |height| layout.center.around(layout.circle + height, angle);
        list.line(at(0.0), at(length), Style::stroke(state.token(), width));
    }
}

/// Draws an arc for each zone, with its name if there is space.
fn zones(list: &mut DrawList, labels: &mut Labels, model: &Model, layout: &Layout, order: &[usize]) {
    let zone = |place: &usize| model.view.nodes.get(*place).map_or("", |node| node.zone.as_str());
    let zones: Vec<&[usize]> = order.chunk_by(|one, other| zone(one) == zone(other)).collect();
    if zones.len() < 2 {
        return;
    }
    let each = TAU / order.len() as f64;
    let mut first = 0.0;
    for nodes in &zones {
        let (start, end) = (each * (first - 0.35), each * (first + nodes.len() as f64 - 0.65));
        let shape = Shape::Arc { center: layout.center, radius: layout.circle - 4.0, start, end };
        list.push(shape, Style::stroke(Token::Ink3, 2.0));
        if zones.len() <= NAMED_ZONES_MAX {
            let (middle, name) = (start.midpoint(end), nodes.first().map(zone).unwrap_or_default());
            let line = Line::detail(format!("{} · {}", format::short(name, 12), nodes.len()), layout.font);
            labels.write_beside(layout.center.around(layout.inner, middle), layout.font, &[middle + PI], &[line]);
        }
        first += nodes.len() as f64;
    }
}

/// Draws a summary in three lines: size, health and largest share.
fn summary(labels: &mut Labels, model: &Model, layout: &Layout, states: &[State], most: f64) {
    let of = |wanted: State| states.iter().filter(|state| **state == wanted).count();
    let parts = if model.is_real {
        model.failure_counts()
    } else {
        vec![("down", of(State::Down)), ("suspected", of(State::Suspected)), ("stopped", of(State::Stopped))]
    };
    let unhealthy: Vec<_> =
        parts.iter().filter(|(_, count)| *count > 0).map(|(word, count)| format!("{count} {word}")).collect();
    let (state, token) =
        if unhealthy.is_empty() { ("all healthy".into(), Token::Ink2) } else { (unhealthy.join(", "), Token::Lost) };
    let lines = [
        Line::title(format::count(states.len(), "node"), (layout.font * 1.4).round()),
        Line::detail(state, layout.font).coloured(token),
        Line::detail(format!("shares up to {}", percent(most)), layout.font),
    ];
    let _ = (1..=lines.len()).rev().any(|count| labels.write_at(layout.center, &lines[..count]));
}
