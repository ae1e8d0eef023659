//! The way of a request: to the log, to the leader, or to the rows that answer it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::Strong;
use super::map::{Action, Applied, Command, Map};
use super::repair::hide_added_deletes;
use super::requests::{Caller, Number, Open, State};
use super::seat::Seat;
use crate::id::RequestId;
use crate::limits;
use crate::message::StrongMessage;
use crate::planted::PlantedBug;
use crate::raft::{Index, Payload};
use crate::storage::{PageLimit, Storage, StorageError};
use crate::transaction::{Changed, Found, Moment, Revision, StrongAnswer, StrongError, StrongQuery, StrongReply};

/// Most rows and bytes of one page of keys, or of changes.
const PAGE: PageLimit = PageLimit { rows: 256, bytes: 1_024 * 1_024 };

impl<S: Storage> Strong<S> {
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
            if self.leads() && matches!(query, StrongQuery::Transact { .. }) {
                self.propose(number)?;
            } else if self.serves_reads() && !matches!(query, StrongQuery::Transact { .. }) {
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

    /// True if this node reads its own replica. A corrupt follower forwards reads to the leader.
    fn serves_reads(&self) -> bool {
        self.seat.is_some() && (!self.is_corrupt() || self.is_elected())
    }

    /// True if reads wait for a question that can be asked now.
    pub(super) fn can_ask_for_reads(&self) -> bool {
        let Some(seat) = &self.seat else { return false };
        let is_led = self.leader.node.as_ref().is_some_and(|node| *node != self.start.node);
        // A leader that cannot apply its first entry drops every round that it begins.
        let can_ask = if seat.raft.is_leader() { seat.raft.has_committed_in_term() && self.leads() } else { is_led };
        can_ask && self.reads.wants_to_ask()
    }

    fn propose(&mut self, number: Number) -> Result<(), StorageError> {
        let (now, clock_ms, level) = (self.effects.now, self.clock_ms(), self.level());
        let Some(seat) = &mut self.seat else { return Ok(()) };
        seat.raft.set_room(self.storage.has_room());
        if !seat.raft.has_room() {
            self.finish(number, Err(StrongError::Full));
            return Ok(());
        }
        let Some(Open { query: StrongQuery::Transact { name, transaction }, .. }) = self.requests.open.get(&number)
        else {
            return Ok(());
        };
        let (name, mut transaction, is_stalled) = (*name, transaction.clone(), seat.health.stalled_until.is_some());
        if is_stalled {
            self.requests.waiting.push(number);
        } else if self.admit(number, &mut transaction)? {
            let command = Command { level, clock_ms, action: Action::Transact { name, transaction } };
            let command = Payload::Command(crate::wire::encode(&command).into());
            match self.seat.as_mut().and_then(|seat| seat.raft.propose(now, command)) {
                Some(entry) => self.requests.propose(number, entry),
                // Leadership is being handed over.
                None => self.requests.waiting.push(number),
            }
        }
        Ok(())
    }

    fn begin_read(&mut self, number: Number) -> Result<(), StorageError> {
        let Some(Seat { map, .. }) = &self.seat else { return Ok(()) };
        let Some(open) = self.requests.open.get_mut(&number) else { return Ok(()) };
        let is_here = match &open.query {
            StrongQuery::Get { at, .. } | StrongQuery::List { at, .. } => match at {
                Moment::Now => false,
                Moment::Stale => true,
                Moment::At(revision) => *revision <= map.state.revision,
            },
            StrongQuery::Watch { since, .. } => since.is_some_and(|since| since <= map.state.revision),
            StrongQuery::Transact { .. } | StrongQuery::FoundAgain { .. } => false,
        };
        if is_here {
            return self.answer_read(number);
        }
        open.state = State::Reading;
        self.reads.add(number);
        Ok(())
    }

    /// Answers reads whose entry is applied.
    pub(super) fn answer_reads(&mut self) -> Result<(), StorageError> {
        let Some(seat) = &self.seat else { return Ok(()) };
        if let Some((index, others)) = self.reads.confirm(&seat.raft) {
            for (node, request) in others {
                self.send(node, StrongMessage::ReadAt { request, index });
            }
        }
        let applied = self.seat.as_ref().map_or(Index(0), |seat| seat.map.state.applied.index);
        for number in self.reads.take_ready(applied) {
            self.answer_read(number)?;
        }
        Ok(())
    }

    fn answer_read(&mut self, number: Number) -> Result<(), StorageError> {
        let Err(error) = self.read(number) else { return Ok(()) };
        let key = match (self.requests.open.get(&number).map(|open| &open.query), &self.seat) {
            (Some(StrongQuery::Get { key, .. }), _) => Some(key.clone()),
            (Some(StrongQuery::List { range, at, .. }), Some(seat)) => seat.map.first_key(&self.storage, range, *at),
            _ => None,
        };
        self.fail_over(number, error, key)
    }

    fn read(&mut self, number: Number) -> Result<(), StorageError> {
        let Some(Seat { map, .. }) = &self.seat else { return Ok(()) };
        let Some(open) = self.requests.open.get(&number) else { return Ok(()) };
        let last = map.state.revision;
        let revision = match &open.query {
            StrongQuery::Get { at: Moment::At(revision), .. } | StrongQuery::List { at: Moment::At(revision), .. } => {
                *revision
            }
            StrongQuery::Watch { since: Some(revision), .. } => *revision,
            _ => last,
        };
        if revision > last {
            self.finish(number, Err(StrongError::Future { revision, last }));
            return Ok(());
        }
        if revision < map.state.floor {
            self.finish(number, Err(StrongError::Compacted { revision, floor: map.state.floor }));
            return Ok(());
        }
        let found = match &open.query {
            StrongQuery::Get { key, .. } => {
                let stored = map.get(&self.storage, key, revision)?;
                let own_clock = self.effects.now.as_ms();
                let ends = self.start.config.has_bug(PlantedBug::EndByOwnClock);
                Found::Key(stored.filter(|stored| !ends || stored.deadline_ms.is_none_or(|at| at > own_clock)))
            }
            StrongQuery::List { range, limit, .. } => {
                let rows = (*limit).clamp(1, PAGE.rows);
                Found::Keys(map.list(&self.storage, range, revision, PageLimit { rows, ..PAGE })?)
            }
            StrongQuery::Watch { .. } => {
                if let Some(open) = self.requests.open.get_mut(&number) {
                    open.state = State::Watching { since: revision };
                }
                return self.look_for_changes(number);
            }
            StrongQuery::Transact { .. } | StrongQuery::FoundAgain { .. } => return Ok(()),
        };
        let clock_ms = map.state.clock_ms;
        self.finish(number, Ok(StrongAnswer { revision, clock_ms, found }));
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

    fn look_for_changes(&mut self, number: Number) -> Result<(), StorageError> {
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
            _ => Err(StrongError::NoMajority { write: false }),
        };
        self.finish(number, reply);
    }

    pub(super) fn answer_applied(&mut self, number: Number, result: Applied, clock_ms: u64) {
        let reply = match result {
            Applied::Nothing => return,
            Applied::Superseded => Err(StrongError::Superseded),
            Applied::Outcome(Err(error)) => Err(StrongError::Transaction(error)),
            Applied::Corrupt => Err(StrongError::Corrupt { key: None }),
            Applied::Outcome(Ok(mut outcome)) => {
                if let Some(Open { query: StrongQuery::Transact { transaction, .. }, .. }) =
                    self.requests.open.get(&number)
                {
                    hide_added_deletes(&mut outcome, transaction);
                }
                Ok(StrongAnswer { revision: outcome.revision, clock_ms, found: Found::Outcome(outcome) })
            }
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

    /// The clock of the group, if this node leads it: the last one that an entry has, and the time since then.
    pub(super) fn clock_ms(&self) -> u64 {
        let Some(seat) = &self.seat else { return 0 };
        let passed = seat.clock.map_or(0, |(_, ms, since)| {
            ms + u64::try_from(self.effects.now.since(since).as_millis()).unwrap_or(u64::MAX)
        });
        passed.max(seat.map.state.clock_ms)
    }

    pub(super) fn level(&self) -> crate::level::Level {
        self.picture.as_ref().map_or(crate::level::Level::STRONG_KEYS, |picture| picture.rings.layout().level())
    }
}

fn answer_of(map: &Map, revision: Revision, changes: Vec<Changed>) -> StrongAnswer {
    StrongAnswer { revision, clock_ms: map.state.clock_ms, found: Found::Changes(changes) }
}

const _: () = assert!(PAGE.rows <= limits::STEP_ROWS_MAX);
