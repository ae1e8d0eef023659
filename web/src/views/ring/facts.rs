//! The content of the ring in words: the facts that demos quote, and the text alternative.

use quorate_core::time::Time;
use quorate_core::view::OutcomeView;

use super::center::replica_change;
use super::layers::MODULO;
use super::layout::LABELLED_NODES_MAX;
use super::ownership::{Change, Shares, modulo_owner, percent};
use super::walk::Walk;
use crate::model::regions::{RegionLink, is_crossing};
use crate::model::{Model, parts};
use crate::text::format;
use crate::views::common::drawing::Facts;

/// Computes the facts. Shares are whole percentages.
pub(super) fn of(model: &Model) -> Facts {
    let (ring, keys) = (&model.view.ring, model.distribution.keys.len());
    let (mut facts, shares) = (Facts::default(), Shares::of(ring));
    let whole = |share: f64| (share * 100.0).round();
    facts.set("nodes", ring.owners.len());
    facts.set("tokens", ring.tokens.len());
    facts.set("keys", keys);
    for (name, extreme) in [("largest", shares.largest()), ("smallest", shares.smallest())] {
        if let Some((node, share)) = extreme {
            facts.set(name, node);
            facts.set(format!("{name}_share"), whole(share));
        }
    }
    if let Some(key) = model.watched_key() {
        facts.set("replicas", format::list(&key.primaries));
        facts.set("holders", format::list(&Vec::from_iter(key.replicas.iter().map(|replica| &replica.node))));
        if let Some(walk) = Walk::of(ring, key) {
            facts.set("skipped", walk.skipped());
        }
    }
    if let Some(change) = Change::of(model) {
        for (name, moved) in [("moved", change.moved), ("modulo_moved", change.moved_by_modulo)] {
            facts.set(name, moved);
            facts.set(format!("{name}_share"), whole(moved as f64 / keys.max(1) as f64));
        }
        facts.set("moved_from", format::list(&Vec::from_iter(change.sources)));
        facts.set("moved_to", format::list(&Vec::from_iter(change.targets)));
    }
    if !model.regions().is_empty() {
        add_regions(model, &mut facts);
    }
    facts
}

fn add_regions(model: &Model, facts: &mut Facts) {
    let regions = || model.regions().iter().map(|region| &region.view);
    facts.set("regions", format::list(&Vec::from_iter(regions().map(|region| &region.name))));
    facts.set("pending", regions().map(|region| region.pending_keys).sum::<u64>());
    facts.set("lag_s", regions().map(|region| region.lag.as_secs()).max().unwrap_or(0));
    facts.set("link", if RegionLink::all(model).any(|link| link.is_cut(model)) { "cut" } else { "up" });
    let since = model.focus.step_start.unwrap_or(Time::ZERO);
    let arrows = model.trace.arrows_between(since, model.playback.now);
    facts.set("crossings", arrows.filter(|arrow| is_crossing(model, arrow)).count());
    let outcomes = model.operations.values().filter_map(|request| request.outcome.as_ref());
    facts.set("failed", outcomes.filter(|outcome| matches!(outcome, OutcomeView::Failed { .. })).count());
    let replicas = model.watched_key().into_iter().flat_map(|key| &key.replicas);
    facts.set("siblings", replicas.map(|replica| parts::sibling_count(&replica.versions)).min().unwrap_or(0));
}

/// Describes the drawing: a summary, then a line for each part.
pub(super) fn words(model: &Model) -> Vec<String> {
    let (ring, keys) = (&model.view.ring, &model.distribution.keys);
    let (nodes, change) = (format::count(ring.owners.len(), "node"), Change::of(model));
    if model.focus.shows(&MODULO) {
        let mut words = vec![format!("Hash mod N places {} on {nodes}.", format::count(keys.len(), "key"))];
        words.extend(ring.owners.iter().map(|node| {
            let count = keys.iter().filter(|hash| modulo_owner(ring, **hash) == Some(node)).count();
            format!("{node} gets {}.", format::count(count, "key"))
        }));
        words.extend(change.map(|change| format!("{} of them change their node.", change.moved_by_modulo)));
        return words;
    }
    let stored =
        if model.is_real { String::new() } else { format!(", and {}", format::count(keys.len(), "stored key")) };
    let mut words = vec![format!("A hash ring with {} of {nodes}{stored}.", format::count(ring.tokens.len(), "token"))];
    let region = ring.owners.first().and_then(|owner| model.region_of(owner));
    words.extend(region.map(|region| format!("It is the ring of the region {}.", region.view.name)));
    let shares = Shares::of(ring);
    let listed = if shares.0.len() <= LABELLED_NODES_MAX {
        shares.0
    } else {
        [shares.largest(), shares.smallest()].into_iter().flatten().collect()
    };
    words.extend(listed.into_iter().map(|(node, share)| format!("{node} owns {} of the ring.", percent(share))));
    words.extend(
        model.watched_key().map(|key| format!("The replicas of {} are on {}.", key.key, format::list(&key.primaries))),
    );
    words.extend(change.filter(|_| !keys.is_empty()).map(|change| {
        if change.before.n != ring.n {
            return format!(
                "N has changed from {} to {}: {}.",
                change.before.n,
                ring.n,
                replica_change(model, &change)
            );
        }
        let (moved, modulo) = (format::count(change.moved, "key"), change.moved_by_modulo);
        format!("The last layout change gave {moved} a new first replica. With hash mod N it would be {modulo}.")
    }));
    words
}
