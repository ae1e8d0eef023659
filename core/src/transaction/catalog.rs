//! Queries for the names and numbers of the Redis keys. They read no values.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{KeyRange, StrongKey};
use crate::value::ContentType;

/// A linearizable read of the catalog of the Redis keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogQuery {
    /// Counts the keys, including expired ones that have not been removed yet.
    Counts,
    /// Lists keys in order.
    Names {
        /// The range of their stored names.
        range: KeyRange,
        /// The maximum number of keys.
        limit: u32,
    },
    /// Lists a page of keys at a random position.
    Sample {
        /// Their database.
        database: u8,
        /// A random number.
        seed: u64,
    },
}

/// The response to a [`CatalogQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogResponse {
    /// The catalog has not been built yet, or is corrupt. List the keys with their values instead.
    Unavailable,
    /// The databases that have keys.
    Counts(Vec<(u8, KeyCount)>),
    /// A page of keys.
    Names {
        /// The keys.
        keys: Vec<(StrongKey, KeySummary)>,
        /// The start of the next page, or `None` after the last one.
        next: Option<Bytes>,
    },
}

/// What the catalog holds for a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySummary {
    /// The content type of its value.
    pub content_type: ContentType,
    /// The expiry time, in milliseconds of the group's clock.
    pub deadline_ms: Option<u64>,
}

/// The keys of one database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyCount {
    /// The number of keys.
    pub keys: u64,
    /// The number of keys with a TTL.
    pub expiring: u64,
    /// The sum of their expiry times.
    pub deadline_sum_ms: u128,
}
