//! TTLs as users type them, and the remaining TTL of a value by the true wall-clock time of the view state. A node uses
//! its own clock, which may be skewed.

use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::limits::TTL_S_MAX;
use quorate_core::view::{KeyView, OutcomeView, VersionView};

use crate::model::{Model, parts};
use crate::text::format;

/// The state of a value's TTL at one time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum TtlState {
    /// Not expired yet.
    Runs {
        /// The time left.
        left: Duration,
        /// The remaining fraction of the TTL, above 0 and up to 1.
        share: f64,
    },
    /// Expired this long ago.
    Ended(Duration),
}

impl TtlState {
    fn new(begin_ms: u64, deadline_ms: u64, wall_ms: u64) -> Self {
        let whole = Duration::from_millis(deadline_ms.saturating_sub(begin_ms).max(1));
        match deadline_ms.checked_sub(wall_ms).filter(|left| *left > 0) {
            Some(left) => {
                let left = Duration::from_millis(left);
                Self::Runs { left, share: (left.as_secs_f64() / whole.as_secs_f64()).min(1.0) }
            }
            None => Self::Ended(Duration::from_millis(wall_ms - deadline_ms)),
        }
    }

    /// Returns the TTL of a version at a wall-clock time, or `None` if it never expires.
    #[must_use]
    pub(crate) fn of(version: &VersionView, wall_ms: u64) -> Option<Self> {
        version.deadline_ms.map(|deadline_ms| Self::new(version.wall_ms, deadline_ms, wall_ms))
    }

    /// Returns the TTL of the newest value of a key on any replica.
    #[must_use]
    pub(crate) fn of_key(key: &KeyView, wall_ms: u64) -> Option<Self> {
        let age = |version: &&VersionView| (version.wall_ms, version.counter, version.actor);
        let held = key.replicas.iter().map(|replica| &replica.versions);
        let held = held.max_by_key(|versions| versions.iter().map(|version| age(&version)).max())?;
        // The tombstone of a member, or a changed TTL, is not the key's value.
        let is_value = |version: &&VersionView| match version.part {
            None => version.value.is_some() || !parts::has_parts(held),
            part => parts::crdt_type(part).is_some(),
        };
        Self::of(held.iter().filter(is_value).max_by_key(age)?, wall_ms)
    }

    /// Returns the TTL of the last write to a key that is not being watched.
    #[must_use]
    pub(crate) fn of_last_write(model: &Model, key: &Key) -> Option<Self> {
        let mut newest = model.operations.values().rev();
        let write = newest.find(|other| other.is_of(key) && other.outcome == Some(OutcomeView::Written))?;
        let deadline = write.deadline?;
        Some(Self::new(deadline.clock_ms, deadline.deadline_ms, model.wall_ms(model.playback.now)))
    }

    /// Returns whether the value has expired.
    #[must_use]
    pub(crate) const fn has_expired(self) -> bool {
        matches!(self, Self::Ended(_))
    }

    /// Formats the TTL: `8 s left`, `expired 4 s ago`.
    #[must_use]
    pub(crate) fn said(self) -> String {
        match self {
            // Round up to whole seconds.
            Self::Runs { left, .. } => format!("{} left", format::roughly(left + Duration::from_millis(999))),
            Self::Ended(ago) if ago.as_secs() == 0 => "just expired".into(),
            Self::Ended(ago) => format!("expired {} ago", format::roughly(ago)),
        }
    }
}

/// Parses a form's TTL field, in seconds. Empty input means that the value never expires.
///
/// # Errors
/// As for [`parse_seconds`].
pub(crate) fn parse_field(typed: &str) -> Result<Option<u64>, String> {
    let typed = typed.trim();
    if typed.is_empty() { Ok(None) } else { parse_seconds(typed).map(Some) }
}

/// Parses a TTL in seconds.
///
/// # Errors
/// Returns a message if the input is not a number or is out of range.
pub(crate) fn parse_seconds(typed: &str) -> Result<u64, String> {
    let ttl_s = typed.parse().ok().filter(|ttl_s| (1..=TTL_S_MAX).contains(ttl_s));
    ttl_s.ok_or_else(|| format!("the TTL must be 1 to {TTL_S_MAX} whole seconds, for example 10, not “{typed}”"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cart, cluster, ending, model};
    use quorate_core::time::Time;

    #[test]
    fn a_value_with_a_ttl_shows_the_remaining_time() {
        for (wall_ms, said, share) in [
            (5_000, "10 s left", 1.0),
            (5_001, "10 s left", 0.9999),
            (12_500, "3 s left", 0.25),
            (14_999, "1 s left", 0.0001),
            (15_000, "just expired", 0.0),
            (19_200, "expired 4 s ago", 0.0),
        ] {
            let term = TtlState::of_key(&ending(cart(), 5_000, 15_000), wall_ms).expect("it has a TTL");
            assert_eq!(term.said(), said, "at {wall_ms}");
            let left = if let TtlState::Runs { share, .. } = term { share } else { 0.0 };
            assert!((left - share).abs() < 1e-9, "{left} at {wall_ms}");
        }
        assert_eq!(TtlState::of_key(&cart(), 5_000), None, "it never expires");
    }

    #[test]
    fn wall_clock_time_advances_with_the_time_of_the_run() {
        let mut fixture = cluster(3);
        fixture.view.wall_ms = 1_000_000;
        let model = model(fixture);
        assert_eq!(model.wall_ms(Time::from_ms(2_400)), 1_000_000);
        assert_eq!(model.wall_ms(Time::from_ms(2_650)), 1_000_250);
    }
}
