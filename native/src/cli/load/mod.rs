//! A load generator that checks that no acknowledged write is lost. `quorate demo` uses it, and it can put any cluster
//! under load. Every write has its own key, so each acknowledged write can be read back afterwards.
//!
//! The clients behave as applications should: they retry a failed request on the next node, with the same idempotency
//! key. They know only a list of endpoints.

mod clients;
mod requests;
mod statistics;
mod written;

pub use clients::{Load, Pace};
pub use statistics::Statistics;
pub use written::{LostWrite, Written};
