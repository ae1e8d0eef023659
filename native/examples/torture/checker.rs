//! Converts the clients' observations into an explicit history, and checks it with the simulator's oracle.
//!
//! The response to a write carries a context that covers the superseded versions and the write's own dot. If the client
//! sent a context, the superseded versions are known, which leaves the dot. Otherwise the dot is the last one of the
//! coordinator's actor, which is inferred from its other writes, unless a concurrent write may have got that dot. A
//! write without a response has no known dot: it gets one that no store issues, and is assumed to have superseded as
//! little as possible. This module never contacts a node.

use std::collections::BTreeMap;

use quorate_core::causality::{Dot, DotRange, VersionVector, decode_unverified};
use quorate_core::id::{ActorId, Key};
use quorate_core::time::Time;
use quorate_core::value::Value;
use quorate_sim::{History, Seen, Violation, Write};

use crate::history::{Action, Operation, Outcome};

/// The final state of a key, as read from one node.
pub(crate) struct FinalState {
    pub(crate) node: String,
    pub(crate) key: String,
    pub(crate) values: Vec<String>,
    pub(crate) context: String,
}

/// The result of the check.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// One message per violation, including the operation concerned.
    pub(crate) violations: Vec<String>,
    /// The number of acknowledged writes whose dot could not be inferred. Only reads of their values are checked.
    pub(crate) unknown_dots: usize,
}

/// A write with its dot.
struct DottedWrite {
    dot: Dot,
    /// The versions that it supersedes; `None` if unknown.
    replaces: Option<VersionVector>,
    acknowledged: bool,
}

impl DottedWrite {
    fn covers(&self, dot: Dot) -> bool {
        self.dot == dot || self.replaces.as_ref().is_some_and(|replaces| replaces.covers(dot))
    }
}

/// Checks all client operations and the final state.
pub(crate) fn check(operations: &[Operation], left: &[FinalState]) -> Verdict {
    let dotted_writes = dotted_writes(operations);
    let mut verdict = Verdict::default();
    let is_write = |operation: &&Operation| matches!(operation.outcome, Outcome::Acknowledged { .. });
    let acknowledged = operations.iter().filter(is_write).count();
    verdict.unknown_dots = acknowledged - dotted_writes.values().filter(|dotted| dotted.acknowledged).count();
    let values: BTreeMap<&str, usize> =
        operations.iter().enumerate().filter_map(|(index, operation)| Some((value_of(operation)?, index))).collect();
    if dotted_writes.len() > History::WRITES_MAX {
        verdict.violations.push(format!("{} writes are too many to check", dotted_writes.len()));
        return verdict;
    }
    let judge = Checker { operations, dotted_writes: &dotted_writes, values: &values };
    judge.reads(&mut verdict);
    judge.end(left, &mut verdict);
    verdict
}

struct Checker<'a> {
    operations: &'a [Operation],
    dotted_writes: &'a BTreeMap<usize, DottedWrite>,
    /// The operation that wrote each value.
    values: &'a BTreeMap<&'a str, usize>,
}

