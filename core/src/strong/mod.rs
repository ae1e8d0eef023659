//! The strong keys: one order of all changes, decided by a majority, and one answer for everybody. They have nothing to do with
//! the eventual keys of the same names.
//!
//! `raft` decides the order of commands, and `map` carries them out, so that every copy is equal. This machine joins the two:
//! it takes requests, writes rows, and sends messages once the disk has what they say.
//!
//! ```text
//! requests  reads  names    requests under way, and the questions that reads ask
//! seat                      the rows of this store's seat: vote, log, copy in use
//! map  draft  history       the keys, their changes, and reads of the past
//! seating  snapshot         the leader gives nodes seats, and copies of all keys
//! repair                    finds corrupt rows, and replaces them from an intact replica
//! salvaged                  the copy of a store that has lost its vote to corruption
//! closed  again             why clients wait for the founding; an operator founds the group again from what is left
//! ```

mod again;
mod closed;
mod draft;
mod history;
mod interface;
mod leading;
mod log_rows;
mod map;
#[cfg(any(test, feature = "sim"))]
pub(crate) mod model;
mod names;
mod reads;
mod repair;
mod replies;
mod requests;
mod rows;
mod salvaged;
mod seat;
mod seating;
mod sight;
mod snapshot;
mod status;
#[cfg(test)]
mod tests;
mod tidying;
#[cfg(feature = "sim")]
mod witness;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::again::Founding;
use self::closed::Closed;
pub use self::interface::{Input, Output, Start};
use self::map::Applied;
use self::names::Names;
use self::reads::Reads;
use self::requests::{Caller, Requests};
use self::rows::Generation;
use self::salvaged::Salvaged;
pub(crate) use self::salvaged::demote;
#[cfg(feature = "sim")]
pub(crate) use self::seat::seat_of;
use self::seat::{Seat, SeatRow};
use self::seating::Seating;
pub(crate) use self::sight::key_of;
pub use self::status::{SeatStatus, StrongStatus};
use crate::effects::{Effects, Outputs};
use crate::event::EventKind;
use crate::id::{ActorId, GroupId, NodeId, SeatId};
use crate::layout::Layout;
use crate::level::Level;
use crate::message::{Envelope, Message, StrongMessage};
use crate::node::{FromShard, NodeEvent, Picture, StartError, ToShard};
use crate::planted::PlantedBug;
use crate::raft::{Index, Point, Seats, Term};
use crate::rng::Rng;
use crate::storage::{Seq, Storage, StorageError};
use crate::time::Time;
use crate::transaction::{StrongError, StrongQuery, StrongReply, StrongRequest};

/// Most entries that one step applies. The rest waits for the next step.
const APPLY_MAX: usize = 512;
/// The interval of the jobs that nobody waits for.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(100);
/// The bytes of entries in memory above which a follower that lags gets a snapshot instead.
const LOG_BYTES_MAX: usize = 32 * 1_024 * 1_024;

/// The node that leads, as far as this one knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Leader {
    group: GroupId,
    term: Term,
    node: Option<NodeId>,
}

/// The machine that keeps the strong keys. Give it inputs with [`Strong::step`], drain the outputs, carry them out.
#[derive(Clone, Debug)]
pub struct Strong<S> {
    start: Start,
    storage: S,
    rng: Rng,
    effects: Effects<Output>,
    actor: ActorId,
    picture: Option<Arc<Picture>>,
    row: SeatRow,
    seat: Option<Seat>,
    /// The reason why the rows of the seat cannot be read. The node acts as if it had no seat, and keeps the rows.
    unreadable: Option<String>,
    /// The copy that these rows still are, after a salvage.
    salvaged: Option<Salvaged>,
    leader: Leader,
    requests: Requests,
    reads: Reads,
    seating: Seating,
    founding: Option<Founding>,
    /// Outputs that wait for the disk, with their batch.
    held: VecDeque<(Seq, Output)>,
    durable: Seq,
    /// The last batch that messages may depend on.
    saved: Seq,
    upkeep_due: Time,
    /// True while rows of former seats or copies may be left.
    is_unclean: bool,
    is_stopping: bool,
    /// The group that this node has said it leads, and whether that was open then.
    told_leading: Option<(GroupId, bool)>,
    /// The entries that the last step applied.
    #[cfg(feature = "sim")]
    applied: Vec<(Point, crate::raft::Entry)>,
}

