//! Compresses JSON responses with gzip. Streams have no known length, and are left alone.

use std::io::Write as _;

use axum::body::{Body, HttpBody as _};
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::BodyExt as _;
use hyper::HeaderMap;
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, VARY};
use tokio::sync::Semaphore;

use super::headers::list_items;
use crate::memory::Account;

/// The size from which a response is compressed.
const BYTES_MIN: usize = 1_024;
/// The size above which compression would delay the other work of the event loop, such as gossip.
const INLINE_BYTES_MAX: usize = 32 * 1_024;
/// The memory of a compressor.
const COMPRESSOR_BYTES: usize = 384 * 1_024;

/// The larger responses that may be compressed at a time.
static THREADS: Semaphore = Semaphore::const_new(4);

/// Returns true if `Accept-Encoding` allows an encoding, by name or else by `*` (RFC 9110, 12.5.3).
pub(crate) fn accepts(headers: &HeaderMap, encoding: &str) -> bool {
    let is_allowed = |wanted: &str| {
        let mut offers = list_items(headers, ACCEPT_ENCODING).map(|offer| offer.split_once(';').unwrap_or((offer, "")));
        let (_, weight) = offers.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?;
        Some(weight.split_once('=').is_none_or(|(_, number)| number.trim().parse() != Ok(0.0_f32)))
    };
    is_allowed(encoding).or_else(|| is_allowed("*")).unwrap_or(false)
}

/// Compresses a response if the client accepts that, and the memory for it is free.
pub(crate) async fn compress(mut response: Response, is_accepted: bool) -> Response {
    let media_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    let is_json = media_type.is_some_and(|name| name == "application/json" || name.ends_with("+json"));
    if !is_json || response.headers().contains_key(CONTENT_ENCODING) {
        return response;
    }
    let Some(length) = response.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok()) else {
        return response;
    };
    response.headers_mut().append(VARY, HeaderValue::from_static("Accept-Encoding"));
    let account = Account::current();
    let mark = Account::current().spent();
    // The response and its compressed copy.
    if !is_accepted || length < BYTES_MIN || account.is_refused() || !account.try_add(2 * length + COMPRESSOR_BYTES) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let plain = body.collect().await.expect("a body of known length is in memory").to_bytes();
    let compressed = if length <= INLINE_BYTES_MAX { gzip(&plain) } else { gzip_in_background(plain.clone()).await };
    // Shrinking cannot fail.
    let _ = account.resize(mark, mark).await;
    if compressed.is_some() {
        head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        head.headers.remove(CONTENT_LENGTH);
    }
    Response::from_parts(head, Body::from(compressed.unwrap_or(plain)))
}

async fn gzip_in_background(plain: Bytes) -> Option<Bytes> {
    let permit = THREADS.acquire().await.ok()?;
    tokio::task::spawn_blocking(move || (gzip(&plain), permit).0).await.ok()?
}

fn gzip(plain: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain).ok()?;
    // Without spare capacity, which the memory limit would not count.
    encoder.finish().ok().map(|bytes| bytes.into_boxed_slice().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoding_is_accepted_by_name_or_wildcard_unless_its_weight_is_zero() {
        for (offer, is_accepted) in [
            ("gzip", true),
            ("br, GZIP ; q=0.5", true),
            ("*", true),
            ("*, gzip;q=0", false),
            ("gzip; Q=0.000", false),
            ("identity, br", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(offer))]);
            assert_eq!(accepts(&headers, "gzip"), is_accepted, "{offer}");
        }
    }
}
