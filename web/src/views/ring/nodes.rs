//! The nodes round the ring, with their roles and captions, and the clients.

use std::f64::consts::{FRAC_PI_2, PI};

use super::layers::SHARES;
use super::layout::Layout;
use super::node_style::{Face, face_of};
use super::ownership::{Shares, percent};
use super::{large_cluster, rebalancing};
use crate::render::draw_list::{DrawList, Glyph, Point, Shape, Style, Token};
use crate::render::labels::{Labels, Line, directions};
use crate::views::cluster::{Cluster, Node};

/// Places the clients, and a disc for each node or, in a large cluster, for the notable ones.
pub(super) fn draw(cluster: &mut Cluster<'_>, layout: &Layout, shares: &Shares<'_>) {
    let model = cluster.model;
    let (places, radius) = if layout.is_labelled() {
        (layout.nodes.iter().copied().enumerate().collect(), layout.disc)
    } else {
        (large_cluster::named(model, layout, shares), large_cluster::disc_radius(layout))
    };
    draw_at(cluster, layout, shares, places, radius);
}

/// Places the clients, and the nodes with these indices.
pub(super) fn draw_at(
    cluster: &mut Cluster<'_>,
    layout: &Layout,
    shares: &Shares<'_>,
    places: Vec<(usize, Point)>,
    radius: f64,
) {
    let model = cluster.model;
    let has_shares = model.focus.shows(&SHARES) && layout.charts.is_none() && model.watched_key().is_none();
    let mut faces = Vec::new();
    for (view, at) in places.into_iter().map(|(index, at)| (&model.view.nodes[index], at)) {
        let mut face = face_of(model, view);
        if let Some(share) = shares.get(&face.node).filter(|_| has_shares && face.detail.is_empty()) {
            let is_tight = layout.area.width < layout.area.height * 1.3;
            face.detail = if is_tight { percent(share) } else { format!("owns {}", percent(share)) };
        }
        if face.is_replica {
            cluster.sheet.list.push(Shape::Disc(at, radius + 4.0), Style::stroke(Token::Ink, 1.4));
        }
        rebalancing::draw(&mut cluster.sheet.list, &model.view, view, at, radius);
        cluster.node(Node { description: Some(face.description()), ..Node::new(&view.node, at, radius) });
        draw_roles(&mut cluster.sheet.list, &face, at, radius * 1.15, layout.font);
        faces.push((face, at));
    }
    layout.clients.iter().zip(model.clients()).for_each(|(area, name)| cluster.client(name, *area, &[]));
    faces.iter().for_each(|(face, at)| caption(&mut cluster.labels, layout, face, *at, radius));
}

/// Draws a diamond for stored hints, and a crown for the Raft leader.
fn draw_roles(list: &mut DrawList, face: &Face, center: Point, distance: f64, font: f64) {
    let style = Style::stroke(Token::Stage, 1.5).filled(Token::Ink);
    if face.hints > 0 {
        list.push(Shape::Glyph(Glyph::Diamond, center.around(distance, 1.25 * PI), font * 1.1), style);
    }
    if face.is_leader {
        let at = center.around(distance, 1.75 * PI);
        let crown = [(-3.1, 2.6), (-4.1, -2.2), (-1.6, 0.0), (0.0, -3.5), (1.6, 0.0), (4.1, -2.2), (3.1, 2.6)];
        let crown = crown.map(|(x, y)| Point::new(at.x + x * font / 9.0, at.y + y * font / 9.0));
        list.push(Shape::Disc(at, font * 0.74), style);
        list.push(Shape::Path(crown.into()), Style::fill(Token::Stage));
    }
}

/// Writes a node's caption outside the ring, shortened if necessary, or else inside it.
fn caption(labels: &mut Labels, layout: &Layout, face: &Face, at: Point, radius: f64) {
    let (Face { title, detail, .. }, font) = (face, layout.font);
    let lines = [(title, Line::title(title, font)), (detail, Line::detail(detail, font))];
    let lines: Vec<_> = lines.into_iter().filter(|(text, _)| !text.is_empty()).map(|(_, line)| line).collect();
    let Some(first) = lines.first() else { return };
    let whole: Vec<_> = lines.iter().map(|line| line.clone().within(16.0 * font)).collect();
    let sides = directions(if at.x < layout.center.x - 1.0 { -FRAC_PI_2 } else { FRAC_PI_2 });
    let attempts = [(&whole[..], 0.85), (&whole[..], 1.7), (&whole[..1], 0.85), (&whole[..1], 1.7)];
    let is_outside = attempts.iter().any(|(lines, gap)| labels.write_beside(at, radius + font * gap, &sides, lines));
    if !is_outside && layout.is_labelled() {
        let outwards = layout.center.angle_to(at);
        let (at, line) = (layout.center.around(layout.inner, outwards), first.clone().within(9.0 * font));
        labels.write_beside(at, font * 0.7, &directions(outwards + PI), &[line]);
    }
}
