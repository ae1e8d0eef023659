//! Runs the core's fuzz targets on random input.

use proptest::prelude::*;
use quorate_core::membership::INCARNATION_MAX;
use quorate_protocol::untrusted::{context, message, record};

/// Generates arbitrary bytes, biased towards the small numbers that encode lengths and variants.
fn bytes() -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![3 => 0_u8..8, 1 => any::<u8>(), 1 => proptest::sample::select(b"{}[]\",:%/?&=.a0".to_vec())];
    proptest::collection::vec(byte, 0..200)
}

#[test]
fn an_exhausted_incarnation_is_a_corrupt_row() {
    for incarnation in [u64::MAX, INCARNATION_MAX] {
        let members = postcard::to_allocvec(&(incarnation, Vec::<u8>::new())).expect("plain data");
        record(&[&[2], &members[..]].concat());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    #[test]
    fn untrusted_input_never_crashes_a_node(bytes in bytes()) {
        for take in [message, context, record] {
            take(&bytes);
        }
    }
}
