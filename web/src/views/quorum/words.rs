//! The scene in words: the summary lines, the descriptions of spots, and the text alternative.

use quorate_core::event::OperationKind;
use quorate_core::time::Time;
use quorate_core::view::{NodeView, OperationView, ProcessState};

use super::holdings::{Freshness, Holding, values};
use super::messages::{Delivery, Request};
use super::scene::{Response, Scene};
use super::sets::{Progress, QuorumSet};
use crate::model::Model;
use crate::text::format;

/// What to do while no key is watched, and a shorter wording.
pub(super) const NO_KEY: [&str; 2] =
    ["Select, read or write a key to see its replicas and quorums.", "Select a key to see its replicas."];

/// Returns the text alternative.
pub(super) fn all(model: &Model, scene: &Scene<'_>) -> Vec<String> {
    let Some(title) = scene.title() else { return vec![NO_KEY[0].into()] };
    let ([freshness, _], [rule, ..]) = (freshness(model, scene), rule(model, scene));
    let mut lines = vec![format!("{title}: {freshness}."), format!("{rule}.")];
    let holders = model.view.nodes.iter().filter(|view| scene.holdings.at(&view.node).next().is_some());
    lines.extend(holders.map(|view| node(model, scene, view)));
    lines.extend(scene.operations.iter().rev().map(|last| operation(model, last)));
    lines.extend(scene.sets().map(set));
    lines.extend(scene.requests.iter().rev().map(|request| message(request, scene.now)));
    lines
}

/// Counts the replicas that are up to date, those that are down, and the hints. The second wording is shorter.
pub(super) fn freshness(model: &Model, scene: &Scene<'_>) -> [String; 2] {
    let holdings = &scene.holdings;
    let replicas = format::count(holdings.replicas.len(), "replica");
    if holdings.newest.is_empty() {
        let known = holdings.replicas.iter().filter(|held| !model.is_real || model.reports(held.node)).count();
        let part = if known < holdings.replicas.len() { format!("{known} of ") } else { String::new() };
        return [format!("no value found on {part}its {replicas}"), "no value found".into()];
    }
    let fresh = holdings.replicas_that(|freshness| matches!(freshness, Freshness::Newest | Freshness::Empty)).len();
    let lacks_replicas = holdings.replicas.iter().any(|held| model.failure(held.node).is_some());
    let short = format!("{fresh} of {replicas} {}", if lacks_replicas { "with the newest seen" } else { "up to date" });
    let (down, hints) =
        (holdings.replicas.iter().filter(|held| !model.reports(held.node)).count(), holdings.hints().count());
    let state = if model.is_real { "unknown" } else { "down" };
    let down = if down > 0 { format!(", {down} of the {} {state}", holdings.replicas.len()) } else { String::new() };
    let hints = if hints > 0 { format!(", {}", format::count(hints, "hint")) } else { String::new() };
    [format!("{short}{down}{hints}"), short]
}

/// Compares R + W with N, and states what that meant for the last sets. Each wording is shorter than the one before.
pub(super) fn rule(model: &Model, scene: &Scene<'_>) -> [String; 3] {
    let (n, r, w) = scene.quorums(model);
    let sign = if r + w > n { ">" } else { "≤" };
    let (outcome, short) = match scene.overlap() {
        Some(nodes) if nodes.is_empty() && r + w > n => ("yet the sets do not overlap".into(), "yet no overlap".into()),
        Some(nodes) if nodes.is_empty() => ("these sets do not overlap".into(), "no overlap".into()),
        Some(nodes) => (format!("the sets overlap at {}", format::list(&nodes)), "they overlap".to_owned()),
        None if r + w > n => ("strict quorums always overlap".into(), "strict quorums overlap".into()),
        None => ("a read can miss a write".into(), "reads can be stale".into()),
    };
    let numbers = format!("R + W {sign} N ({r} + {w} {sign} {n})");
    [format!("{numbers}: {outcome}"), format!("{numbers}: {short}"), format!("R + W {sign} N: {short}")]
}

pub(super) fn node(model: &Model, scene: &Scene<'_>, view: &NodeView) -> String {
    let name = &view.node;
    let state =
        if view.process == ProcessState::Running { String::new() } else { format!(" ({})", model.absence(name)) };
    let describe = |holding: &Holding<'_>| match (holding.hint_for, holding.versions) {
        (Some(owner), _) => format!("hint for {owner}: {}", values(holding.versions)),
        (None, []) => format!("replica, {}", holding.freshness.label()),
        (None, _) if !scene.holdings.is_replica(name) => {
            format!("not a replica, still holds {}", values(holding.versions))
        }
        (None, _) => format!("replica, holds {} ({})", values(holding.versions), holding.freshness.label()),
    };
    let held: Vec<_> = scene.holdings.at(name).map(describe).collect();
    match (scene.key, held.is_empty()) {
        (None, _) => format!("Node {name}{state}."),
        (Some(_), true) => format!("Node {name}{state}: not a replica."),
        (Some(_), false) => format!("Node {name}{state}: {}.", held.join("; ")),
    }
}

/// Describes a request: `Alice writes milk`.
pub(super) fn request(operation: &OperationView) -> String {
    let client = format::sentence(&operation.client);
    match (operation.operation, &operation.value) {
        (OperationKind::Get, _) => format!("{client} reads"),
        (OperationKind::Delete, _) => format!("{client} deletes"),
        (_, Some(change)) if operation.is_change => format!("{client}: {}", format::short(change, 40)),
        (OperationKind::Put, Some(value)) => format!("{client} writes {}", format::short(value, 40)),
        (OperationKind::Put, None) => format!("{client} writes"),
    }
}

pub(super) fn operation(model: &Model, operation: &OperationView) -> String {
    let [response, _] = Response::of(model, operation).labels();
    format!("{} via {}: {response}", request(operation), operation.node)
}

pub(super) fn set(set: &QuorumSet<'_>) -> String {
    let (name, letter) = set.names();
    let progress = match set.progress {
        Progress::Waiting => "still waiting",
        Progress::Met if (1..set.needed).contains(&set.members.len()) => "ended short of its quorum",
        Progress::Met => "quorum met",
        Progress::Failed => "failed",
    };
    format!("{name} set: {} ({letter} = {}, {progress}).", format::list(&set.members), set.needed)
}

pub(super) fn message(request: &Request<'_>, now: Time) -> String {
    let delivery = match request.delivery(now) {
        Delivery::InFlight => "in flight",
        Delivery::Lost(_) => "lost",
        Delivery::Delivered => "delivered",
        Delivery::Responded => "answered",
    };
    format!("{} from {} to {}: {delivery}.", format::sentence(request.purpose.names()[0]), request.from, request.to)
}
