//! Fuzzes the requests of Redis clients. See `quorate_server::untrusted::redis_request`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| quorate_server::untrusted::redis_request(bytes));
