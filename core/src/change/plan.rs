//! Works out which versions of a key a change replaces, and which it writes.
//!
//! `causality/lifetime.rs` defines *cohort*, *generation*, *run*, *reset* and the two senses of *live*.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;

use super::draft::{Draft, NewVersion};
use super::removal::ttl_dots;
use super::{Change, Edit, Expiry, Resolution, Rules, Sibling, SiblingValue, check_size};
use crate::causality::{
    Cohort, CohortState, Content, Counter, CrdtType, Dating, Dot, Generation, Part, Scope, SiblingSet, Timeline,
    Timestamp, TtlDates, TtlScope,
};
use crate::error::RequestError;
use crate::limits;
use crate::planted::planted;
use crate::time::WallTime;
use crate::value::Value;

/// The effect of a change on a sibling set.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The live versions that it replaces.
    pub(crate) replaced: BTreeSet<Dot>,
    /// An increment needs its dot, so the caller adds it.
    pub(crate) increment: Option<Increment>,
    /// The other versions that it writes.
    pub(crate) versions: Vec<NewVersion>,
    /// A timestamp that they must exceed, although its writer's clock may have been far ahead.
    pub(crate) after: Timestamp,
    /// True if their timestamps directly follow `after`, and not the clock.
    pub(crate) is_backdated: bool,
    /// See [`super::Changed::count`].
    pub(crate) count: u32,
}

#[derive(Debug)]
pub(crate) struct Increment {
    pub(crate) state: Counter,
    pub(crate) amount: i64,
    /// The creation time of its generation.
    pub(crate) created: WallTime,
    pub(crate) dating: Option<Dating>,
}

/// The place of a change's additions.
#[derive(Clone, Copy)]
struct Target {
    /// The cohort whose TTLs they share.
    cohort: Cohort,
    /// The creation time of their generation.
    created: WallTime,
    dating: Dating,
}

impl Plan {
    /// Plans the removal of expired data, which precedes the changes. It includes values that were dropped before their
    /// expiry time, so the caller must know that no owner has them.
    pub(crate) fn cleanup(draft: &mut Draft, rules: &Rules) -> Option<Self> {
        let set = draft.committed();
        let timeline = Timeline::of(set);
        let mut expired = rules.removable(set, &timeline);
        if set.lacks_value(rules.now) {
            let dropped = set.live().filter(|(_, version)| matches!(version.value, Content::Ended(_)));
            expired.extend(dropped.map(|(dot, _)| Cohort::Value(dot)));
            // A counter may count from a dropped value, and its increments alone would show a wrong number. They cannot
            // be distinguished by the value that they count from, so the whole counter goes.
            expired.extend(timeline.of_type(Some(CrdtType::Counter)).map(|state| state.cohort));
        }
        if expired.is_empty() {
            return None;
        }
        let mut planner = Planner::new(draft, rules);
        planner.removed.append(&mut expired);
        planner.remove(false);
        planted!(rules.bugs, ExpiredCounterIsNotReset, planner.plan.versions.clear());
        Some(planner.plan)
    }

