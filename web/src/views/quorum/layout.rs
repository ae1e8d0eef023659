//! The geometry of the drawing: a column for each node that matters to the key, and from top to bottom the rows of the
//! clients, the messages, the nodes, their values and the quorum sets. Further nodes share a strip at the bottom.

use quorate_core::id::NodeId;
use quorate_core::view::NodeView;

use super::scene::Scene;
use crate::model::Model;
use crate::render::area::Area;
use crate::views::cluster::Cluster;
use crate::views::common::distinct::distinct_by;
use crate::views::common::drawing::Size;

/// The most columns, however wide the canvas is, unless a key has more replicas.
const COLUMNS_MAX: usize = 8;
/// The height of all rows but the messages, in units.
const FIXED_UNITS: f64 = 20.0;

/// The positions of all parts.
#[derive(Clone, Debug)]
pub(super) struct Layout<'a> {
    /// The length from which all others are derived.
    pub(super) unit: f64,
    /// The size of labels.
    pub(super) font: f64,
    /// The size of values.
    pub(super) large_font: f64,
    pub(super) left: f64,
    pub(super) right: f64,
    /// The nodes that have a column: the replicas, then other nodes.
    pub(super) columns: Vec<&'a NodeView>,
    /// The distance between two columns.
    pub(super) pitch: f64,
    pub(super) radius: f64,
    pub(super) card_width: f64,
    pub(super) header: Area,
    pub(super) clients: Area,
    pub(super) lanes: Area,
    pub(super) discs: Area,
    pub(super) roles: Area,
    pub(super) cards: Area,
    pub(super) write_set: Area,
    pub(super) read_set: Area,
    pub(super) summary: Area,
}

impl<'a> Layout<'a> {
    /// Lays out the columns above a strip, into which it puts the other nodes.
    pub(super) fn of(cluster: &mut Cluster<'a>, scene: &Scene<'_>, size: Size) -> Self {
        let margin = if size.is_narrow() { 8.0 } else { 24.0 };
        let width = (size.width - 2.0 * margin).max(1.0);
        let wanted = COLUMNS_MAX.max(scene.holdings.replicas.len() + 1);
        let capacity = (1..=wanted).rfind(|count| *count as f64 * 5.6 * size.font() <= width).unwrap_or(1);
        let columns = choose_columns(cluster.model, scene, capacity);
        let height = cluster.strip(size.area(), &[], |node| columns.iter().all(|column| column.node != *node)).height;
        let pitch = width / columns.len().max(1) as f64;
        let unit = (height / 25.0).min(pitch / 5.0).min(size.width / 26.0).min(32.0).max(size.font());
        let (pitch, font) = (pitch.min(19.0 * unit), (0.86 * unit).floor().max(size.font()));
        let spare = height / unit - FIXED_UNITS;
        let lanes = spare.clamp(1.0, 7.5);
        let mut y = ((spare - lanes) * unit / 2.0).max(0.0);
        let mut row = |gap: f64, height: f64| {
            y += (gap + height) * unit;
            Area::new(margin, y - height * unit, width, height * unit)
        };
        Self {
            header: row(0.2, 1.4),
            clients: row(0.1, 3.1),
            lanes: row(0.0, lanes),
            discs: row(0.0, 3.2),
            roles: row(0.2, 1.3),
            cards: row(0.2, 3.4),
            write_set: row(0.6, 1.8),
            read_set: row(0.3, 1.8),
            summary: row(0.5, 1.7),
            unit,
            font,
            large_font: (1.25 * font).max(1.15 * unit).round(),
            left: margin,
            right: margin + width,
            radius: (1.6 * unit).min(0.27 * pitch),
            card_width: (pitch - 0.6 * unit).min(12.0 * unit),
            columns,
            pitch,
        }
    }

    pub(super) fn center(&self) -> f64 {
        self.left.midpoint(self.right)
    }

    /// Returns the centre of the column with this index.
    pub(super) fn x(&self, column: usize) -> f64 {
        self.center() + (column as f64 + 0.5 - self.columns.len() as f64 / 2.0) * self.pitch
    }

    /// Returns the centre of a node's column, if it has one.
    pub(super) fn x_of(&self, node: &NodeId) -> Option<f64> {
        self.columns.iter().position(|column| column.node == *node).map(|column| self.x(column))
    }

    /// Returns the height at which a line that is `offset` beside a column's centre meets its disc.
    pub(super) fn disc_edge(&self, offset: f64) -> f64 {
        self.discs.center().y - ((self.radius + 0.25 * self.unit).powi(2) - offset.powi(2)).max(0.0).sqrt()
    }
}

/// Returns the nodes that have a column. Replicas have priority, then fallback nodes in use.
fn choose_columns<'a>(model: &'a Model, scene: &Scene<'_>, capacity: usize) -> Vec<&'a NodeView> {
    let replicas = scene.holdings.replicas.iter().map(|replica| replica.node);
    let holders = scene.holdings.others.iter().map(|holding| holding.node);
    let voters = scene.sets().flat_map(|set| set.members.iter().copied());
    let all = model.view.nodes.iter().map(|node| &node.node);
    let candidates = replicas.chain(holders).chain(voters).chain(scene.fallbacks).chain(all);
    let owner = scene.holdings.replicas.first().map(|replica| replica.node);
    let candidates = candidates.filter(|node| owner.is_none_or(|owner| model.remote_region(node, owner).is_none()));
    let chosen = distinct_by(candidates, capacity, |node| *node);
    let mut columns: Vec<_> = model.view.nodes.iter().filter(|node| chosen.contains(&&node.node)).collect();
    columns.sort_by_key(|node| !scene.holdings.is_replica(&node.node));
    columns
}
