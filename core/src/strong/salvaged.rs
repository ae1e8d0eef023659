//! The strong keys of a store that may have lost votes or log entries in a salvage. It must not vote again, but it may have
//! the last copy of acknowledged writes. So it keeps them until a leader is known to exist, and an operator can recover the
//! group from them.
//!
//! `SeatRow` says that the store is no member. So a release that does not know such copies drops them, and never votes.

use serde::{Deserialize, Serialize};

use super::Strong;
use super::draft::decode;
use super::log_rows::LogRows;
use super::map::Map;
use super::rows::Generation;
use super::seat::{self, Seat, SeatRow};
use crate::id::{GroupId, SeatId};
use crate::message::StrongCopy;
use crate::planted::Planted;
use crate::raft::{Index, Point, Seats, Term};
use crate::storage::{Batch, Space, Storage, StorageError};

const SALVAGED: &[u8] = b"strong/salvaged";

/// The state of a node with such a copy, for the operator.
pub(super) const ADVICE: &str = "a salvage may have lost Raft state of the strong keys on this node, so it does not vote. It \
    rejoins with a snapshot if a majority of the voters is intact. Otherwise run `quorate strong force` with all nodes that \
    run: it can use this node's copy. If most nodes are salvaged or lost, `quorate layout force` one of them first";

/// The membership that a salvage has ended. The row is void once the store has another group or generation.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct SalvagedRow {
    pub(super) group: GroupId,
    pub(super) generation: Generation,
    seat: SeatId,
    /// True if keys may be missing.
    has_gaps: bool,
}

impl SalvagedRow {
    pub(super) const fn of(seat: &Seat) -> Self {
        Self { group: seat.group, generation: seat.map.generation, seat: seat.raft.seat(), has_gaps: false }
    }
}

/// A copy without a vote.
#[derive(Clone, Debug)]
pub(super) struct Salvaged {
    pub(super) row: SalvagedRow,
    /// The entry after which the log must restart, if it does not continue the applied entries.
    restart_log: Option<Point>,
    pub(super) copy: StrongCopy,
}

/// Adds the changes to a batch that turn a Raft member into a copy without a vote.
pub(crate) fn demote<S: Storage>(storage: &S, has_gaps: bool, batch: &mut Batch) {
    if has_gaps {
        batch.remove(Space::Meta, super::retired::RETIRED);
    }
    let (Ok(row), Ok(generation)) = (seat::read_row(storage), seat::read_copy(storage)) else { return };
    let earlier = read_row(storage, &row).ok().flatten();
    let Some(seat) = row.seat.or_else(|| earlier.map(|earlier| earlier.seat)) else { return };
    let has_gaps = has_gaps || earlier.is_some_and(|earlier| earlier.has_gaps);
    batch.put(Space::Meta, SALVAGED, seat::encode(&SalvagedRow { group: row.group, generation, seat, has_gaps }));
    batch.put(Space::Meta, seat::SEAT, seat::encode(&SeatRow { seat: None, ..row }));
}

fn read_row<S: Storage>(storage: &S, row: &SeatRow) -> Result<Option<SalvagedRow>, StorageError> {
    if row.seat.is_some() {
        return Ok(None);
    }
    let Some(stored) = storage.get(Space::Meta, SALVAGED)? else { return Ok(None) };
    let salvaged: SalvagedRow = decode(&stored)?;
    Ok(((salvaged.group, salvaged.generation) == (row.group, seat::read_copy(storage)?)).then_some(salvaged))
}

/// Turns corruption into an absence, for rows that the caller can do without.
pub(super) fn if_readable<T>(read: Result<T, StorageError>) -> Result<Option<T>, StorageError> {
    match read {
        Err(StorageError::Corrupt(_)) => Ok(None),
        read => read.map(Some),
    }
}

impl Salvaged {
    /// Reads the copy, if the store has a usable one.
    pub(super) fn read<S: Storage>(storage: &S, row: &SeatRow, bugs: Planted) -> Result<Option<Self>, StorageError> {
        let Some(salvaged) = if_readable(read_row(storage, row))?.flatten() else { return Ok(None) };
        Self::of(storage, salvaged, &row.first, bugs)
    }

    /// Reads the copy that a row describes, if it is usable. `first` are the first members of its group.
    pub(super) fn of<S: Storage>(
        storage: &S,
        row: SalvagedRow,
        first: &Seats,
        bugs: Planted,
    ) -> Result<Option<Self>, StorageError> {
        let SalvagedRow { group, generation, seat, has_gaps } = row;
        let Some(Map { state, .. }) = if_readable(Map::read(storage, generation, first.clone(), bugs))? else {
            return Ok(None);
        };
        let log = if_readable(LogRows::read(storage, seat, state.seats.clone(), state.applied))?.map(|(_, log)| log);
        let end = log.filter(|log| log.term(state.applied.index) == Some(state.applied.term)).map(|log| log.last());
        let last = end.unwrap_or(state.applied);
        if last.index == Index(0) || has_gaps && state.applied.index == Index(0) {
            return Ok(None);
        }
        // Any key may be missing from a copy with gaps, so it ranks below all others.
        let last = if has_gaps { Point { term: Term(0), ..last } } else { last };
        let copy = StrongCopy { group, last, revision: state.revision, leader: None };
        Ok(Some(Self { row, restart_log: end.is_none().then_some(state.applied), copy }))
    }
}

