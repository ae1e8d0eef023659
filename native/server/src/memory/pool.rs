//! A budget of bytes that requests share. Unlike a semaphore, it serves small requests first, and keeps headroom for
//! them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};

/// A waiter's position in the queue: the bytes that it wants, and its sequence number.
type Place = (usize, u64);

#[derive(Debug, Default)]
pub(crate) struct Pool {
    state: Mutex<State>,
    /// Notified when a charge is refused or has to wait.
    pub(super) ran_short: Notify,
}

#[derive(Debug, Default)]
struct State {
    capacity: usize,
    used: usize,
    /// The part of `used` that waiters hold.
    parked: usize,
    waiters: BTreeMap<Place, Waiter>,
    waiters_max: Option<usize>,
    next: u64,
    /// True if a charge was refused since the last check for a shortage.
    has_refused: bool,
}

#[derive(Debug)]
struct Waiter {
    held: usize,
    granted: oneshot::Sender<()>,
}

impl State {
    /// Returns true if a charge leaves as much free as it takes, up to an eighth of the pool, so that large charges
    /// cannot starve small ones.
    fn fits(&self, bytes: usize) -> bool {
        self.used + bytes + bytes.min(self.capacity / 8) <= self.capacity
    }

    /// Returns the waiter to serve next. If waiters hold all the used bytes they would deadlock, so the one that holds
    /// most may overdraw the pool. This also lets a request that exceeds the pool run alone.
    fn next_served(&self) -> Option<Place> {
        let (smallest, _) = self.waiters.first_key_value()?;
        if self.fits(smallest.0) {
            return Some(*smallest);
        }
        if self.used > self.parked {
            return None;
        }
        self.waiters.iter().rev().max_by_key(|(_, waiter)| waiter.held).map(|(place, _)| *place)
    }

    fn enqueue(&mut self, bytes: usize, waiter: Waiter) -> Place {
        let place = (bytes, self.next);
        self.next += 1;
        self.parked += waiter.held;
        self.waiters.insert(place, waiter);
        if self.waiters_max.is_some_and(|max| self.waiters.len() > max)
            && let Some((_, largest)) = self.waiters.pop_last()
        {
            self.parked -= largest.held;
        }
        self.serve();
        place
    }

    fn serve(&mut self) {
        while let Some((place, waiter)) = self.next_served().and_then(|place| self.waiters.remove_entry(&place)) {
            self.used += place.0;
            self.parked -= waiter.held;
            // A waiter that is cancelled now returns the bytes itself.
            let _ = waiter.granted.send(());
        }
    }
}

impl Pool {
    pub(crate) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { capacity, ..State::default() }), ..Self::default() })
    }

    /// Creates a pool that rejects the largest waiter when there are too many.
    pub(super) fn with_waiters_max(capacity: usize, waiters_max: usize) -> Arc<Self> {
        let pool = Self::new(capacity);
        pool.state().waiters_max = Some(waiters_max);
        pool
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn capacity(&self) -> usize {
        self.state().capacity
    }

    pub(crate) fn used(&self) -> usize {
        self.state().used
    }

    /// Takes bytes that the caller can do without, if they are free.
    pub(crate) fn take_spare(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let mut state = self.state();
        state.fits(bytes).then(|| {
            state.used += bytes;
            Charge { pool: self.clone(), bytes }
        })
    }

    /// Takes bytes if they are free, and otherwise records a shortage.
    pub(crate) fn try_take(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        let charge = self.take_spare(bytes);
        if charge.is_none() {
            self.state().has_refused = true;
            self.ran_short.notify_one();
        }
        charge
    }

    /// Counts bytes that are allocated already, even beyond the capacity.
    pub(crate) fn force(self: &Arc<Self>, bytes: usize) -> Charge {
        self.state().used += bytes;
        Charge { pool: self.clone(), bytes }
    }

    /// Waits for bytes. Returns `None` if the caller is rejected. `held` is its charge on this pool while it waits.
    pub(crate) async fn take(self: Arc<Self>, bytes: usize, held: usize) -> Option<Charge> {
        if let Some(charge) = self.take_spare(bytes) {
            return Some(charge);
        }
        let (granted, is_granted) = oneshot::channel();
        let place = self.state().enqueue(bytes, Waiter { held, granted });
        self.ran_short.notify_one();
        let mut ticket = Ticket { pool: &self, place, is_granted };
        (&mut ticket.is_granted).await.ok()?;
        Some(Charge { pool: self.clone(), bytes })
    }

    /// Returns true if a request is waiting, or one was refused since the last call.
    pub(super) fn take_shortage(&self) -> bool {
        let mut state = self.state();
        std::mem::take(&mut state.has_refused) || !state.waiters.is_empty()
    }

    fn release(&self, bytes: usize) {
        let mut state = self.state();
        state.used -= bytes;
        state.serve();
    }
}

