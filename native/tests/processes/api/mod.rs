//! The HTTP API and the client library.

pub(super) mod http;
pub(super) mod interoperability;
pub(super) mod library;
pub(super) mod raw_values;
pub(super) mod unknown_fields;
