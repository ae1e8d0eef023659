//! Draws the nodes: a disc, a role and the value held for each column, and a strip of dots for the rest.

use quorate_core::id::NodeId;
use quorate_core::sim::{Action, CrashEffect};
use quorate_core::view::{NodeView, ProcessState};

use super::holdings::{Freshness, Holding};
use super::layout::{Layout, best_fit};
use super::scene::Scene;
use super::{CLIENTS, words};
use crate::model::faults::Fault;
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::common::node_badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The number of recent actions that are searched for a crash.
const ACTIONS_MAX: usize = 1_000;
/// The smallest disc on which a name is legible.
const NAMED_RADIUS_MIN: f64 = 12.0;

pub(super) fn draw_columns(sheet: &mut Sheet, model: &Model, scene: &Scene<'_>, layout: &Layout<'_>, faults: &[Fault]) {
    for (column, view) in layout.columns.iter().enumerate() {
        let (node, x) = (&view.node, layout.x(column));
        let at = Point::new(x, layout.discs.middle());
        node_badge::draw(&mut sheet.list, model, node, at, layout.radius);
        draw_selection(&mut sheet.list, model, node, at, layout.radius + 0.2 * layout.unit);
        let (role, weight, ink) = match trouble(model, view, faults) {
            Some(trouble) => (trouble, 600, Token::Lost),
            None => role(model, scene, node),
        };
        // A disc shows only a part of a long name.
        let is_abbreviated = format::badge(node.as_str()) != node.as_str();
        let named = role.iter().map(|role| format!("{node}, {role}")).chain([node.to_string()]);
        let named = named.filter(|text| is_abbreviated && (ink != Token::Lost || text != node.as_str()));
        let wordings: Vec<String> = named.chain(role.iter().map(ToString::to_string)).collect();
        let text = best_fit(&wordings, layout.font, weight, layout.pitch - 2.0);
        sheet.list.label(layout.roles.at(x, 0.5), text, layout.font, weight, Align::Middle, ink);
        if let Some(holding) = scene.holdings.at(node).next() {
            draw_card(&mut sheet.list, model, scene, layout, holding, x);
        }
        let half = layout.card_width / 2.0;
        sheet.spots.push(Spot::rect(
            Point::new(x - half, layout.discs.top - 0.3 * layout.unit),
            Point::new(x + half, layout.cards.bottom),
            words::node(model, scene, view),
            Selection::Node(node.clone()),
        ));
    }
}

/// Returns the wordings of a node's fault, if it has one that affects requests.
fn trouble(model: &Model, view: &NodeView, faults: &[Fault]) -> Option<Vec<&'static str>> {
    let is_cut_off = |fault: &Fault| {
        let Fault::Partition { groups, .. } = fault else { return false };
        groups.iter().rev().max_by_key(|group| group.len()).is_some_and(|largest| !largest.contains(&view.node))
    };
    match view.process {
        _ if model.failure(&view.node).is_some() => Some(vec![model.absence(&view.node)]),
        ProcessState::Crashed if has_lost_disk(model, &view.node) => Some(vec!["crashed, disk lost", "disk lost"]),
        ProcessState::Crashed => Some(vec!["crashed"]),
        ProcessState::Stopped => Some(vec!["stopped"]),
        ProcessState::Running if faults.iter().any(is_cut_off) => Some(vec!["partitioned", "cut off"]),
        ProcessState::Running => model.host_faults(&view.node).next().map(|fault| vec![fault.title()]),
    }
}

/// Returns true if the node's last crash destroyed its disk.
fn has_lost_disk(model: &Model, crashed: &NodeId) -> bool {
    let steps = &model.record.steps;
    let past = steps[..steps.partition_point(|step| step.at <= model.playback.now)].iter().rev();
    let last = past.take(ACTIONS_MAX).find_map(|step| match &step.action {
        Action::Crash { node, disk } if node == crashed => Some(*disk == CrashEffect::Lost),
        Action::Restart { node } if node == crashed => Some(false),
        _ => None,
    });
    last.unwrap_or(false)
}

/// Returns the wordings of a node's role for the key, with their weight and colour.
fn role(model: &Model, scene: &Scene<'_>, node: &NodeId) -> (Vec<&'static str>, u16, Token) {
    if scene.coordinator() == Some(node) && model.focus.shows(&CLIENTS) {
        (vec!["replica, coordinator", "coordinator", "coord."], 600, Token::Ink)
    } else if scene.holdings.is_replica(node) {
        (vec!["replica"], 400, Token::Ink2)
    } else if scene.is_fallback_in_use(node) {
        (vec!["fallback node", "fallback"], 600, Token::Ink)
    } else if scene.key.is_some() {
        (vec!["not a replica", "other"], 400, Token::Ink3)
    } else {
        (Vec::new(), 400, Token::Ink3)
    }
}

fn draw_selection(list: &mut DrawList, model: &Model, node: &NodeId, at: Point, radius: f64) {
    if matches!(&model.selection, Selection::Node(selected) if selected == node) || model.marked.contains(node) {
        list.push(Shape::Disc(at, radius), Style::stroke(Token::Ink, (radius / 9.0).max(1.5)));
    }
}

