//! Requests for strong keys that are under way at this node: those of its clients, and those that other nodes hand on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::forwarded::{Forwarded, Origin};
use super::names::Names;
use super::watches::{self, Form, Watch};
use crate::id::{NodeId, RequestId, Token};
use crate::level::Level;
use crate::limits;
use crate::planted::{Planted, PlantedBug};
use crate::raft::{Index, Point, Term};
use crate::time::Time;
use crate::transaction::{Revision, StrongError, StrongQuery, StrongReply, StrongRequest};

/// The number of a request at this node.
pub(super) type Number = u64;

/// The time after which a node that does not answer is asked again, or another one.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// The time that it may take to found the group again.
const FOUND_WITHIN: Duration = Duration::from_secs(30);

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    Client(Token),
    Node(NodeId, RequestId),
}

impl Caller {
    fn origin(&self) -> Option<Origin> {
        match self {
            Self::Client(_) => None,
            Self::Node(node, request) => Some((node.clone(), *request)),
        }
    }
}

/// The state of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It waits for the end of the turn, or for a leader.
    New,
    /// It was forwarded, and is retried at this time.
    Asked { retry_at: Time },
    /// It is an entry of the log.
    Proposed,
    /// It waits for the entry that a read must see.
    Reading,
    /// It waits for a group that is founded again.
    Founding,
    /// It waits for changes after a revision.
    Watching { since: Revision },
}

/// A request under way.
#[derive(Clone, Debug)]
pub(super) struct Open {
    pub(super) caller: Caller,
    pub(super) query: StrongQuery,
    pub(super) until: Time,
    pub(super) state: State,
    /// The number of times that it was forwarded or proposed.
    attempts: u32,
}

/// All requests under way.
#[derive(Clone, Debug)]
pub(super) struct Requests {
    next: Number,
    pub(super) open: BTreeMap<Number, Open>,
    until: BTreeSet<(Time, Number)>,
    /// Those that wait for the end of the turn.
    pub(super) new: Vec<Number>,
    /// Those that wait for a leader.
    pub(super) waiting: Vec<Number>,
    /// Entries of the log that answer requests.
    proposed: BTreeMap<Index, (Term, Number)>,
    /// The watches among the open requests.
    pub(super) watches: BTreeMap<Number, Watch>,
    /// The watch that has read the history last.
    pub(super) watched_last: Number,
    /// True if a watch has more history to read.
    pub(super) has_backlog: bool,
    forwarded: Forwarded,
    names: Names,
    timeout: Duration,
    bugs: Planted,
}

impl Requests {
    /// `first` numbers the questions to other nodes: answers to an earlier process must not be taken for answers to this one.
    pub(super) fn new(first: u64, names: Names, timeout: Duration, bugs: Planted) -> Self {
        let (open, until) = (BTreeMap::new(), BTreeSet::new());
        Self {
            next: first,
            open,
            until,
            new: Vec::new(),
            waiting: Vec::new(),
            proposed: BTreeMap::new(),
            watches: BTreeMap::new(),
            watched_last: 0,
            has_backlog: false,
            forwarded: Forwarded::default(),
            names,
            timeout,
            bugs,
        }
    }

    /// True if there is no slot for such a request. Watches have their own.
    pub(super) fn is_full(&self, query: &StrongQuery) -> bool {
        let taken = match query {
            _ if self.bugs.has(PlantedBug::WatchersFillRequests) => self.open.len(),
            StrongQuery::Watch { .. } | StrongQuery::Events { .. } => self.watches.len(),
            _ => self.open.len() - self.watches.len(),
        };
        taken >= limits::REQUESTS_MAX
    }

    /// True if another node repeats a request that is still open here.
    pub(super) fn is_open_for(&self, caller: &Caller) -> bool {
        let is_open = caller.origin().is_some_and(|origin| self.forwarded.open.contains(&origin));
        is_open && !self.bugs.has(PlantedBug::WatchersFillRequests)
    }

    /// The rejection that an earlier copy of a forwarded write got.
    pub(super) fn earlier_rejection(&self, caller: &Caller) -> Option<StrongError> {
        self.forwarded.rejected.get(&caller.origin()?).cloned()
    }

    fn was_proposed(&self, caller: &Caller) -> bool {
        caller.origin().is_some_and(|origin| self.forwarded.proposed.get(&origin).is_some())
    }

    /// Adds a request. A transaction without a name gets one.
    pub(super) fn add(&mut self, now: Time, caller: Caller, request: StrongRequest) {
        let StrongRequest { mut query, timeout } = request;
        let mut timeout = timeout.unwrap_or(self.timeout).min(limits::TIMEOUT_MAX);
        let number = self.next;
        self.next += 1;
        match &mut query {
            StrongQuery::Transact { name: name @ None, .. } => *name = Some(self.names.take()),
            StrongQuery::Watch { .. } => timeout = self.add_watch(now, number, Form::Changes, timeout),
            StrongQuery::Events { range, since, values } => {
                timeout = self.add_watch(now, number, Form::Events { values: *values }, timeout);
                query = StrongQuery::Watch { range: range.clone(), since: Some(*since) };
            }
            StrongQuery::FoundAgain { .. } => timeout = FOUND_WITHIN,
            _ => {}
        }
        let (until, attempts) = (now + timeout, u32::from(self.was_proposed(&caller)));
        self.forwarded.open.extend(caller.origin());
        self.until.insert((until, number));
        self.open.insert(number, Open { caller, query, until, state: State::New, attempts });
        self.new.push(number);
    }

