//! The queue of a lock. Each waiter has a key `LOCK/.waiters/TICKET` with a TTL, and watches only the one before it. The
//! first watches the lock.
//!
//! The queue only decides whose turn it is. The lock's own key excludes other holders, also those that know no queue. So a
//! waiter that is paused, or misjudges its place, can cost fairness but never safety.

use std::pin::pin;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::lock::{Held, PAUSE, RENEWALS, holder, wait_for_change};
use super::{Condition, Entry, Lock, ROOT, Step, StepResult, Strong, Transaction};
use crate::api::{StrongEntry, StrongListResponse, encoded};
use crate::error::Error;
use crate::names::check_key;
use crate::request::{Request, random};
use crate::response::parse;
use crate::value::Value;

/// Follows the lock's name in the keys of its waiters, so that a token which allows the lock allows them too.
const QUEUE: &str = "/.waiters/";
/// The most waiters that one response lists. Behind more, a waiter watches the last of these.
const LISTED_MAX: usize = 10_000;
/// The longest time between two checks of the key ahead: a renewal can shorten a TTL without an event.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The time for leaving the queue. Otherwise the key expires.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// A process that wants a lock. Dropping it leaves the queue in the background.
#[derive(Debug)]
pub struct Waiter {
    strong: Strong,
    lock: String,
    ttl: Duration,
    /// Its key in the queue, from the moment that it may exist.
    place: Option<String>,
    /// The time of the last renewal of that key.
    renewed_at: Instant,
    /// True once it has a place, and has seen no waiter ahead. Later arrivals queue behind it.
    is_first: bool,
}

/// The key that must go before a waiter can proceed: the waiter ahead, or the lock.
struct Obstacle {
    key: String,
    held: Held,
}

impl Waiter {
    /// Creates a waiter. `ttl` is that of the lock, and of its place in the queue.
    #[must_use]
    pub fn new(strong: Strong, lock: &str, ttl: Duration) -> Self {
        Self { strong, lock: lock.into(), ttl, place: None, renewed_at: Instant::now(), is_first: false }
    }

