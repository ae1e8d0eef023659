//! Distributed locks: a strong key with a TTL, which its holder renews. The key's creation revision is the fencing
//! token.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::sync::watch::{Receiver, Sender, channel};
use tokio::time::{sleep, sleep_until};

use super::{Condition, KeyChange, Outcome, Step, StepResult, Strong, Transaction, Written};
use crate::error::Error;
use crate::value::Value;

/// The number of renewals per TTL.
pub(super) const RENEWALS: u32 = 3;
/// The pause after a request that failed.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// The pause before a holder's watch is opened again.
const REWATCH_PAUSE: Duration = Duration::from_secs(1);

/// A distributed lock held by this process. Dropping it releases it in the background; [`Lock::release`] waits for the
/// release.
///
/// A process or machine can pause for longer than the lock's TTL. So pass [`Lock::fencing_token`] to the protected
/// resource, and have it reject tokens lower than the highest that it has seen.
#[derive(Debug)]
pub struct Lock {
    strong: Strong,
    key: String,
    written: Written,
    /// The time until which the lock is held for certain; `None` once it is lost.
    held_until: Receiver<Option<Instant>>,
    /// The error that has ended the renewals.
    rejection: Arc<OnceLock<Error>>,
    /// The renewal task, which is aborted on release or drop.
    renewing: Option<tokio::task::JoinHandle<()>>,
}

/// A key that another process holds.
pub(super) struct Held {
    /// A revision at which it was held.
    pub(super) revision: u64,
    /// The time until it expires, unless it is renewed.
    pub(super) ttl: Option<Duration>,
}

impl Lock {
    /// Takes the lock if it is free, and gives up a `place` in its queue in the same step.
    pub(super) async fn take(
        strong: Strong,
        key: &str,
        ttl: Duration,
        place: Option<&str>,
    ) -> Result<Result<Self, Held>, Error> {
        let mut sent_at = Instant::now();
        let mut then = vec![Step::Put { key: key.into(), value: holder(), ttl: Some(ttl) }];
        then.extend(place.map(|place| Step::Delete(place.into())));
        let conditions = vec![Condition::Absent(key.into())];
        let otherwise = vec![Step::Get(key.into())];
        let outcome = strong.transaction(&Transaction { conditions, then, otherwise }).await?;
        let Some(written) = outcome.written() else { return Ok(Err(Held::of(&outcome))) };
        let renewal = Transaction {
            conditions: vec![Condition::Revision(key.into(), written.revision)],
            then: vec![Step::Renew { key: key.into(), ttl: Some(ttl) }],
            otherwise: Vec::new(),
        };
        // After a slow response, for example across an election, little of the TTL is certain.
        if sent_at.elapsed() > ttl / RENEWALS {
            sent_at = Instant::now();
            let outcome = strong.transaction(&renewal).await?;
            if !outcome.succeeded {
                return Ok(Err(Held::of(&outcome)));
            }
        }
        // This is conservative: the nodes start the TTL later than `sent_at`.
        let (expiry, held_until) = channel(Some(sent_at + ttl));
        let rejection = Arc::new(OnceLock::new());
        let renewing = tokio::spawn(renew(strong.clone(), renewal, sent_at, ttl, expiry, rejection.clone()));
        Ok(Ok(Self { strong, key: key.into(), written, held_until, rejection, renewing: Some(renewing) }))
    }

    /// Returns the time until which the lock is certainly held. Renewals extend it, and it is `None` once the lock is
    /// lost.
    #[doc(hidden)]
    pub fn lease(&self) -> Receiver<Option<Instant>> {
        self.held_until.clone()
    }

    /// Returns the error with which the cluster has rejected a renewal, if that is why the lock is lost.
    #[doc(hidden)]
    #[must_use]
    pub fn rejection(&self) -> Option<&Error> {
        self.rejection.get()
    }

