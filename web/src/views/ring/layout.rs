//! The geometry of the drawing: the ring as large as the canvas allows, the nodes round it, the clients in the corners
//! and the charts beside or below it. It depends on the size, the layers and the number of nodes, not on their state.

use std::f64::consts::{PI, TAU};

use super::charts;
use super::layers::{COMPARISON, NODES, REQUESTS, TOKENS};
use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::Point;
use crate::render::text_box::text_width;
use crate::views::cluster::{UNCROWDED_MAX, idle_clients};
use crate::views::common::drawing::Size;

/// How far a link bends towards the centre, so that it crosses the band and does not follow it.
pub(super) const BEND: f64 = 0.6;

/// Above this many nodes they are condensed to bars, and only notable nodes are named.
pub(crate) const LABELLED_NODES_MAX: usize = 20;
/// The space outside the band for the bars of a large cluster, in pixels.
pub(super) const BARS_DEPTH: f64 = 34.0;
/// The width of a node's caption, and the least and greatest width of the charts, in multiples of the font size.
const CAPTION_WIDTH: f64 = 8.5;
const CHARTS_WIDTH: (f64, f64) = (16.0, 27.0);
/// The radius of the ring on a canvas that is too small for it, in pixels.
const RADIUS_MIN: f64 = 30.0;

/// The positions of everything on the canvas.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Layout {
    /// The size of the smallest text.
    pub(crate) font: f64,
    /// The part of the canvas for the ring, the nodes and the clients.
    pub(crate) area: Area,
    /// The part for the charts, if they are shown.
    pub(crate) charts: Option<Area>,
    /// The centre of the ring.
    pub(crate) center: Point,
    /// The inner radius of the band.
    pub(crate) inner: f64,
    /// The outer radius of the band.
    pub(crate) outer: f64,
    /// The radius of the circle of nodes.
    pub(crate) circle: f64,
    /// The radius of a node's disc.
    pub(crate) disc: f64,
    /// The centres of the nodes, in order; empty if they are not shown.
    pub(crate) nodes: Vec<Point>,
    /// The outlines of the clients, in order; empty if they are not shown.
    pub(crate) clients: Vec<Area>,
}

impl Layout {
    /// Lays out a model on a canvas.
    #[must_use]
    pub(crate) fn of(model: &Model, size: Size) -> Self {
        let font = size.font();
        let count = if model.focus.shows(&NODES) { model.view.nodes.len() } else { 0 };
        let (area, charts) = divide(model, size);
        // On a wide canvas, an even number of nodes leaves the top and the bottom to the ring.
        let is_turned = count % 2 == 0 && count <= UNCROWDED_MAX && area.width > area.height * 1.3;
        let first = if is_turned { -0.5 } else { 0.0 };
        let angles: Vec<_> = (0..count).map(|index| TAU * (first + index as f64) / count as f64).collect();
        let short_side = area.width.min(area.height);
        let (disc, gap) = match count {
            0 => (0.0, 0.0),
            1..=LABELLED_NODES_MAX => {
                let spacing = PI * short_side * 0.4 / count as f64;
                ((short_side * 0.046).clamp(font * 1.35, font * 1.8).min(spacing * 0.7), font * 0.7)
            }
            _ => (0.0, 8.0),
        };
        let margin = font * if model.focus.shows(&TOKENS) || count == 0 { 1.0 } else { 0.75 };
        let (outer, center) = if count > LABELLED_NODES_MAX {
            let named = font * 3.2;
            let outer = (area.height / 2.0 - 4.0).min(area.width / 2.0 - named) - BARS_DEPTH;
            (outer.max(RADIUS_MIN), area.center())
        } else {
            fit(area, margin, &angles, disc, gap)
        };
        let circle = outer + gap + disc;
        let mut nodes: Vec<_> = angles.iter().map(|angle| center.around(circle, *angle)).collect();
        for (node, angle) in display_order(model).into_iter().zip(&angles) {
            nodes[node] = center.around(circle, *angle);
        }
        let has_clients = count > 0 && (model.focus.shows(&REQUESTS) || !idle_clients(model).is_empty());
        let clients = if has_clients { client_areas(model.clients(), area, circle + disc, font) } else { Vec::new() };
        let inner = outer * if count == 0 { 0.875 } else { 0.9 };
        Self { font, area, charts, center, inner, outer, circle, disc, nodes, clients }
    }

