//! A sibling set while changes are applied to it. Members and fields are indexed once, so that the cost of each change
//! does not depend on their number.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use super::Text;
use crate::causality::{
    Content, CrdtType, Dot, FreshDot, Generation, Part, Scope, SiblingSet, Timestamp, UpdateError, Version,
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

/// A version of a member or field.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) dot: Dot,
    pub(super) generation: Generation,
    bytes: usize,
}

/// The size of some generations together. A name counts once, with its largest version.
#[derive(Default)]
struct Size {
    generations: Vec<Generation>,
    names: usize,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Draft {
    /// The set as of the last commit, and what has happened since.
    set: SiblingSet,
    added: Vec<(FreshDot, Version, Option<Scope>)>,
    replaced: VersionVector,
    /// The members and fields of each generation, oldest first.
    entries: BTreeMap<Generation, BTreeMap<(Timestamp, Dot), Version>>,
    places: BTreeMap<Dot, (Generation, Timestamp)>,
    names: BTreeMap<Text, Vec<Entry>>,
    /// All other versions.
    others: BTreeMap<Dot, (Version, Option<Scope>)>,
    size: Size,
}

impl Draft {
    pub(crate) fn of(set: SiblingSet) -> Self {
        let mut draft = Self::default();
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
        let version =
            place.and_then(|(generation, timestamp)| self.entries.get_mut(&generation)?.remove(&(timestamp, dot)));
        if let Some((_, name)) = version.as_ref().and_then(entry_of) {
            self.update_name(name, |entries| entries.retain(|entry| entry.dot != dot));
        }
    }

    fn index(&mut self, dot: Dot, version: Version, scope: Option<Scope>) {
        let Some((kind, name)) = entry_of(&version) else {
            self.others.insert(dot, (version, scope));
            return;
        };
        let created = if let Some(Scope::Entry(created)) = scope { created } else { WallTime::default() };
        let generation = Generation::Crdt(kind, created);
        self.update_name(name, |entries| entries.push(Entry { dot, generation, bytes: version.value.bytes() }));
        self.places.insert(dot, (generation, version.stamp));
        self.entries.entry(generation).or_default().insert((version.stamp, dot), version);
    }

    fn update_name(&mut self, name: &Text, update: impl FnOnce(&mut Vec<Entry>)) {
        let (entries, size) = (self.names.entry(name.clone()).or_default(), &mut self.size);
        let before = largest(entries, &size.generations);
        update(entries);
        let after = largest(entries, &size.generations);
        size.names = size.names + usize::from(after.is_some()) - usize::from(before.is_some());
        size.bytes = size.bytes + after.unwrap_or(0) - before.unwrap_or(0);
    }

    /// Returns the set with only the newest member or field of each generation. Its types and lifetimes are the same.
    pub(super) fn outline(&self) -> SiblingSet {
        let newest = self.entries.iter().filter_map(|(generation, versions)| {
            let (Generation::Crdt(_, created), ((_, dot), version)) = (generation, versions.last_key_value()?) else {
                return None;
            };
            Some((*dot, version.clone(), Some(Scope::Entry(*created))))
        });
        let others = self.others.iter().map(|(dot, (version, scope))| (*dot, version.clone(), scope.clone()));
        SiblingSet::excerpt(others.chain(newest))
    }

    /// Returns the versions of the members and fields with this name.
    pub(super) fn named(&self, name: &Text) -> &[Entry] {
        self.names.get(name).map_or(&[], Vec::as_slice)
    }

    /// Yields the versions of a generation. A counter has none of its own.
    pub(super) fn dots_of(&self, generation: Generation) -> impl Iterator<Item = Dot> {
        let value = if let Generation::Value(dot) = generation { Some(dot) } else { None };
        self.entries.get(&generation).into_iter().flat_map(BTreeMap::keys).map(|(_, dot)| *dot).chain(value)
    }

    /// Returns the number of names in these generations, and their bytes.
    pub(super) fn size(&mut self, generations: &[Generation]) -> (usize, usize) {
        if self.size.generations != generations {
            let sizes = self.names.values().filter_map(|entries| largest(entries, generations));
            self.size = Size { generations: generations.to_vec(), names: sizes.clone().count(), bytes: sizes.sum() };
        }
        (self.size.names, self.size.bytes)
    }
}

fn entry_of(version: &Version) -> Option<(CrdtType, &Text)> {
    version.value.part().and_then(Part::entry)
}

/// Returns the size of the largest version that a name has in these generations.
pub(super) fn largest(entries: &[Entry], generations: &[Generation]) -> Option<usize> {
    entries.iter().filter(|entry| generations.contains(&entry.generation)).map(|entry| entry.bytes).max()
}
