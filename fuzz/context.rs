//! Fuzzes the causal contexts that clients send. See `quorate_protocol::untrusted::context`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorate_protocol::untrusted::context(bytes));
