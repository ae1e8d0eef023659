//! Coordinates changes to CRDTs. A change is queued for its key and reads a quorum, like a write without a context. The
//! changes that wait behind it share its two rounds.
//!
//! The coordinator stores a change before it sends it. If its disk failed while other replicas accepted increments, each
//! of them would start a new run of the counter.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;
use core::{iter, mem};

use super::coordinator::Coordinator;
use super::mint::{MintError, Minted};
use super::operation::{AppliedChange, Coordination, Write};
use crate::causality::{Content, Counter, Dot, FreshDot, Part, RequestName, SiblingSet, Stamp, Version, VersionVector};
use crate::change::{Change, Changed, Plan};
use crate::config::Strategy;
use crate::error::RequestError;
use crate::id::RequestKey;
use crate::limits;
use crate::planted::PlantedBug;
use crate::request::{Operation, Reply, Request, Success};
use crate::shard::clocks;
use crate::storage::Storage;

/// The largest difference between the deadlines of combined changes, which all end with the first one.
const DEADLINES_WITHIN: Duration = Duration::from_millis(250);

/// A sibling set while changes are applied to it.
struct Draft {
    set: SiblingSet,
    /// The new dots, each with the versions that it replaces.
    minted: Vec<(Dot, VersionVector)>,
    /// The counter up to which the set may lack dots of this store, or 0 if it has all that the store has.
    incomplete_upto: u64,
}

impl Coordination {
    /// Returns true if a waiting request can share the rounds of this one.
    pub(super) fn can_combine(&self, other: &Self) -> bool {
        let options = |request: &Request| match &request.operation {
            Operation::Change { change: Change { replace: false, .. }, request_key: None } => {
                Some((request.quorum, request.primaries, request.sloppy))
            }
            _ => None,
        };
        let (first, last) = (self.deadline.min(other.deadline), self.deadline.max(other.deadline));
        options(&self.request).is_some_and(|own| options(&other.request) == Some(own))
            && last.since(first) <= DEADLINES_WITHIN
            && self.has_unchecked_expiry == other.has_unchecked_expiry
    }
}

