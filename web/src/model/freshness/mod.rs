//! Read freshness: the share of reads that see a write, by the time since it was acknowledged. Measures it from client
//! responses and predicts it from message latencies.

mod histogram;
mod prediction;
mod staleness;

pub(crate) use histogram::Freshness;
pub(crate) use prediction::expected;
pub(super) use staleness::expires_at;
pub(crate) use staleness::{Sight, write_before, write_meanwhile};
