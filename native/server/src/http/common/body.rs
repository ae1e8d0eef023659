//! Request and response bodies, with limits on size, time and memory.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::HeaderMap;
use hyper::body::{Frame, SizeHint};
use quorate_client::transport::UPLOAD_RATE_MIN;
use tokio::time::{Instant, timeout_at};

use super::content_encoding::Encoding;
use super::error::ApiError;
use crate::http::spec::route::Route;
use crate::limits::BODY_TIMEOUT;
use crate::memory::{Account, UNCHARGED_BYTES};

/// The copies of a body during its request: itself, the parsed values, the rows and messages, and the response.
const COPIES: usize = 4;
/// A body is charged once it exceeds this, so one that is announced and never sent costs nothing.
const SMALL_BYTES: usize = UNCHARGED_BYTES / COPIES;
/// A body of unknown length is charged as the first of these that it fits, and beyond them as the longest one.
const MEDIUM_BYTES: usize = 64 * 1_024;
const LARGE_BYTES: usize = 2 * 1_024 * 1_024;

/// Reads a body of at most `bytes_max`, before and after decompression. A longer one is rejected with `too_large`.
/// The body is charged until its request ends.
pub(crate) async fn read(
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    too_large: impl Fn() -> ApiError,
) -> Result<Bytes, ApiError> {
    let announced = body.size_hint().upper().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    if announced.is_some_and(|bytes| bytes > bytes_max) {
        return Err(too_large());
    }
    let account = Account::current();
    let encoding = Encoding::of(headers)?;
    let length = if encoding.is_none() { announced } else { None };
    let mut bytes = receive(&account, body, length, bytes_max).await?.ok_or_else(&too_large)?;
    if let Some(encoding) = encoding {
        bytes = Box::pin(decompress(&account, encoding, bytes, bytes_max)).await?.ok_or_else(&too_large)?;
    }
    account.resize(bytes.len() * COPIES, bytes.len()).await?;
    Ok(bytes)
}

/// Receives a body whose content has `length` bytes, if that is known. Returns `None` if it is too long.
async fn receive(
    account: &Account,
    mut body: Body,
    length: Option<usize>,
    bytes_max: usize,
) -> Result<Option<Bytes>, ApiError> {
    let mut deadline = Instant::now() + BODY_TIMEOUT;
    let mut held = Vec::new();
    let mut charged = SMALL_BYTES;
    while let Some(frame) = timeout_at(deadline, body.frame()).await.map_err(|_| ApiError::slow_body())? {
        let frame = frame.map_err(|error| ApiError::invalid(format!("the request body is incomplete: {error}")))?;
        // Trailers are ignored.
        let Ok(data) = frame.into_data() else { continue };
        let earned = Duration::from_secs(data.len() as u64) / UPLOAD_RATE_MIN;
        deadline = (deadline + earned).min(Instant::now() + BODY_TIMEOUT);
        let received = held.len() + data.len();
        if received > bytes_max {
            return Ok(None);
        }
        if received > charged {
            charged = match length {
                Some(length) => length,
                None if received <= MEDIUM_BYTES => MEDIUM_BYTES,
                None if received <= LARGE_BYTES => LARGE_BYTES.min(bytes_max),
                None => bytes_max,
            };
            account.resize(charged * COPIES, held.len()).await?;
            held.reserve_exact(length.unwrap_or(0).saturating_sub(held.len()));
        }
        held.extend_from_slice(&data);
    }
    held.shrink_to_fit();
    Ok(Some(held.into()))
}

/// Returns the content of a compressed body; `None` if it is too long.
async fn decompress(
    account: &Account,
    encoding: Encoding,
    packed: Bytes,
    bytes_max: usize,
) -> Result<Option<Bytes>, ApiError> {
    if packed.len() <= MEDIUM_BYTES
        && let Some(content) = encoding.unpack(&packed, MEDIUM_BYTES.min(bytes_max))?
    {
        return Ok(Some(content));
    }
    if packed.len() <= LARGE_BYTES
        && bytes_max > LARGE_BYTES
        && let Some(content) = unpack_charged(account, encoding, packed.clone(), LARGE_BYTES).await?
    {
        return Ok(Some(content));
    }
    unpack_charged(account, encoding, packed, bytes_max).await
}

/// Waits for the memory of `bytes_max`, and decompresses a body unless it is longer.
async fn unpack_charged(
    account: &Account,
    encoding: Encoding,
    packed: Bytes,
    bytes_max: usize,
) -> Result<Option<Bytes>, ApiError> {
    account.resize(bytes_max * COPIES, packed.len()).await?;
    // Event loops also carry peer traffic, so they must not block.
    let unpacked = tokio::task::spawn_blocking(move || encoding.unpack(&packed, bytes_max)).await;
    unpacked.map_err(|_| ApiError::shutting_down())?
}

