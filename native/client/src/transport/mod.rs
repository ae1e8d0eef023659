//! HTTP to nodes: addresses, TLS, connections, and single or hedged attempts. Nothing here retries a request or knows the
//! API, apart from the probes for a node's health and cluster.

mod call;
mod connection;
mod endpoint;
mod failover;
mod pin;
pub mod tls;
mod token;

pub use self::call::{Call, Streamed, is_hanging, until_hanging};
pub use self::connection::{Access, Connection, ConnectionError, PROBE, Response, UPLOAD_RATE_MIN, connect, summary};
pub use self::endpoint::{Endpoint, EndpointError, plain_host};
pub use self::failover::first_success;
pub use self::pin::ClusterPin;
pub use self::token::Token;