impl<S: Storage> Strong<S> {
    /// Reads the rows of this store's seat.
    ///
    /// # Errors
    /// [`StartError`] when the store cannot be read. Nothing was changed then.
    pub fn start(now: Time, start: Start, storage: S, mut rng: Rng) -> Result<Self, StartError> {
        let row = seat::read_row(&storage)?;
        let bugs = start.config.planted_bug();
        let (seat, unreadable) = match row.seat.map(|id| Seat::read(now, &storage, &row, id, rng.fork(), bugs)) {
            Some(Err(error @ StorageError::Corrupt(_))) => (None, Some(repair::unreadable(&error))),
            read => (read.transpose()?, None),
        };
        let salvaged = Salvaged::read(&storage, &row, bugs)?;
        let unreadable = unreadable.or_else(|| salvaged.as_ref().map(|_| salvaged::ADVICE.into()));
        let names = Names::new(rng.u128());
        let reads = Reads::new(rng.u64() >> 1);
        Ok(Self {
            // Shards have the numbers below.
            effects: Effects::new(start.node.clone(), start.boot, u64::MAX, start.config.trace),
            actor: start.actor,
            requests: Requests::new(rng.u64() >> 1, names, start.config.request_timeout),
            start,
            storage,
            rng,
            picture: None,
            row,
            seat,
            unreadable,
            salvaged,
            leader: Leader::default(),
            reads,
            seating: Seating::default(),
            founding: None,
            held: VecDeque::new(),
            durable: Seq::default(),
            saved: Seq::default(),
            upkeep_due: now,
            is_unclean: true,
            is_stopping: false,
            told_leading: None,
            #[cfg(feature = "sim")]
            applied: Vec::new(),
        })
    }

    /// Takes one input. Carry out the outputs in their order before the next step.
    ///
    /// # Panics
    /// When the outputs of the step before were not drained, or time goes back.
    pub fn step(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.effects.begin(now);
        #[cfg(feature = "sim")]
        self.applied.clear();
        let mut result = self.take(input).and_then(|()| self.settle());
        if let Err(error @ StorageError::Corrupt(_)) = &result
            && self.seat.as_ref().is_some_and(|seat| !seat.raft.is_torn())
        {
            self.abandon_seat(error);
            result = self.settle();
        }
        if let Err(error) = result {
            self.effects.push(Output::Failed(error));
        }
        self.effects.outputs()
    }

    fn take(&mut self, input: Input) -> Result<(), StorageError> {
        match input {
            Input::Message { from, envelope } => self.on_message(&from, envelope),
            Input::Request { token, request } => {
                self.on_request(Caller::Client(token), request);
                Ok(())
            }
            Input::Timer => self.on_time(),
            Input::Durable { upto } => {
                self.on_durable(upto);
                Ok(())
            }
            Input::Control(event) => self.on_control(event.0),
            Input::Stop => {
                self.is_stopping = true;
                let now = self.effects.now;
                self.seat.iter_mut().for_each(|seat| _ = seat.raft.hand_over(now));
                Ok(())
            }
        }
    }

    fn on_control(&mut self, event: ToShard) -> Result<(), StorageError> {
        match event {
            ToShard::Picture(picture) => {
                if self.picture.replace(picture).is_none() {
                    self.tell(FromShard::Seated { is_seated: self.seat.is_some() });
                }
                self.follow_layout()
            }
            ToShard::Founded(_) => Ok(()),
            ToShard::Entered => self.lose_seat(),
            ToShard::Reborn { actor, forgot, .. } => {
                self.actor = actor;
                if forgot && self.salvaged.is_none() { self.lose_seat() } else { Ok(()) }
            }
        }
    }

