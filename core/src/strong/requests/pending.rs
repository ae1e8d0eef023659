//! The table of requests in flight, with their states, timeouts and attempts.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::forwarded::Forwarded;
use super::idempotency_keys::IdempotencyKeys;
use super::request::{Caller, Request, RequestNumber, State, Watch, WatchFormat};
use crate::id::Token;
use crate::lease::Lease;
use crate::limits;
use crate::planted::{Planted, planted};
use crate::queue_map::{QueueMap, QueueSet};
use crate::raft::RaftSettings;
use crate::raft::{Index, LogId, Term};
use crate::storage::StorageError;
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::strong::state_machine::Events;
use crate::time::Time;
use crate::transaction::{
    Program, Revision, StrongError, StrongKey, StrongQuery, StrongReply, StrongRequest, StrongResponse,
    TransactionError,
};

/// The time after which a forwarded request without a response is retried, possibly at another node.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The shortest timeout of a recovery from quorum loss.
const RECOVERY_TIMEOUT_MIN: Duration = Duration::from_secs(30);
/// The time that a recovery has to open its group, after it has waited for elections.
const RECOVERY_MARGIN: Duration = Duration::from_secs(10);
/// The maximum time that a watch request stays open.
const WATCH_TIMEOUT_MAX: Duration = Duration::from_secs(4);
/// The time without a change after which the leader is confirmed.
const WATCH_IDLE_AFTER: Duration = Duration::from_secs(1);
/// The time after which [`StrongQuery::Events`] reports its progress.
const WATCH_REPORT_AFTER: Duration = Duration::from_millis(100);

/// All requests in flight.
#[derive(Clone, Debug, Default)]
pub(in crate::strong) struct Pending {
    next: RequestNumber,
    by_number: QueueMap<RequestNumber, Box<Request>>,
    until: QueueSet<(Time, RequestNumber)>,
    /// The requests that wait for the end of the turn.
    new: Vec<RequestNumber>,
    /// The requests that wait for a leader.
    waiting: Vec<RequestNumber>,
    /// The requests of each proposed entry, by their place in it.
    proposed: BTreeMap<(Index, usize), (Term, RequestNumber)>,
    /// The watches among the open requests.
    watches: BTreeMap<RequestNumber, Watch>,
    forwarded: Forwarded,
    keys: IdempotencyKeys,
    timeout: Duration,
    recovery_timeout: Duration,
    bugs: Planted,
}

impl Pending {
    /// Numbers requests from `first` on, so that responses to an earlier process are not mistaken for responses to this
    /// one.
    pub(super) fn new(
        first: u64,
        keys: IdempotencyKeys,
        timeout: Duration,
        raft: &RaftSettings,
        bugs: Planted,
    ) -> Self {
        // The survivors may report the lost leader for one election time, and must then report none for another.
        let recovery_timeout = (raft.election_time() * 2 + RECOVERY_MARGIN).max(RECOVERY_TIMEOUT_MIN);
        Self { next: first, keys, timeout, recovery_timeout, bugs, ..Self::default() }
    }

    pub(in crate::strong) fn count(&self) -> usize {
        self.by_number.len()
    }

    pub(super) fn get(&self, number: RequestNumber) -> Option<&Request> {
        self.by_number.get(&number).map(Box::as_ref)
    }

    pub(super) fn watch(&self, number: RequestNumber) -> Option<&Watch> {
        self.watches.get(&number)
    }

    pub(super) fn set_state(&mut self, number: RequestNumber, state: State) {
        if let Some(request) = self.by_number.get_mut(&number) {
            request.state = state;
        }
    }

    pub(super) fn lease_mut(&mut self, number: RequestNumber) -> Option<&mut Lease> {
        self.by_number.get_mut(&number).map(|request| &mut request.lease)
    }

    /// Records that a client of this node has given up.
    pub(in crate::strong) fn revoke_lease(&mut self, token: Token) {
        if let Some(request) = self.by_number.values_mut().find(|request| request.caller == Caller::Client(token)) {
            request.lease.revoke();
        }
    }

    /// Replaces the program that a request evaluates. Returns false if the request has ended.
    pub(super) fn replace_program(&mut self, number: RequestNumber, program: Box<Program>) -> bool {
        self.by_number.get_mut(&number).map(|request| request.replacement = Some(program)).is_some()
    }