impl Checker<'_> {
    /// Builds the history of all writes. `replaced` supplies the superseded versions of writes for which they are
    /// unknown.
    fn history(&self, replaced: &BTreeMap<usize, VersionVector>) -> (History, Vec<Violation>) {
        let write = |(index, dotted): (&usize, &DottedWrite)| {
            let operation = &self.operations[*index];
            let replaces = dotted.replaces.clone().or_else(|| replaced.get(index).cloned()).unwrap_or_default();
            let value = value_of(operation).map(json);
            Write { key: key_of(&operation.key), dot: dotted.dot, replaces, value, at: time(operation.invoked_us) }
        };
        History::new(self.dotted_writes.iter().map(write).collect())
    }

    /// Checks every read of the run.
    fn reads(&self, verdict: &mut Verdict) {
        let (mut history, found) = self.history(&BTreeMap::new());
        found.iter().for_each(|violation| verdict.violations.push(self.describe(violation)));
        let mut order: Vec<usize> = (0..self.operations.len()).collect();
        order.sort_by_key(|index| self.operations[*index].returned_us);
        // The times of the acknowledgements, in order.
        let mut acknowledged_us = Vec::new();
        for index in order {
            let operation = &self.operations[index];
            match (&operation.action, &operation.outcome) {
                (_, Outcome::Acknowledged { strict, .. }) => {
                    if let Some(dotted) = self.dotted_writes.get(&index).filter(|dotted| dotted.acknowledged) {
                        let (key, value) = (key_of(&operation.key), value_of(operation).map(json));
                        history.acknowledge(time(operation.returned_us), &key, dotted.dot, value.as_ref(), *strict);
                        acknowledged_us.push(operation.returned_us);
                    }
                }
                (Action::Get { strict }, Outcome::Shown { values, context }) => {
                    let before = acknowledged_us.partition_point(|at| *at < operation.invoked_us);
                    let before = u64::try_from(before).expect("a count fits 64 bits");
                    let Some(seen) = self.seen(&operation.key, values, context, verdict) else { continue };
                    for violation in history.read(time(operation.returned_us), &seen, *strict, before) {
                        let read = format!("a read of client {} at {}", operation.client, operation.node);
                        verdict.violations.push(format!("{}; found by {read}", self.describe(&violation)));
                    }
                }
                _ => {}
            }
        }
    }

    /// Checks the final state, after all faults were healed.
    fn end(&self, left: &[FinalState], verdict: &mut Verdict) {
        let mut ends: Vec<(&FinalState, Seen)> = Vec::new();
        let mut replaced = BTreeMap::new();
        for end in left {
            let Some(seen) = self.seen(&end.key, &end.values, &end.context, verdict) else { continue };
            for value in &end.values {
                // Upper bound: every dot that the context covers and the read did not return.
                let beside = without(&seen.context, seen.values.iter().map(|(dot, _)| *dot));
                replaced.insert(self.values[value.as_str()], beside);
            }
            if !ends.iter().any(|(other, shown)| other.key == end.key && shown.values == seen.values) {
                ends.push((end, seen));
            }
        }
        let (mut history, _) = self.history(&replaced);
        for (index, dotted) in self.dotted_writes.iter().filter(|(_, dotted)| dotted.acknowledged) {
            let operation = &self.operations[*index];
            let (key, value) = (key_of(&operation.key), value_of(operation).map(json));
            history.acknowledge(time(operation.returned_us), &key, dotted.dot, value.as_ref(), true);
        }
        let now = self.operations.iter().map(|operation| operation.returned_us).max().unwrap_or_default();
        for (end, seen) in ends {
            for violation in history.end(time(now), &seen) {
                let shown = format!("{} returns {:?} at the end", end.node, end.values);
                verdict.violations.push(format!("{}; {shown}", self.describe(&violation)));
            }
        }
    }

    /// Converts a read response for the oracle, mapping each value to its dot.
    fn seen(&self, key: &str, values: &[String], context: &str, verdict: &mut Verdict) -> Option<Seen> {
        let mut shown = Vec::new();
        for value in values {
            let Some(dotted) = self.values.get(value.as_str()).and_then(|index| self.dotted_writes.get(index)) else {
                let why = if self.values.contains_key(value.as_str()) { "was rejected" } else { "no client wrote" };
                verdict.violations.push(format!("{key} has {value:?}, which {why}"));
                return None;
            };
            shown.push((dotted.dot, json(value)));
        }
        shown.sort_by_key(|(dot, _)| *dot);
        let context =
            decode_unverified(context).map_err(|error| verdict.violations.push(format!("{key}: {error}"))).ok()?;
        Some(Seen { key: key_of(key), values: shown, context })
    }

    fn describe(&self, violation: &Violation) -> String {
        let about = |(_, dotted): &(&usize, &DottedWrite)| Some(dotted.dot) == violation.dot;
        let same_key = |(index, _): &(&usize, &DottedWrite)| {
            violation.key.as_ref().is_some_and(|key| key.as_str() == self.operations[**index].key)
        };
        let operation =
            self.dotted_writes.iter().filter(same_key).find(about).map(|(index, _)| &self.operations[*index]);
        let text = operation.and_then(|operation| serde_json::to_string(operation).ok()).unwrap_or_default();
        format!("{:?}: {} {text}", violation.invariant, violation.detail)
    }
}

