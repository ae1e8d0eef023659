//! One table of the database, with reads that correct flipped bits and compactions that never fill the disk.
//!
//! Reads use the last published [`Snapshot`], which pins its files. So a compaction may drop every replaced row
//! immediately.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io, mem, thread};

use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::{AbstractTree as _, Keyspace, LsmError, SeqNo};
use lsm_tree::SequenceNumberCounter;
use quorate_core::storage::StorageError;

use super::super::bits::wide;
use super::super::engine::{Keys, from_io, from_writing};
use super::super::gaps::successor;
use super::super::locked;
use super::super::table::Tail;
use super::super::volume::Volume;
use super::blocks::{self, Scrubbed};
use super::manifest::{self, TABLES};
use super::scan::Scan;
use super::snapshot::Snapshot;

/// The maximum temporary space of a compaction, which removes the old files only once the new ones are complete.
pub(super) const SPARE_BYTES_MAX: u64 = 1_024 * 1_024 * 1_024;
/// The target file size of a full compaction.
const FULL_FILE_BYTES: u64 = 64_000_000;
/// The target file size of [`Tree::push_down`]. One step rewrites up to 50 such files.
const STEP_FILE_BYTES: u64 = 16 * 1_024 * 1_024;
/// An upper bound for a row's overhead in a file, beyond its key and value.
const ROW_OVERHEAD_BYTES: usize = 32;
/// The interval at which a compaction checks whether the files that it has replaced are still being read.
const READERS_POLL: Duration = Duration::from_millis(1);

/// The LSM tree of one table.
pub(super) struct Tree {
    pub(super) keyspace: Keyspace,
    volume: Arc<Volume>,
    /// The memory for pinned filters and indexes.
    pinned_bytes: u64,
    published: Mutex<Arc<Snapshot>>,
    /// Held while taking and publishing a snapshot, so that none replaces a newer one.
    publishing: Mutex<()>,
    /// Held while correcting files, so that other readers of the same block wait instead of repeating the search.
    correcting: Mutex<()>,
    compacting: Mutex<()>,
    /// Held while writing files that the manifest does not list yet.
    ingesting: Mutex<()>,
    /// True if nothing was ingested since the last full compaction.
    is_compact: AtomicBool,
}

impl Tree {
    pub(super) fn new(
        keyspace: Keyspace,
        sequence: &SequenceNumberCounter,
        volume: Arc<Volume>,
        pinned_bytes: u64,
    ) -> Self {
        // fjall does not restore this counter if its own, empty journal is missing. New rows would then lose to old ones.
        let next = keyspace.tree.get_highest_persisted_seqno().map_or(0, |highest| highest + 1);
        sequence.fetch_max(next);
        // The compaction thread pins the files, unless a merge does so first.
        let snapshot = Snapshot::of(&keyspace.tree, 0, None);
        volume.meters.compaction_backlog.add(wide(snapshot.backlog).cast_signed());
        let published = Mutex::new(Arc::new(snapshot));
        let (publishing, correcting, compacting, ingesting, is_compact) = Default::default();
        Self { keyspace, volume, pinned_bytes, published, publishing, correcting, compacting, ingesting, is_compact }
    }

    pub(super) fn snapshot(&self) -> Arc<Snapshot> {
        locked(&self.published).clone()
    }

    /// Makes the latest version visible to reads, and returns the previous snapshot.
    fn publish(&self) -> Arc<Snapshot> {
        let _publishing = locked(&self.publishing);
        let new = Arc::new(Snapshot::of(&self.keyspace.tree, self.pinned_bytes, Some(&self.snapshot())));
        let old = mem::replace(&mut *locked(&self.published), new.clone());
        self.volume.meters.compaction_backlog.add(wide(new.backlog).cast_signed() - wide(old.backlog).cast_signed());
        old
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let row = self.corrected(key, || self.snapshot().get(key))?;
        Ok(row.as_deref().map(Bytes::copy_from_slice))
    }