impl<S: Storage> Coordinator<'_, S> {
    /// Applies the request's change, and those combined with it, to the local set merged with `seen`.
    pub(super) fn mint_changes(&mut self, seen: Option<&SiblingSet>) -> Result<Minted, MintError> {
        let is_rewrite = !self.operation.applied.is_empty();
        if !self.picture.rings.will_own(&self.picture.me, self.at()) {
            let reason = String::from("it no longer owns the key");
            return Err(if is_rewrite { self.unknown_outcome() } else { RequestError::NotReady { reason } }.into());
        }
        let mut draft = self.draft(seen)?;
        self.observe_stamps(&draft.set);
        let request_key = self.operation.request.request_key();
        if is_rewrite && !self.context.has_bug(PlantedBug::RepeatSealedChange) {
            self.rewrite(&mut draft)?;
        } else if let Some(dot) = request_key.and_then(|key| draft.set.find_request(key)).filter(|_| !is_rewrite) {
            self.operation.applied = Vec::from([Ok(self.applied(&draft.set, Changed { count: 0, dot: Some(dot) }))]);
            self.operation.written = Vec::from([dot]);
        } else {
            self.apply_all(&mut draft)?;
        }
        self.store_draft(draft, request_key)
    }

    /// Returns true if the local store may hold versions that the synced owners have deleted and collected. A change must
    /// not build on them: a counter would carry their increments to a new dot, and an expiry time would delete the key.
    pub(super) fn may_hold_dead_versions(&self) -> bool {
        !self.context.has_seen_all(self.at()) && !self.context.has_bug(PlantedBug::ChangeFromUnsyncedStore)
    }

    fn draft(&mut self, seen: Option<&SiblingSet>) -> Result<Draft, RequestError> {
        let (set, seen) = self.prepare_to_mint(seen)?;
        let Some(seen) = seen.filter(|_| self.may_hold_dead_versions()) else {
            return Ok(Draft { set, minted: Vec::new(), incomplete_upto: 0 });
        };
        let issuer = self.context.issuer(self.at().slice());
        let is_complete = seen.context().descends_for(issuer.actor(), set.context());
        let incomplete_upto = if is_complete { 0 } else { issuer.issued() };
        let mut set = seen.into_owned();
        self.context.forget_requests(&mut set);
        Ok(Draft { set, minted: Vec::new(), incomplete_upto })
    }

    fn next_dot_of(&mut self, draft: &Draft) -> Result<FreshDot, MintError> {
        Ok(self.next_dot(&draft.set, &VersionVector::new())?.forgetting(draft.incomplete_upto))
    }

    fn apply_all(&mut self, draft: &mut Draft) -> Result<(), MintError> {
        let operation = &*self.operation;
        let requests = iter::once(&operation.request).chain(operation.combined.iter().map(|other| &other.request));
        let changes: Vec<Change> = requests.filter_map(Request::change).cloned().collect();
        let mut applied = Vec::with_capacity(changes.len());
        for change in &changes {
            applied.push(match self.apply(change, draft) {
                Ok(changed) => Ok(self.applied(&draft.set, changed)),
                Err(MintError::Failed(error)) => Err(error),
                Err(lease) => return Err(lease),
            });
        }
        self.operation.applied = applied;
        Ok(())
    }

    /// Applies one change to the draft. An error leaves the draft unchanged.
    fn apply(&mut self, change: &Change, draft: &mut Draft) -> Result<Changed, MintError> {
        let now = self.context.changing_time(self.at().slice(), &draft.set);
        if self.context.is_clock_unchecked() && draft.set.lifetimes().any(|(.., lifetime)| lifetime.has_expired(now)) {
            return Err(RequestError::NotReady { reason: String::from(clocks::UNCHECKED) }.into());
        }
        let last_writer_wins = self.picture.config.strategies.of(&self.operation.request.key) == Strategy::Lww;
        let Some(plan) = Plan::of(change, &draft.set, (now, last_writer_wins), self.context.bugs())? else {
            return Ok(Changed::default());
        };
        let mut versions = Vec::with_capacity(plan.contents.len() + 1);
        if let Some((counter, amount)) = plan.increment {
            let fresh = self.next_dot_of(draft)?;
            let value = Content::Part(Part::Counter(self.incremented(counter, amount, fresh)?));
            versions.push((fresh, Version { stamp: self.stamp(&value), value, request: None }));
        }
        for value in plan.contents {
            let mut stamp = self.stamp(&value);
            if let Content::Part(Part::Expiry(_)) = value {
                // It applies only to older values, and their writers' clocks may have been far ahead.
                let newest = draft.set.live().map(|(_, version)| version.stamp).max();
                stamp = stamp.max(newest.map(Stamp::next).unwrap_or_default());
            }
            versions.push((self.next_dot_of(draft)?, Version { stamp, value, request: None }));
        }
        let dot = versions.first().map(|(fresh, _)| fresh.dot());
        self.insert(draft, plan.replaced, versions)?;
        Ok(Changed { count: plan.count, dot })
    }

    fn incremented(&self, mut counter: Counter, amount: i64, fresh: FreshDot) -> Result<Counter, RequestError> {
        let mut amount = i128::from(amount);
        // A single node gets a new actor at each start. It can merge the runs, because no other state of them exists.
        if counter.runs() >= limits::COUNTER_RUNS_ALONE_MAX && self.context.decides_alone(self.at().slice()) {
            amount = amount.wrapping_add(mem::take(&mut counter).sum());
        }
        let planted =
            counter.last_run_of(fresh.dot()).filter(|_| self.context.has_bug(PlantedBug::ContinueRunAfterCrash));
        let run = planted.unwrap_or_else(|| counter.run_for(fresh));
        if run == fresh.dot() && counter.runs() >= limits::COUNTER_RUNS_MAX {
            return Err(RequestError::CounterFull);
        }
        counter.add(run, amount);
        Ok(counter)
    }

    /// Writes the versions of the changes again under new dots, because an owner has sealed the first ones. Applying the
    /// changes again would count an increment twice.
    fn rewrite(&mut self, draft: &mut Draft) -> Result<(), MintError> {
        let live = draft.set.live().filter(|(dot, _)| self.operation.written.contains(dot));
        let (replaced, old): (Vec<Dot>, Vec<Version>) = live.map(|(dot, version)| (dot, version.clone())).unzip();
        let mut versions = Vec::with_capacity(old.len());
        for version in old {
            versions.push((self.next_dot_of(draft)?, version));
        }
        if let Some((fresh, _)) = versions.first() {
            let changes = self.operation.applied.iter_mut().flatten().map(|applied| &mut applied.changed);
            changes.filter_map(|changed| changed.dot.as_mut()).for_each(|dot| *dot = fresh.dot());
        }
        self.insert(draft, replaced, versions)
    }

    /// Adds the versions of one change to the draft. The first one carries the idempotency key.
    fn insert(
        &self,
        draft: &mut Draft,
        replaced: impl IntoIterator<Item = Dot>,
        mut versions: Vec<(FreshDot, Version)>,
    ) -> Result<(), MintError> {
        let mut replaces = VersionVector::new();
        replaced.into_iter().for_each(|dot| _ = replaces.insert(dot));
        if let (Some((fresh, version)), Some(key)) = (versions.first_mut(), self.operation.request.request_key()) {
            version.request = Some(RequestName::unique(key, fresh.dot()));
        }
        let dots: Vec<Dot> = versions.iter().map(|(fresh, _)| fresh.dot()).collect();
        draft.set.update_all(&replaces, versions).map_err(|error| RequestError::InvalidChange(error.to_string()))?;
        // A trace event must stay decodable.
        let replaces = if replaces.len() > limits::ACTORS_MAX { VersionVector::new() } else { replaces };
        let mut replaces = Some(replaces);
        draft.minted.extend(dots.into_iter().map(|dot| (dot, replaces.take().unwrap_or_default())));
        Ok(())
    }

    fn store_draft(
        &mut self,
        Draft { set, minted, .. }: Draft,
        request_key: Option<RequestKey>,
    ) -> Result<Minted, MintError> {
        let (slice, again) = (self.at().slice(), minted.is_empty());
        if !again {
            self.operation.written = minted.iter().map(|(dot, _)| *dot).filter(|dot| set.contains(*dot)).collect();
        }
        let fresh = match self.operation.written.first() {
            Some(dot) => *dot,
            None if set.is_empty() || self.operation.applied.iter().all(Result::is_err) => return Ok(Minted::Nothing),
            // A change that is in effect already is acknowledged once a write quorum has that state. No version has this dot.
            None => Dot { actor: self.context.start.actor, counter: 0 },
        };
        if !again {
            for (index, (dot, replaces)) in minted.into_iter().enumerate() {
                self.note_minted(dot, replaces, request_key.filter(|_| index == 0));
            }
            self.context.note_minted(slice, fresh);
            let held = self.held.take().expect("the set was just loaded");
            let stored = self.context.merge_into(&self.operation.request.key, held, &set);
            // If that failed, no other node gets the dots either.
            self.context.note_stored_dot(slice, fresh);
            self.held = Some(stored.map_err(RequestError::Storage)?);
        }
        let mut set = set;
        if self.context.has_bug(PlantedBug::SendOnlyChangedParts) {
            set.bury(|dot| !self.operation.written.contains(&dot));
        }
        Ok(Minted::Fresh(Box::new(Write { set, fresh, seen: VersionVector::new(), again })))
    }

    /// Returns a change's view of the key just after it.
    fn applied(&self, set: &SiblingSet, changed: Changed) -> AppliedChange {
        let (key, now) = (&self.operation.request.key, self.context.changing_time(self.at().slice(), set));
        let (set, context) = self.context.resolve(key, set.clone(), now);
        AppliedChange { set, context, changed }
    }

    /// Replies to the request and to those combined with it. Each gets the value just after its own change.
    pub(super) fn reply_to_changes(&mut self, reply: &Reply) {
        let cause = self.context.effects.cause;
        let Coordination { origin, request, combined, applied, .. } = &mut *self.operation;
        let mut applied = mem::take(applied).into_iter();
        let others = combined.iter().map(|other| (&other.origin, other.cause));
        for (origin, cause) in iter::once((&*origin, cause)).chain(others) {
            let reply = match (applied.next(), reply) {
                (Some(Err(refused)), _) => Err(refused),
                (Some(Ok(AppliedChange { set, context, changed })), Ok(success)) => {
                    Ok(Success { set, context, changed: Some(changed), ..success.clone() })
                }
                _ => reply.clone(),
            };
            self.context.effects.cause = cause;
            self.shared.reply(self.context, origin, request.kind(), &request.key, reply);
        }
        self.context.effects.cause = cause;
    }
}
