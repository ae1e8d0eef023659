//! A sibling set while changes are applied to it. Members and fields are indexed once, so that the cost of each change
//! does not depend on their number.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use super::Text;
use crate::causality::{
    Cohort, Content, CrdtType, Cuts, Dot, FreshDot, Part, Scope, SiblingSet, Timestamp, UpdateError, Version,
    VersionVector,
};
use crate::time::WallTime;

/// A version that has no dot yet.
#[derive(Debug)]
pub(crate) struct NewVersion {
    pub(crate) content: Content,
    pub(crate) scope: Option<Scope>,
    /// The timestamp of the original, if it is a copy.
    pub(crate) timestamp: Option<Timestamp>,
}

impl From<Content> for NewVersion {
    fn from(content: Content) -> Self {
        Self { content, scope: None, timestamp: None }
    }
}

type ScopedVersion = (Version, Option<Scope>);

/// A version of a member or field.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) dot: Dot,
    pub(super) cohort: Cohort,
    bytes: usize,
}

/// The size of some cohorts together. A name counts once, with its largest version.
#[derive(Default)]
struct Size {
    cohorts: Vec<Cohort>,
    names: usize,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Draft {
    /// The set as of the last commit, and what has happened since.
    set: SiblingSet,
    added: Vec<(FreshDot, Version, Option<Scope>)>,
    replaced: VersionVector,
    /// The members and fields of each cohort, oldest first.
    entries: BTreeMap<Cohort, BTreeMap<(Timestamp, Dot), ScopedVersion>>,
    places: BTreeMap<Dot, (Cohort, Timestamp)>,
    names: BTreeMap<Text, Vec<Entry>>,
    /// All other versions.
    others: BTreeMap<Dot, ScopedVersion>,
    size: Size,
    /// The cuts by which the members and fields are indexed, and the latest time at which one was written.
    cuts: Cuts,
    last_written: WallTime,
}

impl Draft {
    pub(crate) fn of(set: SiblingSet) -> Self {
        let cuts = Cuts::of(set.live().map(|(dot, version)| (version, set.scope(dot))));
        let mut draft = Self { cuts, ..Self::default() };
        set.live().for_each(|(dot, version)| draft.index(dot, version.clone(), set.scope(dot).cloned()));
        Self { set, ..draft }
    }

    /// Returns the set without the changes since the last commit.
    pub(crate) const fn committed(&self) -> &SiblingSet {
        &self.set
    }

    /// Returns the set with all changes. After an error, the draft is unusable.
    pub(crate) fn commit(&mut self) -> Result<&SiblingSet, UpdateError> {
        if !self.added.is_empty() || !self.replaced.is_empty() {
            self.set.update_all(&mem::take(&mut self.replaced), mem::take(&mut self.added))?;
        }
        Ok(&self.set)
    }

    pub(crate) fn add(&mut self, fresh: FreshDot, version: Version, scope: Option<Scope>) {
        self.index(fresh.dot(), version.clone(), scope.clone());
        self.added.push((fresh, version, scope));
    }

    pub(crate) fn replace(&mut self, dot: Dot) {
        self.replaced.insert(dot);
        self.others.remove(&dot);
        let place = self.places.remove(&dot);
        let version = place.and_then(|(cohort, timestamp)| self.entries.get_mut(&cohort)?.remove(&(timestamp, dot)));
        if let Some((_, name)) = version.as_ref().and_then(|(version, _)| entry_of(version)) {
            self.update_name(name, |entries| entries.retain(|entry| entry.dot != dot));
        }
    }

    fn index(&mut self, dot: Dot, version: Version, scope: Option<Scope>) {
        let Some((kind, name)) = entry_of(&version) else {
            self.others.insert(dot, (version, scope));
            return;
        };
        let (created, written) = Scope::entry_times(scope.as_ref());
        let cohort = self.cuts.cohort(kind, created, written);
        self.last_written = self.last_written.max(written);
        self.update_name(name, |entries| entries.push(Entry { dot, cohort, bytes: version.value.bytes() }));
        self.places.insert(dot, (cohort, version.stamp));
        self.entries.entry(cohort).or_default().insert((version.stamp, dot), (version, scope));
    }

    fn update_name(&mut self, name: &Text, update: impl FnOnce(&mut Vec<Entry>)) {
        let (entries, size) = (self.names.entry(name.clone()).or_default(), &mut self.size);
        let before = largest(entries, &size.cohorts);
        update(entries);
        let after = largest(entries, &size.cohorts);
        size.names = size.names + usize::from(after.is_some()) - usize::from(before.is_some());
        size.bytes = size.bytes + after.unwrap_or(0) - before.unwrap_or(0);
    }

    /// Indexes the members and fields again if a change of the TTLs has moved some to another cohort.
    pub(super) fn update_cohorts(&mut self) {
        let cuts = Cuts::of(self.others.values().map(|(version, scope)| (version, scope.as_ref())));
        let has_moved = cuts.upto(self.last_written) != self.cuts.upto(self.last_written);
        self.cuts = cuts;
        if has_moved {
            self.names.clear();
            self.size = Size::default();
            for ((_, dot), (version, scope)) in mem::take(&mut self.entries).into_values().flatten() {
                self.index(dot, version, scope);
            }
        }
    }

    /// Returns a time after which no member or field was written.
    pub(super) const fn last_written(&self) -> WallTime {
        self.last_written
    }

    /// Returns the set with only the newest member or field of each cohort. Its types and lifetimes are the same.
    pub(super) fn outline(&self) -> SiblingSet {
        let newest = self.entries.values().filter_map(BTreeMap::last_key_value);
        let newest = newest.map(|((_, dot), (version, scope))| (*dot, version.clone(), scope.clone()));
        let others = self.others.iter().map(|(dot, (version, scope))| (*dot, version.clone(), scope.clone()));
        SiblingSet::excerpt(others.chain(newest))
    }

    /// Returns the versions of the members and fields with this name.
    pub(super) fn named(&self, name: &Text) -> &[Entry] {
        self.names.get(name).map_or(&[], Vec::as_slice)
    }

    /// Yields the versions of a cohort. A counter has none of its own.
    pub(super) fn dots_of(&self, cohort: Cohort) -> impl Iterator<Item = Dot> {
        let value = if let Cohort::Value(dot) = cohort { Some(dot) } else { None };
        self.entries.get(&cohort).into_iter().flat_map(BTreeMap::keys).map(|(_, dot)| *dot).chain(value)
    }

    /// Returns the number of names in these cohorts, and their bytes.
    pub(super) fn size(&mut self, cohorts: &[Cohort]) -> (usize, usize) {
        if self.size.cohorts != cohorts {
            let sizes = self.names.values().filter_map(|entries| largest(entries, cohorts));
            self.size = Size { cohorts: cohorts.to_vec(), names: sizes.clone().count(), bytes: sizes.sum() };
        }
        (self.size.names, self.size.bytes)
    }
}

fn entry_of(version: &Version) -> Option<(CrdtType, &Text)> {
    version.value.part().and_then(Part::entry)
}

/// Returns the size of the largest version that a name has in these cohorts.
pub(super) fn largest(entries: &[Entry], cohorts: &[Cohort]) -> Option<usize> {
    entries.iter().filter(|entry| cohorts.contains(&entry.cohort)).map(|entry| entry.bytes).max()
}
