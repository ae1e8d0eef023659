//! The appearance of a node: its status, its role in the selection, and a caption. It is computed from the model,
//! drawn by `nodes`, and read out by screen readers.

use quorate_core::hash::SLICES;
use quorate_core::id::NodeId;
use quorate_core::view::{NodeView, StrongView, VersionView};

use super::rebalancing;
use crate::model::faults;
use crate::model::faults::HostFault;
use crate::model::node_status::is_reporting;
use crate::model::parts;
use crate::model::ttl::TtlState;
use crate::model::{Model, NodeStatus};
use crate::text::format;
use crate::views::cluster::status;

/// The caption of the Raft leader.
const LEADER: &str = "Raft leader";

/// The appearance of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Face {
    /// Its name and status, in words.
    status: String,
    /// The node.
    pub(crate) node: NodeId,
    /// True if it owns the selected key.
    pub(crate) is_replica: bool,
    /// True if it is the Raft leader.
    pub(crate) is_leader: bool,
    /// The number of hints that it stores for unreachable owners.
    pub(crate) hints: u64,
    /// True if it is marked for the next fault.
    pub(crate) is_marked: bool,
    /// The caption's first line, which may be empty.
    pub(crate) title: String,
    /// The caption's second line.
    pub(crate) detail: String,
}

impl Face {
    /// Returns a text alternative for screen readers.
    #[must_use]
    pub(crate) fn description(&self) -> String {
        let parts = [
            (!self.title.is_empty()).then(|| format!(". {}", self.title)),
            (!self.detail.is_empty()).then(|| format!(", {}", self.detail)),
            (self.is_leader && !self.title.ends_with(LEADER)).then(|| format!(". {LEADER}")),
            (self.hints > 0).then(|| format!(". Holds {}", format::count(self.hints, "hint"))),
            self.is_marked.then(|| ". Marked".into()),
        ];
        parts.into_iter().flatten().fold(self.status.clone(), |text, part| text + &part)
    }
}

/// Returns the faces of all nodes, in order.
#[must_use]
#[cfg(test)]
pub(crate) fn faces(model: &Model) -> Vec<Face> {
    model.view.nodes.iter().map(|node| face_of(model, node)).collect()
}

/// Returns the face of a node.
#[must_use]
pub(crate) fn face_of(model: &Model, node: &NodeView) -> Face {
    let key = model.watched_key_at(&node.node);
    let ((standing, mut suspecting), name) = (model.standing(node), &node.node);
    suspecting.retain(|other| model.is_real || model.remote_region(other, name).is_none());
    let ailment = model.host_faults(name).next();
    let place = key.and_then(|key| key.primaries.iter().position(|owner| owner == name));
    let replica = place.map_or_else(String::new, |place| format!("replica {}", place + 1));
    let by = if suspecting.len() > 3 { format!("{} others", suspecting.len()) } else { format::list(&suspecting) };
    let is_paused = ailment == Some(HostFault::Paused);
    let remote = model.region_of(name).filter(|_| model.ring_of(name).is_none() && suspecting.is_empty());
    let (title, detail) = match standing {
        _ if model.failure(name).is_some() => (format::sentence(model.absence(name)), replica),
        NodeStatus::Crashed => ("Crashed".into(), replica),
        NodeStatus::Stopped if faults::has_left(&model.view, node) => ("Left".into(), "the cluster".into()),
        NodeStatus::Stopped => ("Stopped".into(), "gracefully".into()),
        NodeStatus::NotReady if !is_reporting(node) => ("Not reporting".into(), String::new()),
        NodeStatus::NotReady => ("Not ready".into(), String::new()),
        NodeStatus::Leaving => ("Leaving".into(), "handing over its data".into()),
        NodeStatus::Dead if !is_reporting(node) => ("Declared dead".into(), format!("by {by}")),
        // In a partition, the values of both sides are the point.
        NodeStatus::Dead if place.is_some() => (role(model, name, replica).0, "declared dead".into()),
        NodeStatus::Dead => ("Declared dead".into(), format!("by {by}, but running")),
        NodeStatus::Suspected if is_paused => ("Suspected".into(), format!("by {by} · paused")),
        NodeStatus::Alive if is_paused => ("Paused".into(), replica),
        NodeStatus::Alive if let Some(region) = remote => (format!("In {}", region.view.name), String::new()),
        NodeStatus::Alive if key.is_some() => role(model, name, replica),
        NodeStatus::Alive if suspecting.is_empty() => changing(model, node, ailment),
        NodeStatus::Alive | NodeStatus::Suspected => ("Suspected".into(), format!("by {by}")),
    };
    let is_leader = model.view.strong.as_ref().and_then(StrongView::leader).is_some_and(|leader| leader.node == *name);
    let title = if is_leader && title.is_empty() { LEADER.into() } else { title };
    // If the badge abbreviates the name, the title spells it out.
    let title = match (format::badge(name.as_str()) == name.as_str(), title.is_empty()) {
        (true, _) => title,
        (false, true) => name.to_string(),
        (false, false) => format!("{name}: {title}"),
    };
    let (is_replica, hints, is_marked) = (place.is_some(), node.hints.values().sum(), model.marked.contains(name));
    Face { status: status(model, name), node: name.clone(), is_replica, is_leader, hints, is_marked, title, detail }
}

