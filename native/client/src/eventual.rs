//! Reads and writes of single eventual keys.

use std::ops::RangeBounds;
use std::time::Duration;

use crate::api::{DeletePrefixResponse, encoded};
use crate::client::Client;
use crate::error::Error;
use crate::keys::Keys;
use crate::names::half_open;
use crate::request::{ReadOptions, Request, WriteOptions};
use crate::response::{found, parse, written_context};
use crate::transport::Response;
use crate::value::{Context, Found, Value};

impl Client {
    /// Reads a key. A missing key is not an error: the result has no values, but still has a context.
    pub async fn get(&self, key: &str) -> Result<Found, Error> {
        self.get_with(key, ReadOptions::default()).await
    }

    /// As [`Self::get`], with a custom quorum or timeout.
    pub async fn get_with(&self, key: &str, options: ReadOptions) -> Result<Found, Error> {
        let response = self.execute(Request::read(key, &options)?, options.timeout).await?;
        found(&response)
    }

    /// Writes a key, replacing its current values. Concurrent writes are kept as siblings, until a client reads them
    /// and writes with the context of that read.
    ///
    /// Returns the causal context for the next write.
    ///
    /// It also replaces a counter, set or map, so use [`Self::change`] for those.
    ///
    /// # Errors
    /// [`Error`]. If [`Error::may_appear`] is true, the write may have been applied.
    pub async fn put(&self, key: &str, value: impl Into<Value>) -> Result<Context, Error> {
        self.put_with(key, value, WriteOptions::default()).await
    }

    /// As [`Self::put`], with a causal context, or a custom quorum or timeout. With the context of a read that returned
    /// siblings, `value` replaces all of them, so merge them first.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn put_with(&self, key: &str, value: impl Into<Value>, options: WriteOptions) -> Result<Context, Error> {
        written_context(&self.write_in_full(key, Some(value.into()), None, options).await?)
    }

    /// As [`Self::put_with`], with a TTL, rounded up to whole seconds. Once the value has expired, the key is absent.
    ///
    /// # Errors
    /// As [`Self::put`].
    #[doc(alias = "put_with_ttl")]
    pub async fn put_for(
        &self,
        key: &str,
        value: impl Into<Value>,
        ttl: Duration,
        options: WriteOptions,
    ) -> Result<Context, Error> {
        written_context(&self.write_in_full(key, Some(value.into()), Some(ttl), options).await?)
    }

    /// Deletes a key. Succeeds even if the key does not exist.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn delete(&self, key: &str) -> Result<Context, Error> {
        self.delete_with(key, WriteOptions::default()).await
    }

    /// As [`Self::delete`], with a causal context, or a custom quorum or timeout.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn delete_with(&self, key: &str, options: WriteOptions) -> Result<Context, Error> {
        written_context(&self.write_in_full(key, None, None, options).await?)
    }

    /// Lists the keys with a prefix, in no particular order. An empty prefix lists all keys.
    ///
    /// A key that exists throughout the listing is returned exactly once. A key that is created or deleted meanwhile is
    /// returned at most once.
    #[must_use]
    pub fn keys(&self, prefix: &str) -> Keys {
        let prefix = prefix.to_owned();
        Keys::new(self.clone(), move |after| Request::list(&prefix, after))
    }

    /// Lists the keys with a prefix in UTF-8 byte order, with the guarantees of [`Self::keys`]. Only keys in `range`
    /// are listed: pass `..` for all, or for example `"user:100".."user:200"`.
    #[must_use]
    pub fn sorted_keys<'a>(&self, prefix: &str, range: impl RangeBounds<&'a str>) -> Keys {
        let prefix = prefix.to_owned();
        let (from, to) = half_open(&range);
        Keys::new(self.clone(), move |after| Request::list(&prefix, after).sorted(from.as_deref(), to.as_deref()))
    }

    /// Deletes the next page of keys with a prefix, after a cursor. `None` selects every key.
    #[doc(hidden)]
    pub async fn delete_part(&self, prefix: Option<&str>, after: Option<&str>) -> Result<DeletePrefixResponse, Error> {
        parse(&self.delete_page(prefix, |keys| Request::delete_page(keys, after)).await?.body)
    }

    /// Deletes a page of the keys with a prefix, or of all keys. `request` gets the parameter that selects them.
    pub(crate) async fn delete_page(
        &self,
        prefix: Option<&str>,
        request: impl Fn(&str) -> Request,
    ) -> Result<Response, Error> {
        match prefix {
            Some("") => Err(Error::invalid("the prefix is empty, so it would match every key; nothing was deleted")),
            Some(prefix) => self.execute(request(&format!("prefix={}", encoded(prefix))), None).await,
            None => match self.execute(request("all=true"), None).await {
                // Release 0.3.0 rejects the parameter, and takes an empty prefix instead.
                Err(error) if error.code() == Some("invalid_argument") => self.execute(request("prefix="), None).await,
                result => result,
            },
        }
    }

    /// Reads a key, and returns the full JSON response.
    #[doc(hidden)]
    pub async fn get_in_full(&self, key: &str, options: ReadOptions) -> Result<Response, Error> {
        self.execute(Request::read(key, &options)?.in_full(), options.timeout).await
    }

    /// Writes a key, or deletes it if `value` is `None`. Returns the response, which need not repeat the value.
    #[doc(hidden)]
    pub async fn write_in_full(
        &self,
        key: &str,
        value: Option<Value>,
        ttl: Option<Duration>,
        options: WriteOptions,
    ) -> Result<Response, Error> {
        let timeout = options.timeout;
        let request = Request::write(key, value, options)?;
        self.execute(ttl.into_iter().fold(request, Request::with_ttl), timeout).await
    }
}
