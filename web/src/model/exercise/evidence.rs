//! Explains a violation from the replays with and without the bug.

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::view::{ContentView, Endpoint, OperationView, OutcomeView};

use super::checker::Anomaly;
use super::file::Exercise;
use super::protocol::{Evidence, Moment};
use super::replay::Replay;
use crate::model::traffic;
use crate::text::{describe, format, narration};

/// The most moments in an explanation. The latest are kept.
const MOMENTS_MAX: usize = 8;

pub(super) fn collect(exercise: &Exercise, anomaly: &Anomaly, buggy: &Replay, correct: &Replay) -> Evidence {
    let (from, at, operations) = (buggy.begin, buggy.world.now(), buggy.world.view().operations);
    let mut moments: Vec<_> =
        operations.iter().filter_map(response).chain(buggy.events.iter().filter_map(turning_point)).collect();
    let instead = |operation| outcome_without_bug(operation, buggy, correct);
    let (sentence, instead) = match anomaly {
        Anomaly::LostWrite(write) => (format!("{} was acknowledged, but no disk has it", name(write)), instead(write)),
        Anomaly::LostUpdate(write) => {
            let loss = "was acknowledged, but every replica has dropped it for a concurrent write";
            (format!("{} {loss}", name(write)), instead(write))
        }
        Anomaly::StaleRead(read) => {
            (format!("{}, and missed a write that had completed before it began", outcome(read)), instead(read))
        }
        Anomaly::Diverged { index } => {
            let mut clauses = Vec::new();
            for (at, node, entry) in buggy.applied.iter().filter(|(.., entry)| entry.index == *index) {
                let clause = format!("{node} applied {} of term {}", entry_name(&entry.content), entry.term);
                let sentence = format!("{clause} at index {index}.");
                moments.push(Moment { at: *at, lane: Endpoint::Node(node.clone()), sentence });
                clauses.push(clause);
            }
            let sentence = format!("at index {index}, {}", clauses.join(", but "));
            (sentence, "no two nodes applied different entries at one index".into())
        }
    };
    moments.retain(|moment| moment.at >= from);
    moments.sort_by_key(|moment| moment.at);
    // Of what a node does in one instant, the last counts: a lost disk implies the crash.
    moments.reverse();
    moments.dedup_by_key(|moment| (moment.at, moment.lane.clone()));
    moments.truncate(MOMENTS_MAX);
    moments.reverse();
    let is_shown = |event: &&Event| {
        !matches!(event.kind.message(), Some(MessageKind::Exchange | MessageKind::ExchangeAnswer | MessageKind::Seat))
            && traffic::of_event(&event.kind).is_none_or(|kind| exercise.traffic.contains(&kind))
    };
    Evidence {
        sentence: format::sentence(&sentence) + ".",
        without_bug: format!("With the same actions and the right rule, {instead}."),
        from,
        at,
        moments,
        trace: buggy.events.iter().filter(is_shown).cloned().collect(),
    }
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

fn outcome_without_bug(operation: &OperationView, buggy: &Replay, correct: &Replay) -> String {
    // Both replays send the same requests in the same order.
    let mut pairs = buggy.world.view().operations.into_iter().zip(correct.world.view().operations);
    match pairs.find(|(own, _)| own.id == operation.id) {
        Some((_, other)) if other.outcome == Some(OutcomeView::Written) => outcome(&other) + " and not lost",
        Some((_, other)) => outcome(&other),
        None => "the invariant held".into(),
    }
}

fn response(operation: &OperationView) -> Option<Moment> {
    let (lane, sentence) = (Endpoint::Client(operation.client.clone()), outcome(operation) + ".");
    Some(Moment { at: operation.ended_at?, lane, sentence })
}

/// Describes an event that changes the course of a run.
fn turning_point(event: &Event) -> Option<Moment> {
    let what = match &event.kind {
        EventKind::Crashed => "crashed, and lost its memory".into(),
        EventKind::DiskFault { .. } => "crashed, and lost its disk".into(),
        EventKind::Started { .. } => "restarted".into(),
        EventKind::Led { term } => format!("became the leader of term {term}"),
        EventKind::QuorumMet { operation, by, .. } => {
            let kind = if *operation == OperationKind::Get { "read" } else { "write" };
            let voters = if by[..] == [event.node.clone()] { "only itself".into() } else { format::list(by) };
            format!("counted {voters} as a {kind} quorum")
        }
        EventKind::Repaired { .. } => "started a repair".into(),
        _ => return None,
    };
    Some(Moment { at: event.at, lane: Endpoint::Node(event.node.clone()), sentence: format!("{} {what}.", event.node) })
}
