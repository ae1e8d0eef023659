//! Time series of a run, in buckets of simulated time. When the buckets run out, adjacent pairs are merged, so memory
//! is bounded however long the run is. Only events that reached the UI are counted in detail; those skipped at high
//! speed are reported as missing.

use std::time::Duration;

use quorate_core::event::{Event, EventKind};
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView};

use crate::model::freshness::{Freshness, Sight};

/// Maximum number of buckets.
const BUCKETS_MAX: usize = 120;
/// Initial width of a bucket.
const BUCKET_WIDTH_MIN: Duration = Duration::from_millis(20);
/// Number of latency classes: four per doubling, starting at one microsecond.
const CLASSES: usize = 128;
const CLASSES_PER_DOUBLING: f64 = 4.0;

/// A latency histogram.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Latencies([u32; CLASSES]);

impl Default for Latencies {
    fn default() -> Self {
        Self([0; CLASSES])
    }
}

impl Latencies {
    fn add(&mut self, latency: Duration) {
        self.0[class(latency)] += 1;
    }

    /// Returns the latency in milliseconds at quantile `share`, or `None` without samples.
    fn percentile(&self, share: f64) -> Option<f64> {
        let all: u32 = self.0.iter().sum();
        let wanted = (f64::from(all) * share).ceil().max(1.0);
        let mut seen = 0.0;
        let found = (0_u32..).zip(&self.0).find(|(_, count)| {
            seen += f64::from(**count);
            seen >= wanted
        });
        found.filter(|_| all > 0).map(|(class, _)| (f64::from(class + 1) / CLASSES_PER_DOUBLING).exp2() / 1e3)
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to the classes there are")]
fn class(latency: Duration) -> usize {
    let class = (latency.as_secs_f64() * 1e6).max(1.0).log2() * CLASSES_PER_DOUBLING;
    class.floor().clamp(0.0, (CLASSES - 1) as f64) as usize
}

/// The measurements of one time bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Bucket {
    latencies: Latencies,
    succeeded: u32,
    failed: u32,
    freshness: Freshness,
    siblings: u32,
    hints: Option<u64>,
    repairs: u32,
    /// Cumulative repair traffic since the start of the run.
    repair_bytes: Option<u64>,
    messages: u32,
    /// All events, including skipped ones.
    events: u32,
}

impl Bucket {
    fn merge(&mut self, later: &Self) {
        self.latencies.0.iter_mut().zip(&later.latencies.0).for_each(|(count, more)| *count += more);
        self.succeeded += later.succeeded;
        self.failed += later.failed;
        self.freshness.merge(&later.freshness);
        self.siblings = self.siblings.max(later.siblings);
        self.hints = self.hints.max(later.hints);
        self.repairs += later.repairs;
        self.repair_bytes = self.repair_bytes.max(later.repair_bytes);
        self.messages += later.messages;
        self.events = self.events.saturating_add(later.events);
    }

    const fn ended(&self) -> u32 {
        self.succeeded + self.failed
    }
}

/// A metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metric {
    /// p50 latency, in milliseconds.
    LatencyMedian,
    /// p99 latency, in milliseconds.
    LatencyTail,
    /// Success rate, in percent.
    Success,
    /// Stale reads.
    Stale,
    /// Maximum number of siblings.
    Siblings,
    /// Pending hints.
    Hints,
    /// Repairs sent to replicas that had missed a write.
    Repairs,
    /// Traffic between nodes for anti-entropy, repair and handover, in kB.
    RepairTraffic,
    /// Messages between nodes per completed request.
    MessagesPerOperation,
    /// Completed requests per second.
    Rate,
    /// All events.
    Events,
}

/// The metrics of a run so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Metrics {
    begin: Time,
    bucket_width: Duration,
    buckets: Vec<Bucket>,
    /// Events that were skipped at high speed.
    pub(crate) missing: u64,
}

impl Default for Metrics {
    fn default() -> Self {
        Self { begin: Time::ZERO, bucket_width: BUCKET_WIDTH_MIN, buckets: Vec::new(), missing: 0 }
    }
}

impl Metrics {
    /// Counts an event.
    pub(crate) fn event(&mut self, event: &Event) {
        self.add(event.at, |bucket| {
            bucket.events += 1;
            match event.kind {
                EventKind::Repaired { .. } | EventKind::HintDelivered { .. } => bucket.repairs += 1,
                EventKind::Conflict { siblings, .. } => bucket.siblings = bucket.siblings.max(siblings),
                _ => {}
            }
        });
    }