    /// Returns whether all nodes have discs and captions.
    #[must_use]
    pub(crate) const fn is_labelled(&self) -> bool {
        self.nodes.len() <= LABELLED_NODES_MAX
    }

    /// Returns the radius of the middle of the band.
    pub(super) const fn radius(&self) -> f64 {
        self.inner.midpoint(self.outer)
    }

    /// Returns the radius at which the keys end, and the walk of the selected key runs.
    pub(super) fn track(&self) -> f64 {
        self.inner * 0.68
    }
}

/// Returns the indices of the nodes, clockwise. A large cluster is sorted by zone, so that each zone is one arc.
pub(super) fn display_order(model: &Model) -> Vec<usize> {
    let nodes = &model.view.nodes;
    let mut order: Vec<_> = (0..nodes.len()).collect();
    if nodes.len() > LABELLED_NODES_MAX {
        order.sort_by_key(|index| nodes[*index].zone.as_str());
    }
    order
}

/// Divides the canvas between the ring and the charts. Where captions can give the shares, the ring yields no space.
fn divide(model: &Model, size: Size) -> (Area, Option<Area>) {
    let Size { width, height } = size;
    let (font, whole) = (size.font(), size.area());
    let has_nodes = model.focus.shows(&NODES);
    let is_required = !has_nodes || model.focus.shows(&COMPARISON);
    let stacked = charts::least_height(model) * font;
    if stacked == 0.0 {
        return (whole, None);
    }
    if width < height * 1.15 {
        if !is_required && height - stacked < width {
            return (whole, None);
        }
        let stacked = stacked.min(height * 0.45);
        let charts = Area::new(font, height - stacked, width - 2.0 * font, stacked);
        return (Area::new(0.0, 0.0, width, height - stacked), Some(charts));
    }
    let ring = height + font * if has_nodes { 2.0 * CAPTION_WIDTH } else { 8.0 };
    let (least, most) = (CHARTS_WIDTH.0 * font, CHARTS_WIDTH.1 * font);
    let spare = width - ring - 2.0 * font;
    if spare < least && !is_required {
        return (whole, None);
    }
    let charts = spare.clamp(least, most).min(width / 2.0);
    let ring = ring.min(width - charts - font);
    let left = (width - ring - charts - font) / 2.0;
    (Area::new(left, 0.0, ring, height), Some(Area::new(left + ring, font, charts, height - 2.0 * font)))
}

/// Returns the outer radius and the centre of the largest ring that fits into an area together with its nodes.
pub(super) fn fit(area: Area, margin: f64, angles: &[f64], disc: f64, gap: f64) -> (f64, Point) {
    let farthest = |of: fn(f64) -> f64| angles.iter().map(|angle| of(*angle)).fold(0.0, f64::max);
    let (up, down, aside) = (farthest(f64::cos), farthest(|angle| -angle.cos()), farthest(f64::sin));
    let reach = |outer: f64, share: f64| outer.max((outer + gap + disc) * share + disc) + margin;
    let mut outer = (area.width.min(area.height) / 2.0).floor().max(RADIUS_MIN);
    while outer > RADIUS_MIN
        && (reach(outer, up) + reach(outer, down) > area.height || 2.0 * reach(outer, aside) > area.width)
    {
        outer -= 1.0;
    }
    (outer, Point::new(area.center().x, area.center().y + (reach(outer, up) - reach(outer, down)) / 2.0))
}

/// Returns the outlines of the clients: top left, bottom left, bottom right, top right.
fn client_areas(names: &[&str], area: Area, reach: f64, font: f64) -> Vec<Area> {
    let (center, height) = (area.center(), font * 2.0);
    let corners = [(-1.0, -1.0), (-1.0, 1.0), (1.0, 1.0), (1.0, -1.0)];
    let place = |(name, (right, down)): (&&str, (f64, f64))| {
        let width = text_width(name, font, 500) + font * 1.6;
        let x = (area.width / 2.0 - width / 2.0 - 4.0).min(reach + font * 5.0);
        let y = (area.height / 2.0 - height / 2.0 - font * 0.5).min(reach + font * 2.0);
        Area::around(Point::new(center.x + right * x, center.y + down * y), width, height)
    };
    names.iter().zip(corners).map(place).collect()
}
