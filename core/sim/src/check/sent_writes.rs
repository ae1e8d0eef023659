//! The writes that clients have sent and the versions that stand, which `replacements` compares.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use quorate_core::causality::{self, Dot, Timestamp, VersionVector};
use quorate_core::id::{Key, RequestKey, Token};
use quorate_core::limits::WRITE_LEASE;
use quorate_core::request::{Operation, Request};
use quorate_core::time::Time;

use super::oracle::hash_of;
use super::rejections::Outcome;

/// In a run without an end, a request is forgotten this long after its outcome was known.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);

/// The hash of a write's value, or `None` for a delete, and its idempotency key.
type Signature = (Option<u64>, Option<RequestKey>);

/// One attempt of a client to write.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) signature: Signature,
    pub(super) context: Option<VersionVector>,
    pub(super) at: Time,
    /// The time at which its client stopped waiting, and what it knew then.
    pub(super) end: Option<(Time, Outcome)>,
    /// True if the cluster version promised that it does not take effect late.
    is_guarded: bool,
    /// The time at which its node read it.
    received_at: Option<Time>,
    /// True if its connection was closed without a response.
    is_closed: bool,
}

/// A write that no decided write has replaced since it was decided itself. Only the oracle knows of proposals.
#[derive(Clone, Debug)]
pub(super) struct Standing {
    pub(super) signature: Signature,
    /// The earliest time at which it may have been sent.
    pub(super) sent_at: Time,
    pub(super) timestamp: Timestamp,
    pub(super) is_acknowledged: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Writes {
    pub(super) sent: BTreeMap<Token, Sent>,
    pub(super) standing: BTreeMap<Dot, Standing>,
}

/// The requests and the standing writes of each plain key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replacements(pub(super) BTreeMap<Key, Writes>);

impl Sent {
    /// Returns true if a write was sent after this attempt's client had stopped waiting.
    pub(super) fn had_ended_before(&self, other: &Standing) -> bool {
        self.is_guarded && self.end.is_some_and(|(at, _)| at < other.sent_at)
    }

    /// Returns true if its connection was closed, and the lease with which its node may have forwarded it still runs.
    pub(super) fn has_open_lease(&self, now: Time) -> bool {
        self.is_closed && self.received_at.is_some_and(|at| now <= at + WRITE_LEASE)
    }
}

impl Replacements {
    pub(super) fn begin(&mut self, token: Token, request: &Request, at: Time, is_guarded: bool) {
        let Operation::Write { value, context, request_key } = &request.operation else { return };
        let signature = (value.value().map(hash_of), *request_key);
        let context = context.as_deref().map(|text| causality::decode_unverified(text).unwrap_or_default());
        let sent = Sent { signature, context, at, end: None, is_guarded, received_at: None, is_closed: false };
        self.0.entry(request.key.clone()).or_default().sent.insert(token, sent);
    }

    fn update(&mut self, key: &Key, token: Token, update: impl FnOnce(&mut Sent)) {
        if let Some(sent) = self.0.get_mut(key).and_then(|writes| writes.sent.get_mut(&token)) {
            update(sent);
        }
    }

    pub(crate) fn receive(&mut self, key: &Key, token: Token, now: Time) {
        self.update(key, token, |sent| sent.received_at = Some(now));
    }

    pub(crate) fn close(&mut self, key: &Key, token: Token) {
        self.update(key, token, |sent| sent.is_closed = true);
    }

    pub(crate) fn end(&mut self, key: &Key, token: Token, outcome: Outcome, now: Time) {
        self.update(key, token, |sent| sent.end = Some((now, outcome)));
    }

    /// Records the dot with which an attempt was acknowledged.
    pub(super) fn acknowledge(&mut self, key: &Key, token: Token, dot: Dot) {
        let Some(Writes { sent, standing, .. }) = self.0.get_mut(key) else { return };
        let (Some(sent), Some(standing)) = (sent.get(&token), standing.get_mut(&dot)) else { return };
        standing.is_acknowledged = true;
        // With an idempotency key, the dot may be that of an earlier attempt.
        if sent.signature.1.is_none() {
            standing.sent_at = sent.at;
        }
    }

    /// Forgets old requests, in a run without an end.
    pub(crate) fn settle(&mut self, now: Time) {
        self.forget_ended(|at| at + FORGOTTEN_AFTER < now);
    }

    /// Forgets these keys, and the requests that ended before a time.
    pub(super) fn prune(&mut self, gone: &BTreeSet<Key>, before: Time) {
        self.0.retain(|key, _| !gone.contains(key));
        self.forget_ended(|at| at < before);
    }

    /// Keeps the requests of unknown outcome, which may still explain a version.
    fn forget_ended(&mut self, is_old: impl Fn(Time) -> bool) {
        for writes in self.0.values_mut() {
            writes
                .sent
                .retain(|_, sent| sent.end.is_none_or(|(at, outcome)| outcome == Outcome::Unknown || !is_old(at)));
        }
    }
}
