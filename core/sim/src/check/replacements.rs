//! Compares what a write replaced with what its client asked for, so that no node is taken at its word:
//!
//! * A write with a context replaces no value that the context does not cover.
//! * A context covers no value that its response did not show.
//! * A write without a context neither replaces nor hides one that was sent after its client had stopped waiting.
//!
//! A version is traced to its request by its value and its idempotency key. If several requests fit, as with deletes
//! and retries, one of them must justify all that it replaced.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::causality::{self, Dot, Timestamp, Version, VersionVector};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::Strategy;
use quorate_core::id::{Key, RequestKey, Token};
use quorate_core::request::{Operation, Request, Success};
use quorate_core::time::Time;

use super::checker::Checker;
use super::invariant::Invariant;
use super::oracle::{hash_of, violation};
use super::rejections::Outcome;
use crate::world::{Cluster, Host};

/// In a run without an end, a request is forgotten this long after its outcome was known.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);

/// The hash of a write's value, or `None` for a delete, and its idempotency key.
type Signature = (Option<u64>, Option<RequestKey>);

/// One attempt of a client to write.
#[derive(Clone, Debug)]
struct Sent {
    signature: Signature,
    context: Option<VersionVector>,
    at: Time,
    /// The time at which its client stopped waiting, and what it knew then.
    end: Option<(Time, Outcome)>,
    /// True if the cluster version promised that it does not take effect late.
    is_guarded: bool,
}

/// A write that no decided write has replaced since it was decided itself. Only the oracle knows of proposals.
#[derive(Clone, Debug)]
struct Standing {
    signature: Signature,
    /// The earliest time at which it may have been sent.
    sent_at: Time,
    timestamp: Timestamp,
    is_acknowledged: bool,
}

#[derive(Clone, Debug, Default)]
struct Writes {
    sent: BTreeMap<Token, Sent>,
    standing: BTreeMap<Dot, Standing>,
}

/// The requests and the standing writes of each plain key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replacements(BTreeMap<Key, Writes>);

/// Returns true if every running node has a cluster version that rejects late writes.
pub(super) fn rejects_late_writes(cluster: &Cluster) -> bool {
    cluster.hosts().filter_map(Host::control).all(|node| node.cluster_version() >= ClusterVersion::KEPT_WRITES)
}

impl Sent {
    /// Returns true if a write was sent after this attempt's client had stopped waiting.
    fn had_ended_before(&self, other: &Standing) -> bool {
        self.is_guarded && self.end.is_some_and(|(at, _)| at < other.sent_at)
    }
}

impl Replacements {
    pub(super) fn begin(&mut self, token: Token, request: &Request, at: Time, is_guarded: bool) {
        let Operation::Write { value, context, request_key } = &request.operation else { return };
        let signature = (value.value().map(hash_of), *request_key);
        let context = context.as_deref().map(|text| causality::decode_unverified(text).unwrap_or_default());
        let sent = Sent { signature, context, at, end: None, is_guarded };
        self.0.entry(request.key.clone()).or_default().sent.insert(token, sent);
    }

