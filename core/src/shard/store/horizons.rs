//! The horizon of a slice: a time of day that the clocks of all members had passed long ago when they agreed on it. A
//! value whose deadline lies before it is a deletion, whatever a clock says. `upkeep::agreement` raises it; it never
//! falls.

use super::{Context, rows};
use crate::hash::Slice;
use crate::level::Level;
use crate::message::CollectionMessage;
use crate::shard::task::Task;
use crate::storage::{Batch, Seq, Storage};
use crate::time::WallTime;

impl<S: Storage> Context<S> {
    /// The horizon of a slice; the epoch if none was agreed on.
    pub(in crate::shard) fn horizon(&self, slice: Slice) -> WallTime {
        self.horizons.get(slice).copied().unwrap_or_default()
    }

    /// The time up to which deadlines have come for readers: now, or the horizon if this node's clock is behind it.
    pub(in crate::shard) fn reading_time(&self, slice: Slice) -> WallTime {
        self.wall_now().max(self.horizon(slice))
    }

    /// True if all programs of the cluster know deadlines.
    pub(in crate::shard) fn knows_deadlines(&self) -> bool {
        self.picture.as_ref().is_some_and(|picture| picture.rings.layout().level() >= Level::DEADLINES)
    }

    /// Raises this store's horizon. Returns the batch, if there was one.
    pub(in crate::shard) fn adopt_horizon(&mut self, slice: Slice, horizon: WallTime) -> Option<Seq> {
        if horizon <= self.horizon(slice) {
            return None;
        }
        let mut batch = Batch::default();
        rows::put_horizon(&mut batch, slice, horizon);
        let seq = self.apply(batch).ok()?;
        self.horizons.insert(slice, horizon);
        self.later(Task::Sweep(slice));
        Some(seq)
    }

    /// The message that tells a member how far the owners of a slice have agreed.
    pub(in crate::shard) fn agreed(&self, slice: Slice) -> CollectionMessage {
        let floor = self.floor(slice);
        if self.knows_deadlines() {
            CollectionMessage::RaisedTo { floor, horizon: self.horizon(slice) }
        } else {
            CollectionMessage::Raised { floor }
        }
    }
}
