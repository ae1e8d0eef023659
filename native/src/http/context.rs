//! The header that carries a causal context. Never looks inside the token.

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// Its name, as HTTP libraries want it.
const HEADER: HeaderName = HeaderName::from_static("x-quorate-context");

/// A context that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContextError {
    /// A header with bytes that no context has.
    #[error("the header X-Quorate-Context holds what no context has")]
    Header,
    /// Two different contexts in one request.
    #[error("the context in the header and the one in the body differ: send one of them")]
    Two,
}

/// Puts the context into a response.
pub(crate) fn insert(headers: &mut HeaderMap, context: &str) {
    if let Ok(value) = HeaderValue::from_str(context) {
        headers.insert(HEADER, value);
    }
}

/// The context of a request, if it has one.
pub(crate) fn find(headers: &HeaderMap) -> Result<Option<String>, ContextError> {
    match headers.get(HEADER) {
        None => Ok(None),
        Some(value) => match value.to_str() {
            Ok(context) => Ok(Some(context.trim().to_owned())),
            Err(_) => Err(ContextError::Header),
        },
    }
}

/// The context that a request names in its header, in its body, or in both alike.
pub(crate) fn agreed(header: Option<String>, body: Option<String>) -> Result<Option<String>, ContextError> {
    match (header, body) {
        (Some(header), Some(body)) if header != body => Err(ContextError::Two),
        (header, body) => Ok(header.or(body)),
    }
}
