//! The client for strong keys, which are linearizable. [`Strong`] reads and writes them, [`Changes`] watches them, and
//! [`Lock`] is a distributed lock built on a key with a TTL.

mod entry;
mod list;
mod lock;
mod transaction;
mod waiter;
mod watch;

use std::ops::RangeBounds;
use std::time::{Duration, Instant};

use hyper::{Method, StatusCode};

pub use self::entry::{Change, Entry, Event, KeyChange, KeyEvent};
pub use self::list::Entries;
use self::list::Listing;
pub use self::lock::Lock;
pub use self::transaction::{Condition, Outcome, Step, StepResult, Transaction};
#[doc(hidden)]
pub use self::waiter::Waiter;
pub use self::watch::Changes;
use crate::api::{StrongAdvanceResponse, StrongDeletePrefixResponse, TtlUnit, encoded};
use crate::client::Client;
use crate::error::Error;
use crate::request::Request;
use crate::response::parse;
use crate::transport::Response;
use crate::value::Value;

/// The path of the strong keys.
const ROOT: &str = "/api/v1/strong";

/// The strong keys of a cluster. They are a separate keyspace from the eventual keys.
///
/// Operations are linearizable: every response, from any node, reflects all writes acknowledged before the request. A
/// transaction that is retried because a node did not respond is applied only once.
#[derive(Clone, Debug)]
pub struct Strong(Client);

/// The revisions of a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The revision of this write.
    pub revision: u64,
    /// The revision at which the key was created.
    pub created_revision: u64,
}

/// The outcome of a conditional write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The condition held.
    Written(Written),
    /// The condition failed, and nothing was changed. Holds the current entry, if any.
    Refused(Option<Entry>),
}

/// The precondition of a conditional write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// It does not exist.
    Absent,
    /// It was last modified at this revision.
    Revision(u64),
}

impl Client {
    /// Returns a handle to the strong keys.
    #[must_use]
    pub fn strong(&self) -> Strong {
        Strong(self.clone())
    }
}

