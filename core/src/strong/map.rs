//! The strong keys as a state machine: a command, applied to equal rows, leaves equal rows at every voter. So it reads no
//! clock and no setting of its node; both come with the command.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::draft::{Change, Draft, decode, decode_with};
use super::expiry::position_after;
use super::idempotency::Named;
use super::rows::{Generation, Table, is_in, read_past, within_table};
use super::tidying::KnownNames;
use crate::level::Level;
use crate::limits;
use crate::planted::Planted;
use crate::raft::{Entry, Payload, Point, Seats};
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::{Outcome, Revision, StrongKey, Transaction, TransactionError, TransactionName};

/// The rows after which one step applies no further entry.
const STEP_ROWS: usize = 256;

/// The content of an entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Command {
    /// The level whose rules it is carried out by. Rules of a level never change.
    pub(super) level: Level,
    /// The group's clock in milliseconds. Leaders advance it, and it never goes back.
    pub(super) clock_ms: u64,
    pub(super) action: Action,
}

/// The action of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Action {
    /// A transaction of a client.
    Transact { name: Option<TransactionName>, transaction: Transaction },
    /// Records the clock, expires due keys, and compacts the history before a revision.
    Pass { floor: Revision },
    /// A transaction with the fingerprint of the client's request, and the keys that the leader found corrupt.
    Request { name: TransactionName, fingerprint: u64, transaction: Transaction, corrupt: Vec<StrongKey> },
    /// As `Pass`, but only keys before a position in the table `ends` expire.
    Maintain { floor: Revision, expire_before: Bytes },
    /// The revision jumps ahead, after a restore or a force.
    Advance { to: Revision },
}

impl Action {
    pub(super) const fn transaction(&self) -> Option<&Transaction> {
        match self {
            Self::Transact { transaction, .. } | Self::Request { transaction, .. } => Some(transaction),
            Self::Pass { .. } | Self::Maintain { .. } | Self::Advance { .. } => None,
        }
    }
}

impl Command {
    /// About the number of rows that it reads.
    fn rows(&self) -> usize {
        self.action.transaction().map_or(STEP_ROWS, |transaction| 1 + transaction.keys())
    }
}

/// The state of all strong keys, apart from their rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The last entry of the log that was applied.
    pub(super) applied: Point,
    /// The seats as of that entry.
    pub(super) seats: Seats,
    pub(super) revision: Revision,
    pub(super) clock_ms: u64,
    /// The first revision that can still be read.
    pub(super) floor: Revision,
    /// The first revision whose rows of the history are still there.
    pub(super) dropped: Revision,
    /// The revision at which old rows were removed last.
    pub(super) tidied: Revision,
    /// The id behind which the search for old names goes on.
    pub(super) names_after: u128,
}

/// The suffix of [`State`]. Before `Level::STRONG_BOUNDS` it is not stored, and no result depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The time at which the last revision was made.
    pub(super) revision_ms: u64,
    /// The time at which the revision of the floor was made.
    pub(super) floor_ms: u64,
    /// The time of the last command that expired keys, or looked for some.
    pub(super) maintained_ms: u64,
    /// The table `ends` has no row before this position.
    pub(super) expiry_cursor: Bytes,
    /// The latest deadline that was set.
    pub(super) last_deadline_ms: Option<u64>,
    /// No name was used after this time.
    pub(super) last_name_ms: u64,
    /// The bytes that were ever added to the history.
    pub(super) history_bytes: u64,
    /// The bytes of values in the table `results`.
    pub(super) results_bytes: u64,
    /// The commands and changed keys since old rows were last removed.
    pub(super) untidied: u64,
}

/// The changes of one revision. Its suffix is `Progress::history_bytes` after it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ChangesRow {
    pub(super) clock_ms: u64,
    pub(super) keys: Vec<StrongKey>,
}