    pub(crate) fn end(&mut self, key: &Key, token: Token, outcome: Outcome, now: Time) {
        if let Some(sent) = self.0.get_mut(key).and_then(|writes| writes.sent.get_mut(&token)) {
            sent.end = Some((now, outcome));
        }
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

/// Returns true if a node resolves the key by last-writer-wins. A layout can change that.
fn is_lww(cluster: &Cluster, key: &Key) -> bool {
    let layouts = cluster.hosts().filter_map(Host::control).map(|node| node.rings().layout());
    let mut strategies = layouts.map(|layout| layout.strategies().unwrap_or(&cluster.setting.strategies));
    strategies.any(|strategies| strategies.of(key) == Strategy::Lww)
}

impl Checker {
    /// Checks what a write replaces, when it gets its dot. Without its version, it can only be recorded.
    pub(super) fn check_replaced_versions(
        &mut self,
        cluster: &Cluster,
        key: &Key,
        dot: Dot,
        replaces: &VersionVector,
        version: Option<&Version>,
    ) {
        let Some(writes) = self.replacements.0.get_mut(key) else { return };
        let replaced: Vec<(Dot, Standing)> = writes.standing.extract_if(.., |old, _| replaces.covers(*old)).collect();
        let Some(version) = version.filter(|_| !self.crdts.has(key)) else { return };
        let Some((minted_at, request_key)) = self.oracle.origin(key, dot) else { return };
        let signature = (version.value.value().map(hash_of), request_key);
        let writes = &self.replacements.0[key];
        let requests: Vec<&Sent> = writes.sent.values().filter(|sent| sent.signature == signature).collect();
        let Some(sent_at) = requests.first().map(|sent| sent.at) else { return };

        let is_lww = is_lww(cluster, key);
        let is_hidden = |other: &Standing| other.sent_at < minted_at && other.timestamp < version.stamp;
        let objection = |sent: &&Sent| match &sent.context {
            // Under last-writer-wins, a write replaces all that it finds, whatever its context.
            Some(_) if is_lww => None,
            Some(context) => {
                let mut outside = replaced.iter().filter(|(old, _)| !context.covers(*old));
                let (unseen, _) = outside.find(|(old, write)| {
                    self.must_stay(cluster, key, *old, write) && !self.oracle.is_replaced(key, *old, Some(dot))
                })?;
                Some((Invariant::SiblingsFollowHistory, format!("it replaces {unseen}, which its client had not seen")))
            }
            None => {
                let hidden = writes.standing.iter().filter(|(_, other)| is_hidden(other));
                let mut affected = replaced.iter().map(|(old, write)| (old, write)).chain(hidden);
                let (newer, _) = affected.find(|(_, other)| sent.had_ended_before(other))?;
                let detail =
                    format!("it replaces or hides {newer}, which was sent after its client had stopped waiting");
                Some((Invariant::OneEffect, detail))
            }
        };
        let objections: Option<Vec<_>> = requests.iter().map(objection).collect();
        if let Some((invariant, detail)) = objections.and_then(|mut all| all.pop()) {
            self.report([violation(invariant, cluster.now, key, dot, &detail)]);
        }
        let standing = Standing { signature, sent_at, timestamp: version.stamp, is_acknowledged: false };
        self.replacements.0.entry(key.clone()).or_default().standing.insert(dot, standing);
    }

    /// Checks that the context of a response covers no value besides those that it has shown to its client.
    pub(super) fn check_context(
        &mut self,
        cluster: &Cluster,
        key: &Key,
        success: &Success,
        is_shown: impl Fn(Dot) -> bool,
    ) {
        // Under last-writer-wins, a response hides the older values on purpose.
        if self.crdts.has(key) || is_lww(cluster, key) {
            return;
        }
        let Some(writes) = self.replacements.0.get(key) else { return };
        let Ok(context) = causality::decode_unverified(&success.context) else { return };
        let mut hidden = writes.standing.iter().filter(|(dot, _)| context.covers(**dot) && !is_shown(**dot));
        let unseen = hidden.find(|(dot, write)| {
            self.must_stay(cluster, key, **dot, write) && !self.oracle.is_replaced(key, **dot, None)
        });
        let detail = "a context covers it, although its response did not show it";
        let found = unseen.map(|(dot, _)| violation(Invariant::SiblingsFollowHistory, cluster.now, key, *dot, detail));
        self.report(found);
    }

    /// Returns true if only a client that has seen a write may remove it. Stores collect tombstones and expired values
    /// by themselves, drop one dot of a write that has two, and may lose a write that was never acknowledged.
    fn must_stay(&self, cluster: &Cluster, key: &Key, dot: Dot, write: &Standing) -> bool {
        let is_value = write.signature.0.is_some();
        let latest = || cluster.hosts().map(|host| host.latest_wall(cluster.now)).max();
        let has_expired = self.oracle.deadline(key, dot).is_some_and(|deadline| Some(deadline) <= latest());
        let has_second_dot = self.oracle.is_known(key, dot, |other| other != dot);
        write.is_acknowledged && is_value && !has_expired && !has_second_dot
    }
}