    /// Waits for its turn, and takes the lock. Returns `None` at the deadline. Once it is in the queue, it passes the value
    /// of the lock's key to `on_wait`.
    pub async fn acquire(
        &mut self,
        deadline: Option<Instant>,
        on_wait: impl FnOnce(Option<&Value>),
    ) -> Result<Option<Lock>, Error> {
        let left = || deadline.map_or(Duration::MAX, |deadline| deadline.saturating_duration_since(Instant::now()));
        let mut on_wait = Some(on_wait);
        loop {
            let obstacle = match self.attempt().await {
                Ok(Ok(lock)) => return Ok(Some(lock)),
                Ok(Err(_)) if left().is_zero() => return Ok(None),
                Ok(Err(obstacle)) => obstacle,
                // Once it waits, it keeps waiting through an outage.
                Err(error) if error.is_retryable() && on_wait.is_none() && !left().is_zero() => {
                    sleep(PAUSE).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            if let Some(on_wait) = on_wait.take() {
                on_wait(self.join(obstacle.held.revision).await?.as_ref());
                // Those that have arrived together see each other only now, and would all watch the same key.
                continue;
            }
            if let Ok(waited) = timeout(left(), self.wait_behind(obstacle)).await {
                waited?;
            }
        }
    }

    /// Leaves the queue, so that the next waiter need not wait for the TTL.
    pub async fn leave(mut self) {
        if let Some(place) = self.place.take() {
            let _ = timeout(LEAVE_TIMEOUT, self.strong.delete(&place)).await;
        }
    }

    /// Takes the lock, if it is free and no waiter is ahead.
    async fn attempt(&mut self) -> Result<Result<Lock, Obstacle>, Error> {
        if !self.is_first {
            if let Some(ahead) = self.ahead().await? {
                return Ok(Err(ahead));
            }
            self.is_first = self.place.is_some();
        }
        match Lock::take(self.strong.clone(), &self.lock, self.ttl, self.place.as_deref()).await? {
            Ok(lock) => {
                self.place = None;
                Ok(Ok(lock))
            }
            Err(held) => Ok(Err(Obstacle { key: self.lock.clone(), held })),
        }
    }

    /// Returns the key of a waiter that has arrived at this revision; `None` if the lock's name leaves no space for it.
    /// A waiter that arrives after another has joined sees a higher revision, so the keys sort in order of arrival.
    fn place_at(&self, revision: u64) -> Option<String> {
        let place = format!("{}{QUEUE}{revision:016x}{:016x}", self.lock, random());
        check_key(&place).is_ok().then_some(place)
    }

    /// Returns the last waiter before this one.
    async fn ahead(&self) -> Result<Option<Obstacle>, Error> {
        if self.place_at(0).is_none() {
            return Ok(None);
        }
        let mut target = format!("{ROOT}/list?prefix={}&limit={LISTED_MAX}&", encoded(&(self.lock.clone() + QUEUE)));
        if let Some(place) = &self.place {
            target += &format!("to={}&", encoded(place));
        }
        let response = self.strong.0.execute(Request::get(target), None).await?;
        let StrongListResponse::<StrongEntry<'_>> { revision, keys, .. } = parse(&response.body)?;
        // A key without a TTL is no waiter's, and would block the queue forever.
        let Some(last) = keys.into_iter().rfind(|entry| entry.ttl_s.is_some()) else { return Ok(None) };
        Ok(Some(Obstacle { key: last.key.into(), held: Held { revision, ttl: last.ttl_s.map(Duration::from_secs) } }))
    }

    /// Joins the queue. Returns the value of the lock's key.
    async fn join(&mut self, revision: u64) -> Result<Option<Value>, Error> {
        self.place = self.place_at(revision);
        match self.renew_and_read(&self.lock.clone()).await {
            Ok(entry) => Ok(entry.map(|entry| entry.value)),
            // The next renewal writes the key.
            Err(error) if error.is_retryable() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns once the obstacle may have gone. Meanwhile it keeps its place.
    async fn wait_behind(&mut self, Obstacle { key, held }: Obstacle) -> Result<(), Error> {
        let strong = self.strong.clone();
        let mut changed = pin!(wait_for_change(&strong, &key, held.revision));
        let mut expires_in = held.ttl;
        // A renewal that is due goes first, or a lock that changes all the time would starve it.
        let mut pause_min = Duration::ZERO;
        loop {
            let renewal = (self.ttl / RENEWALS).saturating_sub(self.renewed_at.elapsed());
            // An expired key is absent at once, but its event may queue behind those of many others.
            let check = expires_in.unwrap_or(CHECK_INTERVAL_MAX).clamp(PAUSE, CHECK_INTERVAL_MAX);
            match timeout(renewal.min(check).max(pause_min), &mut changed).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(_)) => break,
                Err(_) => pause_min = PAUSE,
            }
            match self.renew_and_read(&key).await {
                Ok(Some(entry)) => expires_in = entry.ttl,
                Ok(None) => return Ok(()),
                Err(error) if error.is_retryable() => break,
                Err(error) => return Err(error),
            }
        }
        sleep(PAUSE).await;
        Ok(())
    }

    /// Renews its place, and reads a key. A place that has expired, for example in an outage, is taken again.
    async fn renew_and_read(&mut self, key: &str) -> Result<Option<Entry>, Error> {
        let read = vec![Step::Get(key.into())];
        let mut transaction = Transaction { conditions: Vec::new(), then: read.clone(), otherwise: read };
        if let Some(place) = &self.place {
            transaction.conditions.push(Condition::Exists(place.clone()));
            transaction.then.push(Step::Renew { key: place.clone(), ttl: Some(self.ttl) });
            transaction.otherwise.push(Step::Put { key: place.clone(), value: holder(), ttl: Some(self.ttl) });
        }
        let sent_at = Instant::now();
        let outcome = self.strong.transaction(&transaction).await?;
        self.renewed_at = sent_at;
        if !outcome.succeeded {
            // The places of those ahead may have expired too, and may be back.
            self.is_first = false;
        }
        match outcome.results.into_iter().next() {
            Some(StepResult::Found(entry)) => Ok(entry),
            _ => Err(Error::not_understood("unexpected response to a read")),
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if let Some(place) = self.place.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let strong = self.strong.clone();
            // If this fails, the key expires with its TTL.
            runtime.spawn(async move { strong.delete(&place).await });
        }
    }
}