/// Assigns a dot to every write that may have been applied. An acknowledged write whose dot cannot be inferred is
/// treated as if it had no response.
fn dotted_writes(operations: &[Operation]) -> BTreeMap<usize, DottedWrite> {
    let mut dotted_writes = BTreeMap::new();
    // The actors that each node wrote as, with times.
    let mut actors: BTreeMap<&str, Vec<(u64, ActorId)>> = BTreeMap::new();
    let mut open = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let given = match &operation.action {
            _ if matches!(operation.outcome, Outcome::Failed(_)) => continue,
            Action::Get { .. } => continue,
            Action::Put { context, .. } => context.as_deref(),
            Action::Delete { context } => Some(context.as_str()),
        };
        let given = given.and_then(|given| decode_unverified(given).ok());
        if let Outcome::Acknowledged { context, coordinator, .. } = &operation.outcome
            && let Ok(returned) = decode_unverified(context)
        {
            let mut candidates = last_dots(&returned);
            candidates.retain(|dot| given.as_ref().is_none_or(|given| !given.covers(*dot)));
            if let [dot] = candidates[..] {
                actors.entry(coordinator).or_default().push((operation.returned_us, dot.actor));
                let replaces = Some(without(&returned, [dot].into_iter()));
                dotted_writes.insert(index, DottedWrite { dot, replaces, acknowledged: true });
            } else {
                open.push((index, coordinator.as_str(), candidates, returned));
            }
        } else {
            dotted_writes
                .insert(index, DottedWrite { dot: synthetic_dot(index), replaces: given, acknowledged: false });
        }
    }
    actors.values_mut().for_each(|times| times.sort_unstable());
    for (index, coordinator, candidates, returned) in open {
        let actor = actors.get(coordinator).and_then(|times| nearest(times, operations[index].returned_us));
        let dot = candidates.into_iter().find(|dot| Some(dot.actor) == actor);
        let dotted = dot.unwrap_or_else(|| synthetic_dot(index));
        let replaces = Some(without(&returned, [dotted].into_iter()));
        dotted_writes.insert(index, DottedWrite { dot: dotted, replaces, acknowledged: dot.is_some() });
    }
    for index in overtaken(operations, &dotted_writes) {
        let Some(write) = dotted_writes.get_mut(&index) else { continue };
        write.replaces.get_or_insert_default().insert(write.dot);
        (write.dot, write.acknowledged) = (synthetic_dot(index), false);
    }
    dotted_writes
}

/// Returns the writes without a context whose inferred dot may be another's. Such a write gets its dot before it reads,
/// so it may inherit later dots of the same actor from a concurrent write with a context: that write's own, and those
/// of other keys that its context covers.
fn overtaken(operations: &[Operation], dotted_writes: &BTreeMap<usize, DottedWrite>) -> Vec<usize> {
    let writes = dotted_writes.iter().map(|(index, write)| (*index, &operations[*index], write));
    let (blind, mut others): (Vec<_>, Vec<_>) =
        writes.partition(|(_, operation, _)| matches!(operation.action, Action::Put { context: None, .. }));
    others.sort_by_key(|(_, other, _)| other.returned_us);
    let longest_us = others.iter().map(|(_, other, _)| other.returned_us - other.invoked_us).max().unwrap_or_default();
    let is_overtaken = |(_, own, write): &(usize, &Operation, &DottedWrite)| {
        let later = &others[others.partition_point(|(_, other, _)| other.returned_us < own.invoked_us)..];
        let near = later.iter().take_while(|(_, other, _)| other.returned_us <= own.returned_us + longest_us);
        let mut concurrent = near.filter(|(_, other, _)| other.key == own.key && other.invoked_us <= own.returned_us);
        write.acknowledged && concurrent.any(|(.., other)| !other.acknowledged || other.covers(write.dot))
    };
    blind.into_iter().filter(is_overtaken).map(|(index, ..)| index).collect()
}

/// Returns the last dot of each actor.
fn last_dots(vector: &VersionVector) -> Vec<Dot> {
    let mut last: BTreeMap<ActorId, u64> = BTreeMap::new();
    vector.iter().for_each(|range| _ = last.insert(range.actor, vector.get(range.actor)));
    last.into_iter().map(|(actor, counter)| Dot { actor, counter }).collect()
}

/// Returns the actor that a node used closest to the time `at`.
fn nearest(times: &[(u64, ActorId)], at: u64) -> Option<ActorId> {
    let next = times.partition_point(|(time, _)| *time < at);
    let around = &times[next.saturating_sub(1)..times.len().min(next + 1)];
    around.iter().min_by_key(|(time, _)| time.abs_diff(at)).map(|(_, actor)| *actor)
}

/// Returns a dot that no store issues: real actors are random 128-bit numbers.
fn synthetic_dot(index: usize) -> Dot {
    let number = u64::try_from(index).expect("an index fits 64 bits");
    Dot { actor: ActorId(u128::from(number)), counter: 1 }
}

