//! Reads the intact rows of a database that fjall cannot open or compact. It needs no index, filter or trailer.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use lsm_tree::table::block::BlockType;
use lsm_tree::{Cache, Checksum, SeqNo};
use quorate_core::salvage::STRONG_ROWS;
use quorate_core::storage::StorageError;
use xxhash_rust::xxh3::xxh3_64;

use super::super::bits::is_large;
use super::super::engine::from_io;
use super::super::table::Table;
use super::super::target::{Gap, Target};
use super::super::volume::readable_content;
use super::blocks::{self, Part};
use super::items::decode;
use super::manifest::{self, TABLES};

/// The size of the cache for a corrupt file's filters.
const CACHE_BYTES: u64 = 1_024 * 1_024;

/// The keyspaces of the early releases, which had no strong keys.
const EARLY_KEYSPACES: [&str; 5] = ["2", "3", "4", "5", "6"];

/// Copies the intact rows of the database in a directory.
pub(crate) fn salvage(store: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let mut keyspaces = manifest::keyspaces(store).map_err(|error| from_io(&error))?;
    // Keyspace names may be unreadable, but the order of creation is fixed. Number 0 is internal to fjall.
    keyspaces.retain(|keyspace| !keyspace.ends_with("0"));
    let lacks_strong = keyspaces.iter().filter_map(|keyspace| keyspace.file_name()?.to_str()).eq(EARLY_KEYSPACES);
    if keyspaces.len() != Table::ALL.len() && !lacks_strong {
        return Err(StorageError::Corrupt("directories of the store are missing".into()));
    }
    for (table, keyspace) in Table::ALL.into_iter().zip(&keyspaces) {
        let oldest_first = match manifest::table_files(keyspace, target.volume).map_err(|error| from_io(&error)) {
            Ok(files) => files.into_iter().rev().collect(),
            Err(StorageError::Corrupt(_)) => {
                // File numbers only approximate the order of the files.
                target.gaps.push(Gap::whole(table));
                let files = manifest::numbered(&keyspace.join(TABLES)).unwrap_or_default();
                files.into_iter().map(|(_, file)| file).collect::<Vec<_>>()
            }
            Err(error) => return Err(error),
        };
        oldest_first.iter().try_for_each(|file| copy_file(table, file, target))?;
    }
    if lacks_strong {
        target.visit(Table::Meta, STRONG_ROWS, |target, key, _| {
            target.gaps.extend(key.starts_with(STRONG_ROWS).then(|| Gap::whole(Table::Strong)));
            Ok(false)
        })?;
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
        let (block, is_intact) = match part {
            Part::Block(BlockType::Data, range) => (decode(&content[range]), true),
            Part::Corrupt(BlockType::Data, range) if is_large(&content[range.clone()]) => {
                let block = &mut content[range];
                let value = decode(block).and_then(|(_, mut items)| items.pop()?.1);
                let is_intact = blocks::correct_around(block, value);
                (decode(block), is_intact)
            }
            Part::Corrupt(BlockType::Data, _) | Part::Unreadable => (None, false),
            Part::Block(..) | Part::Corrupt(..) => break,
        };
        let Some((data, items)) = block else {
            is_in_gap = true;
            continue;
        };
        // If no flipped bit around the large value explains the checksum, the value is corrupt. It is the last item of
        // its block.
        let corrupt = items.len().checked_sub(1).filter(|_| !is_intact);
        for (index, (key, value)) in items.into_iter().enumerate() {
            if std::mem::take(&mut is_in_gap) {
                record_gap(Gap { table, from: last.clone(), to: Some(key.clone()) }, path, target)?;
            }
            match value {
                // The newest version of a key comes first.
                _ if key == last => {}
                _ if Some(index) == corrupt => target.set_corrupt(table, &key)?,
                value => target.set(table, &key, value.map(|range| &data[range]))?,
            }
            last = key;
        }
    }
    if is_in_gap { record_gap(Gap { table, from: last, to: None }, path, target) } else { Ok(()) }
}

/// Records a gap in a file. Older rows that the lost rows had replaced must not be resurrected, so they are emptied,
/// which the core reports as corruption. The file's filter identifies the keys that it held.
fn record_gap(gap: Gap, path: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let cache = Arc::new(Cache::with_capacity_bytes(CACHE_BYTES));
    let open = || lsm_tree::Table::recover(path.into(), Checksum::from_raw(0), 0, 0, cache, None, true, false).ok();
    if matches!(gap.table, Table::Objects | Table::Strong)
        && let Some(file) = manifest::check_contents(path).ok().and_then(|()| open())
    {
        target.visit(gap.table, &gap.from, |target, key, _| {
            let is_inside = gap.to.as_deref().is_none_or(|to| &key[..] < to);
            if is_inside && key[..] != gap.from && file.get(key, SeqNo::MAX, xxh3_64(key)).is_err() {
                target.set_corrupt(gap.table, key)?;
            }
            Ok(is_inside)
        })?;
    }
    target.gaps.push(gap);
    Ok(())
}
