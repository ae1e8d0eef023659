//! Group commit: callers that need a flush or an fsync while one is in progress share the next one. This module does no
//! I/O itself.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The number of batches written, and how many of them are flushed and durable.
#[derive(Debug, Default)]
pub(super) struct Barrier {
    written: AtomicU64,
    /// The last batch that must survive a power failure.
    promised: AtomicU64,
    flushed: Step,
    durable: Step,
}

/// The progress of one stage of persistence: flush or fsync.
#[derive(Debug, Default)]
struct Step {
    upto: AtomicU64,
    turn: Mutex<()>,
}

impl Barrier {
    /// Counts a batch; call it after each write. `is_promise` is true if the batch must be fsynced, whatever the
    /// durability mode, before a state machine is notified of it.
    pub(super) fn wrote(&self, is_promise: bool) {
        let batch = self.written.fetch_add(1, Ordering::AcqRel) + 1;
        if is_promise {
            self.promised.fetch_max(batch, Ordering::AcqRel);
        }
    }

    /// Returns whether a batch that must survive a power failure is not durable yet.
    pub(super) fn needs_sync(&self) -> bool {
        self.promised.load(Ordering::Acquire) > self.durable.upto.load(Ordering::Acquire)
    }

    /// Blocks until the operating system has everything written before the call. Calls `flush` unless another caller's
    /// flush has already covered those writes.
    ///
    /// # Errors
    /// The error of `flush`, in which case no further batch counts as flushed.
    pub(super) fn flush<E>(&self, flush: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        self.flushed.wait(&self.written, flush)
    }

    /// Like [`Self::flush`], but blocks until the writes are durable. `sync` performs the fsync.
    ///
    /// # Errors
    /// The error of `sync`, in which case no further batch counts as durable.
    pub(super) fn sync<E>(&self, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        self.durable.wait(&self.written, sync)?;
        self.flushed.upto.fetch_max(self.durable.upto.load(Ordering::Acquire), Ordering::AcqRel);
        Ok(())
    }
}

impl Step {
    fn wait<E>(&self, written: &AtomicU64, take: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let needed = written.load(Ordering::Acquire);
        if self.upto.load(Ordering::Acquire) >= needed {
            return Ok(());
        }
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        if self.upto.load(Ordering::Acquire) >= needed {
            return Ok(());
        }
        let covered = written.load(Ordering::Acquire);
        take()?;
        self.upto.fetch_max(covered, Ordering::AcqRel);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;

    /// Returns how many of the calls performed the step themselves.
    fn taken(
        calls: usize,
        call: impl Fn(&mut dyn FnMut() -> Result<(), Infallible>) -> Result<(), Infallible>,
    ) -> usize {
        let mut taken = 0;
        for _ in 0..calls {
            call(&mut || {
                taken += 1;
                Ok(())
            })
            .expect("works");
        }
        taken
    }

    #[test]
    fn a_completed_flush_or_sync_is_not_repeated() {
        let barrier = Barrier::default();
        assert_eq!(taken(2, |step| barrier.sync(step)), 0);
        barrier.wrote(false);
        barrier.wrote(false);
        assert_eq!(taken(2, |step| barrier.flush(step)), 1);
        assert_eq!(taken(2, |step| barrier.sync(step)), 1);
        barrier.wrote(false);
        assert_eq!(taken(2, |step| barrier.sync(step)), 1);
        assert_eq!(taken(2, |step| barrier.flush(step)), 0, "a sync implies a flush");
    }

    #[test]
    fn a_promise_batch_needs_a_sync_until_it_is_durable() {
        let barrier = Barrier::default();
        barrier.wrote(false);
        assert!(!barrier.needs_sync());
        barrier.wrote(true);
        barrier.wrote(false);
        taken(1, |step| barrier.flush(step));
        assert!(barrier.needs_sync());
        taken(1, |step| barrier.sync(step));
        assert!(!barrier.needs_sync());
    }

    #[test]
    fn a_failed_sync_makes_nothing_durable() {
        let barrier = Barrier::default();
        barrier.wrote(true);
        assert_eq!(barrier.sync(|| Err("disk")), Err("disk"));
        assert!(barrier.needs_sync());
        assert_eq!(taken(1, |step| barrier.sync(step)), 1);
    }

    #[test]
    fn no_caller_returns_before_its_own_write_is_synced() {
        // A model of the journal: the number of writes, and how many of them an fsync has covered.
        let (written, synced, barrier) = (AtomicU64::new(0), AtomicU64::new(0), Barrier::default());
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..1_000 {
                        let own = written.fetch_add(1, Ordering::SeqCst) + 1;
                        barrier.wrote(false);
                        barrier
                            .sync(|| {
                                synced.fetch_max(written.load(Ordering::SeqCst), Ordering::SeqCst);
                                Ok::<_, Infallible>(())
                            })
                            .expect("works");
                        assert!(synced.load(Ordering::SeqCst) >= own);
                    }
                });
            }
        });
    }
}