    /// Plans a change. Returns `None` if there is nothing to change.
    pub(crate) fn of(change: &Change, draft: &mut Draft, rules: &Rules) -> Result<Option<Self>, RequestError> {
        let mut planner = Planner::new(draft, rules);
        if let Some(siblings) = change.whole() {
            // A copy overwrites an existing key only on request.
            if planner.shown.is_some() && !change.replace {
                return Ok(None);
            }
            return Ok(Some(planner.write_whole(siblings, change.replace)));
        }
        if change.replace {
            planner.shown = None;
            planner.removed = planner.timeline.cohorts().map(|state| state.cohort).collect();
        }
        let exists = match &change.edit {
            Edit::Keep => planner.shown.is_some(),
            Edit::Add(amount) => {
                planner.add(*amount, change.replace)?;
                true
            }
            _ => planner.edit_entries(change)?,
        };
        // `Some` if the change writes a TTL. The inner `None` makes the key permanent.
        let expiry = match change.expiry {
            Expiry::At(at) => Some(Some(at)),
            // Even if this node sees no TTL, another owner may have one.
            Expiry::Never => Some(None),
            Expiry::Keep => None,
        };
        planted!(
            rules.bugs,
            IncrementCarriesExpiry,
            expiry = match expiry {
                None if planner.plan.increment.is_some() =>
                    Some(planner.shown.as_ref().and_then(|shown| shown._expiry)),
                expiry => expiry,
            }
        );
        // An absent key has nothing to which a TTL could apply.
        let expiry = if exists { expiry } else { None };
        if change.edit == Edit::Keep {
            let had_ttl = planner.live().any(|state| state.lifetime.expiry().is_some());
            let changes_ttl = match expiry {
                Some(Some(_)) => true,
                Some(None) => had_ttl,
                None => false,
            };
            planner.plan.count = u32::from(changes_ttl);
        }
        let adds = planner.target.is_some();
        let removes = change.replace || !planner.plan.replaced.is_empty();
        if !adds && !removes && expiry.is_none() {
            return Ok(None);
        }
        if let Some(at) = expiry {
            planner.set_ttl(at);
        }
        planner.replace_tombstones();
        planner.remove(expiry.is_some());
        Ok(Some(planner.plan))
    }
}

/// The value to which a change applies.
struct Shown {
    dot: Dot,
    timestamp: Timestamp,
    /// `None` for a plain value.
    kind: Option<CrdtType>,
    value: Value,
    _expiry: Option<WallTime>,
}

struct Planner<'a> {
    draft: &'a mut Draft,
    rules: &'a Rules,
    /// See [`Draft::outline`].
    outline: SiblingSet,
    timeline: Timeline,
    /// `None` if the key is absent, or the change replaces it.
    shown: Option<Shown>,
    /// `None` until the change adds something.
    target: Option<Target>,
    /// The cohorts of which it leaves nothing.
    removed: BTreeSet<Cohort>,
    plan: Plan,
}

impl<'a> Planner<'a> {
    fn new(draft: &'a mut Draft, rules: &'a Rules) -> Self {
        draft.update_cohorts();
        let outline = draft.outline();
        let last_writer_wins = rules.resolution == Resolution::LastWriterWins;
        let timeline = Timeline::of(&outline);
        let resolved = outline.resolved_by(&timeline, rules.now, last_writer_wins);
        let has_siblings = rules.resolution == Resolution::Siblings;
        let newest = if has_siblings { resolved.values().first().copied() } else { resolved.newest_value() };
        let shown = newest.and_then(|(dot, version)| {
            let value = version.value.value()?.clone();
            // An earlier release may have stored a plain value under the content type of a CRDT.
            let kind = CrdtType::of(&value.content_type).filter(|_| timeline.get(Cohort::Value(dot)).is_none());
            Some(Shown { dot, timestamp: version.stamp, kind, value, _expiry: version.value.expires_at() })
        });
        // The values that the newest one hides must not reappear after the change.
        let is_shown = |state: &CohortState| {
            shown.as_ref().is_some_and(|shown| {
                outline.is_part_of(state, (shown.dot, shown.kind), &timeline, (rules.now, last_writer_wins))
            })
        };
        let hidden = timeline.cohorts().filter(|state| !has_siblings && state.is_live(rules.now) && !is_shown(state));
        let removed = hidden.map(|state| state.cohort).collect();
        // The change must be newer than what has expired, or that would hide it where the newest value wins.
        let after = timeline.cohorts().filter(|state| !state.is_live(rules.now)).map(|state| state.newest.0).max();
        let plan = Plan { after: after.unwrap_or_default(), ..Plan::default() };
        Self { draft, rules, outline, timeline, shown, target: None, removed, plan }
    }

    /// Yields the cohorts that are live and stay.
    fn live(&self) -> impl Iterator<Item = &CohortState> {
        self.timeline.cohorts().filter(|state| state.is_live(self.rules.now) && !self.removed.contains(&state.cohort))
    }

