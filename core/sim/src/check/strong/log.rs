//! The Raft log and its model. Every response carries its revision, so the operations have a claimed order. Each
//! response must equal the model's at that revision, and its revision must be no older than any that a client had seen
//! before the request. Together that is strict serializability, which `tests` validates against a brute-force search.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::GroupId;
use quorate_core::raft::{Entry, Index, Payload, RaftConfiguration};
use quorate_core::strong::model::{Keys, Model, succeeds};
use quorate_core::time::Time;
use quorate_core::transaction::{
    Changed, KeyRange, Op, OpResult, Outcome, ReadConsistency, ResponsePayload, Revision, Stored, StrongIdempotencyKey,
    StrongKey, StrongQuery, StrongResponse, Transaction, TransactionError,
};
use quorate_core::value::Value;

use super::programs::{AppliedEntry, Programs};
use crate::check::checker::Checker;
use crate::check::exemption::Exemption;
use crate::check::invariant::Invariant;
use crate::check::verdict::Fault;
use crate::clients::{StrongInFlight, reads_the_past, watched};
use crate::world::{Cluster, Host, HostIndex};

/// The retention time of the history once a disk has filled up, on the Raft group's clock.
const SHORT_HISTORY: Duration = Duration::from_secs(5);
/// The number of entries and compacted revisions that pruning keeps, for nodes that lag behind.
const PRUNING_MARGIN: u64 = 1_000;

/// The Raft log as the nodes have applied it, and the state that it gives in a naive model.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    /// The Raft group that serves clients.
    pub(crate) group: Option<GroupId>,
    /// The Raft groups that it has replaced.
    replaced: Vec<GroupId>,
    pub(crate) logs: BTreeMap<GroupId, BTreeMap<Index, Entry>>,
    /// The last entry applied to the model.
    pub(crate) applied: Index,
    pub(crate) configuration: RaftConfiguration,
    pub(crate) model: Model,
    pub(super) programs: Programs,
    /// A wrong result of a program that has not been reported yet.
    pub(super) wrong_program: Option<String>,
}

impl Log {
    /// Returns true if a revision must be readable: the log has not compacted it, or has done so sooner than
    /// documented. A force or a restore makes the revision jump, and compacts everything before it.
    pub(super) fn is_in_history(&self, cluster: &Cluster, checker: &mut Checker, revision: Revision) -> bool {
        let model = &self.model;
        let is_unbroken = || model.maps.range(revision..).map(|(at, _)| at.0).eq(revision.0..=model.revision().0);
        // Any node may have led. No run writes enough to shorten the history.
        let history = cluster.hosts.iter().map(|host| host.raft_settings.history).min().unwrap_or_default();
        let is_younger = |limit| model.age_ms(revision.next()).is_some_and(|ms| Duration::from_millis(ms) < limit);
        let is_early = cluster.now < Time::ZERO + history || is_younger(history);
        let was_full = checker.tally.faults.contains_key(&Fault::DiskFull);
        let is_recent = !was_full || is_younger(SHORT_HISTORY.min(history));
        revision >= model.compaction_revision
            || is_early && is_unbroken() && !checker.excuses.excuse_strong(&[(Exemption::ShortHistory, !is_recent)])
    }

    /// Returns true if the Raft group keeps a majority without this node's state, and no other replica is corrupt.
    pub(crate) fn may_lose_replica(&self, cluster: &Cluster, host: HostIndex) -> bool {
        if cluster.hosts.iter().enumerate().any(|(other, machine)| other != host && machine.has_corrupt_strong_rows()) {
            return false;
        }
        let is_member = |id| {
            let holds = |(other, machine): (usize, &Host)| other != host && machine.member_id() == Some(id);
            cluster.hosts.iter().enumerate().any(holds)
        };
        let latest = cluster
            .hosts
            .iter()
            .filter_map(|host| host.strong()?.configuration())
            .map(|(_, configuration)| configuration);
        latest
            .chain([&self.configuration])
            .all(|configuration| configuration.is_empty() || configuration.has_quorum(is_member))
    }

    /// Checks that a node that has left the cluster is no voter in the last applied configuration.
    pub(crate) fn check_voter_departure(&self, cluster: &Cluster, checker: &mut Checker, host: HostIndex) {
        if cluster.hosts[host].member_id().is_some_and(|member_id| self.configuration.may_vote(member_id)) {
            let detail = format!("{} left while it was still a voter", cluster.host_name(host));
            checker.breaks(Invariant::StrongVotersStay, cluster.now, detail);
        }
    }

    /// Describes the first replica of the strong keys that differs from the model.
    pub(crate) fn diverged_strong_replica(&self, cluster: &Cluster) -> Option<String> {
        cluster.hosts.iter().find_map(|host| {
            let (revision, keys) = host.strong()?.keys()?;
            let expected = self.model.at(revision);
            (expected.map(plain) != Some(plain(&keys)))
                .then(|| format!("{} holds {keys:?} at {revision}, but the log gives {expected:?}", host.node))
        })
    }

