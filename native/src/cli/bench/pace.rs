//! Pacing of operations. In a closed loop the next one is due immediately; an open loop follows a fixed timetable.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// The bounds on the sleep between two checks of the timetable. Tokio's timers would be too coarse.
const SLEEP_MAX: Duration = Duration::from_millis(50);
const SLEEP_MIN: Duration = Duration::from_micros(50);

/// The pacing mode.
#[derive(Debug)]
pub(super) enum Pace {
    /// Closed loop: responses set the pace, until `end`.
    Closed { end: Instant },
    /// Open loop: the timetable sets the pace.
    Open(Arc<Timetable>),
}

/// Operations at even intervals.
#[derive(Debug)]
pub(super) struct Timetable {
    begin: Instant,
    rate: u32,
    total: u64,
    /// One permit for each operation that is due but not started. Closed when the run ends.
    due: Semaphore,
    begun: AtomicU64,
}

impl Pace {
    /// # Errors
    /// Fails if the timetable's thread cannot be spawned.
    pub(super) fn start(begin: Instant, length: Duration, rate: Option<u32>) -> io::Result<Self> {
        let end = begin + length;
        let Some(rate) = rate else { return Ok(Self::Closed { end }) };
        let total = u128::from(rate) * length.as_nanos() / Duration::from_secs(1).as_nanos();
        let total = u64::try_from(total).expect("a day at a million a second");
        let timetable = Arc::new(Timetable { begin, rate, total, due: Semaphore::new(0), begun: AtomicU64::new(0) });
        let kept = timetable.clone();
        thread::Builder::new().name("timetable".into()).spawn(move || kept.keep(end))?;
        Ok(Self::Open(timetable))
    }

    /// Waits until an operation is due, and returns its scheduled time. Returns `None` once the run has ended.
    pub(super) async fn next(&self) -> Option<Instant> {
        match self {
            Self::Closed { end } => Some(Instant::now()).filter(|now| now < end),
            Self::Open(timetable) => {
                if timetable.due.is_closed() {
                    return None;
                }
                // Closing revokes the permits of connections that have not woken up yet. They were idle in time, and by then
                // every operation is due.
                if let Ok(permit) = timetable.due.acquire().await {
                    permit.forget();
                }
                let next = |begun| (begun < timetable.total).then_some(begun + 1);
                Some(timetable.moment(timetable.begun.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).ok()?))
            }
        }
    }

    /// Returns the number of operations that were due but never started, because all connections stayed busy until the
    /// end.
    pub(super) fn never_begun(&self) -> u64 {
        match self {
            Self::Closed { .. } => 0,
            Self::Open(timetable) => timetable.total - timetable.begun.load(Ordering::Relaxed),
        }
    }

    /// Returns true for a closed loop, in which a connection must back off by itself after a failure.
    pub(super) const fn is_closed(&self) -> bool {
        matches!(self, Self::Closed { .. })
    }
}

impl Timetable {
    /// Returns the scheduled time of an operation.
    fn moment(&self, number: u64) -> Instant {
        let nanos = u128::from(number) * Duration::from_secs(1).as_nanos() / u128::from(self.rate);
        self.begin + Duration::from_nanos(u64::try_from(nanos).expect("within a day"))
    }

    /// Returns the number of operations that are due by `now`.
    fn due_at(&self, now: Instant) -> u64 {
        let since = now.saturating_duration_since(self.begin);
        let count = since.as_nanos() * u128::from(self.rate) / Duration::from_secs(1).as_nanos();
        u64::try_from(count).unwrap_or(u64::MAX).saturating_add(1).min(self.total)
    }

    fn keep(&self, end: Instant) {
        let mut released = 0;
        loop {
            let now = Instant::now();
            let due = self.due_at(now);
            self.due.add_permits(usize::try_from(due - released).expect("a day's operations"));
            released = due;
            if now >= end {
                return self.due.close();
            }
            let next = if due < self.total { self.moment(due) } else { end };
            thread::sleep(next.saturating_duration_since(now).clamp(SLEEP_MIN, SLEEP_MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_open_loop_keeps_its_schedule_and_skips_no_operation() {
        let begin = Instant::now();
        let length = Duration::from_millis(300);
        let pace = Pace::start(begin, length, Some(1_000)).expect("a thread");
        let mut moments = Vec::new();
        while let Some(moment) = pace.next().await {
            moments.push(moment);
            if moments.len() == 100 {
                // A connection that is stuck for a third of the time.
                let stuck = Instant::now();
                while stuck.elapsed() < length / 3 {
                    tokio::task::yield_now().await;
                }
            }
        }
        assert!(begin.elapsed() >= length);
        let begun = u64::try_from(moments.len()).expect("a few");
        assert_eq!(begun + pace.never_begun(), 300);
        assert!(begun > 100, "delayed operations start after the stall: {begun}");
        for (number, moment) in (0..).zip(&moments) {
            assert_eq!(*moment, begin + Duration::from_millis(number));
        }
    }

    #[test]
    fn idle_connections_start_the_last_operations_even_if_they_wake_after_the_end() {
        let begin = Instant::now();
        let timetable =
            Arc::new(Timetable { begin, rate: 1, total: 1, due: Semaphore::new(0), begun: AtomicU64::new(0) });
        let pace = Pace::Open(timetable.clone());
        let mut idle = [Box::pin(pace.next()), Box::pin(pace.next())];
        assert!(idle.iter_mut().all(|next| next.now_or_never().is_none()));
        timetable.keep(begin);
        assert_eq!(idle.map(FutureExt::now_or_never), [Some(Some(begin)), Some(None)]);
        assert_eq!(pace.never_begun(), 0);
    }

    #[tokio::test]
    async fn a_closed_loop_is_due_at_once_until_its_end() {
        let now = Instant::now();
        let pace = Pace::start(now, Duration::from_secs(60), None).expect("no thread");
        assert!(pace.next().await.is_some_and(|moment| moment >= now));
        let over = Pace::Closed { end: now };
        assert_eq!((over.next().await, over.never_begun()), (None, 0));
    }
}
