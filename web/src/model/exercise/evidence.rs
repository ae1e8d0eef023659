//! Explains a violation from the replays with and without the bug.

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{ContentView, Endpoint, OperationView, OutcomeView};
use quorate_sim::{Action, CrashEffect, Step, node_name};

use super::checker::Anomaly;
use super::file::Exercise;
use super::protocol::{Evidence, Moment};
use super::replay::{Replay, route};
use crate::model::traffic;
use crate::text::{describe, format, narration};

/// The most faults in an explanation, and the most consequences. The latest are kept.
const MOMENTS_MAX: usize = 8;

/// A moment, after the number of events up to it. That orders the moments of one instant.
type Ordered = (usize, Moment);

pub(super) fn collect(exercise: &Exercise, anomaly: &Anomaly, buggy: &Replay, correct: &Replay) -> Evidence {
    let (from, at, operations) = (buggy.begin, buggy.world.now(), buggy.world.view().operations);
    let mut violation = Vec::new();
    let (sentence, subject) = match anomaly {
        Anomaly::LostWrite(write) => (format!("{} was acknowledged, but no disk has it", name(write)), Some(write)),
        Anomaly::LostUpdate(write) => {
            violation.push(moment(at, &write.node, &format!("the replicas converged, and dropped {}", name(write))));
            let loss = "was acknowledged, but every replica has dropped it for a concurrent write";
            (format!("{} {loss}", name(write)), Some(write))
        }
        Anomaly::StaleRead(read) => {
            (outcome(read) + ", and missed a write that had completed before it began", Some(read))
        }
        Anomaly::Diverged { index } => {
            let mut clauses = Vec::new();
            for (at, node, entry) in buggy.applied.iter().filter(|(.., entry)| entry.index == *index) {
                let clause = format!("{node} applied {} of term {}", entry_name(&entry.content), entry.term);
                violation.push(moment(*at, node, &format!("{clause} at index {index}")));
                clauses.push(clause);
            }
            (format!("at index {index}, {}", clauses.join(", but ")), None)
        }
    };
    // Both replays send the same requests in the same order.
    let instead = match operations.iter().zip(correct.world.view().operations).find(|(own, _)| Some(*own) == subject) {
        Some((_, other)) if other.outcome == Some(OutcomeView::Written) => outcome(&other) + " and not lost",
        Some((_, other)) => outcome(&other),
        None => "the invariant held".into(),
    };
    let is_relevant = |key| subject.is_none_or(|subject| &subject.key == key);
    let events = (1..).zip(&buggy.events).filter(|(_, it)| it.kind.key().is_none_or(is_relevant));
    let events = events.filter_map(|(count, event)| Some((count, turning_point(event)?)));
    let responses = operations.iter().filter(|it| is_relevant(&it.key)).filter_map(response);
    // A response ends a turn, so it precedes the actions of its instant.
    let acted_at = |at| buggy.steps.iter().position(|step| Time(from.0 + step.at.0) == at);
    let responses = responses.map(|it| (acted_at(it.at).map_or(usize::MAX, |step| buggy.events_before[step]), it));
    let violation = violation.into_iter().map(|moment| (usize::MAX, moment)).collect();
    let mut moments = [latest(events.chain(responses).collect()), latest(faults(buggy)), violation].concat();
    moments.sort_by_key(|(order, moment)| (moment.at, *order));
    let moments = moments.into_iter().map(|(_, moment)| moment).filter(|moment| moment.at >= from).collect();
    let is_shown = |event: &&Event| {
        !matches!(
            event.kind.message(),
            Some(MessageKind::Exchange | MessageKind::ExchangeResponse | MessageKind::Membership)
        ) && traffic::of_event(&event.kind).is_none_or(|kind| exercise.traffic.contains(&kind))
    };
    let trace = buggy.events.iter().filter(is_shown).cloned().collect();
    let without_bug = format!("With the same actions and the right rule, {instead}.");
    Evidence { sentence: format::sentence(&sentence) + ".", without_bug, from, at, moments, trace }
}

