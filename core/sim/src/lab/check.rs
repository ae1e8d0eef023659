//! Judges the history of a lab's run. A write without a response may have taken effect, or not.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use quorate_core::time::Time;

use super::Lab;
use super::history::{Operation, Request, Response, UNAVAILABLE};
use crate::linearizability::{Call, Effect, is_linearizable};

/// What a solution can get wrong. A failure is minimised within its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Broken {
    /// It threw an exception, or sent something malformed. The hash of the message tells such mistakes apart.
    Program(u64),
    /// It exceeded a limit.
    Flood,
    Availability,
    Invented,
    Lost,
    Convergence,
    Sum,
    Replaced,
    Linearizability,
}

/// A broken guarantee, and a sentence with the operations that show it.
pub(super) type Failure = (Broken, String);

/// Checks everything but availability. `history` has the operations on one key.
pub(super) fn of_key(lab: Lab, history: &[&Operation]) -> Result<(), Failure> {
    match lab {
        Lab::Counter => converged(history).and_then(|()| sum(history)),
        Lab::Broadcast | Lab::Siblings => {
            nothing_invented(history)?;
            nothing_lost(history)?;
            nothing_replaced_remains(history)?;
            converged(history)
        }
        Lab::Register | Lab::Consensus => linearizable(history),
    }
}

/// Yields each read with what it returned.
fn reads<'a>(history: &'a [&Operation]) -> impl Iterator<Item = (&'a Operation, &'a [i64])> {
    history.iter().filter_map(|read| Some((*read, read.returned()?)))
}

fn final_reads<'a>(history: &'a [&Operation]) -> impl Iterator<Item = (&'a Operation, &'a [i64])> {
    reads(history).filter(|(read, _)| read.is_final)
}

/// Describes a completed operation with its response.
fn shown(operation: &Operation) -> String {
    format!("{operation} returned {}", operation.response().map(Response::to_string).unwrap_or_default())
}

fn nothing_invented(history: &[&Operation]) -> Result<(), Failure> {
    for (read, values) in reads(history) {
        let was_sent =
            |value| history.iter().any(|write| write.written() == Some(value) && Some(write.start) <= read.end());
        if let Some(value) = values.iter().find(|value| !was_sent(**value)) {
            return Err((
                Broken::Invented,
                format!("Nothing may be invented, but {}, and no client had sent {value}.", shown(read)),
            ));
        }
    }
    Ok(())
}

fn nothing_lost(history: &[&Operation]) -> Result<(), Failure> {
    let may_be_replaced = |value: &i64| history.iter().any(|put| put.saw.contains(value));
    for write in history.iter().filter(|write| write.is_acknowledged()) {
        let Some(value) = write.written().filter(|value| !may_be_replaced(value)) else { continue };
        if let Some((read, _)) = final_reads(history).find(|(_, values)| !values.contains(&value)) {
            let rule = match write.request {
                Request::Put { .. } => "A value must stay until a put has seen it",
                _ => "An acknowledged message must reach every node",
            };
            return Err((Broken::Lost, format!("{rule}: {write} was acknowledged, but {}.", shown(read))));
        }
    }
    Ok(())
}

fn nothing_replaced_remains(history: &[&Operation]) -> Result<(), Failure> {
    for (read, values) in final_reads(history) {
        let has_effect =
            |put: &&&Operation| put.is_acknowledged() || put.written().is_some_and(|own| values.contains(&own));
        for put in history.iter().filter(has_effect) {
            if let Some(value) = put.saw.iter().find(|value| values.contains(value)) {
                let reason =
                    format!("A put must remove what its context saw: {put} had seen {value}, but {}.", shown(read));
                return Err((Broken::Replaced, reason));
            }
        }
    }
    Ok(())
}

fn converged(history: &[&Operation]) -> Result<(), Failure> {
    let mut finals = final_reads(history).map(|(read, values)| (read, BTreeSet::from_iter(values)));
    let Some((first, expected)) = finals.next() else { return Ok(()) };
    finals.find(|(_, values)| *values != expected).map_or(Ok(()), |(other, _)| {
        Err((Broken::Convergence, format!("All nodes must converge, but {}, and {}.", shown(first), shown(other))))
    })
}

