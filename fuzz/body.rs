//! Fuzzes request bodies and headers. See `quorate_server::untrusted::body`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorate_server::untrusted::body(bytes));
