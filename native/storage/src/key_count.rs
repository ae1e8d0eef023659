//! The number of object rows: the net change since startup, plus the initial rows once a thread has counted them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::{self, JoinHandle};

use quorate_core::storage::StorageError;

use super::engine::Count;

/// Dropping it stops the thread: a read may correct a flipped bit, and nothing may write to the files of a closed store.
pub(super) struct KeyCount {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    keys: AtomicI64,
    is_closing: AtomicBool,
}

impl KeyCount {
    /// Starts to count the initial rows.
    pub(super) fn start(initial: Count) -> Self {
        let shared = Arc::<Shared>::default();
        let counter = shared.clone();
        let count = move || {
            let terms = initial.take_while(|_| !counter.is_closing.load(Ordering::Relaxed));
            match terms.sum::<Result<u64, StorageError>>() {
                Ok(count) => _ = counter.keys.fetch_add(count.try_into().unwrap_or(i64::MAX), Ordering::Relaxed),
                Err(error) => tracing::warn!("cannot count the keys in the store: {error}"),
            }
        };
        let warn = |error: &_| tracing::warn!("cannot start the thread that counts the keys in the store: {error}");
        Self { shared, thread: thread::Builder::new().name("count-keys".into()).spawn(count).inspect_err(warn).ok() }
    }

    pub(super) fn add(&self, change: i64) {
        self.shared.keys.fetch_add(change, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        u64::try_from(self.shared.keys.load(Ordering::Relaxed)).unwrap_or(0)
    }
}

impl Drop for KeyCount {
    fn drop(&mut self) {
        self.shared.is_closing.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_ends_an_unfinished_count_and_releases_its_rows() {
        let rows = Arc::new(1);
        let endless = std::iter::repeat(rows.clone()).map(|row| Ok(*row));
        drop(KeyCount::start(Box::new(endless)));
        assert_eq!(Arc::strong_count(&rows), 1);
    }
}
