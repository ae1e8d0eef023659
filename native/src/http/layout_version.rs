//! The header by which a client that remembers who owns what learns that this has changed: it names the version it knows, and
//! the answer names another one only if there is one.

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// Its name, as HTTP libraries want it.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("x-quorate-layout");

/// Puts the version into the answer to a client that knows another one.
pub(crate) fn tell(request: &HeaderMap, answer: &mut HeaderMap, version: u64) {
    let Some(known) = request.get(HEADER) else { return };
    let version = HeaderValue::from(version);
    if *known != version {
        answer.insert(HEADER, version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_knows_another_version_is_told() {
        for (known, expected) in [(None, None), (Some("4"), None), (Some("3"), Some("4")), (Some("?"), Some("4"))] {
            let (mut request, mut answer) = (HeaderMap::new(), HeaderMap::new());
            if let Some(known) = known {
                request.insert(HEADER, HeaderValue::from_static(known));
            }
            tell(&request, &mut answer, 4);
            assert_eq!(answer.get(HEADER).map(|value| value.to_str().expect("digits")), expected);
        }
    }
}
