//! The picture of a cluster with several regions: a ring for each, with the home region in the middle of three.

use std::f64::consts::{PI, TAU};

use quorate_core::id::NodeId;
use quorate_core::time::Time;

use super::layers::{KEYS, LINKS, REQUESTS};
use super::layout::{self, BEND, Layout};
use super::ownership::Shares;
use super::{band, keys, nodes, region_link, traffic, walk};
use crate::model::Model;
use crate::model::parts;
use crate::model::regions::{RegionLink, RegionState};
use crate::render::area::Area;
use crate::render::draw_list::{Point, Style, Token};
use crate::render::labels::Line;
use crate::text::format;
use crate::views::cluster::Node;
use crate::views::cluster::{Cluster, Route, idle_clients};
use crate::views::common::drawing::Size;
use crate::views::common::node_badge::VALUES;
use crate::views::common::sheet::Sheet;
use crate::views::common::tint;

/// The space for a link between regions that are side by side, and stacked, in multiples of the font size.
const LINK_SPACE: (f64, f64) = (10.0, 3.2);
/// The height of the row of clients, likewise.
const CLIENTS_HEIGHT: f64 = 2.7;
/// The inner radius below which a ring has no space for a key's walk, likewise.
const WALK_RADIUS_MIN: f64 = 5.5;

pub(super) fn draw(model: &Model, size: Size, now: Time) -> Sheet {
    let (mut cluster, font) = (Cluster::new(model, size, now, words(model)), size.font());
    let has_clients = model.focus.shows(&REQUESTS) || !idle_clients(model).is_empty();
    let height = size.height - if has_clients { CLIENTS_HEIGHT * font } else { 0.0 };
    let mut regions: Vec<_> = model.regions().iter().collect();
    regions.sort_by_key(|region| !region.view.is_home);
    if regions.len() > 2 {
        regions.swap(0, 1);
    }
    let panels = divide(Area { height, ..size.area() }.inset(0.5 * font, 0.3 * font), regions.len(), size);
    let mut layouts: Vec<_> =
        regions.iter().zip(&panels).map(|(region, panel)| draw_region(&mut cluster, region, *panel)).collect();
    cluster.labels.bounds = size.area();
    for (pair, panels) in regions.windows(2).zip(panels.windows(2)) {
        if let Some(link) = RegionLink::all(model).find(|link| pair.contains(&link.remote)) {
            region_link::draw(&mut cluster, link, [pair[0], pair[1]], [panels[0], panels[1]]);
        }
    }
    let Some(layout) = layouts.pop() else { return cluster.finish() };
    let names = if has_clients { model.clients() } else { &[] };
    let place = |index: usize| {
        // The clients take turns among regions that are side by side.
        let (panel, round) = (panels[index % panels.len()], index / panels.len());
        let x = if panel.width < size.width / 2.0 {
            panel.center().x - 5.5 * font * round as f64
        } else {
            size.width * (index as f64 + 0.5) / names.len() as f64
        };
        Area::around(Point::new(x, size.height - 1.2 * font), 4.6 * font, 2.0 * font)
    };
    let clients: Vec<_> = (0..names.len()).map(place).collect();
    cluster.route = Route::Straight;
    clients.iter().zip(names).for_each(|(area, name)| cluster.client(name, *area, &[]));
    traffic::draw(&mut cluster, &Layout { clients, area: layout.area.inset(0.3 * font, 0.3 * font), ..layout });
    cluster.finish()
}

/// Divides an area into a panel for each region, with space for the links between them.
fn divide(area: Area, count: usize, size: Size) -> Vec<Area> {
    let is_stacked = size.is_narrow() || area.height > area.width;
    let (length, gap) = if is_stacked { (area.height, LINK_SPACE.1) } else { (area.width, LINK_SPACE.0) };
    let gap = gap * size.font();
    let each = ((length + gap) / count as f64 - gap).max(1.0);
    let panel = |index: usize| match index as f64 * (each + gap) {
        offset if is_stacked => Area { top: area.top + offset, height: each, ..area },
        offset => Area { left: area.left + offset, width: each, ..area },
    };
    (0..count).map(panel).collect()
}

