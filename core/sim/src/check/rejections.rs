//! Checks that a put or delete has no effect, then or later, if its error promises none. `crdt` does so for keys with
//! changes.

use alloc::collections::BTreeMap;
use alloc::format;

use quorate_core::causality::{Content, Dot, SiblingSet};
use quorate_core::error::RequestError;
use quorate_core::id::{Key, RequestKey};
use quorate_core::time::Time;

use super::invariant::Invariant;
use super::oracle::{Oracle, hash_of, violation};
use super::verdict::Violation;
use crate::clients::ClientCall;

/// What a version reveals about its request: the hash of the value, or `None` for a delete, and the idempotency key.
type Signature = (Option<u64>, Option<RequestKey>);

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Acknowledged,
    /// It has failed with this code, which promises no effect.
    Rejected(&'static str),
    Unknown,
}

impl Outcome {
    pub(super) const fn of(error: &RequestError) -> Self {
        if error.may_have_taken_effect() { Self::Unknown } else { Self::Rejected(error.code()) }
    }
}

/// The attempts with one signature, since the last one that was acknowledged.
#[derive(Clone, Debug, Default)]
struct Attempts {
    since: Time,
    /// The number that are in flight or of unknown outcome.
    unresolved: usize,
    rejection: Option<&'static str>,
    /// A version that one of them has written.
    effect: Option<Dot>,
}

/// The unacknowledged attempts of each key.
#[derive(Clone, Debug, Default)]
pub(super) struct Rejections(BTreeMap<Key, BTreeMap<Signature, Attempts>>);

fn signature(call: &ClientCall) -> Signature {
    (call.value().as_ref().map(hash_of), call.options.request_key)
}

impl Rejections {
    pub(super) fn begin(&mut self, call: &ClientCall, since: Time) {
        let attempts = self.0.entry(call.key().clone()).or_default().entry(signature(call));
        attempts.or_insert_with(|| Attempts { since, ..Attempts::default() }).unresolved += 1;
    }

    pub(super) fn end(&mut self, call: &ClientCall, outcome: Outcome, now: Time) -> Option<()> {
        let (of_key, signature) = (self.0.get_mut(call.key())?, signature(call));
        let attempts = of_key.get_mut(&signature)?;
        let unresolved = attempts.unresolved.saturating_sub(1);
        match outcome {
            Outcome::Acknowledged if unresolved == 0 => _ = of_key.remove(&signature),
            Outcome::Acknowledged => *attempts = Attempts { since: now, unresolved, ..Attempts::default() },
            Outcome::Rejected(code) => (attempts.unresolved, attempts.rejection) = (unresolved, Some(code)),
            Outcome::Unknown => {}
        }
        Some(())
    }

    /// Forgets the puts from before a time. An old delete of unknown outcome may still explain a tombstone.
    pub(super) fn prune(&mut self, before: Time) {
        self.0.retain(|_, of_key| {
            of_key
                .retain(|(value, _), attempts| attempts.since >= before || value.is_none() && attempts.unresolved > 0);
            !of_key.is_empty()
        });
    }

    /// Records the versions of a store or a response, and reports those that only rejected attempts can have written.
    pub(super) fn check(&mut self, oracle: &Oracle, now: Time, key: &Key, set: &SiblingSet) -> Option<Violation> {
        let of_key = self.0.get_mut(key)?;
        for (dot, version) in set.live().filter(|(_, version)| !matches!(version.value, Content::Ended(_))) {
            if let Some((at, request)) = oracle.origin(key, dot)
                && let Some(attempts) = of_key.get_mut(&(version.value.value().map(hash_of), request))
                && at > attempts.since
            {
                attempts.effect = Some(dot);
            }
        }
        of_key.values_mut().filter(|attempts| attempts.unresolved == 0).find_map(|attempts| {
            let (dot, code) = (attempts.effect?, attempts.rejection.take()?);
            let detail = format!("it was written, although its request was rejected with `{code}`");
            Some(violation(Invariant::OneEffect, now, key, dot, &detail))
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::causality::{Timestamp, Version};
    use quorate_core::id::Token;

    use super::*;
    use crate::check::Checker;
    use crate::check::fixtures::{cart, dot, vector};
    use crate::{ClientOperation, RequestOptions, Setting};

    #[test]
    fn a_version_needs_an_attempt_that_was_not_rejected() {
        let put = ClientOperation::Put { key: cart(), value: "milk".into(), informed: false };
        let rejected = Outcome::Rejected("not_ready");
        for operation in [put, ClientOperation::Delete { key: cart(), informed: false }] {
            let call = ClientCall { client: "alice".into(), operation, options: RequestOptions::default() };
            let version = Version { stamp: Timestamp::default(), value: call.value().into(), request: None };
            let set = SiblingSet::shown(vector(&[1]), [(dot(1), version)]);
            for (other, violations) in [(rejected, 1), (Outcome::Unknown, 0), (Outcome::Acknowledged, 0)] {
                let (mut checker, now) = (Checker::new(Setting::default().replication, false), Time::from_ms(1));
                (0..2).for_each(|_| checker.rejections.begin(&call, Time::ZERO));
                checker.oracle.mint(now, &cart(), dot(1), &vector(&[]), None);
                checker.end_write(Token(0), &call, other, now);
                checker.end_write(Token(1), &call, rejected, now);
                checker.check_rejections(now, &cart(), &set);
                assert_eq!(checker.violations.len(), violations, "{call:?}, {other:?}");
            }
        }
    }
}
