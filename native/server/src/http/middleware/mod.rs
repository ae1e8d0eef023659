//! The checks and headers that apply to every route.

pub(super) mod access;
pub(super) mod audit;
pub(super) mod cluster_id;
pub(super) mod compression;
pub(super) mod headers;
pub(super) mod layout_version;
pub(super) mod origin;
pub(super) mod relay;
pub(super) mod request_id;
mod request_trace;
pub(super) mod revocation;
pub(super) mod traceparent;
pub(super) mod unknown_fields;
