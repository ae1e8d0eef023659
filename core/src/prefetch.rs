//! Keeps a state machine from waiting for the disk. Before work that reads rows, it makes a dry run of the reads. If
//! the store has to load any of them, the work waits, and the state machine continues with other work.
//!
//! No result depends on a dry run. A read that none has announced is still correct, but may block.
//!
//! The range of a scan must not grow with the clock: each retry would then need more than was loaded.

use core::time::Duration;

use crate::storage::Storage;

/// The interval at which waiting work repeats its dry run. Requests also do so at every timer input.
pub const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A store that can load rows in the background.
pub trait Prefetch: Storage {
    /// Calls `reads`, and returns true if none of its reads from this store needs the disk. One that does finds no
    /// rows, and starts to load them. A read that has failed counts as loaded.
    fn is_loaded(&self, reads: &mut dyn FnMut()) -> bool;
}

type IsLoaded<S> = fn(&S, &mut dyn FnMut()) -> bool;

/// A state machine's access to [`Prefetch`], which its store need not implement.
#[derive(Clone, Debug)]
pub(crate) struct Prefetcher<S>(Option<IsLoaded<S>>);

impl<S> Prefetcher<S> {
    pub(crate) const DISABLED: Self = Self(None);

    pub(crate) fn enabled() -> Self
    where
        S: Prefetch,
    {
        Self(Some(S::is_loaded))
    }

    pub(crate) const fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Makes a dry run, and discards its result.
    pub(crate) fn is_loaded<T>(&self, storage: &S, reads: impl Fn() -> T) -> bool {
        self.0.is_none_or(|is_loaded| is_loaded(storage, &mut || drop(reads())))
    }
}
