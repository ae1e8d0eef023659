//! Replays a submission on the exercise's own cluster, with the bug or without it.

use std::time::Duration;

use quorate_core::event::{Event, EventId, EventKind, MessageKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::EntryView;
use quorate_sim::player::Player;
use quorate_sim::{Action, Setting, Step, World};

use super::file::Exercise;
use super::protocol::Submission;

pub(super) struct Replay {
    pub(super) world: World,
    pub(super) begin: Time,
    pub(super) steps: Vec<Step>,
    /// The steps that took effect, with the IDs that their messages have in this replay.
    pub(super) taken: Vec<Step>,
    /// The number of events before each step.
    pub(super) events_before: Vec<usize>,
    /// The events since `begin`.
    pub(super) events: Vec<Event>,
    /// The first application of each Raft entry, which the trace does not have.
    pub(super) applied: Vec<(Time, NodeId, EntryView)>,
}

impl Replay {
    /// Replays with the bug, or without it if the replay with the bug is given.
    pub(super) fn new(exercise: &Exercise, submission: &Submission, buggy: Option<&Self>) -> Self {
        let mut player = Player::new(&Setting { nodes: 1, ..Setting::default() });
        exercise.opening(&submission.student, buggy.is_none()).into_iter().for_each(|command| player.command(command));
        while player.is_fast_forwarding() {
            player.turn(Duration::ZERO, || false);
        }
        let (world, steps) = (player.world().clone(), submission.steps.clone());
        let mut replay = Self {
            begin: world.now(),
            world,
            steps,
            taken: Vec::new(),
            events_before: Vec::new(),
            events: Vec::new(),
            applied: Vec::new(),
        };
        for step in &submission.steps {
            replay.run_until(step.at);
            replay.events_before.push(replay.events.len());
            let mut action = step.action.clone();
            if let (Action::Message { sending, .. }, Some(buggy)) = (&mut action, buggy) {
                let Some(own) = replay.counterpart(buggy, *sending) else { continue };
                *sending = own;
            }
            replay.world.apply(&action);
            replay.taken.push(Step { at: step.at, action });
        }
        replay.run_until(submission.end);
        replay
    }

    fn run_until(&mut self, offset: Time) {
        let goal = Time(self.begin.0 + offset.0);
        let mut progress = 0;
        while self.world.next_at().is_some_and(|at| at <= goal) {
            self.world.step();
            let sum: u64 = self.world.strong_states().map(|(_, status)| status.applied_index.0).sum();
            if std::mem::replace(&mut progress, sum) != sum {
                self.record_applied();
            }
            // The world buffers only its latest events.
            self.events.extend(self.world.take_events());
        }
        self.world.run_until(goal);
        self.events.extend(self.world.take_events());
    }

    fn record_applied(&mut self) {
        for member in self.world.view().strong.into_iter().flat_map(|group| group.members) {
            for entry in member.log.into_iter().filter(|entry| entry.index <= member.applied) {
                let entry = EntryView { wait: None, ..entry };
                if self.applied.iter().all(|(.., known)| *known != entry) {
                    self.applied.push((self.world.now(), member.node.clone(), entry));
                }
            }
        }
    }

    /// Finds a message of another replay by its sender, receiver, kind and ordinal, because event IDs diverge.
    pub(super) fn counterpart(&self, other: &Self, sending: EventId) -> Option<EventId> {
        let wanted = route(other.events.iter().find(|event| event.id == sending)?)?;
        let is_alike = |event: &&Event| route(event) == Some(wanted);
        let ordinal = other.events.iter().filter(is_alike).position(|event| event.id == sending)?;
        self.events.iter().filter(is_alike).nth(ordinal).map(|event| event.id)
    }
}

pub(super) const fn route(event: &Event) -> Option<(&NodeId, &NodeId, MessageKind)> {
    if let EventKind::Sent { to, message, .. } = &event.kind { Some((&event.node, to, *message)) } else { None }
}