/// The result of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Applied {
    /// The entry answers no client.
    Nothing,
    /// The outcome of a transaction.
    Outcome(Result<Outcome, TransactionError>),
    /// A later transaction of the same name was carried out already. Its client waits for this one no more.
    Superseded,
    /// A retry of a transaction whose results were too many to record.
    Forgotten,
    /// The entry needs a corrupt row of the only replica, and has changed no key.
    Corrupt,
}

/// The strong keys at one voter.
#[derive(Clone, Debug)]
pub(super) struct Map {
    pub(super) generation: Generation,
    pub(super) state: State,
    /// True from the first command of `Level::STRONG_BOUNDS` on. Its rules then hold for all commands.
    pub(super) is_bounded: bool,
    pub(super) progress: Progress,
    pub(super) names: KnownNames,
    /// True if no other replica applies the log. Only then may an entry fail because of a corrupt row.
    pub(super) is_only_replica: bool,
    pub(super) bugs: Planted,
}

impl Map {
    /// Reads the state of a copy. An empty one has none, and begins with the first seats of the group.
    pub(super) fn read<S: Storage>(
        storage: &S,
        generation: Generation,
        first: Seats,
        bugs: Planted,
    ) -> Result<Self, StorageError> {
        let row = storage.get(Space::Strong, &generation.state())?;
        let (state, progress): (State, Option<Progress>) = match row {
            Some(row) => decode_with(&row)?,
            None => (State { seats: first, ..State::default() }, None),
        };
        let is_bounded = progress.is_some();
        let progress = progress.unwrap_or_else(|| Progress { last_name_ms: state.clock_ms, ..Progress::default() });
        Ok(Self { generation, state, is_bounded, progress, names: KnownNames::default(), is_only_replica: false, bugs })
    }

    /// Goes back to the state that was written last, after [`Self::apply`] has failed.
    pub(super) fn reload<S: Storage>(&mut self, storage: &S) -> Result<(), StorageError> {
        *self = Self::read(storage, self.generation, self.state.seats.clone(), self.bugs)?;
        Ok(())
    }

    /// True if a row that a scan has returned is corrupt, and may still be read.
    pub(super) fn is_corrupt(&self, row: &Bytes, content: &[u8]) -> bool {
        if !content.is_empty() || is_in(Table::Ends, row) {
            return false;
        }
        if is_in(Table::Past, row) {
            return read_past(row).is_some_and(|(_, until)| until > self.state.floor);
        }
        !is_in(Table::Changes, row) || Revision(number(&within_table(row))) > self.state.floor
    }

    /// Turns corruption into a result, if no other replica could reach another one.
    pub(super) fn tolerate<T>(&self, result: Result<T, StorageError>, instead: T) -> Result<T, StorageError> {
        match result {
            Err(StorageError::Corrupt(_)) if self.is_only_replica => Ok(instead),
            result => result,
        }
    }

    /// Applies entries of the log, in their order, as many as one step may. Returns their results, and the rows that have
    /// changed if a snapshot is under way that needs them.
    ///
    /// # Errors
    /// [`StorageError`]: a beginning of the entries was applied then.
    pub(super) fn apply<S: Storage>(
        &mut self,
        storage: &mut S,
        entries: &[(Point, Entry)],
        is_followed: bool,
    ) -> Result<(Vec<Applied>, Vec<Change>), StorageError> {
        let room_bytes = entries.iter().map(|(_, entry)| room_bytes(entry)).sum::<usize>();
        let mut draft = Draft::new(storage, room_bytes.min(limits::STRONG_STEP_BYTES), is_followed);
        let mut results = Vec::with_capacity(entries.len());
        let mut rows = 0;
        for (point, entry) in entries {
            if rows >= STEP_ROWS || draft.bytes() >= limits::STRONG_STEP_BYTES {
                break;
            }
            let result = match &entry.content {
                Payload::Empty => Applied::Nothing,
                Payload::Seats(seats) => {
                    self.state.seats = seats.clone();
                    Applied::Nothing
                }
                Payload::Command(command) => {
                    draft.charge(command.len());
                    let command: Command = decode(command)?;
                    rows += command.rows();
                    let result = self.execute(&mut draft, &command);
                    self.tolerate(result, Applied::Corrupt)?
                }
            };
            self.state.applied = *point;
            results.push(result);
        }
        self.save_state(&mut draft)?;
        Ok((results, draft.end()))
    }

