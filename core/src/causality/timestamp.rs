//! The hybrid logical clock (HLC). Its timestamps stay close to wall-clock time and never order an effect before its
//! cause. They only determine which sibling is the newest, never which version supersedes another.
//!
//! Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical physical clocks and consistent snapshots in globally
//! distributed databases" (2014).

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::time::WallTime;

/// The timestamp of a write, from its coordinator's hybrid logical clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Timestamp {
    /// Milliseconds since the Unix epoch, by the fastest clock that the coordinator had observed.
    pub wall_ms: u64,
    /// The counter that orders timestamps within one millisecond.
    pub logical: u32,
}

impl Timestamp {
    /// Returns the preceding timestamp, if there is one.
    pub(crate) fn previous(self) -> Option<Self> {
        match self.logical.checked_sub(1) {
            Some(logical) => Some(Self { logical, ..self }),
            None => Some(Self { wall_ms: self.wall_ms.checked_sub(1)?, logical: u32::MAX }),
        }
    }

    /// Returns the next timestamp, saturating at the maximum.
    pub(crate) const fn next(self) -> Self {
        match (self.logical.checked_add(1), self.wall_ms.checked_add(1)) {
            (Some(logical), _) => Self { wall_ms: self.wall_ms, logical },
            (None, Some(wall_ms)) => Self { wall_ms, logical: 0 },
            (None, None) => self,
        }
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.wall_ms, self.logical)
    }
}

/// A timestamp was too far ahead of the wall clock and was not adopted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a timestamp is {ahead_ms} ms ahead of this node's clock: the limit is {} ms",
    limits::CLOCK_DRIFT_MAX.as_millis()
)]
pub(crate) struct TimestampAhead {
    /// The lead over the wall clock, in milliseconds.
    pub(crate) ahead_ms: u64,
}

/// A node's hybrid logical clock: the greatest timestamp that it has issued or adopted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(alias = "HLC")]
pub struct HybridClock {
    last: Timestamp,
}

impl HybridClock {
    /// Returns a timestamp greater than all issued or adopted so far, and not before the wall clock. If the wall clock
    /// is set back by minutes, timestamps follow it; otherwise they would stay ahead for the whole size of the error.
    pub fn now(&mut self, wall: WallTime) -> Timestamp {
        let was_set_back = self.last.wall_ms > wall.after(limits::CLOCK_DRIFT_MAX * 2).0;
        let wall = Timestamp { wall_ms: wall.0, logical: 0 };
        self.last = if wall > self.last || was_set_back { wall } else { self.last.next() };
        self.last
    }

    /// Adopts an observed timestamp, so that later ones are greater.
    ///
    /// # Errors
    /// Returns [`TimestampAhead`] if it is more than [`limits::CLOCK_DRIFT_MAX`] ahead of the wall clock, so that one
    /// faulty clock does not spread to all nodes.
    pub(crate) fn observe(&mut self, seen: Timestamp, wall: WallTime) -> Result<(), TimestampAhead> {
        let drift_max_ms = u64::try_from(limits::CLOCK_DRIFT_MAX.as_millis()).expect("a short duration");
        let ahead_ms = seen.wall_ms.saturating_sub(wall.0);
        if ahead_ms > drift_max_ms {
            return Err(TimestampAhead { ahead_ms });
        }
        self.last = self.last.max(seen);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const DRIFT_MAX_MS: u64 = 60_000;

    fn timestamp(wall_ms: u64, logical: u32) -> Timestamp {
        Timestamp { wall_ms, logical }
    }

    #[test]
    fn timestamps_follow_the_wall_clock_and_never_go_back() {
        let mut clock = HybridClock::default();
        for (wall, expected) in [(10, (10, 0)), (10, (10, 1)), (9, (10, 2)), (12, (12, 0)), (0, (12, 1))] {
            assert_eq!(clock.now(WallTime(wall)), timestamp(expected.0, expected.1));
        }
    }

    #[test]
    fn timestamps_return_to_a_clock_that_was_corrected() {
        let mut clock = HybridClock::default();
        clock.now(WallTime(86_400_000));
        assert_eq!([clock.now(WallTime(10)), clock.now(WallTime(10))], [timestamp(10, 0), timestamp(10, 1)]);
    }

    #[test]
    fn an_effect_has_a_later_timestamp_than_its_cause() {
        let mut clock = HybridClock::default();
        clock.observe(timestamp(500, 7), WallTime(100)).expect("within the bound");
        assert_eq!(clock.now(WallTime(100)), timestamp(500, 8));
        clock.observe(timestamp(400, 9), WallTime(100)).expect("within the bound");
        assert_eq!(clock.now(WallTime(501)), timestamp(501, 0));
    }

    #[test]
    fn a_clock_too_far_ahead_is_not_followed() {
        let mut clock = HybridClock::default();
        let before = clock;
        let far = timestamp(100 + DRIFT_MAX_MS + 1, 0);
        assert_eq!(clock.observe(far, WallTime(100)), Err(TimestampAhead { ahead_ms: DRIFT_MAX_MS + 1 }));
        assert_eq!(clock, before);
        assert_eq!(clock.observe(timestamp(100 + DRIFT_MAX_MS, u32::MAX), WallTime(100)), Ok(()));
        assert_eq!(
            clock.now(WallTime(100)),
            timestamp(100 + DRIFT_MAX_MS + 1, 0),
            "the logical counter overflows into the milliseconds"
        );
    }

    proptest! {
        #[test]
        fn timestamps_always_increase(walls in prop::collection::vec((0_u64..50, 0_u64..70_000, 0_u32..3), 1..60)) {
            let mut clock = HybridClock::default();
            let mut last = Timestamp::default();
            for (wall, ahead, logical) in walls {
                let seen = timestamp(wall + ahead, logical);
                let adopted = clock.observe(seen, WallTime(wall)).is_ok();
                prop_assert_eq!(adopted, ahead <= DRIFT_MAX_MS);
                let now = clock.now(WallTime(wall));
                prop_assert!(now > last && now.wall_ms >= wall && (!adopted || now > seen));
                prop_assert!(now.wall_ms <= 50 + DRIFT_MAX_MS, "bounded by the clocks and the drift");
                last = now;
            }
        }
    }
}
