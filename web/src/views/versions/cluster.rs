//! The cluster behind the graph: up to three replicas with the values that they hold, and the clients and
//! messages of this step. Lengths are in font sizes unless they are part of an `Area` or a `Point`.

use quorate_core::causality::VersionVector;
use quorate_core::event::{MessageKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{Endpoint, OperationView};

use super::area::Area;
use super::cells::Row;
use super::description;
use super::history::{History, wall_clock_ms};
use crate::model::Model;
use crate::model::trace::{Arrow, End, MessageId};
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::text_box::fit;
use crate::views::common::node_badge;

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
pub(super) const PARTITION: Style = Style::stroke(Token::Lost, 2.5).dashed(&[9.0, 6.0]);

/// The optional parts of the cluster.
#[derive(Clone, Copy)]
pub(super) struct Layers {
    pub(super) contexts: bool,
    pub(super) wall_clocks: bool,
    pub(super) long_values: bool,
}

struct Scene<'a> {
    model: &'a Model,
    history: &'a History<'a>,
    layers: Layers,
    /// The replicas and their centres, from the top.
    nodes: Vec<(&'a NodeId, Point)>,
    left: f64,
    width: f64,
    font: f64,
    /// The distance between two rows, in pixels.
    pitch: f64,
    since: Time,
    now: Time,
}

pub(super) fn draw(
    list: &mut DrawList,
    model: &Model,
    history: &History<'_>,
    layers: Layers,
    (area, font_min): (Area, f64),
    now: Time,
) {
    let mut replicas: Vec<_> = history.key.primaries.iter().take(REPLICAS_MAX).collect();
    replicas.sort();
    let width = if layers.long_values { (area.width / font_min).clamp(WIDTH, WIDTH_MAX) } else { WIDTH };
    let font = (area.width / width).min(area.height / 20.0).floor().max(font_min);
    let (left, pitch) = (area.center().x - width * font / 2.0, (area.height / REPLICAS_MAX as f64).min(9.5 * font));
    let center = |row: usize| {
        let x = left + (NODE_X + (row % 2) as f64 * INDENT) * font;
        Point::new(x, area.center().y + (row as f64 - (replicas.len() - 1) as f64 / 2.0) * pitch)
    };
    let nodes = replicas.iter().enumerate().map(|(row, node)| (*node, center(row))).collect();
    let since = model.focus.step_start.unwrap_or(now);
    let scene = Scene { model, history, layers, nodes, left, width, font, pitch, since, now };
    scene.draw_links(list);
    scene.draw_replication(list);
    scene.draw_clients(list);
    for (node, at) in &scene.nodes {
        node_badge::draw(list, model, node, *at, RADIUS * font);
        scene.draw_values(list, node, at.y);
    }
}

pub(super) fn is_cut(model: &Model, one: &NodeId, other: &NodeId) -> bool {
    model.view.links.iter().any(|link| link.cut && link.from == *one && link.to == *other)
}

impl Scene<'_> {
    fn position(&self, node: &NodeId) -> Option<Point> {
        self.nodes.iter().find(|(name, _)| *name == node).map(|(_, at)| *at)
    }

    fn is_cut(&self, one: &NodeId, other: &NodeId) -> bool {
        is_cut(self.model, one, other)
    }

    /// Draws the working links, and a line between two rows if a partition separates them.
    fn draw_links(&self, list: &mut DrawList) {
        for (row, (node, at)) in self.nodes.iter().enumerate() {
            let (above, below) = self.nodes.split_at(row + 1);
            for (_, end) in below.iter().filter(|(other, _)| !self.is_cut(node, other)) {
                list.line(*at, *end, Style::stroke(Token::Fainter, 2.0));
            }
            if !below.is_empty() && above.iter().all(|(one, _)| below.iter().all(|(other, _)| self.is_cut(one, other)))
            {
                let at = |x: f64| Point::new(self.left + x * self.font, at.y + self.pitch / 2.0);
                list.line(at(0.0), at(self.width - 5.6), PARTITION);
                list.label(at(self.width), "partition", self.font, 700, Align::End, Token::Lost);
            }
        }
    }

    /// Draws the messages that carried versions from one replica to another.
    fn draw_replication(&self, list: &mut DrawList) {
        let mut labelled = Vec::new();
        for arrow in self.model.trace.arrows_between(self.since, self.now) {
            let label = match arrow.kind {
                MessageKind::Write => "replicate",
                MessageKind::HandOff => "hinted handoff",
                MessageKind::Repair => "read repair",
                _ => continue,
            };
            let (Endpoint::Node(from), Endpoint::Node(to)) = (&arrow.from, &arrow.to) else { continue };
            let (Some(from), Some(to)) = (self.position(from), self.position(to)) else { continue };
            if arrow.key.as_ref() != Some(&self.history.key.key) || arrow.sent_at < self.since {
                continue;
            }
            let clearance = (RADIUS + 0.25) * self.font;
            let is_drawn =
                self.draw_message(list, arrow, from.step_towards(to, clearance), to.step_towards(from, clearance));
            // The label stands beside the sender, between two rows.
            let y = from.y + (to.y - from.y).signum() * self.pitch / 2.0;
            if is_drawn && !labelled.iter().any(|other: &f64| (other - y).abs() < 1.0) {
                labelled.push(y);
                let at = Point::new(self.left + (NODE_X + INDENT) * self.font, y);
                list.label(at, label, self.font, 400, Align::Start, Token::Ink2);
            }
        }
    }

    /// Draws a message as an arrow that grows while it is in flight. Returns false for one that does not arrive.
    fn draw_message(&self, list: &mut DrawList, arrow: &Arrow, from: Point, to: Point) -> bool {
        let End::Arrives(due) = arrow.end else { return false };
        let share =
            self.now.0.saturating_sub(arrow.sent_at.0) as f64 / due.0.saturating_sub(arrow.sent_at.0).max(1) as f64;
        list.arrow(from, from.towards(to, share.clamp(0.05, 1.0)), Style::stroke(Token::Ink2, 0.13 * self.font));
        true
    }

    /// Draws the clients of this step, each beside the node that it used last if that row is free.
    fn draw_clients(&self, list: &mut DrawList) {
        let operations = self.model.operations.values().rev().filter(|other| other.is_of(&self.history.key.key));
        let mut clients: Vec<&OperationView> = Vec::new();
        for operation in operations.clone().filter(|operation| operation.started_at >= self.since) {
            if clients.len() < self.nodes.len() && clients.iter().all(|other| other.client != operation.client) {
                clients.push(operation);
            }
        }
        clients.sort_by_key(|operation| &operation.client);
        let mut free = self.nodes.clone();
        for latest in clients {
            let (_, beside) = free.remove(free.iter().position(|(node, _)| **node == latest.node).unwrap_or(0));
            let own = operations.clone().filter(|other| other.client == latest.client);
            let recent = own.clone().filter(|other| other.started_at >= self.since);
            let read = recent.clone().find(|other| other.operation == OperationKind::Get);
            let write = recent.clone().find(|other| other.operation != OperationKind::Get);
            // Beside a write stands the context that the client had before it, not the one in its response.
            let mut earlier = own.filter(|other| write.is_none_or(|write| other.id < write.id));
            let context = earlier.find_map(|other| other.context.as_ref()).filter(|_| self.layers.contexts);
            self.draw_client(list, &latest.client, context, beside.y);
            let spread = if read.is_some() && write.is_some() { 0.45 } else { 0.0 };
            for (operation, shift) in [(read, -spread), (write, spread)] {
                operation.into_iter().for_each(|operation| self.draw_request(list, operation, beside.y, shift));
            }
        }
    }

    fn draw_client(&self, list: &mut DrawList, name: &str, context: Option<&VersionVector>, y: f64) {
        let font = self.font;
        let center = Point::new(self.left + CLIENT_WIDTH * font / 2.0, y);
        let area = Area::around(center, CLIENT_WIDTH * font, if context.is_some() { 4.4 } else { 2.6 } * font);
        list.push(area.rounded(0.6 * font), Style::stroke(Token::Ink3, 1.2));
        let (text, weight) =
            if context.is_some() { (format!("{name}’s context"), 400) } else { (name.to_owned(), 600) };
        let at = Point::new(center.x, area.top + if context.is_some() { 1.1 } else { 1.3 } * font);
        list.label(at, fit(&text, font, weight, area.width - 0.4 * font), font, weight, Align::Middle, Token::Ink);
        if let Some(context) = context {
            let width = CLIENT_WIDTH - 0.8;
            let cells = Area::around(Point::new(center.x, area.bottom() - 1.3 * font), width * font, 1.8 * font);
            let row = Row::new(self.history, |actor| self.history.entry(context, actor), None, width);
            row.draw(list, self.model, cells, font);
        }
    }

    /// Draws the message of a request that carries the value: the response to a read, or the request to write.
    fn draw_request(&self, list: &mut DrawList, operation: &OperationView, y: f64, shift: f64) {
        let is_read = operation.operation == OperationKind::Get;
        let id = MessageId::Number(OperationView::messages(operation.id)[usize::from(is_read)]);
        let (Some(node), Some(arrow)) = (self.position(&operation.node), self.model.trace.arrow(id)) else { return };
        let client = Point::new(self.left + (CLIENT_WIDTH + 0.3) * self.font, y + shift * self.font);
        let node = Point::new(node.x, node.y + shift * self.font).step_towards(client, (RADIUS + 0.25) * self.font);
        let (from, to, label) = if is_read { (node, client, "read") } else { (client, node, "write") };
        self.draw_message(list, arrow, from, to);
        let side = if shift > 0.0 { 0.9 } else { -0.9 };
        let at = Point::new(client.x + 2.0 * self.font, client.y + side * self.font);
        list.label(at, label, self.font, 400, Align::Middle, Token::Ink2);
    }

    /// Draws what a replica holds, below its wall clock if that is shown.
    fn draw_values(&self, list: &mut DrawList, node: &NodeId, y: f64) {
        let font = self.font;
        let held = self.history.values_on(node);
        let clock_lines = usize::from(self.layers.wall_clocks);
        let lines = (clock_lines + held.len()).min(((self.pitch / font - 1.4) / VALUE_HEIGHT).max(2.0) as usize);
        let x = if self.layers.long_values { LONG_VALUE_X } else { VALUE_X };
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
                    list.push(chip.rounded(0.4 * font), Style::fill(Token::Fainter));
                    (value.clone(), 600, Token::OnSegment)
                }
                Some(rest) => (format!("+{}", rest.len()), 400, Token::Ink3),
            };
            list.label(at, fit(&text, font, weight, width - 0.4 * font), font, weight, Align::Middle, ink);
        }
    }
}
