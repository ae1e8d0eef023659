//! The cached key counts of one port, and the budget for counting. `keyspace::census` fills it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// Counting takes at most one part in this many of the time.
const TIME_SHARE: u32 = 20;
/// The time for which it may run at full speed after a rest.
const BURST: Duration = Duration::from_secs(2);
/// The most that one page costs. A slower one has mostly waited, for example for an election.
const PAGE_COST_MAX: Duration = Duration::from_millis(250);
/// The time without a request after which a count is abandoned, and its result is dropped.
const RETENTION: Duration = Duration::from_mins(10);

/// The keys of one database.
#[derive(Clone, Copy, Default)]
pub(crate) struct Count {
    pub(crate) keys: u64,
    pub(crate) expires: u64,
    pub(crate) ttl_sum_ms: u128,
}

/// The databases that have keys.
pub(crate) type Databases = BTreeMap<u8, Count>;

/// What is known about the keys with some prefixes.
#[derive(Clone)]
pub(crate) struct Census {
    /// The result of the last complete count, and how long that took.
    pub(crate) databases: Databases,
    pub(crate) took: Duration,
    /// The start of the count in progress.
    pub(crate) begun: Option<Instant>,
    pub(crate) requested: Instant,
}

impl Census {
    pub(crate) fn is_wanted(&self) -> bool {
        self.requested.elapsed() < RETENTION
    }
}

#[derive(Default)]
pub(crate) struct KeyCounts(Mutex<State>);

#[derive(Default)]
struct State {
    by_prefixes: BTreeMap<Vec<String>, watch::Sender<Census>>,
    /// The time at which the whole burst is available again.
    rested: Option<Instant>,
}

impl KeyCounts {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the census that all tokens with these prefixes share.
    pub(crate) fn of(&self, prefixes: &[String]) -> watch::Sender<Census> {
        let (requested, all) = (Instant::now(), &mut self.state().by_prefixes);
        all.retain(|_, census| census.borrow().is_wanted());
        let empty = Census { databases: Databases::new(), took: Duration::ZERO, begun: None, requested };
        let census = all.entry(prefixes.to_vec()).or_insert_with(|| watch::Sender::new(empty));
        // Wakes none of those that wait for the result.
        census.send_if_modified(|census| {
            census.requested = requested;
            false
        });
        census.clone()
    }

    /// Charges the time of one page to the budget.
    pub(crate) fn charge(&self, time: Duration) {
        let (now, rested) = (Instant::now(), &mut self.state().rested);
        *rested = Some(rested.unwrap_or(now).max(now) + time.min(PAGE_COST_MAX) * TIME_SHARE);
    }

    /// Returns the time until the budget allows another page.
    pub(crate) fn delay(&self) -> Duration {
        self.state().rested.map_or(Duration::ZERO, |rested| rested.duration_since(Instant::now() + BURST * TIME_SHARE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn counting_is_throttled_after_a_burst_and_abandoned_without_requests() {
        let (counts, page) = (KeyCounts::default(), BURST / 100);
        let census = counts.of(&[]);
        (0..100).for_each(|_| counts.charge(page));
        assert_eq!(counts.delay(), Duration::ZERO);
        counts.charge(page);
        assert_eq!((counts.delay(), census.borrow().is_wanted()), (page * TIME_SHARE, true));
        tokio::time::advance(RETENTION).await;
        assert_eq!((counts.delay(), census.borrow().is_wanted()), (Duration::ZERO, false));
    }
}
