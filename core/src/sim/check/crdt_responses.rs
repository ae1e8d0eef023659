//! Passes the requests, responses and final states of keys with changes to their checks in `crdt`.

use alloc::format;
use alloc::sync::Arc;

use super::checker::Checker;
use super::crdt::{Acknowledgement, Reading};
use super::invariant::Invariant;
use crate::causality::{self, Dot, SiblingSet, VersionVector};
use crate::change::Edit;
use crate::config::Strategy;
use crate::error::RequestError;
use crate::hash::Position;
use crate::id::{Key, Token};
use crate::request::Success;
use crate::shard::Shard;
use crate::sim::ClientOperation;
use crate::sim::clients::{Attempt, ClientCall};
use crate::sim::world::Cluster;
use crate::time::Time;

impl Checker {
    /// Records that a client sends a write. The oracle of plain values does not check a key with changes.
    pub(crate) fn begin_write(&mut self, token: Token, call: &Arc<ClientCall>, now: Time) {
        self.losses.begin(token, call.key().clone());
        if self.crdts.begin(token, call, now) {
            self.oracle.exempt(call.key());
        }
    }

    pub(super) fn check_crdt_error(&mut self, now: Time, token: Token, open: &Attempt, error: &RequestError) {
        if !matches!(error, RequestError::QuorumNotMet { .. } | RequestError::Timeout { .. } | RequestError::Storage(_))
        {
            self.crdts.cancel(open.asked.key(), token);
        }
        if let (ClientOperation::Change { key, change }, RequestError::CrdtFull { .. }) = (&open.asked.operation, error)
            && matches!(change.edit, Edit::Remove(_))
        {
            self.breaks(Invariant::FullSetsShrink, now, format!("a removal from {key:?} failed: {error}"));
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
        let (key, seen) = (open.asked.key(), success.set.context().clone());
        let routing = cluster.hosts[open.host].shards().iter().find_map(Shard::picture);
        // A retry that finds its earlier attempt changes nothing, whatever it sees.
        let is_retry = self.oracle.minted_at(key, dot).is_some_and(|at| at < open.began);
        let mut replaced = match (&success.changed, routing) {
            _ if is_retry => VersionVector::new(),
            (Some(_), _) => seen.clone(),
            (None, Some(routing)) => causality::decode(&routing.secret, key, &success.context).unwrap_or_default(),
            (None, None) => VersionVector::new(),
        };
        replaced.insert(dot);
        let strict_order = (is_strict && self.overlapping()).then(|| self.oracle.acknowledgements());
        let written_after = if is_retry { Time::ZERO } else { open.began };
        let expiry = success.set.ends_at().filter(|_| !is_retry);
        let acknowledgement =
            Acknowledgement { dot, seen, replaced, expiry, strict_order, written_after, at: cluster.now };
        self.crdts
            .acknowledge(key, token, acknowledgement, |dot| cluster.has_forgotten(Position::of(key).slice(), dot));
    }

    /// Checks a reader's view of a key. See [`Reading::after`].
    pub(super) fn check_crdt(
        &mut self,
        cluster: &Cluster,
        key: &Key,
        set: &SiblingSet,
        after: Option<u64>,
        began: Time,
    ) {
        if self.crdts.has(key) {
            let (are_clocks_right, has_refused_dots) = (self.clocks.were_right(), self.oracle.has_refused_dots(key));
            let last_writer_wins = cluster.setting.strategies.of(key) == Strategy::Lww;
            let reading =
                Reading { after, began, now: cluster.now, are_clocks_right, last_writer_wins, has_refused_dots };
            self.report(self.crdts.check(key, set, reading));
        }
    }
}
