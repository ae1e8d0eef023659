//! Coordinates changes to CRDTs. A change is queued for its key and reads a quorum, like a write without a context. The
//! changes that wait behind it share its two rounds.
//!
//! The coordinator stores a change before it sends it. If its disk failed while other replicas accepted increments,
//! each of them would start a new run of the counter.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::{iter, mem};

use super::coordination::{AppliedChange, Coordination, Write};
use super::coordinator::{Coordinator, MissingDots};
use super::mint::{MintError, Minted};
use crate::causality::{
    Content, Counter, Dot, FreshDot, IdempotencyKey, Latest, Part, SiblingSet, Timestamp, Version, VersionVector,
};
use crate::change::{Change, Changed, Draft, Edit, Increment, NewVersion, Plan, Rules};
use crate::error::RequestError;
use crate::id::RequestKey;
use crate::limits;
use crate::planted::planted;
use crate::request::{Reply, Success};
use crate::shard::clocks;
use crate::storage::Storage;

/// The changes to one key that share a write.
struct Batch {
    draft: Draft,
    rules: Rules,
    /// The new dots, each with the versions that it replaces and its idempotency key.
    minted: Vec<(Dot, VersionVector, Option<RequestKey>)>,
}

impl Batch {
    fn commit(&mut self) -> Result<&SiblingSet, RequestError> {
        self.draft.commit().map_err(|error| RequestError::InvalidChange(error.to_string()))
    }
}

