//! Decides which consecutive requests for one eventual key may be sent together. The coordinator combines such changes
//! into one write, in their order of arrival. A failure can reorder them, so they must commute.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::change::{Change, CrdtType, Edit, Expiry, Text};
use quorate_core::shard::{Operation, Request};

/// A kind of request that commutes with others of its kind.
#[derive(PartialEq)]
enum Kind {
    Read,
    /// An increment, with its effect on the TTL.
    Increment(Expiry, Option<Duration>),
    /// A change of a set or map, with its effect on the TTL. It commutes with those that name other members or fields.
    Entries(CrdtType, Expiry, Option<Duration>),
    /// A put with this context. Such puts become siblings, and a restore relies on their being sent at once.
    Sibling(String),
}

impl Kind {
    fn of(request: &Request) -> Option<Self> {
        match &request.operation {
            Operation::Get => Some(Self::Read),
            Operation::Change { change: Change { edit: Edit::Add(_), expiry, replace: false }, .. } => {
                Some(Self::Increment(*expiry, request.ttl()))
            }
            Operation::Change { change: Change { edit: Edit::Set { .. }, expiry, replace: false }, .. } => {
                Some(Self::Entries(CrdtType::Set, *expiry, request.ttl()))
            }
            Operation::Change { change: Change { edit: Edit::Map { .. }, expiry, replace: false }, .. } => {
                Some(Self::Entries(CrdtType::Map, *expiry, request.ttl()))
            }
            Operation::Write { value, context: Some(context), .. } if value.value().is_some() => {
                Some(Self::Sibling(context.clone()))
            }
            Operation::Change { .. } | Operation::Write { .. } => None,
        }
    }
}

/// Returns the members or fields that a request names.
fn names(request: &Request) -> BTreeSet<Text> {
    match request.change().map(|change| &change.edit) {
        Some(Edit::Set { insert, remove }) => insert.iter().chain(remove).cloned().collect(),
        Some(Edit::Map { set, remove }) => set.keys().chain(remove).cloned().collect(),
        _ => BTreeSet::new(),
    }
}

/// Requests for one key that commute with each other. The default commutes with nothing.
#[derive(Default)]
pub(crate) struct Commuting {
    kind: Option<Kind>,
    names: BTreeSet<Text>,
}

impl Commuting {
    pub(crate) fn of(request: &Request) -> Self {
        Self { kind: Kind::of(request), names: names(request) }
    }

    pub(crate) const fn reads() -> Self {
        Self { kind: Some(Kind::Read), names: BTreeSet::new() }
    }

    /// Returns true if no further request can commute with these.
    pub(crate) const fn is_closed(&self) -> bool {
        self.kind.is_none()
    }

    /// Adds later requests if they commute with these. Returns false otherwise.
    pub(crate) fn join(&mut self, later: &Self) -> bool {
        let commutes = self.kind.is_some() && self.kind == later.kind && self.names.is_disjoint(&later.names);
        if commutes {
            self.names.extend(later.names.iter().cloned());
        }
        commutes
    }
}
