//! Checks programs against their guarantee, whatever the guards in the log say: each runs at most once, as if alone on
//! the state just before its place in the log, and does nothing if a key that it watches has changed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use quorate_core::raft::Index;
use quorate_core::strong::model::{Keys, Model};
use quorate_core::transaction::{Item, OpResult, Outcome, Program, Revision, Stored, StrongKey, Watched, Write};

use crate::world::{Receipt, Script};

/// The programs that have taken effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct Programs {
    /// The revision and the reply of each script.
    applied: BTreeMap<u64, (Revision, Bytes)>,
    /// The last entry in which a program wrote or deleted each key.
    modified_in: BTreeMap<StrongKey, Index>,
    /// The aborts without a certain change of a watched key that have not been counted yet.
    pub(super) excused_aborts: usize,
}

/// One entry whose programs have taken effect.
pub(super) struct AppliedEntry<'a> {
    pub(super) index: Index,
    /// The last revision before the entry, and its keys.
    pub(super) revision: Revision,
    pub(super) before: Keys,
    /// The state after the entry.
    pub(super) model: &'a Model,
}

impl AppliedEntry<'_> {
    fn is_live(&self, deadline_ms: Option<u64>) -> bool {
        deadline_ms.is_none_or(|at| at > self.model.clock_ms)
    }

    fn live(&self, keys: &Keys) -> BTreeMap<StrongKey, Item> {
        let live = keys.iter().filter(|(_, stored)| self.is_live(stored.deadline_ms));
        live.map(|(key, stored)| (key.clone(), stored.clone().into())).collect()
    }

    /// Returns whether the model shows a change of a watched key before this entry.
    fn has_changed(&self, Watched { key, at, version }: &Watched) -> bool {
        let now = self.before.get(key).filter(|stored| self.is_live(stored.deadline_ms));
        let mut since = self.model.maps.range(at.next()..).take_while(|(revision, _)| **revision <= self.revision);
        now.map(Stored::version) != *version
            || since.any(|(_, keys)| keys.get(key).is_some_and(|stored| stored.revision > *at))
    }

    /// Returns whether an absent key may count as changed although [`Self::has_changed`] denies it: its history is
    /// compacted, has a key that was created and deleted at once, or has an expired value, which may be corrupt.
    fn may_have_changed(&self, Watched { key, at, version }: &Watched) -> bool {
        let is_transient = |(revision, other): &(Revision, StrongKey)| revision > at && other == key;
        version.is_none()
            && (*at < self.model.compaction_revision
                || self.model.at(*at).is_none_or(|keys| keys.contains_key(key))
                || self.model.transient.iter().any(is_transient))
    }
}

impl Programs {
    /// Runs the programs of an entry one by one. Describes the first difference from their replies or their effects.
    pub(super) fn check(&mut self, entry: &AppliedEntry<'_>, replies: Vec<Bytes>) -> Option<String> {
        let (mut items, mut written) = (entry.live(&entry.before), BTreeSet::new());
        for reply in replies {
            let Some(receipt) = Receipt::decode(&reply) else { continue };
            let Receipt { script, clock_ms, found } = &receipt;
            if self.applied.insert(script.id, (entry.model.revision(), reply)).is_some() {
                return Some(format!("{script:?} was applied twice"));
            }
            let is_modified = |key| self.modified_in.get(key).is_some_and(|index| *index > script.watched_before);
            let must_abort = script.watched.iter().any(|watched| {
                entry.has_changed(watched) || is_modified(&watched.key) || written.contains(&watched.key)
            });
            let may_abort = script.watched.iter().any(|watched| entry.may_have_changed(watched));
            self.excused_aborts += usize::from(!must_abort && may_abort && found.is_none());
            let (expected, writes) =
                script.clone().run(&mut items, *clock_ms, must_abort || may_abort && found.is_none());
            let entry_ends_ms = entry.model.clock_ms + 1;
            if expected != receipt || *clock_ms > entry_ends_ms {
                return Some(format!("the reply is {receipt:?}, but running it alone finds {:?}", expected.found));
            }
            for (key, write) in writes {
                if !matches!(write, Write::Expire(_)) {
                    self.modified_in.insert(key.clone(), entry.index);
                }
                written.insert(key);
            }
        }
        items.retain(|_, item| entry.is_live(item.deadline_ms));
        let actual = entry.live(entry.model.now());
        let key = items.keys().chain(actual.keys()).find(|key| items.get(key) != actual.get(key))?;
        Some(format!("{key:?} is {:?}, but running its programs gives {:?}", actual.get(key), items.get(key)))
    }

    pub(super) fn prune(&mut self, before: Revision) {
        self.applied.retain(|_, (revision, _)| *revision >= before);
    }

    pub(super) fn is_applied(&self, id: u64) -> bool {
        self.applied.contains_key(&id)
    }

    /// Describes the outcome that a program has in the log, if a response reports another.
    pub(super) fn mismatch(&self, program: &Program, outcome: &Outcome) -> Option<String> {
        let expected = self.applied.get(&Script::of(program)?.id).map(|(revision, reply)| Outcome {
            succeeded: true,
            revision: *revision,
            results: [OpResult::Reply(reply.clone())].into(),
        });
        (expected.as_ref() != Some(outcome)).then(|| format!("{expected:?}"))
    }
}
