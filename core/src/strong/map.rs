//! The strong keys as a state machine: a command, applied to equal rows, leaves equal rows at every voter. So it reads no
//! clock and no setting of its node; both come with the command.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::draft::{Before, Change, Draft, decode};
use super::rows::{Generation, Table, is_in, read_past, within_table};
use super::tidying::KnownNames;
use crate::level::Level;
use crate::limits;
use crate::planted::{Planted, PlantedBug};
use crate::raft::{Entry, Payload, Point, Seats};
use crate::sorted::SortedMap;
use crate::storage::{PageLimit, Space, Storage, StorageError};
use crate::transaction::{
    Condition, Deed, Done, Outcome, Revision, Stored, StrongKey, Test, Transaction, TransactionError, TransactionName,
};
use crate::value::Value;

/// The time for which a name is remembered after its last transaction, in milliseconds of the group's clock.
pub(super) const NAMES_MS: u64 = 600_000;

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
    /// Time passes: keys come to their end, and the history before a revision is dropped.
    Pass { floor: Revision },
}

impl Command {
    /// About the number of rows that it reads.
    fn rows(&self) -> usize {
        match &self.action {
            Action::Transact { transaction, .. } => 1 + transaction.keys(),
            Action::Pass { .. } => STEP_ROWS,
        }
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

/// The last transaction of a name.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NameRow {
    number: u64,
    pub(super) clock_ms: u64,
    outcome: Result<Outcome, TransactionError>,
}

/// The changes of one revision.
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
    /// The entry needs a corrupt row of the only replica, and has changed no key.
    Corrupt,
}

