//! The column of each node: its place, its role and the value that it holds.

use quorate_core::id::NodeId;
use quorate_core::view::{NodeView, ProcessState, VersionView};
use quorate_sim::{Action, CrashEffect, SyncedState};

use super::holdings::{Freshness, Holding, values};
use super::layout::Layout;
use super::scene::Scene;
use super::{CLIENTS, DISKS, words};
use crate::model::faults::{self, Fault};
use crate::model::{Model, Selection, parts};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::text_box::{best_fit, fit, text_width};
use crate::text::format;
use crate::views::cluster::{Cluster, Node, Route};
use crate::views::common::sheet::Spot;
use crate::views::common::tint;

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
            match model.pacing.synced.iter().find(|disk| disk.node == *node && model.focus.shows(&DISKS)) {
                Some(disk) => draw_memory_and_disk(cluster, layout, holding, disk, card),
                None => draw_card(cluster, scene, layout, holding, x),
            }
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
        ProcessState::Stopped if faults::has_left(&model.view, view) => None,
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

fn fill(list: &mut DrawList, model: &Model, versions: &[VersionView], card: Area, layout: &Layout<'_>) {
    if versions.iter().any(|version| version.value.is_some()) {
        tint::fill(list, model, &parts::siblings(versions, usize::MAX), card, 0.45 * layout.unit);
    }
}

/// Draws a box for what a node has in memory, and one for what it has synced.
fn draw_memory_and_disk(
    cluster: &mut Cluster<'_>,
    layout: &Layout<'_>,
    holding: &Holding<'_>,
    disk: &SyncedState,
    card: Area,
) {
    let (model, node) = (cluster.model, holding.node);
    let in_memory = if model.runs(node) { holding.versions } else { &[] };
    let (upper, lower) = card.split_rows(0.5, 3.0);
    for (place, versions, area, dash) in
        [("memory", in_memory, upper, &[4.0, 3.0][..]), ("disk", &disk.versions, lower, &[])]
    {
        let list = &mut cluster.sheet.list;
        fill(list, model, versions, area, layout);
        list.push(area.rounded(0.45 * layout.unit), Style::stroke(Token::Ink2, 1.5).dashed(dash));
        let text = format!("{place}: {}", values(versions));
        let label = fit(&text, layout.font, 600, area.width - 4.0);
        list.label(area.center(), label, layout.font, 600, Align::Middle, Token::OnSegment);
        cluster.sheet.words.push(format!("{node}’s {text}."));
    }
}

fn draw_card(cluster: &mut Cluster<'_>, scene: &Scene<'_>, layout: &Layout<'_>, holding: &Holding<'_>, x: f64) {
    let (model, list) = (cluster.model, &mut cluster.sheet.list);
    let card = layout.cards.column(x, layout.card_width).rounded(0.45 * layout.unit);
    let freshness = holding.freshness;
    let (outline, ink) = match freshness {
        _ if holding.hint_for.is_some() => (Style::stroke(Token::Ink, 2.0).dashed(&[1.5, 4.0]), Token::OnSegment),
        Freshness::Newest => (Style::stroke(Token::Ink, 2.0), Token::OnSegment),
        _ if freshness.is_behind() => (Style::stroke(Token::Lost, 2.0).dashed(&[6.0, 4.0]), Token::OnSegment),
        _ => (Style::stroke(Token::Faint, 1.5), Token::Ink3),
    };
    list.push(card.clone(), Style::fill(Token::Stage));
    fill(list, model, holding.versions, layout.cards.column(x, layout.card_width), layout);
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
    list.label(
        layout.cards.at(x, 0.33),
        fit(&values(holding.versions), size, 700, width),
        size,
        700,
        Align::Middle,
        Token::OnSegment,
    );
    let state = best_fit(&wordings, layout.font, 400, width);
    list.label(layout.cards.at(x, 0.74), state, layout.font, 400, Align::Middle, ink);
}