    /// Counts events that were skipped at high speed up to `at`.
    pub(crate) fn miss(&mut self, at: Time, events: u64) {
        self.missing += events;
        let events = u32::try_from(events).unwrap_or(u32::MAX);
        self.add(at, |bucket| bucket.events = bucket.events.saturating_add(events));
    }

    /// Counts a completed operation; call it once for each. `sight` is the freshness of a read, and `messages` the
    /// number of messages between nodes that the operation caused.
    pub(crate) fn operation(&mut self, operation: &OperationView, sight: Option<Sight>, messages: u32) {
        let (Some(ended), Some(outcome)) = (operation.ended_at, &operation.outcome) else { return };
        let failed = matches!(outcome, OutcomeView::Failed { code, .. } if code != "not_found");
        self.add(ended, |bucket| {
            bucket.latencies.add(ended.since(operation.started_at));
            bucket.failed += u32::from(failed);
            bucket.succeeded += u32::from(!failed);
            sight.into_iter().for_each(|sight| bucket.freshness.add(sight));
            bucket.messages += messages;
        });
    }

    /// Records the number of pending hints.
    pub(crate) fn hints(&mut self, at: Time, hints: u64) {
        self.add(at, |bucket| bucket.hints = bucket.hints.max(Some(hints)));
    }

    /// Records the cumulative repair traffic since the start of the run.
    pub(crate) fn repair_bytes(&mut self, at: Time, bytes: u64) {
        self.add(at, |bucket| bucket.repair_bytes = bucket.repair_bytes.max(Some(bytes)));
    }

    /// Drops everything from `at` onwards, where the run diverged.
    pub(crate) fn forget_from(&mut self, at: Time) {
        let kept = self.index(at).unwrap_or(0);
        self.buckets.truncate(kept);
        if self.buckets.is_empty() {
            *self = Self { missing: self.missing, ..Self::default() };
        }
    }

    /// Returns the start of the first bucket and the end of the last.
    #[must_use]
    pub(crate) fn span(&self) -> (Time, Time) {
        let count = u32::try_from(self.buckets.len()).unwrap_or(u32::MAX);
        (self.begin, self.begin + self.bucket_width.saturating_mul(count))
    }

    /// Returns the width of a bucket.
    #[must_use]
    pub(crate) const fn stretch(&self) -> Duration {
        self.bucket_width
    }

    /// Returns a metric for each bucket, oldest first, with `None` where there are no samples.
    #[must_use]
    pub(crate) fn series(&self, figure: Metric) -> Vec<Option<f64>> {
        let seconds = self.bucket_width.as_secs_f64();
        let mut repair_bytes = None;
        let value = |bucket: &Bucket| {
            let ended = f64::from(bucket.ended());
            let per_operation = |count: f64| (ended > 0.0).then(|| count / ended);
            match figure {
                Metric::LatencyMedian => bucket.latencies.percentile(0.5),
                Metric::LatencyTail => bucket.latencies.percentile(0.99),
                Metric::Success => per_operation(f64::from(bucket.succeeded) * 100.0),
                Metric::Stale => Some(f64::from(bucket.freshness.missed())),
                Metric::Siblings => Some(f64::from(bucket.siblings)),
                Metric::Hints => bucket.hints.map(|hints| hints as f64),
                Metric::Repairs => Some(f64::from(bucket.repairs)),
                // The increase over the previous bucket, which is unknown for the first one.
                Metric::RepairTraffic => bucket.repair_bytes.and_then(|bytes| {
                    let before = repair_bytes.replace(bytes)?;
                    Some(bytes.saturating_sub(before) as f64 / 1e3)
                }),
                Metric::MessagesPerOperation => per_operation(f64::from(bucket.messages)),
                Metric::Rate => Some(ended / seconds),
                Metric::Events => Some(f64::from(bucket.events)),
            }
        };
        self.buckets.iter().map(value).collect()
    }

    /// Returns how soon reads saw writes, over the whole run.
    #[must_use]
    pub(crate) fn freshness(&self) -> Freshness {
        let mut whole = Freshness::default();
        self.buckets.iter().for_each(|bucket| whole.merge(&bucket.freshness));
        whole
    }

