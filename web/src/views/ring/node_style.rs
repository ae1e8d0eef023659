//! The appearance of a node: its status, its role in the selection, and a caption. It is computed from the model,
//! drawn by `nodes`, and read out by screen readers.

use quorate_core::hash::SLICES;
use quorate_core::id::NodeId;
use quorate_core::view::{NodeView, OperationView, ReplicaView, StrongView, VersionView};

use super::rebalancing;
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
pub struct Face {
    /// Its name and status, in words.
    status: String,
    /// The node.
    pub node: NodeId,
    /// True if it owns the selected key.
    pub is_replica: bool,
    /// True if it is the Raft leader.
    pub is_leader: bool,
    /// The number of hints that it stores for unreachable owners.
    pub hints: u64,
    /// True if it is marked for the next fault.
    pub is_marked: bool,
    /// The caption's first line, which may be empty.
    pub title: String,
    /// The caption's second line.
    pub detail: String,
}

impl Face {
    /// Returns a text alternative for screen readers.
    #[must_use]
    pub fn description(&self) -> String {
        let mut text = self.status.clone();
        if !self.title.is_empty() {
            text.push_str(&format!(". {}", self.title));
        }
        if !self.detail.is_empty() {
            text.push_str(&format!(", {}", self.detail));
        }
        if self.is_leader && !self.title.ends_with(LEADER) {
            text.push_str(&format!(". {LEADER}"));
        }
        if self.hints > 0 {
            text.push_str(&format!(". Holds {}", format::count(self.hints, "hint")));
        }
        if self.is_marked {
            text.push_str(". Marked");
        }
        text
    }
}

/// Returns the faces of all nodes, in order.
#[must_use]
pub fn faces(model: &Model) -> Vec<Face> {
    model.view.nodes.iter().map(|node| face_of(model, node)).collect()
}