impl<S: Storage> Coordinator<'_, S> {
    /// Applies the request's change, and those combined with it, to the local set merged with `seen`.
    pub(super) fn mint_changes(&mut self, seen: Option<&SiblingSet>) -> Result<Minted, MintError> {
        let is_rewrite = !self.operation.applied.is_empty();
        // The layout may have changed during the read, and a change must be stored here before it is sent.
        if !self.routing.rings.will_own(&self.routing.me, self.position()) {
            let reason = String::from("it no longer owns the key");
            return Err(RequestError::NotReady { reason }.into());
        }
        let mut batch = self.batch(seen)?;
        planted!(self.context.bugs(), RepeatSealedChange, is_rewrite = false);
        if is_rewrite {
            self.rewrite(&mut batch)?;
        } else {
            self.remove_expired(&mut batch)?;
            self.apply_all(&mut batch)?;
        }
        self.store_batch(batch)
    }

    /// Returns true if the local store may hold versions that the synced owners have deleted and collected. A change
    /// must not build on them: a counter would carry their increments to a new dot, and an expiry time would delete the
    /// key.
    pub(super) fn may_hold_dead_versions(&self) -> bool {
        planted!(self.context.bugs(), ChangeFromUnsyncedStore, return false);
        !self.context.has_seen_all(self.position())
    }

    fn batch(&mut self, seen: Option<&SiblingSet>) -> Result<Batch, RequestError> {
        let (set, _) = self.prepare_to_mint(seen)?;
        self.observe_timestamps(&set);
        Ok(Batch { rules: self.rules(&set), draft: Draft::of(set), minted: Vec::new() })
    }

    /// Removes expired data before the changes are applied: what all owners have confirmed, and what exceeds the limits
    /// on unconfirmed data (`change/removal.rs`).
    fn remove_expired(&mut self, batch: &mut Batch) -> Result<(), MintError> {
        let set = &batch.draft.outline();
        let rules = &batch.rules;
        let not_ready = |reason: &str| Err(RequestError::NotReady { reason: reason.into() }.into());
        let now = rules.now.max(rules.confirmed);
        // A clock that is wrongly ahead would make the change start a new generation beside data that is still live.
        let has_expired_data = || set.lifetimes().any(|(.., lifetime)| lifetime.has_expired(now));
        if self.context.is_clock_unchecked() && has_expired_data() {
            return not_ready(clocks::UNCHECKED);
        }
        // The cleanup removes a dropped value permanently, so no owner may still have it.
        if set.lacks_value(now) && !self.has_read_all_regions()? {
            return not_ready(
                "it has dropped the value before its expiry time, and has not read all owners that may have it",
            );
        }
        self.confirm_expired(set, rules)?;
        if set.has_expiry()
            && let Some(plan) = Plan::cleanup(&mut batch.draft, rules)
        {
            self.execute(plan, None, batch)?;
        }
        Ok(())
    }

    fn apply_all(&mut self, batch: &mut Batch) -> Result<(), MintError> {
        let operation = &*self.operation;
        let requests = iter::once(&operation.request).chain(operation.combined.iter().map(|other| &other.request));
        let changes: Vec<_> = requests.filter_map(|one| Some((one.change()?.clone(), one.request_key()))).collect();
        let mut done: BTreeMap<RequestKey, Dot> = BTreeMap::new();
        let keys: BTreeSet<RequestKey> = changes.iter().filter_map(|(_, key)| *key).collect();
        for (key, dot) in batch.draft.committed().requests().filter(|(key, _)| keys.contains(key)) {
            done.entry(key).or_insert(dot);
        }
        planted!(self.context.bugs(), RepeatSealedChange, done.retain(|_, _| operation.applied.is_empty()));
        let mut applied = Vec::with_capacity(changes.len());
        let mut retried = Vec::new();
        let mut rendered = 0;
        for (change, key) in &changes {
            let earlier = key.and_then(|key| done.get(&key).copied());
            let result = match earlier {
                // Applying a retry would count an increment twice. Its first attempt is replicated again instead.
                Some(dot) => {
                    retried.push(dot);
                    Ok(Changed { count: 0, dot: Some(dot) })
                }
                None => self.apply(change, *key, batch),
            };
            let mut result = match result {
                Ok(changed) => Ok(AppliedChange { changed, ..AppliedChange::default() }),
                // A rejected change does not fail the others of its batch.
                Err(MintError::Failed(error)) => Err(error),
                Err(interruption) => return Err(interruption),
            };
            if let Ok(own) = &mut result {
                // A retry may be in the same batch as its first attempt.
                if let (Some(key), Some(dot)) = (key, own.changed.dot) {
                    done.insert(*key, dot);
                }
                // Each increment needs its own number.
                if rendered < limits::COMBINED_RENDERED_BYTES_MAX || matches!(change.edit, Edit::Add(_)) {
                    (own.set, own.context) = self.render(batch)?;
                    rendered += rendering_cost(batch.draft.committed());
                }
            }
            applied.push(result);
        }
        let mut unrendered = applied.iter_mut().flatten().filter(|own| own.context.is_empty()).peekable();
        if unrendered.peek().is_some() {
            let last = self.render(batch)?;
            unrendered.for_each(|own| (own.set, own.context) = last.clone());
        }
        self.operation.applied = applied;
        self.operation.written = retried;
        Ok(())
    }

    /// Returns a client's view of the key after the changes so far, and its context.
    fn render(&self, batch: &mut Batch) -> Result<(SiblingSet, String), RequestError> {
        // The client of a copy knows what it has sent.
        if self.operation.request.change().and_then(Change::whole).is_some() {
            return Ok((SiblingSet::new(), String::new()));
        }
        let now = batch.rules.now;
        Ok(self.context.resolve_change(&self.operation.request.key, batch.commit()?, now))
    }

    /// Applies one change. An error leaves the batch unchanged.
    fn apply(&mut self, change: &Change, key: Option<RequestKey>, batch: &mut Batch) -> Result<Changed, MintError> {
        match Plan::of(change, &mut batch.draft, &batch.rules)? {
            Some(plan) => self.execute(plan, key, batch),
            None => Ok(Changed::default()),
        }
    }

    /// Gives the versions of a plan their dots and timestamps. The first one carries the idempotency key.
    fn execute(&mut self, plan: Plan, mut key: Option<RequestKey>, batch: &mut Batch) -> Result<Changed, MintError> {
        let mut versions = Vec::with_capacity(plan.versions.len() + 1);
        // Timestamps increase from here even if the clock is behind, because they order TTLs and the values of a field.
        let mut last = plan.after;
        if let Some(increment) = plan.increment {
            // This store may have extended its run during the renewal. A new run each time would fill the counter.
            if matches!(self.missing_dots, MissingDots::Stored(_)) {
                return Err(MintError::RunOutdated);
            }
            let fresh = self.next_dot_of(batch)?;
            last = last.next();
            if !plan.is_backdated {
                last = last.max(self.next_timestamp());
            }
            let value = Content::Part(Part::Counter(self.incremented(increment, fresh, last)?));
            versions.push((fresh, Version { stamp: last, value, request: None }, None));
        }
        for NewVersion { content, scope, timestamp } in plan.versions {
            last = last.next();
            if !plan.is_backdated {
                last = last.max(self.timestamp(&content));
            }
            let version = Version { stamp: timestamp.unwrap_or(last), value: content, request: None };
            versions.push((self.next_dot_of(batch)?, version, scope));
        }
        let dot = versions.first().map(|(fresh, ..)| fresh.dot());
        let mut replaces = VersionVector::new();
        for dot in plan.replaced {
            batch.draft.replace(dot);
            // A trace event must stay decodable.
            if replaces.len() < limits::ACTORS_MAX {
                replaces.insert(dot);
            }
        }
        for (fresh, version, scope) in versions {
            let request = key.map(|key| IdempotencyKey::unique(key, fresh.dot()));
            batch.draft.add(fresh, Version { request, ..version }, scope);
            batch.minted.push((fresh.dot(), mem::take(&mut replaces), key.take()));
        }
        Ok(Changed { count: plan.count, dot })
    }

    fn next_dot_of(&mut self, batch: &Batch) -> Result<FreshDot, MintError> {
        self.next_dot(batch.draft.committed(), &VersionVector::new())
    }

    /// Returns the state of the counter with an increment added, to an existing run if that is safe.
    fn incremented(
        &self,
        increment: Increment,
        fresh: FreshDot,
        mut timestamp: Timestamp,
    ) -> Result<Counter, MintError> {
        let Increment { mut state, amount, created, dating } = increment;
        let dot = fresh.dot();
        // A run belongs to one generation. In that of another, the increment would expire with it.
        let usable = state.select(|generation| generation.is_none_or(|own| own == created));
        // A single node gets a new actor at each start, and no other store continues the runs of its former ones.
        let earlier =
            usable.last_run(|first| first.actor == dot.actor || self.context.decides_alone(self.position().slice()));
        let lacks_own_dots = !matches!(self.missing_dots, MissingDots::None);
        let complete = usable.complete_run(fresh);
        planted!(self.context.bugs(), ContinueRunAfterCrash, complete = complete.or(earlier));
        let run = match (complete, earlier) {
            (Some(run), _) => run,
            // This store, or the state that the change builds on, may lack the end of the run. Continuing without it
            // would make a merge drop those increments.
            (None, Some(run)) if !lacks_own_dots && self.may_resume_run(state.runs())? => run,
            _ if state.runs() >= limits::COUNTER_RUNS_MAX => return Err(RequestError::CounterFull.into()),
            _ => dot,
        };
        // A renewed increment is backdated. If its run became older with it, an earlier put could hide the counter.
        if self.operation.before_renewal.is_some()
            && let Some((.., Some(latest))) = usable.generations().find(|(first, ..)| *first == run)
        {
            timestamp = timestamp.max(latest);
        }
        state.add(run, dot, amount, Some(Latest { created, timestamp }), dating);
        Ok(state)
    }

    /// Writes the versions of the changes again under new dots, because an owner has sealed the first ones. Applying
    /// the changes again would count an increment twice.
    fn rewrite(&mut self, batch: &mut Batch) -> Result<(), MintError> {
        let set = batch.draft.committed().clone();
        let mut moved = BTreeMap::new();
        for (dot, version) in set.live() {
            if self.operation.written.contains(&dot) {
                let copy = NewVersion {
                    content: version.value.clone(),
                    scope: set.scope(dot).cloned(),
                    timestamp: Some(version.stamp),
                };
                let plan = Plan { replaced: [dot].into(), versions: Vec::from([copy]), ..Plan::default() };
                let changed = self.execute(plan, version.request.map(|name| name.key), batch)?;
                if let Some(new) = changed.dot {
                    moved.insert(dot, new);
                }
            }
        }
        for dot in self.operation.applied.iter_mut().flatten().filter_map(|applied| applied.changed.dot.as_mut()) {
            // A version that a later change has replaced has no copy, so another new dot stands for it.
            if let Some(new) = moved.get(dot).or_else(|| moved.values().next()) {
                *dot = *new;
            }
        }
        Ok(())
    }

    fn store_batch(&mut self, mut batch: Batch) -> Result<Minted, MintError> {
        let set = batch.commit()?.clone();
        let has_minted = !batch.minted.is_empty();
        if has_minted {
            self.operation.written =
                batch.minted.iter().map(|(dot, ..)| *dot).filter(|dot| set.contains(*dot)).collect();
        }
        if set.is_empty() {
            return Ok(Minted::Nothing);
        }
        let fresh = match self.operation.written.first() {
            Some(dot) => *dot,
            None if self.operation.applied.iter().all(Result::is_err) => return Ok(Minted::Nothing),
            // A change that is in effect already is acknowledged once a write quorum has that state. No version has
            // this dot.
            None => Dot { actor: self.context.start.actor, counter: 0 },
        };
        if has_minted {
            let key = &self.operation.request.key;
            self.context.note_minted(self.position().slice(), key, fresh);
            let held = self.local_set.take().expect("the set was just loaded");
            let stored = self.context.merge_into(key, held, &set);
            // If that failed, no other node gets the dots either.
            self.context.note_stored_dot(key, fresh);
            self.local_set = Some(stored.map_err(RequestError::Storage)?);
            batch.minted.into_iter().for_each(|(dot, replaces, key)| self.note_minted(dot, replaces, key));
        }
        planted!(
            self.context.bugs(),
            SendOnlyChangedParts,
            set = {
                let mut set = set;
                set.supersede(|dot| !self.operation.written.contains(&dot));
                set
            }
        );
        Ok(Minted::Write(Box::new(Write { set, fresh, seen: VersionVector::new(), is_retry: !has_minted })))
    }

    /// Replies to the request and to those combined with it.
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

/// Returns the cost of merging the parts of a set, in bytes. Small members cost more than their size.
fn rendering_cost(set: &SiblingSet) -> usize {
    set.live().filter_map(|(_, version)| version.value.part()).map(|part| part.bytes().max(64)).sum()
}