    fn index(&self, at: Time) -> Option<usize> {
        usize::try_from(at.since(self.begin).as_nanos() / self.bucket_width.as_nanos().max(1)).ok()
    }

    fn add(&mut self, at: Time, change: impl FnOnce(&mut Bucket)) {
        if self.buckets.is_empty() {
            self.begin = at;
        }
        // There is no bucket for times before the first sample.
        if at < self.begin {
            return;
        }
        while self.index(at).is_none_or(|index| index >= BUCKETS_MAX) {
            self.halve();
        }
        let Some(index) = self.index(at) else { return };
        if index >= self.buckets.len() {
            self.buckets.resize(index + 1, Bucket::default());
        }
        change(&mut self.buckets[index]);
    }

    /// Merges adjacent pairs of buckets.
    fn halve(&mut self) {
        let pairs = self.buckets.chunks(2).map(|pair| {
            let mut merged = pair.first().cloned().unwrap_or_default();
            pair.iter().skip(1).for_each(|later| merged.merge(later));
            merged
        });
        self.buckets = pairs.collect();
        self.bucket_width *= 2;
    }
}

/// Returns the SVG path of a line chart of this size, with gaps where there are no samples. `most` is the value at the
/// top edge.
#[must_use]
pub(crate) fn path(series: &[Option<f64>], width: f64, height: f64, most: f64) -> String {
    let step = width / series.len().max(1) as f64;
    let mut path = String::new();
    let mut drawing = false;
    for (index, value) in series.iter().enumerate() {
        let Some(value) = value else {
            drawing = false;
            continue;
        };
        let (x, y) = (index as f64 * step, height - (value / most.max(1e-9)).min(1.0) * height);
        let letter = if drawing { 'L' } else { 'M' };
        path.push_str(&format!("{letter}{x:.1} {y:.1}H{:.1}", x + step));
        drawing = true;
    }
    path
}

/// Returns the SVG path of a bar chart that is one unit high, with one unit of width per value. The tallest bar reaches
/// the top edge.
#[must_use]
pub(crate) fn bars(series: &[Option<f64>]) -> String {
    let most = series.iter().flatten().fold(1.0, |most, value| value.max(most));
    let bar = |(index, value): (usize, &Option<f64>)| format!("M{index}.5 1v-{:.2}", value.unwrap_or(0.0) / most);
    series.iter().enumerate().map(bar).collect()
}

