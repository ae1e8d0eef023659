//! The recent history of requests, errors, latency and hints, for charts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The last 15 minutes, summed over the members that responded. A node's history begins when its process starts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HistoryResponse {
    /// The length of each interval, in seconds.
    pub interval_s: u64,
    /// The upper bounds of the latency buckets, in microseconds. One more bucket holds all slower requests.
    pub latency_bounds_us: Vec<u64>,
    /// The intervals, newest first; null where no node has data. Nodes are aligned by age, not by their clocks.
    pub intervals: Vec<Option<HistoryInterval>>,
    /// The members whose history is included.
    pub nodes: Vec<String>,
    /// The other members, each with the reason why its history is missing.
    pub missing: BTreeMap<String, String>,
}

/// The activity in one interval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HistoryInterval {
    /// The number of nodes that have data for this interval.
    pub nodes: usize,
    /// The completed requests by source, such as `eventual` or `strong`; sources without requests are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, u64>,
    /// Those that the cluster failed to serve. Missing keys, failed conditions and invalid requests are not errors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, u64>,
    /// The requests in each latency bucket, without trailing zeros.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub latency: Vec<u64>,
    /// The pending hints at the end of the interval; null if a node could not count them.
    pub hints: Option<u64>,
}

impl HistoryInterval {
    /// Adds another node's activity in the same interval.
    #[must_use]
    pub fn with(mut self, other: &Self) -> Self {
        self.nodes = self.nodes.saturating_add(other.nodes);
        for (sums, counts) in [(&mut self.requests, &other.requests), (&mut self.errors, &other.errors)] {
            for (source, count) in counts {
                let sum = sums.entry(source.clone()).or_default();
                *sum = sum.saturating_add(*count);
            }
        }
        self.latency.resize(self.latency.len().max(other.latency.len()), 0);
        for (sum, count) in self.latency.iter_mut().zip(&other.latency) {
            *sum = sum.saturating_add(*count);
        }
        self.hints = self.hints.zip(other.hints).map(|(sum, count)| sum.saturating_add(count));
        self
    }
}
