//! Sync marks: the slices of which this store holds everything that its node owns. Only a synced store may say that a key
//! is absent.

use super::barrier::Then;
use super::marks::{Marks, Whole};
use super::{Context, rows};
use crate::hash::{Position, Slice};
use crate::layout::LayoutId;
use crate::node::FromShard;
use crate::shard::interface::Output;
use crate::shard::task::Task;
use crate::storage::{Batch, Storage};

impl<S: Storage> Context<S> {
    /// The mark of a slice that this store holds all of.
    pub(in crate::shard) fn synced(&self, slice: Slice) -> Option<Whole> {
        self.synced.get(slice).copied()
    }

    /// True if this store holds all that the node owns of a slice under the newest layout.
    pub(in crate::shard) fn is_whole(&self, slice: Slice) -> bool {
        let newest = self.picture.as_ref().map(|picture| picture.rings.id);
        self.synced.get(slice).is_some_and(|whole| Some(whole.at) == newest)
    }

    /// True if this store held all that the node owned of a slice under a version, and has missed nothing since.
    pub(in crate::shard) fn is_synced_under(&self, slice: Slice, version: u64) -> bool {
        let Some(picture) = &self.picture else { return false };
        self.synced.get(slice).is_some_and(|whole| whole.spans(version) && picture.rings.knows(whole.at))
    }

    /// True if the node owns a position, and this store has held all of it ever since. Of a position that the node has lost
    /// it may hold a late write alone, beside which others are missing.
    pub(in crate::shard) fn has_seen_all(&self, at: Position) -> bool {
        let (Some(picture), Some(whole)) = (&self.picture, self.synced.get(at.slice())) else { return false };
        picture.rings.keeps(&picture.me, whole.at, at)
    }

    /// True if this node keeps a part of the ring. If not, it leaves, and nobody comes back for the hints that it has.
    pub(in crate::shard) fn stays(&self) -> bool {
        self.picture.as_ref().is_none_or(|picture| picture.rings.layout().exclusion(&picture.me).is_none())
    }

    /// True if the owners of a slice may agree on its tombstones: the layout is settled, and this store has everything.
    pub(in crate::shard) fn may_collect(&self, slice: Slice) -> bool {
        self.is_whole(slice) && self.picture.as_ref().is_some_and(|picture| picture.rings.is_settled(slice))
    }

    /// Marks a slice as synced, with new bounds of its collection if there are any. Returns false if the disk refused the
    /// mark; the failure is on the trace.
    pub(in crate::shard) fn write_whole(
        &mut self,
        slice: Slice,
        whole: Whole,
        marks: Option<Marks>,
        objects: u64,
    ) -> bool {
        let mut batch = Batch::default();
        rows::put_synced(&mut batch, slice, self.start.actor, whole);
        if let Some(marks) = &marks {
            rows::put_marks(&mut batch, slice, marks);
        }
        let Ok(seq) = self.apply(batch) else { return false };
        self.barrier.wait(seq, self.effects.cause, Then::Synced { slice, whole, objects });
        if let Some(marks) = marks {
            self.marks.insert(slice, marks);
            self.later(Task::FloorRaised(slice));
        }
        true
    }

    /// This store founds a cluster: what it does not hold does not exist.
    pub(in crate::shard) fn begin_whole(&mut self, layout: LayoutId) {
        let whole = Whole { since: layout, at: layout };
        for slice in self.start.slices.clone() {
            self.write_whole(slice, whole, None, 0);
        }
    }

    /// The mark of a slice is durable: from now on this store answers for it.
    pub(in crate::shard) fn on_synced(&mut self, slice: Slice, whole: Whole, objects: u64) {
        self.synced.insert(slice, whole);
        self.tell_synced(slice, whole, objects);
    }

    /// Tells the control plane of a synced slice; before the first picture there is no cluster to tell of.
    fn tell_synced(&mut self, slice: Slice, whole: Whole, objects: u64) {
        if let Some(cluster) = self.picture.as_ref().map(|picture| picture.cluster) {
            let (actor, layout) = (self.start.actor, whole.at);
            self.tell(FromShard::Synced { cluster, actor, slice, layout, objects });
        }
    }

    /// Tells a control plane that has just begun what this store brought along.
    pub(in crate::shard) fn tell_what_is_held(&mut self) {
        if self.holds_data {
            self.tell(FromShard::HoldsData);
        }
        for (slice, &whole) in self.synced.clone().iter() {
            self.tell_synced(slice, whole, 0);
        }
    }

    /// Gives up marks that are not durable yet.
    pub(in crate::shard) fn forget_pending_marks(&mut self) {
        self.barrier.forget_synced();
    }

    /// No slice counts as synced any more.
    pub(super) fn unsync(&mut self) {
        self.synced.clear();
        self.barrier.forget_synced();
    }

    /// This store enters a cluster that it was not in: what it lacks is unknown from now on, and until the next picture it
    /// belongs to none.
    pub(in crate::shard) fn enter_cluster(&mut self) {
        let mut batch = Batch::default();
        for &slice in &self.start.slices {
            rows::remove_synced(&mut batch, slice);
            rows::remove_marks(&mut batch, slice);
        }
        self.picture = None;
        self.marks.clear();
        self.forget_horizons(&mut batch);
        self.waiting = Default::default();
        self.long_keys = Default::default();
        self.unsync();
        if let Err(error) = self.apply(batch) {
            self.effects.push(Output::Failed(error));
        }
    }
}
