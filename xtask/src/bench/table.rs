//! The results table: one row per measurement, with ratios to the baseline that was measured right after it.

use std::time::Duration;

use serde_json::Value;

/// The figures of one measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Statistics {
    per_second: f64,
    /// The slower of reads and writes.
    latencies_us: [u64; 3],
    failed: u64,
    /// CPU time per operation, summed over all servers.
    cpu_us: f64,
}

impl Statistics {
    pub(super) const fn p99_us(&self) -> u64 {
        self.latencies_us[1]
    }

    /// Parses the load generator's output. `used` is the servers' CPU time.
    pub(super) fn of(client: &Value, used: Duration) -> Option<Self> {
        let slower = |name| client["reads"][name].as_u64().max(client["writes"][name].as_u64());
        let operations = client["operations"].as_f64().filter(|operations| *operations > 0.0)?;
        Some(Self {
            per_second: client["operations_per_second"].as_f64()?,
            latencies_us: [slower("p50_us")?, slower("p99_us")?, slower("p99_9_us")?],
            failed: client["failed"].as_u64()? + client["never_begun"].as_u64()?,
            cpu_us: used.as_secs_f64() * 1e6 / operations,
        })
    }
}

/// A table row: the figures of each round, and the baseline's figures in the same rounds.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) what: String,
    pub(super) rounds: Vec<Statistics>,
    pub(super) baseline: Vec<Statistics>,
}

impl Row {
    fn median(&self, of: impl Fn(&Statistics) -> f64) -> f64 {
        median(self.rounds.iter().map(of).collect())
    }

    /// Returns the median of the per-round ratios, or `None` if there is no baseline.
    fn ratio(&self, of: impl Fn(&Statistics) -> f64) -> Option<f64> {
        let ratios: Vec<f64> = self.rounds.iter().zip(&self.baseline).map(|(own, other)| of(own) / of(other)).collect();
        (!ratios.is_empty()).then(|| median(ratios))
    }

    /// Formats the median throughput, p50 and p99 latency, and CPU time.
    pub(super) fn cells(&self) -> [String; 4] {
        let latency =
            |index: usize| format!("{:.1}", self.median(|statistics| statistics.latencies_us[index] as f64) / 1e3);
        let (speed, cpu) =
            (self.median(|statistics| statistics.per_second), self.median(|statistics| statistics.cpu_us));
        [grouped(speed), latency(0), latency(1), grouped(cpu)]
    }

    /// Formats the throughput, p99 latency and CPU time as multiples of the baseline's, if there is one.
    pub(super) fn ratio_cells(&self) -> Option<[String; 3]> {
        let ratio = |of: fn(&Statistics) -> f64| self.ratio(of).map(|ratio| format!("{ratio:.2}×"));
        Some([
            ratio(|statistics| statistics.per_second)?,
            ratio(|statistics| statistics.p99_us() as f64)?,
            ratio(|statistics| statistics.cpu_us)?,
        ])
    }

    pub(super) fn failed(&self) -> u64 {
        self.rounds.iter().map(|statistics| statistics.failed).sum()
    }

    fn text(&self) -> String {
        let latency =
            |index: usize| format!("{:.2} ms", self.median(|statistics| statistics.latencies_us[index] as f64) / 1e3);
        let ratio =
            |of: fn(&Statistics) -> f64| self.ratio(of).map_or_else(String::new, |ratio| format!("{ratio:.2}x"));
        format!(
            "{:<38}{:>9.0}{:>11}{:>11}{:>11}{:>8}{:>12}{:>9}{:>7}\n",
            self.what,
            self.median(|statistics| statistics.per_second),
            latency(0),
            latency(1),
            latency(2),
            self.failed(),
            format!("{:.0} us", self.median(|statistics| statistics.cpu_us)),
            ratio(|statistics| statistics.per_second),
            ratio(|statistics| statistics.cpu_us),
        )
    }
}

/// Rounds a number, and separates its thousands with commas.
pub(super) fn grouped(number: f64) -> String {
    let mut text = format!("{number:.0}");
    (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ','));
    text
}

/// Returns the median. For an even count, this is the mean of the two middle values.
fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    let middle = numbers.len() / 2;
    if numbers.len() % 2 == 1 { numbers[middle] } else { f64::midpoint(numbers[middle - 1], numbers[middle]) }
}

pub(super) fn table(rows: &[Row]) -> String {
    let head = format!(
        "{:<38}{:>9}{:>11}{:>11}{:>11}{:>8}{:>12}{:>9}{:>7}\n",
        "", "OPS/S", "P50", "P99", "P99.9", "FAILED", "CPU/OP", "SPEED", "CPU"
    );
    let lines: String = rows.iter().map(Row::text).collect();
    head + &lines
        + "medians of all rounds; latencies: the slower of reads and writes; CPU/OP: summed over all servers;\n\
           SPEED and CPU: relative to the baseline, measured right afterwards\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statistics(per_second: f64, cpu_us: u64) -> Statistics {
        let client = serde_json::json!({
            "operations": 1_000, "operations_per_second": per_second, "failed": 1, "never_begun": 2,
            "reads": {"p50_us": null, "p99_us": null, "p99_9_us": null},
            "writes": {"p50_us": 1_500, "p99_us": 9_000, "p99_9_us": 12_000},
        });
        Statistics::of(&client, Duration::from_micros(cpu_us * 1_000)).expect("figures")
    }

    #[test]
    fn thousands_are_separated() {
        assert_eq!([7.0, 999.4, 999.6, 1_234_567.0].map(grouped), ["7", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn a_row_shows_the_median_statistics_and_ratios_of_its_rounds() {
        let rounds = vec![statistics(1_000.0, 500), statistics(3_000.0, 100), statistics(2_000.0, 300)];
        let baseline = vec![statistics(4_000.0, 125), statistics(4_000.0, 100), statistics(4_000.0, 100)];
        let text = table(&[Row { what: "node".into(), rounds, baseline }]);
        let line = text.lines().find(|line| line.starts_with("node")).expect("a line");
        let cells: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(cells[..3], ["node", "2000", "1.50"]);
        assert!(line.contains("9      300 us") && line.ends_with("0.50x  3.00x"), "{text}");
        assert!(Statistics::of(&serde_json::json!({"operations": 0}), Duration::ZERO).is_none());
        assert!((median(vec![4.0, 1.0, 3.0, 2.0]) - 2.5).abs() < f64::EPSILON);
    }
}