    /// Chooses the cohort to add to: the one that lives longest, or else that of a new generation.
    fn choose_target(&mut self, kind: CrdtType) -> Target {
        let of_kind = self.live().filter(|state| state.cohort.crdt_type() == Some(kind));
        let longest = of_kind.map(|state| (state.lifetime, state.created, state.cohort)).max();
        let (created, from) = match longest {
            Some((.., Cohort::Crdt { created, from, .. })) => (created, from),
            _ => {
                // Its creation time identifies a generation, so a new one must not reuse that of an old one.
                let is_used = |time| {
                    self.timeline.cohorts().any(|state| state.cohort.generation() == Generation::Crdt(kind, time))
                };
                let created =
                    (self.rules.now.0..u64::MAX).map(WallTime).find(|time| !is_used(*time)).unwrap_or_default();
                (created, created)
            }
        };
        // With a clock that is behind, the addition would otherwise join an earlier cohort, which has expired.
        let dating = Dating { written: self.rules.now.max(from), cohort_from: from };
        let target = Target { cohort: Cohort::Crdt { kind, created, from }, created, dating };
        self.target = Some(target);
        target
    }

    fn add(&mut self, amount: i64, is_replacement: bool) -> Result<(), RequestError> {
        let wrong_type = |shown: &Shown| RequestError::WrongType { found: shown.kind, needed: Some(CrdtType::Counter) };
        let number = match &self.shown {
            Some(shown) => shown.value.integer().ok_or_else(|| wrong_type(shown))?,
            None => 0,
        };
        number.checked_add(amount).ok_or(RequestError::Overflow)?;
        // A replacement counts from a plain value, so that a concurrent retry does not double it.
        if is_replacement {
            self.plan.versions.push(Content::Value(Value::json(amount.to_string())).into());
            self.increment(0);
        } else {
            self.increment(amount);
        }
        Ok(())
    }

    fn increment(&mut self, amount: i64) {
        let Target { created, dating, .. } = self.choose_target(CrdtType::Counter);
        // Expired generations stay under their old dots, so that they are garbage-collected together with their TTL.
        let is_carried = |state: &CohortState| {
            state.is_live(self.rules.now) || state.cohort.generation() == Generation::Crdt(CrdtType::Counter, created)
        };
        let state = self.timeline.runs(|state| state.is_none_or(is_carried));
        self.plan.increment =
            Some(Increment { state, amount, created, dating: self.rules.has_dates.then_some(dating) });
        self.plan.count = 1;
    }

    /// Plans a copy of a whole key. If none of its siblings is live, it is a delete.
    fn write_whole(mut self, siblings: &[Sibling], replaces: bool) -> Plan {
        let now = self.rules.now;
        if replaces {
            self.removed = self.timeline.cohorts().map(|state| state.cohort).collect();
        }
        let mut counter = None;
        for Sibling { value, expires_at } in siblings.iter().rev() {
            match value {
                // A TTL does not apply to a CRDT that is created after it, which would then never expire.
                _ if expires_at.is_some_and(|at| at <= now) => {}
                SiblingValue::Plain(value) => self.plan.versions.push(Content::new(value.clone(), *expires_at).into()),
                SiblingValue::Counter(total) => counter = Some((*total, *expires_at)),
                SiblingValue::Set(members) => {
                    self.write_collection(CrdtType::Set, members.iter().cloned().map(Part::Member), *expires_at);
                }
                SiblingValue::Map(fields) => {
                    let fields = fields.iter().map(|(name, value)| Part::Field(name.clone(), value.clone()));
                    self.write_collection(CrdtType::Map, fields, *expires_at);
                }
            }
        }
        // The counter comes last, because it counts from the newest plain value, and expires with it.
        if let Some((total, expires_at)) = counter {
            let (base, amount) = split_counter(total, siblings);
            self.plan.versions.push(Content::new(Value::json(base.to_string()), expires_at).into());
            self.increment(amount);
        }
        self.date_copy(replaces);
        self.replace_tombstones();
        self.remove(false);
        self.plan
    }