fn draw_card(
    list: &mut DrawList,
    model: &Model,
    scene: &Scene<'_>,
    layout: &Layout<'_>,
    holding: &Holding<'_>,
    x: f64,
) {
    let (from, to) = layout.cards.corners(x, layout.card_width);
    let card = Shape::Rounded(from, to, 0.45 * layout.unit);
    let freshness = holding.freshness;
    let (outline, tint, ink) = match freshness {
        _ if holding.hint_for.is_some() => (Style::stroke(Token::HintLine, 2.0), Some(Token::Hint), Token::OnSegment),
        Freshness::Newest => (Style::stroke(Token::Ink, 2.0), Some(Token::Node2), Token::OnSegment),
        _ if freshness.is_behind() => (Style::stroke(Token::Lost, 2.0).dashed(&[6.0, 4.0]), None, Token::Lost),
        _ => (Style::stroke(Token::Faint, 1.5), None, Token::Ink3),
    };
    list.push(card.clone(), Style::fill(Token::Stage));
    if let Some(tint) = tint {
        list.push(card.clone(), Style::fill(tint).opacity(if tint == Token::Hint { 0.22 } else { 0.13 }));
    }
    list.push(card, outline);
    let owners: Vec<_> = scene.holdings.at(holding.node).filter_map(|other| other.hint_for).collect();
    let lacks_replicas = scene.holdings.replicas.iter().any(|held| model.failure(held.node).is_some());
    let wordings = match freshness {
        _ if holding.hint_for.is_some() => ["hint for", "for"].map(|text| format!("{text} {}", format::list(&owners))),
        _ if !scene.holdings.is_replica(holding.node) => ["left over", "extra"].map(String::from),
        Freshness::Newest if scene.repaired.contains(&holding.node) => ["just repaired", "repaired"].map(String::from),
        Freshness::Newest if lacks_replicas => ["newest seen", "seen"].map(String::from),
        Freshness::LacksSibling | Freshness::LacksPart => [freshness.label(), "partial"].map(String::from),
        _ => [freshness.label(); 2].map(String::from),
    };
    let width = layout.card_width - 0.3 * layout.unit;
    let size =
        if text_width(&holding.value(), layout.large_font, 700) > width { layout.font } else { layout.large_font };
    let value_ink = if tint.is_some() { Token::OnSegment } else { Token::Ink2 };
    list.label(layout.cards.at(x, 0.33), fit(&holding.value(), size, 700, width), size, 700, Align::Middle, value_ink);
    let state = best_fit(&wordings, layout.font, 400, width);
    list.label(layout.cards.at(x, 0.74), state, layout.font, 400, Align::Middle, ink);
}

/// Draws the nodes that have no column, as large as the strip allows.
pub(super) fn draw_strip(sheet: &mut Sheet, model: &Model, scene: &Scene<'_>, layout: &Layout<'_>) {
    if layout.rest.is_empty() {
        return;
    }
    let (count, caption_width) = (layout.rest.len(), 6.0 * layout.font);
    let (width, height) = ((layout.right - layout.left - caption_width).max(1.0), layout.strip.height());
    let cell_for =
        |lines: usize| (height / lines as f64).min(width / count.div_ceil(lines) as f64).min(2.6 * layout.unit);
    let lines = (1..=count.min(32)).rev().max_by(|a, b| cell_for(*a).total_cmp(&cell_for(*b))).unwrap_or(1);
    let (cell, per_line) = (cell_for(lines), count.div_ceil(lines));
    let left = layout.center() - (per_line as f64 * cell - caption_width) / 2.0;
    let top = layout.strip.middle() - lines as f64 * cell / 2.0;
    let caption = fit(&format!("{count} more"), layout.font, 400, caption_width - 6.0);
    sheet.list.label(layout.strip.at(left - 6.0, 0.5), caption, layout.font, 400, Align::End, Token::Ink3);
    for (index, view) in layout.rest.iter().enumerate() {
        let from = Point::new(left + (index % per_line) as f64 * cell, top + (index / per_line) as f64 * cell);
        let to = Point::new(from.x + cell, from.y + cell);
        let (at, radius) = (from.towards(to, 0.5), 0.4 * cell);
        let letters = format::badge(view.node.as_str()).chars().count();
        if radius >= NAMED_RADIUS_MIN * if letters > 2 { 1.35 } else { 1.0 } {
            node_badge::draw(&mut sheet.list, model, &view.node, at, radius);
        } else if view.process == ProcessState::Running {
            sheet.list.push(Shape::Disc(at, radius), Style::fill(node_badge::colour(model, &view.node)));
        } else {
            sheet.list.push(Shape::Cross(at, 1.6 * radius), Style::stroke(Token::Lost, 1.5));
        }
        draw_selection(&mut sheet.list, model, &view.node, at, radius + 2.5);
        sheet.spots.push(Spot::rect(from, to, words::node(model, scene, view), Selection::Node(view.node.clone())));
    }
}
