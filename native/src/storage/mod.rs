//! The rows of one node, on disk or in memory, behind the core's storage trait. Each machine has its own handle, which
//! numbers its own batches. One fsync makes the batches of all machines durable. It never decides what is written.

mod barrier;
mod bits;
mod btree;
mod change;
mod changes;
mod directory;
mod disk;
mod engine;
mod journal;
mod journaled;
mod lsm;
mod open;
mod recent;
mod reclaiming;
mod rows;
mod salvage;
#[cfg(feature = "planted")]
mod stuck;
mod sweep;
mod table;
mod target;
mod values;
mod volume;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_core::level::Level;
use quorate_core::storage::{Batch, FreeSpace, MemoryStore, Page, PageLimit, Room, Seq, Space, Storage, StorageError};

pub use directory::{DataDirectory, DirectoryError};
use disk::Disk;
use engine::Engine;
pub use open::{OpenError, repair};
pub use salvage::Salvaged;
use volume::Volume;

use crate::config::{Durability, StorageKind};
use crate::metrics::StoreMeters;

/// The engine that keeps rows on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEngine {
    /// A log-structured merge tree.
    Lsm,
    /// Copy-on-write B-trees.
    Btree,
}

impl DiskEngine {
    /// All engines.
    pub const ALL: [Self; 2] = [Self::Lsm, Self::Btree];

    /// The name on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Lsm => StorageKind::Lsm.as_str(),
            Self::Btree => StorageKind::Btree.as_str(),
        }
    }

    /// Creates an empty database in a new directory.
    fn make(self, store: &Path) -> io::Result<()> {
        match self {
            Self::Lsm => lsm::Lsm::make(store),
            Self::Btree => btree::Btree::make(store),
        }
    }

    fn open(self, store: &Path, volume: &Arc<Volume>) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(match self {
            Self::Lsm => Arc::new(lsm::Lsm::open(store, volume)?),
            Self::Btree => Arc::new(btree::Btree::open(store, volume)?),
        })
    }
}

/// A machine's handle on the rows of its node. A clone is a handle for another machine, and numbers its own batches.
#[derive(Clone)]
pub struct Store {
    rows: Rows,
    applied: Seq,
}

/// The place of the rows.
#[derive(Clone)]
enum Rows {
    Disk(Arc<Disk>),
    Memory(Arc<Mutex<MemoryStore>>),
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} store at {:?}", self.engine_name(), self.applied)
    }
}

