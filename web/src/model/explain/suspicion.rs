//! Explains why a node is suspected or declared dead, by the direct and indirect probes that failed.

use std::time::Duration;

use quorate_core::event::{Event, EventKind, MessageKind};
use quorate_core::id::NodeId;
use quorate_core::membership::{Change, ChangeCause, ChangeKind};
use quorate_core::time::Time;
use quorate_core::view::Endpoint;

use super::{Explanation, Sign, Step, missed_write, no_response};
use crate::model::Model;
use crate::model::trace::Arrow;
use crate::text::format;

/// How far before a suspicion to search for its probes.
const PROBES_WITHIN: Duration = Duration::from_secs(5);

/// Explains the most recent suspicion of a node, traced back to the node that raised it.
#[must_use]
pub(crate) fn explain_suspicion(model: &Model, node: &NodeId) -> Option<Explanation> {
    let log = model.trace.log();
    let newest = log
        .between(Time::ZERO, model.playback.now)
        .rev()
        .find_map(|(_, event)| Some((event, suspicion_of(event).filter(|change| change.node == *node)?)));
    let (event, change) = newest?;
    of_change(model, event, change)
}

/// Explains a suspicion or a declaration of death.
pub(super) fn of_change(model: &Model, event: &Event, change: &Change) -> Option<Explanation> {
    let first = original_suspicion(model, event, change);
    let (event, change) = first.unwrap_or((event, change));
    let (by, node) = (&change.by, &change.node);
    let mut steps = probes(model, event, change);
    let waited = match &change.why {
        ChangeCause::ProbeTimeout { helpers: 0, .. } => format!("{node} did not ack a probe from {by}"),
        ChangeCause::ProbeTimeout { helpers, .. } => {
            format!("{node} did not ack a probe from {by} or {}", format::count(*helpers, "indirect probe"))
        }
        ChangeCause::SuspicionTimeout { waited, .. } => {
            format!("{node} did not respond for {}", format::duration(*waited))
        }
        _ => return None,
    };
    let reason = direct_probes(model, event, change).last().and_then(|probe| no_response::of_message(model, probe));
    // Durations count back from the verdict, as the time waited does.
    let fault = reason.map(|silence| format!(": {}", silence.reason.because(event.at))).unwrap_or_default();
    let (verdict, state) = match change.why {
        ChangeCause::ProbeTimeout { .. } => (format!("{by} suspects {node}."), "suspected"),
        _ => {
            (format!("{by} declares {node} dead."), model.failure(node).map_or("declared dead", |state| state.label()))
        }
    };
    steps.push(Step::of(event, Sign::Doubt, verdict));
    steps.sort_by_key(|step| step.at);
    steps.dedup_by(|after, before| after.text == before.text);
    Some(Explanation { question: format!("Why is {node} {state}?"), answer: format!("{waited}{fault}."), steps })
}

/// Returns the membership change of an event if it is a suspicion or a declaration of death.
pub(super) fn suspicion_of(event: &Event) -> Option<&Change> {
    match &event.kind {
        EventKind::MemberChanged { change } if matches!(change.kind, ChangeKind::Suspected | ChangeKind::Died) => {
            Some(change)
        }
        _ => None,
    }
}

/// Returns the same change at the node that raised it, for one that arrived by gossip.
fn original_suspicion<'a>(model: &'a Model, event: &Event, change: &Change) -> Option<(&'a Event, &'a Change)> {
    let earlier = model.trace.log().between(Time::ZERO, event.at);
    earlier.rev().find_map(|(_, event)| {
        let found = suspicion_of(event)?;
        let same = (&found.node, found.kind, found.incarnation) == (&change.node, change.kind, change.incarnation);
        (same && event.node == change.by && found.by == change.by).then_some((event, found))
    })
}

/// Returns the direct probes from the suspecting node to the suspect, before the suspicion.
fn direct_probes<'a>(model: &'a Model, event: &Event, change: &Change) -> Vec<&'a Arrow> {
    let since = Time(event.at.0.saturating_sub(u64::try_from(PROBES_WITHIN.as_nanos()).unwrap_or(u64::MAX)));
    let (from, to) = (Endpoint::Node(change.by.clone()), Endpoint::Node(change.node.clone()));
    let arrows = model.trace.arrows_between(since, event.at);
    arrows.filter(|arrow| arrow.kind == MessageKind::Probe && arrow.from == from && arrow.to == to).collect()
}

/// Lists the last direct probe, and the last indirect probe of each helper.
fn probes(model: &Model, event: &Event, change: &Change) -> Vec<Step> {
    let (log, mut steps) = (model.trace.log(), Vec::new());
    // The relevant probe is the one before the helpers were asked; a later one belongs to the next round.
    let direct = direct_probes(model, event, change);
    for silence in direct.last().and_then(|probe| no_response::of_message(model, probe)).iter() {
        steps.extend(missed_write::steps(silence));
    }
    let since = direct.first().map_or(event.at, |probe| probe.sent_at);
    let mut helpers: Vec<&Arrow> = Vec::new();
    for (number, sent) in log.between(since, event.at) {
        let EventKind::Sent { to, message: MessageKind::Probe, .. } = &sent.kind else { continue };
        // An indirect probe is caused by a message from the suspecting node.
        let request = log.cause(number).and_then(|cause| log.get(cause));
        let is_help = request
            .is_some_and(|request| matches!(&request.kind, EventKind::Delivered { from, .. } if *from == change.by));
        if *to == change.node && is_help {
            helpers.retain(|helper| helper.from != Endpoint::Node(sent.node.clone()));
            helpers.extend(model.trace.arrow_of(sent));
        }
    }
    for silence in helpers.iter().filter_map(|probe| no_response::of_message(model, probe)) {
        steps.extend(missed_write::steps(&silence));
    }
    steps
}
