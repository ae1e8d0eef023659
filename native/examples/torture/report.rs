//! The results of a run: a table and a verdict.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::checker::Verdict;
use crate::faults::{Kind, Tally};
use crate::history::{Action, Operation, Outcome};

/// The length of a full run, and the minimum counts that it must reach. They are scaled down for shorter runs.
const FULL: Duration = Duration::from_secs(600);
const FAULTS_MIN: u64 = 100;
const ACKNOWLEDGED_MIN: u64 = 100_000;
/// The share of writes whose loss the checks may be unable to detect: nine in ten must be checked.
const EXCUSED_PERCENT_MAX: usize = 10;
/// The number allowed in addition, because a single fault can last for most of a short run.
const EXCUSED_FREE: usize = 200;
/// The maximum number of violations printed.
const SHOWN_MAX: usize = 20;

/// Returns the number of operations that must succeed in a run or phase of this length.
pub(crate) fn acknowledged_min(length: Duration) -> u64 {
    share(ACKNOWLEDGED_MIN, length)
}

/// Scales a count for a full run down to `length`.
fn share(of: u64, length: Duration) -> u64 {
    let share = u128::from(of) * length.min(FULL).as_millis() / FULL.as_millis();
    u64::try_from(share).expect("no more than the whole")
}

const fn excused_max(writes: usize) -> usize {
    writes * EXCUSED_PERCENT_MAX / 100 + EXCUSED_FREE
}

/// The combined results of all phases.
#[derive(Default)]
pub(crate) struct Report {
    length: Duration,
    acknowledged: u64,
    failed: u64,
    unknown: u64,
    /// The number of failed and indeterminate operations, by reason.
    reasons: BTreeMap<String, u64>,
    /// For each exemption, the number of writes that it excuses, and the number of all writes of their kind.
    excused: BTreeMap<&'static str, (usize, usize)>,
    counts: BTreeMap<Kind, u64>,
    recoveries: BTreeMap<Kind, Vec<Duration>>,
    violations: Vec<String>,
}

impl Report {
    pub(crate) fn new(length: Duration) -> Self {
        Self { length, ..Self::default() }
    }

    /// Adds the results of one phase.
    pub(crate) fn add(&mut self, operations: &[Operation], tally: &Tally, verdict: Verdict) {
        for operation in operations {
            match &operation.outcome {
                Outcome::Acknowledged { .. } | Outcome::Shown { .. } => self.acknowledged += 1,
                Outcome::Failed(why) => {
                    self.failed += 1;
                    *self.reasons.entry(format!("failed: {why}")).or_default() += 1;
                }
                Outcome::Unknown(why) => {
                    self.unknown += 1;
                    *self.reasons.entry(format!("unknown: {why}")).or_default() += 1;
                }
            }
        }
        let writes = operations.iter().filter(|operation| !matches!(operation.action, Action::Get { .. }));
        let outcomes = writes.map(|write| &write.outcome).filter(|outcome| !matches!(outcome, Outcome::Failed(_)));
        let unknown = outcomes.map(|outcome| matches!(outcome, Outcome::Unknown(_)));
        let acknowledged = unknown.clone().filter(|is_unknown| !is_unknown).count();
        self.excuse("writes, unknown", unknown);
        self.excuse("acknowledged, dot unknown", (0..acknowledged).map(|index| index < verdict.unknown_dots));
        for (kind, count) in &tally.counts {
            *self.counts.entry(*kind).or_default() += count;
        }
        for (kind, times) in &tally.recoveries {
            self.recoveries.entry(*kind).or_default().extend(times);
        }
        self.violations.extend(verdict.violations);
        self.violations.extend(tally.anomalies.iter().cloned());
    }

    /// Counts, for each write of one kind, whether an exemption excuses it.
    pub(crate) fn excuse(&mut self, exemption: &'static str, writes: impl Iterator<Item = bool>) {
        let (count, total) = self.excused.entry(exemption).or_default();
        writes.for_each(|is_excused| (*count, *total) = (*count + usize::from(is_excused), *total + 1));
    }

    fn faults(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Returns whether the run had no violations, few exemptions, and enough faults and operations.
    pub(crate) fn is_good(&self) -> bool {
        let enough =
            self.faults() >= share(FAULTS_MIN, self.length) && self.acknowledged >= acknowledged_min(self.length);
        self.violations.is_empty()
            && enough
            && self.excused.values().all(|(count, total)| *count <= excused_max(*total))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<28}{:>9}", "OPERATIONS", "")?;
        for (what, count) in [("acknowledged", self.acknowledged), ("failed", self.failed), ("unknown", self.unknown)] {
            writeln!(f, "{what:<28}{count:>9}")?;
        }
        for (why, count) in &self.reasons {
            writeln!(f, "  {why:.60}: {count}")?;
        }
        writeln!(f, "\n{:<28}{:>9}{:>14}{:>14}", "EXEMPTIONS", "", "OF", "LIMIT")?;
        for (exemption, (count, total)) in &self.excused {
            writeln!(f, "{exemption:<28}{count:>9}{total:>14}{:>14}", excused_max(*total))?;
        }
        writeln!(f, "\n{:<28}{:>9}{:>14}{:>14}", "FAULTS", "", "RECOVERY P50", "LONGEST")?;
        for (kind, count) in &self.counts {
            let mut times = self.recoveries.get(kind).cloned().unwrap_or_default();
            times.sort_unstable();
            let seconds =
                |time: Option<&Duration>| time.map_or_else(String::new, |time| format!("{:.1} s", time.as_secs_f64()));
            let (median, longest) = (seconds(times.get(times.len() / 2)), seconds(times.last()));
            writeln!(f, "{:<28}{count:>9}{median:>14}{longest:>14}", kind.to_string())?;
        }
        writeln!(f, "{:<28}{:>9}", "all", self.faults())?;
        writeln!(f, "\n{:<28}{:>9}", "VIOLATIONS", self.violations.len())?;
        for violation in self.violations.iter().take(SHOWN_MAX) {
            writeln!(f, "  {violation}")?;
        }
        if !self.length.is_zero() {
            let (faults, acknowledged) = (share(FAULTS_MIN, self.length), acknowledged_min(self.length));
            writeln!(f, "\nrequired in {:?}: {faults} faults, {acknowledged} acknowledged operations", self.length)?;
        }
        f.write_str(if self.is_good() { "passed" } else { "FAILED" })
    }
}
