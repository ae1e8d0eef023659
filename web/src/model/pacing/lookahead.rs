//! Finds the next consequence in a copy of the run, so that time is skipped only if there is something to skip to.

use std::time::Duration;

use quorate_core::time::Time;
use quorate_sim::Action;
use quorate_sim::player::{Player, Preview};

use super::narrator::{Narrator, Notable};

/// Simulated time up to which a wait is played instead of skipped: a few round trips.
pub(super) const NEAR: Duration = Duration::from_millis(60);
/// How far to look: beyond the interval of anti-entropy, the slowest reaction.
const HORIZON: Duration = Duration::from_secs(65);
/// How far an exercise looks for a response: beyond the turn to a fallback node, but not as far as an election timeout.
const RESPONSE_HORIZON: Duration = Duration::from_millis(200);
/// How far an exercise looks when the student asks to wait.
const WAIT_HORIZON: Duration = Duration::from_secs(10);
/// The time after an action from which nothing counts as its consequence.
const AFTERMATH: Duration = Duration::from_secs(180);
/// The most instants in one search, which shortens the horizon of a large or busy cluster.
const INSTANTS_MAX: u32 = 50_000;

/// A search that runs ahead of the player.
pub(super) struct Lookahead {
    preview: Preview,
    pub(super) narrator: Narrator,
    /// What happens at the time that the search has reached.
    pub(super) found: Option<Notable>,
    /// True if the student of an exercise has asked for the next consequence.
    pub(super) is_waiting: bool,
    from: Time,
    instants: u32,
}

impl Lookahead {
    /// Starts a search, and examines the current instant.
    pub(super) fn new(player: &Player, narrator: Narrator) -> Self {
        let from = player.world().now();
        let mut lookahead =
            Self { preview: player.preview(), narrator, found: None, is_waiting: false, from, instants: 0 };
        lookahead.advance(from);
        lookahead
    }

    pub(super) const fn now(&self) -> Time {
        self.preview.player().world().now()
    }

    /// Returns the time up to which playback may go.
    pub(super) fn limit(&self) -> Time {
        let awaits_student = self.narrator.exercise.is_some() && self.found.is_none();
        if awaits_student { self.now().min(self.from + NEAR) } else { self.now() }
    }

    /// Takes what was found, and starts the next search from there.
    pub(super) fn resume(&mut self) -> Option<Notable> {
        (self.from, self.instants, self.is_waiting) = (self.now(), 0, false);
        self.found.take()
    }

    /// Continues the search. Returns true once it has ended without a result.
    pub(super) fn search(&mut self, out_of_time: &mut impl FnMut() -> bool) -> bool {
        while self.found.is_none() && (self.instants % 16 != 1 || !out_of_time()) {
            let horizon = self.from + self.horizon();
            if self.now() >= horizon || self.instants >= INSTANTS_MAX {
                self.found = self.is_waiting.then(|| Notable::Sentence("Nothing notable has happened.".into()));
                return !self.is_waiting;
            }
            self.advance(horizon);
        }
        false
    }

    fn advance(&mut self, limit: Time) {
        let events = self.preview.advance(limit);
        self.found = self.narrator.observe(self.preview.player(), &events);
        self.instants += 1;
    }

    fn horizon(&self) -> Duration {
        match self.narrator.exercise {
            None if self.expects_more() => HORIZON,
            Some(_) if self.is_waiting => WAIT_HORIZON,
            Some(_) if self.narrator.awaits_response() => RESPONSE_HORIZON,
            _ => NEAR,
        }
    }

    fn expects_more(&self) -> bool {
        let player = self.preview.player();
        let is_scheduled = player.playback().nemesis || player.applied().len() < player.schedule().steps.len();
        let cause = player.applied().last().filter(|step| !matches!(step.action, Action::Clients { .. }));
        let is_learners_turn = is_calm(player) || self.from < self.narrator.learners_turn_until;
        is_scheduled
            || self.narrator.awaits_response()
            || !is_learners_turn && cause.is_some_and(|step| self.from < step.at + AFTERMATH)
    }
}

/// Returns true in a lesson whose time stops while nothing is in flight.
pub(super) fn is_calm(player: &Player) -> bool {
    player.lesson().is_some_and(|(lesson, stages)| lesson.calm && stages < lesson.goal.stages.len())
}