    /// Chooses the timestamps of a copy.
    fn date_copy(&mut self, replaces: bool) {
        let now = self.rules.now;
        let mut earliest = now;
        if !replaces {
            // Where the newest value wins, a client's concurrent write must, also from a clock that is behind.
            self.plan.is_backdated = true;
            earliest = now.before(2 * limits::CLOCK_DRIFT_MAX);
        }
        // What stays has expired or was deleted. The copy must be newer, or it would extend that or share its fate.
        let expiries = self.timeline.cohorts().filter_map(|state| state.lifetime.expiry());
        let expired = expiries.filter(|at| *at <= now).max().unwrap_or_default();
        let newest = self.outline.live().map(|(_, version)| version.stamp).max().unwrap_or_default();
        self.plan.after = Timestamp { wall_ms: newest.wall_ms.max(earliest.max(expired).0), ..newest };
    }

    /// Writes a new set or map, with a TTL that applies to none of its siblings.
    fn write_collection(&mut self, kind: CrdtType, parts: impl Iterator<Item = Part>, expires_at: Option<WallTime>) {
        let target = self.choose_target(kind);
        self.write_parts(parts, target);
        if expires_at.is_some() {
            let scope = TtlScope { live: Vec::from([target.cohort.generation()]), ..TtlScope::default() };
            let dates = TtlDates { seen: target.dating.written, ..TtlDates::default() };
            let scope = Some(Scope::of_ttl(scope, Some(dates)));
            let content = Content::Part(Part::Expiry(expires_at));
            self.plan.versions.push(NewVersion { content, scope, timestamp: None });
        }
    }

    /// Plans the change of a set or map. Returns true if it has a member or field afterwards.
    fn edit_entries(&mut self, Change { edit, replace, .. }: &Change) -> Result<bool, RequestError> {
        let kind = collection_type(edit, self.shown.as_ref().map(|shown| shown.kind))?;
        let is_edited = |cohort: &Cohort| cohort.crdt_type() == kind;
        let live: Vec<Cohort> = self.live().map(|state| state.cohort).filter(is_edited).collect();
        let (mut names, mut bytes) = self.draft.entries.size(&live);
        // The number of versions that the edit replaces in each cohort.
        let mut replaced = BTreeMap::<Cohort, usize>::new();
        let written = edit.written().map(|(name, bytes)| (name, Some(bytes)));
        let removed = edit.removed().into_iter().flatten().map(|name| (name, None));
        // `before` and `after` are the size of the member or field, or `None` if it is absent.
        for (name, after) in written.chain(removed) {
            let before = self.draft.entries.largest(name, &live);
            names = names + usize::from(after.is_some()) - usize::from(before.is_some());
            bytes = bytes + after.unwrap_or(0) - before.unwrap_or(0);
            let is_added_or_removed = before.is_some() != after.is_some();
            self.plan.count += u32::from(is_added_or_removed);
            // Emptying an expired cohort would remove its TTL, and revive what others have added to it.
            for entry in self.draft.entries.named(name, &live) {
                self.plan.replaced.insert(entry.dot);
                *replaced.entry(entry.cohort).or_default() += 1;
            }
        }
        let adds = kind.filter(|_| edit.written().next().is_some());
        // Even an addition that replaces as much is rejected: concurrent ones would make the key grow without bound.
        let may_grow = adds.is_some();
        planted!(self.rules.bugs, FullSetRejectsRemoval, may_grow = true);
        if may_grow {
            check_size(names, bytes, if *replace { limits::CRDT_RESTORE_FACTOR } else { 1 })?;
        }
        if let Some(kind) = adds {
            let target = self.choose_target(kind);
            // It gets new versions, so it is not emptied.
            replaced.remove(&target.cohort);
            self.write_entries(edit, target);
        }
        for (cohort, count) in replaced {
            let has_more_versions = self.draft.dots_of(cohort).nth(count).is_some();
            if !has_more_versions {
                self.removed.insert(cohort);
            }
        }
        Ok(names > 0)
    }

    /// A member that exists already gets a new dot too, so that it survives a concurrent removal.
    fn write_entries(&mut self, edit: &Edit, target: Target) {
        let parts: Vec<Part> = match edit {
            Edit::Set { insert, .. } => insert.iter().cloned().map(Part::Member).collect(),
            Edit::Map { set, .. } => set.iter().map(|(name, value)| Part::Field(name.clone(), value.clone())).collect(),
            Edit::Keep | Edit::Add(_) | Edit::Remove(_) | Edit::Whole(_) => Vec::new(),
        };
        self.write_parts(parts.into_iter(), target);
    }