    /// Returns the rows from `from` (inclusive) to `to` (exclusive) as of this call. After a correction, the remaining
    /// rows come from a newer version.
    pub(super) fn range(
        self: &Arc<Self>,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StorageError>> + Send + use<> {
        let tree = Arc::clone(self);
        let (from, to) = (Bytes::copy_from_slice(from), to.map(Bytes::copy_from_slice));
        let open = move |tree: &Self, from: &[u8]| {
            let counter = tree.volume.meters.scanned_tombstones.clone();
            Scan::new(tree.snapshot().scanned.clone(), from, to.clone(), counter)
        };
        let mut rows = Some(open(&tree, &from));
        let mut last: Option<Bytes> = None;
        std::iter::from_fn(move || {
            let next = tree.corrected(last.as_ref().unwrap_or(&from), || {
                let resume = || open(&tree, &last.as_deref().map_or_else(|| from.clone(), successor));
                let next = rows.get_or_insert_with(resume).next();
                // After an error the iterator would skip rows.
                next.map(|row| row.map(|item| (item.key.user_key, item.value)).inspect_err(|_| rows = None)).transpose()
            });
            let next = next.transpose()?.map(|(key, row)| (Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&row)));
            Some(next.inspect(|(key, _)| last = Some(key.clone())))
        })
    }

    /// Returns the last keys of a range, with those of tombstones.
    pub(super) fn last_keys(&self, Tail { from, to, count, .. }: &Tail) -> Keys {
        self.corrected(to, || {
            let items = self.snapshot().scanned.items(from, Some(to)).rev().take(*count);
            items.map(|item| Ok(Bytes::copy_from_slice(&item?.key.user_key))).collect()
        })
    }

    /// Writes sorted changes into new files.
    pub(super) fn ingest<'a>(&self, changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>) -> fjall::Result<()> {
        let _ingesting = locked(&self.ingesting);
        // Only an ingestion adds rows, so the gaps of the files before it hold after it, except at these rows.
        let mut gaps = locked(&self.snapshot().scanned.gaps).clone();
        let mut file = self.keyspace.start_ingestion()?;
        for (key, row) in changes {
            match row {
                Some(row) => {
                    gaps.split_at(key);
                    file.write(key, row)?;
                }
                None => file.write_tombstone(key)?,
            }
        }
        file.finish()?;
        self.publish();
        locked(&self.snapshot().scanned.gaps).add_all(gaps);
        self.is_compact.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Runs the most urgent compaction, if any is due. Returns `Full` if it might not fit.
    pub(super) fn compact(&self) -> Result<(), StorageError> {
        if self.keyspace.disk_space().min(SPARE_BYTES_MAX) >= self.volume.usable_bytes() {
            return Err(StorageError::Full);
        }
        self.rewrite(|| self.keyspace.tree.compact(self.keyspace.config.compaction_strategy.clone(), SeqNo::MAX))
    }

    /// Rewrites the table with only its live rows, or compacts it in steps if they exceed [`SPARE_BYTES_MAX`]. Returns
    /// `Full` if they do not fit.
    pub(super) fn compact_fully(self: &Arc<Self>) -> Result<(), StorageError> {
        if self.is_compact.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let compact = || {
            let mut bytes = self.keyspace.disk_space();
            if bytes > self.volume.usable_bytes().min(SPARE_BYTES_MAX) {
                bytes = self.live_bytes()?;
            }
            match bytes {
                _ if bytes > SPARE_BYTES_MAX => self.push_down(STEP_FILE_BYTES),
                _ if bytes >= self.volume.usable_bytes() => Err(StorageError::Full),
                _ => self.rewrite(|| self.keyspace.tree.major_compact(FULL_FILE_BYTES, SeqNo::MAX)),
            }
        };
        compact().inspect_err(|_| self.is_compact.store(false, Ordering::Relaxed))
    }

    /// Compacts a few files at a time, until each level but the last holds at most about 1/32 of the table. With the
    /// usual fixed level sizes, the last two levels may be equally large, so that half of the table is garbage.
    pub(super) fn push_down(&self, file_bytes: u64) -> Result<(), StorageError> {
        let tree = &self.keyspace.tree;
        let ratio = u16::try_from(tree.disk_space() / 32 / (2 * file_bytes)).unwrap_or(u16::MAX).max(1);
        let levels = Leveled::default().with_l0_threshold(2).with_table_target_size(file_bytes);
        let levels = Arc::new(levels.with_level_ratio_policy(vec![ratio.into(), 1.0]));
        // Bounded, because merges keep adding files.
        for _ in 0..2 * tree.disk_space() / file_bytes {
            if self.volume.usable_bytes() <= SPARE_BYTES_MAX {
                return Err(StorageError::Full);
            }
            let before = tree.current_version().id();
            self.rewrite(|| tree.compact(levels.clone(), SeqNo::MAX))?;
            if tree.current_version().id() == before {
                break;
            }
            // Lets the compaction thread have the lock, because the other tables wait behind this one.
            thread::sleep(READERS_POLL);
        }
        Ok(())
    }

