//! Checks the responses for each key, one at a time, for read-your-writes, monotonic reads and linearizability. It is
//! independent of the nodes, and never influences them.
//!
//! Linearizability is decided by the method of Gibbons and Korach for uniquely identified writes ("Testing shared
//! memories", 1997). A write and its reads form a zone, given by their earliest end and their latest start. If one
//! zone's earliest end precedes another's latest start, the other write must come later. No two writes may each have to
//! come later than the other.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use quorate_core::causality::{Dot, SiblingSet};
use quorate_core::event::OperationKind;
use quorate_core::id::{Key, Token};
use quorate_core::sorted::SortedMap;
use quorate_core::time::Time;

use super::guarantee::{Finding, Guarantee, GuaranteeStatus};
use super::oracle::Oracle;
use crate::clients::Attempt;

/// The maximum number of zones per key. The one that ended first is evicted.
const ZONES_MAX: usize = 256;
/// The maximum number of tracked keys. The least recently used is evicted.
const KEYS_MAX: usize = 64;
/// The maximum number of writes tracked per client and key, and of current writes per key.
const WRITES_MAX: usize = 64;

/// An acknowledged write that no other acknowledged write has superseded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CurrentWrite {
    pub(crate) dot: Dot,
    /// The operation that made it.
    pub(crate) operation: u64,
    at: Time,
}

/// A write and its reads.
#[derive(Clone, Copy, Debug)]
struct Zone {
    /// The earliest end among them.
    ended: Time,
    /// The latest start among them.
    began: Time,
}

impl Zone {
    /// Returns true if each zone would have to precede the other, so that no order of the operations fits both.
    const fn contradicts(self, other: Self) -> bool {
        self.ended.0 < other.began.0 && other.ended.0 < self.began.0
    }
}

/// One client's session state for one key.
#[derive(Clone, Debug, Default)]
struct SessionState {
    written: Vec<CurrentWrite>,
    /// The versions that its last read returned; the end time of that read follows.
    read: Vec<Dot>,
    read_at: Option<Time>,
}

/// The history of one key.
#[derive(Clone, Debug, Default)]
struct Register {
    /// The zones, by write. `None` is the initial state.
    zones: SortedMap<Option<Dot>, Zone>,
    clients: SortedMap<String, SessionState>,
    standing: Vec<CurrentWrite>,
    used_at: Time,
    /// The end time of the newest evicted zone.
    forgotten: Option<Time>,
}

/// The rest of the simulator's knowledge about the writes of a key.
pub(crate) struct Facts<'a> {
    pub(crate) key: &'a Key,
    pub(crate) oracle: &'a Oracle,
    /// Returns true if every owner has seen a write.
    pub(crate) forgotten: &'a dyn Fn(Dot) -> bool,
}

impl Facts<'_> {
    /// Returns true if `dot` was superseded by `of`.
    fn is_past(&self, dot: Dot, of: Dot) -> bool {
        self.oracle.is_past(self.key, dot, of)
    }

    /// Returns true if a response misses a write that cannot have been garbage-collected.
    fn is_missing(&self, set: &SiblingSet, dot: Dot) -> bool {
        let may_be_forgotten = || self.oracle.may_be_forgotten(self.key, dot) && (self.forgotten)(dot);
        !set.context().covers(dot) && !may_be_forgotten()
    }
}

/// The session histories of all keys, and the results of their checks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    keys: BTreeMap<Key, Register>,
    /// The first violation of each guarantee.
    broken: SortedMap<Guarantee, Finding>,
    /// The number of responses against which each guarantee was checked.
    tried: SortedMap<Guarantee, u64>,
}

