//! Opens the store of a data directory, and salvages it first if it is corrupt.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;
use std::sync::Arc;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::storage::StorageError;

use super::directory::{DataDirectory, DirectoryError, FORMAT_FILE, JOURNAL, STORE};
use super::disk::Disk;
use super::salvage::{Caller, Salvaged, salvage};
use super::volume::{Volume, free_bytes_of};
use super::{CacheSize, DiskEngine};
use crate::Durability;

/// An error while opening a store. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The database inside the directory cannot be opened.
    #[error("the database in {path} cannot be opened: {source}; {}", advice(source))]
    Database {
        /// The path of the directory.
        path: String,
        /// The error of the engine.
        source: StorageError,
    },
    /// The store has lost rows that other nodes may not have.
    #[error(
        "the store in {path} is corrupt, and other nodes may not have what is unreadable: {losses}. Nothing was changed. To \
         continue with the readable rows, run `quorate repair --data-dir {}` and start this node again",
        quoted(path)
    )]
    Corrupt {
        /// The path of the directory.
        path: String,
        /// A description of the unreadable parts.
        losses: String,
    },
    /// The store is corrupt, and no rows can be read from it.
    #[error(
        "the store in {path} is corrupt and cannot be salvaged: {reason}. Nothing was changed. Start this node with an empty \
         --data-dir: with --seed-nodes it pulls its data from the other nodes; a single node needs `quorate restore`"
    )]
    NotSalvaged {
        /// The path of the directory.
        path: String,
        /// The reason why the salvage failed.
        reason: String,
    },
    /// There is no store to repair.
    #[error("{0} is not a data directory of quorate: pass the --data-dir of the node")]
    Missing(String),
}

fn advice(error: &StorageError) -> &'static str {
    match error {
        StorageError::Full => "free some space on its file system, and retry",
        _ => "if the error persists, start this node with an empty --data-dir: it pulls its data from the other nodes",
    }
}

/// Quotes a path as a single shell word.
fn quoted(path: &str) -> String {
    let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    if is_plain { path.into() } else { format!("'{}'", path.replace('\'', r"'\''")) }
}

pub(super) fn absolute_path(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string()
}

/// Fails if the directory holds a store, which an in-memory node would ignore.
pub(super) fn check_no_store(path: &Path) -> Result<(), OpenError> {
    let Ok(Some(made)) = DataDirectory::engine_of(path) else { return Ok(()) };
    Err(DirectoryError::NotInMemory { path: path.into(), made }.into())
}

/// Opens the store in a directory, creating it if necessary.
pub(super) fn open(
    path: &Path,
    engine: DiskEngine,
    durability: Durability,
    cache: CacheSize,
) -> Result<Disk, OpenError> {
    let directory = Arc::new(DataDirectory::open(path, engine, |store| engine.make(store))?);
    let mark = DataDirectory::corrupt_mark(path);
    let open =
        || Disk::open(&directory, Volume::new(free_bytes_of(path), Some(mark.clone())).into(), durability, cache);
    let failed = |source| OpenError::Database { path: path.display().to_string(), source };
    if !mark.exists() {
        match open() {
            Err(error) if matches!(error, StorageError::Corrupt(_)) || mark.exists() => tracing::warn!("{error}"),
            opened => return opened.map_err(failed),
        }
    }
    tracing::warn!("the store in {} is corrupt: copying its readable rows into a new one", path.display());
    let salvaged = salvage_in(path, &directory, Caller::Node)?;
    if !salvaged.is_self_healing() {
        return Err(OpenError::Corrupt { path: absolute_path(path), losses: salvaged.losses() });
    }
    tracing::warn!("{}", salvaged.summary());
    open().inspect(|disk| disk.meters().corrupt_reads.inc()).map_err(failed)
}

/// Rebuilds the store of a stopped node from its readable rows, accepting any data loss.
pub fn repair(path: &Path) -> Result<Salvaged, OpenError> {
    let engine = DataDirectory::engine_of(path)?.ok_or_else(|| OpenError::Missing(absolute_path(path)))?;
    let directory = DataDirectory::open(path, engine, |store| engine.make(store))?;
    let failed = |source| DirectoryError::Io { path: path.into(), source };
    let owner = fs::metadata(directory.store()).or_else(|_| fs::metadata(path)).map_err(failed)?;
    let salvaged = salvage_in(path, &directory, Caller::Operator)?;
    // The operator may be root while the node runs as another user.
    if rustix::process::geteuid().is_root() {
        for name in JOURNAL.into_iter().chain([STORE, FORMAT_FILE]) {
            chown_recursively(&path.join(name), &owner).map_err(failed)?;
        }
    }
    Ok(salvaged)
}

fn salvage_in(path: &Path, directory: &DataDirectory, caller: Caller) -> Result<Salvaged, OpenError> {
    let volume = Volume::new(free_bytes_of(path), None).into();
    // Releases before 0.3.0 would misread the salvaged store.
    directory.need(ClusterVersion::OLDEST).and_then(|()| salvage(directory, &volume, caller)).map_err(|error| {
        match error {
            StorageError::Corrupt(reason) => OpenError::NotSalvaged { path: absolute_path(path), reason },
            source => OpenError::Database { path: absolute_path(path), source },
        }
    })
}

pub(super) fn chown_recursively(path: &Path, owner: &fs::Metadata) -> io::Result<()> {
    lchown(path, Some(owner.uid()), Some(owner.gid()))?;
    if fs::symlink_metadata(path)?.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| chown_recursively(&entry?.path(), owner))?;
    }
    Ok(())
}