/// Returns `vector` without `dots`.
fn without(vector: &VersionVector, dots: impl Iterator<Item = Dot>) -> VersionVector {
    let mut dots: Vec<Dot> = dots.collect();
    dots.sort_unstable();
    let mut rest = VersionVector::new();
    for range in vector.iter() {
        let mut after = range.after;
        let inside = |dot: &&Dot| dot.actor == range.actor && range.after < dot.counter && dot.counter <= range.upto;
        for dot in dots.iter().filter(inside) {
            cover(&mut rest, DotRange { after, upto: dot.counter - 1, ..range });
            after = dot.counter;
        }
        cover(&mut rest, DotRange { after, ..range });
    }
    rest
}

fn cover(vector: &mut VersionVector, range: DotRange) {
    if range.after < range.upto {
        vector.cover(range);
    }
}

fn value_of(operation: &Operation) -> Option<&str> {
    match &operation.action {
        Action::Put { value, .. } => Some(value),
        Action::Get { .. } | Action::Delete { .. } => None,
    }
}

fn json(value: &str) -> Value {
    Value::json(value.to_owned())
}

fn key_of(key: &str) -> Key {
    Key::new(key).expect("clients use valid keys")
}

const fn time(us: u64) -> Time {
    Time(us * 1_000)
}

#[cfg(test)]
mod tests {
    use quorate_core::causality::{ContextSecret, encode};

    use super::*;

    /// Returns a context that covers these counters of one actor. In these tests, operation n runs in millisecond n.
    fn context(counters: &[u64]) -> String {
        let mut vector = VersionVector::new();
        counters.iter().for_each(|counter| _ = vector.insert(Dot { actor: ActorId(u128::MAX), counter: *counter }));
        encode(&ContextSecret::new([7; 32]), &key_of("cart"), &vector)
    }

    fn operation(number: u64, action: Action, outcome: Outcome) -> Operation {
        let (invoked_us, returned_us) = (number * 1_000, number * 1_000 + 500);
        Operation { client: 1, node: "node-1".into(), key: "cart".into(), invoked_us, returned_us, action, outcome }
    }

    fn acknowledged(covered: &[u64]) -> Outcome {
        Outcome::Acknowledged { context: context(covered), coordinator: "node-1".into(), strict: true }
    }

    fn put(number: u64, seen: Option<&[u64]>, returned: &[u64]) -> Operation {
        let action = Action::Put { value: number.to_string(), context: seen.map(context) };
        operation(number, action, acknowledged(returned))
    }

    fn delete(number: u64, seen: &[u64], returned: &[u64]) -> Operation {
        operation(number, Action::Delete { context: context(seen) }, acknowledged(returned))
    }

    fn read(number: u64, values: &[u64], known: &[u64]) -> Operation {
        let outcome = Outcome::Shown { values: texts(values), context: context(known) };
        operation(number, Action::Get { strict: true }, outcome)
    }

    fn texts(values: &[u64]) -> Vec<String> {
        values.iter().map(u64::to_string).collect()
    }

    #[track_caller]
    fn check(operations: &[Operation], left: &[u64], known: &[u64], expected: &[&str]) {
        let left =
            FinalState { node: "node-1".into(), key: "cart".into(), values: texts(left), context: context(known) };
        let verdict = super::check(operations, &[left]);
        assert_eq!(verdict.unknown_dots, 0);
        let kinds: Vec<&str> =
            verdict.violations.iter().map(|text| text.split(':').next().unwrap_or_default()).collect();
        assert_eq!(kinds, expected, "{:#?}", verdict.violations);
    }

    #[test]
    fn a_write_without_a_context_may_supersede_a_concurrent_one_with_a_later_dot() {
        let pending = Operation { outcome: Outcome::Unknown("timeout".into()), ..put(3, Some(&[1]), &[]) };
        // The second write has dot 2, and the third has dot 3. The fourth supersedes the third alone.
        let cases = [
            (put(3, Some(&[1]), &[1, 3]), 3_900, 1, false),
            (pending, 3_900, 1, false),
            (put(3, Some(&[1]), &[1, 3]), 2_500, 0, true),
        ];
        for (third, returned_us, unknown_dots, is_duplicate) in cases {
            let second = Operation { returned_us, ..put(2, None, &[1, 2, 3]) };
            let operations = [put(1, None, &[1]), second, third, put(4, Some(&[1, 3]), &[1, 3, 4])];
            let (node, key) = ("node-1".into(), "cart".into());
            let left = FinalState { node, key, values: texts(&[2, 4]), context: context(&[1, 2, 3, 4]) };
            let Verdict { violations, unknown_dots: found } = super::check(&operations, &[left]);
            assert_eq!(found, unknown_dots);
            let first = violations.first().and_then(|text| text.split(':').next());
            assert_eq!(first, is_duplicate.then_some("DotsAreUnique"), "{violations:#?}");
        }
    }

