//! The durability barrier: answers and marks that depend on a batch wait here until the batch is durable. It only
//! returns them then, and never carries them out.

use alloc::collections::{BTreeMap, VecDeque};
use core::ops::Bound;

use xxhash_rust::xxh64::xxh64;

use super::marks::Whole;
use crate::event::EventId;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::message::{Answer, Refusal, ShardMessage};
use crate::storage::Seq;

/// An action that waits until a batch is durable.
#[derive(Clone, Debug)]
pub(in crate::shard) enum Then {
    /// Send this message.
    Send { to: NodeId, slice: Slice, message: ShardMessage },
    /// Count this node's own answer.
    Answer { request: RequestId, result: Result<Answer, Refusal> },
    /// Issue dots up to this counter.
    Leased { slice: Slice, upto: u64 },
    /// Answer for this slice from now on.
    Synced { slice: Slice, whole: Whole, objects: u64 },
}

/// The waiting actions, by the batch that they wait for.
#[derive(Clone, Debug, Default)]
pub(super) struct Barrier {
    waiting: VecDeque<(Seq, Option<EventId>, Then)>,
    /// The last batch that wrote each row, for rows whose last batch is not durable yet.
    rows: BTreeMap<RowName, Seq>,
    /// The last batch that wrote any row.
    last: Seq,
    durable: Seq,
}

/// A short name of a row. Two rows with one name wait for each other's batches, which does no harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::shard) struct RowName(u64);

impl RowName {
    /// The name of the row of an object.
    pub(in crate::shard) fn of_object(key: &Key) -> Self {
        Self(Position::of(key).0)
    }

    /// The name of the first object from a place on.
    fn of_place(place: &[u8]) -> Self {
        let mut position = [0; 8];
        position.iter_mut().zip(place).for_each(|(to, from)| *to = *from);
        Self(u64::from_be_bytes(position))
    }

    /// The name of any other row.
    pub(in crate::shard) fn of(place: &[u8]) -> Self {
        Self(xxh64(place, 0))
    }
}

impl Barrier {
    /// Notes that a batch wrote a row. Answers that show the row must wait for that batch.
    pub(super) fn wrote(&mut self, row: RowName, seq: Seq) {
        self.rows.insert(row, seq);
        self.last = self.last.max(seq);
    }

    /// The batch that an answer must wait for if it shows this row; `None` if the row is durable.
    pub(super) fn shown_by(&self, row: RowName) -> Option<Seq> {
        self.rows.get(&row).copied()
    }

    /// The last batch that wrote an object from one place on and before another, and is not durable.
    pub(super) fn shown_between(&self, from: &[u8], to: Option<&[u8]>) -> Option<Seq> {
        let end = to.map_or(Bound::Unbounded, |to| Bound::Included(RowName::of_place(to)));
        self.rows.range((Bound::Included(RowName::of_place(from)), end)).map(|(_, seq)| *seq).max()
    }

    /// The last batch that wrote a row and is not durable.
    pub(super) fn last(&self) -> Option<Seq> {
        (self.last > self.durable).then_some(self.last)
    }

    pub(super) fn wait(&mut self, seq: Seq, cause: Option<EventId>, then: Then) {
        assert!(seq > self.durable, "the batch is durable already");
        self.waiting.insert(self.waiting_upto(seq), (seq, cause, then));
    }

    /// The number of actions that wait for this batch or an earlier one.
    fn waiting_upto(&self, upto: Seq) -> usize {
        match self.waiting.back() {
            Some((last, ..)) if *last > upto => self.waiting.partition_point(|(seq, ..)| *seq <= upto),
            _ => self.waiting.len(),
        }
    }

    /// Drops the actions that would mark slices as synced.
    pub(super) fn forget_synced(&mut self) {
        self.waiting.retain(|(.., then)| !matches!(then, Then::Synced { .. }));
    }

    /// Drops the actions that would extend leases.
    pub(super) fn forget_leases(&mut self) {
        self.waiting.retain(|(.., then)| !matches!(then, Then::Leased { .. }));
    }

    /// Notes that everything up to this batch is durable.
    pub(super) fn durable(&mut self, upto: Seq) {
        self.durable = self.durable.max(upto);
        self.rows.retain(|_, seq| *seq > upto);
    }

    /// Takes the next action whose batch is durable: by batch, and then in the order they were added.
    pub(super) fn next_due(&mut self) -> Option<(Option<EventId>, Then)> {
        self.waiting.pop_front_if(|(seq, ..)| *seq <= self.durable).map(|(_, cause, then)| (cause, then))
    }
}
