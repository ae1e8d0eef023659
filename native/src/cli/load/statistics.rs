//! Statistics of the clients' requests. This module only counts.

use std::time::Duration;

/// The retry budget: a request that succeeds later than this after its first failure counts as late.
const RETRY_BUDGET: Duration = Duration::from_secs(1);

/// Statistics of the clients' requests over some period.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Acknowledged writes.
    pub(crate) writes: u64,
    /// Successful reads of acknowledged writes.
    pub(crate) reads: u64,
    /// Writes and reads that succeeded only after a retry.
    pub retried: u64,
    /// Retried requests that did not succeed within one second of their first failure.
    pub(crate) late: u64,
    /// Abandoned requests.
    pub(crate) given_up: u64,
    /// Reads that did not return the acknowledged write.
    pub missed: u64,
    /// The maximum latency of a request, including retries.
    pub(crate) slowest: Duration,
    /// The cause of the first request that was late, was abandoned or missed its write.
    pub(crate) first_reason: Option<String>,
}

/// The outcome of one write or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Written,
    Read,
    /// A read that did not return the acknowledged write.
    Missed,
    GivenUp,
}

/// The measurement of one write or read.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) outcome: Outcome,
    /// The latency, including retries.
    pub(super) took: Duration,
    /// The first failure, if any.
    pub(super) failed: Option<Failed>,
}

/// The first error of a request, and the time from then until the request ended.
#[derive(Clone, Debug)]
pub(super) struct Failed {
    pub(super) why: String,
    pub(super) lasted: Duration,
}

impl Statistics {
    /// Returns the number of successful writes and reads.
    #[must_use]
    #[cfg(test)]
    pub(crate) const fn operations(&self) -> u64 {
        self.writes + self.reads
    }

    /// Returns whether every write and read succeeded with the right result, within one second of its first failure.
    #[must_use]
    pub const fn is_good(&self) -> bool {
        self.late == 0 && self.given_up == 0 && self.missed == 0
    }

    pub(super) fn add(&mut self, sample: Sample) {
        let Sample { outcome, took, failed } = sample;
        let was_good = self.is_good();
        self.slowest = self.slowest.max(took);
        match outcome {
            Outcome::Written => self.writes += 1,
            Outcome::Read => self.reads += 1,
            Outcome::Missed => self.missed += 1,
            Outcome::GivenUp => self.given_up += 1,
        }
        let Some(Failed { why, lasted }) = failed else { return };
        if matches!(outcome, Outcome::Written | Outcome::Read) {
            self.retried += 1;
            self.late += u64::from(lasted > RETRY_BUDGET);
        }
        if was_good && !self.is_good() {
            self.first_reason = Some(format!("{why}; for {} ms", lasted.as_millis()));
        }
    }

    /// Adds the statistics of other clients or of another period.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.writes += other.writes;
        self.reads += other.reads;
        self.retried += other.retried;
        self.late += other.late;
        self.given_up += other.given_up;
        self.missed += other.missed;
        self.slowest = self.slowest.max(other.slowest);
        self.first_reason = self.first_reason.take().or_else(|| other.first_reason.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(outcome: Outcome, failed_ms: Option<u64>) -> Sample {
        let failed = failed_ms.map(|ms| Failed { why: format!("refused {ms}"), lasted: Duration::from_millis(ms) });
        Sample { outcome, took: Duration::from_millis(failed_ms.unwrap_or(5)), failed }
    }

    #[test]
    fn retries_count_as_late_after_one_second() {
        let mut statistics = Statistics::default();
        for (outcome, failed_ms) in [(Outcome::Written, None), (Outcome::Read, Some(1_000))] {
            statistics.add(sample(outcome, failed_ms));
        }
        assert!(statistics.is_good() && statistics.first_reason.is_none());
        for (outcome, failed_ms) in [(Outcome::Written, 1_001), (Outcome::GivenUp, 9_000), (Outcome::Missed, 7)] {
            statistics.add(sample(outcome, Some(failed_ms)));
        }
        let expected = Statistics {
            writes: 2,
            reads: 1,
            retried: 2,
            late: 1,
            given_up: 1,
            missed: 1,
            slowest: Duration::from_secs(9),
            first_reason: Some("refused 1001; for 1001 ms".into()),
        };
        assert_eq!(statistics, expected);
        let mut twice = statistics.clone();
        twice.merge(&statistics);
        assert_eq!((twice.operations(), twice.retried, twice.slowest), (6, 4, Duration::from_secs(9)));
    }
}