fn sum(history: &[&Operation]) -> Result<(), Failure> {
    let deltas = |is_counted: &dyn Fn(&Operation) -> bool| -> Vec<i64> {
        history.iter().filter(|add| is_counted(add)).filter_map(|add| add.written()).collect()
    };
    let acknowledged: i64 = deltas(&Operation::is_acknowledged).iter().sum();
    let mut possible = BTreeSet::from([acknowledged]);
    for delta in deltas(&|add| !add.is_acknowledged()) {
        possible.extend(Vec::from_iter(possible.iter().map(|sum| sum + delta)));
    }
    for (read, values) in reads(history) {
        let sent: i64 = deltas(&|add| Some(add.start) <= read.end()).iter().sum();
        if values.iter().any(|value| *value > sent) {
            return Err((
                Broken::Invented,
                format!("Nothing may count twice, but {}, when clients had added only {sent}.", shown(read)),
            ));
        }
        if read.is_final && !values.iter().all(|value| possible.contains(value)) {
            let more = if possible.len() > 1 { ", and the others explain no such difference" } else { "" };
            let reason = format!(
                "The counter must reach the sum, but {}: the acknowledged adds make {acknowledged}{more}.",
                shown(read)
            );
            return Err((Broken::Sum, reason));
        }
    }
    Ok(())
}

/// Returns the call of an operation as it was known at a time, unless it cannot have had any effect.
fn call_of(operation: &Operation, known_at: Time) -> Option<Call<i64>> {
    if operation.start > known_at || operation.response() == Some(&Response::Error { code: UNAVAILABLE }) {
        return None;
    }
    let end = operation.end().filter(|end| *end <= known_at && operation.is_served());
    let effect = match operation.request {
        Request::Cas { from, .. } if end.is_some() && !operation.is_acknowledged() => Effect::Mismatch(Some(from)),
        Request::Cas { from, to, .. } => Effect::Swap(Some(from), Some(to)),
        Request::Write { value, .. } => Effect::Write(Some(value)),
        _ => Effect::Read(end.and_then(|_| operation.returned())?.first().copied()),
    };
    Some(Call { start: operation.start.0, end: end.map(|end| end.0), effect })
}

fn holds(history: &[&Operation], known_at: Time) -> bool {
    is_linearizable(&Vec::from_iter(history.iter().filter_map(|operation| call_of(operation, known_at))))
}

fn linearizable(history: &[&Operation]) -> Result<(), Failure> {
    let holds_at = |at| holds(history, at);
    if holds_at(Time(u64::MAX)) {
        return Ok(());
    }
    let mut served: Vec<_> = history.iter().filter(|operation| operation.is_served()).collect();
    served.sort_by_key(|operation| operation.end());
    let culprit = served[served.partition_point(|operation| operation.end().is_some_and(holds_at))];
    let value_of = |operation: &Operation| operation.written().or_else(|| operation.returned()?.first().copied());
    let conflicts = |earlier: &&&&Operation| {
        let is_write = earlier.is_acknowledged() && earlier.written().is_some();
        is_write && earlier.end() < Some(culprit.start) && value_of(earlier) != value_of(culprit)
    };
    let mut evidence: Vec<&Operation> = served.iter().rfind(conflicts).into_iter().map(|it| **it).collect();
    // Other reads may have fixed the order of concurrent writes. Keep those without which the history would be valid.
    let mut needed = history.to_vec();
    let known_at = culprit.end().unwrap_or_default();
    for read in history.iter().filter(|read| read.written().is_none() && !core::ptr::eq(**read, *culprit)) {
        let others = Vec::from_iter(needed.iter().copied().filter(|other| !core::ptr::eq(*other, *read)));
        if holds(&others, known_at) {
            evidence.push(read);
        } else {
            needed = others;
        }
    }
    evidence.sort_by_key(|operation| (operation.end(), operation.start));
    let before = Vec::from_iter(evidence.into_iter().map(shown)).join(", and ");
    let after = if before.is_empty() { "" } else { " after " };
    Err((Broken::Linearizability, format!("The register must be linearizable, but {}{after}{before}.", shown(culprit))))
}
