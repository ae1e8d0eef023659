//! Key listings: a stream that fetches one page at a time, from any node that responds.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{BoxStream, StreamExt as _, iter, try_unfold};
use futures_util::{Stream, TryStreamExt as _};

use crate::api::ListResponse;
use crate::client::Client;
use crate::error::Error;
use crate::request::Request;
use crate::response::parse;

/// The stream of keys returned by [`Client::keys`] and [`Client::sorted_keys`]. It ends after an error.
///
/// A failed page is retried on the next node, until the client's timeout.
pub struct Keys(BoxStream<'static, Result<String, Error>>);

/// The state between two pages.
enum Next {
    Page(Option<String>),
    End,
}

impl Keys {
    /// `page` builds the request for the keys after a cursor.
    pub(crate) fn new(client: Client, page: impl Fn(Option<&str>) -> Request + Send + 'static) -> Self {
        let pages = try_unfold(Next::Page(None), move |next| {
            let client = client.clone();
            let request = if let Next::Page(after) = next { Some(page(after.as_deref())) } else { None };
            async move {
                let Some(request) = request else { return Ok(None) };
                let response = client.execute(request, None).await?;
                let ListResponse::<String> { keys, after } = parse(&response.body)?;
                let next = after.map_or(Next::End, |after| Next::Page(Some(after)));
                Ok::<_, Error>(Some((iter(keys.into_iter().map(Ok)), next)))
            }
        });
        Self(pages.try_flatten().boxed())
    }

    /// Returns the next key, or `None` at the end.
    pub async fn next(&mut self) -> Option<Result<String, Error>> {
        self.0.next().await
    }
}

impl Stream for Keys {
    type Item = Result<String, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(context)
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keys(..)")
    }
}
