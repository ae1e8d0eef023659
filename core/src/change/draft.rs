//! A sibling set while changes are applied to it. Members and fields are indexed once, so that the cost of each change
//! does not depend on their number.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;

use super::Text;
use super::entries::{Entries, Entry};
use crate::causality::{
    Cohort, Content, Cuts, Dot, FreshDot, Part, Scope, SiblingSet, Timestamp, UpdateError, Version, VersionVector,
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

#[derive(Default)]
pub(crate) struct Draft {
    /// The set as of the last commit, and what has happened since.
    set: SiblingSet,
    added: Vec<(FreshDot, Version, Option<Scope>)>,
    replaced: VersionVector,
    /// The members and fields.
    pub(super) entries: Entries,
    /// All other versions.
    others: BTreeSet<Dot>,
    /// The cuts by which the members and fields are indexed, and the latest time at which one was written.
    cuts: Cuts,
    last_written: WallTime,
}

impl Draft {
    pub(crate) fn of(set: SiblingSet) -> Self {
        let cuts = Cuts::of(set.scoped().map(|(_, version, scope)| (version, scope)));
        let mut draft = Self { cuts, ..Self::default() };
        let entries = Entries::of(set.scoped().filter_map(|(dot, version, scope)| draft.note(dot, version, scope)));
        Self { set, entries, ..draft }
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
        if let Some((name, entry)) = self.note(fresh.dot(), &version, scope.as_ref()) {
            self.entries.insert(name, entry);
        }
        self.added.push((fresh, version, scope));
    }

    /// Records a version. Returns it with its name if it is a member or field, which the caller must index.
    fn note<'a>(&mut self, dot: Dot, version: &'a Version, scope: Option<&Scope>) -> Option<(&'a Text, Entry)> {
        let entry = Entry::of(&self.cuts, dot, version, scope);
        if entry.is_some() {
            self.last_written = self.last_written.max(Scope::entry_times(scope).1);
        } else {
            self.others.insert(dot);
        }
        entry
    }

    pub(crate) fn replace(&mut self, dot: Dot) {
        self.replaced.insert(dot);
        self.others.remove(&dot);
        let entry = self.get(dot).and_then(|(_, version, _)| version.value.part()).and_then(Part::entry);
        if let Some(name) = entry.map(|(_, name)| name.clone()) {
            self.entries.remove(&name, dot);
        }
    }

    /// Returns a version that was live at the last commit, or has been added since.
    fn get(&self, dot: Dot) -> Option<(Dot, &Version, Option<&Scope>)> {
        // New dots increase.
        match self.added.binary_search_by_key(&dot, |(fresh, ..)| fresh.dot()) {
            Ok(index) => Some((dot, &self.added[index].1, self.added[index].2.as_ref())),
            Err(_) => Some((dot, self.set.version(dot)?, self.set.scope(dot))),
        }
    }

    /// Indexes the members and fields again if a change of the TTLs has moved some to another cohort.
    pub(super) fn update_cohorts(&mut self) {
        let others = self.others.iter().filter_map(|dot| self.get(*dot));
        let cuts = Cuts::of(others.map(|(_, version, scope)| (version, scope)));
        if cuts.upto(self.last_written) != self.cuts.upto(self.last_written) {
            let versions = self.entries.dots().filter_map(|dot| self.get(dot));
            self.entries =
                Entries::of(versions.filter_map(|(dot, version, scope)| Entry::of(&cuts, dot, version, scope)));
        }
        self.cuts = cuts;
    }

    /// Returns a time after which no member or field was written.
    pub(super) const fn last_written(&self) -> WallTime {
        self.last_written
    }

    /// Returns the set with only the newest member or field of each cohort. Its types and lifetimes are the same.
    pub(crate) fn outline(&self) -> SiblingSet {
        let versions = self.others.iter().copied().chain(self.entries.newest()).filter_map(|dot| self.get(dot));
        SiblingSet::excerpt(versions.map(|(dot, version, scope)| (dot, version.clone(), scope.cloned())))
    }

    /// Yields the versions of a cohort. A counter has none of its own.
    pub(super) fn dots_of(&self, cohort: Cohort) -> impl Iterator<Item = Dot> {
        let value = if let Cohort::Value(dot) = cohort { Some(dot) } else { None };
        self.entries.dots_of(cohort).chain(value)
    }
}
