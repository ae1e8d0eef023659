//! The nemesis of the playground: injects and heals the swarm's faults automatically, one at a time. It never destroys
//! data on a disk, so no invariant may be violated, whatever it does.

use alloc::collections::VecDeque;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use crate::swarm::{Disturbance, Kind};
use crate::{Action, Step};

/// The faults that it injects: all that are visible and leave no trace once healed.
const KINDS: [Kind; 9] = [
    Kind::Partition,
    Kind::OneWayCut,
    Kind::SlowLink,
    Kind::LossyLink,
    Kind::Crash,
    Kind::Stop,
    Kind::Pause,
    Kind::SlowProcess,
    Kind::Clock,
];
/// The pause between two faults, in milliseconds.
const REST_MS: (u64, u64) = (500, 3_000);
/// The duration of a fault, in milliseconds: long enough that some nodes are declared dead.
const LASTS_MS: (u64, u64) = (1_000, 9_000);

/// An automatic fault injector.
#[derive(Clone, Debug)]
pub(crate) struct Nemesis {
    rng: Rng,
    /// The remaining steps of the current fault, or the steps of the next one.
    planned: VecDeque<Step>,
}

impl Nemesis {
    pub(crate) fn new(seed: u64, now: Time) -> Self {
        Self { rng: Rng::labelled(seed ^ now.0, "nemesis"), planned: VecDeque::new() }
    }

    /// Returns the time of its next action, planning a new fault if necessary.
    pub(crate) fn next_at(&mut self, now: Time, nodes: &[NodeId]) -> Time {
        if self.planned.is_empty() {
            let ms = |rng: &mut Rng, (least, most)| Duration::from_millis(rng.between(least, most));
            let begin = now + ms(&mut self.rng, REST_MS);
            let end = begin + ms(&mut self.rng, LASTS_MS);
            let kind = *self.rng.pick(&KINDS).expect("the list is not empty");
            let disturbance = Disturbance { kind, nodes, begin, end };
            self.planned = disturbance.draw(&mut self.rng).into();
            self.planned.make_contiguous().sort_by_key(|step| step.at);
        }
        self.planned.front().map_or(now, |step| step.at.max(now))
    }

    /// Takes its next action.
    pub(super) fn strike(&mut self) -> Option<Action> {
        self.planned.pop_front().map(|step| step.action)
    }

    /// Stops the nemesis, and returns the actions that heal its current fault.
    pub(super) fn go(self) -> impl Iterator<Item = Action> {
        // The first step of a plan that has not begun would inject a new fault.
        let is_begun = self.planned.len() % 2 == 1;
        self.planned.into_iter().filter(move |_| is_begun).map(|step| step.action)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Setting, World, node_name};
    use alloc::vec::Vec;

    #[test]
    fn the_nemesis_injects_many_kinds_of_faults_and_the_cluster_recovers_afterwards() {
        let nodes: Vec<NodeId> = (0..5).map(node_name).collect();
        let mut world = World::new(&Setting::default());
        world.run_until(Time::from_ms(3_000));
        let mut nemesis = Nemesis::new(5, world.now());
        while world.now() < Time::from_ms(120_000) {
            let next = nemesis.next_at(world.now(), &nodes);
            world.run_until(next);
            nemesis.strike().iter().for_each(|action| world.apply(action));
        }
        let kinds = world.tally().faults.len();
        assert!(kinds >= 6, "{:?}", world.tally().faults);
        nemesis.go().for_each(|action| world.apply(&action));
        let verdict = world.conclude();
        assert_eq!(verdict.violations, []);
    }
}