    /// Returns whether there is no free slot for this kind of request. Watches have separate slots.
    pub(super) fn is_full(&self, query: &StrongQuery) -> bool {
        let taken = match query {
            StrongQuery::Watch { .. } | StrongQuery::Events { .. } => self.watches.len(),
            _ => self.by_number.len() - self.watches.len(),
        };
        planted!(self.bugs, WatchersFillRequests, taken = self.by_number.len());
        taken >= limits::REQUESTS_MAX
    }

    /// Returns whether this is a duplicate of a forwarded request that is still in flight.
    pub(super) fn is_duplicate(&self, caller: &Caller) -> bool {
        planted!(self.bugs, WatchersFillRequests, return false);
        caller.origin().is_some_and(|origin| self.forwarded.in_flight.contains(&origin))
    }

    /// Returns the error with which an earlier attempt of a forwarded write was rejected.
    pub(super) fn earlier_rejection(&self, caller: &Caller) -> Option<StrongError> {
        self.forwarded.rejected.get(&caller.origin()?).cloned()
    }

    fn was_proposed(&self, caller: &Caller) -> bool {
        caller.origin().is_some_and(|origin| self.forwarded.proposed.get(&origin).is_some())
    }

    /// Adds a request. A transaction without an idempotency key gets a generated one.
    pub(super) fn add(&mut self, now: Time, caller: Caller, lease: Lease, request: StrongRequest) {
        let StrongRequest { mut query, timeout } = request;
        let mut timeout = timeout.unwrap_or(self.timeout).min(limits::TIMEOUT_MAX);
        let number = self.next;
        self.next += 1;
        match &mut query {
            StrongQuery::Transact { name: name @ None, .. } | StrongQuery::Run { name: name @ None, .. } => {
                *name = Some(self.keys.take());
            }
            StrongQuery::Watch { .. } => timeout = self.add_watch(now, number, WatchFormat::Changes, timeout),
            StrongQuery::Events { range, since, values } => {
                timeout = self.add_watch(now, number, WatchFormat::Events { values: *values }, timeout);
                query = StrongQuery::Watch { range: range.clone(), since: Some(*since) };
            }
            StrongQuery::Recover { .. } => timeout = self.recovery_timeout,
            _ => {}
        }
        let (until, attempts) = (now + timeout, u32::from(self.was_proposed(&caller)));
        self.forwarded.in_flight.extend(caller.origin());
        self.until.insert((until, number), ());
        let request = Request { caller, lease, query, until, state: State::New, attempts, replacement: None };
        self.by_number.insert(number, Box::new(request));
        self.new.push(number);
    }

    /// Registers a watch, and returns its timeout.
    fn add_watch(&mut self, now: Time, number: RequestNumber, format: WatchFormat, timeout: Duration) -> Duration {
        let timeout = timeout.min(WATCH_TIMEOUT_MAX);
        let idle_after = WATCH_IDLE_AFTER.min(timeout / 3);
        planted!(self.bugs, WatchersFillRequests, idle_after = timeout * 5 / 6);
        let (report_at, idle_at) = (now + WATCH_REPORT_AFTER, now + idle_after);
        self.watches.insert(number, Watch { format, report_at, idle_at, is_confirming: false });
        timeout
    }

    /// Returns the watches that wait for this node's replica, each with the revision that it has reached.
    pub(super) fn watching(&self) -> impl Iterator<Item = (RequestNumber, Revision)> {
        self.watches.keys().filter_map(|number| match self.by_number.get(number)?.state {
            State::Watching { since } => Some((*number, since)),
            _ => None,
        })
    }

    /// Records that a watch has read the history up to `upto`. It resumes there, on any node.
    pub(super) fn advance_watch(&mut self, number: RequestNumber, upto: Revision) {
        let request = self.by_number.get_mut(&number).map(Box::as_mut);
        if let Some(Request { query: StrongQuery::Watch { since, .. }, state, .. }) = request {
            (*since, *state) = (Some(upto), State::Watching { since: upto });
        }
    }

    /// Records that a watch waits for a read to confirm the leader. Returns false if it already did.
    pub(super) fn begin_confirming(&mut self, number: RequestNumber) -> bool {
        self.watches.get_mut(&number).is_some_and(|watch| !core::mem::replace(&mut watch.is_confirming, true))
    }

    /// Removes a request without responding. Returns `None` if it was already removed.
    pub(super) fn end(&mut self, number: RequestNumber) -> Option<Box<Request>> {
        let request = self.by_number.remove(&number)?;
        self.until.remove(&(request.until, number));
        self.watches.remove(&number);
        if let Some(origin) = request.caller.origin() {
            self.forwarded.in_flight.remove(&origin);
            if request.attempts > 0 && request.query.writes() {
                self.forwarded.proposed.insert(&origin, ());
            }
        } else if let StrongQuery::Transact { name: Some(name), .. } | StrongQuery::Run { name: Some(name), .. } =
            &request.query
        {
            self.keys.release(*name);
        }
        Some(request)
    }

