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

    /// Like [`Table::get`].
    pub(super) fn get(&self, table: &Table, key: &[u8], hash: u64) -> lsm_tree::Result<Option<InternalValue>> {
        let compression = table.metadata.data_block_compression;
        self.find(key, hash, |handle| Block::from_file(&*self.open(table)?, handle, compression))
    }

    /// Like [`Self::get`], but returns `None` unless the file is open, and the page cache has the blocks intact.
    pub(super) fn get_cached(&self, table: &Table, key: &[u8], hash: u64) -> Option<Option<InternalValue>> {
        let read = |handle| {
            let file = self.descriptors.access_for_table(&self.id)?;
            let block = read_cached(&file, handle)?;
            Block::from_reader(&mut &block[..], table.metadata.data_block_compression).ok()
        };
        self.find(key, hash, |handle| read(handle).ok_or(())).ok()
    }

    fn find<E>(
        &self,
        key: &[u8],
        hash: u64,
        read: impl Fn(BlockHandle) -> Result<Block, E>,
    ) -> Result<Option<InternalValue>, E> {
        let head = head(key);
        let mut filters = self.filters.candidates(head).iter();
        if !filters.any(|filter| filter.maybe_contains_hash(hash).unwrap_or(true)) {
            return Ok(None);
        }
        for handle in self.blocks.candidates(head) {
            if let Some(item) = DataBlock::new(read(*handle)?).point_read(key, SeqNo::MAX) {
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

/// Reads a block from the page cache. Returns `None` if the disk would have to be read.
#[cfg(target_os = "linux")]
fn read_cached(file: &File, handle: BlockHandle) -> Option<Vec<u8>> {
    use rustix::io::{ReadWriteFlags, preadv2};

    let mut block = vec![0; handle.size() as usize];
    let buffers = &mut [std::io::IoSliceMut::new(&mut block)];
    let read = preadv2(file, buffers, *handle.offset(), ReadWriteFlags::NOWAIT).ok()?;
    (read == block.len()).then_some(block)
}

/// Other systems have no read that is sure not to wait.
#[cfg(not(target_os = "linux"))]
fn read_cached(_: &File, _: BlockHandle) -> Option<Vec<u8>> {
    None
}
