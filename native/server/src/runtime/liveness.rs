//! A liveness probe for a thread. It is read without involving the thread, so it responds immediately however busy that
//! is.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::time::Time;

/// The value while the thread is idle.
const WAITING: u64 = u64::MAX;

/// The start time of a thread's current turn. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Pulse(Arc<AtomicU64>);

impl Pulse {
    pub(super) fn new() -> Self {
        Self(Arc::new(AtomicU64::new(WAITING)))
    }

    /// Marks the start of a turn.
    pub(super) fn begin(&self, now: Time) {
        self.0.store(now.0, Ordering::Relaxed);
    }

    /// Marks the end of a turn.
    pub(super) fn end(&self) {
        self.0.store(WAITING, Ordering::Relaxed);
    }

    /// Returns the time spent in the current turn.
    pub(super) fn busy(&self, now: Time) -> Duration {
        match self.0.load(Ordering::Relaxed) {
            WAITING => Duration::ZERO,
            began => Duration::from_nanos(now.0.saturating_sub(began)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_turn_counts_as_busy() {
        let (pulse, second) = (Pulse::new(), |number| Time::ZERO + Duration::from_secs(number));
        assert_eq!(pulse.busy(second(100)), Duration::ZERO);
        pulse.begin(second(100));
        assert_eq!(pulse.busy(second(107)), Duration::from_secs(7));
        pulse.end();
        assert_eq!(pulse.busy(second(200)), Duration::ZERO);
    }
}
