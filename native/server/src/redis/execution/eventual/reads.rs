//! The results of a wave's reads. It keeps only what commands need, and nothing of an absent key.

use std::collections::HashMap;

use quorate_core::error::RequestError;
use quorate_core::id::Key;
use quorate_core::shard::{Reply, Request};
use quorate_core::time::WallTime;
use quorate_core::transaction::Item;
use quorate_core::value::Value;

use crate::redis::limits::EVENTUAL_REQUESTS_MAX;
use crate::redis::state::service::Service;
use crate::runtime::ReplyBudget;

/// The newest sibling of a key, which has neither expired nor been deleted. Older ones never take its place.
struct Found {
    value: Value,
    expires_at: Option<WallTime>,
    context: String,
}

#[derive(Default)]
pub(super) struct Reads {
    found: HashMap<Key, Found>,
    errors: HashMap<Key, RequestError>,
}

impl Reads {
    /// Reads each of the keys once.
    pub(super) async fn of(service: &Service, mut keys: Vec<&Key>, budget: &ReplyBudget) -> Self {
        keys.sort_unstable();
        keys.dedup();
        let mut reads = Self::default();
        for keys in keys.chunks(EVENTUAL_REQUESTS_MAX) {
            let requests = keys.iter().map(|key| Request::get((*key).clone())).collect();
            for (key, reply) in keys.iter().zip(service.eventual(requests, budget).await) {
                reads.add(key, reply);
            }
        }
        reads
    }

    fn add(&mut self, key: &Key, reply: Reply) {
        match reply {
            Ok(success) => {
                if let Some((_, version)) = success.set.newest_value()
                    && let Some(value) = version.value.value()
                {
                    let (value, expires_at) = (value.clone(), version.value.expires_at());
                    self.found.insert(key.clone(), Found { value, expires_at, context: success.context });
                }
            }
            Err(error) => _ = self.errors.insert(key.clone(), error),
        }
    }

    /// Returns the first error among these keys.
    pub(super) fn error(&self, keys: &[Key]) -> Option<&RequestError> {
        keys.iter().find_map(|key| self.errors.get(key))
    }

    /// Returns the size of the values.
    pub(super) fn bytes(&self) -> usize {
        self.found.values().map(|found| found.value.bytes.len()).sum()
    }

    /// Returns the value of a key. The coordinator has found it live by its clock, which also decides the next write. So
    /// it has at least a millisecond left, whatever `now_ms` says.
    pub(super) fn item(&self, key: &Key, now_ms: u64) -> Option<Item> {
        let found = self.found.get(key)?;
        Some(Item { value: found.value.clone(), deadline_ms: found.expires_at.map(|at| at.0.max(now_ms + 1)) })
    }

    /// Returns the context for a write that replaces what was read. An absent key has none, because it would not cover
    /// expired values.
    pub(super) fn context(&self, key: &Key) -> Option<String> {
        self.found.get(key).map(|found| found.context.clone())
    }
}