    /// Completes a request with a response.
    pub(in crate::strong) fn finish<S>(&mut self, context: &mut Context<S>, number: RequestNumber, reply: StrongReply) {
        if let Some((caller, reply)) = self.conclude(number, reply) {
            caller.reply(context, reply);
        }
    }

    /// Completes a watch with a page of changes.
    pub(super) fn finish_watch<S>(
        &mut self,
        context: &mut Context<S>,
        number: RequestNumber,
        clock_ms: u64,
        page: Events,
    ) {
        let Some(watch) = self.watches.get(&number) else { return };
        let found = watch.format.found(page.changes, page.expired);
        self.finish(context, number, Ok(StrongResponse { revision: page.upto, clock_ms, found }));
    }

    /// Handles a request that hit a corrupt row. It waits for an intact replica, or fails if there is none.
    pub(super) fn fail_over<S>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
        number: RequestNumber,
        error: StorageError,
        key: Option<StrongKey>,
    ) -> Result<(), StorageError> {
        replica.health.note_corruption(context.now(), error, key.as_ref())?;
        if replica.is_leader() && !replica.has_intact_peer(context.now()) {
            self.finish(context, number, Err(StrongError::Corrupt { key }));
        } else {
            self.postpone(number);
        }
        Ok(())
    }

    /// Completes a request. Returns its caller, and a response that accounts for all its attempts.
    fn conclude(&mut self, number: RequestNumber, reply: StrongReply) -> Option<(Caller, StrongReply)> {
        let Request { caller, query, state, attempts, .. } = *self.end(number)?;
        // The response refers to the attempt in flight, if there is one.
        let has_other_attempts = attempts > u32::from(matches!(state, State::Forwarded { .. } | State::Proposed));
        let reply = reply.map_err(|error| self.failure(&caller, &query, error, has_other_attempts));
        Some((caller, reply))
    }

    /// Returns the error for a request that is rejected before it is added.
    pub(super) fn reject(&mut self, caller: &Caller, query: &StrongQuery, error: StrongError) -> StrongError {
        self.failure(caller, query, error, self.was_proposed(caller))
    }

    /// Returns the error to report. A write is reported as rejected only if no other attempt is or will be in a log.
    fn failure(&mut self, caller: &Caller, query: &StrongQuery, error: StrongError, has_others: bool) -> StrongError {
        // These errors are the same for every attempt. A program's limits are not: the leader checks them, not the log.
        let is_result = match &error {
            StrongError::Transaction(TransactionError::NameReused) => true,
            StrongError::Transaction(_) => !matches!(query, StrongQuery::Run { .. }),
            error => matches!(error, StrongError::Superseded | StrongError::Future { .. }),
        };
        planted!(self.bugs, RejectAfterForwarding, return error);
        planted!(self.bugs, RejectRetriedProgram, is_result = is_result || matches!(query, StrongQuery::Run { .. }));
        let unknown = StrongError::NoMajority { write: true };
        if !query.writes() || is_result || error == unknown {
            return error;
        }
        if has_others {
            return unknown;
        }
        if let Some(origin) = caller.origin() {
            self.forwarded.rejected.insert(&origin, error.clone());
        }
        error
    }

    /// Marks a request as forwarded, and returns it in the form that the leader gets.
    pub(super) fn forward(&mut self, now: Time, number: RequestNumber) -> Option<StrongRequest> {
        let request = self.by_number.get_mut(&number)?;
        let (mut query, mut timeout, mut retry_at) =
            (request.query.clone(), request.until.since(now), now + RETRY_AFTER);
        if let (Some(watch), StrongQuery::Watch { range, since }) = (self.watches.get(&number), &request.query) {
            // An idle watch gets a late response.
            timeout = timeout * 3 / 4;
            let delay = WATCH_IDLE_AFTER;
            planted!(self.bugs, WatchersFillRequests, delay = Duration::ZERO);
            retry_at = retry_at + delay;
            if let (WatchFormat::Events { values }, Some(since)) = (watch.format, *since) {
                query = StrongQuery::Events { range: range.clone(), since, values };
            }
        }
        planted!(self.bugs, RepeatProgram, {
            if let StrongQuery::Run { name: Some(name), .. } = &mut query {
                name.id.0 ^= u128::from(request.attempts) << 48;
            }
        });
        (request.state, request.attempts) = (State::Forwarded { retry_at }, request.attempts + 1);
        Some(StrongRequest { query, timeout: Some(timeout) })
    }

    /// Records the log entry of some requests.
    pub(super) fn propose(&mut self, numbers: impl IntoIterator<Item = RequestNumber>, entry: LogId) {
        for (place, number) in numbers.into_iter().enumerate() {
            if let Some(request) = self.by_number.get_mut(&number) {
                (request.state, request.attempts) = (State::Proposed, request.attempts + 1);
            }
            self.proposed.insert((entry.index, place), (entry.term, number));
        }
    }

    /// Retries a request whose entry was applied without effect. That attempt no longer counts.
    pub(super) fn retry_without_effect(&mut self, number: RequestNumber) {
        if let Some(request) = self.by_number.get_mut(&number) {
            request.attempts -= 1;
        }
        self.retry(number);
    }

    /// Retries the requests that wait for keys or for an evaluation.
    pub(super) fn retry_queued(&mut self) {
        self.in_state(|state| *state == State::Queued).into_iter().for_each(|number| self.retry(number));
    }

    /// Retries the requests that wait for the renewal of their lease.
    pub(super) fn retry_renewing(&mut self) {
        self.in_state(|state| *state == State::Renewing).into_iter().for_each(|number| self.retry(number));
    }

    /// Handles an applied entry, and returns its next request. Requests whose entries were replaced are retried.
    pub(super) fn applied(&mut self, entry: LogId) -> Option<RequestNumber> {
        // An entry of an earlier term can no longer commit, even if no other entry takes its index.
        while let Some(first) = self.proposed.first_entry()
            && (first.get().0 < entry.term || first.key().0 == entry.index)
        {
            let (term, number) = first.remove();
            if term == entry.term {
                return Some(number);
            }
            self.retry(number);
        }
        None
    }

    /// Retries the requests whose entries, up to `upto`, the local replica will not apply.
    pub(in crate::strong) fn skip_entries(&mut self, upto: Index) {
        let later = self.proposed.split_off(&(upto.next(), 0));
        let skipped = core::mem::replace(&mut self.proposed, later);
        skipped.into_values().for_each(|(_, number)| self.retry(number));
    }

    pub(super) fn retry(&mut self, number: RequestNumber) {
        if let Some(request) = self.by_number.get_mut(&number)
            && request.state != State::New
        {
            request.state = State::New;
            self.new.push(number);
        }
    }

    /// Defers a request to the next dispatch. A watch resumes at the revision that it has reached.
    pub(super) fn postpone(&mut self, number: RequestNumber) {
        let Some(request) = self.by_number.get_mut(&number) else { return };
        if let Some(watch) = self.watches.get_mut(&number) {
            watch.is_confirming = false;
        }
        request.state = State::New;
        if !self.waiting.contains(&number) && !self.new.contains(&number) {
            self.waiting.push(number);
        }
    }

    /// Postpones all requests that wait for this node's replica.
    pub(in crate::strong) fn postpone_local(&mut self) {
        self.skip_entries(Index(u64::MAX - 1));
        let local = self.in_state(|state| matches!(state, State::Reading | State::Watching { .. }));
        local.into_iter().for_each(|number| self.postpone(number));
    }

    fn in_state(&self, is_wanted: impl Fn(&State) -> bool) -> Vec<RequestNumber> {
        self.by_number.iter().filter(|(_, request)| is_wanted(&request.state)).map(|(number, _)| number).collect()
    }

    /// Retries the forwarded requests whose retry time satisfies `is_due`. Returns false if there are none.
    pub(super) fn retry_forwarded(&mut self, is_due: impl Fn(Time) -> bool) -> bool {
        let due = self.in_state(|state| matches!(state, State::Forwarded { retry_at } if is_due(*retry_at)));
        due.iter().for_each(|number| self.retry(*number));
        !due.is_empty()
    }

    /// Returns the requests that have timed out.
    pub(in crate::strong) fn overdue(&self, now: Time) -> Vec<RequestNumber> {
        self.until.iter().map_while(|((until, number), ())| (until <= now).then_some(number)).collect()
    }

    /// Lets a new request wait for the next dispatch.
    pub(super) fn wait(&mut self, number: RequestNumber) {
        self.waiting.push(number);
    }

    pub(super) const fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) const fn has_new(&self) -> bool {
        !self.new.is_empty()
    }

    /// Returns the requests to dispatch.
    pub(super) fn take_new(&mut self) -> Vec<RequestNumber> {
        self.resume_waiting();
        core::mem::take(&mut self.new)
    }

    /// Resumes the requests that were waiting for a leader.
    pub(super) fn resume_waiting(&mut self) {
        // Requests that have waited go first.
        self.new.splice(0..0, self.waiting.drain(..));
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.until.first().map(|(until, _)| until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{NodeId, RequestId};
    use crate::transaction::{KeyRange, Op, Transaction};

    const UNKNOWN: StrongError = StrongError::NoMajority { write: true };

    fn requests() -> Pending {
        Pending::new(0, IdempotencyKeys::new(0), Duration::from_secs(5), &RaftSettings::default(), Planted::default())
    }

    fn write() -> StrongQuery {
        let delete = Op::Delete(StrongKey::new("key").expect("a valid key"));
        StrongQuery::Transact { name: None, transaction: Transaction::of([delete].into()) }
    }

    fn add(requests: &mut Pending, caller: &Caller, query: StrongQuery) -> RequestNumber {
        requests.add(
            Time::ZERO,
            caller.clone(),
            Lease::local(Time::ZERO, limits::TIMEOUT_MAX),
            StrongRequest { query, timeout: None },
        );
        requests.next - 1
    }

    fn follower() -> Caller {
        Caller::Node(NodeId::new("follower").expect("a valid name"), RequestId(7))
    }

    fn point(term: u64, index: u64) -> LogId {
        LogId { term: Term(term), index: Index(index) }
    }

    #[test]
    fn a_write_is_reported_as_rejected_only_if_no_other_attempt_may_be_applied() {
        // f: forwarded, p: proposed, r: about to be retried.
        let histories =
            [("", true), ("f", true), ("p", true), ("fr", false), ("pr", false), ("frf", false), ("prf", false)];
        for (history, is_rejected) in histories {
            for error in [StrongError::Full, StrongError::Overloaded, StrongError::Corrupt { key: None }] {
                let mut requests = requests();
                let number = add(&mut requests, &Caller::Client(Token(1)), write());
                for step in history.chars() {
                    match step {
                        'f' => drop(requests.forward(Time::ZERO, number)),
                        'p' => requests.propose([number], point(1, 1)),
                        _ => requests.retry(number),
                    }
                }
                let (_, reply) = requests.conclude(number, Err(error.clone())).expect("it is open");
                assert_eq!(reply, Err(if is_rejected { error } else { UNKNOWN }), "{history}");
            }
        }
    }

    #[test]
    fn a_duplicate_gets_an_outcome_consistent_with_the_original() {
        let mut rejecting = requests();
        let number = add(&mut rejecting, &follower(), write());
        assert!(rejecting.is_duplicate(&follower()));
        rejecting.conclude(number, Err(StrongError::Full));
        assert!(!rejecting.is_duplicate(&follower()));
        assert_eq!(rejecting.earlier_rejection(&follower()), Some(StrongError::Full));

        let mut proposing = requests();
        let number = add(&mut proposing, &follower(), write());
        proposing.propose([number], point(1, 1));
        proposing.end(number);
        assert_eq!(proposing.reject(&follower(), &write(), StrongError::Overloaded), UNKNOWN);
        let duplicate = add(&mut proposing, &follower(), write());
        assert_eq!(proposing.conclude(duplicate, Err(StrongError::Full)), Some((follower(), Err(UNKNOWN))));
        assert_eq!(proposing.earlier_rejection(&follower()), None);
    }

    #[test]
    fn a_proposal_is_retried_once_a_later_term_has_applied_an_entry_before_it() {
        let mut requests = requests();
        let [kept, lost] = [5, 9].map(|index| {
            let number = add(&mut requests, &Caller::Client(Token(index)), write());
            requests.propose([number], point(1, index));
            number
        });
        assert_eq!([point(1, 4), point(1, 5), point(2, 6)].map(|at| requests.applied(at)), [None, Some(kept), None]);
        assert_eq!(requests.get(lost).expect("it is open").state, State::New);
    }

    #[test]
    fn watches_never_take_the_slots_of_writes() {
        let (mut requests, range) = (requests(), KeyRange::with_prefix("".into()));
        let watch = StrongQuery::Watch { range, since: None };
        for token in 0..limits::REQUESTS_MAX as u64 {
            add(&mut requests, &Caller::Client(Token(token)), watch.clone());
        }
        assert!(requests.is_full(&watch) && !requests.is_full(&write()));
    }
}
