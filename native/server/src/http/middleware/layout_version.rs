//! The header that notifies a client that its cached layout is stale. The client sends the version that it has, and the
//! response includes the current one only if it differs.

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// The header name, in lower case.
pub(crate) const HEADER: HeaderName = HeaderName::from_static(quorate_api::LAYOUT);

/// Adds the layout version to the response if the client sent a different one.
pub(crate) fn add_header(request: &HeaderMap, response: &mut HeaderMap, version: u64) {
    let Some(known) = request.get(HEADER) else { return };
    let version = HeaderValue::from(version);
    if *known != version {
        response.insert(HEADER, version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_returned_only_if_the_client_sent_another() {
        for (known, expected) in [(None, None), (Some("4"), None), (Some("3"), Some("4")), (Some("?"), Some("4"))] {
            let (mut request, mut response) = (HeaderMap::new(), HeaderMap::new());
            if let Some(known) = known {
                request.insert(HEADER, HeaderValue::from_static(known));
            }
            add_header(&request, &mut response, 4);
            assert_eq!(response.get(HEADER).map(|value| value.to_str().expect("digits")), expected);
        }
    }
}
