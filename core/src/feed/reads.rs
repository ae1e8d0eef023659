//! Reads the keys that the logs have named, as a sorted listing reads its candidates.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::causality::{self, ContextSecret, SiblingSet, VersionVector};
use crate::id::{Key, NodeId};
use crate::listing::{ListPage, ListRequest, ListedKey, ReadBudget, WalkRequest};

#[derive(Clone, Debug)]
pub(super) struct Reads {
    /// The keys, the most urgent first, each with its state once that is known.
    keys: Vec<(Key, Option<ListedKey>)>,
    /// The owners without which no key counts as read.
    required: Arc<[NodeId]>,
    pub(super) budget: ReadBudget,
}

impl Reads {
    pub(super) fn new(keys: Vec<Key>, required: Arc<[NodeId]>) -> Self {
        let keys = keys.into_iter().map(|key| (key, None)).collect();
        Self { keys, required, budget: ReadBudget::default() }
    }

    /// Returns true once a cursor can advance.
    pub(super) fn has_progressed(&self) -> bool {
        self.keys.first().is_none_or(|(_, state)| state.is_some())
    }

    pub(super) fn next(&self, template: &ListRequest, pages_max: usize) -> Vec<WalkRequest> {
        let unread = self.keys.iter().filter(|(_, state)| state.is_none()).map(|(key, _)| key);
        WalkRequest::of_keys(template, unread.take(self.budget.affordable()), pages_max, &self.required)
    }

    pub(super) fn take(&mut self, secret: &ContextSecret, keys: &[Key], page: ListPage) {
        let read: BTreeSet<&Key> = self.budget.spend(keys, &page).iter().collect();
        let mut found: BTreeMap<Key, ListedKey> = page.found.into_iter().map(|one| (one.key.clone(), one)).collect();
        for (key, state) in self.keys.iter_mut().filter(|(key, _)| read.contains(key)) {
            let absent = || ListedKey {
                key: key.clone(),
                set: SiblingSet::default(),
                context: causality::encode(secret, key, &VersionVector::default()),
                is_lost: false,
            };
            *state = Some(found.remove(key).unwrap_or_else(absent));
        }
    }

    /// Returns the keys that were read. An absent one has no values.
    pub(super) fn finish(self) -> Vec<ListedKey> {
        self.keys.into_iter().filter_map(|(_, state)| state).collect()
    }
}
