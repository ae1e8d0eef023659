//! Listings of strong keys: a stream that fetches one page at a time, all at the revision of the first.

use std::ops::RangeBounds;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{BoxStream, StreamExt as _, iter, try_unfold};
use futures_util::{Stream, TryStreamExt as _};
use serde_json::value::RawValue;

use super::ROOT;
use super::entry::{Entry, read};
use crate::api::{StrongListResponse, encoded};
use crate::client::Client;
use crate::error::Error;
use crate::names::half_open;
use crate::request::Request;
use crate::response::parse;

/// The keys that remain to be listed.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) prefix: String,
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
    pub(super) is_reverse: bool,
    pub(super) at: Option<u64>,
}

impl Listing {
    pub(super) fn of<'a>(prefix: &str, range: impl RangeBounds<&'a str>) -> Self {
        let (from, to) = half_open(&range);
        Self { prefix: prefix.into(), from, to, ..Self::default() }
    }

    fn request(&self) -> Request {
        let mut request = Request::get(format!("{ROOT}/list?prefix={}&", encoded(&self.prefix)));
        request.set("from", self.from.as_deref().map(encoded));
        request.set("to", self.to.as_deref().map(encoded));
        request.set("reverse", self.is_reverse.then_some(true));
        request.set("at", self.at);
        request
    }

    fn resumed(self, next: String, revision: u64) -> Self {
        let at = Some(revision);
        if self.is_reverse { Self { to: Some(next), at, ..self } } else { Self { from: Some(next), at, ..self } }
    }
}

/// The stream of keys returned by [`super::Strong::list`]. It ends after an error.
pub struct Entries(BoxStream<'static, Result<Box<RawValue>, Error>>);

impl Entries {
    pub(super) fn new(client: Client, listing: Listing) -> Self {
        let pages = try_unfold(Some(listing), move |listing| {
            let client = client.clone();
            async move {
                let Some(listing) = listing else { return Ok(None) };
                let response = client.execute(listing.request(), None).await?;
                let StrongListResponse::<Box<RawValue>> { revision, keys, next } = parse(&response.body)?;
                let next = next.map(|key| listing.resumed(key, revision));
                Ok::<_, Error>(Some((iter(keys.into_iter().map(Ok)), next)))
            }
        });
        Self(pages.try_flatten().boxed())
    }

    /// Returns the next key, or `None` at the end.
    pub async fn next(&mut self) -> Option<Result<Entry, Error>> {
        Some(self.next_text().await?.and_then(|json| read(json.get().as_bytes())))
    }

    /// Returns the next key as JSON.
    #[doc(hidden)]
    pub async fn next_text(&mut self) -> Option<Result<Box<RawValue>, Error>> {
        self.0.next().await
    }
}

impl Stream for Entries {
    type Item = Result<Entry, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = self.0.as_mut().poll_next(context);
        next.map(|next| next.map(|json| read(json?.get().as_bytes())))
    }
}

impl std::fmt::Debug for Entries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Entries(..)")
    }
}
