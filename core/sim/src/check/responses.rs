//! Checks the responses to reads and writes of eventual keys against the oracle.

use alloc::format;

use quorate_core::causality::{self, Dot, SiblingSet};
use quorate_core::config::Strategy;
use quorate_core::event::OperationKind;
use quorate_core::hash::Position;
use quorate_core::id::{Key, Token};
use quorate_core::layout::RegionId;
use quorate_core::node::Node;
use quorate_core::request::{Reply, Success};
use quorate_core::time::Time;

use super::checker::Checker;
use super::exemption::Exemption;
use super::invariant::Invariant;
use super::oracle::ReadResult;
use super::rejections::Outcome;
use super::sessions::Facts;
use super::verdict::{CoverageMark, Violation};
use crate::ClientOperation;
use crate::clients::{Attempt, ClientCall};
use crate::world::Cluster;

impl Checker {
    /// Records the end of an attempt, unless it is a read.
    pub(crate) fn end_write(&mut self, token: Token, call: &ClientCall, outcome: Outcome, now: Time) {
        if outcome != Outcome::Acknowledged {
            self.losses.give_up(token);
        }
        if matches!(outcome, Outcome::Rejected(_)) {
            self.crdts.cancel(call.key(), token);
        }
        if call.kind() != OperationKind::Get {
            self.rejections.end(call, outcome, now);
            self.replacements.end(call.key(), token, outcome, now);
            self.check_rejections(now, call.key(), &SiblingSet::new());
        }
    }

    pub(super) fn check_rejections(&mut self, now: Time, key: &Key, set: &SiblingSet) {
        if !self.crdts.has(key) {
            let found = self.rejections.check(&self.oracle, now, key, set);
            self.report(found);
        }
    }

    /// Checks that a delete, or a write with a TTL, without a context has seen what a strict read would see. A value
    /// that it missed would never be removed.
    fn check_removal(&mut self, cluster: &Cluster, open: &Attempt, success: &Success) {
        let removes = match open.call.operation {
            ClientOperation::Delete { informed, .. } => !informed,
            ClientOperation::Put { informed, .. } => !informed && open.call.options.ttl_s.is_some(),
            ClientOperation::Get { .. } | ClientOperation::Change { .. } => false,
        };
        let (key, strict) = (open.call.key(), removes && self.overlapping());
        let shown =
            ReadResult { key, set: &success.set, strict, region: quorum_region(cluster, open), before: open.before };
        let slice = Position::of(key).slice();
        let exemptions = [
            (Exemption::SloppyQuorum, self.is_put_below_r(open)),
            (Exemption::RemovedNode, self.has_abandoned_responder(cluster, success)),
        ];
        if let Some(missed) = self.oracle.check_read(cluster.now, shown, |dot| cluster.has_forgotten(slice, dot))
            && !self.excuses.excuse(key, &exemptions)
        {
            let detail = format!("a delete or a write with a TTL was acknowledged and left a value: {}", missed.detail);
            self.report([Violation { invariant: Invariant::DeletedStaysDeleted, detail, ..missed }]);
        }
    }

    fn has_abandoned_responder(&self, cluster: &Cluster, success: &Success) -> bool {
        success.responders.successful.iter().any(|node| self.outages.is_abandoned(cluster, node))
    }

    /// Returns true for a put that has asked to be accepted by fewer owners than a read needs. It cannot see the others.
    fn is_put_below_r(&self, open: &Attempt) -> bool {
        let is_below_r = |w| self.replications.all().any(|quorums| w < quorums.r.get());
        open.call.kind() == OperationKind::Put && open.call.options.quorum.is_some_and(is_below_r)
    }

    /// Checks that a write without a context or fallbacks has replaced every strict write acknowledged before it began.
    fn check_replacement(&mut self, cluster: &Cluster, open: &Attempt, success: &Success) {
        let is_blind = matches!(
            open.call.operation,
            ClientOperation::Delete { informed: false, .. } | ClientOperation::Put { informed: false, .. }
        );
        let exemptions = [
            (Exemption::SloppyQuorum, !success.responders.fallbacks.is_empty() || self.is_put_below_r(open)),
            (Exemption::RemovedNode, self.has_abandoned_responder(cluster, success)),
            (Exemption::Retry, self.is_earlier_attempt(cluster, open, success)),
        ];
        let (key, strict) = (open.call.key(), is_blind && self.overlapping());
        let shown =
            ReadResult { key, set: &success.set, strict, region: quorum_region(cluster, open), before: open.before };
        let slice = Position::of(key).slice();
        let missed = self.oracle.check_read(cluster.now, shown, |dot| cluster.has_forgotten(slice, dot));
        if let Some(found) = missed.or_else(|| self.oracle.check_replaced(cluster.now, shown))
            && !self.excuses.excuse(key, &exemptions)
        {
            let detail = format!("a write without a context left an earlier write as a sibling: {}", found.detail);
            self.report([Violation { invariant: Invariant::SiblingsFollowHistory, detail, ..found }]);
        }
    }

