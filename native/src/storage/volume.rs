//! State that all parts of an open store share: the free space of its file system, its metrics, and its first failure.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use quorate_core::storage::StorageError;

use super::bits::wide;
use super::engine::is_damage;
use super::locked;
use crate::metrics::StoreMeters;

/// Free bytes that merges, compactions and sweeps leave alone.
const MARGIN_BYTES: u64 = 32 * 1_024 * 1_024;
/// With this many free bytes, the file system is not asked again for [`AMPLE_FOR`]: the node cannot write that much in
/// that time.
const AMPLE_BYTES: u64 = 2 * 1_024 * 1_024 * 1_024;
/// See [`AMPLE_BYTES`].
const AMPLE_FOR: Duration = Duration::from_millis(20);
/// The unit in which a disk fails to read.
const SECTOR_BYTES: usize = 4_096;

/// Returns the number of free bytes.
pub(super) type FreeBytes = Box<dyn Fn() -> Result<u64, StorageError> + Send + Sync>;

/// The file system of a store, as its parts see it.
pub(super) struct Volume {
    free_bytes: FreeBytes,
    pub(super) meters: StoreMeters,
    failure: OnceLock<StorageError>,
    /// The file that makes the next start salvage the store.
    corrupt_mark: Option<PathBuf>,
}

impl Volume {
    pub(super) fn new(free_bytes: FreeBytes, corrupt_mark: Option<PathBuf>) -> Self {
        Self { free_bytes, meters: StoreMeters::new(), failure: OnceLock::new(), corrupt_mark }
    }

    /// A volume that is never full.
    #[cfg(test)]
    pub(super) fn unbounded() -> std::sync::Arc<Self> {
        Self::new(Box::new(|| Ok(u64::MAX)), None).into()
    }

    pub(super) fn free_bytes(&self) -> Result<u64, StorageError> {
        (self.free_bytes)()
    }

    /// The bytes that background work may write.
    pub(super) fn usable_bytes(&self) -> u64 {
        self.free_bytes().unwrap_or(0).saturating_sub(MARGIN_BYTES)
    }

    /// The error after which nothing can be written any more, if there was one.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.failure.get()
    }

    /// Records a failure. An earlier one is kept: it shows the cause.
    pub(super) fn fail(&self, error: &StorageError) {
        let _ = self.failure.set(error.clone());
    }

    /// Reports a flipped bit that was corrected.
    pub(super) fn corrected(&self, place: impl Display) {
        self.meters.damaged_reads.inc();
        tracing::warn!("corrected a flipped bit in {place}; no data was lost, but check this disk");
    }

    /// Records corruption that cannot be corrected in place: the store fails, and the next start salvages it.
    pub(super) fn corrupt(&self, reason: impl Display) -> StorageError {
        let error = StorageError::Corrupt(reason.to_string());
        if let Some(mark) = &self.corrupt_mark
            && let Err(error) = File::create(mark)
        {
            tracing::warn!("cannot create {}: {error}", mark.display());
        }
        self.fail(&error);
        error
    }
}

impl std::fmt::Debug for Volume {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Volume").field("failure", &self.failure).finish_non_exhaustive()
    }
}

/// Asks the file system of a directory for its free bytes.
pub(super) fn free_bytes_of(directory: &Path) -> FreeBytes {
    let directory = directory.to_owned();
    remembered(move || {
        let found = rustix::fs::statvfs(&directory).map_err(|error| StorageError::Io(error.to_string()))?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    })
}

/// Caches the result of `look` for [`AMPLE_FOR`] if there are plenty of bytes.
fn remembered(look: impl Fn() -> Result<u64, StorageError> + Send + Sync + 'static) -> FreeBytes {
    let seen = Mutex::new(None);
    Box::new(move || {
        let mut seen = locked(&seen);
        match *seen {
            Some((at, bytes)) if bytes >= AMPLE_BYTES && Instant::elapsed(&at) < AMPLE_FOR => Ok(bytes),
            _ => {
                let bytes = look()?;
                *seen = Some((Instant::now(), bytes));
                Ok(bytes)
            }
        }
    })
}

/// Reads a whole file. Bad sectors are read as zeros, which then fail their checksums.
pub(super) fn readable_content(file: &File) -> io::Result<Vec<u8>> {
    let mut content = vec![0; usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?];
    if file.read_exact_at(&mut content, 0).is_ok() {
        return Ok(content);
    }
    for (number, sector) in content.chunks_mut(SECTOR_BYTES).enumerate() {
        match file.read_exact_at(sector, wide(number * SECTOR_BYTES)) {
            Err(error) if is_damage(&error) => sector.fill(0),
            read => read?,
        }
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn free_bytes_are_cached_only_while_there_are_plenty() {
        for (bytes, looks_expected) in [(AMPLE_BYTES - 1, 3), (0, 3), (AMPLE_BYTES, 1)] {
            let looks = Arc::new(AtomicU64::new(0));
            let counted = looks.clone();
            let free = remembered(move || {
                counted.fetch_add(1, Ordering::SeqCst);
                Ok(bytes)
            });
            let began = Instant::now();
            for _ in 0..3 {
                assert_eq!(free(), Ok(bytes));
            }
            let looks = looks.load(Ordering::SeqCst);
            assert!(looks == looks_expected || began.elapsed() >= AMPLE_FOR && looks <= 3, "{looks} for {bytes}");
        }
    }
}
