//! The simulated soak test: days of mixed load on three nodes, with restarts and with all invariants checked. `mix`
//! generates the requests, and `growth` measures the nodes and judges whether they stay flat.

mod growth;
mod mix;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::change::Edit;
use quorate_core::id::Key;
use quorate_core::request::Request;
use quorate_core::time::Time;

pub use self::growth::{JUDGED_FROM, Sample, Trend};
use self::mix::Mix;
use crate::{Action, CrashEffect, Invariant, Setting, Verdict, Violation, World, node_name};

const NODES: u8 = 3;
/// The time for the cluster to form, before the load begins.
const FORMED_AFTER: Duration = Duration::from_secs(30);
const SECOND: Duration = Duration::from_secs(1);
/// The interval between restarts, in seconds, and the seconds within it at which a node goes down and comes back.
const RESTART_EVERY_S: u64 = 300;
const DOWN_AT_S: u64 = 200;
const UP_AT_S: u64 = 210;
/// The age from which the checkers drop the history of a garbage-collected key. No client uses a key for that long.
const PRUNED_AFTER: Duration = Duration::from_mins(10);
/// Restarts fail a few requests. A run with more failures has checked too little.
const FAILED_PERCENT_MAX: u64 = 5;

/// A soak test in progress.
#[derive(Clone, Debug)]
pub struct Soak {
    world: World,
    mix: Mix,
    /// The seconds of load so far.
    seconds: u64,
    /// The acknowledged increments of the long-lived counter, and those of unknown outcome.
    increments: (i64, i64),
    wrong_counter: Option<Violation>,
    samples: Vec<Sample>,
}

/// The result of a soak test.
#[derive(Clone, Debug)]
pub struct Report {
    /// The violations and the tally.
    pub verdict: Verdict,
    /// The trend of each quantity; empty if the run was shorter than [`JUDGED_FROM`].
    pub trends: Vec<Trend>,
}

impl Soak {
    /// Returns the setting of a run: three nodes with strong keys, and the server's default intervals.
    #[must_use]
    pub fn setting(seed: u64) -> Setting {
        Setting { seed, nodes: NODES, strong: true, optimistic_writes: true, ..Setting::default() }
    }

    /// Starts a cluster from a variant of [`Self::setting`].
    #[must_use]
    pub fn new(setting: &Setting) -> Self {
        let mut world = World::unrecorded(setting);
        world.run_until(Time::ZERO + FORMED_AFTER);
        let mix = Mix::new(setting.seed);
        Self { world, mix, seconds: 0, increments: (0, 0), wrong_counter: None, samples: Vec::new() }
    }

    /// Runs the load until it has lasted for `length` in all, or an invariant is violated. Then measures the nodes.
    pub fn run_until(&mut self, length: Duration) -> Sample {
        while self.seconds < length.as_secs() && !self.is_broken() {
            self.run_second();
            self.seconds += 1;
        }
        let sample = Sample::of(&self.world, Duration::from_secs(self.seconds));
        self.samples.push(sample.clone());
        sample
    }

    /// Returns true once an invariant has been violated.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        !self.world.violations().is_empty() || self.wrong_counter.is_some()
    }

    /// Runs the final checks.
    #[must_use]
    pub fn conclude(mut self) -> Report {
        let mut verdict = if self.is_broken() { self.world.verdict() } else { self.world.conclude() };
        verdict.violations.extend(self.wrong_counter);
        Report { verdict, trends: growth::trends(&self.samples) }
    }

    fn run_second(&mut self) {
        let began = self.world.now();
        if self.seconds.is_multiple_of(RESTART_EVERY_S) {
            self.world.prune(Time::ZERO + began.since(Time::ZERO + PRUNED_AFTER));
        }
        let mut actions = self.mix.requests(self.seconds);
        // In the middle, so that requests are in flight.
        let middle = actions.len() / 2;
        actions.splice(middle..middle, restart(self.seconds));
        for action in &actions {
            self.world.apply(action);
            self.world.run_until(self.world.now() + self.mix.gap());
        }
        self.increment();
        self.world.run_until(began + SECOND);
    }

    /// Increments a counter that lives for the whole run. The checker of CRDTs follows a key only through 200 writes.
    fn increment(&mut self) {
        let key = Key::new("counter").expect("a valid key");
        let (acknowledged, unknown) = &mut self.increments;
        let Ok(success) =
            self.world.send_request(&self.mix.node(), Request::change_of(key.clone(), Edit::Add(1).into()))
        else {
            *unknown += 1;
            return;
        };
        *acknowledged += 1;
        let value = success.set.values().first().and_then(|(_, version)| version.value.value()?.integer());
        if !value.is_some_and(|value| (*acknowledged..=*acknowledged + *unknown).contains(&value)) {
            let detail = format!("it is {value:?} after {acknowledged} increments, and {unknown} of unknown outcome");
            let (invariant, at) = (Invariant::CountersAreExact, self.world.now());
            self.wrong_counter = Some(Violation { invariant, at, key: Some(key), dot: None, detail });
        }
    }
}

/// Crashes or stops the first two nodes in turn. A restart would hide a leak, so the third never restarts.
fn restart(second: u64) -> Option<Action> {
    let round = second / RESTART_EVERY_S;
    let node = node_name(u8::from(round % 2 == 1));
    match second % RESTART_EVERY_S {
        DOWN_AT_S if matches!(round % 4, 0 | 3) => Some(Action::Crash { node, disk: CrashEffect::Kept }),
        DOWN_AT_S => Some(Action::Stop { node }),
        UP_AT_S => Some(Action::Restart { node }),
        _ => None,
    }
}

impl Report {
    /// Describes each reason why the run has failed.
    #[must_use]
    pub fn failures(&self) -> Vec<String> {
        let outcomes = &self.verdict.tally.outcomes;
        let all: u64 = outcomes.values().sum();
        let succeeded: u64 = ["found", "absent", "written", "strong"].iter().filter_map(|ok| outcomes.get(*ok)).sum();
        let failed = all - succeeded;
        let violations = self.verdict.violations.iter();
        violations
            .map(|broken| format!("broken at {}: {} {}", broken.at, broken.invariant.sentence(), broken.detail))
            .chain(self.trends.iter().filter(|trend| !trend.is_flat()).map(|trend| format!("not flat: {}", trend.name)))
            .chain((failed * 100 > all * FAILED_PERCENT_MAX).then(|| format!("{failed} of {all} requests failed")))
            .collect()
    }
}