/// Undoes a wait that is cancelled.
struct Ticket<'a> {
    pool: &'a Pool,
    place: Place,
    is_granted: oneshot::Receiver<()>,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.state();
        if let Some(waiter) = state.waiters.remove(&self.place) {
            state.parked -= waiter.held;
        } else if self.is_granted.try_recv().is_ok() {
            state.used -= self.place.0;
        }
        state.serve();
    }
}

/// Bytes of a pool, which return to it on drop.
#[derive(Debug)]
pub(crate) struct Charge {
    pool: Arc<Pool>,
    bytes: usize,
}

impl Charge {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a charge of the same pool.
    pub(super) fn merge(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Releases the part of the charge that exceeds `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        if self.bytes > bytes {
            self.pool.release(self.bytes - bytes);
            self.bytes = bytes;
        }
    }

    /// Keeps the charge until the last reference to `bytes` is gone.
    pub(crate) fn attach(self, bytes: Bytes) -> Bytes {
        struct Charged {
            bytes: Bytes,
            _charge: Charge,
        }

        impl AsRef<[u8]> for Charged {
            fn as_ref(&self) -> &[u8] {
                &self.bytes
            }
        }

        Bytes::from_owner(Charged { bytes, _charge: self })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn large_charges_leave_headroom_for_smaller_ones() {
        let pool = Pool::new(800);
        let large: Vec<Charge> = std::iter::from_fn(|| pool.try_take(100)).collect();
        assert_eq!(large.len(), 7);
        assert!(pool.take_shortage() && !pool.take_shortage());
        assert!(pool.try_take(50).is_some());
    }

    #[test]
    fn the_smallest_waiter_is_served_first_and_a_cancelled_one_keeps_nothing() {
        let pool = Pool::new(800);
        let mut held = pool.force(800);
        let [mut large, mut small, mut cancelled] = [300, 100, 100].map(|bytes| Box::pin(pool.clone().take(bytes, 0)));
        assert!([&mut large, &mut small, &mut cancelled].into_iter().all(|waiter| waiter.now_or_never().is_none()));
        held.shrink_to(400);
        assert!((&mut large).now_or_never().is_none());
        let small = small.now_or_never().expect("served");
        drop((large, cancelled, small, held));
        assert_eq!(pool.used(), 0);
    }

    #[test]
    fn the_largest_waiter_is_rejected_when_the_queue_is_full() {
        let pool = Pool::with_waiters_max(800, 1);
        let held = pool.force(800);
        let [mut large, mut small] = [300, 100].map(|bytes| Box::pin(pool.clone().take(bytes, 0)));
        assert!([&mut large, &mut small].into_iter().all(|waiter| waiter.now_or_never().is_none()));
        drop(held);
        assert_eq!([large, small].map(|waiter| waiter.now_or_never().expect("decided").is_some()), [false, true]);
        assert_eq!(pool.used(), 0);
    }

    #[test]
    fn waiters_that_hold_the_whole_pool_proceed_one_at_a_time() {
        let pool = Pool::new(800);
        let (less, more) = (pool.force(300), pool.force(400));
        let [mut first, mut second] = [300, 400].map(|held| Box::pin(pool.clone().take(1_000, held)));
        assert!((&mut first).now_or_never().is_none());
        let overdraft = (&mut second).now_or_never().expect("it holds most");
        assert!((&mut first).now_or_never().is_none());
        drop((more, overdraft));
        assert!(first.now_or_never().is_some());
        drop(less);
    }
}