    fn write_parts(&mut self, parts: impl Iterator<Item = Part>, Target { created, dating, .. }: Target) {
        let scope = if self.rules.has_dates {
            Scope::DatedEntry { created, written: dating.written }
        } else {
            Scope::Entry(created)
        };
        let version = |part| NewVersion { content: Content::Part(part), scope: Some(scope.clone()), timestamp: None };
        self.plan.versions.extend(parts.map(version));
    }

    fn set_ttl(&mut self, expiry: Option<WallTime>) {
        planted!(self.rules.bugs, ExpireRewritesValue, {
            if let Some(Shown { dot, kind: None, value, .. }) = &self.shown {
                self.removed.insert(Cohort::Value(*dot));
                return self.plan.versions.push(Content::new(value.clone(), expiry).into());
            }
        });
        let scope = Some(self.ttl_scope());
        self.plan.versions.push(NewVersion { content: Content::Part(Part::Expiry(expiry)), scope, timestamp: None });
        // The newest TTL wins, so this one must be newer than all that it has seen, whatever their clocks.
        self.plan.after = self.outline.live().map(|(_, version)| version.stamp).max().unwrap_or_default();
    }

    /// Returns what a new TTL records of the key.
    fn ttl_scope(&self) -> Scope {
        let Rules { now, has_dates, .. } = *self.rules;
        let target = self.target.map(|target| (target.cohort, target.dating.cohort_from));
        let live = || self.live().map(|state| (state.cohort, state.created)).chain(target);
        let generations: BTreeSet<Generation> = live().map(|(cohort, _)| cohort.generation()).collect();
        let expired = self.timeline.cohorts().filter(|state| !state.is_live(now)).map(|state| state.cohort);
        // The dates name the expired CRDTs, but only up to their expiry.
        let expired = expired.filter(|cohort| !has_dates || cohort.crdt_type().is_none());
        let scope = TtlScope {
            since: live().map(|(_, created)| created).min(),
            live: generations.into_iter().collect(),
            expired: expired.map(Cohort::generation).collect(),
        };
        let counter = &self.timeline.counter;
        let written =
            counter.steps().map(|(_, _, written, _)| written).chain(self.target.map(|own| own.dating.written));
        let dates = TtlDates {
            seen: written.fold(now.max(self.draft.last_written()), WallTime::max),
            expired: self.timeline.expired_beginnings(now),
            steps: counter.last_steps(),
        };
        Scope::of_ttl(scope, has_dates.then_some(dates))
    }

    /// Replaces the tombstones, except those that must keep hiding older values which arrive late. Writes a new one if
    /// the change needs a version to carry its dot.
    fn replace_tombstones(&mut self) {
        let is_removal = self.plan.versions.is_empty() && self.plan.increment.is_none();
        // Under last-writer-wins, the newest tombstone hides older values. Only another tombstone takes over that job.
        let keeps_newest = self.rules.resolution == Resolution::LastWriterWins && !is_removal;
        let kept = self.outline.newest_plain().map(|(dot, _)| dot).filter(|_| keeps_newest);
        let tombstones =
            self.outline.live().filter(|(_, version)| version.value == Content::Deleted).map(|(dot, _)| dot);
        // A tombstone with a scope hides the values up to a timestamp from the Redis port.
        let (scoped, plain): (Vec<Dot>, _) = tombstones.partition(|dot| self.outline.scope(*dot).is_some());
        self.plan.replaced.extend(plain.into_iter().filter(|dot| Some(*dot) != kept));
        let hidden_upto = self.hidden_upto(is_removal);
        if is_removal || hidden_upto.is_some() {
            // A new scope includes the earlier ones.
            let earlier = scoped.iter().filter_map(|dot| self.outline.scope(*dot).cloned());
            let scope = hidden_upto.map(|upto| earlier.fold(Scope::Tombstone(upto), Scope::max));
            self.plan.replaced.extend(scoped);
            self.plan.versions.push(NewVersion { content: Content::Deleted, scope, timestamp: None });
        }
    }

