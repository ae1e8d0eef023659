//! The limits that a node's settings decide.

use serde::{Deserialize, Serialize};

/// The configured limits of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LimitsResponse {
    /// The size of the largest value in bytes: `--max-value-size`.
    pub max_value_bytes: usize,
}

impl LimitsResponse {
    /// Creates a response.
    #[must_use]
    pub const fn new(max_value_bytes: usize) -> Self {
        Self { max_value_bytes }
    }
}
