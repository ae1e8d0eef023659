//! Lets a request wait for its rows before the local replica serves it; see [`crate::prefetch`].
//!
//! Between two timers, requests are admitted oldest first, up to a number of keys and bytes. That bounds the time until
//! the next heartbeat, and the loads that are in flight. A request that waits for rows is admitted again each time.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cell::Cell;

use super::request::{PAGE, Request, page_of};
use super::{RequestNumber, Requests};
use crate::limits;
use crate::storage::Storage;
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::strong::state_machine::{StateMachine, prefetch_rows};
use crate::transaction::{CatalogQuery, ReadConsistency, StrongKey, StrongQuery};

/// What has been admitted since the last timer.
#[derive(Clone, Debug, Default)]
pub(super) struct Admitted {
    /// Writes, and reads that need no read index.
    routed: Spent,
    /// Reads whose read index has been applied. They have a budget of their own, so that writes cannot starve them.
    confirmed: Spent,
    /// The keys of the writes that wait for rows.
    loading_keys: BTreeSet<StrongKey>,
    /// True if a write was not admitted. No later one is then, which keeps the order for each key.
    pub(super) has_write_backlog: bool,
}

#[derive(Clone, Debug, Default)]
struct Spent {
    keys: usize,
    bytes: usize,
}

impl Spent {
    /// Makes the dry run of a request, and returns true if its rows are loaded. Returns `None` if it is not admitted.
    fn dry_run<S: Storage>(&mut self, context: &mut Context<S>, map: &StateMachine, request: &Request) -> Option<bool> {
        let keys = self.keys + key_count(request);
        if keys > limits::STRONG_ADMITTED_KEYS_MAX || self.bytes >= limits::STRONG_ADMITTED_BYTES {
            context.is_loading = true;
            return None;
        }
        let bytes = Cell::new(0);
        let is_loaded = context.is_loaded(|storage| bytes.set(prefetch(map, storage, request)));
        self.keys = keys;
        self.bytes += bytes.get();
        Some(is_loaded)
    }
}

impl Requests {
    /// Returns false if a request that is being routed must wait: for its rows, or for earlier requests.
    pub(super) fn is_loaded<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &Replica,
        number: RequestNumber,
    ) -> bool {
        let Some(request) = self.pending.get(number) else { return true };
        let (admitted, is_write) = (&mut self.admitted, request.query.is_proposal());
        if is_write && admitted.has_write_backlog {
            return false;
        }
        let has_rows = match &request.query {
            // It reads nothing yet, and must leave the budget to the renewals that may overtake it.
            StrongQuery::Transact { transaction, .. } if replica.is_backlogged(context.now(), transaction) => {
                Some(true)
            }
            _ => admitted.routed.dry_run(context, replica.state_machine(), request),
        };
        let Some(has_rows) = has_rows else {
            admitted.has_write_backlog |= is_write;
            return false;
        };
        let is_behind =
            !admitted.loading_keys.is_empty() && keys_of(request).iter().any(|key| admitted.loading_keys.contains(key));
        let is_loaded = has_rows && !is_behind;
        if !is_loaded && is_write {
            admitted.loading_keys.extend(keys_of(request).into_iter().cloned());
        }
        is_loaded
    }

    /// Like [`Self::is_loaded`], for a read whose read index has been applied. Rows that were loaded any earlier could be
    /// evicted before their use.
    pub(super) fn is_read_loaded<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        map: &StateMachine,
        number: RequestNumber,
    ) -> bool {
        let Some(request) = self.pending.get(number) else { return true };
        self.admitted.confirmed.dry_run(context, map, request) == Some(true)
    }
}

/// Returns the number of keys that a request counts for. Every request fits an unused budget.
fn key_count(request: &Request) -> usize {
    let keys = match &request.query {
        StrongQuery::Read { keys, .. } => keys.len(),
        StrongQuery::List { limit, .. }
        | StrongQuery::ListDescending { limit, .. }
        | StrongQuery::Catalog(CatalogQuery::Names { limit, .. }) => (*limit).min(PAGE.rows) as usize,
        StrongQuery::Catalog(CatalogQuery::Sample { .. }) => PAGE.rows as usize,
        StrongQuery::Transact { transaction, .. } => transaction.keys(),
        _ if let Some(program) = request.program() => program.keys.len() + program.watched.len(),
        _ => 1,
    };
    keys.min(limits::PROGRAM_KEYS_MAX)
}

/// Returns the keys of a request, in the order in which it reads them.
fn keys_of(request: &Request) -> Vec<&StrongKey> {
    match &request.query {
        StrongQuery::Get { key, .. } => [key].into(),
        StrongQuery::Read { keys, .. } => keys.iter().collect(),
        StrongQuery::Transact { transaction, .. } => transaction.distinct_keys().collect(),
        _ if let Some(program) = request.program() => {
            let mut keys: Vec<_> = program.keys.iter().chain(program.watched.iter().map(|one| &one.key)).collect();
            keys.sort_unstable();
            keys.dedup();
            keys
        }
        _ => Vec::new(),
    }
}

/// Makes the reads of a request, up to the size at which it is rejected. Returns the size of the values.
fn prefetch<S: Storage>(map: &StateMachine, storage: &S, request: &Request) -> usize {
    let bytes_max = match request.query {
        StrongQuery::Read { bytes_max, .. } => limits::TRANSACTION_READ_BYTES_MAX.min(bytes_max as usize),
        _ => limits::TRANSACTION_READ_BYTES_MAX,
    };
    let rows = keys_of(request).into_iter().map(|key| map.generation.now(key));
    let (_, mut bytes) = prefetch_rows(storage, rows, bytes_max);
    match &request.query {
        StrongQuery::Get { key, at: ReadConsistency::At(at) } => {
            _ = (map.time_of(storage, *at), map.get(storage, key, *at));
        }
        query @ (StrongQuery::List { range, limit, at } | StrongQuery::ListDescending { range, limit, at }) => {
            let at = if let ReadConsistency::At(revision) = at { *revision } else { map.state.revision };
            let limit = page_of(*limit);
            let _ = map.time_of(storage, at);
            let page = match query {
                StrongQuery::List { .. } => map.prefetch_list(storage, range, at, limit),
                _ => map.list_descending(storage, range, at, limit).unwrap_or_default(),
            };
            bytes += page.keys.iter().map(|(_, stored)| stored.value.bytes.len()).sum::<usize>();
        }
        StrongQuery::Catalog(query) => _ = map.query_catalog(storage, query),
        StrongQuery::Run { program, .. } => {
            for absent in program.watched.iter().filter(|watched| watched.version.is_none()) {
                if bytes > bytes_max {
                    break;
                }
                let _ = map.has_existed_since(storage, absent, &mut bytes);
            }
        }
        _ => {}
    }
    bytes
}
