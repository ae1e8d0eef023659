//! Lets a request wait for its rows before the local replica serves it; see [`crate::prefetch`].

use super::request::{PAGE, Request};
use super::{RequestNumber, Requests};
use crate::storage::{PageLimit, Space, Storage};
use crate::strong::context::Context;
use crate::strong::state_machine::StateMachine;
use crate::transaction::{ReadConsistency, StrongKey, StrongQuery};

impl Requests {
    /// Returns false if a request must wait: for its rows, or for an earlier request with one of its keys.
    pub(super) fn is_loaded<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        map: &StateMachine,
        number: RequestNumber,
    ) -> bool {
        let Some(request) = self.pending.get(number) else { return true };
        let mut is_behind = false;
        each_key(request, |key| is_behind |= self.loading_keys.contains(key));
        let is_loaded = context.is_loaded(|storage| prefetch(map, storage, request)) && !is_behind;
        if !is_loaded && request.query.is_proposal() {
            each_key(request, |key| _ = self.loading_keys.insert(key.clone()));
        }
        is_loaded
    }
}

fn each_key(request: &Request, mut visit: impl FnMut(&StrongKey)) {
    match &request.query {
        StrongQuery::Get { key, .. } => visit(key),
        StrongQuery::Read { keys, .. } => keys.iter().for_each(visit),
        StrongQuery::Transact { transaction, .. } => transaction.all_keys().for_each(visit),
        _ if let Some(program) = request.program() => {
            program.keys.iter().chain(program.watched.iter().map(|watched| &watched.key)).for_each(visit);
        }
        _ => {}
    }
}

fn prefetch<S: Storage>(map: &StateMachine, storage: &S, request: &Request) {
    each_key(request, |key| _ = storage.get(Space::Strong, &map.generation.now(key)));
    match &request.query {
        StrongQuery::Get { key, at: ReadConsistency::At(at) } => {
            _ = (map.time_of(storage, *at), map.get(storage, key, *at));
        }
        StrongQuery::List { range, limit, at } => {
            let at = if let ReadConsistency::At(revision) = at { *revision } else { map.state.revision };
            let _ = map.time_of(storage, at);
            map.prefetch_list(storage, range, at, PageLimit { rows: (*limit).clamp(1, PAGE.rows), ..PAGE });
        }
        StrongQuery::Run { program, .. } => {
            let absent = program.watched.iter().filter(|watched| watched.version.is_none());
            absent.for_each(|watched| _ = map.has_existed_since(storage, watched, &mut 0));
        }
        _ => {}
    }
}
