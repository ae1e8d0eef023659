//! The rules for the plain values of eventual keys, and for the members of sets and maps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::verdict::{Rule, Verdict};
use super::visibility::{error_of_observer, is_durable, may_have_expired, must_see};
use crate::history::{Action, Faults, Interface, Operation, Stage, Value};

/// Deadlines are whole milliseconds, and nodes may read their clocks once for many requests.
const EXPIRY_MARGIN: Duration = Duration::from_millis(500);

/// What a write may replace.
enum Reach<'a> {
    /// Whatever was written before its client stopped waiting.
    All,
    Only(&'a [Value]),
}

fn reach(write: &Operation) -> Reach<'_> {
    match (&write.request.action, &write.request.context) {
        (Action::Put(_) | Action::Delete, None) => Reach::All,
        (Action::Put(_) | Action::Delete, Some(context)) => Reach::Only(&context.shown),
        (Action::Remove(member), _) => Reach::Only(std::slice::from_ref(member)),
        _ => Reach::Only(&[]),
    }
}

/// The history of a key, with an index.
struct Values<'a> {
    history: &'a [Operation],
    faults: &'a Faults,
    /// The write of each value.
    writes: BTreeMap<Value, &'a Operation>,
}

pub(super) fn check(history: &[Operation], faults: &Faults, verdict: &mut Verdict) {
    let writes = history.iter().filter(|write| write.may_have_written());
    let writes = writes.filter_map(|write| Some((write.request.value()?, write))).collect();
    let values = Values { history, faults, writes };
    for operation in history {
        match (&operation.request.action, operation.shown()) {
            (Action::Get, Some(shown)) => {
                values.check_written(operation, shown, verdict);
                values.check_not_expired(operation, shown, verdict);
                // The Redis port shows only one of several siblings.
                if operation.request.interface != Interface::Redis {
                    values.check_nothing_lost(operation, shown, verdict);
                    values.check_not_removed(operation, shown, verdict);
                }
            }
            (Action::Put(_), _) => check_merged(operation, verdict),
            _ => {}
        }
    }
}

