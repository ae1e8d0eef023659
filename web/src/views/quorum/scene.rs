//! `Scene`: everything that the drawing, its text alternative and its facts state about the watched key.

use quorate_core::event::EventKind;
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView};

use super::holdings::{Holdings, is_local};
use super::messages::{self, Purpose, Request};
use super::sets::{Progress, QuorumSet, is_write};
use crate::model::Model;
use crate::model::freshness::Sight;
use crate::text::format;
use crate::views::common::distinct::distinct_by;

/// The most clients that are shown.
const CLIENTS_MAX: usize = 3;
/// The number of recent events that are searched for repairs.
const EVENTS_MAX: usize = 2_000;

/// The watched key at one time. Without a key, it is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Scene<'a> {
    pub(super) key: Option<&'a Key>,
    /// The region whose replicas are shown, if there are several.
    pub(super) region: Option<&'a str>,
    pub(super) holdings: Holdings<'a>,
    /// The nodes that do not own the key, in preference list order.
    pub(super) fallbacks: &'a [NodeId],
    /// The last operation of each client, newest first, without reads that ended before the last write began.
    pub(super) operations: Vec<&'a OperationView>,
    /// The last write.
    pub(super) write: Option<QuorumSet<'a>>,
    /// The last read, unless it ended before that write began.
    pub(super) read: Option<QuorumSet<'a>>,
    pub(super) requests: Vec<Request<'a>>,
    /// The replicas to which a repair was sent.
    pub(super) repaired: Vec<&'a NodeId>,
    /// The start of what is shown: of the demo's step, or else of the last operation.
    pub(super) since: Time,
    pub(super) now: Time,
}

impl<'a> Scene<'a> {
    pub(super) fn of(model: &'a Model, now: Time) -> Self {
        let Some(view) = model.watched_key() else { return Self { now, ..Self::default() } };
        let key = &view.key;
        let is_shown = |operation: &&OperationView| operation.is_of(key) && is_local(model, view, &operation.node);
        let all = || model.operations.values().rev().filter(is_shown);
        // A request that reached no coordinator has no quorum.
        let coordinated = || all().filter(|operation| operation.outcome.is_none() || !operation.votes.is_empty());
        let write = coordinated().find(|operation| is_write(operation));
        let is_current =
            |read: &&OperationView| read.ended_at.zip(write).is_none_or(|(at, write)| at > write.started_at);
        let read = coordinated().find(|operation| !is_write(operation)).filter(is_current);
        let current = all().filter(|operation| is_write(operation) || is_current(operation));
        // The clients of a real cluster all have one name, so its last read and its last write are shown.
        let operations = distinct_by(current, CLIENTS_MAX, |&last| (&last.client, model.is_real && is_write(last)));
        let set = |operation| QuorumSet::of(model, operation, view.primaries.len());
        let since = model.focus.step_start.or_else(|| Some(operations.first()?.started_at)).unwrap_or(Time::ZERO);
        let events = model.trace.log().between(since, now).rev().take(EVENTS_MAX);
        let repaired = events.filter_map(|(_, event)| match &event.kind {
            EventKind::Repaired { key: repaired, replica } if repaired == key => Some(replica),
            _ => None,
        });
        Self {
            key: Some(key),
            region: view.primaries.first().and_then(|owner| model.region_of(owner)).map(|it| it.view.name.as_str()),
            holdings: Holdings::of(model, view),
            fallbacks: &view.fallbacks,
            write: write.map(set),
            read: read.map(set),
            requests: messages::recent(model, key, since, now),
            repaired: repaired.collect(),
            operations,
            since,
            now,
        }
    }

    /// Names the key, and its region if there are several.
    pub(super) fn title(&self) -> Option<String> {
        let region = self.region.map(|region| format!(" in {region}")).unwrap_or_default();
        Some(format!("Key “{}”{region}", self.key?))
    }

    /// Returns the write set and the read set, as far as they exist.
    pub(super) fn sets(&self) -> impl Iterator<Item = &QuorumSet<'a>> {
        self.write.iter().chain(&self.read)
    }

    /// Returns the nodes that are in both sets, once both quorums are met.
    pub(super) fn overlap(&self) -> Option<Vec<&'a NodeId>> {
        let (write, read) = self.write.as_ref().zip(self.read.as_ref())?;
        let both = write.members.iter().copied().filter(|node| read.members.contains(node));
        self.sets().all(|set| set.progress == Progress::Met).then(|| both.collect())
    }

    /// Returns N, R and W: those of the last operations, or else the cluster's defaults.
    pub(super) fn quorums(&self, model: &Model) -> (usize, usize, usize) {
        let (n, defaults) = (self.holdings.replicas.len(), model.replication());
        let needed = |set: Option<&QuorumSet<'_>>, default: u8| {
            set.map_or_else(|| usize::from(default).min(n), |set| set.needed)
        };
        (n, needed(self.read.as_ref(), defaults.r.get()), needed(self.write.as_ref(), defaults.w.get()))
    }

    /// Returns the coordinator of the last operation: the node that has counted a vote, or else sent its write.
    pub(super) fn coordinator(&self) -> Option<&'a NodeId> {
        let operation = self.operations.first()?;
        let is_its_write =
            |request: &&Request<'a>| request.purpose == Purpose::Write && request.arrow.sent_at >= operation.started_at;
        let sender = || self.requests.iter().find(is_its_write).filter(|_| is_write(operation));
        operation.coordinator.as_ref().or_else(|| Some(sender()?.from))
    }

    /// Returns true if the node is no owner, but takes the place of one.
    pub(super) fn is_fallback_in_use(&self, node: &NodeId) -> bool {
        !self.holdings.is_replica(node)
            && (self.holdings.hints().any(|(holder, _)| holder == node)
                || self.sets().any(|set| set.members.contains(&node))
                || self.requests.iter().any(|request| request.fallback() == Some(node)))
    }
}

/// The response that a client got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Waiting,
    Ok,
    Value(String),
    /// A value that had been overwritten before the read began.
    Stale(String),
    /// The reason for a failure.
    Failed(String),
}

impl Response {
    pub(super) fn of(model: &Model, operation: &OperationView) -> Self {
        match &operation.outcome {
            None => Self::Waiting,
            Some(OutcomeView::Written) => Self::Ok,
            Some(OutcomeView::Failed { code, .. }) => Self::Failed(code.replace('_', " ")),
            Some(OutcomeView::Found(values)) => {
                let value =
                    if values.is_empty() { format::nothing(operation.absence).into() } else { values.join(" | ") };
                if Sight::is_old(operation, &model.operations) { Self::Stale(value) } else { Self::Value(value) }
            }
        }
    }

    /// Returns its text, and a shorter one.
    pub(super) fn labels(&self) -> [String; 2] {
        match self {
            Self::Waiting => ["waiting…".into(), "…".into()],
            Self::Ok => ["ok".into(), "ok".into()],
            Self::Value(value) => [format!("got {value}"), value.clone()],
            Self::Stale(value) => [format!("got {value}: stale"), format!("stale: {value}")],
            Self::Failed(reason) => [format!("failed: {reason}"), "failed".into()],
        }
    }
}