    /// Returns true if a write was recognised by its idempotency key, so that another attempt decided what it replaces.
    fn is_earlier_attempt(&self, cluster: &Cluster, open: &Attempt, success: &Success) -> bool {
        let Some(dot) = open.call.options.request_key.and_then(|request| success.set.find_request(request)) else {
            return false;
        };
        let is_from_elsewhere = self.writers.get(&dot.actor).copied() != cluster.index(&success.coordinator);
        is_from_elsewhere || open.tries > 0 || self.oracle.minted_at(open.call.key(), dot) < Some(open.began)
    }

    /// Checks a response to a client.
    pub(crate) fn check_reply(&mut self, cluster: &Cluster, token: Token, open: &Attempt, reply: &Reply) {
        self.end_write(
            token,
            &open.call,
            reply.as_ref().map_or_else(Outcome::of, |_| Outcome::Acknowledged),
            cluster.now,
        );
        let success = match reply {
            Ok(success) => success,
            Err(error) => {
                self.check_crdt_error(cluster, open, error);
                return self.count(error.code());
            }
        };
        let kind = open.call.kind();
        self.count(match kind {
            OperationKind::Get if success.set.values().is_empty() => "absent",
            OperationKind::Get => "found",
            OperationKind::Put | OperationKind::Delete => "written",
        });
        self.report(self.oracle.check_set(cluster.now, open.call.key(), &success.set));
        self.check_rejections(cluster.now, open.call.key(), &success.set);
        self.crdts.note_context(&open.call, &success.set);
        if kind == OperationKind::Get {
            self.check_read(cluster, token, open, success);
            return self.check_expiry(cluster, open, success);
        }
        if success.changed.is_some_and(|changed| changed.dot.is_none()) {
            self.check_unwritten_change(cluster.now, open, success);
            self.crdts.cancel(open.call.key(), token);
            return self.losses.give_up(token);
        }
        self.check_removal(cluster, open, success);
        self.check_replacement(cluster, open, success);
        self.note_write(cluster, token, open, success);
        if kind == OperationKind::Put && open.call.options.ttl_s.is_some() {
            self.check_ttl_clock(cluster, open, success);
        }
    }

    /// Checks a read against the history of its key, and against the client's session.
    pub(super) fn check_read(&mut self, cluster: &Cluster, token: Token, open: &Attempt, success: &Success) {
        let (now, key) = (cluster.now, open.call.key());
        let slice = Position::of(key).slice();
        let forgotten = |dot| cluster.has_forgotten(slice, dot);
        let is_sloppy = !self.replications.is_strict(open, success, |quorums| quorums.r.get());
        let is_abandoned = self.has_abandoned_responder(cluster, success);
        let strict = self.overlapping() && !is_sloppy && !is_abandoned;
        let read =
            ReadResult { key, set: &success.set, strict, region: quorum_region(cluster, open), before: open.before };
        // If a write and a later read are both strict, R + W > N, and the write's `w` is at least the cluster's W, the
        // read sees that write or a later one.
        let least_w = self.replications.overlapping_write_quorum(open.call.options.quorum, success);
        let requested = ReadResult { strict: open.call.options.strict, ..read };
        let broken = self.oracle.check_requested_quorums(now, requested, least_w, forgotten);
        let broken = broken.filter(|_| !self.excuses.excuse(key, &[(Exemption::RemovedNode, is_abandoned)]));
        // Other requests are held to the same whenever the cluster's quorums of owners have in fact responded.
        let stale = self.oracle.check_read(now, ReadResult { strict: self.overlapping(), ..read }, forgotten);
        let exemptions = [(Exemption::SloppyQuorum, is_sloppy), (Exemption::RemovedNode, is_abandoned)];
        let stale = stale.filter(|_| !self.excuses.excuse(key, &exemptions));
        self.report(broken.or(stale));
        if self.crdts.has(key) && is_abandoned && !is_sloppy {
            self.excuses.note(Exemption::RemovedNode, key);
        }
        self.check_context(cluster, key, success, |dot| success.set.contains(dot));
        self.check_crdt(
            cluster,
            key,
            &success.set,
            (Some(if strict { open.before } else { 0 }), read.region),
            open.began,
        );
        if cluster.setting.strategies.of(key) == Strategy::Lww {
            self.report(self.oracle.check_newest(now, read));
        }
        if let Some(sessions) = self.sessions.as_mut().filter(|_| !self.crdts.has(key)) {
            let facts = Facts { key, oracle: &self.oracle, forgotten: &forgotten };
            sessions.read(now, token, open, &success.set, &facts);
        }
    }