fn draw_region(cluster: &mut Cluster<'_>, region: &RegionState, panel: Area) -> Layout {
    let (model, font, ring) = (cluster.model, cluster.font, &region.view.ring);
    // A node whose region is not in the layout waits beside the home region.
    let belongs = |node: &NodeId| model.region_of(node).map_or(region.view.is_home, |_| region.nodes.contains(node));
    let members: Vec<_> = (0..model.view.nodes.len()).filter(|at| belongs(&model.view.nodes[*at].node)).collect();
    let layout = lay_out(panel, members.len(), font);
    cluster.route = Route::Circle(layout.center, BEND);
    cluster.below.push(panel.rounded(font), Style::stroke(Token::Faint, 1.2));
    cluster.labels.bounds = panel.inset(2.0, 2.0);
    let name = Line::title(region.view.name.as_str(), 1.2 * font).within(0.3 * panel.width);
    let lines: Vec<_> = [name].into_iter().chain(region.view.is_home.then(|| Line::detail("home", font))).collect();
    cluster.labels.write_beside(Point::new(panel.left, panel.top), 0.8 * font, &[0.75 * PI], &lines);
    if model.focus.shows(&VALUES) {
        draw_values(cluster, region, &members, panel);
        return layout;
    }
    cluster.labels.rings.push((layout.center, layout.inner, layout.outer));
    band::draw(cluster, ring, &layout, None);
    if model.focus.shows(&KEYS) {
        keys::draw(&mut cluster.sheet, model, ring, &layout, None);
    }
    if let Some(key) = region.key.as_ref().filter(|key| model.key_to_watch().as_ref() == Some(&key.key)) {
        let ring = (layout.inner >= WALK_RADIUS_MIN * font).then_some(ring);
        walk::draw(&mut cluster.sheet, &mut cluster.labels, model, ring, &layout, key, cluster.now);
    }
    let places = members.into_iter().zip(layout.nodes.iter().copied()).collect();
    nodes::draw_at(cluster, &layout, &Shares::of(ring), places, layout.disc);
    if model.focus.shows(&LINKS) {
        cluster.link_all();
    }
    layout
}

/// Draws the nodes of a region in a row, each above its replica of the key.
fn draw_values(cluster: &mut Cluster<'_>, region: &RegionState, members: &[usize], panel: Area) {
    let (model, font) = (cluster.model, cluster.font);
    let pitch = panel.width / members.len() as f64;
    let radius = (panel.height * 0.1).clamp(font, 2.0 * font);
    let y = panel.center().y - 0.5 * font;
    cluster.route = Route::Row(y, 1.5 * font);
    for (column, index) in members.iter().enumerate() {
        let node = &model.view.nodes[*index].node;
        let x = panel.left + (column as f64 + 0.5) * pitch;
        cluster.node(Node::new(node, Point::new(x, y), radius));
        let replica = region.key.iter().flat_map(|key| &key.replicas).find(|replica| replica.node == *node);
        let values = replica.map(|replica| parts::siblings(&replica.versions, 20)).unwrap_or_default();
        let card = Area::around(Point::new(x, y + radius + 1.7 * font), (pitch - font).min(9.0 * font), 2.2 * font);
        tint::fill(&mut cluster.sheet.list, model, &values, card, 0.4 * font);
        cluster.sheet.list.push(card.rounded(0.4 * font), Style::stroke(Token::Ink3, 1.3));
        let text = if values.is_empty() { "–".into() } else { values.join(" | ") };
        cluster.sheet.words.push(format!("{node} holds {text}."));
        let line = Line::title(text, font).coloured(Token::OnSegment).within(card.width - 2.0);
        line.draw(&mut cluster.sheet.list, card.center());
    }
}

/// Fits a ring with its nodes into a panel. None is at the top, which leaves more space for their captions.
fn lay_out(area: Area, count: usize, font: f64) -> Layout {
    let angles: Vec<_> = (0..count).map(|index| TAU * (index as f64 + 0.5) / count as f64).collect();
    let short_side = area.width.min(area.height);
    let spacing = PI * short_side * 0.4 / count.max(1) as f64;
    let (disc, gap) = ((short_side * 0.05).clamp(font, font * 1.5).min(spacing * 0.7), font * 0.5);
    let captions = (area.width * 0.12).min(4.0 * font);
    let (outer, center) = layout::fit(area.inset(captions, 0.0), font * 0.5, &angles, disc, gap);
    let circle = outer + gap + disc;
    let nodes = angles.iter().map(|angle| center.around(circle, *angle)).collect();
    Layout { font, area, charts: None, center, inner: outer * 0.9, outer, circle, disc, nodes, clients: Vec::new() }
}

/// Describes the drawing: a summary, then a line for each region and each link.
fn words(model: &Model) -> Vec<String> {
    let names: Vec<_> = model.regions().iter().map(|region| &region.view.name).collect();
    let mut words = vec![format!("The regions {} each have their own hash ring.", format::list(&names))];
    for RegionState { view, key, .. } in model.regions() {
        let (name, home) = (&view.name, if view.is_home { "home " } else { "" });
        words.push(format!("The {home}region {name} has the owners {}.", format::list(&view.ring.owners)));
        let key = key.as_ref().filter(|_| model.watched_key().is_some());
        words.extend(key.map(|key| format!("Its replicas of {} are on {}.", key.key, format::list(&key.primaries))));
    }
    words.extend(RegionLink::all(model).map(|link| format!("{}.", region_link::description(model, link))));
    words
}