/// The strong keys at one voter.
#[derive(Clone, Debug)]
pub(super) struct Map {
    pub(super) generation: Generation,
    pub(super) state: State,
    pub(super) names: KnownNames,
    /// True if no other replica applies the log. Only then may an entry fail because of a corrupt row.
    pub(super) is_only_replica: bool,
    bugs: Planted,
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
        let state = match row {
            Some(row) => decode(&row)?,
            None => State { seats: first, ..State::default() },
        };
        Ok(Self { generation, state, names: KnownNames::default(), is_only_replica: false, bugs })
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
        let mut draft = Draft::new(storage, entries.iter().map(|(_, entry)| room_bytes(entry)).sum(), is_followed);
        let mut results = Vec::with_capacity(entries.len());
        let mut rows = 0;
        for (point, entry) in entries {
            if rows >= STEP_ROWS {
                break;
            }
            let result = match &entry.content {
                Payload::Empty => Applied::Nothing,
                Payload::Seats(seats) => {
                    self.state.seats = seats.clone();
                    Applied::Nothing
                }
                Payload::Command(command) => {
                    let command: Command = decode(command)?;
                    rows += command.rows();
                    let result = self.carry_out(&mut draft, &command);
                    self.tolerate(result, Applied::Corrupt)?
                }
            };
            self.state.applied = *point;
            results.push(result);
        }
        draft.put(&self.generation.state(), &self.state);
        draft.write()?;
        Ok((results, draft.end()))
    }

    fn carry_out<S: Storage>(&mut self, draft: &mut Draft<'_, S>, command: &Command) -> Result<Applied, StorageError> {
        let passes = matches!(command.action, Action::Pass { .. });
        if passes || self.state.revision.0 >= self.state.tidied.0 + limits::STRONG_TIDY_INTERVAL {
            if !draft.is_empty() {
                // Scans see written rows only. The state says that the entries so far were applied.
                draft.put(&self.generation.state(), &self.state);
                draft.write()?;
            }
            self.state.clock_ms = command.clock_ms;
            if let Action::Pass { floor } = command.action {
                self.state.floor = self.state.floor.max(floor.min(self.state.revision));
            }
            let tidied = self.tidy(draft);
            self.tolerate(tidied, ())?;
        }
        self.state.clock_ms = command.clock_ms;
        match &command.action {
            Action::Transact { name, transaction } => self.transact_once(draft, *name, transaction),
            Action::Pass { .. } => {
                self.end_keys(draft)?;
                Ok(Applied::Nothing)
            }
        }
    }

    fn transact_once<S: Storage>(
        &mut self,
        draft: &mut Draft<'_, S>,
        name: Option<TransactionName>,
        transaction: &Transaction,
    ) -> Result<Applied, StorageError> {
        let key = name.map(|name| self.generation.name(name.id.0));
        let last = key.as_ref().map_or(Ok(None), |key| draft.get::<NameRow>(key));
        if let (Err(StorageError::Corrupt(_)), Some(key), true) = (&last, &key, self.is_only_replica) {
            // This transaction may be a retry, so it fails. Later ones of the same name must not.
            draft.remove(key);
        }
        if let (Some(name), Some(row)) = (name, last?)
            && row.number >= name.number
            && !self.bugs.has(PlantedBug::RetryTwice)
        {
            let is_same = row.number == name.number;
            return Ok(if is_same { Applied::Outcome(row.outcome) } else { Applied::Superseded });
        }
        let outcome = self.transact(draft, transaction)?;
        // One that was refused is remembered, too: a copy of it must not succeed after its client was told.
        if let (Some(name), Some(key)) = (name, key)
            && !transaction.is_read()
        {
            let row = NameRow { number: name.number, clock_ms: self.state.clock_ms, outcome: outcome.clone() };
            draft.put(&key, &row);
            self.names.note(name.id, self.state.clock_ms);
        }
        Ok(Applied::Outcome(outcome))
    }

    fn transact<S: Storage>(
        &mut self,
        draft: &mut Draft<'_, S>,
        transaction: &Transaction,
    ) -> Result<Result<Outcome, TransactionError>, StorageError> {
        let mut succeeded = true;
        for Condition { key, test } in &transaction.conditions {
            let found: Option<Stored> = draft.get(&self.generation.now(key))?;
            succeeded &= match test {
                Test::Revision(revision) => found.is_some_and(|stored| stored.revision == *revision),
                Test::Value(value) => found.is_some_and(|stored| stored.value == *value),
                Test::Exists(exists) => found.is_some() == *exists,
            };
        }
        let deeds = if succeeded { &transaction.then } else { &transaction.otherwise };
        let mut work = Work { map: self, touched: SortedMap::new(), has_changed: false };
        let mut results = Vec::with_capacity(deeds.len());
        for deed in deeds {
            match work.carry_out(draft, deed)? {
                Ok(done) => results.push(done),
                Err(error) => return Ok(Err(error)),
            }
        }
        let Work { touched, has_changed, .. } = work;
        self.write(draft, touched, has_changed);
        Ok(Ok(Outcome { succeeded, revision: self.state.revision, results }))
    }

    /// Writes the keys that a transaction has touched, as one revision if it has changed any.
    fn write<S: Storage>(
        &mut self,
        draft: &mut Draft<'_, S>,
        touched: SortedMap<StrongKey, Touched>,
        has_changed: bool,
    ) {
        if has_changed {
            self.state.revision = self.state.revision.next();
        }
        let (generation, revision) = (self.generation, self.state.revision);
        let mut keys = Vec::new();
        for (key, Touched { before, after, has_changed }) in touched {
            let before = match before {
                Before::Known(before) => before,
                // The row of its expiry time stays, because that time is unknown. `end_keys` removes it.
                Before::Corrupt => {
                    draft.remove(&generation.now(&key));
                    draft.put_lost(&generation.past(&key, revision));
                    None
                }
            };
            let deadline = |stored: &Option<Stored>| stored.as_ref().and_then(|stored| stored.deadline_ms);
            let (was_due, is_due) = (deadline(&before), deadline(&after));
            if was_due != is_due {
                was_due.into_iter().for_each(|at| draft.remove(&generation.ends(at, &key)));
                is_due.into_iter().for_each(|at| draft.put(&generation.ends(at, &key), &()));
            }
            match &after {
                Some(stored) => draft.put(&generation.now(&key), stored),
                None if before.is_some() => draft.remove(&generation.now(&key)),
                None => {}
            }
            if has_changed {
                before.into_iter().for_each(|stored| draft.put(&generation.past(&key, revision), &stored));
                keys.push(key);
            }
        }
        if has_changed {
            draft.put(&generation.changes(revision), &ChangesRow { clock_ms: self.state.clock_ms, keys });
        }
    }

    /// Removes keys whose deadline has come, in one revision. More of them wait for the next command.
    fn end_keys<S: Storage>(&mut self, draft: &mut Draft<'_, S>) -> Result<(), StorageError> {
        let (mut from, to) = (self.generation.row(Table::Ends, &[]), self.generation.ends_after(self.state.clock_ms));
        let (mut touched, mut left) = (SortedMap::new(), limits::STRONG_ENDED_MAX);
        let mut due_rows = Vec::new();
        while left > 0 {
            let due = draft.storage.scan(Space::Strong, &from, Some(&to), rows(left))?;
            for (row, _) in due.rows {
                if let Some((key, before)) = self.expiring(draft, &row)?.filter(|(key, _)| !touched.contains_key(key)) {
                    touched.insert(key, Touched { before, after: None, has_changed: true });
                    left -= 1;
                }
                from = [&row[..], &[0]].concat();
                due_rows.push(row);
            }
            if !due.more {
                break;
            }
        }
        due_rows.iter().for_each(|row| draft.remove(row));
        let has_changed = !touched.is_empty();
        self.write(draft, touched, has_changed);
        Ok(())
    }

    /// The key that a row of the table `ends` lets expire; `None` if the row is left from a corrupt version of the key.
    fn expiring<S: Storage>(
        &self,
        draft: &Draft<'_, S>,
        row: &Bytes,
    ) -> Result<Option<(StrongKey, Before)>, StorageError> {
        let (deadline_ms, key) = (number(&within_table(row)), within_table(row).slice(8..));
        let key = StrongKey::new(key).map_err(|error| StorageError::Corrupt(alloc::format!("{error}")))?;
        let before = draft.get_to_delete(&self.generation.now(&key))?;
        let is_due = match &before {
            Before::Known(stored) => stored.as_ref().is_some_and(|stored| stored.deadline_ms == Some(deadline_ms)),
            Before::Corrupt => true,
        };
        Ok(is_due.then_some((key, before)))
    }
}

