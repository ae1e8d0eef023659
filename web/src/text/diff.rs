//! Describes how a node or a key changed, for the inspector's last change. It compares two view states and does not
//! infer intermediate ones.

use std::collections::BTreeSet;

use quorate_core::membership::State;
use quorate_core::view::{KeyView, NodeView, ProcessState, ReplicaView, VersionView};

use crate::text::format;

/// Lists the changes of a node, ignoring when it last saw other members.
#[must_use]
pub(crate) fn node(before: &NodeView, after: &NodeView) -> Vec<String> {
    let mut lines = Vec::new();
    let process = |state| match state {
        ProcessState::Running => "running",
        ProcessState::Crashed => "down",
        ProcessState::Stopped => "stopped",
    };
    if before.process != after.process {
        // The other fields are visible only while the process runs, so their differences are not real changes.
        return vec![format!("process: {} → {}", process(before.process), process(after.process))];
    }
    for (what, before, after) in [
        ("keys", before.keys, after.keys),
        ("layout", before.layout_version, after.layout_version),
        ("incarnation", before.incarnation, after.incarnation),
        ("boots", before.boot, after.boot),
        ("hints", before.hints.values().sum(), after.hints.values().sum()),
    ] {
        if before != after {
            lines.push(format!("{what}: {before} → {after}"));
        }
    }
    for member in &after.members {
        let known = before.members.iter().find(|other| other.node == member.node).map(|other| other.state);
        if known.is_some_and(|state| state != member.state) {
            lines.push(format!("sees {} as {}", member.node, state(member.state)));
        }
    }
    lines
}

const fn state(state: State) -> &'static str {
    match state {
        State::Alive => "alive",
        State::Suspect => "suspect",
        State::Dead => "dead",
        State::Left => "departed",
    }
}

/// Lists the changes of a key: its owners, and the versions that each replica gained or lost.
#[must_use]
pub(crate) fn key(before: &KeyView, after: &KeyView) -> Vec<String> {
    let mut lines = Vec::new();
    if before.primaries != after.primaries {
        lines.push(format!("its owners are {}", format::list(&after.primaries)));
    }
    let nodes: BTreeSet<_> = before.replicas.iter().chain(&after.replicas).map(|replica| &replica.node).collect();
    for node in nodes {
        let held =
            |key: &KeyView| key.replicas.iter().find(|replica| replica.node == *node).map(versions).unwrap_or_default();
        let (had, has) = (held(before), held(after));
        lines.extend(has.difference(&had).map(|version| format!("{node} holds {version}")));
        lines.extend(had.difference(&has).map(|version| format!("{node} no longer holds {version}")));
    }
    lines
}

fn versions(replica: &ReplicaView) -> BTreeSet<String> {
    let named = |version: &VersionView| {
        let issuer = version.issuer.as_ref().map_or_else(|| "?".into(), ToString::to_string);
        let value = format::value(version, 30);
        format!("{value} ({issuer}:{})", version.counter)
    };
    replica.versions.iter().map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cart, cluster};

    #[test]
    fn node_changes_ignore_last_seen_times() {
        let before = cluster(3).view.nodes.swap_remove(0);
        let mut after = before.clone();
        assert!(node(&before, &after).is_empty());
        after.keys = 2;
        after.members[1].state = State::Suspect;
        after.members[2].last_seen = None;
        assert_eq!(node(&before, &after), ["keys: 0 → 2", "sees B as suspect"]);
    }

    #[test]
    fn key_changes_list_gained_and_lost_versions() {
        let before = cart();
        let mut after = cart();
        after.replicas[1].versions[0].counter = 9;
        after
            .replicas
            .push(ReplicaView { node: after.primaries[2].clone(), versions: before.replicas[0].versions.clone() });
        let expected = ["C holds milk, eggs (A:9)", "C no longer holds milk, eggs (A:8)", "D holds milk, eggs (A:8)"];
        assert_eq!(key(&before, &after), expected);
    }
}
