//! The keys that had siblings in recent requests, from the operation logs. No node has a list of all such keys.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_api::SiblingReport;

use crate::epoch;
use crate::operations::OperationLog;

/// The most keys in a response.
const KEYS_MAX: usize = 5;
/// The age in seconds beyond which a request is not reported: the siblings may have been resolved through another node.
const AGE_MAX_S: u64 = 15 * 60;

/// Returns the keys whose latest request through this node saw siblings.
pub(crate) fn recent(log: &OperationLog) -> Vec<SiblingReport> {
    let latest = log.latest(|_, siblings| siblings > 1);
    worst(latest.into_iter().map(|(key, entry)| report(key.as_str(), entry, epoch::now().as_secs())))
}

/// Merges the members' reports. The latest request for a key counts, including those in this node's own log.
/// That log is read as of `queried_at_s`, so that waiting for the members does not age its entries.
pub(crate) fn merged<'a>(
    log: &OperationLog,
    queried_at_s: u64,
    reports: impl Iterator<Item = &'a SiblingReport>,
) -> Vec<SiblingReport> {
    let mut latest: BTreeMap<String, SiblingReport> = BTreeMap::new();
    let keep_latest = |latest: &mut BTreeMap<String, SiblingReport>, report: SiblingReport| {
        if latest.get(&report.key).is_none_or(|known| report.seen_s_ago <= known.seen_s_ago) {
            latest.insert(report.key.clone(), report);
        }
    };
    reports.for_each(|report| keep_latest(&mut latest, report.clone()));
    for (key, entry) in log.latest(|key, _| latest.contains_key(key.as_str())) {
        keep_latest(&mut latest, report(key.as_str(), entry, queried_at_s));
    }
    worst(latest.into_values())
}

fn report(key: &str, (siblings, timestamp): (usize, u64), now_s: u64) -> SiblingReport {
    SiblingReport { key: key.into(), siblings, seen_s_ago: now_s.saturating_sub(timestamp) }
}

/// Selects the recent reports with the most siblings.
fn worst(reports: impl Iterator<Item = SiblingReport>) -> Vec<SiblingReport> {
    let mut reports: Vec<_> = reports.filter(|report| report.siblings > 1 && report.seen_s_ago <= AGE_MAX_S).collect();
    reports.sort_by_key(|report| Reverse(report.siblings));
    reports.truncate(KEYS_MAX);
    reports
}
