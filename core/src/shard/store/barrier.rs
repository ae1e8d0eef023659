//! The durability barrier: responses and marks that depend on a batch wait here until it is durable. The barrier only
//! releases them; the caller executes them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::OccupiedEntry;
use core::ops::Bound;

use xxhash_rust::xxh64::xxh64;

use super::rows::marks::SyncMark;
use crate::event::EventId;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::message::{Rejection, ReplicaResponse, ShardMessage};
use crate::storage::Seq;

/// An action deferred until a batch is durable.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "most deferred actions are messages")]
pub(in crate::shard) enum Deferred {
    /// Send this message.
    Send { to: NodeId, slice: Slice, message: ShardMessage },
    /// Count this node's own response.
    OwnResponse { request: RequestId, result: Result<ReplicaResponse, Rejection> },
    /// Issue dots up to this counter.
    Leased { slice: Slice, upto: u64 },
    /// Start serving this slice.
    Synced { slice: Slice, mark: SyncMark, objects: u64 },
}

/// The deferred actions, ordered by the batch that they wait for.
#[derive(Clone, Debug, Default)]
pub(super) struct Barrier {
    /// By batch, and then in order of arrival. A response to a repeated request waits for an old batch, so a queue
    /// would make an overloaded replica ever slower.
    waiting: BTreeMap<(Seq, u64), (Option<EventId>, Box<Deferred>)>,
    arrivals: u64,
    /// The last batch that wrote each row, if that batch is not durable yet.
    rows: BTreeMap<RowHash, Seq>,
    /// The last batch that wrote any row.
    last: Seq,
    durable: Seq,
}

/// A hash that identifies a row. A collision is harmless: the two rows wait for each other's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::shard) struct RowHash(u64);

impl RowHash {
    /// Identifies the row of an object.
    pub(in crate::shard) fn of_object(key: &Key) -> Self {
        Self(Position::of(key).0)
    }

    /// Identifies the first object at or after a storage key.
    fn of_row_key(row_key: &[u8]) -> Self {
        let mut position = [0; 8];
        position.iter_mut().zip(row_key).for_each(|(to, from)| *to = *from);
        Self(u64::from_be_bytes(position))
    }

    /// Identifies any other row.
    pub(in crate::shard) fn of(row_key: &[u8]) -> Self {
        Self(xxh64(row_key, 0))
    }
}

impl Barrier {
    /// Records that a batch wrote a row. Responses that expose the row must wait for that batch.
    pub(super) fn record_write(&mut self, row: RowHash, seq: Seq) {
        self.rows.insert(row, seq);
        self.last = self.last.max(seq);
    }

    /// Returns the batch that a response exposing this row must wait for, or `None` if the row is durable.
    pub(super) fn pending_seq(&self, row: RowHash) -> Option<Seq> {
        self.rows.get(&row).copied()
    }

    /// Returns the last non-durable batch that wrote an object in the storage key range `from..to`.
    pub(super) fn pending_seq_in_range(&self, from: &[u8], to: Option<&[u8]>) -> Option<Seq> {
        let end = to.map_or(Bound::Unbounded, |to| Bound::Included(RowHash::of_row_key(to)));
        self.rows.range((Bound::Included(RowHash::of_row_key(from)), end)).map(|(_, seq)| *seq).max()
    }

    /// Returns the last batch that wrote a row, unless it is durable.
    pub(super) fn last_pending_seq(&self) -> Option<Seq> {
        (self.last > self.durable).then_some(self.last)
    }

    pub(super) fn defer(&mut self, seq: Seq, cause: Option<EventId>, action: Deferred) {
        assert!(seq > self.durable, "the batch is durable already");
        self.arrivals += 1;
        self.waiting.insert((seq, self.arrivals), (cause, Box::new(action)));
    }

    /// Drops the actions that would mark slices as synced.
    pub(super) fn forget_synced(&mut self) {
        self.waiting.retain(|_, (_, action)| !matches!(**action, Deferred::Synced { .. }));
    }

    /// Drops the actions that would extend leases.
    pub(super) fn forget_leases(&mut self) {
        self.waiting.retain(|_, (_, action)| !matches!(**action, Deferred::Leased { .. }));
    }

    /// Records that all batches up to `upto` are durable.
    pub(super) fn on_durable(&mut self, upto: Seq) {
        self.durable = self.durable.max(upto);
        self.rows.retain(|_, seq| *seq > upto);
    }

    /// Pops the next action whose batch is durable, in batch order and then insertion order.
    pub(super) fn pop_ready(&mut self) -> Option<(Option<EventId>, Box<Deferred>)> {
        self.waiting.first_entry().filter(|first| first.key().0 <= self.durable).map(OccupiedEntry::remove)
    }
}
