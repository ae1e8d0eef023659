//! RESP: buffers, requests and responses.

pub(super) mod errors;
pub(super) mod inline;
pub(super) mod parser;
pub(super) mod responses;
pub(super) mod socket;
