//! Request parsing and response formatting that all routes share.

pub(super) mod body;
pub(super) mod content_encoding;
pub(super) mod convert;
pub(super) mod departure;
pub(super) mod error;
pub(super) mod event_source;
pub(super) mod json_body;
pub(super) mod query;
pub(super) mod response;
