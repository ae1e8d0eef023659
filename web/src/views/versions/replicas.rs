//! The cluster behind the graph: up to three replicas with the values that they hold, and the clients and
//! messages of this step. Lengths are in font sizes unless they are part of an `Area` or a `Point`.

use std::collections::BTreeSet;

use quorate_core::causality::VersionVector;
use quorate_core::event::{MessageKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{Endpoint, OperationView};

use super::cells::Row;
use super::description;
use super::history::{History, wall_clock_ms};
use super::layers::{CONTENTS, CONTEXTS, WALL_CLOCKS};
use crate::model::Model;
use crate::model::trace::{Arrow, MessageId};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::labels::Line;
use crate::render::text_box::fit;
use crate::views::cluster::{Cluster, Label, Message, Node, State, idle_clients};
use crate::views::common::tint;

const REPLICAS_MAX: usize = 3;
const WIDTH: f64 = 30.0;
/// The width with space for longer values.
const WIDTH_MAX: f64 = 32.0;
const CLIENT_WIDTH: f64 = 9.0;
/// The position of the nodes. The middle one is indented, so that messages between the others pass it.
const NODE_X: f64 = 15.2;
const INDENT: f64 = 2.8;
const RADIUS: f64 = 1.5;
const VALUE_X: f64 = 20.6;
const LONG_VALUE_X: f64 = 19.9;
const VALUE_HEIGHT: f64 = 2.0;

struct Scene<'a> {
    model: &'a Model,
    history: &'a History<'a>,
    /// The replicas, from the top.
    nodes: Vec<&'a NodeId>,
    /// The middle of the first row.
    top: f64,
    left: f64,
    width: f64,
    font: f64,
    /// The distance between two rows, in pixels.
    pitch: f64,
    since: Time,
    now: Time,
}

/// Returns the replicas that have a row.
pub(super) fn shown<'a>(history: &History<'a>) -> Vec<&'a NodeId> {
    let mut replicas: Vec<_> = history.key.primaries.iter().take(REPLICAS_MAX).collect();
    replicas.sort();
    replicas
}

pub(super) fn draw(cluster: &mut Cluster<'_>, history: &History<'_>, area: Area) {
    let (model, now, font_min) = (cluster.model, cluster.now, cluster.font);
    let width = if model.focus.shows(&CONTENTS) { (area.width / font_min).clamp(WIDTH, WIDTH_MAX) } else { WIDTH };
    let font = (area.width / width).min(area.height / 20.0).floor().max(font_min);
    let (left, pitch) = (area.center().x - width * font / 2.0, (area.height / REPLICAS_MAX as f64).min(9.5 * font));
    let latest = model.operations.values().rfind(|operation| operation.is_of(&history.key.key));
    // An arrow from before a link was cut would seem to cross the cut.
    let changes = model.view.links.iter().map(|link| link.since).chain(latest.map(|latest| latest.started_at));
    let since = model.focus.step_start.or_else(|| changes.max()).unwrap_or(now);
    let (nodes, top) = (shown(history), area.center().y - pitch);
    let scene = Scene { model, history, nodes, top, left, width, font, pitch, since, now };
    for (row, node) in scene.nodes.iter().enumerate() {
        let at = Point::new(left + (NODE_X + (row % 2) as f64 * INDENT) * font, top + row as f64 * pitch);
        let (x, height) = ((NODE_X - RADIUS - 0.5) * font, (pitch - 0.5 * font).min(6.0 * font));
        let cell = Some(Area::new(left + x, at.y - height / 2.0, (width + 0.3) * font - x, height));
        cluster.node(Node { cell, ..Node::new(node, at, RADIUS * font) });
        scene.draw_values(&mut cluster.sheet.list, node, at.y);
    }
    cluster.link_all();
    scene.draw_clients(cluster);
    scene.add_replication(cluster);
}

