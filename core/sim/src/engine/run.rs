//! Runs whole schedules.

use alloc::vec::Vec;

use quorate_core::event::Event;
use quorate_core::time::Time;

use super::World;
use crate::{Excused, Invariant, Schedule, Verdict, Violation};

impl Schedule {
    /// Runs the schedule to its last action, recording events for later explanation.
    #[must_use]
    pub fn run(&self) -> World {
        let mut world = World::new(&self.setting);
        self.play(&mut world);
        world
    }

    /// Runs the schedule, heals all faults, and checks all invariants.
    #[must_use]
    pub fn run_and_check(&self) -> Verdict {
        let mut world = World::unrecorded(&self.setting);
        self.play(&mut world);
        world.conclude()
    }

    /// Like [`Self::run_and_check`], but also returns how many histories each exemption of the checks has excused.
    #[must_use]
    pub fn run_and_check_with_exemptions(&self) -> (Verdict, Vec<Excused>) {
        let mut world = World::unrecorded(&self.setting);
        self.play(&mut world);
        (world.conclude(), world.checker.excused())
    }

    /// Like [`Self::run_and_check`], but also passes every event to `see`, oldest first.
    #[must_use]
    pub fn run_and_check_with(&self, see: &mut dyn FnMut(&[Event])) -> Verdict {
        let mut world = World::new(&self.setting);
        for step in &self.steps {
            world.run_until(step.at);
            world.apply(&step.action);
            see(&world.take_events());
        }
        let verdict = world.conclude();
        see(&world.take_events());
        verdict
    }

    /// Returns the time at which the schedule violates an invariant, if it does. Stops at the first such violation.
    #[must_use]
    pub fn breaks(&self, invariant: Invariant) -> Option<Time> {
        let broken = |violations: &[Violation]| {
            violations.iter().find(|violation| violation.invariant == invariant).map(|violation| violation.at)
        };
        let mut world = World::unrecorded(&self.setting);
        for step in &self.steps {
            world.run_until(step.at);
            if let Some(at) = broken(world.violations()) {
                return Some(at);
            }
            world.apply(&step.action);
        }
        broken(&world.conclude().violations)
    }

    fn play(&self, world: &mut World) {
        for step in &self.steps {
            world.run_until(step.at);
            world.apply(&step.action);
        }
    }
}