/// Rounds a value up to 1, 2 or 5 times a power of ten, for the top of an axis.
#[must_use]
pub(crate) fn ceiling(value: f64) -> f64 {
    if value <= 1.0 {
        return 1.0;
    }
    let power = 10.0_f64.powf(value.log10().floor());
    [1.0, 2.0, 5.0, 10.0].into_iter().map(|digit| digit * power).find(|step| *step >= value * 0.999).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, event, key, node};
    use proptest::prelude::*;

    fn put(start_ms: u64, end_ms: u64, outcome: OutcomeView) -> OperationView {
        let mut operation = cluster(3).put(1, Some(outcome)).view.operations.remove(0);
        (operation.started_at, operation.ended_at) = (Time::from_ms(start_ms), Some(Time::from_ms(end_ms)));
        operation
    }

    fn last(metrics: &Metrics, figure: Metric) -> Option<f64> {
        metrics.series(figure).last().copied().flatten()
    }

    #[test]
    fn each_metric_counts_its_own_events() {
        let mut metrics = Metrics::default();
        for kind in [
            EventKind::Conflict { key: key("cart"), siblings: 3 },
            EventKind::Repaired { key: key("cart"), replica: node("B") },
        ] {
            metrics.event(&event(1, None, 1_000, "A", kind));
        }
        let missed = Sight { after: Duration::from_millis(3), is_stale: true };
        metrics.operation(&put(990, 1_001, OutcomeView::Written), None, 4);
        metrics.operation(&put(990, 1_002, OutcomeView::Found(vec![])), Some(missed), 2);
        let failed = OutcomeView::Failed { code: "quorum_not_met".into(), message: String::new() };
        metrics.operation(&put(990, 1_003, failed), None, 0);
        let none = OutcomeView::Failed { code: "not_found".into(), message: String::new() };
        metrics.operation(&put(990, 1_003, none), None, 0);
        metrics.hints(Time::from_ms(1_004), 5);
        for (figure, value) in [
            (Metric::Success, 75.0),
            (Metric::Stale, 1.0),
            (Metric::Siblings, 3.0),
            (Metric::Hints, 5.0),
            (Metric::Repairs, 1.0),
            (Metric::MessagesPerOperation, 1.5),
            (Metric::Rate, 200.0),
            (Metric::Events, 2.0),
        ] {
            assert_eq!(last(&metrics, figure), Some(value), "{figure:?}");
        }
    }

    #[test]
    fn the_tallest_bar_is_the_busiest_bucket() {
        let mut metrics = Metrics::default();
        let kind = EventKind::Conflict { key: key("cart"), siblings: 2 };
        metrics.event(&event(1, None, 1_000, "A", kind));
        metrics.miss(Time::from_ms(1_045), 4);
        assert_eq!(bars(&metrics.series(Metric::Events)), "M0.5 1v-0.25M1.5 1v-0.00M2.5 1v-1.00");
        assert_eq!((metrics.missing, bars(&[])), (4, String::new()));
    }

    #[test]
    fn a_cumulative_counter_is_shown_as_an_increase_per_bucket() {
        let mut metrics = Metrics::default();
        for (ms, bytes) in [(1_000, 70_000), (1_020, 71_000), (1_030, 71_500), (1_060, 72_000)] {
            metrics.repair_bytes(Time::from_ms(ms), bytes);
        }
        assert_eq!(metrics.series(Metric::RepairTraffic), [None, Some(1.5), None, Some(0.5)]);
    }

    #[test]
    fn nothing_measured_is_not_zero() {
        let mut metrics = Metrics::default();
        metrics.hints(Time::from_ms(1_000), 0);
        assert_eq!(last(&metrics, Metric::LatencyTail), None);
        assert_eq!(last(&metrics, Metric::Success), None);
        assert_eq!(last(&metrics, Metric::Hints), Some(0.0));
    }

    #[test]
    fn a_percentile_is_right_within_its_class() {
        let mut metrics = Metrics::default();
        for ms in 1..=100 {
            metrics.operation(&put(5_000 - ms, 5_000, OutcomeView::Written), None, 0);
        }
        let within = |figure, exact: f64| {
            let found = last(&metrics, figure).expect("there were responses");
            assert!(found >= exact && found <= exact * 1.2, "{figure:?}: {found} for {exact}");
        };
        within(Metric::LatencyMedian, 50.0);
        within(Metric::LatencyTail, 99.0);
    }

    #[test]
    fn memory_is_bounded_and_nothing_is_lost_when_buckets_are_merged() {
        let mut metrics = Metrics::default();
        let repaired = || EventKind::Repaired { key: key("cart"), replica: node("B") };
        for second in 0..3_600 {
            metrics.event(&event(1, None, second * 1_000, "A", repaired()));
        }
        let series = metrics.series(Metric::Repairs);
        assert!(series.len() <= BUCKETS_MAX);
        assert_eq!(series.iter().flatten().sum::<f64>(), 3_600.0);
    }

    #[test]
    fn metrics_can_be_truncated_at_a_time() {
        let mut metrics = Metrics::default();
        for ms in [1_000, 1_100, 1_200] {
            metrics.hints(Time::from_ms(ms), 1);
        }
        metrics.forget_from(Time::from_ms(1_100));
        assert_eq!(metrics.span(), (Time::from_ms(1_000), Time::from_ms(1_100)));
        metrics.forget_from(Time::ZERO);
        assert_eq!(metrics, Metrics::default());
    }

    #[test]
    fn a_line_breaks_where_nothing_was_measured() {
        let series = [Some(0.0), Some(10.0), None, Some(5.0)];
        assert_eq!(path(&series, 40.0, 20.0, 10.0), "M0.0 20.0H10.0L10.0 0.0H20.0M30.0 10.0H40.0");
    }

    proptest! {
        #[test]
        fn the_ceiling_is_round_and_near(value in 0.0..1e9_f64) {
            let ceiling = ceiling(value);
            prop_assert!(ceiling >= value * 0.99 && (value < 1.0 || ceiling <= value * 2.6), "{value}: {ceiling}");
        }
    }
}
