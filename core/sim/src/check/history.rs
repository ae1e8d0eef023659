//! The simulator's oracle, exposed for real clusters: checks the writes and reads of their clients. It knows nothing
//! about nodes, and trusts the history that the caller describes.

use alloc::vec::Vec;

use quorate_core::causality::{Content, Dot, SiblingSet, Timestamp, Version, VersionVector};
use quorate_core::id::Key;
use quorate_core::time::{Time, WallTime};
use quorate_core::value::Value;

use super::exemption::Excuses;
use super::oracle::{Oracle, ReadResult, WRITES_MAX};
use crate::Violation;

/// A write that was sent, whatever its outcome.
#[derive(Clone, Debug)]
pub struct Write {
    /// The key.
    pub key: Key,
    /// Its dot.
    pub dot: Dot,
    /// The versions that it supersedes.
    pub replaces: VersionVector,
    /// The value; `None` for a delete.
    pub value: Option<Value>,
    /// The time at which it was sent.
    pub at: Time,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The key.
    pub key: Key,
    /// The returned versions. Tombstones are not returned.
    pub values: Vec<(Dot, Value)>,
    /// The returned causal context.
    pub context: VersionVector,
}

/// The write history of all keys.
#[derive(Clone, Debug, Default)]
pub struct History {
    oracle: Oracle,
}

impl History {
    /// The maximum number of writes. A longer history is not checked.
    pub const WRITES_MAX: usize = WRITES_MAX - 1;

    /// Builds the history of these writes, given in any order. Also returns the violations among the writes themselves:
    /// dots that were issued twice.
    #[must_use]
    pub fn new(mut writes: Vec<Write>) -> (Self, Vec<Violation>) {
        // A write's context is larger than that of every write that it supersedes.
        writes.sort_by_key(|write| (covered(&write.replaces), write.at));
        let mut oracle = Oracle::default();
        let mut found = Vec::new();
        for Write { key, dot, replaces, value, at } in &writes {
            found.extend(oracle.mint(*at, key, *dot, replaces, None));
            oracle.know(key, *dot, value.is_none());
            // Clients cannot see tombstones, so any may have been collected.
            oracle.collect(key, WallTime::default());
        }
        (Self { oracle }, found)
    }

    /// Records an acknowledgement. `strict` is true if a write quorum of owners had the write by then.
    pub fn acknowledge(&mut self, at: Time, key: &Key, dot: Dot, value: Option<&Value>, strict: bool) {
        self.oracle.acknowledge(at, key, dot, value, strict);
    }

    /// Checks a read. Its versions must be consistent with the history. A strict read, served by a read quorum of
    /// owners, must also see the first `before` acknowledged writes.
    #[must_use]
    pub fn read(&self, at: Time, seen: &Seen, strict: bool, before: u64) -> Vec<Violation> {
        let set = set_of(seen);
        let mut found = self.oracle.check_set(at, &seen.key, &set);
        let shown = ReadResult { key: &seen.key, set: &set, strict, region: None, before };
        // A context need not cover a write that may have been collected, together with all that it superseded.
        let may_be_collected = |dot| {
            self.oracle.is_obsolete_at(&seen.key, dot, at)
                && !seen.values.iter().any(|(older, _)| self.oracle.is_past(&seen.key, *older, dot))
        };
        found.extend(self.oracle.check_read(at, shown, may_be_collected));
        found
    }

    /// Checks the final state of a key, after all faults are healed.
    #[must_use]
    pub fn end(&self, at: Time, seen: &Seen) -> Vec<Violation> {
        self.oracle.check_end(at, &seen.key, &set_of(seen), &mut Excuses::default())
    }
}

fn set_of(seen: &Seen) -> SiblingSet {
    let version =
        |value: &Value| Version { stamp: Timestamp::default(), value: Content::Value(value.clone()), request: None };
    SiblingSet::shown(seen.context.clone(), seen.values.iter().map(|(dot, value)| (*dot, version(value))))
}

