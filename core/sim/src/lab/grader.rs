//! Takes a solution through all stages of a lab, and minimises its first failure.

use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::ControlFlow;

use quorate_core::time::Time;
use serde::Serialize;

use super::check::Broken;
use super::run::Run;
use super::{Lab, Stage, generate};
use crate::{Schedule, minimize_by};

/// The most runs that minimise a failure.
const MINIMISING_RUNS_MAX: u32 = 250;
/// An exception or a flood needs no short schedule to be understood, and a flood's runs are slow.
const PROGRAM_RUNS_MAX: u32 = 12;

/// The result of a lab.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The runs up to the first failure.
    pub runs: u32,
    /// The messages between nodes in those runs.
    pub messages: u64,
    /// The requests of clients in them.
    pub operations: u64,
    /// The first failure.
    pub failure: Option<Counterexample>,
}

/// A failure, with as few faults and requests as still cause it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Counterexample {
    /// The stage that failed.
    pub stage: Stage,
    /// The seed that found it; `None` for a fixed schedule.
    pub seed: Option<u32>,
    /// The broken guarantee, and the operations that show it.
    pub reason: String,
    /// What happened, line by line.
    pub log: Vec<String>,
}

/// A case of a stage: its seed, or a fixed schedule.
type Case = (Stage, Result<u32, Schedule>);

enum Phase {
    Testing(Case),
    /// The minimiser cannot wait for a run. It starts again after each, and is given the results so far.
    Minimising {
        schedule: Schedule,
        broken: Broken,
        results: Vec<bool>,
    },
    /// The shortest schedule runs once more, with a log.
    Explaining,
}

/// The progress of one solution. The caller plays each [`Run`] to its end, and hands it back.
pub struct Grader {
    lab: Lab,
    cases: alloc::vec::IntoIter<Case>,
    phase: Option<Phase>,
    report: Report,
}

impl Grader {
    /// Prepares the fixed schedules and these seeds of every stage.
    #[must_use]
    pub fn new(lab: Lab, seeds: core::ops::Range<u32>) -> Self {
        let mut cases = Vec::new();
        for stage in Stage::ALL {
            cases.extend(generate::fixed(lab, stage).into_iter().map(|schedule| (stage, Err(schedule))));
            cases.extend(seeds.clone().map(|seed| (stage, Ok(seed))));
        }
        Self { lab, cases: cases.into_iter(), phase: None, report: Report::default() }
    }

    /// Judges the run that has ended, if there is one, and returns the next. Returns `None` once the report is complete.
    pub fn advance(&mut self, ended: Option<Run>) -> Option<Run> {
        match (self.phase.take(), ended) {
            (Some(Phase::Testing(case)), Some(run)) => {
                self.report.runs += 1;
                self.report.messages += run.messages;
                self.report.operations += run.operations() as u64;
                if let Err((broken, reason)) = run.verdict() {
                    let (stage, seed) = (case.0, case.1.as_ref().ok().copied());
                    self.report.failure = Some(Counterexample { stage, seed, reason, log: Vec::new() });
                    return Some(self.minimise(self.schedule_of(&case), broken, alloc::vec![true]));
                }
            }
            (Some(Phase::Minimising { schedule, broken, mut results }), Some(run)) => {
                // Only its text tells one mistake in a program from another.
                let is_first = |reason| self.report.failure.as_ref().is_some_and(|first| first.reason == reason);
                let is_same = |(other, reason)| other == broken && (broken != Broken::Program || is_first(reason));
                results.push(run.verdict().is_err_and(is_same));
                return Some(self.minimise(schedule, broken, results));
            }
            (Some(Phase::Explaining), Some(run)) => {
                // Code that is not deterministic may pass this time.
                if let (Some(failure), Err((_, reason))) = (&mut self.report.failure, run.verdict()) {
                    failure.reason = reason;
                    failure.log = run.log.unwrap_or_default();
                }
            }
            _ => {}
        }
        let case = self.cases.next().filter(|_| self.report.failure.is_none())?;
        let run = Run::new(self.lab, &self.schedule_of(&case));
        self.phase = Some(Phase::Testing(case));
        Some(run)
    }

    /// Returns the result so far.
    #[must_use]
    pub const fn report(&self) -> &Report {
        &self.report
    }

    fn schedule_of(&self, (stage, case): &Case) -> Schedule {
        match case {
            Ok(seed) => generate::seeded(self.lab, *stage, (*seed).into()),
            Err(fixed) => fixed.clone(),
        }
    }

    /// Returns the run of the minimiser's next candidate, or else that of its result.
    fn minimise(&mut self, schedule: Schedule, broken: Broken, results: Vec<bool>) -> Run {
        let mut known = results.iter();
        let mut unknown = None;
        let is_stuck = Cell::new(false);
        let mut check = |candidate: &Schedule| {
            // A solution is written for the lab's cluster.
            if candidate.setting.nodes != self.lab.nodes() {
                return None;
            }
            let fails = known.next().copied().unwrap_or_else(|| {
                unknown = Some(candidate.clone());
                is_stuck.set(true);
                false
            });
            fails.then_some(Time(u64::MAX))
        };
        let budget = if broken == Broken::Program { PROGRAM_RUNS_MAX } else { MINIMISING_RUNS_MAX };
        let mut stop = |_| if is_stuck.get() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        let shortest = minimize_by(&schedule, budget, &mut check, &mut stop).schedule;
        if let Some(candidate) = unknown {
            self.phase = Some(Phase::Minimising { schedule, broken, results });
            return Run::new(self.lab, &candidate);
        }
        self.phase = Some(Phase::Explaining);
        let mut run = Run::new(self.lab, &shortest);
        run.log = Some(Vec::new());
        run
    }
}