    pub(super) fn compare(&mut self, group: GroupId, index: Index, entry: Entry) -> Option<String> {
        // Nodes of a Raft group that a force has replaced may return, and append clock entries until they learn of the
        // force.
        let is_command = matches!(entry.content, Payload::Command(_)) && !self.replaced.contains(&group);
        if is_command && *self.group.get_or_insert(group) != group {
            return Some(format!("a second Raft group {group} serves clients beside {:?}", self.group));
        }
        let log = self.logs.entry(group).or_default();
        if let Some(known) = log.get(&index) {
            return (*known != entry)
                .then(|| format!("entry {index} is {entry:?}, but another node has applied {known:?}"));
        }
        log.insert(index, entry);
        self.apply_log(group);
        None
    }

    /// Drops old entries, and the revisions that were compacted a while ago. Returns the oldest remaining revision.
    pub(super) fn prune(&mut self) -> Revision {
        let oldest = Revision(self.model.compaction_revision.0.saturating_sub(PRUNING_MARGIN));
        self.model.maps.retain(|revision, _| *revision >= oldest);
        self.model.transient.retain(|(revision, _)| *revision >= oldest);
        self.model.names.retain(|_, (_, outcome)| outcome.as_ref().is_ok_and(|outcome| outcome.revision >= oldest));
        self.programs.prune(oldest);
        let first = Index(self.applied.0.saturating_sub(PRUNING_MARGIN));
        self.logs.values_mut().for_each(|log| log.retain(|index, _| *index >= first));
        oldest
    }

    /// Returns true if a Raft group is new, and succeeds the one that serves clients.
    pub(super) fn is_successor(&self, before: GroupId, successor: GroupId) -> bool {
        !self.logs.contains_key(&successor) && self.group.is_none_or(|group| group == before)
    }

    /// Switches to a successor group, which inherits the old log up to just before `first`. Later entries of the old
    /// group are lost.
    pub(super) fn succeed(&mut self, before: GroupId, successor: GroupId, first: Index) {
        self.replaced.push(before);
        let log = self.logs.get(&before).map(|log| log.range(..first).map(|(index, entry)| (*index, entry.clone())));
        let log = log.into_iter().flatten().collect();
        self.logs.insert(successor, log);
        (self.applied, self.model, self.programs) = (Index(0), Model::default(), Programs::default());
        if self.group.is_some() {
            self.group = Some(successor);
            self.apply_log(successor);
        }
    }

    /// Applies entries of the serving Raft group to the model, up to the first gap.
    fn apply_log(&mut self, group: GroupId) {
        if self.group != Some(group) {
            return;
        }
        let Some(log) = self.logs.get(&group) else { return };
        while let Some(entry) = log.get(&self.applied.next()) {
            if let Payload::Configuration(configuration) = &entry.content {
                self.configuration = configuration.clone();
            }
            let (index, revision) = (self.applied.next(), self.model.revision());
            if let Some((before, replies)) = self.model.apply_entry(entry)
                && let Some(fault) =
                    self.programs.check(&AppliedEntry { index, revision, before, model: &self.model }, replies)
            {
                self.wrong_program.get_or_insert_with(|| format!("entry {index}: {fault}"));
            }
            self.applied = index;
        }
    }

