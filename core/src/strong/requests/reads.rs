//! Reads from this node's replica.

use alloc::vec::Vec;

use super::Requests;
use super::read_set::{Unread, read_values};
use super::request::{RequestNumber, State, page_of};
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::message::StrongMessage;
use crate::planted::planted;
use crate::raft::Index;
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::transaction::{ReadConsistency, ResponsePayload, Stored, StrongError, StrongQuery, StrongResponse};

/// Returns whether a query is served from this replica, and not forwarded to the leader.
pub(super) fn serves_read(replica: &Replica, query: &StrongQuery) -> bool {
    let may_be_stale = query.read_at() == Some(ReadConsistency::Stale);
    !query.is_proposal() && replica.is_readable(may_be_stale)
}

/// Returns whether a read may be stale, or names a revision that this replica has.
pub(super) fn needs_no_read_index(replica: &Replica, query: &StrongQuery) -> bool {
    let last = replica.state_machine().state.revision;
    match query {
        StrongQuery::Get { at, .. } | StrongQuery::List { at, .. } | StrongQuery::ListDescending { at, .. } => match at
        {
            ReadConsistency::Now => false,
            ReadConsistency::Stale => true,
            ReadConsistency::At(revision) => *revision <= last,
        },
        StrongQuery::Watch { since, .. } => since.is_some_and(|since| since <= last),
        StrongQuery::Transact { .. }
        | StrongQuery::Advance { .. }
        | StrongQuery::Recover { .. }
        | StrongQuery::Events { .. }
        | StrongQuery::Read { .. }
        | StrongQuery::Catalog(_)
        | StrongQuery::Run { .. } => false,
    }
}

impl Requests {
    /// Serves a read at once if it needs no read index, and queues it otherwise.
    pub(super) fn begin_read<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        let Some(request) = self.pending.get(number) else { return Ok(()) };
        if needs_no_read_index(replica, &request.query) {
            return self.serve_read(context, replica, number);
        }
        self.pending.set_state(number, State::Reading);
        self.reads.add(number);
        Ok(())
    }

    /// Handles another replica's request for a read index.
    pub(in crate::strong) fn on_read_index_request<S>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&Replica>,
        from: NodeId,
        request: RequestId,
    ) {
        if replica.is_some_and(Replica::is_leader) {
            self.reads.add_remote(from, request);
        } else {
            self.leader.reply_not_leader(context, replica, from);
        }
    }

    pub(in crate::strong) fn on_read_index(&mut self, request: RequestId, index: Index) {
        self.reads.on_response(request, index);
    }

    /// Serves the reads whose read index has been applied.
    pub(in crate::strong) fn serve_reads<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<(), StorageError> {
        if let Some((index, others)) = self.reads.confirm(&replica.raft) {
            for (node, request) in others {
                context.send(node, StrongMessage::ReadAt { request, index });
            }
        }
        let applied = replica.state_machine().state.applied.index;
        let (mut ready, mut cost) = (self.reads.take_ready(applied).into_iter(), 0);
        while cost < limits::STRONG_STEP_BYTES
            && let Some(number) = ready.next()
        {
            if !self.is_read_loaded(context, replica.state_machine(), number) {
                self.reads.wait_for_rows(applied, number);
                continue;
            }
            match self.pending.get(number).map(|request| &request.query) {
                Some(StrongQuery::Read { keys, bytes_max }) => {
                    let (values, bytes) = read_values(replica.state_machine(), &context.storage, keys, *bytes_max);
                    cost += bytes;
                    self.respond_with_values(context, replica, number, values)?;
                }
                _ => self.serve_read(context, replica, number)?,
            }
        }
        self.reads.defer(context.now(), applied, ready.collect());
        Ok(())
    }

    fn respond_with_values<S>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
        values: Result<Vec<Option<Stored>>, Unread>,
    ) -> Result<(), StorageError> {
        let (revision, clock_ms) = (replica.state_machine().state.revision, replica.client_clock_ms(context.now()));
        match values {
            Ok(values) => {
                let response = StrongResponse { revision, clock_ms, found: ResponsePayload::Values(values) };
                self.pending.finish(context, number, Ok(response));
                Ok(())
            }
            Err(unread) => self.reject_unread(context, replica, number, unread),
        }
    }

    fn serve_read<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        let Err(error) = self.read(context, replica, number) else { return Ok(()) };
        let key = match self.pending.get(number).map(|request| &request.query) {
            Some(StrongQuery::Get { key, .. }) => Some(key.clone()),
            Some(StrongQuery::List { range, at, .. }) => {
                replica.state_machine().first_key(&context.storage, range, *at)
            }
            Some(StrongQuery::ListDescending { range, at, .. }) => {
                replica.state_machine().last_key(&context.storage, range, *at)
            }
            _ => None,
        };
        self.pending.fail_over(context, replica, number, error, key)
    }

    fn read<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        let Some(request) = self.pending.get(number) else { return Ok(()) };
        let (map, last) = (replica.state_machine(), replica.state_machine().state.revision);
        let revision = match &request.query {
            query if let Some(ReadConsistency::At(revision)) = query.read_at() => revision,
            StrongQuery::Watch { since: Some(revision), .. } => *revision,
            _ => last,
        };
        if revision > last {
            self.pending.finish(context, number, Err(StrongError::Future { revision, last }));
            return Ok(());
        }
        if revision < map.state.compaction_revision {
            self.pending.finish(
                context,
                number,
                Err(StrongError::Compacted { revision, floor: map.state.compaction_revision }),
            );
            return Ok(());
        }
        let made_ms = || map.time_of(&context.storage, revision);
        let found = match &request.query {
            StrongQuery::Get { key, .. } => {
                let made_ms = made_ms()?;
                let stored =
                    map.get(&context.storage, key, revision)?.filter(|stored| !map.is_expired(stored, made_ms));
                planted!(
                    context.bugs(),
                    EndByOwnClock,
                    stored = stored.filter(|stored| stored.deadline_ms.is_none_or(|at| at > context.now().as_ms()))
                );
                ResponsePayload::Key(stored)
            }
            query @ (StrongQuery::List { range, limit, .. } | StrongQuery::ListDescending { range, limit, .. }) => {
                let made_ms = made_ms()?;
                let limit = page_of(*limit);
                let mut page = match query {
                    StrongQuery::List { .. } => map.list(&context.storage, range, revision, limit)?,
                    _ => map.list_descending(&context.storage, range, revision, limit)?,
                };
                page.keys.retain(|(_, stored)| !map.is_expired(stored, made_ms));
                ResponsePayload::Keys(page)
            }
            StrongQuery::Catalog(query) => ResponsePayload::Catalog(map.query_catalog(&context.storage, query)?),
            StrongQuery::Watch { .. } => {
                self.pending.set_state(number, State::Watching { since: revision });
                return self.check_watch(context, replica, number);
            }
            StrongQuery::Transact { .. }
            | StrongQuery::Advance { .. }
            | StrongQuery::Recover { .. }
            | StrongQuery::Events { .. }
            | StrongQuery::Read { .. }
            | StrongQuery::Run { .. } => {
                return Ok(());
            }
        };
        let clock_ms = replica.client_clock_ms(context.now());
        self.pending.finish(context, number, Ok(StrongResponse { revision, clock_ms, found }));
        Ok(())
    }
}
