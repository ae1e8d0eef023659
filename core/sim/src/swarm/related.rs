//! Groups related actions, so that the minimizer can drop them together. This is only a heuristic: a mistake costs
//! runs, but never correctness.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem::{Discriminant, discriminant};

use quorate_core::id::{Key, NodeId};

use crate::{Action, ClientOperation};

/// A property that actions can share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Trait {
    /// The kind of action.
    Kind(Discriminant<Action>),
    /// The kind of client request.
    Request(Discriminant<ClientOperation>),
    /// The client.
    Client(String),
    /// The key.
    Key(Key),
    /// A node affected by an action other than a client request.
    Node(NodeId),
}

/// Returns all properties that an action may share with others.
pub(super) fn traits(action: &Action) -> Vec<Trait> {
    let mut traits = Vec::from([Trait::Kind(discriminant(action))]);
    if let Action::Client { client, operation, .. } = action {
        traits.push(Trait::Request(discriminant(operation)));
        traits.push(Trait::Client(client.clone()));
        traits.push(Trait::Key(operation.key().clone()));
    } else {
        traits.extend(nodes_of(action).into_iter().cloned().map(Trait::Node));
    }
    traits
}

/// Returns true if one action may depend on the other.
pub(super) fn are_related(one: &Action, other: &Action) -> bool {
    match (one, other) {
        (Action::Client { operation: one, .. }, Action::Client { operation: other, .. }) => one.key() == other.key(),
        (Action::Client { .. }, _) | (_, Action::Client { .. }) => false,
        (Action::Heal | Action::PowerFailure | Action::Leader { .. }, _)
        | (_, Action::Heal | Action::PowerFailure | Action::Leader { .. }) => true,
        _ => nodes_of(one).iter().any(|node| nodes_of(other).contains(node)),
    }
}

/// Returns the nodes that an action concerns.
#[must_use]
pub fn nodes_of(action: &Action) -> Vec<&NodeId> {
    match action {
        Action::Client { node, .. }
        | Action::Crash { node, .. }
        | Action::Stop { node }
        | Action::Restart { node }
        | Action::Pause { node }
        | Action::Resume { node }
        | Action::Slow { node, .. }
        | Action::SlowControl { node, .. }
        | Action::Clock { node, .. }
        | Action::Disk { node, .. }
        | Action::Strong { node, .. }
        | Action::ListPrefix { node, .. }
        | Action::Elect { node }
        | Action::Install { node, .. }
        | Action::Layout { node, .. } => Vec::from([node]),
        Action::Link { from, to, .. } => Vec::from([from, to]),
        Action::Partition { groups } => groups.iter().flatten().collect(),
        Action::HealCore { core: nodes } | Action::List { nodes, .. } | Action::ListRange { nodes, .. } => {
            nodes.iter().collect()
        }
        Action::PowerFailure
        | Action::Add
        | Action::AddApart
        | Action::Message { .. }
        | Action::Heal
        | Action::Leader { .. }
        | Action::Clients { .. } => Vec::new(),
    }
}