    fn save_state<S: Storage>(&self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        draft.put_with(&self.generation.state(), &self.state, self.is_bounded.then_some(&self.progress));
        draft.write()
    }

    fn execute<S: Storage>(&mut self, draft: &mut Draft<'_, S>, command: &Command) -> Result<Applied, StorageError> {
        let floor = match command.action {
            Action::Pass { floor } | Action::Maintain { floor, .. } => Some(floor),
            Action::Transact { .. } | Action::Request { .. } | Action::Advance { .. } => None,
        };
        let raises = !self.is_bounded && command.level >= Level::STRONG_BOUNDS;
        let tidies = floor.is_some() || !raises && self.is_tidying_due();
        if tidies && !draft.is_empty() {
            // Scans see written rows only. The state says that the entries so far were applied.
            self.save_state(draft)?;
        }
        self.state.clock_ms = command.clock_ms;
        if raises {
            // Until now each replica has counted from its own start.
            self.progress = Progress { last_name_ms: command.clock_ms, ..Progress::default() };
            self.is_bounded = true;
        }
        if tidies {
            if let Some(floor) = floor.map(|floor| floor.min(self.state.revision)).filter(|new| *new > self.state.floor)
            {
                self.progress.floor_ms = self.time_of(draft.storage, floor).unwrap_or_default();
                self.state.floor = floor;
            }
            let tidied = self.tidy(draft);
            self.tolerate(tidied, ())?;
        }
        self.progress.untidied += 1;
        match &command.action {
            Action::Transact { name: None, transaction } => {
                self.transact(draft, transaction, &[]).map(Applied::Outcome)
            }
            Action::Transact { name: Some(name), transaction } => {
                self.transact_once(draft, Named { name: *name, fingerprint: None, transaction, corrupt: &[] })
            }
            Action::Request { name, fingerprint, transaction, corrupt } => {
                self.transact_once(draft, Named { name: *name, fingerprint: Some(*fingerprint), transaction, corrupt })
            }
            Action::Pass { .. } => self.maintain(draft, position_after(command.clock_ms)),
            Action::Maintain { expire_before, .. } => self.maintain(draft, expire_before.clone()),
            Action::Advance { to } => Ok(self.advance(*to)),
        }
    }

    fn maintain<S: Storage>(&mut self, draft: &mut Draft<'_, S>, before: Bytes) -> Result<Applied, StorageError> {
        self.progress.maintained_ms = self.state.clock_ms;
        self.expire(draft, before).map(|()| Applied::Nothing)
    }

    /// Skips revisions, and compacts the history before them: no client may continue from a revision of the old one.
    fn advance(&mut self, to: Revision) -> Applied {
        if to > self.state.revision {
            (self.state.revision, self.state.floor) = (to, to);
            (self.progress.revision_ms, self.progress.floor_ms) = (self.state.clock_ms, self.state.clock_ms);
        }
        Applied::Outcome(Ok(Outcome { succeeded: true, revision: self.state.revision, results: Vec::new() }))
    }
}

/// About the bytes of the rows that an entry writes: a value stands in the row of its key, and later in the history.
fn room_bytes(entry: &Entry) -> usize {
    const AROUND_VALUES: usize = 320;
    match &entry.content {
        Payload::Command(command) => 2 * command.len() + AROUND_VALUES,
        Payload::Empty | Payload::Seats(_) => AROUND_VALUES,
    }
}

/// The number at the beginning of a key.
pub(super) fn number(key: &Bytes) -> u64 {
    key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// As many rows, whatever their size.
pub(super) const fn rows(rows: u32) -> PageLimit {
    PageLimit { rows, bytes: u32::MAX }
}