    /// Returns once the key is deleted or overwritten, sooner than the next renewal would notice. It costs a watch.
    #[doc(hidden)]
    pub async fn revoked(&self) {
        let mut since = self.written.revision;
        while wait_for_change(&self.strong, &self.key, since).await.is_err() {
            sleep(REWATCH_PAUSE).await;
            // The history may no longer reach back to the acquisition.
            let conditions = vec![Condition::Revision(self.key.clone(), self.written.revision)];
            match self.strong.transaction(&Transaction { conditions, ..Transaction::default() }).await {
                Ok(Outcome { succeeded: true, revision, .. }) => since = revision,
                Ok(_) => return,
                Err(_) => {}
            }
        }
    }

    /// Returns the fencing token, which increases with each new holder.
    #[must_use]
    pub const fn fencing_token(&self) -> u64 {
        self.written.created_revision
    }

    /// Returns true while no other process can hold the lock.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.held_until.borrow().is_some_and(|until| Instant::now() < until)
    }

    /// Returns once the lock is lost: it was deleted, or could not be renewed in time.
    pub async fn lost(&self) {
        let mut held_until = self.held_until.clone();
        loop {
            let Some(until) = *held_until.borrow_and_update() else { return };
            if Instant::now() >= until {
                return;
            }
            tokio::select! {
                () = sleep_until(until.into()) => {}
                changed = held_until.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Releases the lock. Returns false if it was already lost.
    ///
    /// # Errors
    /// [`Error`]. The lock then expires with its TTL.
    pub async fn release(mut self) -> Result<bool, Error> {
        self.renewing.take().iter().for_each(tokio::task::JoinHandle::abort);
        end(&self.strong, &self.key, self.written).await
    }
}

impl Held {
    fn of(outcome: &Outcome) -> Self {
        let ttl = match outcome.results.first() {
            Some(StepResult::Found(Some(entry))) => entry.ttl,
            _ => Some(Duration::ZERO),
        };
        Self { revision: outcome.revision, ttl }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let Some(renewing) = self.renewing.take() else { return };
        renewing.abort();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let strong = self.strong.clone();
            let key = std::mem::take(&mut self.key);
            let written = self.written;
            // If this fails, the lock expires with its TTL.
            runtime.spawn(async move { end(&strong, &key, written).await });
        }
    }
}

/// Waits until a key is written, deleted or expired, after a revision. Renewals are not changes.
pub(super) async fn wait_for_change(strong: &Strong, key: &str, revision: u64) -> Result<(), Error> {
    let mut changes = strong.watch(key, Some(revision)).await?;
    let is_of_key = |change: &KeyChange| match change {
        KeyChange::Put(entry) => entry.key == key,
        KeyChange::Deleted(deleted) => deleted == key,
    };
    while !changes.next().await?.keys.iter().any(is_of_key) {}
    Ok(())
}

/// Returns the value of the key of a lock or a waiter, which identifies this process to operators.
pub(super) fn holder() -> Value {
    let host = gethostname::gethostname().to_string_lossy().into_owned();
    serde_json::json!({ "host": host, "process": std::process::id() }).into()
}

/// Deletes the key, unless it has changed since the lock was acquired.
async fn end(strong: &Strong, key: &str, written: Written) -> Result<bool, Error> {
    let transaction = Transaction {
        conditions: vec![Condition::Revision(key.into(), written.revision)],
        then: vec![Step::Delete(key.into())],
        otherwise: Vec::new(),
    };
    Ok(strong.transaction(&transaction).await?.succeeded)
}

/// Renews the key until it is lost, and reports each new expiry time.
async fn renew(
    strong: Strong,
    renewal: Transaction,
    taken_at: Instant,
    ttl: Duration,
    expiry: Sender<Option<Instant>>,
    rejection: Arc<OnceLock<Error>>,
) {
    let mut next = taken_at + ttl / RENEWALS;
    loop {
        sleep_until(next.into()).await;
        let sent_at = Instant::now();
        match strong.transaction(&renewal).await {
            Ok(Outcome { succeeded: true, .. }) => {
                expiry.send_replace(Some(sent_at + ttl));
                next = sent_at + ttl / RENEWALS;
            }
            Ok(_) => break,
            Err(error) if !error.is_retryable() && !error.may_appear() => {
                rejection.get_or_init(|| error);
                break;
            }
            Err(_) => next = Instant::now() + PAUSE,
        }
    }
    expiry.send_replace(None);
}
