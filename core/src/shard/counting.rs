//! Counts the local keys on each part of the ring, for display. Uses the Merkle trees, and reads rows only where a part
//! ends inside a leaf.

use crate::limits;
use crate::merkle::{Arcs, Sum, TreeNode};
use crate::outage::{Availability, AvailabilityRange, ByAvailability, Outage};
use crate::ring::PositionRange;
use crate::sorted::SortedMap;
use crate::storage::{PageLimit, Storage, StorageError};

use super::Shard;
use super::store::rows;

impl<S: Storage> Shard<S> {
    /// Counts this node's share of the keys in an outage, grouped by service. Deleted keys count until they are
    /// garbage-collected. The count is exact, except that in a very large store the keys at the ends of parts are
    /// estimated.
    pub fn keys_by_availability(&self, outage: &Outage) -> Result<ByAvailability, StorageError> {
        let mut keys = ByAvailability::default();
        let Some(routing) = self.routing() else { return Ok(keys) };
        let mut rows_left = limits::ANTI_ENTROPY_ENTRIES_MAX;
        for (slice, slice_tree) in self.context.trees() {
            let mut parts: SortedMap<(Availability, Availability), Arcs> = SortedMap::new();
            let counted = |stretch: &&AvailabilityRange| stretch.counted_by.as_ref() == Some(&routing.me);
            for stretch in outage.of_slice(slice).iter().filter(counted) {
                parts.entry(stretch.service()).or_default().push(stretch.span);
            }
            for (service, arcs) in parts.iter() {
                let tree = slice_tree.tree();
                let mut cut = |part: PositionRange| {
                    let leaf = TreeNode::leaf_at(part.first);
                    self.count_part(part, leaf.range(slice), tree.sum(leaf).count, &mut rows_left)
                };
                keys.add(*service, u128::from(tree.sum_on(TreeNode::ROOT, slice, arcs, &mut cut)?.count));
            }
        }
        Ok(keys)
    }

    /// Counts the objects in part of a leaf that holds `count` objects. Once the row budget is spent, estimates from
    /// the width of the part.
    fn count_part(
        &self,
        part: PositionRange,
        leaf: PositionRange,
        count: u64,
        rows_left: &mut u32,
    ) -> Result<Sum, StorageError> {
        let count = match u32::try_from(count) {
            Ok(rows) if rows <= *rows_left => {
                *rows_left -= rows;
                let (from, to) = rows::row_key_range(part);
                let limit = PageLimit { rows: limits::ANTI_ENTROPY_ENTRIES_MAX, bytes: limits::PAGE_BYTES_MAX };
                let page = self.context.peek_page(&from, to.as_deref(), limit)?;
                page.found.iter().map(|object| object.sum().count).sum()
            }
            _ => {
                let width = |range: PositionRange| u128::from(range.last.0 - range.first.0) + 1;
                let share = u128::from(count) * width(part) / width(leaf);
                u64::try_from(share).expect("a part has no more keys than its leaf")
            }
        };
        Ok(Sum { hash: 0, count })
    }
}
