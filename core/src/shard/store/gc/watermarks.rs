//! The GC watermark and the seal of a slice, and how they apply to incoming sets.
//!
//! This store has seen every write below the **watermark**. So an incoming version that is below it and not live here
//! has been superseded, regardless of the sender's state, and [`Context::strip`] drops it before merging. Below the
//! **seal**, this store accepts no fresh write that it does not already hold. `jobs::gc::agreement` defines when a
//! watermark may rise.

use alloc::borrow::Cow;

use crate::causality::{Dot, GcWatermark, SiblingSet};
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId};
use crate::message::{SealedStore, TombstoneGcMessage};
use crate::shard::store::barrier::RowHash;
use crate::shard::store::rows::marks::Marks;
use crate::shard::store::{Context, rows};
use crate::shard::task::Task;
use crate::storage::{Batch, Seq, Storage, StorageError};
use crate::time::WallTime;

impl<S: Storage> Context<S> {
    /// Returns the watermark of a slice, which is empty if none has been agreed.
    pub(in crate::shard) fn watermark(&self, slice: Slice) -> GcWatermark {
        self.gc.marks.get(slice).map(|marks| marks.watermark.clone()).unwrap_or_default()
    }

    /// Returns the watermark that applies at a position, if any.
    pub(super) fn watermark_at(&self, at: Position) -> Option<&GcWatermark> {
        // Where the node has not been an owner throughout, a version may be missing because it has not been pulled yet.
        if !self.has_seen_all(at) {
            return None;
        }
        self.gc.marks.get(at.slice()).map(|marks| &marks.watermark)
    }

    /// Returns the seal and watermark of a slice.
    pub(in crate::shard) fn marks(&self, slice: Slice) -> Marks {
        self.gc.marks.get(slice).cloned().unwrap_or_default()
    }

    pub(in crate::shard) fn is_sealed(&self, slice: Slice, dot: Dot) -> bool {
        self.gc.marks.get(slice).is_some_and(|marks| marks.sealed.covers(dot) || marks.watermark.covers(dot))
    }

    /// Returns the counter that this store's next dot must exceed for all owners to accept it.
    pub(in crate::shard::store) fn sealed_upto(&self, slice: Slice) -> u64 {
        let of_me = |marks: &Marks| marks.sealed.get(self.start.actor).max(marks.watermark.get(self.start.actor));
        self.gc.marks.get(slice).map_or(0, of_me)
    }

    /// Removes from an incoming set the versions that are below the watermark and not live in `held`. Every merge into
    /// a stored set goes through this function.
    pub(in crate::shard) fn strip<'a>(
        &self,
        at: Position,
        held: &SiblingSet,
        set: &'a SiblingSet,
    ) -> Cow<'a, SiblingSet> {
        let Some(watermark) = self.watermark_at(at) else { return Cow::Borrowed(set) };
        // Had it been live when the owners agreed, this store would hold it, unless it has been replaced since.
        let is_dead = |dot: Dot| watermark.covers(dot) && !held.contains(dot);
        if !set.dots_missing_from(held).any(is_dead) {
            return Cow::Borrowed(set);
        }
        let mut stripped = set.clone();
        stripped.supersede(is_dead);
        Cow::Owned(stripped)
    }

    /// Raises the watermark durably, unless the slice is not synced. Returns the batch, if one was written.
    pub(in crate::shard) fn adopt_watermark(&mut self, slice: Slice, watermark: &GcWatermark) -> Option<Seq> {
        let mut marks = self.marks(slice);
        // A store that is not synced would discard the very versions that it has yet to pull.
        if !self.peers.synced.contains(slice) || !marks.watermark.raise(watermark) {
            return None;
        }
        marks.sealed.raise(&marks.watermark);
        let seq = self.save_marks(slice, marks).ok()?;
        self.effects.event(|| EventKind::FloorRaised { slice: slice.number() });
        self.queue_task(Task::WatermarkRaised(slice));
        Some(seq)
    }

    /// Seals a slice up to a bound, and returns this store's state for it. An error changes nothing.
    pub(in crate::shard) fn seal(&mut self, slice: Slice, upto: &GcWatermark) -> Result<SealedStore, StorageError> {
        let mut marks = self.marks(slice);
        if marks.sealed.raise(upto) {
            self.save_marks(slice, marks)?;
        }
        Ok(SealedStore { floor: self.watermark(slice), hints: self.peers.hints.has_any_in(slice) })
    }

    fn save_marks(&mut self, slice: Slice, marks: Marks) -> Result<Seq, StorageError> {
        let mut batch = Batch::default();
        rows::put_marks(&mut batch, slice, &marks);
        let seq = self.apply(batch)?;
        self.barrier.record_write(RowHash::of(&rows::marks_key(slice)), seq);
        self.gc.marks.insert(slice, marks);
        Ok(seq)
    }

    /// Returns the batch that changed a slice's seal or watermark, unless it is durable.
    pub(in crate::shard) fn pending_marks(&self, slice: Slice) -> Option<Seq> {
        self.barrier.pending_seq(RowHash::of(&rows::marks_key(slice)))
    }

    /// Asks the slice's leader to agree with the other owners on a horizon, and on a watermark of at least `upto`.
    pub(in crate::shard) fn request_watermark(&mut self, slice: Slice, upto: GcWatermark, horizon: WallTime) {
        if !self.may_collect(slice) {
            return;
        }
        let routing = self.routing().clone();
        let Some(leader) = routing.rings.owners_in_all_regions(slice.first()).next() else { return };
        let layout = routing.rings.id;
        self.post(leader, slice, TombstoneGcMessage::WantedSince { layout, upto, horizon });
    }

    /// Sends the watermark to a member that has missed it. Otherwise that member would keep returning versions that the
    /// others have collected, and the owners could never agree.
    pub(in crate::shard) fn send_watermark_if_behind(&mut self, member: &NodeId, slice: Slice, theirs: &GcWatermark) {
        if !theirs.descends(&self.watermark(slice)) {
            self.send_agreed(member, slice);
        }
    }

    /// Sends a member the slice's agreed watermark and horizons, if the watermark is durable locally.
    pub(in crate::shard) fn send_agreed(&mut self, member: &NodeId, slice: Slice) {
        if self.pending_marks(slice).is_none() {
            for agreed in self.agreed(slice) {
                self.post(member, slice, agreed);
            }
        }
    }

    /// Sends the watermark to a member that returned dead versions below it. It has missed the watermark, and nothing
    /// else would remove them.
    pub(in crate::shard) fn send_watermark_if_stale(&mut self, member: &NodeId, key: &Key, shown: &SiblingSet) {
        let at = Position::of(key);
        let Ok(held) = self.load(key) else { return };
        if matches!(self.strip(at, &held, shown), Cow::Owned(_)) {
            self.send_watermark_if_behind(member, at.slice(), &GcWatermark::new());
        }
    }
}
