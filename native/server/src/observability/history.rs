//! A node's history of the last 15 minutes, sampled from its metrics, so that charts are filled when a viewer arrives.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use prometheus::core::Collector as _;
use prometheus::proto::{Metric, MetricFamily};
use quorate_api::HistoryInterval;
use quorate_core::view::LATENCY_BOUNDS_US;

use super::metrics::Metrics;

/// The time between samples.
pub(crate) const INTERVAL: Duration = Duration::from_secs(5);
const INTERVALS_PER_MINUTE: usize = 60 / INTERVAL.as_secs() as usize;
/// The most intervals retained.
pub(crate) const INTERVALS_MAX: usize = 15 * INTERVALS_PER_MINUTE;

/// The outcomes in which the cluster failed, rather than the client: those with status 429 or 5xx.
const FAILURES: [&str; 10] = [
    "clock_off",
    "disk_full",
    "internal",
    "not_ready",
    "overloaded",
    "quorum_not_met",
    "shutting_down",
    "storage_failed",
    "timeout",
    "upgrade_unfinished",
];

/// The counters since the process started.
#[derive(Debug, Default)]
struct Totals {
    requests: BTreeMap<&'static str, u64>,
    errors: BTreeMap<&'static str, u64>,
    latency: [u64; LATENCY_BOUNDS_US.len() + 1],
    corruptions: u64,
}

impl Totals {
    fn of(metrics: &Metrics) -> Self {
        let mut totals = Self { corruptions: metrics.corruptions(), ..Self::default() };
        for (source, outcomes, durations) in metrics.request_sources() {
            for series in outcomes.collect().iter().flat_map(MetricFamily::get_metric) {
                let count = series.get_counter().get_value() as u64;
                *totals.requests.entry(source).or_default() += count;
                *totals.errors.entry(source).or_default() += if is_failure(series) { count } else { 0 };
            }
            for series in durations.collect().iter().flat_map(MetricFamily::get_metric) {
                let histogram = series.get_histogram();
                let bounded = histogram.get_bucket().iter().map(prometheus::proto::Bucket::cumulative_count);
                let mut faster = 0;
                for (sum, cumulative) in totals.latency.iter_mut().zip(bounded.chain([histogram.get_sample_count()])) {
                    *sum += cumulative.saturating_sub(faster);
                    faster = cumulative;
                }
            }
        }
        totals
    }

    fn since(&self, earlier: &Self, hints: Option<u64>) -> HistoryInterval {
        let increase = |now: &BTreeMap<&str, u64>, before: &BTreeMap<&str, u64>| {
            let counts =
                now.iter().map(|(source, count)| (source, count.saturating_sub(*before.get(source).unwrap_or(&0))));
            counts.filter(|(_, count)| *count > 0).map(|(source, count)| ((*source).to_owned(), count)).collect()
        };
        let mut latency: Vec<u64> =
            self.latency.iter().zip(earlier.latency).map(|(now, before)| now.saturating_sub(before)).collect();
        latency.truncate(latency.iter().rposition(|count| *count > 0).map_or(0, |last| last + 1));
        latency.shrink_to_fit();
        let (requests, errors) = (increase(&self.requests, &earlier.requests), increase(&self.errors, &earlier.errors));
        HistoryInterval { nodes: 1, requests, errors, latency, hints }
    }
}

fn is_failure(series: &Metric) -> bool {
    series.get_label().iter().any(|label| label.name() == "outcome" && FAILURES.contains(&label.value()))
}

/// The retained intervals.
#[derive(Debug)]
pub(crate) struct History {
    /// Newest first; `None` for an interval in which the process did not run.
    intervals: VecDeque<Option<HistoryInterval>>,
    totals: Totals,
    sampled_at: Instant,
    corrupt_at: Option<Instant>,
}

impl History {
    pub(crate) fn new(now: Instant) -> Self {
        Self { intervals: VecDeque::new(), totals: Totals::default(), sampled_at: now, corrupt_at: None }
    }

    /// Ends the current interval. After a pause of the process, the missed intervals become gaps, and the newest
    /// one counts their requests: the errors of a stalled node must not be lost.
    pub(crate) fn sample(&mut self, now: Instant, metrics: &Metrics, hints: Option<u64>) {
        let totals = Totals::of(metrics);
        let elapsed = (now.duration_since(self.sampled_at) + INTERVAL / 2).as_secs() / INTERVAL.as_secs();
        let Some(missed) = elapsed.checked_sub(1) else { return };
        (0..missed).take(INTERVALS_MAX).for_each(|_| self.intervals.push_front(None));
        self.intervals.push_front(Some(totals.since(&self.totals, hints)));
        self.intervals.truncate(INTERVALS_MAX);
        if totals.corruptions > self.totals.corruptions {
            self.corrupt_at = Some(now);
        }
        (self.totals, self.sampled_at) = (totals, now);
    }

    /// Returns the intervals, newest first.
    pub(crate) fn intervals(&self) -> Vec<Option<HistoryInterval>> {
        self.intervals.iter().cloned().collect()
    }

    /// Returns the intervals of the last minute as one, if there are any.
    pub(crate) fn last_minute(&self) -> Option<HistoryInterval> {
        let mut intervals = self.intervals.iter().take(INTERVALS_PER_MINUTE).flatten();
        let newest = intervals.next()?;
        Some(HistoryInterval { nodes: 1, hints: newest.hints, ..intervals.fold(newest.clone(), HistoryInterval::with) })
    }

    /// Returns the time of the last sample that found new checksum mismatches.
    pub(crate) const fn corrupt_at(&self) -> Option<Instant> {
        self.corrupt_at
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::event::OperationKind;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_interval_counts_its_own_requests_and_only_failures_of_the_cluster_are_errors() {
        let (metrics, start) = (Metrics::new("unknown", None), Instant::now());
        let mut history = History::new(start);
        let took = Duration::from_micros(700);
        for failure in [None, Some("invalid_argument"), Some("quorum_not_met")] {
            metrics.requested(OperationKind::Put, failure, took);
        }
        metrics.strong_requested("transaction", Some("compacted"), 3 * took);
        history.sample(start + INTERVAL, &metrics, Some(4));
        history.sample(start + 2 * INTERVAL, &metrics, None);
        let busy = json!({
            "nodes": 1, "requests": { "eventual": 3, "strong": 1 }, "errors": { "eventual": 1 },
            "latency": [0, 3, 1], "hints": 4,
        });
        assert_eq!(json!(history.intervals()), json!([{ "nodes": 1, "hints": null }, busy]));
    }

    #[test]
    fn a_late_sample_keeps_its_errors() {
        let (metrics, start) = (Metrics::new("unknown", None), Instant::now());
        let mut history = History::new(start);
        metrics.requested(OperationKind::Put, Some("timeout"), INTERVAL);
        history.sample(start + 2 * INTERVAL, &metrics, None);
        assert_eq!(json!(history.last_minute())["errors"], json!({ "eventual": 1 }));
    }

    #[test]
    fn a_pause_leaves_a_gap_and_the_history_is_bounded() {
        let (metrics, start) = (Metrics::new("unknown", None), Instant::now());
        let mut history = History::new(start);
        for number in [1, 4, 5] {
            history.sample(start + number * INTERVAL, &metrics, Some(0));
        }
        let has_data: Vec<bool> = history.intervals().iter().map(Option::is_some).collect();
        assert_eq!(has_data, [true, true, false, false, true]);
        for number in 6..400 {
            history.sample(start + number * INTERVAL, &metrics, Some(0));
        }
        assert_eq!(history.intervals().len(), INTERVALS_MAX);
    }
}
