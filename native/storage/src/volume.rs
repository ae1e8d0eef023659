//! State that all parts of an open store share: the free space of its file system, its metrics, and its first failure.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};

use quorate_core::storage::StorageError;

use super::bits::wide;
use super::engine::is_media_error;
use crate::StoreMeters;
use crate::blocking::{blocking, is_on_event_loop};

/// The free space that merges, compactions and sweeps must leave unused.
const MARGIN_BYTES: u64 = 32 * 1_024 * 1_024;
/// The free space is cached for [`AMPLE_FOR`] per this many bytes of it: the node cannot write that much in that time.
const AMPLE_BYTES: u64 = 2 * 1_024 * 1_024 * 1_024;
/// See [`AMPLE_BYTES`].
const AMPLE_FOR: Duration = Duration::from_millis(20);
/// The longest time for which it is cached.
const CACHED_FOR_MAX: Duration = Duration::from_secs(1);
/// The granularity of a disk's read errors.
const SECTOR_BYTES: usize = 4_096;

/// Returns the number of free bytes.
pub(super) type FreeBytes = Box<dyn Fn() -> Result<u64, StorageError> + Send + Sync>;

/// The file system of a store, and the state that the store's parts share.
pub(super) struct Volume {
    free_bytes: FreeBytes,
    pub(super) meters: StoreMeters,
    failure: OnceLock<StorageError>,
    /// The marker file that makes the next startup salvage the store.
    corrupt_mark: Option<PathBuf>,
}

impl Volume {
    pub(super) fn new(free_bytes: FreeBytes, corrupt_mark: Option<PathBuf>) -> Self {
        Self { free_bytes, meters: StoreMeters::new(), failure: OnceLock::new(), corrupt_mark }
    }

    /// Returns a volume that is never full.
    #[cfg(test)]
    pub(super) fn unbounded() -> std::sync::Arc<Self> {
        Self::new(Box::new(|| Ok(u64::MAX)), None).into()
    }

    pub(super) fn free_bytes(&self) -> Result<u64, StorageError> {
        (self.free_bytes)()
    }

    /// Returns the space that background work may use.
    pub(super) fn usable_bytes(&self) -> u64 {
        self.free_bytes().unwrap_or(0).saturating_sub(MARGIN_BYTES)
    }

    /// Returns the fatal error that has stopped all writes, if any.
    pub(super) fn failure(&self) -> Option<&StorageError> {
        self.failure.get()
    }

    /// Records a failure. Only the first is kept, because it shows the cause.
    pub(super) fn fail(&self, error: &StorageError) {
        let _ = self.failure.set(error.clone());
    }

    /// Reports the correction of a flipped bit.
    pub(super) fn corrected(&self, place: impl Display) {
        self.meters.corrupt_reads.inc();
        tracing::warn!("corrected a flipped bit in {place}; no data was lost, but check this disk");
    }

    /// Records corruption that cannot be corrected in place: the store fails, and the next startup salvages it.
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

/// Returns a function that queries the free space on a directory's file system.
pub(super) fn free_bytes_of(directory: &Path) -> FreeBytes {
    let directory = directory.to_owned();
    cached(move || {
        let found = rustix::fs::statvfs(&directory).map_err(|error| StorageError::Io(error.to_string()))?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    })
}

/// Caches the result of `query` while there is ample free space.
fn cached(query: impl Fn() -> Result<u64, StorageError> + Send + Sync + 'static) -> FreeBytes {
    let seen = RwLock::new(None);
    Box::new(move || {
        let now = Instant::now();
        let last = *seen.read().unwrap_or_else(PoisonError::into_inner);
        // A network file system may take long to respond, so an event loop would have to change threads. Other threads
        // spare it that by renewing the result early.
        if let Some(Reading { bytes, renew_at, expires_at }) = last
            && (now < renew_at || now < expires_at && is_on_event_loop())
        {
            return Ok(bytes);
        }
        let bytes = blocking(&query)?;
        let lifetime = CACHED_FOR_MAX.min(AMPLE_FOR * u32::try_from(bytes / AMPLE_BYTES).unwrap_or(u32::MAX));
        let reading = Reading { bytes, renew_at: now + lifetime / 2, expires_at: now + lifetime };
        *seen.write().unwrap_or_else(PoisonError::into_inner) = Some(reading);
        Ok(bytes)
    })
}

/// A cached amount of free space.
#[derive(Clone, Copy)]
struct Reading {
    bytes: u64,
    renew_at: Instant,
    expires_at: Instant,
}

/// Reads a whole file. Bad sectors are read as zeros, which then fail their checksums.
pub(super) fn readable_content(file: &File) -> io::Result<Vec<u8>> {
    let mut content = vec![0; usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?];
    if file.read_exact_at(&mut content, 0).is_ok() {
        return Ok(content);
    }
    for (number, sector) in content.chunks_mut(SECTOR_BYTES).enumerate() {
        match file.read_exact_at(sector, wide(number * SECTOR_BYTES)) {
            Err(error) if is_media_error(&error) => sector.fill(0),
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
        for (bytes, queries_expected) in [(AMPLE_BYTES - 1, 3), (0, 3), (AMPLE_BYTES, 1)] {
            let queries = Arc::new(AtomicU64::new(0));
            let counted = queries.clone();
            let free = cached(move || {
                counted.fetch_add(1, Ordering::SeqCst);
                Ok(bytes)
            });
            let began = Instant::now();
            for _ in 0..3 {
                assert_eq!(free(), Ok(bytes));
            }
            let queries = queries.load(Ordering::SeqCst);
            assert!(
                queries == queries_expected || began.elapsed() >= AMPLE_FOR / 2 && queries <= 3,
                "{queries} for {bytes}"
            );
        }
    }
}
