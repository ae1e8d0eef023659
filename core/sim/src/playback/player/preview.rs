//! Looks ahead in a run. The simulation is deterministic, so a copy shows exactly what the player is going to play.

use alloc::vec::Vec;

use quorate_core::event::Event;
use quorate_core::time::Time;
use quorate_core::view::{MessageView, OperationView};

use super::Player;
use crate::lesson::LessonProgress;

/// A copy of a run that only moves forwards, with its scheduled actions, its nemesis and its lesson.
pub struct Preview(Player);

impl Player {
    /// Returns a preview that starts at the current time.
    #[must_use]
    pub fn preview(&self) -> Preview {
        let now = self.timeline.now();
        Preview(Self {
            timeline: self.timeline.clone(),
            nemesis: self.nemesis.clone(),
            learning: self.learning.clone(),
            events: self.events.iter().filter(|event| event.at == now).cloned().collect(),
            others: Vec::new(),
            watched: None,
            watched_trees: None,
            script: None,
            scripted: None,
            before: None,
            search: None,
            ..*self
        })
    }

    /// Returns the recent client operations, oldest first, without building a whole view.
    pub fn operations(&self) -> impl Iterator<Item = &OperationView> {
        self.world().clients.operations()
    }

    /// Returns the messages in flight, except for Raft's heartbeats, without building a whole view.
    #[must_use]
    pub fn in_flight(&self) -> Vec<MessageView> {
        self.world().in_flight()
    }
}

impl Preview {
    /// Returns the state that the preview has reached.
    #[must_use]
    pub const fn player(&self) -> &Player {
        &self.0
    }

    /// Runs all of the next instant at which anything happens, but not beyond `limit`, and returns its events. The
    /// first call also returns those events of the starting instant that no update had carried yet.
    pub fn advance(&mut self, limit: Time) -> Vec<Event> {
        let player = &mut self.0;
        let fault = if player.timeline.is_in_the_past() { Some(player.timeline.end()) } else { player.next_fault_at() };
        let look = player.learning.as_ref().and_then(LessonProgress::next_look);
        // The nemesis acts only once playback passes its time.
        let next = [player.timeline.next_at(), fault.map(|at| Time(at.0 + 1)), look];
        let goal = next.into_iter().flatten().fold(limit, Time::min).max(player.timeline.now());
        player.playing = true;
        player.run_until(goal, &mut || false);
        player.events.drain(..).chain(player.timeline.take_unarchived_events()).collect()
    }
}