/// A key within a transaction.
struct Touched {
    before: Before,
    after: Option<Stored>,
    has_changed: bool,
}

/// The work on one transaction, before anything of it is written.
struct Work<'a> {
    map: &'a Map,
    touched: SortedMap<StrongKey, Touched>,
    has_changed: bool,
}

impl Work<'_> {
    fn carry_out<S: Storage>(
        &mut self,
        draft: &Draft<'_, S>,
        deed: &Deed,
    ) -> Result<Result<Done, TransactionError>, StorageError> {
        let key = deed.key();
        let known = match self.touched.get(key) {
            Some(touched) => touched.after.clone(),
            None if matches!(deed, Deed::Delete(_)) => match draft.get_to_delete(&self.map.generation.now(key))? {
                Before::Known(known) => known,
                before @ Before::Corrupt => {
                    self.touched.insert(key.clone(), Touched { before, after: None, has_changed: true });
                    self.has_changed = true;
                    return Ok(Ok(Done::Deleted(true)));
                }
            },
            None => draft.get(&self.map.generation.now(key))?,
        };
        let end = |ttl_ms: &Option<u64>| ttl_ms.map(|ttl| self.map.state.clock_ms.saturating_add(ttl));
        let done = match deed {
            Deed::Get(_) => Done::Found(known),
            Deed::Put { value, ttl_ms, .. } => {
                let created = self.set(key, &known, value.clone(), end(ttl_ms));
                Done::Put(created)
            }
            Deed::Add { amount, .. } => {
                let number = known.as_ref().map_or(Some(0), |stored| number_of(&stored.value));
                let Some(sum) = number.and_then(|number| number.checked_add(*amount)) else {
                    return Ok(Err(TransactionError::NoNumber(key.clone())));
                };
                let deadline = known.as_ref().and_then(|stored| stored.deadline_ms);
                self.set(key, &known, Value::json(alloc::format!("{sum}")), deadline);
                Done::Sum(sum)
            }
            Deed::Delete(_) => {
                let existed = known.is_some();
                if existed {
                    self.touch(key, known, None, true);
                }
                Done::Deleted(existed)
            }
            Deed::Renew { ttl_ms, .. } => {
                let renewed = known.clone().map(|stored| Stored { deadline_ms: end(ttl_ms), ..stored });
                let exists = renewed.is_some();
                if exists {
                    self.touch(key, known, renewed, false);
                }
                Done::Renewed(exists)
            }
        };
        Ok(Ok(done))
    }

    fn set(&mut self, key: &StrongKey, known: &Option<Stored>, value: Value, deadline_ms: Option<u64>) -> Revision {
        let revision = self.map.state.revision.next();
        let created = known.as_ref().map_or(revision, |stored| stored.created);
        self.touch(key, known.clone(), Some(Stored { revision, created, deadline_ms, value }), true);
        created
    }

    fn touch(&mut self, key: &StrongKey, known: Option<Stored>, after: Option<Stored>, changes: bool) {
        self.has_changed |= changes;
        let touched = self.touched.entry(key.clone()).or_insert_with(|| Touched {
            before: Before::Known(known),
            after: None,
            has_changed: false,
        });
        touched.after = after;
        touched.has_changed |= changes;
    }
}

/// The whole number that a value is, as JSON or as text.
fn number_of(value: &Value) -> Option<i64> {
    core::str::from_utf8(&value.bytes).ok()?.trim().parse().ok()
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