    /// Returns the dot of an acknowledged write: the version with the client's idempotency key, or else the only live
    /// version that the returned context covers. A CRDT or a newer value may hide that version from the response.
    fn dot_of(&self, open: &Attempt, success: &Success) -> Option<Dot> {
        let (key, named) = (open.call.key(), open.call.options.request_key);
        if let Some(changed) = success.changed {
            return changed.dot;
        }
        if let Some(dot) = named.and_then(|named| success.set.find_request(named)) {
            return Some(dot);
        }
        let seen = causality::decode_unverified(&success.context).ok()?;
        let mut fresh = success.set.live().map(|(dot, _)| dot).filter(|dot| seen.covers(*dot));
        let is_recent = |dot: &Dot| named.is_some() || self.oracle.minted_at(key, *dot) >= Some(open.began);
        fresh
            .next()
            .filter(|_| fresh.next().is_none())
            .or_else(|| self.oracle.last_in(key, &seen, named).filter(is_recent))
    }

    /// Returns the region in which a write can have a full quorum, or `None` for all. With a smaller `w`, the owners of
    /// its coordinator's region may still have responded, but the reply does not list those of the others.
    pub(super) fn write_quorum_region(&self, cluster: &Cluster, open: &Attempt, success: &Success) -> Option<RegionId> {
        match self.replications.full_write_quorum(open.call.options.quorum, success) {
            Some(_) => quorum_region(cluster, open),
            None => Some(cluster.region_of(&success.coordinator)),
        }
    }

    /// Records an acknowledged write, and the stores that must keep it.
    fn note_write(&mut self, cluster: &Cluster, token: Token, open: &Attempt, success: &Success) {
        let (now, key) = (cluster.now, open.call.key());
        let slice = Position::of(key).slice();
        let dot = self.dot_of(open, success);
        let Some(dot) = dot else {
            self.excuses.note(Exemption::Unchecked, key);
            return self.losses.give_up(token);
        };
        if open.tries > 0 && self.oracle.minted_at(key, dot).is_some_and(|at| at < open.began) {
            self.mark(CoverageMark::RetryRecognised);
        }
        if let Some(sessions) = self.sessions.as_mut().filter(|_| !self.crdts.has(key)) {
            let facts = Facts { key, oracle: &self.oracle, forgotten: &|dot| cluster.has_forgotten(slice, dot) };
            sessions.wrote(now, token, open, dot, &facts);
        }
        // The reply lists the owners of the newest layout. Under an older one a fallback may have made up the quorum,
        // or the client's smaller quorum may have been met by fewer of them.
        let rings = cluster.index(&success.coordinator).and_then(|host| cluster.hosts[host].control()).map(Node::rings);
        let is_settled =
            rings.is_some_and(|rings| rings.id.version == success.layout_version && rings.is_settled(slice));
        let has_fallback = !open.call.options.strict && !success.responders.fallbacks.is_empty();
        let is_reduced = open.call.options.quorum.is_some_and(|chosen| chosen < cluster.replication().w.get());
        let is_sloppy = !is_settled && (has_fallback || is_reduced);
        let strict = self.replications.is_strict(open, success, |quorums| quorums.w.get()) && !is_sloppy;
        let written = success.set.live().find(|(live, _)| *live == dot);
        written.into_iter().for_each(|(_, version)| self.oracle.know_version(key, dot, version));
        // Use the value that the client sent, not the one in the response: a retry may find the write superseded.
        self.oracle.acknowledge(now, key, dot, open.call.value().as_ref(), strict);
        let full_w = self.replications.full_write_quorum(open.call.options.quorum, success);
        let strict_w = if open.call.options.strict { full_w } else { None };
        self.oracle.note_quorum(key, self.write_quorum_region(cluster, open, success), strict_w);
        self.replacements.acknowledge(key, token, dot);
        self.check_context(cluster, key, success, |other| other == dot);
        if self.crdts.has(key) {
            self.note_crdt_write(cluster, (token, open), success, (dot, strict));
        }
        // After hinted handoff the write is on the target owner instead of the fallback.
        let targets = success.responders.fallbacks.iter().map(|pair| &pair.target);
        let stores =
            success.responders.successful.iter().chain(targets).filter_map(|node| cluster.index(node)).collect();
        self.losses.promise(token, (dot, strict), stores, |replaced| self.oracle.is_past(key, replaced, dot));
    }
}

/// Returns the region of the node that received a request, or `None` for all.
pub(super) fn quorum_region(cluster: &Cluster, open: &Attempt) -> Option<RegionId> {
    (!open.call.options.all_regions).then(|| cluster.region_of(cluster.host_name(open.host)))
}
