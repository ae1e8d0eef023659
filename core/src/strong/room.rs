//! What full disks allow.

use super::Strong;
use crate::storage::Storage;
use crate::transaction::Transaction;

impl<S: Storage> Strong<S> {
    /// True if this leader must reject a transaction because disks are full.
    pub(super) fn lacks_room_for(&mut self, _: &Transaction) -> bool {
        let has_room = self.storage.has_room();
        self.seat.iter_mut().for_each(|seat| seat.raft.set_room(has_room));
        self.is_short_of_space()
    }

    /// True if this leader should free space by compacting the history.
    pub(super) fn is_short_of_space(&self) -> bool {
        !self.storage.has_room() || self.seat.as_ref().is_some_and(|seat| !seat.raft.has_room())
    }
}
