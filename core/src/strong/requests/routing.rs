//! Request routing: a request is proposed to the log, forwarded to the leader, or served from the local replica.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::Requests;
use super::bootstrap::NotReady;
use super::proposals::advance_rejection;
use super::reads::{needs_no_read_index, serves_read};
use super::request::{Caller, Request, RequestNumber, State};
use crate::cluster_version::ClusterVersion;
use crate::id::RequestId;
use crate::lease::{Grant, Lease};
use crate::message::StrongMessage;
use crate::planted::planted;
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::transaction::{
    CatalogResponse, ResponsePayload, Revision, StrongError, StrongQuery, StrongReply, StrongRequest, StrongResponse,
};

/// Returns whether routing a query reads the rows of its keys.
fn reads_at_once(replica: &Replica, query: &StrongQuery) -> bool {
    if query.is_proposal() {
        return replica.is_ready_leader();
    }
    serves_read(replica, query) && needs_no_read_index(replica, query)
}

impl Requests {
    /// Accepts or rejects a request. `is_unreadable` is true if the store has a replica that it cannot load.
    pub(in crate::strong) fn on_request<S>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&Replica>,
        is_unreadable: bool,
        caller: Caller,
        grant: Option<Grant>,
        request: StrongRequest,
    ) {
        if let (Caller::Node(node, _), true) = (&caller, self.pending.is_duplicate(&caller)) {
            // The response to the original request also covers this duplicate.
            if !replica.is_some_and(Replica::is_leader) {
                self.leader.reply_not_leader(context, replica, node.clone());
            }
            return;
        }
        if let Some(error) = self.pending.earlier_rejection(&caller) {
            return caller.reply(context, Err(error));
        }
        if matches!(request.query, StrongQuery::Catalog(_)) && context.cluster_version() < ClusterVersion::CATALOG {
            // The leader may be unable to decode it.
            let found = ResponsePayload::Catalog(CatalogResponse::Unavailable);
            return caller.reply(context, Ok(StrongResponse { revision: Revision(0), clock_ms: 0, found }));
        }
        let rejection = match &request.query {
            query if self.pending.is_full(query) => Some(StrongError::Overloaded),
            StrongQuery::Transact { transaction, .. } => transaction.validate().err().map(StrongError::Transaction),
            StrongQuery::Advance { beyond } => advance_rejection(*beyond),
            StrongQuery::Read { keys, .. } => context.program_limits().check_keys(keys.iter()).err().map(Into::into),
            StrongQuery::Run { program, .. } => context.program_limits().check_program(program).err().map(Into::into),
            _ => None,
        };
        let needs_group = !matches!(request.query, StrongQuery::Recover { .. });
        let not_ready = || NotReady::of(context.layout()).filter(|not_ready| needs_group && !not_ready.opens_soon);
        let is_lost = needs_group && is_unreadable && context.layout().is_some_and(|layout| layout.len() == 1);
        let closed = context.closed.clone().filter(|_| needs_group && matches!(caller, Caller::Client(_)));
        let rejection = rejection.or_else(|| closed.map(|reason| StrongError::NotBootstrapped { reason }));
        let rejection = rejection.or_else(|| not_ready().map(NotReady::error));
        match rejection.or_else(|| is_lost.then_some(StrongError::Corrupt { key: None })) {
            Some(error) => {
                let error = self.pending.reject(&caller, &request.query, error);
                caller.reply(context, Err(error));
            }
            None => {
                let now = context.now();
                let timeout = context.config().request_timeout;
                let lease = match caller {
                    Caller::Client(_) => Lease::local(now, request.timeout.unwrap_or(timeout)),
                    Caller::Node(..) => self.renewals.accept(grant, now, context.wall),
                };
                self.pending.add(now, caller, lease, request);
            }
        }
    }

    /// Returns the batch of requests to route at the end of a turn. Call [`Self::flush`] after routing them.
    pub(in crate::strong) fn take_batch<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&mut Replica>,
    ) -> Result<Vec<RequestNumber>, StorageError> {
        self.follow_log(replica.as_deref());
        self.poll_watches(context, replica)?;
        self.reads.resume_loading(context.now());
        let had_backlog = core::mem::take(&mut self.admitted).has_write_backlog;
        if core::mem::take(&mut self.may_resume_renewing) {
            self.retry_renewing();
        }
        let mut batch = self.pending.take_new();
        if had_backlog {
            // A write whose lease was renewed keeps its place. At the end of the queue, it would expire again.
            batch.sort_unstable();
        }
        Ok(batch)
    }

    /// Proposes, serves or forwards a request, or lets it wait.
    pub(in crate::strong) fn route<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&mut Replica>,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        if let (Some(replica), Some(request)) = (&replica, self.pending.get(number))
            && reads_at_once(replica, &request.query)
            && !self.is_loaded(context, replica, number)
        {
            self.pending.wait(number);
            return Ok(());
        }
        let Some(Request { query, caller, .. }) = self.pending.get(number) else { return Ok(()) };
        match (replica, caller) {
            _ if context.open_group().is_none() => self.pending.wait(number),
            (Some(replica), _) if replica.is_ready_leader() && query.is_proposal() => {
                if self.check_lease(context, number) && self.is_next_for_its_keys(context.now(), number) {
                    self.propose(context, replica, number)?;
                }
            }
            (Some(replica), _) if serves_read(replica, query) => self.begin_read(context, replica, number)?,
            // It can serve the request once its no-op is committed.
            (Some(replica), _) if replica.is_leader() => self.pending.wait(number),
            (replica, Caller::Node(sender, _)) => {
                self.leader.reply_not_leader(context, replica.as_deref(), sender.clone());
                self.pending.end(number);
            }
            (_, Caller::Client(_)) => self.forward(context, number),
        }
        Ok(())
    }

    fn forward<S>(&mut self, context: &mut Context<S>, number: RequestNumber) {
        let Some(leader) = self.leader.remote(context) else { return self.pending.wait(number) };
        if !self.check_lease(context, number) {
            return;
        }
        let Some(body) = self.pending.forward(context.now(), number) else { return };
        let body = Box::new(body);
        let message = match self.grant(context, number) {
            Some(grant) => StrongMessage::ForwardWrite { grant, body },
            None => StrongMessage::Request { request: RequestId(number), body },
        };
        context.send(leader, message);
    }

    /// Replicates the proposals of a batch, and requests one read index for its reads.
    pub(in crate::strong) fn flush<S>(&mut self, context: &mut Context<S>, replica: &mut Replica) {
        let now = context.now();
        replica.raft.replicate(now);
        if replica.is_ready_leader() {
            self.reads.start_round(now, &mut replica.raft);
        } else if let Some(leader) = self.leader.remote(context)
            && let Some(request) = self.reads.next_leader_request(now)
        {
            context.send(leader, StrongMessage::ReadIndex { request });
        }
    }

    /// Fails a request that has timed out.
    pub(in crate::strong) fn time_out<S>(
        &mut self,
        context: &mut Context<S>,
        _replica: Option<&Replica>,
        number: RequestNumber,
    ) {
        let Some(request) = self.pending.get(number) else { return };
        planted!(context.bugs(), WatchWithoutLeader, {
            if let (State::Forwarded { .. }, &StrongQuery::Watch { since: Some(since), .. }) =
                (&request.state, &request.query)
            {
                let clock_ms = _replica.map_or(0, |replica| replica.client_clock_ms(context.now()));
                let events = crate::strong::state_machine::Events::none(since);
                return self.pending.finish_watch(context, number, clock_ms, events);
            }
        });
        let error = match (&request.state, &request.query) {
            (State::New, _) if let Some(not_ready) = NotReady::of(context.layout()) => not_ready.error(),
            (_, query) => StrongError::NoMajority { write: query.writes() },
        };
        self.programs.queues.remove(number);
        self.pending.finish(context, number, Err(error));
    }

    /// Handles the response to a forwarded request. A success counts even if the request is about to be retried.
    pub(in crate::strong) fn on_response<S>(
        &mut self,
        context: &mut Context<S>,
        RequestId(number): RequestId,
        mut reply: StrongReply,
    ) {
        match self.pending.get(number).map(|request| &request.state) {
            Some(State::Forwarded { .. }) => {}
            Some(State::New) if reply.is_ok() => {}
            _ => return,
        }
        // A watch without a start revision reaches the leader in its plain form.
        if let (Ok(StrongResponse { found, .. }), Some(watch)) = (&mut reply, self.pending.watch(number))
            && let ResponsePayload::Changes(changes) = found
        {
            *found = watch.format.found(core::mem::take(changes), Vec::new());
        }
        self.pending.finish(context, number, reply);
    }
}