    /// Returns the timestamp up to which a new tombstone must hide values from the Redis port, if there is one.
    fn hidden_upto(&self, is_removal: bool) -> Option<Timestamp> {
        if self.rules.resolution != Resolution::Newest {
            return None;
        }
        // The older siblings of a deleted value must not appear in its place.
        if let Some(shown) = &self.shown {
            return is_removal.then_some(shown.timestamp);
        }
        let writes_value = self.plan.versions.iter().any(|version| !version.content.is_ttl());
        let counts_from_zero = self.plan.increment.is_some() && !writes_value;
        if !counts_from_zero {
            return None;
        }
        // A new counter must not count from a value that the expired one has hidden.
        self.timeline.of_type(None).filter_map(|state| state.newest.0.previous()).max()
    }

    /// Replaces the removed cohorts, and the TTLs and states of the counter that are no longer needed.
    fn remove(&mut self, sets_ttl: bool) {
        let Self { draft, rules, outline, timeline, removed, plan, .. } = self;
        plan.replaced.extend(removed.iter().flat_map(|cohort| draft.dots_of(*cohort)));
        // Without a record of the deleted increments, a concurrent state would bring them back.
        let mut state = timeline.runs(|state| state.is_none_or(|state| removed.contains(&state.cohort)));
        let deletes = !state.is_reset();
        state.reset();
        if deletes {
            // A reset takes the earlier increments of a run with it.
            let left = timeline.counter_cohorts_after(&state);
            let counters = timeline.of_type(Some(CrdtType::Counter)).map(|state| state.cohort);
            removed.extend(counters.filter(|cohort| !left.contains(cohort)));
        }
        // A new TTL takes over the live cohorts. The expired ones keep theirs, without which they would return.
        let keeps_ttl = |state: &CohortState| !sets_ttl || !state.is_live(rules.now);
        let (needed, copies) = rules.needed_ttls(timeline, keeps_ttl, |cohort| removed.contains(&cohort));
        plan.replaced.extend(ttl_dots(outline).filter(|dot| !needed.contains(dot)));
        plan.versions.extend(copies);
        // The reset travels with the increment if there is one, and otherwise needs a version of its own.
        match &mut plan.increment {
            Some(increment) => {
                state.join(&increment.state);
                increment.state.clone_from(&state);
            }
            None if deletes => plan.versions.push(Content::Part(Part::Counter(state.clone())).into()),
            None => return,
        }
        // An old state stays if it has anything that the new one lacks.
        plan.replaced.extend(outline.counters().filter(|(_, old)| state.includes(old)).map(|(dot, _)| dot));
    }
}

/// Splits the total of a counter into a plain number and an increment. Equal numbers count once, so two copies that do
/// not see each other do not add up. But the counter would absorb a sibling with that number too, so then it differs.
fn split_counter(total: i64, siblings: &[Sibling]) -> (i64, i64) {
    let mut base = total;
    let plain = || siblings.iter().filter_map(|sibling| sibling.value.plain());
    while plain().any(|value| value.integer() == Some(base)) {
        base += if total > 0 { -1 } else { 1 };
    }
    (base, total - base)
}

/// Returns the type of the collection that an edit changes, or `None` for a removal from an absent key. `found`
/// is the type of the key's value, if it has one.
fn collection_type(edit: &Edit, found: Option<Option<CrdtType>>) -> Result<Option<CrdtType>, RequestError> {
    let needed = match edit {
        Edit::Set { .. } => Some(CrdtType::Set),
        Edit::Map { .. } => Some(CrdtType::Map),
        Edit::Keep | Edit::Add(_) | Edit::Remove(_) | Edit::Whole(_) => None,
    };
    let Some(found) = found else { return Ok(needed) };
    match found {
        found @ Some(CrdtType::Set | CrdtType::Map) if needed.is_none() || found == needed => Ok(found),
        found => Err(RequestError::WrongType { found, needed }),
    }
}
