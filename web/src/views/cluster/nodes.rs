//! Draws nodes with the signs of their status, and clients.

use quorate_core::id::NodeId;
use quorate_core::view::Endpoint;

use super::scene::Cluster;
use super::sign;
use crate::model::faults;
use crate::model::faults::HostFault;
use crate::model::membership::SeenState;
use crate::model::{Model, NodeStatus, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Point, Shape, Style, Token};
use crate::render::labels::Line;
use crate::text::format;
use crate::views::common::node_badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The place of a node.
pub(crate) struct Node<'a> {
    pub(crate) name: &'a NodeId,
    pub(crate) at: Point,
    pub(crate) radius: f64,
    /// The radius including what the topic draws round the disc.
    pub(crate) rim: f64,
    /// The area that a partition encloses, if that is more than the disc.
    pub(crate) cell: Option<Area>,
    /// Its description, if the topic knows more than its status.
    pub(crate) description: Option<String>,
}

impl<'a> Node<'a> {
    pub(crate) const fn new(name: &'a NodeId, at: Point, radius: f64) -> Self {
        Self { name, at, radius, rim: radius, cell: None, description: None }
    }
}

/// Returns the smallest radius at which the name of a node is legible.
pub(crate) fn named_radius(node: &NodeId, font: f64) -> f64 {
    font * if format::badge(node.as_str()).chars().count() > 2 { 1.34 } else { 0.96 }
}

pub(crate) fn has_left(model: &Model, node: &NodeId) -> bool {
    model.node(node).is_some_and(|view| faults::has_left(&model.view, view))
}

/// Names a node and its status.
pub(crate) fn status(model: &Model, node: &NodeId) -> String {
    let status = match model.node(node).map(|view| model.standing(view).0) {
        _ if model.failure(node).is_some() => model.absence(node),
        _ if has_left(model, node) => "left the cluster",
        None => "not known",
        Some(NodeStatus::Alive) => "alive",
        Some(NodeStatus::NotReady) => "not ready",
        Some(NodeStatus::Suspected) => "suspected by most",
        Some(NodeStatus::Dead) => "declared dead by most, but running",
        Some(NodeStatus::Leaving) => "leaving the cluster",
        Some(NodeStatus::Crashed) => "crashed",
        Some(NodeStatus::Stopped) => "stopped",
    };
    format!("Node {node}, {status}")
}

/// Draws a disc that refers to a node, such as the head of a row. It can be touched, but has no links.
pub(crate) fn badge(sheet: &mut Sheet, model: &Model, node: &NodeId, at: Point, radius: f64) {
    node_badge::draw(&mut sheet.list, model, node, at, radius);
    sheet.spots.push(Spot::disc(at, radius, status(model, node), Selection::Node(node.clone())));
}

impl Cluster<'_> {
    /// Draws a node: a disc with its name, or a dot if it is too small for that.
    pub(crate) fn node(&mut self, node: Node<'_>) {
        let (model, Node { name, at, radius, rim, .. }) = (self.model, &node);
        let status = match model.node(name).map(|view| model.standing(view).0) {
            // What gossip makes of a running node would distract from a demo's sentence.
            Some(status) if !self.is_scripted() || !model.runs(name) => status,
            _ => NodeStatus::Alive,
        };
        let (list, is_named) = (&mut self.sheet.list, *radius >= named_radius(name, self.font));
        let outline = match status {
            _ if model.marked.contains(name) => Some(Style::stroke(Token::Lost, 3.0)),
            _ if model.selection == Selection::Node((*name).clone()) => Some(Style::stroke(Token::Ink, 3.0)),
            NodeStatus::Dead => Some(Style::stroke(Token::Lost, 2.0)),
            NodeStatus::NotReady | NodeStatus::Leaving => Some(Style::stroke(Token::Ink3, 1.5).dashed(&[1.5, 3.0])),
            _ => None,
        };
        if let Some(style) = outline {
            list.push(Shape::Disc(*at, rim + 4.0), style);
        }
        let (corner, size) = if is_named {
            node_badge::draw(list, model, name, *at, *radius);
            (at.around(radius * 1.1, 1.0), (radius * 0.45).min(self.font * 0.65))
        } else {
            list.push(Shape::Disc(*at, radius * 0.8), Style::fill(node_badge::colour(model, name)));
            (*at, radius.max(3.0))
        };
        match status {
            NodeStatus::Crashed => sign::draw(list, SeenState::Dead, corner, size),
            NodeStatus::Stopped if has_left(model, name) => {}
            NodeStatus::Stopped => sign::bars(list, corner, size, &[0.0]),
            _ if model.host_faults(name).any(|fault| fault == HostFault::Paused) => {
                sign::bars(list, corner, size, &[-0.25, 0.25]);
            }
            NodeStatus::Suspected | NodeStatus::Dead => sign::draw(list, SeenState::Suspect, corner, size),
            NodeStatus::Alive | NodeStatus::NotReady | NodeStatus::Leaving => {}
        }
        self.labels.reserve_disc(*at, rim + 2.0);
        self.place(node);
    }

    /// Gives a spot to a node that the topic draws as something else than a disc. Links lead to its first place.
    pub(crate) fn place(&mut self, Node { name, at, rim, cell, description, .. }: Node<'_>) {
        let area = Area::around(at, 2.0 * rim, 2.0 * rim);
        self.places.entry(Endpoint::Node(name.clone())).or_insert_with(|| {
            self.cells.push((name.clone(), cell.unwrap_or_else(|| area.inset(-5.0, -5.0)), self.route));
            (area, self.route)
        });
        let description = description.unwrap_or_else(|| status(self.model, name));
        self.spots.push(Spot::disc(at, rim, description, Selection::Node(name.clone())));
    }

    /// Draws a client as a card with these lines, or else with its name. The outline shows a failure in its last line.
    pub(crate) fn client(&mut self, name: &str, area: Area, lines: &[Line]) {
        let has_failed = lines.last().is_some_and(|line| line.token == Token::Lost);
        let outline = if has_failed { Style::stroke(Token::Lost, 2.0) } else { Style::stroke(Token::Ink3, 1.3) };
        self.sheet.list.push(area.rounded(self.font), outline.filled(Token::Stage));
        let own = [Line::new(name, self.font, 550, Token::Ink)];
        let shown = if lines.is_empty() { &own } else { lines };
        for (row, line) in shown.iter().enumerate() {
            let at = area.at(area.center().x, 0.08 + 0.84 * (row as f64 + 0.5) / shown.len() as f64);
            line.clone().within(area.width - 0.4 * self.font).draw(&mut self.sheet.list, at);
        }
        let texts = lines.iter().filter(|line| !line.text.is_empty());
        let description = texts.fold(format!("Client {name}"), |text, line| format!("{text}, {}", line.text));
        self.spots.push(Spot::area(area, description, Selection::Client(name.into())));
        self.labels.taken.push(area);
        self.places.insert(Endpoint::Client(name.into()), (area, self.route));
    }
}