    /// Takes a first seat if the layout names this store, and drops the seat of a group that was replaced.
    fn follow_layout(&mut self) -> Result<(), StorageError> {
        let Some(picture) = self.picture.clone() else { return Ok(()) };
        let Some(group) = picture.rings.layout().group().filter(|group| !group.is_unknown()) else { return Ok(()) };
        if self.leader.group != group.id && self.leader.node.is_some() {
            self.forget_leader();
        }
        let is_first = group.first.get(&self.start.node) == Some(&self.actor);
        match &self.seat {
            Some(seat) if seat.group == group.id => return self.note_opening(group.is_open),
            Some(seat) if is_first && group.heir_of == Some(seat.group) => return self.inherit(group.id),
            Some(_) => self.lose_seat()?,
            None if is_first && self.salvaged.is_some() && group.heir_of == Some(self.row.group) => {
                return self.inherit_salvaged(group.id);
            }
            None => {}
        }
        if group.is_open || !is_first || self.row.group == group.id {
            return Ok(());
        }
        // All first seats follow from the layout, so each of them knows the others.
        let name = |store: ActorId| SeatId(group.id.0 ^ store.0);
        let first = Seats::first(group.first.iter().map(|(node, store)| (name(*store), node.clone())));
        let (seat, since, was_open) = (Some(name(self.actor)), Index(0), false);
        self.sit(SeatRow { group: group.id, seat, since, first, was_open })
    }

    /// Remembers that the group serves clients: a layout that was forced may not know it.
    fn note_opening(&mut self, is_open: bool) -> Result<(), StorageError> {
        if let Some(seat) = self.seat.as_ref().filter(|_| is_open && !self.row.was_open) {
            self.row.was_open = true;
            let seq = seat::save_row(&mut self.storage, &self.row, seat.map.generation)?;
            self.note_save(seq);
        }
        Ok(())
    }

    /// Takes a seat, durably, before it says anything in its name.
    fn sit(&mut self, row: SeatRow) -> Result<(), StorageError> {
        let Some(id) = row.seat else { return Ok(()) };
        let copy = Generation::random(&mut self.rng);
        let seq = seat::save_row(&mut self.storage, &row, copy)?;
        self.note_save(seq);
        let bugs = self.start.config.planted_bug();
        let (now, rng) = (self.effects.now, self.rng.fork());
        self.seat = Some(Seat::read(now, &self.storage, &row, id, rng, bugs)?);
        (self.row, self.unreadable, self.salvaged) = (row, None, None);
        self.is_unclean = true;
        self.tell(FromShard::Seated { is_seated: true });
        Ok(())
    }

    /// Gives up the seat: the group does not count on it any more, or it must not, because this store has forgotten something.
    fn lose_seat(&mut self) -> Result<(), StorageError> {
        self.reads.give_up(self.effects.now, false, true);
        self.salvaged = None;
        let unreadable = self.unreadable.take().map(|_| Generation::default());
        let Some(copy) = self.seat.take().map(|seat| seat.map.generation).or(unreadable) else { return Ok(()) };
        self.requests.skipped(Index(u64::MAX - 1));
        self.row.seat = None;
        let seq = seat::save_row(&mut self.storage, &self.row, copy)?;
        self.note_save(seq);
        self.is_unclean = true;
        self.tell(FromShard::Seated { is_seated: false });
        Ok(())
    }

