//! Passes the requests, responses and final states of keys with changes to their checks in `crdt`.

use alloc::format;
use alloc::sync::Arc;

use quorate_core::causality::{self, Dot, SiblingSet, VersionVector};
use quorate_core::change::Edit;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::Strategy;
use quorate_core::error::RequestError;
use quorate_core::hash::Position;
use quorate_core::id::{Key, Token};
use quorate_core::layout::RegionId;
use quorate_core::request::{Operation, Request, Success};
use quorate_core::shard::Shard;
use quorate_core::storage::StorageError;
use quorate_core::time::Time;

use super::checker::Checker;
use super::crdt::{Acknowledgement, Reading, changes_expiry};
use super::invariant::Invariant;
use super::replacements::rejects_late_writes;
use super::responses::quorum_region;
use crate::clients::{Attempt, ClientCall};
use crate::world::Cluster;
use crate::{ClientOperation, Fault};

/// Returns true if every region whose quorum a request needs has more owners of its key than `quorum`. A request for a
/// slice that is moving needs a quorum under each active layout, and may need two regions.
fn has_spare_owner(cluster: &Cluster, open: &Attempt, quorum: usize) -> bool {
    let Some(rings) = cluster.rings() else { return false };
    let position = Position::of(open.call.key());
    let only = quorum_region(cluster, open).filter(|_| rings.is_settled(position.slice()));
    let is_needed = |owner| only.is_none_or(|region| cluster.region_of(owner) == region);
    let local = rings.writing(position.slice()).iter().map(|active| &**active);
    local.chain(rings.remote_write_rings(position.slice())).all(|active| {
        let owners = active.ring.preference_list(position).primaries();
        owners.len() > quorum || !owners.iter().any(is_needed)
    })
}

impl Checker {
    /// Records that a client sends a write. The oracle of plain values does not check a key with changes.
    pub(crate) fn begin_write(&mut self, cluster: &Cluster, token: Token, call: &Arc<ClientCall>, request: &Request) {
        let now = cluster.now;
        self.losses.begin(token, call.key().clone(), call.options.quorum);
        let has_context = matches!(request.operation, Operation::Write { context: Some(_), .. });
        if self.crdts.begin(token, call, has_context, now) {
            self.oracle.exempt(call.key());
        } else {
            self.rejections.begin(call, now);
            self.replacements.begin(token, request, now, rejects_late_writes(cluster));
        }
    }

    /// Checks that a full set rejects no removal, and that a single full disk fails no change.
    pub(super) fn check_crdt_error(&mut self, cluster: &Cluster, open: &Attempt, error: &RequestError) {
        let ClientOperation::Change { key, change } = &open.call.operation else { return };
        if matches!((&change.edit, error), (Edit::Remove(_), RequestError::CrdtFull { .. })) {
            self.breaks(Invariant::FullSetsShrink, cluster.now, format!("a removal from {key:?} failed: {error}"));
        }
        let faults = self.tally.faults.iter().filter(|(fault, _)| **fault != Fault::Reordering);
        let quorum = open.call.options.quorum.or_else(|| self.replications.all().map(|quorums| quorums.w.get()).max());
        if *error == RequestError::Storage(StorageError::Full)
            && faults.eq([(&Fault::DiskFull, &1)])
            && quorum.is_some_and(|quorum| has_spare_owner(cluster, open, usize::from(quorum)))
        {
            let detail = format!("a change of {key:?} failed, although the only fault is one full disk: {error}");
            self.breaks(Invariant::HealedCoreProgresses, cluster.now, detail);
        }
    }

    /// Checks a change that was acknowledged without a write. It must not be a TTL change of a key that exists.
    pub(super) fn check_unwritten_change(&mut self, now: Time, open: &Attempt, success: &Success) {
        if changes_expiry(&open.call) && !success.set.values().is_empty() {
            let detail = format!("a change of the TTL of {:?} was acknowledged, but not written", open.call.key());
            self.breaks(Invariant::AcknowledgedIsKept, now, detail);
        }
    }

    /// Records an acknowledged write. Call it after the oracle has counted the acknowledgement.
    pub(super) fn note_crdt_write(
        &mut self,
        cluster: &Cluster,
        (token, open): (Token, &Attempt),
        success: &Success,
        (dot, is_strict): (Dot, bool),
    ) {
        let (key, seen) = (open.call.key(), success.set.context().clone());
        let routing = cluster.hosts[open.host].shards().iter().find_map(Shard::routing);
        // A retry that finds another attempt changes nothing, whatever it sees. Both may have waited in one queue.
        let is_retry = self.oracle.minted_at(key, dot).is_some_and(|at| {
            at < open.began || open.call.options.request_key.is_some() && self.oracle.has_minted_after(key, &seen, at)
        });
        let mut replaced = match (&success.changed, routing) {
            _ if is_retry => VersionVector::new(),
            (Some(_), _) => seen.clone(),
            (None, Some(routing)) => causality::decode(&routing.secret, key, &success.context).unwrap_or_default(),
            (None, None) => VersionVector::new(),
        };
        replaced.insert(dot);
        let strict_order = (is_strict && self.overlapping()).then(|| self.oracle.acknowledgements());
        let written_after = if is_retry { Time::ZERO } else { open.began };
        let expiry = success.set.expires_at().filter(|_| !is_retry);
        let region = self.write_quorum_region(cluster, open, success);
        let mut routings = cluster.hosts.iter().filter_map(|host| host.shards().iter().find_map(Shard::routing));
        let is_dated = routings.all(|routing| routing.rings.layout().cluster_version() >= ClusterVersion::KEPT_WRITES);
        let acknowledgement = Acknowledgement {
            dot,
            seen,
            replaced,
            expiry,
            strict_order,
            region,
            written_after,
            is_dated,
            at: cluster.now,
        };
        self.crdts
            .acknowledge(key, token, acknowledgement, |dot| cluster.has_forgotten(Position::of(key).slice(), dot));
    }

    /// Checks a reader's view of a key. See [`Reading::after`].
    pub(super) fn check_crdt(
        &mut self,
        cluster: &Cluster,
        key: &Key,
        set: &SiblingSet,
        (after, region): (Option<u64>, Option<RegionId>),
        began: Time,
    ) {
        if self.crdts.has(key) {
            let last_writer_wins = cluster.setting.strategies.of(key) == Strategy::Lww;
            let reading =
                Reading { after, region, began, now: cluster.now, skew: self.clocks.skew(), last_writer_wins };
            let found = self.crdts.check(key, set, reading, &mut self.excuses);
            self.report(found);
        }
    }
}
