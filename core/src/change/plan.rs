//! Works out which versions of a key a change replaces, and which it writes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;

use super::{Change, Edit, Expiry, Text, check_size};
use crate::causality::{Content, Counter, CrdtType, Dot, Part, SiblingSet, Version};
use crate::error::RequestError;
use crate::planted::{Planted, PlantedBug};
use crate::time::WallTime;
use crate::value::Value;

/// The effect of a change on a sibling set.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The live versions that it replaces.
    pub(crate) replaced: BTreeSet<Dot>,
    /// The state of the counter, and the amount to add to it. An increment needs its dot, so the caller adds it.
    pub(crate) increment: Option<(Counter, i64)>,
    /// The other versions that it writes.
    pub(crate) contents: Vec<Content>,
    /// See [`super::Changed::count`].
    pub(crate) count: u32,
}

impl Plan {
    /// Plans a change at time `now`. Returns `None` if there is nothing to change.
    pub(crate) fn of(
        change: &Change,
        set: &SiblingSet,
        (now, last_writer_wins): (WallTime, bool),
        bugs: Planted,
    ) -> Result<Option<Self>, RequestError> {
        let resolved = if change.replace { SiblingSet::new() } else { set.clone().resolved(now, last_writer_wins) };
        let shown = resolved.values().first().map(|(_, version)| &version.value);
        let value = shown.and_then(Content::value);
        // An earlier release may have stored a plain value under the content type of a CRDT.
        let is_plain = resolved
            .values()
            .first()
            .is_some_and(|(dot, _)| set.live().any(|(own, version)| own == *dot && version.value.part().is_none()));
        let found = value.map(|value| CrdtType::of(&value.content_type).filter(|_| !is_plain));
        let mut plan = Self { replaced: obsolete(set, shown.is_none(), now, last_writer_wins), ..Self::default() };
        let exists = match &change.edit {
            Edit::Keep => shown.is_some(),
            Edit::Add(amount) => plan.add(*amount, value, change.replace).map(|()| true)?,
            _ => plan.edit_entries(change, set, found, bugs)?,
        };
        let expiry = match change.expiry {
            Expiry::At(at) => Some(Some(at)),
            Expiry::Never => resolved.ends_at().or_else(|| shown?.deadline()).map(|_| None),
            Expiry::Keep if plan.increment.is_some() && bugs.has(PlantedBug::IncrementCarriesExpiry) => {
                Some(shown.and_then(Content::deadline))
            }
            Expiry::Keep => None,
        };
        let expiry = expiry.filter(|_| exists);
        if change.edit == Edit::Keep {
            plan.count = u32::from(expiry.is_some());
        }
        if plan.count == 0 && plan.contents.is_empty() && expiry.is_none() && !change.replace {
            return Ok(None);
        }
        if expiry.is_some() || !exists {
            plan.replace_all(set, |content| matches!(content, Content::Part(Part::Expiry(_))));
        }
        match (expiry, value) {
            (Some(at), Some(value)) if bugs.has(PlantedBug::ExpireRewritesValue) && is_plain => {
                plan.replace_all(set, |content| content.value().is_some());
                plan.contents.push(Content::new(value.clone(), at));
            }
            _ => plan.contents.extend(expiry.map(|at| Content::Part(Part::Expiry(at)))),
        }
        plan.carry_counter(set, bugs);
        if plan.contents.is_empty() && plan.increment.is_none() {
            plan.replace_all(set, |content| *content == Content::Deleted);
            plan.contents.push(Content::Deleted);
        }
        Ok(Some(plan))
    }

    fn replace_all(&mut self, set: &SiblingSet, is_replaced: impl Fn(&Content) -> bool) {
        self.replaced.extend(set.live().filter(|(_, version)| is_replaced(&version.value)).map(|(dot, _)| dot));
    }

    fn add(&mut self, amount: i64, shown: Option<&Value>, is_replacement: bool) -> Result<(), RequestError> {
        let wrong_type = |value: &Value| RequestError::WrongType {
            found: CrdtType::of(&value.content_type),
            needed: Some(CrdtType::Counter),
        };
        let number = shown.map_or(Ok(0), |value| value.integer().ok_or_else(|| wrong_type(value)))?;
        number.checked_add(amount).ok_or(RequestError::Overflow)?;
        // A replacement counts from a plain value, so that a concurrent retry does not double it.
        self.contents.extend(is_replacement.then(|| Content::Value(Value::json(amount.to_string()))));
        self.increment = Some((Counter::default(), if is_replacement { 0 } else { amount }));
        self.count = 1;
        Ok(())
    }

