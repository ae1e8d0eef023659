//! The strong keys as a program sees them: one truth for all clients. [`Strong`] reads and changes them, [`Changes`] follows
//! them, and [`Lock`] is one of them with a deadline.

mod entry;
mod group;
mod list;
mod lock;
mod sessions;
mod transaction;
mod watch;

use std::time::Duration;

use hyper::{Method, StatusCode};
use percent_encoding::utf8_percent_encode;
use serde::Deserialize;

pub use self::entry::{Change, Entry, Event, KeyChange, KeyEvent};
pub(crate) use self::group::Group;
pub(super) use self::group::Known;
pub use self::list::Entries;
pub use self::lock::Lock;
pub(super) use self::sessions::Sessions;
pub use self::transaction::{Condition, Outcome, Step, StepResult, Transaction};
pub use self::watch::Changes;
use super::Client;
use super::ask::{Ask, RESERVED};
use super::error::Error;
use super::session::Answer;
use super::value::Value;

/// The path of the strong keys.
pub(super) const ROOT: &str = "/api/v1/strong";

/// The strong keys of a cluster. They have nothing to do with the other keys of the same names.
///
/// Every answer shows all that was acknowledged before the request, whichever node gives it. A transaction that is sent again,
/// because a node did not answer, is carried out once.
#[derive(Clone, Debug)]
pub struct Strong(Client);

/// A key that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The revision of this write.
    pub revision: u64,
    /// The revision at which the key began to exist.
    pub created_revision: u64,
}

/// The outcome of a write with a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The condition held.
    Written(Written),
    /// It did not, and nothing was changed. Returns what is there.
    Refused(Option<Entry>),
}

/// The state that a key must have before a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// It does not exist.
    Absent,
    /// It was changed last at this revision.
    Revision(u64),
}

impl Client {
    /// The strong keys of the cluster.
    #[must_use]
    pub fn strong(&self) -> Strong {
        Strong(self.clone())
    }
}

impl Strong {
    /// Reads a key.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        let answer = self.read(key, "").await?;
        if answer.status == StatusCode::NOT_FOUND { Ok(None) } else { entry::read(&answer.body).map(Some) }
    }

    /// A read, and the whole answer to it. Each parameter ends with `&`.
    pub(in crate::client) async fn read(&self, key: &str, parameters: &str) -> Result<Answer, Error> {
        let ask = Ask::get(format!("{ROOT}/data/{}?{parameters}", utf8_percent_encode(key, RESERVED)));
        self.0.carry_out(ask, None).await
    }

    /// Writes a key in place of its value.
    ///
    /// # Errors
    /// [`Error`]; [`Error::may_appear`] says whether it may have been written all the same.
    pub async fn put(&self, key: &str, value: impl Into<Value>) -> Result<Written, Error> {
        self.put_step(Step::Put { key: key.into(), value: value.into(), ttl: None }).await
    }

    /// As [`Self::put`], for a key that ends after a time, in whole seconds.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn put_for(&self, key: &str, value: impl Into<Value>, ttl: Duration) -> Result<Written, Error> {
        self.put_step(Step::Put { key: key.into(), value: value.into(), ttl: Some(ttl) }).await
    }

    async fn put_step(&self, put: Step) -> Result<Written, Error> {
        let outcome = self.transaction(&Transaction { then: vec![put], ..Transaction::default() }).await?;
        outcome.written().ok_or_else(|| Error::not_understood("a write was answered with something else"))
    }

    /// Writes a key if it is as expected.
    ///
    /// # Errors
    /// As [`Self::put`].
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
            (None, _) => Err(Error::not_understood("a write was answered with something else")),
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

    /// Deletes all keys with a prefix, and returns their number. An empty prefix deletes every key.
    ///
    /// It is not atomic: keys are deleted in their order, in many transactions. Keys that are written meanwhile may remain.
    ///
    /// # Errors
    /// [`Error`]: some keys may be deleted then, and another call deletes the rest.
    pub async fn delete_prefix(&self, prefix: &str) -> Result<u64, Error> {
        self.delete_prefix_with(prefix, |_| {}).await
    }

    /// As [`Self::delete_prefix`], and reports the number so far after each request.
    pub(in crate::client) async fn delete_prefix_with(
        &self,
        prefix: &str,
        mut progress: impl FnMut(u64),
    ) -> Result<u64, Error> {
        #[derive(Deserialize)]
        struct Part {
            deleted: u64,
            next: Option<String>,
        }
        let (mut total, mut from) = (0, Some(String::new()));
        while let Some(key) = from {
            let [prefix, key] = [prefix, &key].map(|text| utf8_percent_encode(text, RESERVED).to_string());
            let ask = Ask::change_strong(Method::DELETE, format!("{ROOT}/keys?prefix={prefix}&from={key}&"));
            let Part { deleted, next } = entry::parse(&self.0.carry_out(ask, None).await?.body)?;
            (total, from) = (total + deleted, next);
            progress(total);
        }
        Ok(total)
    }

    /// Makes the revision jump far beyond `beyond`, and compacts the history. Returns the new revision.
    pub(in crate::client) async fn advance(&self, beyond: u64) -> Result<u64, Error> {
        #[derive(Deserialize)]
        struct Advanced {
            revision: u64,
        }
        let ask = Ask::change_strong(Method::POST, format!("{ROOT}/advance?beyond={beyond}&"));
        entry::parse(&self.0.carry_out(ask, None).await?.body).map(|Advanced { revision }| revision)
    }

    /// Carries out a transaction: all of it at one moment, or nothing.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn transaction(&self, transaction: &Transaction) -> Result<Outcome, Error> {
        transaction.outcome(&self.transact(transaction.body()).await?.body)
    }

    /// Carries out a transaction in JSON. Returns the whole answer.
    pub(in crate::client) async fn transact(&self, json: String) -> Result<Answer, Error> {
        let (sessions, session) = (&self.0.0.sessions, self.0.0.sessions.take());
        let ask = Ask::post(format!("{ROOT}/transaction?"), json, (session.id.clone(), session.number));
        let answer = self.0.carry_out(ask, None).await;
        // The name of a transaction that may still be carried out is not used again.
        if answer.as_ref().err().is_none_or(|error| !error.may_appear()) {
            sessions.give_back(session);
        }
        answer
    }

    /// Lists the keys with a prefix in their order, all as of one moment.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Entries {
        Entries::new(self.0.clone(), prefix)
    }

    /// Follows the changes of the keys with a prefix: those after a revision, or those that come from now on. Once this returns,
    /// no later change is missed.
    ///
    /// # Errors
    /// [`super::ErrorKind::Compacted`] if changes after that revision are forgotten already: list the keys, and follow them from
    /// then on.
    pub async fn watch(&self, prefix: &str, since: Option<u64>) -> Result<Changes, Error> {
        Changes::begin(self.0.clone(), prefix, since).await
    }

    /// Waits for a lock, and takes it. It ends when the [`Lock`] is dropped, or `ttl` after its holder was heard of last. That is
    /// a whole number of seconds.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn lock(&self, key: &str, ttl: Duration) -> Result<Lock, Error> {
        Ok(Lock::wait(self.clone(), key, ttl, None).await?.expect("it waits without a deadline"))
    }

    /// Takes a lock if nobody holds it.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn try_lock(&self, key: &str, ttl: Duration) -> Result<Option<Lock>, Error> {
        Ok(Lock::take(self.clone(), key, ttl).await?.ok())
    }
}
