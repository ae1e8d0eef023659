//! Draws the nodes round the ring, with their status and captions, and the clients.

use std::f64::consts::{FRAC_PI_2, PI};

use quorate_core::time::Time;

use super::labels::{Labels, Line, directions};
use super::large_cluster;
use super::layers::SHARES;
use super::layout::Layout;
use super::node_style::{Face, face_of};
use super::ownership::{Shares, percent};
use super::rebalancing;
use crate::model::{Model, NodeStatus};
use crate::render::draw_list::{Align, DrawList, Glyph, Point, Shape, Style, Token};
use crate::text::format;
use crate::views::common::node_badge;

/// A node that has a disc.
pub(super) struct Disc {
    /// Its index among all nodes.
    pub(super) index: usize,
    pub(super) face: Face,
    pub(super) at: Point,
    pub(super) radius: f64,
}

/// Returns the discs: one for each node or, in a large cluster, for the notable ones.
pub(super) fn discs(model: &Model, layout: &Layout, shares: &Shares<'_>) -> Vec<Disc> {
    let (places, radius) = if layout.is_labelled() {
        (layout.nodes.iter().copied().enumerate().collect(), layout.disc)
    } else {
        (large_cluster::named(model, layout, shares), large_cluster::disc_radius(layout))
    };
    let has_shares = model.focus.shows(&SHARES) && layout.charts.is_none() && model.watched_key().is_none();
    let disc = |(index, at): (usize, Point)| {
        let mut face = face_of(model, model.view.nodes.get(index)?);
        if let Some(share) = shares.get(&face.node).filter(|_| has_shares && face.detail.is_empty()) {
            let is_tight = layout.area.width() < layout.area.height() * 1.3;
            face.detail = if is_tight { percent(share) } else { format!("owns {}", percent(share)) };
        }
        Some(Disc { index, face, at, radius })
    };
    places.into_iter().filter_map(disc).collect()
}

/// Draws a node's disc and the signs of its status.
pub(super) fn draw(list: &mut DrawList, model: &Model, font: f64, disc: &Disc) {
    let Disc { face, at, radius, .. } = disc;
    let (at, radius) = (*at, *radius);
    let outline = match face.standing {
        _ if face.is_marked => Some(Style::stroke(Token::Lost, 3.0)),
        _ if face.is_selected => Some(Style::stroke(Token::Ink, 3.0)),
        NodeStatus::Suspected | NodeStatus::Dead => Some(Style::stroke(Token::Lost, 2.0).dashed(&[5.0, 4.0])),
        NodeStatus::NotReady | NodeStatus::Leaving => Some(Style::stroke(Token::Ink3, 1.5).dashed(&[1.5, 3.0])),
        _ => face.is_replica.then(|| Style::stroke(Token::Ink, 1.4)),
    };
    if let Some(style) = outline {
        list.push(Shape::Disc(at, radius + 4.0), style);
    }
    rebalancing::draw(list, &model.view, &model.view.nodes[disc.index], at, radius);
    node_badge::draw(list, model, &face.node, at, radius);
    let offset = (radius * 0.8).max(radius * 0.45 + font * 0.5);
    let corner = |right: f64, down: f64| Point::new(at.x + right * offset, at.y + down * offset);
    status_sign(list, face, corner(1.0, -1.0), font);
    if face.hints > 0 {
        list.push(
            Shape::Glyph(Glyph::Diamond, corner(-1.0, 1.0), font * 1.1),
            Style::stroke(Token::Stage, 1.5).filled(Token::Ink),
        );
    }
    if face.is_leader {
        crown(list, corner(-1.0, -1.0), font * 0.62);
    }
}