fn entry_name(content: &ContentView) -> String {
    match content {
        ContentView::Transaction { value: Some(value), .. } => format!("“{}”", format::short(value, 24)),
        other => format!("a {} entry", describe::entry(other)),
    }
}

fn name(operation: &OperationView) -> String {
    let OperationView { client, key, value, .. } = operation;
    let what = value.as_ref().map(|value| format!("write of “{}”", format::short(value, 24)));
    format!("{}’s {}", format::sentence(client), what.unwrap_or_else(|| format!("read of {key}")))
}

fn outcome(operation: &OperationView) -> String {
    match operation.outcome {
        Some(OutcomeView::Found(_)) => format::sentence(&narration::responses(&[operation], false)),
        Some(OutcomeView::Written) => format!("{} was acknowledged", name(operation)),
        _ if operation.value.is_some() => format!("{} was never acknowledged", name(operation)),
        _ => format!("{} failed", name(operation)),
    }
}

fn latest(mut moments: Vec<Ordered>) -> Vec<Ordered> {
    moments.sort_by_key(|(_, moment)| moment.at);
    moments.dedup_by(|a, b| a.1 == b.1);
    moments.split_off(moments.len().saturating_sub(MOMENTS_MAX))
}

fn moment(at: Time, node: &NodeId, clause: &str) -> Moment {
    Moment { at, lane: Endpoint::Node(node.clone()), sentence: format::sentence(clause) + "." }
}

/// Describes the student's faults and remedies. Links that were cut or healed together make one moment.
fn faults(replay: &Replay) -> Vec<Ordered> {
    let cut = |step: &Step| if let Action::Link { cut, .. } = step.action { Some((step.at, cut)) } else { None };
    let describe = |press: &[Step]| {
        let narrated = narration::actions(press, &[]);
        let (node, clause) = match &press[0].action {
            Action::Crash { node, disk: CrashEffect::Lost } => (node, format!("{node} crashed, and lost its disk")),
            Action::Crash { node, .. } => (node, format!("{node} crashed, and lost its memory")),
            Action::Restart { node } => (node, format!("{node} restarted")),
            Action::Pause { node } => (node, format!("{node} was paused")),
            Action::Resume { node } => (node, format!("{node} resumed")),
            Action::Partition { groups } => (groups.first()?.first()?, narrated?),
            Action::Link { from, .. } => (from, narrated?),
            Action::Heal => (&node_name(0), narrated?),
            Action::Message { sending, .. } => {
                let (from, to, kind) = route(replay.events.iter().find(|event| event.id == *sending)?)?;
                (from, format!("{}: {} from {from} to {to}", narrated?, describe::message(kind)))
            }
            _ => return None,
        };
        Some(moment(Time(replay.begin.0 + press[0].at.0), node, &clause))
    };
    let mut moments = Vec::new();
    let mut index = 0;
    for press in replay.steps.chunk_by(|a, b| cut(a).is_some() && cut(a) == cut(b)) {
        moments.extend(describe(press).map(|moment| (replay.events_before[index], moment)));
        index += press.len();
    }
    moments
}

fn response(operation: &OperationView) -> Option<Moment> {
    let sentence = format!("{} (via {}).", outcome(operation), operation.node);
    Some(Moment { at: operation.ended_at?, lane: Endpoint::Client(operation.client.clone()), sentence })
}

/// Describes an event that changes the course of a run.
fn turning_point(event: &Event) -> Option<Moment> {
    let what = match &event.kind {
        EventKind::Led { term } => format!("became the leader of term {term}"),
        EventKind::QuorumMet { operation, by, .. } => {
            let kind = if *operation == OperationKind::Get { "read" } else { "write" };
            let voters = if by[..] == [event.node.clone()] { "only itself".into() } else { format::list(by) };
            format!("counted {voters} as a {kind} quorum")
        }
        EventKind::Repaired { .. } => "started a repair".into(),
        _ => return None,
    };
    Some(moment(event.at, &event.node, &format!("{} {what}", event.node)))
}
