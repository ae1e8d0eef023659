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
//! room  cleaning            full disks and admission control; the removal of unused replicas
//! repair                    finds corrupt rows, and replaces them from an intact replica
//! salvaged                  the copy of a store that has lost its vote to corruption
//! closed  again             why clients wait for the founding; an operator founds the group again from what is left
//! ```

mod again;
mod applying;
mod changes;
mod cleaning;
mod clock;
mod closed;
mod draft;
mod driver;
mod expiry;
mod forwarded;
mod history;
mod idempotency;
mod interface;
mod leading;
mod log_rows;
mod maintenance;
mod map;
mod membership;
mod messages;
#[cfg(any(test, feature = "sim"))]
pub(crate) mod model;
mod names;
mod proposals;
mod reading;
mod reads;
mod repair;
mod replies;
mod requests;
mod retired;
mod room;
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
mod transact;
mod transfer;
mod voters;
mod watches;
#[cfg(feature = "sim")]
mod witness;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::sync::Arc;
#[cfg(feature = "sim")]
use alloc::vec::Vec;
use core::time::Duration;

use self::again::Founding;
use self::cleaning::Cleaning;
pub use self::interface::{Input, Output, Start};
use self::maintenance::Maintenance;
use self::names::Names;
use self::reads::Reads;
use self::requests::{Caller, Requests};
use self::retired::Retired;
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
use crate::id::{ActorId, GroupId, NodeId};
use crate::message::{Envelope, Message, StrongMessage};
use crate::node::{FromShard, NodeEvent, Picture, StartError};
use crate::raft::Term;
use crate::rng::Rng;
use crate::storage::{Seq, Storage, StorageError};
use crate::time::{Time, WallTime};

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
    retired: Option<Retired>,
    has_reported_data: bool,
    leader: Leader,
    requests: Requests,
    reads: Reads,
    seating: Seating,
    maintenance: Maintenance,
    wall: WallTime,
    founding: Option<Founding>,
    /// Outputs that wait for the disk, with their batch.
    held: VecDeque<(Seq, Output)>,
    durable: Seq,
    /// The last batch that messages may depend on.
    saved: Seq,
    upkeep_due: Time,
    /// True if rows of former seats or copies may be left that `cleaning` does not know of.
    is_unclean: bool,
    cleaning: Cleaning,
    is_stopping: bool,
    /// The group that this node has said it leads, and whether that was open then.
    told_leading: Option<(GroupId, bool)>,
    /// The entries that the last step applied.
    #[cfg(feature = "sim")]
    applied: Vec<(crate::raft::Point, crate::raft::Entry)>,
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
        let retired = Retired::read(&storage, bugs)?;
        let names = Names::new(rng.u128());
        let reads = Reads::new(rng.u64() >> 1, bugs);
        Ok(Self {
            // Shards have the numbers below.
            effects: Effects::new(start.node.clone(), start.boot, u64::MAX, start.config.trace),
            actor: start.actor,
            requests: Requests::new(rng.u64() >> 1, names, start.config.request_timeout, bugs),
            start,
            storage,
            rng,
            picture: None,
            row,
            seat,
            unreadable,
            salvaged,
            retired,
            has_reported_data: false,
            leader: Leader::default(),
            reads,
            seating: Seating::default(),
            maintenance: Maintenance::default(),
            wall: WallTime::default(),
            founding: None,
            held: VecDeque::new(),
            durable: Seq::default(),
            saved: Seq::default(),
            upkeep_due: now,
            is_unclean: true,
            cleaning: Cleaning::default(),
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

    /// Sets the wall clock, which decides where the revision jumps to after a restore or a force. TTLs do not depend on it.
    pub const fn set_wall_time(&mut self, wall: WallTime) {
        self.wall = wall;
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

    fn on_time(&mut self) -> Result<(), StorageError> {
        if self.picture.is_none() {
            return Ok(());
        }
        let now = self.effects.now;
        self.seat.iter_mut().for_each(|seat| seat.raft.on_time(now));
        self.manage_space();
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
            return Err(StorageError::Corrupt(driver::TORN.into()));
        }
        self.save()?;
        if self.picture.is_some() {
            self.report_data();
        }
        self.guard_last_bytes();
        self.apply()?;
        self.note_own_leadership();
        self.continue_maintenance()?;
        // Applying may have led to further entries.
        self.save()?;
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
