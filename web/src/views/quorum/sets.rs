//! The write set and the read set: the nodes whose responses made up the quorum of an operation.

use quorate_core::event::{EventKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::view::{OperationView, OutcomeView, VoteView};

use crate::model::Model;

/// The progress of an operation towards its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Waiting,
    Met,
    Failed,
}

/// The quorum of one operation.
#[derive(Clone, Debug)]
pub(super) struct QuorumSet<'a> {
    pub(super) operation: &'a OperationView,
    /// The nodes that counted, sorted by name. Responses after the quorum was met do not.
    pub(super) members: Vec<&'a NodeId>,
    /// Its R or W.
    pub(super) needed: usize,
    pub(super) progress: Progress,
}

impl<'a> QuorumSet<'a> {
    pub(super) fn of(model: &Model, operation: &'a OperationView, replicas: usize) -> Self {
        let decisive = operation.votes.iter().rposition(|vote| vote.decisive);
        let progress = match (&operation.outcome, decisive) {
            (Some(OutcomeView::Failed { .. }), _) => Progress::Failed,
            (None, None) => Progress::Waiting,
            _ => Progress::Met,
        };
        let mut votes = last_round(&operation.votes[..decisive.map_or(operation.votes.len(), |at| at + 1)]);
        if progress == Progress::Waiting && is_write(operation) {
            let acknowledged = acknowledgements(model, operation).unwrap_or(votes.len());
            votes = &votes[votes.len().saturating_sub(acknowledged)..];
        }
        let mut members: Vec<_> = votes.iter().map(|vote| &vote.node).collect();
        members.sort();
        members.dedup();
        let replication = model.replication();
        let default = if is_write(operation) { replication.w } else { replication.r };
        // A real cluster does not report the quorum that a client asked for.
        let counted = decisive.filter(|_| model.is_real).map(|at| operation.votes[at].count);
        let needed = usize::from(operation.quorum.or(counted).unwrap_or_else(|| default.get())).min(replicas);
        Self { operation, members, needed, progress }
    }

    /// Returns the set's name and the letter of its quorum.
    pub(super) const fn names(&self) -> (&'static str, &'static str) {
        if is_write(self.operation) { ("Write", "W") } else { ("Read", "R") }
    }
}

pub(super) const fn is_write(operation: &OperationView) -> bool {
    !matches!(operation.operation, OperationKind::Get)
}

/// Returns the votes since the count last began at one. A write without a context may read before it writes.
fn last_round(votes: &[VoteView]) -> &[VoteView] {
    &votes[votes.iter().rposition(|vote| vote.count <= 1).unwrap_or(0)..]
}

/// Counts a write's votes since it got its dot: earlier ones answered its read. `None` if its events are not known.
fn acknowledgements(model: &Model, write: &OperationView) -> Option<usize> {
    let log = model.trace.log();
    let events = log.future(log.number(write.event?)?);
    let mut votes = 0;
    for event in events.iter().rev().filter_map(|number| log.get(*number)) {
        match event.kind {
            EventKind::Minted { .. } => return Some(votes),
            EventKind::VoteCounted { .. } => votes += 1,
            _ => {}
        }
    }
    Some(0)
}