    /// Returns the timeout of the watch.
    fn add_watch(&mut self, now: Time, number: Number, form: Form, timeout: Duration) -> Duration {
        let timeout = timeout.min(watches::TIMEOUT_MAX);
        let lingers = self.bugs.has(PlantedBug::WatchersFillRequests);
        let idle_after = if lingers { timeout * 5 / 6 } else { watches::IDLE_AFTER.min(timeout / 3) };
        self.watches.insert(number, Watch::new(now, form, idle_after));
        timeout
    }

    /// The watches that wait for this node's replica, each with the revision that it has reached.
    pub(super) fn watching(&self) -> impl Iterator<Item = (Number, Revision)> {
        self.watches.keys().filter_map(|number| match self.open.get(number)?.state {
            State::Watching { since } => Some((*number, since)),
            _ => None,
        })
    }

    /// Ends a request without a reply. Returns `None` if it has ended before.
    pub(super) fn end(&mut self, number: Number) -> Option<Open> {
        let open = self.open.remove(&number)?;
        self.until.remove(&(open.until, number));
        self.watches.remove(&number);
        if let Some(origin) = open.caller.origin() {
            self.forwarded.open.remove(&origin);
            if open.attempts > 0 && open.query.writes() {
                self.forwarded.proposed.insert(&origin, ());
            }
        } else if let StrongQuery::Transact { name: Some(name), .. } = &open.query {
            self.names.give_back(*name);
        }
        Some(open)
    }

    /// Ends a request. Returns its caller, and the reply that is true of all its attempts together.
    pub(super) fn conclude(&mut self, number: Number, reply: StrongReply) -> Option<(Caller, StrongReply)> {
        let Open { caller, query, state, attempts, .. } = self.end(number)?;
        // The reply is about the attempt in flight, if there is one.
        let has_other_attempts = attempts > u32::from(matches!(state, State::Asked { .. } | State::Proposed));
        let reply = reply.map_err(|error| self.failure(&caller, &query, error, has_other_attempts));
        Some((caller, reply))
    }

    /// The error for a request that is not added.
    pub(super) fn reject(&mut self, caller: &Caller, query: &StrongQuery, error: StrongError) -> StrongError {
        self.failure(caller, query, error, self.was_proposed(caller))
    }

