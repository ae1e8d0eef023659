//! Authentication, access control, TLS and the audit log.

pub(super) mod access;
pub(super) mod audit;
pub(super) mod audit_chain;
pub(super) mod credentials;
pub(super) mod expiry;
pub(super) mod peers;
pub(super) mod tls_reload;
pub(super) mod trust;