/// Returns the caption of an unsuspected node while no key is selected: its rebalancing progress or a host fault.
fn changing(model: &Model, node: &NodeView, ailment: Option<HostFault>) -> (String, String) {
    // During bootstrap every node is syncing, and the captions would flicker.
    let taken = rebalancing::taken(&model.view, node).filter(|_| !model.playback.settling);
    match (taken, ailment) {
        (Some(slices), _) => ("Syncing".into(), format!("{slices} of {SLICES} slices")),
        (None, Some(ailment)) => (format::sentence(ailment.title()), ailment.extent()),
        (None, None) => (String::new(), String::new()),
    }
}

/// Returns the caption for a live node's role in the selected key and operation.
fn role(model: &Model, name: &NodeId, replica: String) -> (String, String) {
    let operation = model.selected_operation();
    let holding = model.watched_key().and_then(|key| key.replicas.iter().find(|replica| replica.node == *name));
    let coordinates = operation.is_some_and(|operation| operation.coordinator.as_ref() == Some(name));
    let vote = operation.and_then(|operation| {
        let vote = operation.votes.iter().rev().find(|vote| vote.node == *name)?;
        Some(format!("+{}", format::duration(vote.at.since(operation.started_at))))
    });
    let title = match holding {
        _ if coordinates => "Coordinator".into(),
        _ if !replica.is_empty() => holds(model, holding.map_or(&[], |holding| &holding.versions)),
        Some(_) => "Extra replica".into(),
        None => String::new(),
    };
    let detail = [replica, vote.unwrap_or_default()].into_iter().filter(|part| !part.is_empty());
    (title, detail.collect::<Vec<_>>().join(" · "))
}

fn holds(model: &Model, versions: &[VersionView]) -> String {
    let has_expired = |version: &VersionView| {
        TtlState::of(version, model.wall_ms(model.playback.now)).is_some_and(TtlState::has_expired)
    };
    match &parts::siblings(versions, 16)[..] {
        [] => "Has nothing".into(),
        [one] if one == "expired" && versions[0].value.is_none() => "Expired: dropped".into(),
        [one] if versions.iter().any(has_expired) => format!("Expired: {one}"),
        [one] if one == "deleted" && !matches!(versions, [only] if only.value.is_some()) => "Tombstone".into(),
        [one] => format!("Has {one}"),
        several => format!("Has {} siblings", several.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, cart, cluster, key, node};
    use crate::model::Selection;
    use quorate_core::membership::State;
    use quorate_core::view::ProcessState;
    use std::collections::BTreeMap;

    fn captions(fixture: Fixture, selection: Selection) -> BTreeMap<String, String> {
        let mut model = crate::fixture::model(fixture);
        (model.key, model.selection) = (Some(cart()), selection);
        let faces = faces(&model).into_iter();
        faces.map(|face| (face.node.to_string(), format!("{} / {}", face.title, face.detail))).collect()
    }

    #[test]
    fn a_healthy_cluster_has_no_captions() {
        assert_eq!(Vec::from_iter(captions(cluster(5), Selection::Nothing).into_values()), [" / "; 5]);
    }

    #[test]
    fn a_selected_operation_shows_roles_and_response_times() {
        let captions = captions(cluster(5).put(7, None), Selection::Operation(7));
        assert_eq!(captions["A"], "Coordinator / replica 1 · +3.9 ms");
        assert_eq!(captions["C"], "Has milk, eggs / replica 2 · +12.4 ms");
        assert_eq!(captions["D"], "Has nothing / replica 3");
        assert_eq!(captions["E"], " / ");
    }

    #[test]
    fn failures_take_priority_in_captions() {
        let fixture = cluster(5).down("D", ProcessState::Crashed).down("E", ProcessState::Stopped);
        let captions = captions(fixture.believed(&["A", "C"], "B", State::Suspect), Selection::Key(key("cart")));
        assert_eq!(captions["B"], "Suspected / by A and C");
        assert_eq!(captions["D"], "Crashed / replica 3");
        assert_eq!(captions["E"], "Stopped / gracefully");
    }

    #[test]
    fn captions_show_host_faults_and_sync_progress() {
        let fixture = cluster(5)
            .with_host_fault("A", |machine| machine.paused = true)
            .with_host_fault("B", |machine| machine.clock_ahead_ms = 300)
            .handing_over("E", 12);
        let captions = captions(fixture, Selection::Nothing);
        assert_eq!(captions["A"], "Paused / ");
        assert_eq!(captions["B"], "Clock ahead / by 300 ms");
        assert_eq!(captions["E"], "Syncing / 12 of 64 slices");
    }

    #[test]
    fn the_description_matches_the_drawing() {
        let mut model = crate::fixture::model(cluster(5).believed(&["A", "C", "D"], "B", State::Suspect));
        model.toggle_mark(&node("B"));
        let descriptions = [0, 1].map(|index| face_of(&model, &model.view.nodes[index]).description());
        assert_eq!(descriptions, ["Node A, alive", "Node B, suspected by most. Suspected, by A, C and D. Marked"]);
    }
}