impl Scene<'_> {
    /// Adds a message as an arrow, unless it was lost or an arrow runs that way already.
    fn add_arrow(&self, cluster: &mut Cluster<'_>, arrow: &Arrow, label: &str) {
        let (style, label) = (Style::stroke(Token::Ink2, 0.13 * self.font), Label::Beside(label.into(), Token::Ink2));
        let new = Message::of(self.model, arrow, self.now).arrow(style, label);
        if new.state != State::Lost && cluster.messages.iter().all(|old| (&old.from, &old.to) != (&new.from, &new.to)) {
            cluster.messages.push(new);
        }
    }

    /// Adds the messages that carried versions from one replica to another.
    fn add_replication(&self, cluster: &mut Cluster<'_>) {
        let has_row = |end: &Endpoint| matches!(end, Endpoint::Node(node) if self.nodes.contains(&node));
        for arrow in self.model.trace.arrows_between(self.since, self.now).rev() {
            let label = match arrow.kind {
                MessageKind::Write => "replicate",
                MessageKind::HandOff => "hinted handoff",
                MessageKind::Repair => "read repair",
                _ => continue,
            };
            let is_current = arrow.key.as_ref() == Some(&self.history.key.key) && arrow.sent_at >= self.since;
            if is_current && has_row(&arrow.from) && has_row(&arrow.to) {
                self.add_arrow(cluster, arrow, label);
            }
        }
    }

    /// Draws the clients that can act in fixed rows, or else those of this step beside their last nodes if possible.
    fn draw_clients(&self, cluster: &mut Cluster<'_>) {
        let operations = self.model.operations.values().rev().filter(|other| other.is_of(&self.history.key.key));
        let active = operations.clone().filter(|other| other.started_at >= self.since).map(|other| &*other.client);
        let idle = idle_clients(self.model);
        let names: BTreeSet<_> = if idle.is_empty() { active.collect() } else { idle.iter().copied().collect() };
        let mut free = Vec::from_iter(0..REPLICAS_MAX);
        for name in names.into_iter().take(REPLICAS_MAX) {
            let own = operations.clone().filter(|other| other.client == name);
            let used = own.clone().next().map(|latest| &latest.node);
            let beside = free.iter().position(|row| idle.is_empty() && self.nodes.get(*row).copied() == used);
            let row = free.remove(beside.unwrap_or(0));
            let recent = own.clone().filter(|other| other.started_at >= self.since);
            let read = recent.clone().find(|other| other.operation == OperationKind::Get);
            let write = recent.clone().find(|other| other.operation != OperationKind::Get);
            // Beside a write stands the context that the client had before it, not the one in its response.
            let mut earlier = own.filter(|other| write.is_none_or(|write| other.id < write.id));
            let context =
                earlier.find_map(|other| other.context.as_ref()).filter(|_| self.model.focus.shows(&CONTEXTS));
            self.draw_client(cluster, name, context, self.top + row as f64 * self.pitch);
            // The value travels in the request to write, and in the response to a read.
            for (index, (operation, label)) in [(write, "write"), (read, "read")].into_iter().enumerate() {
                let id = operation.map(|operation| MessageId::Number(OperationView::messages(operation.id)[index]));
                if let Some(arrow) = id.and_then(|id| self.model.trace.arrow(id)) {
                    self.add_arrow(cluster, arrow, label);
                }
            }
        }
    }

    fn draw_client(&self, cluster: &mut Cluster<'_>, name: &str, context: Option<&VersionVector>, y: f64) {
        let (font, width) = (self.font, CLIENT_WIDTH - 0.8);
        let center = Point::new(self.left + CLIENT_WIDTH * font / 2.0, y);
        let card = |height: f64| Area::around(center, CLIENT_WIDTH * font, height * font);
        let Some(context) = context else { return cluster.client(name, card(2.6), &[]) };
        let lines = [format!("{name}’s context"), String::new()].map(|text| Line::new(text, font, 400, Token::Ink));
        cluster.client(name, card(4.4), &lines);
        let cells = Area::around(Point::new(center.x, y + 0.85 * font), width * font, 1.8 * font);
        let row = Row::new(self.history, |actor| self.history.entry(context, actor), None, width);
        row.draw(&mut cluster.sheet.list, cells, font);
    }

    /// Draws what a replica holds, below its wall clock if that is shown.
    fn draw_values(&self, list: &mut DrawList, node: &NodeId, y: f64) {
        let font = self.font;
        let held = self.history.values_on(node);
        let clock_lines = usize::from(self.model.focus.shows(&WALL_CLOCKS));
        let lines = (clock_lines + held.len()).min(((self.pitch / font - 1.4) / VALUE_HEIGHT).max(2.0) as usize);
        let x = if self.model.focus.shows(&CONTENTS) { LONG_VALUE_X } else { VALUE_X };
        let width = (self.width - x) * font;
        for line in 0..lines {
            let y = y + (line as f64 - (lines - 1) as f64 / 2.0) * VALUE_HEIGHT * font;
            let at = Point::new(self.left + x * font + width / 2.0, y);
            let (text, weight, ink) = match line.checked_sub(clock_lines).map(|index| &held[index..]) {
                None => {
                    let is_wrong = self.model.trace.clock_ahead_ms(node, self.now) != 0;
                    let time = description::wall_clock(wall_clock_ms(self.model, node, self.now));
                    (format!("clock {time}"), 400, if is_wrong { Token::Lost } else { Token::Ink2 })
                }
                Some([value, rest @ ..]) if rest.is_empty() || line + 1 < lines => {
                    let chip = Area::around(at, width, (VALUE_HEIGHT - 0.25) * font);
                    tint::fill(list, self.model, &[value], chip, 0.4 * font);
                    (value.clone(), 600, Token::OnSegment)
                }
                Some(rest) => (format!("+{}", rest.len()), 400, Token::Ink3),
            };
            list.label(at, fit(&text, font, weight, width - 0.4 * font), font, weight, Align::Middle, ink);
        }
    }
}
