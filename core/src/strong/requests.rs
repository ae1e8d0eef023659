//! Requests for strong keys that are under way at this node: those of its clients, and those that other nodes hand on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::names::Names;
use crate::id::{NodeId, RequestId, Token};
use crate::limits;
use crate::raft::{Index, Point, Term};
use crate::time::Time;
use crate::transaction::{Revision, StrongQuery, StrongRequest};

/// The number of a request at this node.
pub(super) type Number = u64;

/// The time after which a node that does not answer is asked again, or another one.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// The longest time that a client waits for a change.
const WATCH_MAX: Duration = Duration::from_secs(10);
/// The time that it may take to found the group again.
const FOUND_WITHIN: Duration = Duration::from_secs(30);
/// The time that the answer of another node gets beyond the client's own.
const MARGIN: Duration = Duration::from_millis(200);

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    Client(Token),
    Node(NodeId, RequestId),
}

/// The state of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It waits for the end of the turn, or for a leader.
    New,
    /// Another node was asked.
    Asked { at: Time },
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
    names: Names,
    timeout: Duration,
}

impl Requests {
    /// `first` numbers the questions to other nodes: answers to an earlier process must not be taken for answers to this one.
    pub(super) fn new(first: u64, names: Names, timeout: Duration) -> Self {
        let (open, until) = (BTreeMap::new(), BTreeSet::new());
        Self {
            next: first,
            open,
            until,
            new: Vec::new(),
            waiting: Vec::new(),
            proposed: BTreeMap::new(),
            names,
            timeout,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.open.len() >= limits::REQUESTS_MAX
    }

    /// Adds a request. A transaction without a name gets one.
    pub(super) fn add(&mut self, now: Time, caller: Caller, request: StrongRequest) {
        let StrongRequest { mut query, timeout } = request;
        let mut timeout = timeout.unwrap_or(self.timeout).min(limits::TIMEOUT_MAX);
        match &mut query {
            StrongQuery::Transact { name: name @ None, .. } => *name = Some(self.names.take()),
            StrongQuery::Watch { .. } => timeout = timeout.min(WATCH_MAX),
            StrongQuery::FoundAgain { .. } => timeout = FOUND_WITHIN,
            StrongQuery::Transact { .. }
            | StrongQuery::Advance { .. }
            | StrongQuery::Get { .. }
            | StrongQuery::List { .. } => {}
        }
        let number = self.next;
        self.next += 1;
        let until = now + timeout;
        self.until.insert((until, number));
        self.open.insert(number, Open { caller, query, until, state: State::New });
        self.new.push(number);
    }

    /// Ends a request. Returns its caller; `None` if it has ended before.
    pub(super) fn end(&mut self, number: Number) -> Option<Open> {
        let open = self.open.remove(&number)?;
        self.until.remove(&(open.until, number));
        if let StrongQuery::Transact { name: Some(name), .. } = &open.query
            && matches!(open.caller, Caller::Client(_))
        {
            self.names.give_back(*name);
        }
        Some(open)
    }

    /// The request, as another node gets it.
    pub(super) fn for_another(&mut self, now: Time, number: Number) -> Option<StrongRequest> {
        let open = self.open.get_mut(&number)?;
        open.state = State::Asked { at: now };
        let left = open.until.since(now);
        let timeout = if matches!(open.query, StrongQuery::Watch { .. }) { left.saturating_sub(MARGIN) } else { left };
        Some(StrongRequest { query: open.query.clone(), timeout: Some(timeout) })
    }

    /// Notes the entry that will answer a request.
    pub(super) fn propose(&mut self, number: Number, entry: Point) {
        if let Some(open) = self.open.get_mut(&number) {
            open.state = State::Proposed;
            self.proposed.insert(entry.index, (entry.term, number));
        }
    }

    /// An entry was applied. Returns the request that it answers. One whose entry was replaced by another begins anew.
    pub(super) fn applied(&mut self, entry: Point) -> Option<Number> {
        let (term, number) = self.proposed.remove(&entry.index)?;
        if term == entry.term {
            return Some(number);
        }
        self.begin_anew(number);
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
        if let (State::Watching { since: seen }, StrongQuery::Watch { since, .. }) = (&open.state, &mut open.query) {
            *since = Some(*seen);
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
        let asked = self.open.iter().filter(|(_, open)| matches!(open.state, State::Asked { at } if is_due(at)));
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
        let Self { new, waiting, .. } = self;
        new.append(waiting);
    }

    /// Asks again where no answer came in time. Returns false if nothing had to be.
    pub(super) fn ask_again(&mut self, now: Time) -> bool {
        self.ask_anew(|at| now.since(at) >= ASK_AGAIN_AFTER)
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.until.first().map(|(until, _)| *until)
    }
}