    /// Plans the change of a set or map. Returns true if it has a member or field afterwards.
    fn edit_entries(
        &mut self,
        Change { edit, replace, .. }: &Change,
        set: &SiblingSet,
        found: Option<Option<CrdtType>>,
        bugs: Planted,
    ) -> Result<bool, RequestError> {
        let Some(kind) = collection_type(edit, found)? else { return Ok(false) };
        let written: BTreeMap<&Text, usize> = edit.written().collect();
        let is_removed = |name: &Text| edit.removed().is_some_and(|removed| removed.contains(name));
        let mut sizes: BTreeMap<&Text, usize> = BTreeMap::new();
        for (dot, part) in set.live().filter_map(|(dot, version)| Some((dot, version.value.part()?))) {
            let Some((_, name)) = part.entry().filter(|(of, _)| *of == kind && !self.replaced.contains(&dot)) else {
                continue;
            };
            let size = sizes.entry(name).or_default();
            *size = part.bytes().max(*size);
            if written.contains_key(name) || is_removed(name) {
                self.replaced.insert(dot);
            }
        }
        let (before, adds) = (sizes.len(), !written.is_empty());
        sizes.retain(|name, _| !is_removed(name));
        let kept = sizes.len();
        sizes.extend(written);
        // Even an addition that replaces as much is rejected: concurrent ones would make the key grow without bound.
        if adds || bugs.has(PlantedBug::FullSetRejectsRemoval) {
            check_size(sizes.len(), sizes.values().sum(), *replace)?;
        }
        self.count = u32::try_from((before - kept) + (sizes.len() - kept)).unwrap_or(u32::MAX);
        // A member that exists already gets a new dot too, so that it survives a concurrent removal.
        match edit {
            Edit::Set { insert, .. } => {
                self.contents.extend(insert.iter().cloned().map(Part::Member).map(Content::Part));
            }
            Edit::Map { set, .. } => {
                self.contents
                    .extend(set.iter().map(|(name, value)| Content::Part(Part::Field(name.clone(), value.clone()))));
            }
            Edit::Keep | Edit::Add(_) | Edit::Remove(_) => {}
        }
        Ok(!sizes.is_empty())
    }

    /// Carries the counter's state over to a new version if the change increments or deletes it. Without a record of the
    /// deleted increments, a concurrent state would bring them back.
    fn carry_counter(&mut self, set: &SiblingSet, bugs: Planted) {
        let mut counter = set.counter();
        let is_deleted = !counter.is_reset() && set.counters().any(|(dot, _)| self.replaced.contains(&dot));
        if is_deleted && bugs.has(PlantedBug::ExpiredCounterIsNotReset) {
            counter = Counter::default();
        } else if is_deleted {
            counter.reset();
        }
        match &mut self.increment {
            Some((state, _)) => *state = counter,
            None if is_deleted => self.contents.push(Content::Part(Part::Counter(counter))),
            None => return set.counters().for_each(|(dot, _)| _ = self.replaced.remove(&dot)),
        }
        self.replaced.extend(set.counters().map(|(dot, _)| dot));
    }
}

/// Returns the type of the collection that an edit changes, or `None` for a removal from an absent key. `found`
/// is the type of the key's value, if it has one.
fn collection_type(edit: &Edit, found: Option<Option<CrdtType>>) -> Result<Option<CrdtType>, RequestError> {
    let needed = match edit {
        Edit::Set { .. } => Some(CrdtType::Set),
        Edit::Map { .. } => Some(CrdtType::Map),
        Edit::Keep | Edit::Add(_) | Edit::Remove(_) => None,
    };
    let Some(found) = found else { return Ok(needed) };
    match found {
        found @ Some(CrdtType::Set | CrdtType::Map) if needed.is_none() || found == needed => Ok(found),
        found => Err(RequestError::WrongType { found, needed }),
    }
}

/// Returns the versions that no reader sees. Every change replaces them, so that it makes none of them visible again.
fn obsolete(set: &SiblingSet, is_absent: bool, now: WallTime, last_writer_wins: bool) -> BTreeSet<Dot> {
    let winner = set.newest_plain().map(|(dot, _)| dot).filter(|_| last_writer_wins);
    let is_obsolete = |dot: Dot, version: &Version| match version.value {
        // It must keep hiding older values that arrive late.
        Content::Deleted => Some(dot) != winner,
        Content::Ended(_) => true,
        Content::Value(_) | Content::Until(..) => is_absent || winner.is_some_and(|winner| winner != dot),
        Content::Part(_) => is_absent,
    };
    let versions = set.lifetimes();
    versions
        .filter(|(dot, version, lifetime)| lifetime.has_expired(now) || is_obsolete(*dot, version))
        .map(|(dot, ..)| dot)
        .collect()
}