    /// Describes how a response differs from the model, if it does.
    pub(super) fn mismatch(&self, request: &StrongInFlight, response: &StrongResponse) -> Option<String> {
        let StrongResponse { revision, found, .. } = response;
        if self.model.at(*revision).is_none() {
            return Some(format!("with revision {revision}, which does not exist yet"));
        }
        let visible = || self.model.visible(*revision).unwrap_or_default();
        let is_late = *revision < request.known && watched(&request.query).is_none() && !reads_the_past(&request.query);
        if is_late {
            return Some(format!(
                "with revision {revision}, although revision {} had already been observed",
                request.known
            ));
        }
        if let StrongQuery::Get { at: ReadConsistency::At(at), .. }
        | StrongQuery::List { at: ReadConsistency::At(at), .. } = &request.query
            && at != revision
        {
            return Some(format!("with revision {revision}, although revision {at} was requested"));
        }
        let show =
            |stored: Option<&Stored>| stored.map(|stored| (stored.revision, stored.created, stored.value.clone()));
        let expected = match (&request.query, found) {
            (StrongQuery::Get { key, .. }, ResponsePayload::Key(stored)) => {
                let expected = show(visible().get(key));
                (show(stored.as_ref()) != expected).then(|| format!("{expected:?}"))
            }
            (StrongQuery::List { range, .. }, ResponsePayload::Keys(page)) => {
                let all: Keys = page.keys.iter().cloned().collect();
                // A page ends before a corrupt key.
                let keys = visible();
                let mut listed = plain(&keys);
                listed
                    .retain(|(key, ..)| range.has(key) && page.next.as_ref().is_none_or(|next| key.as_bytes() < next));
                (plain(&all) != listed).then(|| format!("{keys:?}"))
            }
            (StrongQuery::Transact { name: Some(name), transaction }, ResponsePayload::Outcome(outcome)) => {
                let expected = self.outcome_of(*name);
                let is_it = matches!(expected, Some(Ok(expected)) if expected == outcome);
                (!is_it && !self.is_correct_read(transaction, outcome)).then(|| format!("{expected:?}"))
            }
            (StrongQuery::Read { keys, .. }, ResponsePayload::Values(values)) => {
                let visible = visible();
                let expected: Vec<_> = keys.iter().map(|key| show(visible.get(key))).collect();
                let actual: Vec<_> = values.iter().map(|stored| show(stored.as_ref())).collect();
                (actual != expected).then(|| format!("{expected:?}"))
            }
            (StrongQuery::Run { program, .. }, ResponsePayload::Outcome(outcome)) => {
                self.programs.mismatch(program, outcome)
            }
            (StrongQuery::Watch { range, since }, ResponsePayload::Changes(changes)) => {
                let expected = since.map(|since| self.changes(range, since, *revision));
                let is_it = expected.as_ref().is_none_or(|expected| same_changes(expected, changes));
                (!is_it).then(|| format!("{expected:?}"))
            }
            (StrongQuery::Events { range, since, .. }, ResponsePayload::Events { changes, expired }) => {
                let expected = self.changes(range, *since, *revision);
                let keys = expected.iter().flat_map(|(at, keys)| keys.iter().map(|(key, _)| (*at, key.clone())));
                let expiries: Vec<_> = keys.filter(|(at, key)| self.model.expires(key, *at)).collect();
                (!same_changes(&expected, changes) || expiries != *expired)
                    .then(|| format!("{expected:?}, {expiries:?}"))
            }
            (StrongQuery::Recover { .. }, ResponsePayload::Recovered { .. }) => None,
            (StrongQuery::Advance { beyond }, _) => (revision <= beyond).then(|| format!("more than {beyond}")),
            _ => Some("a response of another kind".into()),
        };
        expected.map(|expected| format!("with {found:?} at revision {revision}, but the log gives {expected}"))
    }

    /// Returns true for a read-only transaction whose results are those of its revision. A node's retry executes it
    /// again, so the model may have recorded a later outcome.
    fn is_correct_read(&self, transaction: &Transaction, outcome: &Outcome) -> bool {
        let steps = if outcome.succeeded { &transaction.then } else { &transaction.otherwise };
        let Some(keys) = self.model.at(outcome.revision).filter(|_| transaction.is_read()) else { return false };
        let show = |stored: &Stored| (stored.revision, stored.created, stored.value.clone());
        let fits = |(step, done): (&Op, &OpResult)| matches!(done, OpResult::Found(found) if found.as_ref().map(show) == keys.get(step.key()).map(show));
        succeeds(transaction, |key| keys.get(key)) == Ok(outcome.succeeded)
            && steps.len() == outcome.results.len()
            && steps.iter().zip(&outcome.results).all(fits)
    }

    pub(super) fn changes(&self, range: &KeyRange, since: Revision, upto: Revision) -> Vec<Changed> {
        let mut changes = Vec::new();
        let maps = self.model.maps.range(since..).take_while(|(revision, _)| **revision <= upto);
        for ((_, before), (&revision, after)) in maps.clone().zip(maps.skip(1)) {
            let keys = before.keys().chain(after.keys()).filter(|key| range.has(key));
            let changed = keys.filter(|key| match (before.get(*key), after.get(*key)) {
                (_, Some(after)) => after.revision == revision,
                (before, None) => before.is_some(),
            });
            let transient = self.model.transient.iter().filter(|(at, key)| *at == revision && range.has(key));
            let changed: BTreeMap<StrongKey, Option<Stored>> = changed
                .chain(transient.map(|(_, key)| key))
                .map(|key| (key.clone(), after.get(key).cloned()))
                .collect();
            if !changed.is_empty() {
                changes.push((revision, changed.into_iter().collect()));
            }
        }
        changes
    }

    pub(super) fn outcome_of(&self, name: StrongIdempotencyKey) -> Option<&Result<Outcome, TransactionError>> {
        self.model.names.get(&name.id.0).map(|(_, outcome)| outcome)
    }
}

/// Returns the keys without their expiry times, which a renewal changes without a new revision.
fn plain(keys: &Keys) -> Vec<(&StrongKey, Revision, Revision, &Value)> {
    keys.iter().map(|(key, Stored { revision, created, value, .. })| (key, *revision, *created, value)).collect()
}

/// Returns true if both list the same versions of the same keys at the same revisions.
fn same_changes(one: &[Changed], other: &[Changed]) -> bool {
    let flat = |changes: &[Changed]| -> Vec<(Revision, StrongKey, Option<Revision>)> {
        let keys = changes.iter().flat_map(|(at, keys)| keys.iter().map(move |(key, stored)| (*at, key, stored)));
        keys.map(|(at, key, stored)| (at, key.clone(), stored.as_ref().map(|stored| stored.revision))).collect()
    };
    flat(one) == flat(other)
}