impl<S: Storage> Strong<S> {
    /// Makes the copy the only voter of the group that an operator has created from it.
    pub(super) fn inherit_salvaged(&mut self, group: GroupId) -> Result<(), StorageError> {
        let Some(Salvaged { row: SalvagedRow { seat, .. }, restart_log, .. }) = self.salvaged.take() else {
            return Ok(());
        };
        if let Some(applied) = restart_log {
            LogRows::restart(&mut self.storage, seat, applied)?;
        }
        let (now, rng, bugs) = (self.effects.now, self.rng.fork(), self.start.config.planted_bug());
        self.seat = Some(Seat::read(now, &self.storage, &self.row, seat, rng, bugs)?);
        (self.row.seat, self.unreadable) = (Some(seat), None);
        self.tell(crate::node::FromShard::Seated { is_seated: true });
        self.inherit(group)
    }

    /// Drops the copy if a leader, which has named itself, has all that is committed in it. What others say of a leader
    /// proves nothing: they remember one that is dead.
    pub(super) fn drop_salvaged(&mut self, group: GroupId, term: Term) -> Result<(), StorageError> {
        self.note_successor(group)?;
        let is_superseded = |Salvaged { copy, .. }: &Salvaged| copy.group != group || term >= copy.last.term;
        if self.salvaged.as_ref().is_some_and(is_superseded) { self.lose_seat() } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::map::State;
    use super::*;
    use crate::raft::{Entry, Log, Payload, Unsaved};
    use crate::storage::MemoryStore;

    const SEAT: SeatId = SeatId(7);

    fn point(term: u64, index: u64) -> Point {
        Point { term: Term(term), index: Index(index) }
    }

    /// A member that has applied four entries, and whose log has only these.
    fn store(entries: &[u64]) -> MemoryStore {
        let (mut storage, mut batch) = (MemoryStore::default(), Batch::default());
        let row = SeatRow { seat: Some(SEAT), ..SeatRow::default() };
        seat::save_row(&mut storage, &row, Generation::default()).expect("writes");
        let state = State { applied: point(1, 4), ..State::default() };
        batch.put(Space::Strong, Generation::default().state(), seat::encode(&state));
        let (mut rows, _) = LogRows::read(&storage, SEAT, Seats::default(), Point::default()).expect("reads");
        for index in entries {
            let entry = Entry { term: Term(1), content: Payload::Empty };
            let log = Log::new(point(1, index - 1), Seats::default(), [entry].into());
            let unsaved = Unsaved { from: Index(*index), upto: Index(index - 1) };
            rows.save(&storage, &mut batch, &log, unsaved).expect("writes");
        }
        storage.apply(batch).expect("writes");
        storage
    }

    fn read(storage: &MemoryStore) -> Option<Salvaged> {
        Salvaged::read(storage, &seat::read_row(storage).expect("reads"), Planted::default()).expect("reads")
    }

    #[test]
    fn a_copy_has_no_vote_and_ends_with_the_last_entry_that_it_can_apply() {
        for (entries, has_gaps, last) in [
            (&[1, 2, 3, 4, 5, 6][..], false, point(1, 6)),
            (&[1, 3, 4, 5, 6], false, point(1, 6)),
            (&[1, 2, 3, 4, 6, 7], false, point(1, 4)),
            (&[1, 2], false, point(1, 4)),
            (&[], false, point(1, 4)),
            (&[1, 2, 3, 4, 5, 6], true, point(0, 6)),
        ] {
            let mut storage = store(entries);
            // A second salvage changes nothing.
            for has_gaps in [has_gaps, false] {
                let mut batch = Batch::default();
                demote(&storage, has_gaps, &mut batch);
                storage.apply(batch).expect("writes");
            }
            assert_eq!(seat::read_row(&storage).expect("reads").seat, None);
            let Salvaged { copy, restart_log, .. } = read(&storage).expect("a copy");
            assert_eq!(copy.last, last, "{entries:?}");
            restart_log.into_iter().for_each(|at| LogRows::restart(&mut storage, SEAT, at).expect("writes"));
            let Salvaged { copy, restart_log, .. } = read(&storage).expect("a copy");
            assert_eq!((copy.last, restart_log), (last, None), "{entries:?}");
        }
    }
}
