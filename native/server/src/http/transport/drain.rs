//! Drains request bodies that were dropped unread. That keeps the connection usable for the next request.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::HeaderMap;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::EXPECT;
use tokio::time::timeout;

/// The most bytes to drain.
const BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// The longest time to drain.
const TIME_MAX: Duration = Duration::from_secs(60);

/// A request body that is drained when it is dropped.
pub(crate) struct Lingering<B: Read, T: Send + 'static> {
    /// `None` once it has been read to the end.
    body: Option<B>,
    /// True while the client waits for `100 Continue`, which the first poll sends.
    is_held_back: bool,
    /// A guard that is held until the body has arrived.
    held: Option<T>,
}

/// A body that a separate task can drain.
pub(crate) trait Read: Body<Data = Bytes, Error: Send> + Send + Unpin + 'static {}

impl<B: Body<Data = Bytes, Error: Send> + Send + Unpin + 'static> Read for B {}

impl<B: Read, T: Send + 'static> Lingering<B, T> {
    pub(crate) fn new(body: B, headers: &HeaderMap, held: T) -> Self {
        Self { body: Some(body), is_held_back: headers.contains_key(EXPECT), held: Some(held) }
    }
}

impl<B: Read, T: Send + Unpin + 'static> Body for Lingering<B, T> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        self.is_held_back = false;
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            self.body = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl<B: Read, T: Send + 'static> Drop for Lingering<B, T> {
    fn drop(&mut self) {
        let Some(mut body) = self.body.take().filter(|body| !self.is_held_back && !body.is_end_stream()) else {
            return;
        };
        let held = self.held.take();
        tokio::spawn(async move {
            let mut left = BYTES_MAX;
            let drain = async {
                while let Some(Ok(frame)) = body.frame().await {
                    left = left.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
                    if left == 0 {
                        return;
                    }
                }
            };
            // Nothing depends on whether it timed out.
            let _ = timeout(TIME_MAX, drain).await;
            drop(held);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::stream;
    use http_body_util::StreamBody;
    use tokio::sync::oneshot;

    use super::*;

    const PIECE_BYTES: usize = 65_536;

    /// Reads `read` of a body's `pieces` chunks and drops it. Returns the number of chunks consumed in total.
    async fn taken(pieces: usize, read: usize, headers: &HeaderMap) -> usize {
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let items = (0..pieces).map(move |_| {
            counted.fetch_add(1, Ordering::SeqCst);
            Ok::<_, Infallible>(Frame::data(Bytes::from_static(&[7; PIECE_BYTES])))
        });
        let (held, ended) = oneshot::channel::<()>();
        let mut body = Lingering::new(StreamBody::new(stream::iter(items)), headers, held);
        for _ in 0..read {
            body.frame().await.expect("a piece").expect("whole");
        }
        drop(body);
        ended.await.expect_err("it is only dropped");
        count.load(Ordering::SeqCst)
    }

    #[tokio::test]
    async fn an_unread_body_is_drained_up_to_a_limit() {
        let all = BYTES_MAX / PIECE_BYTES;
        for (pieces, read, expected) in [(32, 0, 32), (32, 7, 32), (32, 32, 32), (100_000, 0, all)] {
            assert_eq!(taken(pieces, read, &HeaderMap::new()).await, expected, "{read} of {pieces}");
        }
    }

    #[tokio::test]
    async fn a_body_that_awaits_100_continue_is_not_drained() {
        let expecting = [(EXPECT, "100-continue".parse().expect("a header"))].into_iter().collect();
        assert_eq!(taken(32, 0, &expecting).await, 0);
        assert_eq!(taken(32, 1, &expecting).await, 32, "the client is already sending");
    }
}
