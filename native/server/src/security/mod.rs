//! The credentials that a node loads from files: TLS certificates and access tokens. `http` and `peer` enforce them.

mod certificate;
pub(crate) mod revocations;
pub mod tls;
pub mod tokens;
pub(crate) mod validity;
mod x509;
