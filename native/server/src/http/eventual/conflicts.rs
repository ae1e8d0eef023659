//! The keys with siblings, as the shards of their owners list them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::{KeyConflict, SiblingReport};
use quorate_core::limits::CONFLICTS_LISTED_MAX;
use quorate_core::shard::Conflict;

use crate::operations::Entry;
use crate::runtime::{NoResponse, Runtime};

/// The most keys in a summary.
const SUMMARY_KEYS_MAX: usize = 5;
/// A summary omits the keys that have not been read or written for this long.
const SUMMARY_AGE_MAX: Duration = Duration::from_mins(15);

/// Returns this node's most recent conflicts in key order, each with its operations in `log`.
pub(crate) async fn listed(runtime: &Runtime, log: &[Entry]) -> Result<Vec<KeyConflict>, NoResponse> {
    let mut conflicts = of_shards(runtime).await?;
    conflicts.sort_by_key(|conflict| Reverse(conflict.seen_at));
    conflicts.truncate(CONFLICTS_LISTED_MAX);
    let entry = |Conflict { key, siblings, .. }| {
        let listed = KeyConflict { key: key.to_string(), siblings, events: Vec::new() };
        (key, listed)
    };
    let mut by_key: BTreeMap<_, _> = conflicts.into_iter().map(entry).collect();
    for operation in log {
        if let Some(conflict) = by_key.get_mut(&operation.key) {
            conflict.events.push(operation.id);
        }
    }
    Ok(by_key.into_values().collect())
}

/// Returns this node's recent conflicts with the most siblings.
pub(crate) async fn summary(runtime: &Runtime) -> Result<Vec<SiblingReport>, NoResponse> {
    let now = runtime.now();
    let report = |Conflict { key, siblings, seen_at }| {
        let age = now.since(seen_at);
        (age <= SUMMARY_AGE_MAX).then(|| SiblingReport { key: key.to_string(), siblings, seen_s_ago: age.as_secs() })
    };
    Ok(merged(of_shards(runtime).await?.into_iter().filter_map(report)))
}

/// Selects the reports with the most siblings, one for each key.
pub(crate) fn merged(reports: impl Iterator<Item = SiblingReport>) -> Vec<SiblingReport> {
    let mut reports: Vec<_> = reports.collect();
    reports.sort_by_key(|report| (Reverse(report.siblings), report.seen_s_ago));
    let mut keys = BTreeSet::new();
    reports.into_iter().filter(|report| keys.insert(report.key.clone())).take(SUMMARY_KEYS_MAX).collect()
}

async fn of_shards(runtime: &Runtime) -> Result<Vec<Conflict>, NoResponse> {
    let now = runtime.now();
    Ok(runtime.shards(move |shard| shard.conflicts(now)).await?.into_iter().flatten().collect())
}
