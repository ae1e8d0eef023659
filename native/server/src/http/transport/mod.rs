//! HTTP connections, independent of the routes.

pub(super) mod drain;
pub(super) mod server;
pub(super) mod socket;