    fn on_message(&mut self, from: &NodeId, envelope: Envelope) -> Result<(), StorageError> {
        let kind = envelope.message.kind();
        self.effects.arrive(envelope.cause, || EventKind::Delivered { from: from.clone(), message: kind });
        let Message::Strong(message) = envelope.message else { return Ok(()) };
        // Without a picture the store may be an old copy, which must not vote.
        let Some(picture) = &self.picture else { return Ok(()) };
        if envelope.cluster != Some(picture.cluster) {
            return Ok(());
        }
        match *message {
            StrongMessage::Raft { group, from: sender, to, message } => {
                return self.on_raft(from, group, (sender, to), message);
            }
            StrongMessage::Seat { group, seat, store, since } => return self.on_seat(group, seat, store, since),
            StrongMessage::NoSeat { group, seat } => self.on_no_seat(group, seat),
            StrongMessage::Dismissed { group, seat } => {
                if self.has_seat(group, seat) {
                    return self.lose_seat();
                }
            }
            StrongMessage::Seated { group, seat } => _ = self.dismisses(from, group, seat),
            StrongMessage::Snapshot(page) => return self.on_snapshot(from, page),
            StrongMessage::SnapshotStored { group, seat, snapshot, number, complete } => {
                return self.on_snapshot_stored(group, seat, (snapshot, number), complete);
            }
            StrongMessage::SnapshotLost { group, seat, snapshot: repair::OWN_REPLICA } => {
                self.on_corrupt_peer(group, seat);
            }
            StrongMessage::SnapshotLost { group, seat, snapshot } => self.on_snapshot_lost(group, seat, snapshot),
            StrongMessage::WhoLeads => self.tell_leader(from.clone()),
            // A group that was replaced may still have a leader somewhere.
            StrongMessage::Leads { group, .. } if self.is_replaced(group) => {}
            StrongMessage::Leads { group, term, leader } => {
                if leader == *from {
                    self.drop_salvaged(group, term)?;
                }
                self.note_leader(group, term, leader);
            }
            StrongMessage::LeadsNot { term } => self.on_refusal(from, term),
            StrongMessage::Ask { request, body } => self.on_request(Caller::Node(from.clone(), request), *body),
            StrongMessage::Answer { request, reply } => self.on_answer(request, *reply),
            StrongMessage::ReadIndex { request } => {
                if self.is_elected() {
                    self.reads.add_for(from.clone(), request);
                } else {
                    self.refuse_to_lead(from.clone());
                }
            }
            StrongMessage::ReadAt { request, index } => self.reads.answered(request, index),
            StrongMessage::WhichCopy { request } => {
                let copy = self.own_copy();
                self.send(from.clone(), StrongMessage::ThisCopy { request, copy });
            }
            StrongMessage::ThisCopy { request, copy } => self.on_copy(from, request, copy),
        }
        Ok(())
    }

    /// True if the layout names another group than this one.
    fn is_replaced(&self, group: GroupId) -> bool {
        let layout = self.picture.as_ref().map(|picture| picture.rings.layout());
        layout.and_then(Layout::group).is_some_and(|known| !known.is_unknown() && known.id != group)
    }

    fn has_seat(&self, group: GroupId, id: SeatId) -> bool {
        self.seat.as_ref().is_some_and(|seat| seat.group == group && seat.raft.seat() == id)
    }

    fn on_raft(
        &mut self,
        node: &NodeId,
        group: GroupId,
        (from, to): (SeatId, SeatId),
        message: crate::raft::Message,
    ) -> Result<(), StorageError> {
        if !self.has_seat(group, to) {
            if self.seat.is_none() && self.start.config.has_bug(PlantedBug::KeepSeatWithoutLog) {
                let row = SeatRow { group, seat: Some(to), was_open: true, ..SeatRow::default() };
                return self.sit(row);
            }
            self.send(node.clone(), StrongMessage::NoSeat { group, seat: to });
            return Ok(());
        }
        if self.dismisses(node, group, from) {
            return Ok(());
        }
        let has_room = self.storage.has_room();
        let now = self.effects.now;
        // A store that speaks for a seat has it. What it said before it took the seat may have arrived late.
        self.seating.found(from);
        if let Some(seat) = &mut self.seat {
            seat.sender = Some((from, node.clone()));
            // A replica that cannot apply its log cannot compact it either.
            let is_clogged = seat.health.stalled_until.is_some() && seat.raft.log().bytes() > LOG_BYTES_MAX;
            seat.raft.set_room(has_room && !is_clogged);
            seat.raft.handle(now, from, message);
        }
        Ok(())
    }

