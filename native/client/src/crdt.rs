//! Counters, sets and maps on eventual keys, and changes to the TTL of any eventual key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::api::CrdtType;
use crate::change::{Change, Changed};
use crate::client::Client;
use crate::error::{Error, ErrorKind};
use crate::request::{Request, WriteOptions};
use crate::transport::Response;
use crate::value::Value;

impl Client {
    /// Applies a change to a key. It is retried only after an error that guarantees that nothing was changed.
    ///
    /// # Errors
    /// [`ErrorKind::WrongType`] if the key has another type, [`ErrorKind::TooLarge`] if the CRDT is full, and
    /// [`ErrorKind::NotFound`] if only the TTL was to change and the key is absent. If [`Error::may_appear`] is true, the
    /// change may have been applied, and repeating it may count twice or undo a later change.
    pub async fn change(&self, key: &str, change: Change) -> Result<Changed, Error> {
        self.change_with(key, change, WriteOptions::default()).await
    }

    /// As [`Self::change`], with a custom quorum or timeout.
    ///
    /// # Errors
    /// As [`Self::change`]. A change takes no context.
    pub async fn change_with(&self, key: &str, change: Change, options: WriteOptions) -> Result<Changed, Error> {
        Changed::parse(&self.change_in_full(key, change, options).await?.body)
    }

    /// Applies a change, and returns the full response.
    #[doc(hidden)]
    pub async fn change_in_full(&self, key: &str, change: Change, options: WriteOptions) -> Result<Response, Error> {
        let timeout = options.timeout;
        self.execute(Request::change(key, change, options)?, timeout).await
    }

    /// Adds to a counter, and returns its new value. Concurrent callers may get the same number.
    ///
    /// # Errors
    /// As [`Self::change`].
    pub async fn increment(&self, key: &str, amount: i64) -> Result<i64, Error> {
        merged(key, self.change(key, Change::increment(amount)).await?.value.as_ref(), CrdtType::Counter)
    }

    /// Inserts members into a set, and returns the number of new ones.
    ///
    /// # Errors
    /// As [`Self::change`].
    pub async fn insert(&self, key: &str, members: impl IntoIterator<Item = impl Into<String>>) -> Result<u32, Error> {
        Ok(self.change(key, Change::insert(members)).await?.count)
    }

    /// Sets fields of a map to JSON values, and returns the number of new fields.
    ///
    /// # Errors
    /// As [`Self::change`].
    pub async fn set_fields(
        &self,
        key: &str,
        fields: impl IntoIterator<Item = (impl Into<String>, impl Into<Value>)>,
    ) -> Result<u32, Error> {
        Ok(self.change(key, Change::set_fields(fields)).await?.count)
    }

    /// Removes members of a set or fields of a map, and returns how many of them existed.
    ///
    /// # Errors
    /// As [`Self::change`].
    pub async fn remove(&self, key: &str, names: impl IntoIterator<Item = impl Into<String>>) -> Result<u32, Error> {
        Ok(self.change(key, Change::remove(names)).await?.count)
    }

    /// Sets the TTL of a key of any type, rounded up to whole seconds. Returns false if the key is absent.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn expire(&self, key: &str, ttl: Duration) -> Result<bool, Error> {
        existed(self.change(key, Change::expire(ttl)).await)
    }

    /// Removes the TTL of a key of any type. Returns false if the key is absent.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn persist(&self, key: &str) -> Result<bool, Error> {
        existed(self.change(key, Change::persist()).await)
    }

    /// Reads a counter, or a plain value that is an integer. An absent key counts as 0.
    ///
    /// # Errors
    /// [`ErrorKind::WrongType`] if the key has another type, and [`ErrorKind::Siblings`] if it has several values.
    pub async fn get_counter(&self, key: &str) -> Result<i64, Error> {
        merged(key, self.get(key).await?.value()?, CrdtType::Counter)
    }

    /// Reads a set. An absent key is empty.
    ///
    /// # Errors
    /// As [`Self::get_counter`].
    pub async fn get_set(&self, key: &str) -> Result<BTreeSet<String>, Error> {
        merged(key, self.get(key).await?.value()?, CrdtType::Set)
    }

    /// Reads a map, and deserialises the value of each field. An absent key is empty.
    ///
    /// # Errors
    /// As [`Self::get_counter`]. A field that does not match `T` is an [`ErrorKind::WrongType`].
    pub async fn get_map<T: DeserializeOwned>(&self, key: &str) -> Result<BTreeMap<String, T>, Error> {
        merged(key, self.get(key).await?.value()?, CrdtType::Map)
    }
}

fn existed(result: Result<Changed, Error>) -> Result<bool, Error> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        result => result.map(|_| true),
    }
}

/// Parses the merged value of a CRDT.
fn merged<T: Default + DeserializeOwned>(key: &str, value: Option<&Value>, wanted: CrdtType) -> Result<T, Error> {
    let Some(value) = value else { return Ok(T::default()) };
    let wrong = |reason: String| Error::wrong_type(format!("cannot read {key:?} as a {}: {reason}", wanted.name()));
    match value.crdt_type() {
        Some(found) if found != wanted => Err(wrong(format!("it has a {}", found.name()))),
        None if wanted != CrdtType::Counter => Err(wrong("it has a plain value".into())),
        _ => value.parse().map_err(|error| wrong(error.to_string())),
    }
}
