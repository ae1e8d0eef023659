//! Fuzzes request paths and query strings. See `quorate_server::untrusted::target`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorate_server::untrusted::target(bytes));
