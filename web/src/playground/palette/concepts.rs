//! Concepts that the palette can find. Each leads to an example in the current run, or else to a related view or
//! command.

use quorate_core::view::OutcomeView;

use super::Taken;
use crate::components::shortcuts::Shortcut;
use crate::model::freshness::Sight;
use crate::model::{Model, NodeStatus, Selection, StageView};

/// A concept in the palette.
pub(super) struct Concept {
    /// The title shown in the palette.
    pub(super) title: &'static str,
    /// Search synonyms, the most common first.
    pub(super) names: &'static str,
    /// Computes the entry's target in the current run.
    pub(super) leads_to: fn(&Model) -> Taken,
}

/// All concepts.
pub(super) const CONCEPTS: [Concept; 11] = [
    Concept {
        title: "Stale reads: old values that missed a newer write",
        names: "stale outdated staleness inconsistent inconsistency lag obsolete expired",
        leads_to: |model| {
            let old = model.operations.values().rfind(|read| Sight::is_old(read, &model.operations));
            old.map_or(view(StageView::History), |read| Taken::Select(Selection::Operation(read.id)))
        },
    },
    Concept {
        title: "Siblings: several values of one key, side by side",
        names: "conflict siblings merge concurrent split-brain diverge fork resolve reconcile",
        leads_to: |model| {
            let several =
                |found: &Option<OutcomeView>| matches!(found, Some(OutcomeView::Found(values)) if values.len() > 1);
            let read = model.operations.values().rfind(|read| several(&read.outcome));
            read.map_or(view(StageView::Versions), |read| Taken::Select(Selection::Key(read.key.clone())))
        },
    },
    Concept {
        title: "Replicas of a key: its owners, and what each holds",
        names: "copies primary coordinator preference list holders placement",
        leads_to: |model| {
            let last = model.operations.values().rfind(|last| !last.is_strong);
            last.map_or(view(StageView::Ring), |last| Taken::Select(Selection::Key(last.key.clone())))
        },
    },
    Concept {
        title: "Unhealthy nodes",
        names: "dead down failed failure failover unhealthy suspected crashed outage not well",
        leads_to: |model| {
            let ill = model.view.nodes.iter().find(|node| model.standing(node).0 != NodeStatus::Alive);
            ill.map_or(view(StageView::Gossip), |node| Taken::Select(Selection::Node(node.node.clone())))
        },
    },
    Concept {
        title: "Guarantees: what clients can rely on",
        names: "consistency consistent guarantees promises linearizable linearizability eventual cap acid durability lost \
                write data loss isolation serializable verdict",
        leads_to: |_| Taken::Select(Selection::Nothing),
    },
    Concept {
        title: "What happened, newest first",
        names: "log events story news timeline",
        leads_to: |_| Taken::Select(Selection::Nothing),
    },
    request("Write a value: put cart milk", "set insert update store save"),
    request("Read a value: get cart", "fetch query lookup select"),
    request("Delete a value: del cart", "remove erase tombstone"),
    request(
        "Write a strong key: strong put lock alice",
        "lock mutex compare-and-set cas transaction strict serializable",
    ),
    request(
        "Write a value with a TTL: put cart milk ttl=10",
        "expire expiry expiration time-to-live lifetime deadline let end after",
    ),
];

/// Returns a concept that leads to the console.
const fn request(title: &'static str, names: &'static str) -> Concept {
    Concept { title, names, leads_to: |_| Taken::Shortcut(Shortcut::Console) }
}

const fn view(view: StageView) -> Taken {
    Taken::Shortcut(Shortcut::View(view))
}