    /// A write is reported as rejected only if no other attempt can be in a log, and none will be.
    fn failure(&mut self, caller: &Caller, query: &StrongQuery, error: StrongError, has_others: bool) -> StrongError {
        // Every attempt gets the same one of these.
        let is_result =
            matches!(error, StrongError::Transaction(_) | StrongError::Superseded | StrongError::Future { .. });
        let unknown = StrongError::NoMajority { write: true };
        if !query.writes() || is_result || error == unknown || self.bugs.has(PlantedBug::RejectAfterForwarding) {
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

    /// The request, as another node gets it in a cluster of this level.
    pub(super) fn for_another(&mut self, now: Time, number: Number, level: Level) -> Option<StrongRequest> {
        let open = self.open.get_mut(&number)?;
        let (mut query, mut timeout, mut retry_at) = (open.query.clone(), open.until.since(now), now + ASK_AGAIN_AFTER);
        if let (Some(watch), StrongQuery::Watch { range, since }) = (self.watches.get(&number), &open.query) {
            // An idle watch is answered late, and by older releases only at its timeout.
            timeout = timeout * 3 / 4;
            if !self.bugs.has(PlantedBug::WatchersFillRequests) {
                retry_at = retry_at + watches::IDLE_AFTER;
            }
            if let (Form::Events { values }, Some(since), true) = (watch.form, *since, level >= Level::STRONG_BOUNDS) {
                query = StrongQuery::Events { range: range.clone(), since, values };
            }
        }
        (open.state, open.attempts) = (State::Asked { retry_at }, open.attempts + 1);
        Some(StrongRequest { query, timeout: Some(timeout) })
    }

    /// Notes the entry that will answer a request.
    pub(super) fn propose(&mut self, number: Number, entry: Point) {
        if let Some(open) = self.open.get_mut(&number) {
            (open.state, open.attempts) = (State::Proposed, open.attempts + 1);
            self.proposed.insert(entry.index, (entry.term, number));
        }
    }

    /// An entry was applied. Returns the request that it answers. One whose entry was replaced by another begins anew.
    pub(super) fn applied(&mut self, entry: Point) -> Option<Number> {
        // An entry of an earlier term is never committed from now on, even if no other one takes its index.
        while let Some(first) = self.proposed.first_entry()
            && (first.get().0 < entry.term || *first.key() == entry.index)
        {
            let (term, number) = first.remove();
            if term == entry.term {
                return Some(number);
            }
            self.begin_anew(number);
        }
        None
    }

    /// Entries up to this one were skipped, because a snapshot came instead.
    pub(super) fn skipped(&mut self, upto: Index) {
        let later = self.proposed.split_off(&upto.next());
        let skipped = core::mem::replace(&mut self.proposed, later);
        skipped.into_values().for_each(|(_, number)| self.begin_anew(number));
    }

    pub(super) fn begin_anew(&mut self, number: Number) {
        if let Some(open) = self.open.get_mut(&number)
            && open.state != State::New
        {
            open.state = State::New;
            self.new.push(number);
        }
    }

    /// Lets a request wait for the next dispatch. A watch resumes at the revision that it has reached.
    pub(super) fn postpone(&mut self, number: Number) {
        let Some(open) = self.open.get_mut(&number) else { return };
        if let Some(watch) = self.watches.get_mut(&number) {
            watch.is_confirming = false;
        }
        open.state = State::New;
        if !self.waiting.contains(&number) && !self.new.contains(&number) {
            self.waiting.push(number);
        }
    }

    /// Postpones all requests that wait for this node's replica.
    pub(super) fn postpone_local(&mut self) {
        self.skipped(Index(u64::MAX - 1));
        let local = self.open.iter().filter(|(_, open)| matches!(open.state, State::Reading | State::Watching { .. }));
        let local: Vec<Number> = local.map(|(number, _)| *number).collect();
        local.into_iter().for_each(|number| self.postpone(number));
    }

    /// Another node leads, or is asked: questions that were sent begin anew. Returns false if there are none.
    pub(super) fn ask_anew(&mut self, is_due: impl Fn(Time) -> bool) -> bool {
        let asked =
            self.open.iter().filter(|(_, open)| matches!(open.state, State::Asked { retry_at } if is_due(retry_at)));
        let asked: Vec<Number> = asked.map(|(number, _)| *number).collect();
        asked.iter().for_each(|number| self.begin_anew(*number));
        !asked.is_empty()
    }

    /// Requests whose time is over.
    pub(super) fn overdue(&mut self, now: Time) -> Vec<Number> {
        self.until.iter().take_while(|(until, _)| *until <= now).map(|(_, number)| *number).collect()
    }

    /// Another node leads: requests that waited for that go on.
    pub(super) fn go_on(&mut self) {
        // Those that have waited come first.
        self.new.splice(0..0, self.waiting.drain(..));
    }

    /// Asks again where no answer came in time. Returns false if nothing had to be.
    pub(super) fn ask_again(&mut self, now: Time) -> bool {
        self.ask_anew(|retry_at| now >= retry_at)
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        if self.has_backlog { Some(Time::ZERO) } else { self.until.first().map(|(until, _)| *until) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transaction::{Deed, KeyRange, StrongKey, Transaction};

    const UNKNOWN: StrongError = StrongError::NoMajority { write: true };

    fn requests() -> Requests {
        Requests::new(0, Names::new(0), Duration::from_secs(5), Planted::default())
    }

    fn write() -> StrongQuery {
        let delete = Deed::Delete(StrongKey::new("key").expect("good"));
        StrongQuery::Transact { name: None, transaction: Transaction::of([delete].into()) }
    }

    fn add(requests: &mut Requests, caller: &Caller, query: StrongQuery) -> Number {
        requests.add(Time::ZERO, caller.clone(), StrongRequest { query, timeout: None });
        requests.next - 1
    }

    fn follower() -> Caller {
        Caller::Node(NodeId::new("follower").expect("good"), RequestId(7))
    }

    fn point(term: u64, index: u64) -> Point {
        Point { term: Term(term), index: Index(index) }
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
                        'f' => drop(requests.for_another(Time::ZERO, number, Level::STRONG_BOUNDS)),
                        'p' => requests.propose(number, point(1, 1)),
                        _ => requests.begin_anew(number),
                    }
                }
                let (_, reply) = requests.conclude(number, Err(error.clone())).expect("it is open");
                assert_eq!(reply, Err(if is_rejected { error } else { UNKNOWN }), "{history}");
            }
        }
    }

    #[test]
    fn a_duplicate_shares_the_fate_of_the_first_copy() {
        let mut rejecting = requests();
        let number = add(&mut rejecting, &follower(), write());
        assert!(rejecting.is_open_for(&follower()));
        rejecting.conclude(number, Err(StrongError::Full));
        assert!(!rejecting.is_open_for(&follower()));
        assert_eq!(rejecting.earlier_rejection(&follower()), Some(StrongError::Full));

        let mut proposing = requests();
        let number = add(&mut proposing, &follower(), write());
        proposing.propose(number, point(1, 1));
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
            requests.propose(number, point(1, index));
            number
        });
        assert_eq!([point(1, 4), point(1, 5), point(2, 6)].map(|at| requests.applied(at)), [None, Some(kept), None]);
        assert_eq!(requests.open[&lost].state, State::New);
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