/// Returns the number of dots that the vector covers.
fn covered(vector: &VersionVector) -> u64 {
    vector.iter().map(|range| range.upto - range.after).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Invariant;
    use crate::check::fixtures::{cart, dot, value, vector};

    fn put(counter: u64, replaces: &[u64]) -> Write {
        let value = Some(value(counter));
        Write { key: cart(), dot: dot(counter), replaces: vector(replaces), value, at: Time::ZERO }
    }

    fn delete(counter: u64, replaces: &[u64]) -> Write {
        Write { value: None, ..put(counter, replaces) }
    }

    fn seen(live: &[u64], known: &[u64]) -> Seen {
        let values = live.iter().map(|counter| (dot(*counter), value(*counter))).collect();
        Seen { key: cart(), values, context: vector(known) }
    }

    fn history(writes: &[Write], acknowledged: &[u64]) -> History {
        let (mut history, found) = History::new(writes.to_vec());
        assert!(found.is_empty(), "{found:?}");
        for counter in acknowledged {
            let write = writes.iter().find(|write| write.dot == dot(*counter)).expect("it was sent");
            history.acknowledge(Time::ZERO, &write.key, write.dot, write.value.as_ref(), true);
        }
        history
    }

    fn kinds(found: &[Violation]) -> Vec<Invariant> {
        found.iter().map(|violation| violation.invariant).collect()
    }

    #[test]
    fn a_lost_acknowledged_write_is_detected() {
        let two = history(&[put(2, &[1]), put(1, &[])], &[1, 2]);
        assert_eq!(kinds(&two.end(Time::ZERO, &seen(&[2], &[1]))), []);
        assert_eq!(kinds(&two.end(Time::ZERO, &seen(&[], &[1, 2]))), [Invariant::AcknowledgedIsKept; 2]);
        let unacknowledged = history(&[put(1, &[]), put(2, &[1])], &[1]);
        assert_eq!(
            kinds(&unacknowledged.end(Time::ZERO, &seen(&[2], &[1]))),
            [],
            "superseded by an unacknowledged write"
        );
        let gone = unacknowledged.end(Time::ZERO, &seen(&[], &[1, 2]));
        assert_eq!(kinds(&gone), [Invariant::AcknowledgedIsKept], "an unacknowledged put is not a delete");
    }

    #[test]
    fn a_resurrected_value_is_detected() {
        let deleted = history(&[put(1, &[]), delete(2, &[1])], &[1, 2]);
        assert_eq!(kinds(&deleted.end(Time::ZERO, &seen(&[], &[1, 2]))), []);
        assert_eq!(kinds(&deleted.end(Time::ZERO, &seen(&[], &[]))), [], "collected everywhere");
        assert_eq!(kinds(&deleted.end(Time::ZERO, &seen(&[1], &[]))), [Invariant::DeletedStaysDeleted]);
        let unacknowledged = history(&[put(1, &[]), delete(2, &[1])], &[1]);
        for live in [&[1][..], &[]] {
            assert_eq!(kinds(&unacknowledged.end(Time::ZERO, &seen(live, &[]))), [], "it may have happened, or not");
        }
    }

    #[test]
    fn wrong_siblings_are_detected() {
        let three = history(&[put(1, &[]), put(2, &[1]), put(3, &[1])], &[1, 2, 3]);
        assert_eq!(kinds(&three.read(Time::ZERO, &seen(&[2, 3], &[1]), true, 3)), []);
        assert_eq!(kinds(&three.read(Time::ZERO, &seen(&[1, 2], &[]), false, 3)), [Invariant::SiblingsFollowHistory]);
        assert_eq!(
            kinds(&three.end(Time::ZERO, &seen(&[2], &[1, 3]))),
            [Invariant::AcknowledgedIsKept],
            "one is missing"
        );
        assert_eq!(kinds(&three.read(Time::ZERO, &seen(&[9], &[]), false, 0)), [Invariant::SiblingsFollowHistory]);
    }

    #[test]
    fn a_stale_strict_read_and_a_duplicate_dot_are_detected() {
        let two = history(&[put(1, &[]), put(2, &[1])], &[1, 2]);
        assert_eq!(kinds(&two.read(Time::ZERO, &seen(&[1], &[]), true, 1)), []);
        assert_eq!(kinds(&two.read(Time::ZERO, &seen(&[1], &[]), true, 2)), [Invariant::StrictReadsAreFresh]);
        assert_eq!(kinds(&two.read(Time::ZERO, &seen(&[1], &[]), false, 2)), [], "sloppy reads have no guarantee");
        let deleted = history(&[put(1, &[]), delete(2, &[1])], &[1, 2]);
        assert_eq!(kinds(&deleted.read(Time::ZERO, &seen(&[1], &[]), true, 2)), [Invariant::StrictReadsAreFresh]);
        let (_, found) = History::new(alloc::vec![put(1, &[]), put(1, &[])]);
        assert_eq!(kinds(&found), [Invariant::DotsAreUnique]);
    }
}