    /// Returns an upper bound for the size of the live rows. Stops counting once it exceeds [`SPARE_BYTES_MAX`].
    fn live_bytes(self: &Arc<Self>) -> Result<u64, StorageError> {
        let (mut rows, mut bytes) = (self.range(&[], None), 0);
        while bytes <= SPARE_BYTES_MAX
            && let Some((key, row)) = rows.next().transpose()?
        {
            // The index repeats keys, and compression may enlarge a row a little.
            bytes += wide(2 * key.len() + row.len() + row.len() / 64 + ROW_OVERHEAD_BYTES);
        }
        Ok(bytes)
    }

    /// Runs a compaction. If it hits a full disk or a flipped bit, removes its unfinished files.
    fn rewrite(&self, compact: impl Fn() -> lsm_tree::Result<()>) -> Result<(), StorageError> {
        let (_compacting, tree) = (locked(&self.compacting), &self.keyspace.tree);
        let compacted = self.corrected(&[], || {
            let first = tree.get_next_table_id();
            compact().or_else(|error| {
                // The search for a flipped bit must include the files of a merge that has not published them yet.
                self.publish();
                if !matches!(from_tree(&error), StorageError::Io(_)) {
                    self.remove_unlisted(first)?;
                }
                Err(error)
            })
        });
        // The last owner of a replaced file removes it, which takes too long for a read.
        let replaced = self.publish();
        while Arc::strong_count(&replaced) > 1 {
            thread::sleep(READERS_POLL);
        }
        let removed = || tree.get_version_history_lock().maintenance(self.keyspace.path(), SeqNo::MAX);
        compacted.and_then(|()| removed().map_err(|error| from_tree(&error))).inspect_err(|error| {
            if *error != StorageError::Full {
                self.volume.fail(error);
            }
        })
    }

    /// Removes the files numbered `first` or higher that the manifest does not list.
    fn remove_unlisted(&self, first: u64) -> io::Result<()> {
        let _ingesting = locked(&self.ingesting);
        let version = self.keyspace.tree.current_version();
        // A compaction may fail in its very last fsync, when the manifest on disk lists the new files already.
        let stored = manifest::table_files(self.keyspace.path(), &self.volume)?;
        if !stored.iter().map(|path| path.file_name()).eq(version.iter_tables().map(|file| file.path.file_name())) {
            return Err(io::Error::other("cannot make a new manifest durable"));
        }
        for (id, path) in manifest::numbered(&self.keyspace.path().join(TABLES))? {
            if id >= first && version.iter_tables().all(|file| file.id() != id) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Runs an operation, and retries it after each correction of a flipped bit. The search for the bit starts with the
    /// files that may contain the key `near`.
    fn corrected<T>(&self, near: &[u8], mut operation: impl FnMut() -> lsm_tree::Result<T>) -> Result<T, StorageError> {
        let mut correcting = None;
        loop {
            let reason = match operation().map_err(|error| from_tree(&error)) {
                Err(StorageError::Corrupt(reason)) if self.volume.failure().is_none() => reason,
                result => return result,
            };
            if correcting.is_none() {
                // Another thread may have corrected the block by now.
                correcting = Some(locked(&self.correcting));
            } else if !self.correct(near)? {
                return Err(self.volume.corrupt(format_args!("{}: {reason}", self.keyspace.path().display())));
            }
        }
    }

    /// Scrubs files until it reaches one that is not intact. Returns whether that one was corrected.
    fn correct(&self, near: &[u8]) -> Result<bool, StorageError> {
        let mut files: Vec<_> = self.snapshot().files().cloned().collect();
        files.sort_by_key(|file| (&file.metadata.key_range.max()[..] < near, file.metadata.key_range.min().clone()));
        for file in files {
            match blocks::scrub(&file.path, &self.volume) {
                Ok(Scrubbed::Intact) => {}
                Ok(found) => return Ok(found == Scrubbed::Corrected),
                Err(error) if matches!(from_io(&error), StorageError::Corrupt(_)) => break,
                Err(error) => return Err(from_writing(&error)),
            }
        }
        Ok(false)
    }
}

/// Converts a read error. Anything but a system error means that a file cannot be decoded.
pub(super) fn from_tree(error: &LsmError) -> StorageError {
    match error {
        LsmError::Io(error) => from_io(error),
        error => StorageError::Corrupt(error.to_string()),
    }
}
