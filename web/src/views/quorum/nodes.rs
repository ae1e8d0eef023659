//! The column of each node: its place, its role and the value that it holds.

use quorate_core::id::NodeId;
use quorate_core::view::{NodeView, ProcessState};
use quorate_sim::{Action, CrashEffect};

use super::holdings::{Freshness, Holding, values};
use super::layout::Layout;
use super::scene::Scene;
use super::{CLIENTS, words};
use crate::model::faults::Fault;
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, Point, Style, Token};
use crate::render::text_box::{best_fit, fit, text_width};
use crate::text::format;
use crate::views::cluster::{Cluster, Node, Route};
use crate::views::common::sheet::Spot;

/// The number of recent actions that are searched for a crash.
const ACTIONS_MAX: usize = 1_000;

pub(super) fn draw_columns(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout<'_>, faults: &[Fault]) {
    let (model, y) = (cluster.model, layout.discs.center().y);
    cluster.route = Route::Row(y, 0.45 * layout.lanes.height);
    for (column, view) in layout.columns.iter().enumerate() {
        let (node, x, description) = (&view.node, layout.x(column), words::node(model, scene, view));
        let card = layout.cards.column(x, layout.card_width);
        let cell = Some(card.union(layout.discs.column(x, 0.0)).inset(-0.3 * layout.unit, -0.3 * layout.unit));
        let disc = Node::new(node, Point::new(x, y), layout.radius);
        cluster.node(Node { cell, description: Some(description.clone()), ..disc });
        cluster.labels.taken.push(card);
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
        cluster.sheet.list.label(layout.roles.at(x, 0.5), text, layout.font, weight, Align::Middle, ink);
        if let Some(holding) = scene.holdings.at(node).next() {
            draw_card(cluster, scene, layout, holding, x);
            cluster.sheet.spots.push(Spot::area(card, description, Selection::Node(node.clone())));
        }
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

fn draw_card(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout<'_>, holding: &Holding<'_>, x: f64) {
    let (model, list) = (cluster.model, &mut cluster.sheet.list);
    let card = layout.cards.column(x, layout.card_width).rounded(0.45 * layout.unit);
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
    let size = if text_width(&values(holding.versions), layout.large_font, 700) > width {
        layout.font
    } else {
        layout.large_font
    };
    let value_ink = if tint.is_some() { Token::OnSegment } else { Token::Ink2 };
    list.label(
        layout.cards.at(x, 0.33),
        fit(&values(holding.versions), size, 700, width),
        size,
        700,
        Align::Middle,
        value_ink,
    );
    let state = best_fit(&wordings, layout.font, 400, width);
    list.label(layout.cards.at(x, 0.74), state, layout.font, 400, Align::Middle, ink);
}