impl Strong {
    /// Reads a key.
    pub async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        let response = self.read(key, "").await?;
        if response.status == StatusCode::NOT_FOUND { Ok(None) } else { entry::read(&response.body).map(Some) }
    }

    /// Reads a key, and returns the full response. Each parameter ends with `&`.
    #[doc(hidden)]
    pub async fn read(&self, key: &str, parameters: &str) -> Result<Response, Error> {
        let request = Request::get(format!("{ROOT}/data/{}?{parameters}", encoded(key)));
        self.0.execute(request, None).await
    }

    /// Writes a key, replacing its value.
    ///
    /// # Errors
    /// [`Error`]. If [`Error::may_appear`] is true, the write may have been applied.
    pub async fn put(&self, key: &str, value: impl Into<Value>) -> Result<Written, Error> {
        self.put_step(Step::Put { key: key.into(), value: value.into(), ttl: None }).await
    }

    /// As [`Self::put`], with a TTL, rounded up to whole seconds.
    ///
    /// # Errors
    /// As [`Self::put`].
    #[doc(alias("put_with_ttl", "expire"))]
    pub async fn put_for(&self, key: &str, value: impl Into<Value>, ttl: Duration) -> Result<Written, Error> {
        self.put_step(Step::Put { key: key.into(), value: value.into(), ttl: Some(ttl) }).await
    }

    async fn put_step(&self, put: Step) -> Result<Written, Error> {
        let outcome = self.transaction(&Transaction { then: vec![put], ..Transaction::default() }).await?;
        outcome.written().ok_or_else(|| Error::not_understood("unexpected response to a write"))
    }

    /// Performs a compare-and-swap: writes a key only if it is in the expected state.
    ///
    /// # Errors
    /// As [`Self::put`].
    #[doc(alias("compare_and_swap", "cas"))]
    pub async fn put_if(&self, key: &str, value: impl Into<Value>, expected: Expected) -> Result<Attempt, Error> {
        let condition = match expected {
            Expected::Absent => Condition::Absent(key.into()),
            Expected::Revision(revision) => Condition::Revision(key.into(), revision),
        };
        let then = vec![Step::Put { key: key.into(), value: value.into(), ttl: None }];
        let otherwise = vec![Step::Get(key.into())];
        let outcome = self.transaction(&Transaction { conditions: vec![condition], then, otherwise }).await?;
        match (outcome.written(), outcome.results.into_iter().next()) {
            (Some(written), _) => Ok(Attempt::Written(written)),
            (None, Some(StepResult::Found(found))) => Ok(Attempt::Refused(found)),
            (None, _) => Err(Error::not_understood("unexpected response to a write")),
        }
    }

    /// Deletes a key. Returns false if it did not exist.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn delete(&self, key: &str) -> Result<bool, Error> {
        let delete = Transaction { then: vec![Step::Delete(key.into())], ..Transaction::default() };
        Ok(self.transaction(&delete).await?.results == [StepResult::Deleted(true)])
    }

    /// Deletes all keys with a prefix, and returns their number.
    ///
    /// This is not atomic: keys are deleted in key order, in many transactions. Keys written concurrently may remain.
    ///
    /// # Errors
    /// [`Error`]. Some keys may have been deleted; call it again to delete the rest. An empty prefix is invalid: use
    /// [`Self::delete_all`].
    pub async fn delete_prefix(&self, prefix: &str) -> Result<u64, Error> {
        self.delete_prefix_with(Some(prefix), |_| {}).await
    }

    /// Deletes every strong key, and returns their number.
    ///
    /// # Errors
    /// As [`Self::delete_prefix`].
    pub async fn delete_all(&self) -> Result<u64, Error> {
        self.delete_prefix_with(None, |_| {}).await
    }

    /// As [`Self::delete_prefix`], and reports the number so far after each request. `None` deletes every key.
    #[doc(hidden)]
    pub async fn delete_prefix_with(&self, prefix: Option<&str>, mut progress: impl FnMut(u64)) -> Result<u64, Error> {
        let mut total = 0;
        let mut from = Some(String::new());
        while let Some(key) = from {
            let request = |keys: &str| {
                Request::change_strong(Method::DELETE, format!("{ROOT}/keys?{keys}&from={}&", encoded(&key)))
            };
            let StrongDeletePrefixResponse { deleted, next } = parse(&self.0.delete_page(prefix, request).await?.body)?;
            total += deleted;
            from = next;
            progress(total);
        }
        Ok(total)
    }

    /// Advances the revision far past `beyond`, and compacts the history. Returns the new revision.
    #[doc(hidden)]
    pub async fn advance(&self, beyond: u64) -> Result<u64, Error> {
        let request = Request::change_strong(Method::POST, format!("{ROOT}/advance?beyond={beyond}&"));
        parse(&self.0.execute(request, None).await?.body).map(|StrongAdvanceResponse { revision }| revision)
    }

    /// Executes a transaction atomically.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn transaction(&self, transaction: &Transaction) -> Result<Outcome, Error> {
        transaction.outcome(&self.transact(transaction.body()).await?.body)
    }

    /// Executes a transaction given as JSON. Returns the full response.
    #[doc(hidden)]
    pub async fn transact(&self, json: String) -> Result<Response, Error> {
        self.transact_with(json, TtlUnit::Seconds).await
    }

    /// As [`Self::transact`], with TTLs in this unit.
    #[doc(hidden)]
    pub async fn transact_with(&self, json: String, unit: TtlUnit) -> Result<Response, Error> {
        let sessions = &self.0.0.sessions;
        let session = self.0.0.sessions.take();
        let request =
            Request::post(format!("{ROOT}/transaction?{}", unit.query()), json, (session.id.clone(), session.number));
        let response = self.0.execute(request, None).await;
        // A session is not reused while its last transaction may still be applied.
        if response.as_ref().err().is_none_or(|error| !error.may_appear()) {
            sessions.release(session);
        }
        response
    }

    /// Lists the keys with a prefix in key order, from a consistent snapshot.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Entries {
        self.list_range(prefix, ..)
    }

    /// As [`Self::list`], for the keys in a range such as `"order/100".."order/200"`.
    #[must_use]
    pub fn list_range<'a>(&self, prefix: &str, range: impl RangeBounds<&'a str>) -> Entries {
        Entries::new(self.0.clone(), Listing::of(prefix, range))
    }

    /// As [`Self::list_range`], in descending order. Pass `..` for all keys with the prefix.
    #[must_use]
    #[doc(alias = "descending")]
    pub fn list_reverse<'a>(&self, prefix: &str, range: impl RangeBounds<&'a str>) -> Entries {
        Entries::new(self.0.clone(), Listing { is_reverse: true, ..Listing::of(prefix, range) })
    }

    /// Returns the keys with a prefix at the current revision, and all their changes after it.
    pub async fn watch_initial(&self, prefix: &str) -> Result<(Entries, Changes), Error> {
        let changes = self.watch(prefix, None).await?;
        let listing = Listing { at: Some(changes.revision()), ..Listing::of(prefix, ..) };
        Ok((Entries::new(self.0.clone(), listing), changes))
    }

    /// Watches the keys with a prefix for changes after the revision `since`, or from now on. Once this returns, no
    /// later change is missed.
    ///
    /// # Errors
    /// [`crate::ErrorKind::Compacted`] if the changes after that revision have been compacted: list the keys, and watch
    /// from there.
    pub async fn watch(&self, prefix: &str, since: Option<u64>) -> Result<Changes, Error> {
        Changes::begin(self.0.clone(), prefix, since).await
    }

    /// Waits for a lock, and acquires it. The lock is released when the [`Lock`] is dropped, or expires `ttl` after its
    /// last renewal. `ttl` is in whole seconds. Waiters are served in order of arrival; dropping the future leaves the queue.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn lock(&self, key: &str, ttl: Duration) -> Result<Lock, Error> {
        let mut waiter = Waiter::new(self.clone(), key, ttl);
        let acquired = waiter.acquire(None, |_| {}).await;
        waiter.leave().await;
        Ok(acquired?.expect("it waits without a deadline"))
    }

    /// Acquires a lock if it is free, and no other process waits for it.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn try_lock(&self, key: &str, ttl: Duration) -> Result<Option<Lock>, Error> {
        Waiter::new(self.clone(), key, ttl).acquire(Some(Instant::now()), |_| {}).await
    }
}