impl Sessions {
    /// Returns the tracked keys, each with the writes that must still exist somewhere.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&Key, &[CurrentWrite])> {
        self.keys.iter().map(|(key, register)| (key, register.standing.as_slice()))
    }

    /// Returns the status of a guarantee about responses.
    pub(crate) fn finding(&self, guarantee: Guarantee) -> Finding {
        if let Some(broken) = self.broken.get(&guarantee) {
            return broken.clone();
        }
        match self.tried.get(&guarantee) {
            None => Finding::new(guarantee, GuaranteeStatus::Unknown, "No response has tested it yet."),
            Some(1) => Finding::new(guarantee, GuaranteeStatus::Holds, "It held in the only check so far."),
            Some(times) => Finding::new(guarantee, GuaranteeStatus::Holds, &format!("It held in all {times} checks.")),
        }
    }

    /// Records an acknowledged write.
    pub(super) fn wrote(&mut self, now: Time, token: Token, open: &Attempt, dot: Dot, facts: &Facts<'_>) {
        let write = CurrentWrite { dot, operation: token.0, at: now };
        let register = self.register(now, open.call.key());
        let keep = |writes: &mut Vec<CurrentWrite>| {
            writes.retain(|older| older.dot != dot && !facts.is_past(older.dot, dot));
            if writes.len() == WRITES_MAX {
                writes.remove(0);
            }
            writes.push(write);
        };
        keep(&mut register.standing);
        keep(&mut register.clients.entry(open.call.client.clone()).or_default().written);
        // A retried write may have been read earlier under another dot.
        if open.call.options.request_key.is_none() {
            let fits = register.extend(Some(dot), open.began, now);
            self.check_order(now, token, open, fits);
        }
    }

    /// Records and checks the result of a read.
    pub(crate) fn read(&mut self, now: Time, token: Token, open: &Attempt, set: &SiblingSet, facts: &Facts<'_>) {
        let register = self.register(now, open.call.key());
        let client = register.clients.entry(open.call.client.clone()).or_default();
        let mut written = client.written.iter().filter(|write| write.at <= open.began).peekable();
        let own = written.peek().is_some().then(|| written.any(|write| facts.is_missing(set, write.dot)));
        let follows = client.read_at.is_some_and(|at| at <= open.began) && !client.read.is_empty();
        let back = follows.then(|| client.read.iter().any(|dot| facts.is_missing(set, *dot)));
        client.read = set.live().map(|(dot, _)| dot).take(WRITES_MAX).collect();
        client.read_at = Some(now);

        let who = &open.call.client;
        let key = open.call.key();
        if let Some(is_broken) = own {
            let detail = format!("{who} read {key} and did not see their own earlier write.");
            self.judge(Guarantee::ReadYourWrites, now, token, open, is_broken.then_some(detail));
        }
        if let Some(is_broken) = back {
            let detail = format!("{who} read {key} and got older data than in the previous read.");
            self.judge(Guarantee::MonotonicReads, now, token, open, is_broken.then_some(detail));
        }
        self.read_register(now, token, open, set, facts);
    }

    /// Checks that a read is consistent with a single register.
    fn read_register(&mut self, now: Time, token: Token, open: &Attempt, set: &SiblingSet, facts: &Facts<'_>) {
        let values = set.values();
        let shown = match values.as_slice() {
            [(dot, _)] => Some(*dot),
            [] => match set.live().map(|(dot, _)| dot).collect::<Vec<_>>().as_slice() {
                // A key whose tombstone was collected looks like one that never existed.
                [] if facts.oracle.is_collected(facts.key) => return,
                [] => None,
                [deletion] => Some(*deletion),
                _ => return,
            },
            several => {
                let (who, key) = (&open.call.client, open.call.key());
                let detail =
                    format!("{who} read {} siblings of {key}, but a register has only one value.", several.len());
                return self.judge(Guarantee::Linearizable, now, token, open, Some(detail));
            }
        };
        let register = self.register(now, open.call.key());
        let is_older =
            |dot: Dot| facts.oracle.minted_at(facts.key, dot).is_some_and(|at| Some(at) <= register.forgotten);
        if !register.zones.contains_key(&shown) && shown.is_some_and(is_older) {
            return;
        }
        let fits = register.extend(shown, open.began, now);
        self.check_order(now, token, open, fits);
    }

    fn check_order(&mut self, now: Time, token: Token, open: &Attempt, fits: bool) {
        let (who, key) = (&open.call.client, open.call.key());
        let detail = match open.call.kind() {
            OperationKind::Get => {
                format!("{who} got a stale read of {key}: the value had been overwritten before the read began.")
            }
            OperationKind::Put | OperationKind::Delete => {
                format!("{who} wrote {key}, and concurrent reads saw the value appear and disappear.")
            }
        };
        self.judge(Guarantee::Linearizable, now, token, open, (!fits).then_some(detail));
    }

    fn judge(&mut self, guarantee: Guarantee, now: Time, token: Token, open: &Attempt, broken: Option<String>) {
        *self.tried.entry(guarantee).or_default() += 1;
        if let Some(detail) = broken {
            self.broken.entry(guarantee).or_insert_with(|| Finding {
                at: Some(now),
                operation: Some(token.0),
                key: Some(open.call.key().clone()),
                ..Finding::new(guarantee, GuaranteeStatus::Broken, &detail)
            });
        }
    }

    fn register(&mut self, now: Time, key: &Key) -> &mut Register {
        if !self.keys.contains_key(key) && self.keys.len() == KEYS_MAX {
            let oldest = self.keys.iter().min_by_key(|(_, register)| register.used_at).map(|(key, _)| key.clone());
            oldest.into_iter().for_each(|key| _ = self.keys.remove(&key));
        }
        let register = self.keys.entry(key.clone()).or_default();
        register.used_at = now;
        register
    }
}