    /// Takes the seat that the leader gives this store, unless it has one.
    fn on_seat(&mut self, group: GroupId, id: SeatId, store: ActorId, since: Index) -> Result<(), StorageError> {
        let is_open = self
            .picture
            .iter()
            .any(|picture| picture.rings.layout().group().is_some_and(|known| known.id == group && known.is_open));
        let is_newer = self.row.group != group || since > self.row.since;
        if self.seat.is_some() || store != self.actor || !is_open || !is_newer {
            return Ok(());
        }
        self.sit(SeatRow { group, seat: Some(id), since, first: Seats::default(), was_open: true })
    }

    fn on_durable(&mut self, upto: Seq) {
        self.durable = self.durable.max(upto);
        let now = self.effects.now;
        if let Some(seat) = &mut self.seat {
            while let Some((_, saved)) = seat.saves.pop_front_if(|(seq, _)| *seq <= upto) {
                seat.raft.on_durable(now, saved);
            }
        }
        while let Some((_, output)) = self.held.pop_front_if(|(seq, _)| *seq <= upto) {
            self.effects.push(output);
        }
    }

    fn on_time(&mut self) -> Result<(), StorageError> {
        if self.picture.is_none() {
            return Ok(());
        }
        let now = self.effects.now;
        self.seat.iter_mut().for_each(|seat| seat.raft.on_time(now));
        if now >= self.upkeep_due {
            self.upkeep_due = now + UPKEEP_INTERVAL;
            self.look_after()?;
        }
        for number in self.requests.overdue(now) {
            self.give_up(number);
        }
        self.dispatch()
    }

    /// Applies what is committed, writes what has changed, and sends what follows.
    fn settle(&mut self) -> Result<(), StorageError> {
        if self.seat.as_ref().is_some_and(|seat| seat.raft.is_torn()) {
            return Err(StorageError::Corrupt(
                "the leader of the strong keys lacks entries that were committed".into(),
            ));
        }
        self.save()?;
        self.apply()?;
        // Applying may have brought a change of the seats to its end.
        self.save()?;
        self.note_own_leadership();
        self.answer_reads()?;
        if self.is_stopping && !self.is_elected() {
            self.is_stopping = false;
            self.effects.push(Output::MayStop);
        }
        let at = self.next_wake().max(self.effects.now);
        self.effects.push(Output::Wake { at });
        Ok(())
    }

    fn next_wake(&self) -> Time {
        let now = self.effects.now;
        if self.picture.is_none() {
            return now + UPKEEP_INTERVAL;
        }
        let is_behind = self.seat.iter().filter(|seat| seat.health.stalled_until.is_none()).any(|seat| {
            let next = seat.map.state.applied.index.next();
            next <= seat.raft.commit_index() && seat.raft.log().get(next).is_some()
        });
        if is_behind || !self.requests.new.is_empty() || self.can_ask_for_reads() {
            return now;
        }
        let raft = self.seat.as_ref().map(|seat| seat.raft.next_wake());
        [raft, self.requests.next_due(), Some(self.upkeep_due)].into_iter().flatten().min().expect("there is one")
    }

    fn note_save(&mut self, seq: Seq) {
        self.saved = seq;
        self.effects.push(Output::Sync { upto: seq });
    }

    /// Writes vote and log. Messages that depend on them wait for the disk.
    fn save(&mut self) -> Result<(), StorageError> {
        let Some(seat) = &mut self.seat else { return Ok(()) };
        if let Some(seq) = seat.save(&mut self.storage)? {
            self.note_save(seq);
        }
        let Some(seat) = &mut self.seat else { return Ok(()) };
        let (group, from, messages) = (seat.group, seat.raft.seat(), seat.raft.take_messages());
        for crate::raft::Outgoing { to, message, after_disk } in messages {
            let Some(node) = self.seat.as_ref().and_then(|seat| seat.node_of(to)) else { continue };
            let message = StrongMessage::Raft { group, from, to, message };
            if after_disk && self.saved > self.durable {
                let output = self.envelope(node, message);
                self.held.push_back((self.saved, output));
            } else {
                self.send(node, message);
            }
        }
        Ok(())
    }

