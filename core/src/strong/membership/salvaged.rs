//! The replica of a store that may have lost votes or log entries in a salvage. It must not vote again, but it may hold
//! the last copy of acknowledged writes. So it is kept until a leader is known to exist, and an operator can recover
//! the group from it.
//!
//! `MemberRow` records that the store is not a member. So a release that does not know salvaged replicas drops them,
//! and never votes.

use serde::{Deserialize, Serialize};

use crate::id::{GroupId, RaftMemberId};
use crate::message::StrongReplicaState;
use crate::planted::Planted;
use crate::raft::{Index, LogId, RaftConfiguration, Term};
use crate::storage::{Batch, Space, Storage, StorageError};
use crate::strong::replica::{LogRows, MEMBER_KEY, MemberRow, Replica, read_generation, read_row};
use crate::strong::state_machine::{Generation, StateMachine, decode, encode, if_readable};

const SALVAGED: &[u8] = b"strong/salvaged";
/// The row of a retired replica, which is a [`SalvagedRow`] too.
pub(super) const RETIRED: &[u8] = b"strong/retired";

/// The operator's message for a node with a salvaged replica.
pub(super) const ADVICE: &str = "a salvage may have lost Raft state of the strong keys on this node, so it does not \
    vote. It rejoins with a snapshot if a majority of the voters is intact. Otherwise run `quorate strong force` with \
    all running nodes: it can use this node's replica. If most nodes are salvaged or lost, `quorate layout force` one \
    of them first";

/// The Raft membership that a salvage ended. The row is invalid once the store has another group or generation.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct SalvagedRow {
    pub(super) group: GroupId,
    pub(super) generation: Generation,
    pub(super) member_id: RaftMemberId,
    /// True if keys may be missing.
    has_gaps: bool,
}

impl SalvagedRow {
    pub(super) const fn of(replica: &Replica) -> Self {
        Self {
            group: replica.group(),
            generation: replica.state_machine().generation,
            member_id: replica.raft.id(),
            has_gaps: false,
        }
    }
}

/// A salvaged replica, which does not vote.
#[derive(Clone, Debug)]
pub(super) struct Salvaged {
    pub(super) row: SalvagedRow,
    /// The entry after which the log must restart, if it does not continue the applied entries.
    pub(super) restart_log: Option<LogId>,
    pub(super) report: StrongReplicaState,
}

/// Adds the changes to a batch that demote a Raft member to a salvaged replica.
pub(crate) fn demote<S: Storage>(storage: &S, has_gaps: bool, batch: &mut Batch) {
    if has_gaps {
        batch.remove(Space::Meta, RETIRED);
    }
    let (Ok(row), Ok(generation)) = (read_row(storage), read_generation(storage)) else { return };
    let earlier = read_salvaged_row(storage, &row).ok().flatten();
    let Some(member_id) = row.member_id.or_else(|| earlier.map(|earlier| earlier.member_id)) else { return };
    let has_gaps = has_gaps || earlier.is_some_and(|earlier| earlier.has_gaps);
    batch.put(Space::Meta, SALVAGED, encode(&SalvagedRow { group: row.group, generation, member_id, has_gaps }));
    batch.put(Space::Meta, MEMBER_KEY, encode(&MemberRow { member_id: None, ..row }));
}

fn read_salvaged_row<S: Storage>(storage: &S, row: &MemberRow) -> Result<Option<SalvagedRow>, StorageError> {
    if row.member_id.is_some() {
        return Ok(None);
    }
    let Some(stored) = storage.get(Space::Meta, SALVAGED)? else { return Ok(None) };
    let salvaged: SalvagedRow = decode(&stored)?;
    Ok(((salvaged.group, salvaged.generation) == (row.group, read_generation(storage)?)).then_some(salvaged))
}

impl Salvaged {
    /// Reads the salvaged replica, if the store has a usable one.
    pub(super) fn read<S: Storage>(storage: &S, row: &MemberRow, bugs: Planted) -> Result<Option<Self>, StorageError> {
        let Some(salvaged) = if_readable(read_salvaged_row(storage, row))?.flatten() else { return Ok(None) };
        Self::of(storage, salvaged, &row.first, bugs)
    }

    /// Reads the replica that `row` describes, if it is usable. `first` is the initial configuration of its group.
    pub(super) fn of<S: Storage>(
        storage: &S,
        row: SalvagedRow,
        first: &RaftConfiguration,
        bugs: Planted,
    ) -> Result<Option<Self>, StorageError> {
        let SalvagedRow { group, generation, member_id, has_gaps } = row;
        let Some(StateMachine { state, .. }) =
            if_readable(StateMachine::read(storage, generation, first.clone(), bugs))?
        else {
            return Ok(None);
        };
        let log = if_readable(LogRows::read(storage, member_id, state.configuration.clone(), state.applied))?
            .map(|(_, log)| log);
        let end = log.filter(|log| log.term(state.applied.index) == Some(state.applied.term)).map(|log| log.last());
        let last = end.unwrap_or(state.applied);
        if last.index == Index(0) || has_gaps && state.applied.index == Index(0) {
            return Ok(None);
        }
        // Any key may be missing from a replica with gaps, so it ranks below all others.
        let last = if has_gaps { LogId { term: Term(0), ..last } } else { last };
        let report = StrongReplicaState { group, last, revision: state.revision, leader: None };
        Ok(Some(Self { row, restart_log: end.is_none().then_some(state.applied), report }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Entry, Log, Payload, Unsaved};
    use crate::storage::MemoryStore;
    use crate::strong::replica::save_row;
    use crate::strong::state_machine::State;

    const MEMBER: RaftMemberId = RaftMemberId(7);

    fn point(term: u64, index: u64) -> LogId {
        LogId { term: Term(term), index: Index(index) }
    }

    /// Creates the store of a member that has applied four entries, and whose log contains only `entries`.
    fn store(entries: &[u64]) -> MemoryStore {
        let (mut storage, mut batch) = (MemoryStore::default(), Batch::default());
        let row = MemberRow { member_id: Some(MEMBER), ..MemberRow::default() };
        save_row(&mut storage, &row, Generation::default()).expect("writes");
        let state = State { applied: point(1, 4), ..State::default() };
        batch.put(Space::Strong, Generation::default().state(), encode(&state));
        let (mut rows, _) =
            LogRows::read(&storage, MEMBER, RaftConfiguration::default(), LogId::default()).expect("reads");
        for index in entries {
            let entry = Entry { term: Term(1), content: Payload::Empty };
            let log = Log::new(point(1, index - 1), RaftConfiguration::default(), [entry].into());
            let unsaved = Unsaved { from: Index(*index), upto: Index(index - 1) };
            rows.save(&storage, &mut batch, &log, unsaved).expect("writes");
        }
        storage.apply(batch).expect("writes");
        storage
    }

    fn read(storage: &MemoryStore) -> Option<Salvaged> {
        Salvaged::read(storage, &read_row(storage).expect("reads"), Planted::default()).expect("reads")
    }

    #[test]
    fn a_salvaged_replica_has_no_vote_and_ends_with_the_last_entry_that_it_can_apply() {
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
            assert_eq!(read_row(&storage).expect("reads").member_id, None);
            let Salvaged { report, restart_log, .. } = read(&storage).expect("a replica");
            assert_eq!(report.last, last, "{entries:?}");
            restart_log.into_iter().for_each(|at| LogRows::restart(&mut storage, MEMBER, at).expect("writes"));
            let Salvaged { report, restart_log, .. } = read(&storage).expect("a replica");
            assert_eq!((report.last, restart_log), (last, None), "{entries:?}");
        }
    }
}
