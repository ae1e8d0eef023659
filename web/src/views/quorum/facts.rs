//! The facts about a key that a demo's sentences can quote and check.

use quorate_core::id::NodeId;

use super::holdings::{Freshness, values};
use super::messages::{Delivery, Purpose};
use super::scene::{Response, Scene};
use crate::model::Model;
use crate::text::format;
use crate::views::common::drawing::Facts;

pub(super) fn of(model: &Model) -> Facts {
    let (scene, mut facts) = (Scene::of(model, model.playback.now), Facts::default());
    let holdings = &scene.holdings;
    let (n, r, w) = scene.quorums(model);
    for (name, number) in [("n", n), ("r", r), ("w", w)] {
        facts.set(name, number);
    }
    facts.set("newest", values(holdings.newest));
    let hints: Vec<_> = holdings.hints().map(|(node, owner)| format!("{node} for {owner}")).collect();
    facts.set("hints", format::list(&hints));
    let receivers = |purposes: &[Purpose], has_arrived: bool| {
        let requests = scene.requests.iter().filter(|request| purposes.contains(&request.purpose));
        let requests = requests.filter(|request| match request.delivery(scene.now) {
            Delivery::InFlight => !has_arrived,
            Delivery::Delivered | Delivery::Responded => has_arrived,
            Delivery::Lost(_) => false,
        });
        requests.map(|request| request.to).collect()
    };
    let lists: [(&str, Vec<&NodeId>); 10] = [
        ("replicas", holdings.replicas_that(|_| true)),
        ("fresh", holdings.replicas_that(|freshness| freshness == Freshness::Newest)),
        ("stale", holdings.replicas_that(Freshness::is_behind)),
        ("down", model.view.nodes.iter().map(|view| &view.node).filter(|node| !model.runs(node)).collect()),
        ("coordinator", scene.coordinator().into_iter().collect()),
        ("overlap", scene.overlap().unwrap_or_default()),
        ("in_flight", receivers(&[Purpose::Write, Purpose::Hint], false)),
        ("asked", receivers(&[Purpose::Read], true)),
        ("handed_off", receivers(&[Purpose::Handoff], true)),
        ("repaired", scene.repaired.clone()),
    ];
    for (name, mut nodes) in lists {
        nodes.sort();
        nodes.dedup();
        facts.set(name, format::list(&nodes));
    }
    for (name, set) in [("write", &scene.write), ("read", &scene.read)] {
        facts.set(format!("{name}_set"), format::list(set.as_ref().map_or(&[][..], |set| &set.members)));
        let response = match set.as_ref().map(|set| Response::of(model, set.operation)) {
            None => "none".into(),
            Some(Response::Waiting) => "waiting".into(),
            Some(Response::Ok) => "ok".into(),
            Some(Response::Failed(_)) => "failed".into(),
            Some(Response::Value(value) | Response::Stale(value)) => value,
        };
        facts.set(name, response);
    }
    facts
}