/// Draws the sign of a node that is not healthy.
fn status_sign(list: &mut DrawList, face: &Face, at: Point, font: f64) {
    let token = match face.standing {
        NodeStatus::Suspected | NodeStatus::Dead | NodeStatus::Crashed => Token::Lost,
        NodeStatus::Stopped => Token::Ink2,
        NodeStatus::Alive if face.is_paused => Token::Ink2,
        NodeStatus::Alive | NodeStatus::NotReady | NodeStatus::Leaving => return,
    };
    list.push(Shape::Disc(at, font * 0.68), Style::stroke(token, 1.5).filled(Token::Stage));
    let (style, unit) = (Style::stroke(token, 2.0), font * 0.26);
    let point = |x: f64, y: f64| Point::new(at.x + x * unit, at.y + y * unit);
    match face.standing {
        NodeStatus::Suspected => list.label(at, "?", font, 700, Align::Middle, token),
        NodeStatus::Stopped => list.line(point(-1.0, 0.0), point(1.0, 0.0), style),
        NodeStatus::Alive => [-0.7, 0.7].into_iter().for_each(|x| list.line(point(x, -1.0), point(x, 1.0), style)),
        _ => list.push(Shape::Cross(at, 2.0 * unit), style),
    }
}

/// Draws the sign of the Raft leader.
fn crown(list: &mut DrawList, at: Point, radius: f64) {
    list.push(Shape::Disc(at, radius * 1.2), Style::stroke(Token::Stage, 1.5).filled(Token::Ink));
    let outline = [(-0.5, 0.42), (-0.66, -0.36), (-0.26, 0.0), (0.0, -0.56), (0.26, 0.0), (0.66, -0.36), (0.5, 0.42)];
    let corners = outline.map(|(x, y)| Point::new(at.x + x * radius, at.y + y * radius));
    for (from, to) in corners.iter().zip(corners.iter().cycle().skip(1)) {
        list.line(*from, *to, Style::stroke(Token::Stage, radius / 5.0));
    }
}

/// Writes a node's caption outside the ring, shortened if necessary, or else inside it.
pub(super) fn caption(labels: &mut Labels, layout: &Layout, disc: &Disc) {
    let (Face { title, detail, .. }, font) = (&disc.face, layout.font);
    let lines = [(title, Line::title(title, font)), (detail, Line::detail(detail, font))];
    let lines: Vec<_> = lines.into_iter().filter(|(text, _)| !text.is_empty()).map(|(_, line)| line).collect();
    let Some(first) = lines.first() else { return };
    let whole: Vec<_> = lines.iter().map(|line| line.clone().within(16.0 * font)).collect();
    let sides = directions(if disc.at.x < layout.center.x - 1.0 { -FRAC_PI_2 } else { FRAC_PI_2 });
    let attempts = [(&whole[..], 0.85), (&whole[..], 1.7), (&whole[..1], 0.85), (&whole[..1], 1.7)];
    let is_outside =
        attempts.iter().any(|(lines, gap)| labels.write_beside(disc.at, disc.radius + font * gap, &sides, lines));
    if !is_outside && layout.is_labelled() {
        let outwards = layout.angle_of(disc.at);
        let (at, line) = (layout.center.around(layout.inner, outwards), first.clone().within(9.0 * font));
        labels.write_beside(at, font * 0.7, &directions(outwards + PI), &[line]);
    }
}

/// Draws the clients, and what each is waiting for.
pub(super) fn clients(list: &mut DrawList, labels: &mut Labels, model: &Model, layout: &Layout, now: Time) {
    let font = layout.font;
    for (area, name) in layout.clients.iter().zip(model.clients()) {
        let mut operations = model.operations.values().rev().filter(|operation| operation.client == *name);
        let waiting =
            operations.find(|operation| operation.started_at <= now && operation.ended_at.is_none_or(|end| now < end));
        let outline = if waiting.is_some() { Token::Ink } else { Token::Faint };
        list.push(Shape::Rounded(area.from, area.to, font), Style::stroke(outline, 1.3).filled(Token::Stage));
        list.label(area.center(), *name, font, 500, Align::Middle, Token::Ink);
        let Some(operation) = waiting else { continue };
        let line =
            Line::detail(format!("{} {}", format::operation_verb(operation), operation.key), font).within(font * 8.0);
        let is_above = area.center().y < layout.center.y;
        let (edge, side) = if is_above { (area.to.y, PI) } else { (area.from.y, 0.0) };
        let _ =
            labels.write_beside(Point::new(area.center().x, edge), 2.0, &directions(side), std::slice::from_ref(&line))
                || labels.write_beside(area.center(), area.width() / 2.0 + 4.0, &[FRAC_PI_2, -FRAC_PI_2], &[line]);
    }
}
