//! The promises about responses: they are true, revisions grow across a force, and a majority serves its clients.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use super::watches::watched;
use super::{StrongAsked, StrongClients, World};
use crate::sim::Invariant;
use crate::sim::network::HostIndex;
use crate::storage::Room;
use crate::time::Time;
use crate::transaction::{
    Deed, Done, Found, Outcome, Revision, StrongAnswer, StrongError, StrongQuery, StrongReply, TransactionError,
    TransactionName,
};

/// The age up to which a client reuses an idempotency key: nodes remember one for ten minutes.
const REUSED_WITHIN: Duration = Duration::from_secs(300);
/// The open watches, or other requests, from which a node may reject more of that kind.
const OPEN_MAX: usize = 4_000;

/// The circumstances in which a request was sent.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sent {
    /// The time of its first attempt.
    pub(super) first_at: Time,
    /// The time of this attempt.
    pub(super) at: Time,
    /// The total time without a leader at the first attempt.
    pub(super) leaderless: Duration,
    /// True if an earlier attempt may have been applied.
    pub(super) is_in_doubt: bool,
    /// True if it has the idempotency key of another request.
    reuses: bool,
}

/// The responses that clients have received.
#[derive(Clone, Debug, Default)]
pub(super) struct Responses {
    /// The idempotency keys of writes of which every attempt was rejected.
    rejected: BTreeSet<TransactionName>,
    /// The idempotency key of each client's last acknowledged write, and its time.
    last_writes: BTreeMap<String, (TransactionName, Time)>,
    /// The greatest revision that a client saw before the last force.
    pub(super) before_force: Option<Revision>,
}

impl Responses {
    /// An idempotency key that this client has used, and that the nodes must remember.
    pub(super) fn used_name(&self, client: &str, now: Time) -> Option<TransactionName> {
        self.last_writes.get(client).filter(|(_, at)| now.since(*at) < REUSED_WITHIN).map(|(name, _)| *name)
    }

    /// A force has taken effect, after clients had seen a revision.
    pub(super) fn note_force(&mut self, known: Revision) {
        self.before_force = self.before_force.max(Some(known).filter(|known| known.0 > 0));
        self.last_writes.clear();
    }
}

/// True if an error says that nothing was changed.
pub(super) const fn is_rejection(error: &StrongError) -> bool {
    !matches!(error, StrongError::NoMajority { write: true } | StrongError::Superseded)
}

/// The free space that a request needs.
fn room_for(query: &StrongQuery) -> Room {
    match query {
        StrongQuery::Transact { transaction, .. }
            if transaction.then.iter().any(|deed| matches!(deed, Deed::Put { .. } | Deed::Add { .. })) =>
        {
            Room::Values
        }
        _ => Room::Tombstones,
    }
}

impl StrongClients {
    /// Notes an attempt of a request.
    pub(super) fn note_attempt(&mut self, now: Time, asked: &mut StrongAsked) {
        asked.sent.at = now;
        if matches!(asked.query, StrongQuery::List { .. }) {
            self.costs.listed_at = Some(now + super::watches::TIMEOUT);
        }
        if asked.tries > 0 {
            return;
        }
        let leaderless = self.conditions.leaderless(now);
        asked.sent = Sent { first_at: now, at: now, leaderless, ..Sent::default() };
        if let StrongQuery::Transact { name: Some(name), transaction } = &asked.query {
            asked.sent.reuses = self.responses.used_name(&asked.client, now) == Some(*name);
            self.leases.begin(transaction);
            self.costs.changed_at = Some(now);
        }
    }

    fn outcome_of(&self, name: TransactionName) -> Option<&Result<Outcome, TransactionError>> {
        self.model.names.get(&name.id.0).map(|(_, outcome)| outcome)
    }

    /// A write that was rejected, and is applied all the same.
    fn applied_though_rejected(&self) -> Option<String> {
        let is_applied = |name: &&TransactionName| matches!(self.outcome_of(**name), Some(Ok(_)));
        let name = self.responses.rejected.iter().find(is_applied)?;
        Some(format!("a write was rejected, and is applied: {:?}", self.outcome_of(*name)))
    }
}

