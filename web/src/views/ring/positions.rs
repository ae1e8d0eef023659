//! `Places`, the positions of nodes and clients on the canvas, and the paths between them.

use std::collections::HashMap;

use quorate_core::view::Endpoint;

use super::labels::Area;
use super::layout::{LINKED_NODES_MAX, Layout};
use crate::model::Model;
use crate::render::draw_list::{DrawList, Point, Style};

/// Gap between a disc and the end of its links, in pixels.
const LINK_GAP: f64 = 4.0;
/// How far a link bends from the straight line towards the centre, so that it crosses the band and does not follow it.
const BEND: f64 = 0.6;
/// The number of straight pieces of a whole path.
const PIECES: u8 = 16;

/// A quadratic Bézier curve.
#[derive(Clone, Copy, Debug)]
pub(super) struct Path([Point; 3]);

impl Path {
    /// Returns the point at a share of the way, from 0 to 1.
    pub(super) fn at(self, share: f64) -> Point {
        let Self([from, control, to]) = self;
        from.towards(control, share).towards(control.towards(to, share), share)
    }

    /// Returns its approximate length.
    pub(super) fn length(self) -> f64 {
        (self.at(0.0).distance(self.at(0.5)) + self.at(0.5).distance(self.at(1.0))).max(1.0)
    }

    fn pieces(self, from: f64, to: f64) -> impl Iterator<Item = (Point, Point)> {
        let count = (1..PIECES).find(|count| f64::from(*count) >= (to - from) * f64::from(PIECES)).unwrap_or(PIECES);
        let at = move |piece: u8| self.at(from + (to - from) * f64::from(piece) / f64::from(count));
        (0..count).map(move |piece| (at(piece), at(piece + 1)))
    }

    /// Draws the part between two shares of the way.
    pub(super) fn draw(self, list: &mut DrawList, from: f64, to: f64, style: Style) {
        self.pieces(from, to).for_each(|(from, to)| list.line(from, to, style));
    }

    /// Returns the distance to a point.
    pub(super) fn distance(self, at: Point) -> f64 {
        self.pieces(0.0, 1.0).map(|(from, to)| at.distance_to_line(from, to)).fold(f64::INFINITY, f64::min)
    }
}

/// The positions of nodes and clients, by name.
pub struct Places<'a> {
    pub(super) layout: &'a Layout,
    nodes: HashMap<&'a str, Point>,
    clients: HashMap<&'a str, Area>,
}

impl<'a> Places<'a> {
    /// Indexes the positions of the model's nodes and clients.
    #[must_use]
    pub fn new(layout: &'a Layout, model: &'a Model) -> Self {
        let nodes = model.view.nodes.iter().map(|node| node.node.as_str()).zip(layout.nodes.iter().copied()).collect();
        let clients = model.clients().iter().copied().zip(layout.clients.iter().copied()).collect();
        Self { layout, nodes, clients }
    }

    /// Returns whether there are too many nodes to draw a link for each pair.
    #[must_use]
    pub const fn is_crowded(&self) -> bool {
        self.layout.nodes.len() > LINKED_NODES_MAX
    }

    /// Returns the path between two endpoints, clear of discs and labels.
    pub(super) fn path(&self, from: &Endpoint, to: &Endpoint) -> Option<Path> {
        match (from, to) {
            (Endpoint::Node(from), Endpoint::Node(to)) => self.link(from.as_str(), to.as_str()),
            (Endpoint::Client(client), Endpoint::Node(node)) => self.client_path(client, node.as_str()),
            (Endpoint::Node(node), Endpoint::Client(client)) => {
                self.client_path(client, node.as_str()).map(|Path([from, control, to])| Path([to, control, from]))
            }
            (Endpoint::Client(_), Endpoint::Client(_)) => None,
        }
    }

    fn client_path(&self, client: &str, node: &str) -> Option<Path> {
        let (area, (node, clear)) = (self.clients.get(client)?, self.rim(node)?);
        let inset = (area.width() - area.height()) / 2.0;
        let near = Point::new(area.center().x + (node.x - area.center().x).clamp(-inset, inset), area.center().y);
        // The way to a distant node bends through the ring, and so misses the nodes in between.
        let bend = if near.distance(node) > self.layout.circle * 1.4 { BEND } else { 0.0 };
        let control = near.towards(node, 0.5).towards(self.layout.center, bend);
        Some(Path([
            near.step_towards(control, area.height() / 2.0 + LINK_GAP),
            control,
            node.step_towards(control, clear),
        ]))
    }

    /// Returns the centre of a node, and the radius at which its links end.
    pub(super) fn rim(&self, node: &str) -> Option<(Point, f64)> {
        Some((*self.nodes.get(node)?, self.layout.disc + LINK_GAP))
    }

    /// Returns the link between two nodes, clear of their discs.
    pub(super) fn link(&self, from: &str, to: &str) -> Option<Path> {
        let ((from, clear), (to, _)) = (self.rim(from)?, self.rim(to)?);
        let control = from.towards(to, 0.5).towards(self.layout.center, BEND);
        Some(Path([from.step_towards(control, clear), control, to.step_towards(control, clear)]))
    }
}
