//! The options of a client's request, and their encoding in shared links.

use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::{NodeId, RequestKey};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The options of a client request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, remote = "Self")]
pub struct RequestOptions {
    /// True for a strict quorum: only owners count, not fallback nodes.
    pub strict: bool,
    /// The number of responses to wait for, `r` or `w`; defaults to the cluster's quorum.
    pub quorum: Option<u8>,
    /// The idempotency key, which makes retries of the write safe.
    pub request_key: Option<RequestKey>,
    /// The TTL of the written value, in seconds; `None` never expires.
    pub ttl_s: Option<u64>,
    /// The nodes on which to retry after a failed attempt, in order.
    pub retry: Vec<NodeId>,
    /// The number of responses that must come from owners, `pr` or `pw`.
    pub primaries: Option<u8>,
    /// The timeout that the node applies; defaults to the node's.
    pub timeout: Option<Duration>,
    /// The time after which the client closes its connection; by default it waits for the response.
    pub gives_up_after: Option<Duration>,
}

/// The fields from `quorum` to `retry`.
type Basic = (Option<u8>, Option<RequestKey>, Option<u64>, Vec<NodeId>);

/// The options in a link, which encodes fields by position. Saved links have `strict` where this enum has its variant,
/// followed by the basic options.
#[derive(Serialize, Deserialize)]
enum Linked {
    Sloppy(Basic),
    Strict(Basic),
    All(#[serde(with = "RequestOptions")] RequestOptions),
}

impl From<RequestOptions> for Linked {
    fn from(options: RequestOptions) -> Self {
        match options {
            RequestOptions {
                strict,
                quorum,
                request_key,
                ttl_s,
                retry,
                primaries: None,
                timeout: None,
                gives_up_after: None,
            } => {
                let basic = (quorum, request_key, ttl_s, retry);
                if strict { Self::Strict(basic) } else { Self::Sloppy(basic) }
            }
            all => Self::All(all),
        }
    }
}

impl From<Linked> for RequestOptions {
    fn from(linked: Linked) -> Self {
        let strict = matches!(linked, Linked::Strict(_));
        match linked {
            Linked::Sloppy((quorum, request_key, ttl_s, retry))
            | Linked::Strict((quorum, request_key, ttl_s, retry)) => {
                Self { strict, quorum, request_key, ttl_s, retry, ..Self::default() }
            }
            Linked::All(options) => options,
        }
    }
}

impl Serialize for RequestOptions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            // This is the derived function, which `remote` makes an inherent one.
            return Self::serialize(self, serializer);
        }
        Linked::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RequestOptions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Self::deserialize(deserializer);
        }
        Linked::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_name;

    #[test]
    fn basic_options_keep_the_encoding_of_saved_links() {
        for strict in [false, true] {
            let retry = Vec::from([node_name(1)]);
            let saved = (strict, Some(3_u8), Some(RequestKey(7)), Some(60_u64), retry.clone());
            let saved = postcard::to_allocvec(&saved).expect("plain data");
            let options = RequestOptions {
                strict,
                quorum: Some(3),
                request_key: Some(RequestKey(7)),
                ttl_s: Some(60),
                retry,
                ..RequestOptions::default()
            };
            assert_eq!(postcard::to_allocvec(&options).as_ref(), Ok(&saved));
            assert_eq!(postcard::from_bytes(&saved), Ok(options));
        }
    }

    #[test]
    fn a_link_carries_every_option() {
        let basic = RequestOptions { strict: true, quorum: Some(1), ..RequestOptions::default() };
        for options in [
            RequestOptions { primaries: Some(2), ..basic.clone() },
            RequestOptions { timeout: Some(Duration::from_millis(30)), ..basic.clone() },
            RequestOptions { gives_up_after: Some(Duration::from_secs(1)), ..basic },
        ] {
            let link = postcard::to_allocvec(&options).expect("plain data");
            assert_eq!(postcard::from_bytes(&link), Ok(options));
        }
    }
}
