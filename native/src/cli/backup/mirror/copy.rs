//! Makes keys in the target equal to those in the source: the keys of a page, or all of them.

use std::cell::Cell;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::StatusCode;
use quorate_api::{FeedEntry, ListResponse};
use quorate_client::raw::{Request, parse};
use quorate_client::{Error, WriteOptions};
use quorate_core::id::Key;
use quorate_server::epoch;

use super::report::Counts;
use super::side::{Side, is_about_the_key};
use crate::cli::backup::file::{Saved, SavedKey};
use crate::cli::backup::requests::get_strictly;
use crate::cli::backup::value::{SavedValue, listed_key};
use crate::cli::backup::write::{self, Outcome, Policy};
use crate::cli::console;
use crate::cli::remote::error::ClientError;

/// The number of keys that are written concurrently.
const CONCURRENCY: usize = 32;
const PAGE_KEYS: usize = 1_000;

pub(super) struct Copier {
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) prefix: String,
    pub(super) counts: Cell<Counts>,
}

impl Copier {
    /// Compares the sorted listings of both clusters, and deletes the keys that the source lacks.
    pub(super) async fn copy_all(&self) -> Result<(), ClientError> {
        let (mut after, mut done) = (None::<String>, None::<String>);
        loop {
            let request = || Request::list_with_values(&self.prefix, after.as_deref(), PAGE_KEYS).sorted(None, None);
            let response = self.source.retrying(async |client| client.execute(request(), None).await).await;
            let response = response.map_err(|error| self.source.failure(&error))?;
            let page: ListResponse<FeedEntry<'_>> = parse(&response.body)?;
            let last = page.keys.last().map(|entry| entry.key.to_string());
            let end = if page.after.is_some() { last.as_deref().map(Included) } else { Some(Unbounded) };
            if let Some(end) = end {
                let is_listed = |key: &str| page.keys.binary_search_by(|entry| entry.key.as_ref().cmp(key)).is_ok();
                self.delete_unless(done.as_deref().map_or(Unbounded, Excluded), end, is_listed).await?;
            }
            self.apply(&page.keys).await?;
            (after, done) = (page.after, last.or(done));
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Deletes the target's keys in a range, except those that the source has.
    async fn delete_unless(
        &self,
        start: Bound<&str>,
        end: Bound<&str>,
        is_listed: impl Fn(&str) -> bool,
    ) -> Result<(), ClientError> {
        let deleted = self.target.retrying(async |client| {
            let delete =
                async |key: String| if is_listed(&key) { Ok(()) } else { self.delete(&listed_key(&key)?).await };
            client.sorted_keys(&self.prefix, (start, end)).try_for_each_concurrent(CONCURRENCY, &delete).await
        });
        deleted.await.map_err(|error| self.target.failure(&error))
    }

    /// Writes or deletes each key. One that the target rejects is reported and counted.
    pub(super) async fn apply(&self, entries: &[FeedEntry<'_>]) -> Result<(), ClientError> {
        let apply = async |entry: &FeedEntry<'_>| match self.target.retrying(async |_| self.copy(entry).await).await {
            Err(error) if is_about_the_key(&error) => {
                console::note(format_args!("quorate: not mirrored: key {:?}: {error}", entry.key));
                self.count(|counts| &mut counts.failed);
                Ok(())
            }
            result => result.map_err(|error| self.target.failure(&error)),
        };
        stream::iter(entries).map(apply).buffer_unordered(CONCURRENCY).try_collect().await
    }

    async fn copy(&self, entry: &FeedEntry<'_>) -> Result<(), Error> {
        let key = listed_key(&entry.key)?;
        if entry.lost && entry.values.is_empty() {
            return Err(Error::invalid("the source has no readable replica, so the target keeps what it has"));
        }
        self.check_prefix(&key)?;
        let shown = entry.values.iter().filter(|_| !entry.hidden);
        let values = shown.map(|value| SavedValue::of(value.clone(), epoch::now_ms())).collect();
        match write::restore(&self.target.client, Saved::Key(SavedKey { key: key.clone(), values }), Policy::Mirror)
            .await?
        {
            // It has no value, or none that lasts.
            Outcome::Expired => self.delete(&key).await?,
            Outcome::Same => self.count(|counts| &mut counts.same),
            _ => self.count(|counts| &mut counts.written),
        }
        Ok(())
    }

    /// Deletes a key, if possible by its context, which no other cluster would accept.
    async fn delete(&self, key: &Key) -> Result<(), Error> {
        self.check_prefix(key)?;
        let context = match get_strictly(&self.target.client, key).await {
            Ok((response, _)) if response.status == StatusCode::NOT_FOUND => {
                self.count(|counts| &mut counts.same);
                return Ok(());
            }
            Ok((_, context)) => Some(context),
            // A key whose replicas are all corrupt can only be replaced without a context.
            Err(error) if error.is_unreadable() => None,
            Err(error) => return Err(error),
        };
        self.target.check_cluster()?;
        let options = WriteOptions { context, ..WriteOptions::default() };
        self.target.client.delete_with(key.as_str(), options).await?;
        self.count(|counts| &mut counts.deleted);
        Ok(())
    }

    fn check_prefix(&self, key: &Key) -> Result<(), Error> {
        let outside = || Error::invalid(format!("a node has returned {key:?}, which is outside the prefix"));
        key.as_str().starts_with(&self.prefix).then_some(()).ok_or_else(outside)
    }

    fn count(&self, field: impl FnOnce(&mut Counts) -> &mut u64) {
        let mut counts = self.counts.get();
        *field(&mut counts) += 1;
        self.counts.set(counts);
    }
}