impl Register {
    /// Adds an operation to the zone of a write. Returns true if all operations can still be linearized.
    fn extend(&mut self, write: Option<Dot>, began: Time, ended: Time) -> bool {
        self.zones.entry(None).or_insert(Zone { ended: Time::ZERO, began: Time::ZERO });
        let zone = self.zones.entry(write).or_insert(Zone { ended, began });
        (zone.ended, zone.began) = (zone.ended.min(ended), zone.began.max(began));
        let zone = *zone;
        let fits = !self.zones.iter().any(|(other, there)| *other != write && zone.contradicts(*there));
        if self.zones.len() > ZONES_MAX {
            let first = self.zones.iter().filter(|(write, _)| write.is_some()).min_by_key(|(_, zone)| zone.ended);
            if let Some((write, ended)) = first.map(|(write, zone)| (*write, zone.ended)) {
                self.zones.remove(&write);
                self.forgotten = self.forgotten.max(Some(ended));
            }
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixtures::dot;
    use proptest::prelude::*;

    /// An operation of a history: it writes its own value or reads one. `None` is the initial value.
    #[derive(Clone, Copy, Debug)]
    struct Done {
        write: Option<u64>,
        reads: bool,
        began: u64,
        ended: u64,
    }

    /// Decides linearizability by brute force, trying every order of the operations.
    fn has_order(left: &[Done], content: Option<u64>) -> bool {
        left.is_empty()
            || left.iter().enumerate().any(|(index, next)| {
                let may_be_next = left.iter().all(|other| other.ended >= next.began);
                let rest: Vec<Done> =
                    left.iter().enumerate().filter(|(at, _)| *at != index).map(|(_, done)| *done).collect();
                may_be_next
                    && if next.reads {
                        next.write == content && has_order(&rest, content)
                    } else {
                        has_order(&rest, next.write)
                    }
            })
    }

    fn fits(history: &[Done]) -> bool {
        let mut register = Register::default();
        let mut fits = true;
        // In reverse: the order in which operations are reported must not matter.
        for done in history.iter().rev() {
            fits &= register.extend(done.write.map(dot), Time(done.began), Time(done.ended));
        }
        fits
    }

    prop_compose! {
        /// Generates up to three writes and four reads of them. All start and end times are distinct, and no read ends
        /// before its write begins.
        fn histories()(
            writes in proptest::collection::vec((1_u64..40, 1_u64..20), 1..4),
            reads in proptest::collection::vec((0_usize..4, 1_u64..60, 1_u64..20), 0..5),
        ) -> Vec<Done> {
            let spread = |begin: u64, lasts: u64, index: u64| (begin * 100 + 2 * index, (begin + lasts) * 100 + 2 * index + 1);
            let mut history: Vec<Done> = (1..).zip(&writes).map(|(number, (begin, lasts))| {
                let (began, ended) = spread(*begin, *lasts, number);
                Done { write: Some(number), reads: false, began, ended }
            }).collect();
            for (index, (of, begin, lasts)) in (10..).zip(&reads) {
                let (began, ended) = spread(*begin, *lasts, index);
                let of = of.checked_sub(1).and_then(|at| history.get(at).filter(|done| !done.reads && done.began < ended).copied());
                history.push(Done { write: of.and_then(|done| done.write), reads: true, began, ended });
            }
            history
        }
    }

    proptest! {
        #[test]
        fn the_zone_check_agrees_with_brute_force(history in histories()) {
            prop_assert_eq!(fits(&history), has_order(&history, None));
        }
    }

    #[test]
    fn the_zones_of_a_key_are_bounded() {
        let mut register = Register::default();
        for write in 1..2_000 {
            assert!(register.extend(Some(dot(write)), Time(write * 10), Time(write * 10 + 5)));
        }
        assert_eq!(register.zones.len(), ZONES_MAX);
    }
}