    /// Applies committed entries, and answers their requests.
    fn apply(&mut self) -> Result<(), StorageError> {
        let now = self.effects.now;
        let may_try = |seat: &&mut Seat| seat.health.stalled_until.is_none_or(|until| until <= now);
        let Some(seat) = self.seat.as_mut().filter(may_try) else { return Ok(()) };
        let Seat { raft, map, health, .. } = seat;
        health.stalled_until = None;
        let (from, upto) = (map.state.applied.index.next(), raft.commit_index());
        let committed = raft.log().from(from).take_while(|(index, _)| *index <= upto).take(APPLY_MAX);
        let entries: Vec<_> =
            committed.map(|(index, entry)| (Point { term: entry.term, index }, entry.clone())).collect();
        if entries.is_empty() {
            return Ok(());
        }
        let is_followed = !seat.sending.is_empty() && !self.start.config.has_bug(PlantedBug::SnapshotWithoutNews);
        map.is_only_replica = raft.is_leader() && raft.log().seats().is_single();
        let (results, changes) = match map.apply(&mut self.storage, &entries, is_followed) {
            Ok(applied) => applied,
            Err(error) => return self.stall(error),
        };
        seat.sending.values_mut().for_each(|sending| sending.note(&changes));
        #[cfg(feature = "sim")]
        let last = map.state.applied;
        let (clock_ms, is_named) = (map.state.clock_ms, map.state.seats.node(raft.seat()).is_some());
        let is_dismissed = core::mem::replace(&mut seat.was_named, is_named) && !is_named;
        // A replica that joins later must not apply an entry that has failed here.
        let upto = if results.contains(&Applied::Corrupt) { Index(u64::MAX) } else { seat.compaction_point() };
        seat.shorten_log(&mut self.storage, upto)?;
        for ((point, _), result) in entries.iter().zip(results) {
            if let Some(number) = self.requests.applied(*point) {
                self.answer_applied(number, result, clock_ms);
            }
        }
        #[cfg(feature = "sim")]
        self.applied.extend(entries.into_iter().take_while(|(point, _)| *point <= last));
        self.watch()?;
        if is_dismissed && !self.leads() {
            return self.lose_seat();
        }
        Ok(())
    }

    fn on_request(&mut self, caller: Caller, request: StrongRequest) {
        let refusal = match &request.query {
            _ if self.requests.is_full() => Some(StrongError::Overloaded),
            StrongQuery::Transact { transaction, .. } => transaction.validate().err().map(StrongError::Transaction),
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

    fn reply(&mut self, caller: Caller, mut reply: Box<StrongReply>) {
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

    fn tell(&mut self, event: FromShard) {
        self.effects.push(Output::Control(NodeEvent(event)));
    }

    fn send(&mut self, to: NodeId, message: StrongMessage) {
        let output = self.envelope(to, message);
        self.effects.push(output);
    }

    fn envelope(&mut self, to: NodeId, message: StrongMessage) -> Output {
        let message = Message::Strong(Box::new(message));
        let sent = || EventKind::Sent { to: to.clone(), message: message.kind(), key: key_of(&message) };
        let cause = self.effects.beginning(sent);
        let cluster = self.picture.as_ref().map(|picture| picture.cluster);
        Output::Send { to, envelope: Envelope { cluster, cause, trace: None, message } }
    }

    /// Its store.
    #[must_use]
    pub const fn storage(&self) -> &S {
        &self.storage
    }

    /// Its store, for a shell whose durability is a call on it.
    pub const fn storage_mut(&mut self) -> &mut S {
        &mut self.storage
    }

    /// The store that a crash leaves.
    #[must_use]
    pub fn into_storage(self) -> S {
        self.storage
    }
}