impl World {
    /// Holds a response to every promise beside linearizability.
    pub(super) fn judge_promises(
        &mut self,
        host: HostIndex,
        asked: &StrongAsked,
        reply: &StrongReply,
        replied_at: Time,
    ) {
        let faults = [
            (Invariant::StrongCostsAreBounded, reply.as_ref().ok().and_then(super::costs::oversized)),
            (Invariant::StrongResponsesAreTrue, self.judge_write(asked, reply)),
            (Invariant::StrongMajorityServes, self.judge_failure(host, asked, reply)),
            (Invariant::StrongWatchesKeepUp, self.judge_watch(host, asked, reply, replied_at)),
            (Invariant::StrongRevisionsGrow, self.judge_after_force(host, asked, reply)),
            (
                Invariant::StrongTtlsAreKept,
                self.of_this_epoch(asked, reply).and_then(|answer| self.judge_ttls(asked, answer)),
            ),
        ];
        for (invariant, fault) in faults {
            if let Some(fault) = fault.filter(|_| !self.setting.blind_leaders) {
                let detail = format!("{} asked {} at {}: {fault}", asked.client, self.host_name(host), asked.sent.at);
                self.checker.breaks(invariant, self.now, detail);
            }
        }
    }

    /// The answer, unless a force has taken effect since its request.
    fn of_this_epoch<'a>(&self, asked: &StrongAsked, reply: &'a StrongReply) -> Option<&'a StrongAnswer> {
        reply.as_ref().ok().filter(|_| asked.epoch == self.strong.epoch)
    }

    /// Notes the fate of a write. One that reuses an idempotency key must fail.
    fn judge_write(&mut self, asked: &StrongAsked, reply: &StrongReply) -> Option<String> {
        let StrongQuery::Transact { name: Some(name), transaction } = &asked.query else { return None };
        let (responses, is_current) = (&mut self.strong.responses, asked.epoch == self.strong.epoch);
        match reply {
            Ok(answer) if asked.sent.reuses && is_current => {
                return Some(format!("the idempotency key of another request was answered with {:?}", answer.found));
            }
            Ok(_) if is_current && !transaction.is_read() => {
                responses.last_writes.insert(asked.client.clone(), (*name, self.now));
            }
            Err(error) if is_rejection(error) && !asked.sent.is_in_doubt && !asked.sent.reuses => {
                let is_retried = error.is_retryable() && asked.tries < asked.retry.len();
                responses.rejected.extend(Some(*name).filter(|_| !is_retried));
            }
            Ok(_) | Err(_) => {}
        }
        None
    }

    /// No write is applied whose response said that it changed nothing.
    pub(in crate::sim) fn judge_rejections(&mut self) {
        if let Some(detail) = self.strong.applied_though_rejected() {
            self.checker.breaks(Invariant::StrongResponsesAreTrue, self.now, detail);
            self.strong.responses.rejected.clear();
        }
    }

    /// A request fails for lack of a majority, of capacity or of free space only if there is that lack.
    fn judge_failure(&self, host: HostIndex, asked: &StrongAsked, reply: &StrongReply) -> Option<String> {
        let error = reply.as_ref().err().filter(|error| error.is_retryable())?;
        let is_alike =
            |(_, other): &&(HostIndex, StrongAsked)| watched(&other.query).is_some() == watched(&asked.query).is_some();
        let is_crowded = || self.strong.open.values().filter(is_alike).count() >= OPEN_MAX;
        let is_wrong = !is_crowded() && self.must_serve(host, asked.sent.at, room_for(&asked.query));
        let since = self.strong.conditions.disturbed_at;
        is_wrong.then(|| format!("the request failed with `{}`, though a majority works since {since}", error.code()))
    }

    /// After a force no revision is given again, and a watch cannot resume at one from before.
    fn judge_after_force(&self, host: HostIndex, asked: &StrongAsked, reply: &StrongReply) -> Option<String> {
        let before = self.strong.responses.before_force.filter(|_| asked.epoch == self.strong.epoch)?;
        let since = watched(&asked.query).and_then(|(_, since)| since).filter(|since| *since <= before);
        let knows_force = || self.hosts[host].strong().is_some_and(|strong| strong.status().group == self.strong.group);
        match (reply, since) {
            (Ok(StrongAnswer { found: Found::Outcome(outcome), .. }), _) => {
                let is_put = outcome.results.iter().any(|done| matches!(done, Done::Put(_) | Done::Sum(_)));
                let revision = outcome.revision;
                (is_put && revision <= before)
                    .then(|| format!("a write got revision {revision}, after a force at {before}"))
            }
            (Ok(answer), Some(since)) if answer.revision > since && knows_force() => {
                Some(format!("a watch has resumed at revision {since}, from before a force"))
            }
            (Err(StrongError::Future { .. }), Some(since)) if knows_force() => {
                Some(format!("revision {since}, from before a force, was taken for a future one"))
            }
            _ => None,
        }
    }
}
