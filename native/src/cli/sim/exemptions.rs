//! Sums up how many histories the exemptions of the checks have excused, and decides whether that is too many.

use std::collections::BTreeMap;
use std::fmt;

use quorate_sim::Excused;

use super::summary::number;

/// The mean share of a run's histories that one exemption may excuse. The other nine in ten must pass without it.
const SHARE_MAX: f64 = 0.1;
/// The highest probability that a sweep finds an acceptable share too large.
const FALSE_ALARM: f64 = 1e-6;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    count: u64,
    total: u64,
    runs: u64,
    /// The sum of the runs' shares, in millionths.
    shares: u64,
}

impl Sum {
    fn mean(self) -> f64 {
        self.shares as f64 / 1e6 / self.runs as f64
    }

    /// Returns the exact limit if there is one. Otherwise returns the usual limit plus the sampling error, by Hoeffding's
    /// inequality. The histories of one run share its faults, so only runs are independent samples.
    fn limit(self, exact_percent: Option<u8>) -> f64 {
        if let Some(percent) = exact_percent {
            return f64::from(percent) / 100.0;
        }
        (SHARE_MAX + (-FALSE_ALARM.ln() / (2.0 * self.runs as f64)).sqrt()).min(1.0)
    }
}

/// The sums by kind of history and exemption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Exemptions {
    sums: BTreeMap<(&'static str, &'static str), Sum>,
    /// The limit for fixed seeds, which have no sampling error.
    pub(super) exact_percent: Option<u8>,
}

impl Exemptions {
    /// Adds a run.
    pub(super) fn add(&mut self, run: &[Excused]) {
        for row in run {
            let sum = self.sums.entry((row.kind, row.exemption)).or_default();
            let (count, total) = (row.count as u64, row.total as u64);
            sum.count += count;
            sum.total += total;
            sum.runs += 1;
            sum.shares += count * 1_000_000 / total;
        }
    }

    /// Describes the first exemption that excuses too much.
    pub(super) fn excessive(&self) -> Option<String> {
        let ((kind, name), _) = self.sums.iter().find(|(_, sum)| sum.mean() > sum.limit(self.exact_percent))?;
        Some(format!("the exemption {name} excuses too many {kind}"))
    }
}

/// A table of the exemptions that were used, and an empty line.
impl fmt::Display for Exemptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.sums.values().all(|sum| sum.count == 0) {
            return Ok(());
        }
        writeln!(f, "{:<20}{:>9}{:>12}{:>25}{:>9}", "EXEMPTIONS", "EXCUSED", "OF", "PER RUN", "LIMIT")?;
        for ((kind, name), sum) in self.sums.iter().filter(|(_, sum)| sum.count > 0) {
            let (count, total) = (number(sum.count), number(sum.total));
            let (mean, limit) = (100.0 * sum.mean(), 100.0 * sum.limit(self.exact_percent));
            writeln!(f, "{name:<20}{count:>9}{total:>12} {kind:<16}{mean:>6.1} %{limit:>7.0} %")?;
        }
        writeln!(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_share_fails_once_chance_cannot_explain_it() {
        for (runs, percent, fails) in
            [(8, 100, false), (100, 30, false), (100, 40, true), (10_000, 10, false), (10_000, 13, true)]
        {
            let (mut exemptions, mut row) = (Exemptions::default(), Excused::default());
            (row.count, row.total) = (percent, 100);
            (0..runs).for_each(|_| exemptions.add(&[row]));
            assert_eq!(exemptions.excessive().is_some(), fails, "{percent} % in {runs} runs");
        }
    }

    #[test]
    fn an_exact_limit_has_no_margin_however_few_the_runs() {
        for (count, fails) in [(10, false), (11, true)] {
            let mut exemptions = Exemptions { exact_percent: Some(10), ..Exemptions::default() };
            exemptions.add(&[Excused { count, total: 100, ..Excused::default() }]);
            assert_eq!(exemptions.excessive().is_some(), fails, "{count} %");
        }
    }
}
