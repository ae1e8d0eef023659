//! An index of the members and fields of a sibling set, by name and by cohort. It is built for each write, so it is built
//! in bulk, and refers to versions by their dots.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::Text;
use crate::causality::{Cohort, Cuts, Dot, Part, Scope, Timestamp, Version};
use crate::id::ActorId;

/// A version of a member or field.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) dot: Dot,
    pub(super) cohort: Cohort,
    timestamp: Timestamp,
    bytes: usize,
}

impl Entry {
    /// Returns a version with its name, if it is a member or field.
    pub(super) fn of<'a>(
        cuts: &Cuts,
        dot: Dot,
        version: &'a Version,
        scope: Option<&Scope>,
    ) -> Option<(&'a Text, Self)> {
        let (kind, name) = version.value.part().and_then(Part::entry)?;
        let (created, written) = Scope::entry_times(scope);
        let cohort = cuts.cohort(kind, created, written);
        Some((name, Self { dot, cohort, timestamp: version.stamp, bytes: version.value.bytes() }))
    }
}

/// The size of some cohorts together. A name counts once, with its largest version.
#[derive(Default)]
struct Size {
    cohorts: Vec<Cohort>,
    names: usize,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Entries {
    names: BTreeMap<(Text, Dot), Entry>,
    /// The versions of each cohort, oldest first.
    cohorts: BTreeMap<Cohort, BTreeSet<(Timestamp, Dot)>>,
    size: Size,
}

impl Entries {
    pub(super) fn of<'a>(entries: impl Iterator<Item = (&'a Text, Entry)>) -> Self {
        let mut names = Vec::new();
        let mut cohorts = BTreeMap::<Cohort, Vec<_>>::new();
        for (name, entry) in entries {
            cohorts.entry(entry.cohort).or_default().push((entry.timestamp, entry.dot));
            names.push(((name.clone(), entry.dot), entry));
        }
        let cohorts = cohorts.into_iter().map(|(cohort, versions)| (cohort, versions.into_iter().collect())).collect();
        Self { names: names.into_iter().collect(), cohorts, size: Size::default() }
    }

    pub(super) fn insert(&mut self, name: &Text, entry: Entry) {
        self.cohorts.entry(entry.cohort).or_default().insert((entry.timestamp, entry.dot));
        self.update_name(name, |names| _ = names.insert((name.clone(), entry.dot), entry));
    }

    pub(super) fn remove(&mut self, name: &Text, dot: Dot) {
        let key = (name.clone(), dot);
        if let Some(entry) = self.names.get(&key)
            && let Some(versions) = self.cohorts.get_mut(&entry.cohort)
        {
            versions.remove(&(entry.timestamp, dot));
            self.update_name(name, |names| _ = names.remove(&key));
        }
    }

    fn update_name(&mut self, name: &Text, update: impl FnOnce(&mut BTreeMap<(Text, Dot), Entry>)) {
        let before = self.largest(name, &self.size.cohorts);
        update(&mut self.names);
        let after = self.largest(name, &self.size.cohorts);
        self.size.names = self.size.names + usize::from(after.is_some()) - usize::from(before.is_some());
        self.size.bytes = self.size.bytes + after.unwrap_or(0) - before.unwrap_or(0);
    }

    /// Yields the versions with a name in these cohorts.
    pub(super) fn named(&self, name: &Text, cohorts: &[Cohort]) -> impl Iterator<Item = &Entry> {
        let first = (name.clone(), Dot { actor: ActorId(0), counter: 0 });
        let named = self.names.range(first..).take_while(move |((other, _), _)| other == name);
        named.map(|(_, entry)| entry).filter(|entry| cohorts.contains(&entry.cohort))
    }

    /// Returns the size of the largest of those.
    pub(super) fn largest(&self, name: &Text, cohorts: &[Cohort]) -> Option<usize> {
        self.named(name, cohorts).map(|entry| entry.bytes).max()
    }

    pub(super) fn dots(&self) -> impl Iterator<Item = Dot> {
        self.names.keys().map(|(_, dot)| *dot)
    }

    /// Yields the versions of a cohort, oldest first.
    pub(super) fn dots_of(&self, cohort: Cohort) -> impl Iterator<Item = Dot> {
        self.cohorts.get(&cohort).into_iter().flatten().map(|(_, dot)| *dot)
    }

    /// Yields the newest version of each cohort.
    pub(super) fn newest(&self) -> impl Iterator<Item = Dot> {
        self.cohorts.values().filter_map(BTreeSet::last).map(|(_, dot)| *dot)
    }

    /// Returns the number of names in these cohorts, and their bytes.
    pub(super) fn size(&mut self, cohorts: &[Cohort]) -> (usize, usize) {
        if self.size.cohorts != cohorts {
            self.size = Size { cohorts: cohorts.to_vec(), names: 0, bytes: 0 };
            let mut last_name = None;
            let mut largest = 0;
            for ((name, _), entry) in self.names.iter().filter(|(_, entry)| cohorts.contains(&entry.cohort)) {
                if last_name.replace(name) != Some(name) {
                    self.size.names += 1;
                    largest = 0;
                }
                self.size.bytes += entry.bytes.saturating_sub(largest);
                largest = largest.max(entry.bytes);
            }
        }
        (self.size.names, self.size.bytes)
    }
}
