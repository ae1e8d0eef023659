//! The rules for strong keys. The search for a linearization is that of `porcupine-rs`; only the model is ours.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use porcupine_rs::{CheckResult, Model};

use super::verdict::{Rule, Verdict};
use crate::history::{Action, Operation, Value, overlap};

const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a lock may outlive its TTL, which covers elections.
const EXPIRY_MARGIN: Duration = Duration::from_secs(30);

/// A strong key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Register {
    value: Option<Value>,
    /// The latest start of an acknowledged write that has been applied. No write that was abandoned before may follow.
    fence: Duration,
}

impl Model for Register {
    type State = Self;
    type Op = Operation;
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(state: &Self, operation: &Operation) -> (bool, Self) {
        // This is also how the search finds that a write of unknown outcome was never applied.
        if !operation.is_acknowledged() && operation.end < state.fence {
            return (true, state.clone());
        }
        let found = state.value;
        let sum = |amount| Some(found.unwrap_or(0) + amount);
        // The new value, and what the response must show.
        let (value, response) = match operation.request.action {
            Action::Put(value) => (Some(value), None),
            Action::Delete => (None, None),
            Action::Add(amount) => (sum(amount), sum(amount)),
            Action::Swap { from, to } if from == found => (to, found),
            _ => (found, found),
        };
        let fence = if has_stored(operation) { state.fence.max(operation.start) } else { state.fence };
        (operation.shown().is_none_or(|shown| shown == response.as_slice()), Self { value, fence })
    }
}

/// Returns true if the response says that the operation has stored a value.
fn has_stored(operation: &Operation) -> bool {
    match (&operation.request.action, operation.shown()) {
        (Action::Put(_) | Action::Add(_), Some(_)) => true,
        (Action::Swap { from, to: Some(_) }, Some(found)) => found == from.as_slice(),
        _ => false,
    }
}

pub(super) fn check_linearizable(history: &[Operation], verdict: &mut Verdict) {
    let observed: BTreeSet<Value> = history.iter().filter_map(Operation::shown).flatten().copied().collect();
    // A swap of unknown outcome may have depended on a value too, but clients expect only values that they have seen.
    let matters = |operation: &&Operation| {
        let is_unobserved = operation.request.value().is_some_and(|value| !observed.contains(&value));
        operation.is_acknowledged() || (operation.may_have_written() && !is_unobserved)
    };
    let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
    let entry = |operation: &Operation| {
        let mut end = operation.end;
        if !operation.is_acknowledged() {
            let later = history.iter().filter(|later| operation.end < later.start && has_stored(later));
            end = later.map(|later| later.end).min().unwrap_or(Duration::MAX);
        }
        porcupine_rs::Operation::<Register> {
            client_id: None,
            call_time: micros(operation.start),
            return_time: micros(end),
            op: operation.clone(),
            metadata: None,
        }
    };
    let entries: Vec<_> = history.iter().filter(matters).map(entry).collect();
    verdict.cover(Rule::Linearizable, entries.len());
    let what = match porcupine_rs::check_operations_timeout(&entries, SEARCH_TIMEOUT) {
        CheckResult::Ok => return,
        CheckResult::Illegal => "no order explains the history that begins with",
        CheckResult::Unknown => "the search has timed out for the history that begins with",
    };
    verdict.violate(Rule::Linearizable, what, &[&history[0]]);
}

pub(super) fn check_lock(history: &[Operation], verdict: &mut Verdict) {
    let acquisitions: Vec<&Operation> = history.iter().filter(|operation| has_stored(operation)).collect();
    for acquisition in acquisitions {
        verdict.cover(Rule::Lock, 1);
        let holder = acquisition.request.value();
        let held = certainly_held(acquisition, history);
        let expired = acquisition.end + acquisition.request.ttl.unwrap_or_default() + EXPIRY_MARGIN;
        for other in history.iter().filter(|other| !std::ptr::eq(*other, acquisition)) {
            let Some(found) = other.shown() else { continue };
            let finds_holder = found == holder.as_slice();
            if held.contains(&other.start) && held.contains(&other.end) && !finds_holder {
                verdict.violate(Rule::Lock, "a lock was lost before its TTL", &[acquisition, other]);
            } else if has_stored(other) && is_held_twice(&held, &certainly_held(other, history)) {
                verdict.violate(Rule::Lock, "a lock has two holders", &[acquisition, other]);
            } else if finds_holder && expired < other.start {
                verdict.violate(Rule::Lock, "a lock has outlived its TTL", &[acquisition, other]);
            }
        }
    }
}

/// Returns the time from the response until the release is sent, or the TTL can pass. It is empty after a late response.
fn certainly_held(acquisition: &Operation, history: &[Operation]) -> Range<Duration> {
    let release = Action::Swap { from: acquisition.request.value(), to: None };
    let released = history.iter().find(|other| other.request.action == release);
    let deadline = acquisition.start + acquisition.request.ttl.unwrap_or_default();
    acquisition.end..released.map_or(deadline, |release| release.start.min(deadline))
}

fn is_held_twice(one: &Range<Duration>, other: &Range<Duration>) -> bool {
    !one.is_empty() && !other.is_empty() && overlap(one, other)
}
