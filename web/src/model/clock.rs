//! The display clock. Between two updates from the simulator it extrapolates simulated time at the playback speed, so
//! that motion is smooth and still depends only on simulated time. It is monotonic within a run.

use std::time::Duration;

use quorate_core::time::Time;
use quorate_sim::player::Playback;

/// Maximum real time to extrapolate. After that the display waits for the next update.
const LEAD_MAX_MS: f64 = 100.0;

/// The simulated time that is displayed.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Clock {
    playback: Playback,
    /// The simulated time per second and the time not to pass, if these override the playback speed.
    rate: Option<(Duration, Time)>,
    synced_at_ms: f64,
    shown_at_least: Time,
}

impl Clock {
    /// Records an update from the simulator, received at browser time `wall_ms`.
    pub(super) fn sync(&mut self, playback: Playback, rate: Option<(Duration, Time)>, wall_ms: f64) {
        let shown = self.at(wall_ms).min(rate.map_or(Time(u64::MAX), |(_, limit)| limit));
        let same = playback.run == self.playback.run && playback.jumps == self.playback.jumps;
        let goes_on = same && playback.playing && !playback.settling;
        self.shown_at_least = if goes_on { shown } else { Time::ZERO };
        (self.playback, self.rate) = (playback, rate);
        self.synced_at_ms = wall_ms;
    }

    /// Returns the simulated time to display at browser time `wall_ms`.
    #[must_use]
    pub(crate) fn at(&self, wall_ms: f64) -> Time {
        if !self.is_running() {
            return self.playback.now;
        }
        let lead_ms = (wall_ms - self.synced_at_ms).clamp(0.0, LEAD_MAX_MS);
        let (now, lead) = (self.playback.now, Duration::from_secs_f64(lead_ms / 1_000.0));
        self.shown_at_least.max(match self.rate {
            Some((per_second, limit)) => (now + per_second.mul_f64(lead.as_secs_f64())).min(limit).max(now),
            None => now + self.playback.speed.cluster_time(lead),
        })
    }

    /// Returns whether simulated time is advancing.
    #[must_use]
    pub(crate) fn is_running(&self) -> bool {
        self.playback.playing && !self.playback.settling && !self.playback.behind && !self.playback.seeking
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use quorate_sim::player::Speed;

    fn playback(now_us: u64, playing: bool) -> Playback {
        Playback { run: 1, now: Time(now_us * 1_000), playing, speed: Speed::Hundredth, ..Playback::default() }
    }

    #[test]
    fn time_is_extrapolated_between_updates_up_to_a_limit() {
        let mut clock = Clock::default();
        clock.sync(playback(2_000, true), None, 500.0);
        for (wall_ms, shown_us) in [(500.0, 2_000), (510.0, 2_100), (600.0, 3_000), (5_000.0, 3_000)] {
            assert_eq!(clock.at(wall_ms), Time(shown_us * 1_000), "at {wall_ms} ms");
        }
        clock.sync(playback(2_000, false), None, 510.0);
        assert_eq!(clock.at(900.0), Time(2_000_000), "a paused clock shows the simulator's time");
    }

    #[test]
    fn a_new_run_begins_at_its_own_time() {
        let mut clock = Clock::default();
        clock.sync(playback(9_000_000, true), None, 0.0);
        clock.sync(Playback { run: 2, ..playback(10, true) }, None, 20.0);
        assert_eq!(clock.at(20.0), Time(10_000));
    }

    proptest! {
        #[test]
        fn time_is_monotonic(updates in prop::collection::vec((0_u64..50, 0_u32..200, 0_u32..200), 1..60)) {
            let (mut clock, mut now_us, mut wall_ms, mut last) = (Clock::default(), 0, 0.0, Time::ZERO);
            for (advance_us, quiet_ms, look_ms) in updates {
                now_us += advance_us * 100;
                wall_ms += f64::from(quiet_ms);
                clock.sync(playback(now_us, true), None, wall_ms);
                wall_ms += f64::from(look_ms);
                prop_assert!(clock.at(wall_ms) >= last);
                last = clock.at(wall_ms);
            }
        }
    }
}
