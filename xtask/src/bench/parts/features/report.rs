//! The Markdown table of the costs per unit, and of their growth.

use std::fmt;

use super::meter::Cost;
use super::refusal::Refusal;
use crate::bench::table::grouped;

/// A cost per unit that grows by more than this factor is printed in bold.
const GROWTH_MAX: f64 = 3.0;
const HEAD: &str = "\
| feature | unit | sizes | CPU (µs) | CPU, large | growth | wall (µs) | read (bytes) | written (bytes) | disk growth |
| --- | --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |
";
/// Below this traffic per unit, a ratio would only compare background work.
const DISK_BYTES_MIN: f64 = 1_000.0;

/// The result of a feature at one size.
pub(super) enum Outcome {
    Measured(Cost),
    Refused(String),
    /// A timeout or a wrong result.
    Failed(String),
}

impl Outcome {
    pub(super) fn of_error(error: &anyhow::Error) -> Self {
        let reason = format!("{error:#}").replace('\n', " ");
        if error.is::<Refusal>() { Self::Refused(reason) } else { Self::Failed(reason) }
    }

    fn per_unit(&self, total: fn(&Cost) -> f64) -> Option<f64> {
        match self {
            Self::Measured(cost) => Some(total(cost) / cost.units as f64),
            Self::Refused(_) | Self::Failed(_) => None,
        }
    }

    fn cell(&self, total: fn(&Cost) -> f64) -> String {
        self.per_unit(total).map_or_else(|| "–".to_owned(), number)
    }

    fn cpu_cell(&self) -> String {
        match self {
            Self::Measured(_) => self.cell(cpu_us),
            Self::Refused(_) => "refused".to_owned(),
            Self::Failed(_) => "failed".to_owned(),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Measured(cost) => write!(formatter, "{} µs × {}", self.cell(cpu_us), cost.units),
            Self::Refused(reason) => write!(formatter, "refused: {reason}"),
            Self::Failed(reason) => write!(formatter, "failed: {reason}"),
        }
    }
}

/// A feature at its usual size and at the large one.
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) unit: &'static str,
    pub(super) sizes: [usize; 2],
    pub(super) dimension: &'static str,
    pub(super) outcomes: [Outcome; 2],
}

impl Row {
    fn line(&self) -> String {
        let [usual, large] = &self.outcomes;
        let both = |total| format!("{} → {}", usual.cell(total), large.cell(total));
        let cells = [
            self.name.to_owned(),
            self.unit.to_owned(),
            format!("{} → {} {}", grouped(self.sizes[0] as f64), grouped(self.sizes[1] as f64), self.dimension),
            usual.cpu_cell(),
            large.cpu_cell(),
            self.growth(cpu_us, 0.0),
            both(|cost| cost.wall.as_secs_f64() * 1e6),
            both(|cost| cost.bytes_read as f64),
            both(|cost| cost.bytes_written as f64),
            self.growth(|cost| (cost.bytes_read + cost.bytes_written) as f64, DISK_BYTES_MIN),
        ];
        format!("| {} |\n", cells.join(" | "))
    }

    /// Formats the ratio of the costs per unit, if the usual one is above `least`.
    fn growth(&self, total: fn(&Cost) -> f64, least: f64) -> String {
        let usual = self.outcomes[0].per_unit(total).filter(|usual| *usual > least);
        match usual.zip(self.outcomes[1].per_unit(total)).map(|(usual, large)| large / usual) {
            Some(ratio) if ratio > GROWTH_MAX => format!("**{ratio:.1}×**"),
            Some(ratio) => format!("{ratio:.1}×"),
            None => "–".to_owned(),
        }
    }
}

fn cpu_us(cost: &Cost) -> f64 {
    cost.cpu.as_secs_f64() * 1e6
}

fn number(number: f64) -> String {
    if (0.05..10.0).contains(&number) { format!("{number:.1}") } else { grouped(number) }
}

/// Formats the table, followed by the reason for each missing figure.
pub(super) fn markdown(rows: &[Row]) -> String {
    let mut table = HEAD.to_owned();
    let mut reasons = String::new();
    for row in rows {
        table.push_str(&row.line());
        for (size, outcome) in row.sizes.iter().zip(&row.outcomes) {
            if !matches!(outcome, Outcome::Measured(_)) {
                reasons.push_str(&format!("- {}, {} {}: {outcome}\n", row.name, grouped(*size as f64), row.dimension));
            }
        }
    }
    if reasons.is_empty() { table } else { format!("{table}\n{reasons}") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use anyhow::anyhow;

    use super::*;

    fn measured(units: usize, cpu_ms: u64, bytes_written: u64) -> Outcome {
        let cpu = Duration::from_millis(cpu_ms);
        Outcome::Measured(Cost { units, cpu, wall: 2 * cpu, bytes_read: 0, bytes_written })
    }

    fn below_head(outcomes: [Outcome; 2]) -> String {
        let row = Row { name: "HSET", unit: "command", sizes: [100, 1_000], dimension: "fields", outcomes };
        markdown(&[row]).replace(HEAD, "")
    }

    #[test]
    fn growth_compares_the_costs_per_unit() {
        assert_eq!(
            below_head([measured(2_000, 5, 4_000_000), measured(100, 1, 400_000)]),
            "| HSET | command | 100 → 1,000 fields | 2.5 | 10 | **4.0×** | 5.0 → 20 | 0 → 0 | 2,000 → 4,000 | 2.0× |\n"
        );
    }

    #[test]
    fn negligible_disk_traffic_has_no_growth() {
        assert!(below_head([measured(100, 1, 100), measured(100, 1, 9_000)]).ends_with("| 1.0 → 90 | – |\n"));
    }

    #[test]
    fn an_error_has_its_reason_and_no_figures() {
        let refused = Outcome::of_error(&anyhow!(Refusal("ERR too many keys".into())).context("loading"));
        assert_eq!(
            below_head([Outcome::of_error(&anyhow!("no response")), refused]),
            "| HSET | command | 100 → 1,000 fields | failed | refused | – | – → – | – → – | – → – | – |\n\n\
             - HSET, 100 fields: failed: no response\n\
             - HSET, 1,000 fields: refused: loading: ERR too many keys\n"
        );
    }
}
