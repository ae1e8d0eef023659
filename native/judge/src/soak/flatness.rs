//! Judges whether measurements stay flat, by comparing the two halves of a run after its warm-up.
//!
//! A leak raises the troughs of a series, while noise and a sawtooth only add peaks. So the 10th percentile has a tight
//! limit. The median has a wider one, for peaks that grow over constant troughs.

use std::time::Duration;

use anyhow::{Result, anyhow};

/// Tombstones, idempotency keys and the history of strong keys accumulate for ten minutes, and compaction follows.
const WARM_UP: Duration = Duration::from_mins(20);
/// Shorter halves would not span a cycle of compaction.
const LENGTH_MIN: Duration = Duration::from_hours(1);
/// The percentiles that are compared, and the multiple of the tolerance that applies to each.
const PERCENTILES: [(usize, f64); 2] = [(10, 1.0), (50, 3.0)];

pub(super) const MEMORY: Tolerance = Tolerance { relative: 0.05, absolute: 2.0 };
pub(super) const DISK: Tolerance = Tolerance { relative: 0.1, absolute: 2.0 };
pub(super) const DESCRIPTORS: Tolerance = Tolerance { relative: 0.05, absolute: 4.0 };
/// Up to about 30 tables accumulate between two compactions, which can be further apart than the halves of a run.
pub(super) const DATA_FILES: Tolerance = Tolerance { relative: 0.05, absolute: 30.0 };
pub(super) const CPU: Tolerance = Tolerance { relative: 0.5, absolute: 2.0 };
pub(super) const LATENCY: Tolerance = Tolerance { relative: 0.5, absolute: 2.0 };

/// The allowed growth: a fraction of the earlier value, plus a constant.
#[derive(Clone, Copy)]
pub(super) struct Tolerance {
    relative: f64,
    absolute: f64,
}

pub(super) struct Series {
    pub(super) name: String,
    pub(super) tolerance: Tolerance,
    /// Each value, with its time since the start.
    pub(super) samples: Vec<(Duration, f64)>,
}

/// Returns a report, and an error that names the series that grow.
pub(super) fn judge(all: &[Series], length: Duration) -> (String, Result<()>) {
    if length < LENGTH_MIN {
        let needed = humantime::format_duration(LENGTH_MIN);
        return (format!("flatness was NOT judged: that needs a run of at least {needed}"), Ok(()));
    }
    let (mut lines, mut growing) = (vec!["first and second half after the warm-up:".to_owned()], Vec::new());
    for series in all {
        let (statistics, is_flat) = series.compare_halves();
        lines.push(format!("  {:<30}{statistics}  {}", series.name, if is_flat { "flat" } else { "GROWS" }));
        growing.extend((!is_flat).then_some(series.name.as_str()));
    }
    (lines.join("\n"), if growing.is_empty() { Ok(()) } else { Err(anyhow!("not flat: {}", growing.join("; "))) })
}

impl Series {
    fn compare_halves(&self) -> (String, bool) {
        let values: Vec<f64> = self.samples.iter().filter(|(at, _)| *at > WARM_UP).map(|(_, value)| *value).collect();
        let (first, second) = values.split_at(values.len() / 2);
        let compared = PERCENTILES.map(|(rank, multiple)| {
            let (before, after) = (percentile(first, rank), percentile(second, rank));
            let limit = before + multiple * (before * self.tolerance.relative + self.tolerance.absolute);
            (format!("  p{rank} {before:>6.1} to {after:>6.1} (limit {limit:>6.1})"), after <= limit)
        });
        (compared.iter().map(|(text, _)| text.as_str()).collect(), compared.iter().all(|(_, is_flat)| *is_flat))
    }
}

fn percentile(values: &[f64], rank: usize) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() * rank / 100]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A value as a function of the minute.
    type Shape = fn(f64) -> f64;

    fn judged(minutes: u32, tolerance: Tolerance, shape: Shape) -> (String, Result<()>) {
        let samples = (1..=minutes).map(|minute| (Duration::from_mins(minute.into()), shape(minute.into()))).collect();
        judge(&[Series { name: "it".to_owned(), tolerance, samples }], Duration::from_mins(minutes.into()))
    }

    #[test]
    fn only_sustained_growth_fails() {
        let table: [(&str, Tolerance, Shape, bool); 13] = [
            ("constant", MEMORY, |_| 50.0, true),
            ("grows during the warm-up", MEMORY, |minute| 5.0 * minute.min(20.0), true),
            ("shrinks", MEMORY, |minute| 200.0 - minute, true),
            ("a sawtooth", DISK, |minute| 50.0 + 10.0 * (minute % 7.0), true),
            ("a slow sawtooth", DISK, |minute| 50.0 + minute % 37.0, true),
            ("noise", LATENCY, |minute| 5.0 + (minute * minute) % 11.0, true),
            ("a late burst", LATENCY, |minute| if minute > 105.0 { 500.0 } else { 5.0 }, true),
            ("a leak of 100 kB a minute", MEMORY, |minute| 40.0 + 0.1 * minute, false),
            ("a leak under a sawtooth", DISK, |minute| 50.0 + 10.0 * (minute % 7.0) + 0.3 * minute, false),
            ("a descriptor for each restart", DESCRIPTORS, |minute| 60.0 + (minute / 5.0).floor(), false),
            ("tables before a compaction", DATA_FILES, |minute| 10.0 + minute / 4.0, true),
            ("a file for each flush", DATA_FILES, |minute| 10.0 + minute, false),
            ("ever higher peaks", DISK, |minute| 50.0 + (minute % 5.0) * minute, false),
        ];
        for (name, tolerance, shape, is_flat) in table {
            let (report, verdict) = judged(120, tolerance, shape);
            assert_eq!(verdict.is_ok(), is_flat, "{name}: {report}");
        }
    }

    #[test]
    fn a_short_run_says_that_it_was_not_judged() {
        let (report, verdict) = judged(59, MEMORY, |minute| minute);
        assert!(verdict.is_ok() && report.contains("NOT judged"), "{report}");
        assert_eq!(judged(60, MEMORY, |minute| minute).1.expect_err("it grows").to_string(), "not flat: it");
    }
}
