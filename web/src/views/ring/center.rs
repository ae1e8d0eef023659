//! The headline in the middle of the ring: what moved, where the selected key is stored, or what the ring holds.

use std::collections::BTreeSet;

use quorate_core::id::NodeId;
use quorate_core::view::RingView;

use super::layers::{KEYS, NODES, TOKENS, WALK};
use super::layout::Layout;
use super::ownership::Change;
use crate::model::Model;
use crate::render::labels::{Labels, Line};
use crate::text::format;

/// Writes the headline, in large type if there is space.
pub(super) fn draw(labels: &mut Labels, model: &Model, layout: &Layout, change: Option<&Change<'_>>) {
    let Some((title, details)) = headline(model, change) else { return };
    let largest = (layout.inner * if model.focus.shows(&NODES) { 0.13 } else { 0.19 }).max(layout.font);
    let _ = [largest, largest.midpoint(layout.font), layout.font].into_iter().any(|size| {
        let width = layout.track() * 1.9;
        let details = details.iter().map(|detail| Line::detail(detail, layout.font).within(width));
        let lines: Vec<_> = [Line::title(&title, size.round()).within(width)].into_iter().chain(details).collect();
        labels.write_at(layout.center, &lines)
    });
}

fn headline(model: &Model, change: Option<&Change<'_>>) -> Option<(String, Vec<String>)> {
    let (ring, keys) = (&model.view.ring, model.distribution.keys.len());
    // A key's walk and faulty links need the space more.
    let is_free = model.watched_key().is_none() && model.view.links.is_empty();
    if let Some(change) = change.filter(|change| change.before.n != ring.n && is_free) {
        return Some((format!("N {} → {}", change.before.n, ring.n), vec![replica_change(model, change)]));
    }
    if let Some(change) = change.filter(|_| keys > 0 && is_free) {
        let what = if ring.n > 1 { "first replicas moved" } else { "keys moved" };
        let details = [Some(what.to_owned()), direction(change)];
        return Some((format!("{} of {keys}", change.moved), details.into_iter().flatten().collect()));
    }
    if model.focus.shows(&NODES) {
        return None;
    }
    if let Some(key) = model.watched_key().filter(|_| model.focus.shows(&WALK)) {
        let names: Vec<_> = key.primaries.iter().map(|node| format::badge(node.as_str())).collect();
        let verb = if names.len() == 1 { "stores" } else { "store" };
        return Some((names.join(", "), vec![format!("{verb} {}", key.key)]));
    }
    if model.focus.shows(&TOKENS) {
        let owners = format!("of {}", format::count(ring.owners.len(), "node"));
        return Some((format::count(ring.tokens.len(), "token"), vec![owners]));
    }
    let details = vec!["at their hashes,".into(), "0 to 4.3 billion".into()];
    model.focus.shows(&KEYS).then(|| (format::count(keys, "key"), details))
}

/// Describes the replicas that a change of N adds or drops.
pub(super) fn replica_change(model: &Model, change: &Change<'_>) -> String {
    let replicas = |ring: &RingView| usize::from(ring.n).min(ring.owners.len()) * model.distribution.keys.len();
    let (before, after) = (replicas(change.before), replicas(&model.view.ring));
    let verb = match (model.view.handover.is_some(), after >= before) {
        (true, true) => "to copy",
        (true, false) => "to drop",
        (false, true) => "added",
        (false, false) => "dropped",
    };
    format!("{} {verb}", format::count(after.abs_diff(before), "replica"))
}

/// Names the node that all keys moved from or to, if there is one.
fn direction(change: &Change<'_>) -> Option<String> {
    let only = |nodes: &BTreeSet<&NodeId>| nodes.first().filter(|_| nodes.len() == 1).map(ToString::to_string);
    match (only(&change.sources), only(&change.targets)) {
        (Some(source), Some(target)) => Some(format!("from {source} to {target}")),
        (None, Some(target)) => Some(format!("all to {target}")),
        (Some(source), None) => Some(format!("all from {source}")),
        (None, None) => None,
    }
}
