//! Reads the intact rows of a database that fjall cannot open or compact. It needs no index, filter or trailer.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{Cache, Checksum, CompressionType, InternalValue, SeqNo};
use quorate_core::storage::StorageError;
use xxhash_rust::xxh3::xxh3_64;

use super::super::engine::from_io;
use super::super::table::Table;
use super::super::target::{Gap, Target};
use super::super::volume::readable_content;
use super::blocks::{self, Part};
use super::manifest::{self, TABLES};

/// The size of the cache for a corrupt file's filters.
const CACHE_BYTES: u64 = 1_024 * 1_024;

/// Copies the intact rows of the database in a directory.
pub(in crate::storage) fn salvage(store: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let keyspaces = manifest::keyspaces(store).map_err(|error| from_io(&error))?;
    // Their names may be unreadable, but they are always created in one order. Early releases had no strong keys.
    let keyspaces = keyspaces.get(1..).filter(|found| (Table::ALL.len() - 1..=Table::ALL.len()).contains(&found.len()));
    let keyspaces = keyspaces.ok_or_else(|| StorageError::Corrupt("directories of the store are missing".into()))?;
    for (table, keyspace) in Table::ALL.into_iter().zip(keyspaces) {
        let oldest_first = match manifest::table_files(keyspace, target.volume).map_err(|error| from_io(&error)) {
            Ok(files) => files.into_iter().rev().collect(),
            Err(StorageError::Corrupt(_)) => {
                // The numbers of the files give their order only roughly.
                target.gaps.push(Gap::whole(table));
                let files = manifest::numbered(&keyspace.join(TABLES)).unwrap_or_default();
                files.into_iter().map(|(_, file)| file).collect::<Vec<_>>()
            }
            Err(error) => return Err(error),
        };
        oldest_first.iter().try_for_each(|file| copy_file(table, file, target))?;
    }
    Ok(())
}

fn copy_file(table: Table, path: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let mut content = match File::open(path).and_then(|file| readable_content(&file)).map_err(|error| from_io(&error)) {
        Err(StorageError::Corrupt(_)) => Vec::new(),
        content => content?,
    };
    let (mut last, mut is_in_gap) = (Vec::new(), false);
    for part in blocks::split(&mut content).0 {
        match part {
            Part::Block(BlockType::Data, place) => {
                for item in items(&content[place])? {
                    let key = &item.key.user_key[..];
                    if std::mem::take(&mut is_in_gap) {
                        note_gap(Gap { table, from: last.clone(), to: Some(key.into()) }, path, target)?;
                    }
                    // The newest version of a key comes first.
                    if key != last {
                        target.set(table, key, (!item.key.is_tombstone()).then_some(&item.value[..]))?;
                        last = key.into();
                    }
                }
            }
            Part::Corrupt(None | Some(BlockType::Data)) => is_in_gap = true,
            Part::Block(..) | Part::Corrupt(Some(_)) => break,
        }
    }
    if is_in_gap { note_gap(Gap { table, from: last, to: None }, path, target) } else { Ok(()) }
}

/// Decodes an intact data block. Whether it is compressed is stored elsewhere, but no uncompressed block is valid LZ4: it
/// would begin with a reference to earlier output.
fn items(block: &[u8]) -> Result<Vec<InternalValue>, StorageError> {
    let read = |compression| Block::from_reader(&mut &block[..], compression);
    let block = read(CompressionType::Lz4).or_else(|_| read(CompressionType::None));
    let block = DataBlock::new(block.map_err(|error| StorageError::Corrupt(error.to_string()))?);
    Ok(block.iter().map(|item| item.materialize(block.as_slice())).collect())
}

/// Notes a gap in a file. Older objects that its lost rows had replaced must not come back, so they are emptied, which
/// the core reports as corruption. The file's filter says which keys it had.
fn note_gap(gap: Gap, path: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let cache = Arc::new(Cache::with_capacity_bytes(CACHE_BYTES));
    let open = || lsm_tree::Table::recover(path.into(), Checksum::from_raw(0), 0, 0, cache, None, true, false).ok();
    if gap.table == Table::Objects
        && let Some(file) = manifest::check_contents(path).ok().and_then(|()| open())
    {
        target.visit(gap.table, &gap.from, |target, key, _| {
            let is_inside = gap.to.as_deref().is_none_or(|to| &key[..] < to);
            if is_inside && key[..] != gap.from && file.get(key, SeqNo::MAX, xxh3_64(key)).is_err() {
                target.set(gap.table, key, Some(&[]))?;
            }
            Ok(is_inside)
        })?;
    }
    target.gaps.push(gap);
    Ok(())
}