impl Store {
    /// Opens the rows of a directory, and creates them if there are none. A corrupt store is salvaged if that loses
    /// nothing permanently. A store in memory does not touch the directory.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn open(path: &Path, kind: StorageKind, durability: Durability) -> Result<Self, OpenError> {
        let engine = match kind {
            StorageKind::Lsm => DiskEngine::Lsm,
            StorageKind::Btree => DiskEngine::Btree,
            StorageKind::Memory => return Ok(Self::in_memory()),
        };
        Ok(Self::on_disk(open::open(path, engine, durability)?))
    }

    fn on_disk(disk: Disk) -> Self {
        Self { rows: Rows::Disk(Arc::new(disk)), applied: Seq(0) }
    }

    /// Empty rows in memory, which end with the process.
    #[must_use]
    pub fn in_memory() -> Self {
        Self { rows: Rows::Memory(Arc::default()), applied: Seq(0) }
    }

    /// Returns once everything that was applied before the call, by any handle, has the durability of this store.
    /// Batches that the core marks as promises are on the disk then, whatever the durability.
    ///
    /// # Errors
    /// [`StorageError`]: it is unknown then what the disk has. The process must stop.
    pub fn settle(&self) -> Result<(), StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.settle(),
            // The rows end with the process in any case, so there is nothing to wait for.
            Rows::Memory(_) => Ok(()),
        }
    }

    /// Returns once everything that was applied before the call, by any handle, is on the disk, whatever the
    /// durability.
    ///
    /// # Errors
    /// [`StorageError`]: it is unknown then what the disk has. The process must stop.
    pub fn sync(&self) -> Result<(), StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.sync(),
            Rows::Memory(_) => Ok(()),
        }
    }

    /// As [`Self::sync`], and empties the journal, so that the next start does not depend on it.
    ///
    /// # Errors
    /// [`StorageError`]. The process must stop.
    pub fn checkpoint(&self) -> Result<(), StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.checkpoint(),
            Rows::Memory(_) => Ok(()),
        }
    }

    /// Records the level that programs need to open this directory: those below it cannot read what is stored from now
    /// on.
    ///
    /// # Errors
    /// [`StorageError`]. The process must stop.
    pub fn need(&self, level: Level) -> Result<(), StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.need(level),
            Rows::Memory(_) => Ok(()),
        }
    }

    /// The error after which nothing can be written any more, if there was one. The process must stop.
    #[must_use]
    pub fn failure(&self) -> Option<&StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.failure(),
            Rows::Memory(_) => None,
        }
    }

    /// The name of the engine, for display.
    #[must_use]
    pub fn engine_name(&self) -> &'static str {
        match &self.rows {
            Rows::Disk(disk) => disk.name(),
            Rows::Memory(_) => StorageKind::Memory.as_str(),
        }
    }

    /// The durability that a write needs before it is acknowledged; `None` in memory, where no write survives the
    /// process.
    #[must_use]
    pub fn durability(&self) -> Option<Durability> {
        match &self.rows {
            Rows::Disk(disk) => Some(disk.durability()),
            Rows::Memory(_) => None,
        }
    }

    /// The size of its files in bytes; 0 in memory.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        match &self.rows {
            Rows::Disk(disk) => disk.disk_bytes(),
            Rows::Memory(_) => 0,
        }
    }

    /// The free bytes on the file system; `None` in memory, or if the system does not report them.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        match &self.rows {
            Rows::Disk(disk) => disk.free_bytes().ok(),
            Rows::Memory(_) => None,
        }
    }

    /// The metrics of the disk; `None` in memory.
    pub(crate) fn meters(&self) -> Option<StoreMeters> {
        match &self.rows {
            Rows::Disk(disk) => Some(disk.meters().clone()),
            Rows::Memory(_) => None,
        }
    }

    /// The number of keys that have a row, deleted ones included. Rows that were there at the start are missing until
    /// they are counted.
    #[must_use]
    pub fn keys(&self) -> u64 {
        match &self.rows {
            Rows::Disk(disk) => disk.keys(),
            Rows::Memory(rows) => u64::try_from(locked(rows).len(Space::Objects)).unwrap_or(u64::MAX),
        }
    }

    /// The rows of the operation log, by rising number; none in memory.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn operations(&self) -> Result<Vec<(u64, Bytes)>, StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.operations(),
            Rows::Memory(_) => Ok(Vec::new()),
        }
    }

    /// Adds rows to the operation log and removes old ones. Does nothing in memory.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn log_operations(&self, added: Vec<(u64, Bytes)>, removed: Vec<u64>) -> Result<(), StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.log_operations(added, removed),
            Rows::Memory(_) => Ok(()),
        }
    }
}

impl Storage for Store {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.get(space, key),
            Rows::Memory(rows) => locked(rows).get(space, key),
        }
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: PageLimit) -> Result<Page, StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.scan(space, from, to, limit),
            Rows::Memory(rows) => locked(rows).scan(space, from, to, limit),
        }
    }

    fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        match &self.rows {
            Rows::Disk(disk) => disk.apply(batch)?,
            Rows::Memory(rows) => {
                let mut rows = locked(rows);
                let seq = rows.apply(batch)?;
                // No batch is ever undone here: a crash ends the whole process.
                rows.sync(seq);
            }
        }
        self.applied = Seq(self.applied.0 + 1);
        Ok(self.applied)
    }

    fn has_room(&self) -> bool {
        match &self.rows {
            Rows::Disk(disk) => disk.has_room(Room::Values),
            Rows::Memory(_) => true,
        }
    }

    fn free_space(&self) -> FreeSpace {
        match &self.rows {
            Rows::Disk(disk) => disk.free_space(),
            Rows::Memory(_) => FreeSpace::Ample,
        }
    }
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