/// Returns the face of a node.
#[must_use]
pub fn face_of(model: &Model, node: &NodeView) -> Face {
    let (key, operation) = (model.watched_key(), model.selected_operation());
    let (standing, suspecting) = model.standing(node);
    let name = &node.node;
    let failure = model.failure(name);
    let ailment = model.host_faults(name).next();
    let place = key.and_then(|key| key.primaries.iter().position(|owner| owner == name));
    let holding = key.and_then(|key| key.replicas.iter().find(|replica| replica.node == *name));
    let is_replica = place.is_some();
    let (title, detail) = match standing {
        _ if failure.is_some() => (format::sentence(model.absence(name)), place_words(place)),
        NodeStatus::Crashed => ("Crashed".into(), place_words(place)),
        NodeStatus::Stopped => ("Stopped".into(), "gracefully".into()),
        NodeStatus::NotReady if !is_reporting(node) => ("Not reporting".into(), String::new()),
        NodeStatus::NotReady => ("Not ready".into(), String::new()),
        NodeStatus::Leaving => ("Leaving".into(), "handing over its data".into()),
        NodeStatus::Dead if !is_reporting(node) => ("Declared dead".into(), format!("by {}", some_of(&suspecting))),
        NodeStatus::Dead => ("Declared dead".into(), format!("by {}, but running", some_of(&suspecting))),
        NodeStatus::Suspected if ailment == Some(HostFault::Paused) => {
            ("Suspected".into(), format!("by {} · paused", some_of(&suspecting)))
        }
        NodeStatus::Suspected => ("Suspected".into(), format!("by {}", some_of(&suspecting))),
        NodeStatus::Alive => match (key, operation) {
            _ if ailment == Some(HostFault::Paused) => ("Paused".into(), place_words(place)),
            (None, _) if !suspecting.is_empty() => ("Suspected".into(), format!("by {}", some_of(&suspecting))),
            (None, _) => changing(model, node, ailment),
            (Some(_), operation) => part(name, place, holding.map(|holding| holds(model, holding)), operation),
        },
    };
    let is_leader = model.view.strong.as_ref().and_then(StrongView::leader).is_some_and(|leader| leader.node == *name);
    let title = if is_leader && title.is_empty() { LEADER.into() } else { title };
    // If the badge abbreviates the name, the title spells it out.
    let title = match (format::badge(name.as_str()) == name.as_str(), title.is_empty()) {
        (true, _) => title,
        (false, true) => name.to_string(),
        (false, false) => format!("{name}: {title}"),
    };
    Face {
        status: status(model, name),
        node: name.clone(),
        is_replica,
        is_leader,
        hints: node.hints.values().sum(),
        is_marked: model.marked.contains(name),
        title,
        detail,
    }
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

fn some_of(suspecting: &[NodeId]) -> String {
    if suspecting.len() > 3 {
        return format!("{} others", suspecting.len());
    }
    format::list(suspecting)
}

fn place_words(place: Option<usize>) -> String {
    place.map_or_else(String::new, |place| format!("replica {}", place + 1))
}

/// Returns the caption for a live node's role in the selected key and operation.
fn part(
    name: &NodeId,
    place: Option<usize>,
    holding: Option<String>,
    operation: Option<&OperationView>,
) -> (String, String) {
    let coordinates = operation.is_some_and(|operation| operation.coordinator.as_ref() == Some(name));
    let vote = operation.and_then(|operation| {
        let vote = operation.votes.iter().rev().find(|vote| vote.node == *name)?;
        Some(format!("+{}", format::duration(vote.at.since(operation.started_at))))
    });
    let replica = place_words(place);
    let title = match (coordinates, place, holding) {
        (true, ..) => "Coordinator".into(),
        (false, Some(_), Some(holds)) => holds,
        (false, Some(_), None) => "Has nothing".into(),
        (false, None, Some(_)) => "Extra replica".into(),
        (false, None, None) => String::new(),
    };
    let detail = [replica, vote.unwrap_or_default()].into_iter().filter(|part| !part.is_empty());
    (title, detail.collect::<Vec<_>>().join(" · "))
}

fn holds(model: &Model, replica: &ReplicaView) -> String {
    let has_expired = |version: &VersionView| {
        TtlState::of(version, model.wall_ms(model.playback.now)).is_some_and(TtlState::has_expired)
    };
    match replica.versions.as_slice() {
        [] => "Has nothing".into(),
        versions if versions.len() > 1 || parts::has_parts(versions) => match &parts::siblings(versions, 16)[..] {
            [one] if versions.iter().any(has_expired) => format!("Expired: {one}"),
            [one] if one == "deleted" => "Tombstone".into(),
            [one] => format!("Has {one}"),
            several => format!("Has {} siblings", several.len()),
        },
        [one, ..] if has_expired(one) => {
            format!("Expired: {}", format::short(one.value.as_deref().unwrap_or("dropped"), 16))
        }
        [one, ..] => {
            one.value.as_deref().map_or_else(|| "Tombstone".into(), |value| format!("Has {}", format::short(value, 16)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, cart, cluster, key, node};
    use crate::model::Selection;
    use quorate_core::membership::State;
    use quorate_core::sim::player::Update;
    use quorate_core::view::ProcessState;
    use std::collections::BTreeMap;

    fn captions(fixture: Fixture, selection: Selection) -> BTreeMap<String, String> {
        let mut model = Model::default();
        let mut frame = fixture.frame(vec![]);
        frame.key = Some(cart());
        model.absorb(Update::Frame(frame), 0.0);
        model.selection = selection;
        faces(&model)
            .into_iter()
            .map(|face| (face.node.to_string(), format!("{} / {}", face.title, face.detail)))
            .collect()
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
        let fixture = cluster(5).down("D", ProcessState::Crashed).down("E", ProcessState::Stopped).believed(
            &["A", "C"],
            "B",
            State::Suspect,
        );
        let captions = captions(fixture, Selection::Key(key("cart")));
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
        let descriptions: Vec<_> = faces(&model).iter().map(Face::description).collect();
        assert_eq!(
            descriptions.get(1).map(String::as_str),
            Some("Node B, suspected by most. Suspected, by A, C and D. Marked")
        );
        assert_eq!(descriptions.first().map(String::as_str), Some("Node A, alive"));
    }
}
