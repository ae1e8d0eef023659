//! Finds the next consequence in a copy of the run, so that time is skipped only if there is something to skip to.

use std::time::Duration;

use quorate_core::sim::Action;
use quorate_core::sim::player::{Player, Preview};
use quorate_core::time::Time;

use super::narrator::{Narrator, Notable};

/// Simulated time up to which a wait is played instead of skipped: a few round trips.
pub(super) const NEAR: Duration = Duration::from_millis(60);
/// How far to look: beyond the interval of anti-entropy, the slowest reaction.
const HORIZON: Duration = Duration::from_secs(65);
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
    from: Time,
    instants: u32,
}

impl Lookahead {
    /// Starts a search, and examines the current instant.
    pub(super) fn new(player: &Player, narrator: Narrator) -> Self {
        let from = player.world().now();
        let mut lookahead = Self { preview: player.preview(), narrator, found: None, from, instants: 0 };
        lookahead.advance(from);
        lookahead
    }

    pub(super) const fn now(&self) -> Time {
        self.preview.player().world().now()
    }

    /// Takes what was found, and starts the next search from there.
    pub(super) fn resume(&mut self) -> Option<Notable> {
        (self.from, self.instants) = (self.now(), 0);
        self.found.take()
    }

    /// Continues the search. Returns true once it has ended without a result.
    pub(super) fn search(&mut self, out_of_time: &mut impl FnMut() -> bool) -> bool {
        while self.found.is_none() && (self.instants % 16 != 1 || !out_of_time()) {
            let horizon = self.from + if self.expects_more() { HORIZON } else { NEAR };
            if self.now() >= horizon || self.instants >= INSTANTS_MAX {
                return true;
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