impl Values<'_> {
    fn check_written(&self, read: &Operation, shown: &[Value], verdict: &mut Verdict) {
        verdict.cover(Rule::Written, 1);
        for value in shown {
            if self.writes.get(value).is_none_or(|write| read.end < write.start) {
                verdict.violate(Rule::Written, &format!("{value} was never written, or was gone"), &[read]);
            }
        }
    }

    fn check_not_expired(&self, read: &Operation, shown: &[Value], verdict: &mut Verdict) {
        let has_expired = |write: &&Operation| {
            let Some(ttl) = write.request.ttl else { return false };
            let error = self.faults.clock_error(&write.span()) + error_of_observer(read, self.faults);
            write.end + ttl + error + EXPIRY_MARGIN < read.start
        };
        verdict.cover(Rule::Expired, self.writes.values().any(has_expired).into());
        for write in shown.iter().filter_map(|value| self.writes.get(value).copied()).filter(has_expired) {
            verdict.violate(Rule::Expired, "a value has outlived its TTL", &[write, read]);
        }
    }

    fn check_nothing_lost(&self, read: &Operation, shown: &[Value], verdict: &mut Verdict) {
        let is_due = |write: &Operation| must_see(read, write, self.faults);
        let due = self.writes.values().filter(|write| is_due(write)).count();
        if due == 0 {
            return;
        }
        let (rule, covered) = if read.stage == Stage::Final { (Rule::Durable, due) } else { (Rule::Fresh, 1) };
        verdict.cover(rule, covered);
        if let Some(lost) = self.unexplained(read, shown).into_iter().find(|write| is_due(write)) {
            verdict.violate(rule, "an acknowledged write is missing", &[lost, read]);
        }
    }

    /// Returns the writes whose absence from a read nothing explains, the latest first.
    ///
    /// A write is explained if the read shows it, if it may have expired, or if an explained write may have replaced it.
    /// Deletes need no explanation. So two puts cannot excuse each other's loss.
    fn unexplained(&self, read: &Operation, shown: &[Value]) -> Vec<&Operation> {
        let earlier = self.history.iter().rev().filter(|write| write.may_have_written() && write.start < read.end);
        let mut open: Vec<&Operation> = earlier.collect();
        let mut explained: BTreeSet<Value> = shown.iter().copied().collect();
        let mut replaced_before = Duration::ZERO;
        loop {
            let count = open.len();
            open.retain(|write| {
                if let Some(value) = write.request.value()
                    && !explained.contains(&value)
                    && replaced_before <= write.start
                    && !may_have_expired(write, read, self.history, self.faults)
                {
                    return true;
                }
                match reach(write) {
                    Reach::All => replaced_before = replaced_before.max(write.end),
                    Reach::Only(values) => explained.extend(values),
                }
                false
            });
            if open.len() == count {
                return open;
            }
        }
    }

    fn check_not_removed(&self, read: &Operation, shown: &[Value], verdict: &mut Verdict) {
        let seen = self.history.iter().filter(|write| write.request.is_write() && must_see(read, write, self.faults));
        let seen: Vec<&Operation> = seen.collect();
        let remover = |write: &Operation| seen.iter().find(|later| self.must_replace(later, write));
        verdict.cover(Rule::Removed, self.writes.values().any(|write| remover(write).is_some()).into());
        for write in shown.iter().filter_map(|value| self.writes.get(value)) {
            if let Some(remover) = remover(write) {
                verdict.violate(Rule::Removed, "a value is back", &[write, remover, read]);
            }
        }
    }

    fn must_replace(&self, later: &Operation, write: &Operation) -> bool {
        let is_in_reach = match reach(later) {
            Reach::All => true,
            Reach::Only(values) => write.request.value().is_some_and(|value| values.contains(&value)),
        };
        // A retry that is not recognised is a second write of the same value, which `later` need not have seen.
        let is_single = write.attempts == 1;
        is_in_reach
            && is_single
            && must_see(later, write, self.faults)
            && !may_have_expired(write, later, self.history, self.faults)
    }
}

fn check_merged(put: &Operation, verdict: &mut Verdict) {
    let has_siblings = put.request.context.as_ref().is_some_and(|context| context.shown.len() > 1);
    if has_siblings && !put.request.is_merged {
        verdict.cover(Rule::Merged, 1);
        if put.is_acknowledged() {
            verdict.violate(Rule::Merged, "siblings were dropped unnoticed", &[put]);
        }
    }
}

/// Checks that a key with one writer ends with its last acknowledged put, or with a write after that. On the Redis port,
/// this also means that no earlier write hides it.
pub(super) fn check_last_write(history: &[Operation], faults: &Faults, verdict: &mut Verdict) {
    let writes: Vec<&Operation> = history.iter().filter(|write| write.may_have_written()).collect();
    let Some(last) = writes.iter().rposition(|write| is_durable(write, faults)) else { return };
    let is_timed_right = writes.iter().all(|write| faults.clock_error(&write.span()).is_zero());
    let was_hidden = history.iter().any(|read| {
        read.stage == Stage::Carried && read.request.action == Action::Get && writes[last].end < read.start
    });
    for read in history.iter().filter(|read| read.stage == Stage::Final) {
        // Of siblings, the Redis port shows the newest by the nodes' clocks. An earlier round has judged a hidden one.
        if read.request.interface == Interface::Redis && (!is_timed_right || was_hidden) {
            continue;
        }
        let Some(shown) = read.shown() else { continue };
        let leaves_nothing =
            |write: &&Operation| write.request.value().is_none() || may_have_expired(write, read, history, faults);
        if writes[last..].iter().any(leaves_nothing) {
            continue;
        }
        verdict.cover(Rule::LastWrite, 1);
        if !writes[last..].iter().filter_map(|write| write.request.value()).any(|value| shown.contains(&value)) {
            verdict.violate(Rule::LastWrite, "the last put is lost or hidden", &[writes[last], read]);
        }
    }
}
