//! The server's fuzz targets. Each function parses bytes from a socket as a node would. It must not panic, loop forever,
//! or allocate out of proportion to the input. Built only for the fuzzer (`cargo xtask fuzz`) and for tests.

use crate::{http, peer, redis};

/// Parses the first frame of a peer.
pub fn handshake(bytes: &[u8]) {
    peer::read_first_frame(bytes);
}

/// Parses the path and query of a request.
pub fn target(bytes: &[u8]) {
    http::read_target(bytes);
}

/// Parses the body and headers of a request.
pub fn body(bytes: &[u8]) {
    http::read_body(bytes);
}

/// Parses the requests of a Redis client.
pub fn redis_request(bytes: &[u8]) {
    redis::read_requests(bytes);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates arbitrary bytes, biased towards the small numbers that encode lengths and variants.
    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        let byte =
            prop_oneof![3 => 0_u8..8, 1 => any::<u8>(), 1 => proptest::sample::select(b"{}[]\",:%/?&=.a0".to_vec())];
        proptest::collection::vec(byte, 0..200)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        #[test]
        fn untrusted_input_never_crashes_a_node(bytes in bytes()) {
            for take in [handshake, target, body, redis_request] {
                take(&bytes);
            }
        }
    }
}
