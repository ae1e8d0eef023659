//! The way of a request: to the log, to the leader, or to the rows that answer it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::closed::Closed;
use super::map::Map;
use super::requests::{Caller, Number, Open, State};
use super::seat::Seat;
use super::{Output, Strong};
use crate::id::RequestId;
use crate::level::Level;
use crate::limits;
use crate::message::StrongMessage;
use crate::storage::{PageLimit, Storage, StorageError};
use crate::transaction::{
    Changed, Found, Revision, StrongAnswer, StrongError, StrongQuery, StrongReply, StrongRequest,
};

/// Most rows and bytes of one page of keys, or of changes.
pub(super) const PAGE: PageLimit = PageLimit { rows: 256, bytes: 1_024 * 1_024 };

impl<S: Storage> Strong<S> {
    pub(super) fn on_request(&mut self, caller: Caller, request: StrongRequest) {
        let refusal = match &request.query {
            _ if self.requests.is_full() => Some(StrongError::Overloaded),
            StrongQuery::Transact { transaction, .. } => transaction.validate().err().map(StrongError::Transaction),
            StrongQuery::Advance { beyond } => self.rejects_advance(*beyond),
            StrongQuery::Get { .. }
            | StrongQuery::List { .. }
            | StrongQuery::Watch { .. }
            | StrongQuery::FoundAgain { .. } => None,
        };
        let needs_group = !matches!(request.query, StrongQuery::FoundAgain { .. });
        let closed = || self.closed().filter(|closed| needs_group && !closed.opens_soon);
        let is_alone = || self.picture.as_ref().is_some_and(|picture| picture.rings.layout().len() == 1);
        let is_lost = needs_group && self.unreadable.is_some() && is_alone();
        let refusal = refusal.or_else(|| closed().map(Closed::error));
        let refusal = refusal.or_else(|| is_lost.then_some(StrongError::Corrupt { key: None }));
        match refusal {
            Some(error) => self.reply(caller, Box::new(Err(error))),
            None => self.requests.add(self.effects.now, caller, request),
        }
    }

    pub(super) fn reply(&mut self, caller: Caller, mut reply: Box<StrongReply>) {
        if let (Caller::Node(..), Err(StrongError::Corrupt { .. })) = (&caller, &*reply)
            && self.level() < Level::RECOVERY
        {
            *reply = Err(StrongError::NoMajority { write: false });
        }
        match caller {
            Caller::Client(token) => self.effects.push(Output::Reply { token, reply }),
            Caller::Node(node, request) => self.send(node, StrongMessage::Answer { request, reply }),
        }
    }

    /// Sends every new request on its way: together, at the end of a turn.
    pub(super) fn dispatch(&mut self) -> Result<(), StorageError> {
        let now = self.effects.now;
        let is_closed = self.closed().is_some();
        self.requests.go_on();
        for number in core::mem::take(&mut self.requests.new) {
            let Some(Open { query, caller, .. }) = self.requests.open.get(&number) else { continue };
            if matches!(query, StrongQuery::FoundAgain { .. }) {
                self.begin_founding(number);
                continue;
            }
            if is_closed {
                self.requests.waiting.push(number);
                continue;
            }
            let is_elected = self.is_elected();
            let asker = match caller {
                Caller::Node(node, _) if !is_elected => Some(node.clone()),
                Caller::Node(..) | Caller::Client(_) => None,
            };
            if self.leads() && query.is_proposal() {
                self.propose(number)?;
            } else if self.serves_read(query) {
                self.begin_read(number)?;
            } else if let Some(asker) = asker {
                self.requests.end(number);
                self.refuse_to_lead(asker);
            } else if is_elected {
                // It leads as soon as its first entry is committed.
                self.requests.waiting.push(number);
            } else if let Some(leader) = self.leader.node.clone().filter(|node| *node != self.start.node) {
                let Some(body) = self.requests.for_another(now, number) else { continue };
                self.send(leader, StrongMessage::Ask { request: RequestId(number), body: Box::new(body) });
            } else {
                self.requests.waiting.push(number);
            }
        }
        if let Some(seat) = &mut self.seat {
            seat.raft.replicate(now);
            self.reads.ask_followers(now, &mut seat.raft);
        }
        if !self.leads()
            && self.seat.is_some()
            && let Some(leader) = self.leader.node.clone().filter(|node| *node != self.start.node)
            && let Some(request) = self.reads.ask_leader(now)
        {
            self.send(leader, StrongMessage::ReadIndex { request });
        }
        Ok(())
    }