/// Releases the charge of a request, and charges its response until it is sent. Only the response to a GET can be
/// rejected, because a 429 implies that nothing was changed.
pub(crate) fn charge_response(route: &Route, response: Response) -> Response {
    charge(response, route.method == "get")
}

fn charge(response: Response, may_refuse: bool) -> Response {
    let bytes = response.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(0);
    let mut charge = match Account::current().settle(bytes, may_refuse) {
        Ok(None) => return response,
        Ok(charge) => charge,
        Err(exhausted) => return ApiError::from(exhausted).into_response(),
    };
    // A response of known length is one frame. The connection holds it for longer than the body.
    let pass = move |bytes| match charge.take() {
        Some(charge) => charge.attach(bytes),
        None => bytes,
    };
    response.map(|body| Body::new(Passed { body, pass }))
}

/// A body whose chunks go through `pass`, which lives as long as the body. Unlike `map_frame`, it preserves the size
/// hint.
pub(crate) struct Passed<F> {
    pub(crate) body: Body,
    pub(crate) pass: F,
}

impl<F: FnMut(Bytes) -> Bytes + Unpin> HttpBody for Passed<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, pass } = &mut *self;
        let frame = ready!(Pin::new(body).poll_frame(context));
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(pass))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;

    use futures_util::{FutureExt as _, StreamExt as _, stream};
    use hyper::StatusCode;

    use super::*;
    use crate::limits::Shares;
    use crate::memory::Memory;

    const MIB: usize = 1 << 20;

    /// 8 MiB for requests.
    fn memory() -> Arc<Memory> {
        Memory::new(Shares::of(32 * MIB, false))
    }

    /// Returns a body of unknown length with `count` chunks of 64 KiB.
    fn pieces(count: usize) -> Body {
        Body::from_stream(stream::iter((0..count).map(|_| Ok::<_, Infallible>(Bytes::from_static(&[7; 65_536])))))
    }

    /// Returns 100 chunks of 64 KiB, each after a pause.
    fn paced(pause_s: u64) -> Body {
        let delayed = move |chunk| tokio::time::sleep(Duration::from_secs(pause_s)).map(|()| chunk);
        Body::from_stream(pieces(100).into_data_stream().then(delayed))
    }

    fn silent() -> Body {
        Body::from_stream(stream::pending::<Result<Bytes, Infallible>>())
    }

    /// Reads a body. Returns its length, or the status of the rejection.
    async fn length(account: Arc<Account>, body: Body, bytes_max: usize) -> Result<usize, StatusCode> {
        let held = account.scope(read(&HeaderMap::new(), body, bytes_max, || ApiError::too_large(bytes_max))).await;
        held.map(|held| held.len()).map_err(|error| error.status())
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_read_whole_within_its_limits_of_size_and_time() {
        for (body, bytes_max, expected) in [
            (Body::from("12345"), 5, Ok(5)),
            (pieces(3), 3 * 65_536, Ok(3 * 65_536)),
            (pieces(256), 16 * MIB, Ok(16 * MIB)),
            (Body::from("123456"), 5, Err(StatusCode::PAYLOAD_TOO_LARGE)),
            (pieces(4), 3 * 65_536, Err(StatusCode::PAYLOAD_TOO_LARGE)),
            (paced(1), 16 * MIB, Ok(100 * 65_536)),
            (paced(4), 16 * MIB, Err(StatusCode::REQUEST_TIMEOUT)),
            (silent(), 100, Err(StatusCode::REQUEST_TIMEOUT)),
        ] {
            assert_eq!(length(Account::new(memory()), body, bytes_max).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_charged_from_its_arrival_to_the_end_of_its_request() {
        let memory = memory();
        let [first, second, waiting] = [(); 3].map(|()| Account::new(memory.clone()));
        tokio::spawn(length(waiting, silent(), MIB));
        tokio::task::yield_now().await;
        assert_eq!(length(first.clone(), pieces(16), MIB).await, Ok(MIB));
        assert_eq!(length(second.clone(), pieces(16), MIB).await, Err(StatusCode::TOO_MANY_REQUESTS));
        first.settle(0, false).expect("never refused");
        assert_eq!(length(second, pieces(16), MIB).await, Ok(MIB));
    }

    #[tokio::test]
    async fn a_response_is_charged_until_its_bytes_are_dropped() {
        let respond = |length, may_refuse| charge(Response::new(Body::from(vec![0; length])), may_refuse);
        let test = async {
            let mut first = respond(6 * MIB, true).into_body();
            let frame = first.frame().await.expect("a frame").expect("whole");
            drop(first);
            assert_eq!(respond(2 * MIB, true).status(), StatusCode::TOO_MANY_REQUESTS);
            assert_eq!(respond(2 * MIB, false).status(), StatusCode::OK);
            drop(frame);
            assert_eq!(respond(2 * MIB, true).status(), StatusCode::OK);
        };
        Account::new(memory()).scope(test).await;
    }
}