    #[test]
    fn a_write_without_a_context_may_inherit_the_dot_of_another_key() {
        // The second write has dot 2, and the third has dot 4. Dot 3 belongs to another key.
        let second = Operation { returned_us: 3_900, ..put(2, None, &[1, 2, 3]) };
        let operations = [put(1, None, &[1]), second, put(3, Some(&[1]), &[1, 3, 4])];
        let (node, key) = ("node-1".into(), "cart".into());
        let left = FinalState { node, key, values: texts(&[2, 3]), context: context(&[1, 2, 3, 4]) };
        let Verdict { violations, unknown_dots } = super::check(&operations, &[left]);
        assert_eq!((violations, unknown_dots), (vec![], 1));
    }

    #[test]
    fn a_lost_acknowledged_write_is_detected() {
        let writes = [put(1, None, &[1]), put(2, Some(&[1]), &[1, 2]), put(3, Some(&[1]), &[1, 3])];
        check(&writes, &[2, 3], &[1, 2, 3], &[]);
        check(&writes, &[2], &[1, 2, 3], &["AcknowledgedIsKept"]);
        check(&writes[..1], &[], &[], &["AcknowledgedIsKept"]);
        let pending = operation(2, Action::Delete { context: context(&[1]) }, Outcome::Unknown("late".into()));
        check(&[put(1, None, &[1]), pending], &[], &[1, 2], &[]);
    }

    #[test]
    fn a_resurrected_value_is_detected() {
        let deleted = [put(1, None, &[1]), delete(2, &[1], &[1, 2])];
        check(&deleted, &[], &[1, 2], &[]);
        check(&deleted, &[1], &[1], &["DeletedStaysDeleted"]);
    }

    #[test]
    fn wrong_siblings_and_stale_reads_are_detected() {
        let writes = [put(1, None, &[1]), put(2, Some(&[1]), &[1, 2])];
        let with = |read: Operation| [writes.as_slice(), &[read]].concat();
        check(&with(read(3, &[2], &[1, 2])), &[2], &[1, 2], &[]);
        check(&with(read(3, &[1, 2], &[1, 2])), &[2], &[1, 2], &["SiblingsFollowHistory"]);
        check(&with(read(3, &[1], &[1])), &[2], &[1, 2], &["StrictReadsAreFresh"]);
        check(&with(read(3, &[9], &[1, 2])), &[2], &[1, 2], &["cart has \"9\", which no client wrote"]);
    }

    #[test]
    fn a_write_without_a_response_may_or_may_not_be_applied() {
        for seen in [Some(context(&[1])), None] {
            let action = Action::Put { value: "2".into(), context: seen };
            let writes = [put(1, None, &[1]), operation(2, action, Outcome::Unknown("late".into()))];
            check(&writes, &[1], &[1], &[]);
            check(&writes, &[2], &[1, 2], &[]);
            check(&writes, &[], &[1, 2], &["AcknowledgedIsKept"]);
        }
    }

    #[test]
    fn a_rejected_write_must_have_no_effect() {
        let rejected =
            |write| [put(1, None, &[1]), Operation { outcome: Outcome::Failed("not_ready".into()), ..write }];
        check(&rejected(put(2, None, &[])), &[2], &[1, 2], &["cart has \"2\", which was rejected"]);
        check(&rejected(delete(2, &[1], &[])), &[], &[1, 2], &["AcknowledgedIsKept"]);
    }

    #[test]
    fn a_vector_without_some_dots_covers_the_others() {
        let vector = decode_unverified(&context(&[1, 2, 3, 7])).expect("a context");
        let dot = |counter| Dot { actor: ActorId(u128::MAX), counter };
        let rest = without(&vector, [dot(2), dot(7), dot(9)].into_iter());
        assert_eq!([1, 2, 3, 7].map(|counter| rest.covers(dot(counter))), [true, false, true, false]);
    }
}