    /// Answers clients that wait for changes, if there are any for them.
    pub(super) fn watch(&mut self) -> Result<(), StorageError> {
        let waiting = self.requests.open.iter().filter(|(_, open)| matches!(open.state, State::Watching { .. }));
        let waiting: Vec<Number> = waiting.map(|(number, _)| *number).collect();
        for number in waiting {
            if let Err(error) = self.look_for_changes(number) {
                self.fail_over(number, error, None)?;
            }
        }
        Ok(())
    }

    pub(super) fn look_for_changes(&mut self, number: Number) -> Result<(), StorageError> {
        let Some(Seat { map, .. }) = &self.seat else { return Ok(()) };
        let Some(Open { query: StrongQuery::Watch { range, .. }, state: State::Watching { since }, .. }) =
            self.requests.open.get_mut(&number)
        else {
            return Ok(());
        };
        if *since >= map.state.revision {
            return Ok(());
        }
        if *since < map.state.floor {
            let (revision, floor) = (*since, map.state.floor);
            self.finish(number, Err(StrongError::Compacted { revision, floor }));
            return Ok(());
        }
        let (changes, upto) = map.changes(&self.storage, range, *since, PAGE)?;
        *since = upto;
        if !changes.is_empty() {
            let answer = answer_of(map, upto, changes);
            self.finish(number, Ok(answer));
        }
        Ok(())
    }

    /// The time of a request is over.
    pub(super) fn give_up(&mut self, number: Number) {
        let Some(open) = self.requests.open.get(&number) else { return };
        let closed = self.closed();
        let reply = match (&open.state, &open.query, &self.seat) {
            (State::Watching { since }, _, Some(seat)) => Ok(answer_of(&seat.map, *since, Vec::new())),
            (State::Asked { .. }, StrongQuery::Watch { since: Some(since), .. }, _) => {
                Ok(StrongAnswer { revision: *since, clock_ms: 0, found: Found::Changes(Vec::new()) })
            }
            (_, StrongQuery::FoundAgain { nodes, .. }, _) => self.failed_founding(nodes),
            (State::New, ..) if let Some(closed) = closed => Err(closed.error()),
            (_, StrongQuery::Transact { transaction, .. }, _) => {
                Err(StrongError::NoMajority { write: !transaction.is_read() })
            }
            (_, query, _) => Err(StrongError::NoMajority { write: query.is_proposal() }),
        };
        self.finish(number, reply);
    }

    /// Another node has answered.
    pub(super) fn on_answer(&mut self, RequestId(number): RequestId, reply: StrongReply) {
        let is_asked = self.requests.open.get(&number).is_some_and(|open| matches!(open.state, State::Asked { .. }));
        if is_asked {
            self.finish(number, reply);
        }
    }

    pub(super) fn finish(&mut self, number: Number, reply: StrongReply) {
        if let Some(open) = self.requests.end(number) {
            self.reply(open.caller, Box::new(reply));
        }
    }

    pub(super) fn level(&self) -> Level {
        self.picture.as_ref().map_or(Level::STRONG_KEYS, |picture| picture.rings.layout().level())
    }
}

fn answer_of(map: &Map, revision: Revision, changes: Vec<Changed>) -> StrongAnswer {
    StrongAnswer { revision, clock_ms: map.state.clock_ms, found: Found::Changes(changes) }
}

const _: () = assert!(PAGE.rows <= limits::STEP_ROWS_MAX);
