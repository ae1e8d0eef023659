//! Fuzzes frames received from a peer. Each is parsed both as a handshake and as a message.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    quorate_server::untrusted::handshake(bytes);
    quorate_protocol::untrusted::message(bytes);
});
