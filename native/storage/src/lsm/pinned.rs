//! Point reads in a table that is much larger than the block cache. A file's filter and index stay in memory, in about
//! two bytes per small row, and data blocks bypass the cache, which would evict them before their next use.

use std::fs::File;
use std::sync::Arc;

use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::{Block, BlockHandle, DataBlock, IndexBlock};
use lsm_tree::{
    AbstractTree as _, AnyTree, CompressionType, DescriptorTable, GlobalTableId, InternalValue, SeqNo, Table,
};

use super::super::bits::wide;

/// Returns the first eight bytes of a key, as a number that sorts like them. Those of an object are its hash.
pub(super) fn head(key: &[u8]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|index| key.get(index).copied().unwrap_or(0)))
}

/// Parts that cover consecutive key ranges, searched by the [`head`] of their last keys (fence pointers).
pub(super) struct Fences<T> {
    ends: Vec<u64>,
    pub(super) parts: Vec<T>,
}

impl<T> Fences<T> {
    /// Returns the parts that may contain a key with this head.
    pub(super) fn candidates(&self, head: u64) -> &[T] {
        let first = self.ends.partition_point(|end| *end < head);
        let ties = self.ends[first..].iter().take_while(|end| **end == head).count();
        &self.parts[first..self.parts.len().min(first + ties + 1)]
    }
}

impl<T> FromIterator<(u64, T)> for Fences<T> {
    fn from_iter<I: IntoIterator<Item = (u64, T)>>(parts: I) -> Self {
        let (ends, parts) = parts.into_iter().unzip();
        Self { ends, parts }
    }
}

/// The filter and the index of a file.
pub(super) struct Pinned {
    filters: Fences<FilterBlock>,
    blocks: Fences<BlockHandle>,
    id: GlobalTableId,
    descriptors: Arc<DescriptorTable>,
}

impl Pinned {
    /// Returns the memory that a file would need.
    pub(super) fn bytes(table: &Table) -> u64 {
        u64::from(table.filter_size()) + table.metadata.data_block_count * wide(size_of::<(u64, BlockHandle)>())
    }

    /// Returns `None` if the file is not partitioned, has many keys with the same head, or cannot be read. Ordinary
    /// reads handle all of that.
    pub(super) fn load(tree: &AnyTree, table: &Table) -> Option<Self> {
        let filter_index = table.regions.index.and(table.regions.filter_tli)?;
        let file = File::open(&*table.path).ok()?;
        let index = |handle| {
            let block = IndexBlock::new(Block::from_file(&file, handle, table.metadata.index_block_compression).ok()?);
            let entries = block.iter().map(|entry| {
                let end = &block.as_slice()[entry.end_key.0..entry.end_key.1];
                entry.prefix.is_none().then(|| (head(end), BlockHandle::new(entry.offset, entry.size)))
            });
            entries.collect::<Option<Vec<_>>>()
        };
        let filter =
            |(end, handle)| Some((end, FilterBlock::new(Block::from_file(&file, handle, CompressionType::None).ok()?)));
        let filters = index(filter_index)?.into_iter().map(filter).collect::<Option<_>>()?;
        let partitions = index(table.regions.tli)?.into_iter().map(|(_, handle)| index(handle));
        let blocks: Fences<_> = partitions.collect::<Option<Vec<_>>>()?.concat().into_iter().collect();
        let (id, descriptors) = ((tree.id(), table.id()).into(), tree.tree_config().descriptor_table.clone()?);
        blocks.ends.is_sorted_by(|a, b| a < b).then_some(Self { filters, blocks, id, descriptors })
    }

    pub(super) fn may_contain(&self, head: u64, hash: u64) -> bool {
        self.filters.candidates(head).iter().any(|filter| filter.maybe_contains_hash(hash).unwrap_or(true))
    }

    /// Like [`Table::get`].
    pub(super) fn get(&self, table: &Table, key: &[u8], hash: u64) -> lsm_tree::Result<Option<InternalValue>> {
        let head = head(key);
        if !self.may_contain(head, hash) {
            return Ok(None);
        }
        let file = self.open(table)?;
        for handle in self.blocks.candidates(head) {
            let block = DataBlock::new(Block::from_file(&file, *handle, table.metadata.data_block_compression)?);
            if let Some(item) = block.point_read(key, SeqNo::MAX) {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    fn open(&self, table: &Table) -> std::io::Result<Arc<File>> {
        if let Some(file) = self.descriptors.access_for_table(&self.id) {
            return Ok(file);
        }
        let file = Arc::new(File::open(&*table.path)?);
        self.descriptors.insert_for_table(self.id, file.clone());
        Ok(file)
    }
}
