//! Slow motion for Raft elections in lessons. An election takes a few round trips, less than one frame at real time.

use core::time::Duration;

use super::{Player, Speed};
use crate::event::{Event, MessageKind};
use crate::sim::lesson::LessonProgress;
use crate::time::Time;

/// The simulated time for which playback stays slow after a vote or a request for one: longer than its latency.
const SLOW_FOR: Duration = Duration::from_millis(10);
/// The simulated time between checks for the start of an election.
const CHECK_INTERVAL: Duration = Duration::from_millis(1);

impl Player {
    /// Returns the speed of playback right now: the chosen one, except during an election.
    pub(super) fn current_speed(&self) -> Speed {
        if self.slows_elections() && self.timeline.now() < self.slow_until { Speed::Hundredth } else { self.speed }
    }

    /// Plays up to `goal`, or until an election starts. Returns false if it ran out of time.
    pub(super) fn play_until(&mut self, goal: Time, out_of_time: &mut impl FnMut() -> bool) -> bool {
        if !self.slows_elections() {
            return self.run_until(goal, out_of_time);
        }
        let speed = self.current_speed();
        while self.playing && self.timeline.now() < goal && self.current_speed() == speed {
            if !self.run_until((self.timeline.now() + CHECK_INTERVAL).min(goal), out_of_time) {
                return false;
            }
            self.collect_events();
        }
        true
    }

    /// Extends the slow motion if an election is among these events.
    pub(super) fn notice_elections(&mut self, events: &[Event]) {
        let is_vote =
            |event: &&Event| matches!(event.kind.message(), Some(MessageKind::RequestVote | MessageKind::Vote));
        if let Some(vote) = self.learning.as_ref().and_then(|_| events.iter().rfind(is_vote)) {
            self.slow_until = vote.at + SLOW_FOR;
        }
    }

    /// A learner who chooses one of the highest speeds wants to skip ahead, so those are not slowed.
    fn slows_elections(&self) -> bool {
        (Speed::Tenth..=Speed::Ten).contains(&self.speed)
            && self.learning.as_ref().is_some_and(LessonProgress::slows_elections)
    }
}
