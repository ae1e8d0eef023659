//! Fuzzes stored rows. See `quorate_protocol::untrusted::record`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorate_protocol::untrusted::record(bytes));
