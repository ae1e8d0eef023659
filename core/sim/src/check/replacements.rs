//! Compares what a write replaced with what its client asked for, so that no node is taken at its word:
//!
//! * A write with a context replaces no value that the context does not cover.
//! * A context covers no value that its response did not show.
//! * A write without a context neither replaces nor hides one that was sent after its client had stopped waiting.
//!
//! A version is traced to its request by its value and its idempotency key. If several requests fit, as with deletes
//! and retries, one of them must justify all that it replaced.

use alloc::format;
use alloc::vec::Vec;

use quorate_core::causality::{self, Dot, Version, VersionVector};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::Strategy;
use quorate_core::id::Key;
use quorate_core::request::Success;

use super::checker::Checker;
use super::exemption::Exemption;
use super::invariant::Invariant;
use super::oracle::{hash_of, violation};
use super::sent_writes::{Sent, Standing};
use crate::world::{Cluster, Host};

/// Returns true if every running node has a cluster version that rejects late writes.
pub(super) fn rejects_late_writes(cluster: &Cluster) -> bool {
    cluster.hosts().filter_map(Host::control).all(|node| node.cluster_version() >= ClusterVersion::KEPT_WRITES)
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
        let has_open_lease = requests.iter().any(|sent| sent.has_open_lease(minted_at));
        if let Some((invariant, detail)) = objections.and_then(|mut all| all.pop())
            && !self.excuses.excuse(key, &[(Exemption::OpenLease, invariant == Invariant::OneEffect && has_open_lease)])
        {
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
