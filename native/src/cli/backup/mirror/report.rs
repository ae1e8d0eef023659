//! The progress of a mirror, and the lines that show it.

use std::fmt;

use serde::Serialize;

use quorate_server::epoch;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// It compares all keys of both clusters.
    #[default]
    Copying,
    Following,
}

/// The keys so far, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Counts {
    pub(super) written: u64,
    pub(super) deleted: u64,
    pub(super) same: u64,
    pub(super) failed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Report {
    pub(super) phase: Phase,
    #[serde(flatten)]
    pub(super) counts: Counts,
    /// The time since the mirror was last caught up; `None` if it never was.
    pub(super) lag_ms: Option<u64>,
}

impl Report {
    pub(super) fn new(phase: Phase, counts: Counts, caught_up_at_ms: Option<u64>) -> Self {
        Self { phase, counts, lag_ms: caught_up_at_ms.map(|at| epoch::now_ms().saturating_sub(at)) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { written, deleted, same, failed } = self.counts;
        let phase = if self.phase == Phase::Copying { "copying" } else { "following" };
        write!(f, "{phase}: {written} keys written, {deleted} deleted, {same} unchanged")?;
        if failed > 0 {
            write!(f, ", {failed} failed")?;
        }
        self.lag_ms.map_or(Ok(()), |ms| write!(f, "; lag {}.{} s", ms / 1_000, ms % 1_000 / 100))
    }
}
