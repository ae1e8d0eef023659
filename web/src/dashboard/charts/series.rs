//! Derives the charts' series and figures from the history. Pure.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use quorate_api::wording::number;
use quorate_api::{HistoryInterval, HistoryResponse};

/// The period that a chart shows, in seconds.
const PERIOD_S: u64 = 15 * 60;
/// The height of a chart's coordinate system. Its width is the number of intervals.
pub(super) const HEIGHT: f64 = 100.0;

/// What a chart shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Metric {
    Requests,
    Errors,
    Latency,
    Hints,
}

impl Metric {
    pub(super) const ALL: [Self; 4] = [Self::Requests, Self::Errors, Self::Latency, Self::Hints];

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Requests => "Requests",
            Self::Errors => "Errors",
            Self::Latency => "Latency p99",
            Self::Hints => "Pending hints",
        }
    }

    /// Returns the value in an interval: per second, in milliseconds, or a count.
    fn value(self, history: &HistoryResponse, interval: &HistoryInterval) -> Option<f64> {
        match self {
            Self::Requests => Some(rate(history, interval.requests.values().sum())),
            Self::Errors => Some(rate(history, interval.errors.values().sum())),
            Self::Latency => quantile_ms(&history.latency_bounds_us, &interval.latency, 0.99),
            Self::Hints => interval.hints.map(|hints| hints as f64),
        }
    }

    /// Returns the value in each interval, newest first.
    pub(super) fn series(self, history: &HistoryResponse) -> Vec<Option<f64>> {
        let intervals = history.intervals.iter().take(width(history));
        intervals.map(|interval| self.value(history, interval.as_ref()?)).collect()
    }

    pub(super) fn format(self, value: f64) -> String {
        match self {
            Self::Requests | Self::Errors => format!("{}/s", amount(value)),
            Self::Latency if value >= 1_000.0 => format!("{} s", amount(value / 1_000.0)),
            Self::Latency => format!("{} ms", amount(value)),
            Self::Hints => amount(value),
        }
    }

    /// Returns the figure for the interval of an age, and the words beside it.
    pub(super) fn reading(self, history: &HistoryResponse, age: usize) -> (String, String) {
        let Some(Some(interval)) = history.intervals.get(age) else { return ("–".into(), "no data".into()) };
        let by_source = |counts: &BTreeMap<String, u64>| {
            let parts = counts.iter().map(|(source, count)| format!("{} {source}", amount(rate(history, *count))));
            parts.collect::<Vec<_>>().join(", ")
        };
        let median = || quantile_ms(&history.latency_bounds_us, &interval.latency, 0.5).unwrap_or(0.0);
        match (self, self.value(history, interval)) {
            (Self::Latency, None) => ("–".into(), "no requests".into()),
            (_, None) => ("–".into(), "no data".into()),
            (Self::Requests, Some(value)) => (self.format(value), by_source(&interval.requests)),
            (Self::Errors, Some(value)) => (self.format(value), by_source(&interval.errors)),
            (Self::Latency, Some(value)) => (self.format(value), format!("p50 {}", self.format(median()))),
            (Self::Hints, Some(value)) => (self.format(value), String::new()),
        }
    }
}

/// Returns the number of intervals in a chart.
pub(super) fn width(history: &HistoryResponse) -> usize {
    usize::try_from(PERIOD_S / history.interval_s.max(1)).unwrap_or(0).max(2)
}

fn rate(history: &HistoryResponse, count: u64) -> f64 {
    count as f64 / history.interval_s.max(1) as f64
}

fn amount(value: f64) -> String {
    if value < 9.95 && value.fract() != 0.0 { format!("{value:.1}") } else { number(value.round() as u64) }
}

/// Estimates a quantile as Prometheus does: linearly within its bucket, and at most the highest bound.
fn quantile_ms(bounds_us: &[u64], counts: &[u64], quantile: f64) -> Option<f64> {
    let mut rank = quantile * counts.iter().sum::<u64>() as f64;
    for (bucket, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
        let count = *count as f64;
        if rank <= count {
            let lower = bucket.checked_sub(1).map_or(Some(&0), |below| bounds_us.get(below))?;
            let upper = bounds_us.get(bucket).unwrap_or(lower);
            return Some((*lower as f64 + upper.saturating_sub(*lower) as f64 * rank / count) / 1_000.0);
        }
        rank -= count;
    }
    None
}

/// Returns the top of the axis: 1, 2 or 5 times a power of ten.
pub(super) fn ceiling(peak: f64) -> f64 {
    let magnitude = 10_f64.powf(peak.max(1.0).log10().floor());
    [1.0, 2.0, 5.0].map(|step| step * magnitude).into_iter().find(|top| *top >= peak).unwrap_or(10.0 * magnitude)
}

/// Returns the SVG paths of the line and of the area below it. Both are interrupted where there is no data.
pub(super) fn paths(series: &[Option<f64>], width: usize, top: f64) -> (String, String) {
    let points: Vec<Option<(usize, f64)>> = series
        .iter()
        .zip((0..width).rev())
        .map(|(value, x)| value.map(|value| (x, HEIGHT * (1.0 - value / top))))
        .collect();
    let mut line = String::new();
    let mut area = String::new();
    for run in points.split(Option::is_none) {
        let (Some(Some((first, y))), Some(Some((last, _)))) = (run.first(), run.last()) else { continue };
        let segments: String = run.iter().flatten().map(|(x, y)| format!("L{x} {y:.1}")).collect();
        let _ = write!(line, "M{first} {y:.1}{segments}");
        let _ = write!(area, "M{first} {HEIGHT}{segments}L{last} {HEIGHT}Z");
    }
    (line, area)
}

/// Returns the SVG path of vertical lines at some ages in seconds.
pub(super) fn marks(history: &HistoryResponse, ages_s: &[u64]) -> String {
    let position =
        |age_s: &u64| (width(history) - 1).checked_sub(usize::try_from(age_s / history.interval_s.max(1)).ok()?);
    ages_s.iter().filter_map(position).map(|x| format!("M{x} 0V{HEIGHT}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_come_from_the_merged_histogram() {
        let bounds = [1_000, 2_000, 10_000];
        for (counts, quantile, expected) in [
            (&[][..], 0.99, None),
            (&[10], 0.5, Some(0.5)),
            (&[98, 0, 2], 0.99, Some(6.0)),
            (&[1, 0, 0, 9], 0.99, Some(10.0)),
        ] {
            assert_eq!(quantile_ms(&bounds, counts, quantile), expected, "{counts:?}");
        }
    }

    #[test]
    fn missing_data_is_a_gap_and_an_idle_interval_is_zero() {
        let idle = Some(HistoryInterval { nodes: 1, hints: Some(0), ..HistoryInterval::default() });
        let history = HistoryResponse { interval_s: 5, intervals: vec![idle, None], ..HistoryResponse::default() };
        assert_eq!(Metric::Requests.series(&history), [Some(0.0), None]);
        assert_eq!(Metric::Latency.reading(&history, 0).1, "no requests");
        assert_eq!(Metric::Errors.reading(&history, 1), ("–".into(), "no data".into()));
        assert_eq!(paths(&[Some(1.0), None, Some(2.0), Some(0.0)], 4, 2.0).0, "M3 50.0L3 50.0M1 0.0L1 0.0L0 100.0");
        assert_eq!([0.0, 1.2, 50.0, 51.0].map(ceiling), [1.0, 2.0, 50.0, 100.0]);
    }
}
