//! The version that clients and scripts see.

/// The release of Redis that this server reports. Clients choose their commands by it.
pub const REDIS_VERSION: &str = "7.2.0";
