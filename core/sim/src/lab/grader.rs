//! Takes a solution through all stages of a lab, and minimises its first failure.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::ControlFlow;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use serde::{Deserialize, Serialize};

use super::check::Broken;
use super::run::Run;
use super::trace::Event;
use super::{Lab, Stage, generate};
use crate::{Schedule, minimize_by};

/// The most seeds of one job.
const SEEDS_MAX: u32 = 100_000;
/// The most runs that minimise a failure.
const MINIMISING_RUNS_MAX: u32 = 250;

/// What to run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The lab.
    pub lab: Lab,
    /// Its runs.
    pub scope: Scope,
    /// True if a failure is to be minimised and replayed.
    pub explain: bool,
}

/// The runs of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// In every stage, the fixed schedules and some seeds.
    Seeds {
        /// The first seed.
        first: u32,
        /// The number of seeds.
        count: u32,
    },
    /// One run that failed earlier. It is replayed even if it passes.
    Case(Box<Case>),
}

/// A schedule, and where it came from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    stage: Stage,
    seed: Option<u32>,
    schedule: Schedule,
}

/// The result of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The runs up to the first failure.
    pub runs: u32,
    /// The messages between nodes in those runs.
    pub messages: u64,
    /// The requests of clients in them.
    pub operations: u64,
    /// The first failure.
    pub failure: Option<Counterexample>,
    /// Its run, with as few faults and requests as still cause it.
    pub replay: Option<Replay>,
}

/// A failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counterexample {
    /// The stage that failed.
    pub stage: Stage,
    /// The seed that found it; `None` for a fixed schedule.
    pub seed: Option<u32>,
    /// The broken guarantee, and the operations that show it.
    pub reason: String,
    /// The line of the student's code that threw an exception.
    pub line: Option<u32>,
}

/// A run with its events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// What runs it again.
    pub case: Case,
    /// The names of its nodes.
    pub nodes: Vec<NodeId>,
    /// Its events.
    pub events: Vec<Event>,
    /// True if it had too many events to keep them all.
    pub is_truncated: bool,
}

/// How far a job has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The stage that is running, or has failed.
    pub stage: Stage,
    /// The runs that have ended.
    pub done: u32,
    /// The runs of a solution that passes.
    pub total: u32,
    /// True once a run has failed.
    pub has_failed: bool,
}

enum Phase {
    Ready,
    Testing(Case),
    /// The minimiser cannot wait for a run. It starts again after each, and is given the results so far.
    Minimising {
        case: Case,
        broken: Broken,
        results: Vec<bool>,
    },
    /// A schedule runs with a trace.
    Explaining(Case),
    Done,
}

/// The progress of one solution. The caller plays each [`Run`] to its end, and hands it back.
pub(super) struct Grader {
    job: Job,
    /// Each stage with a seed, or a fixed schedule.
    cases: alloc::vec::IntoIter<(Stage, Result<u32, Box<Schedule>>)>,
    stage: Stage,
    phase: Phase,
    report: Report,
}

impl Grader {
    pub(super) fn new(job: Job) -> Result<Self, String> {
        let mut cases = Vec::new();
        if let Scope::Seeds { first, count } = job.scope {
            let end = first.checked_add(count).filter(|_| count <= SEEDS_MAX);
            let end = end.ok_or_else(|| format!("there can be at most {SEEDS_MAX} seeds, all below 2^32"))?;
            for stage in Stage::ALL {
                cases.extend(generate::fixed(job.lab, stage).into_iter().map(|fixed| (stage, Err(fixed.into()))));
                cases.extend((first..end).map(|seed| (stage, Ok(seed))));
            }
        }
        let cases = cases.into_iter();
        Ok(Self { job, cases, stage: Stage::NoFaults, phase: Phase::Ready, report: Report::default() })
    }

    /// Judges the run that has ended, if there is one, and returns the next. Returns `None` once the report is complete.
    pub(super) fn advance(&mut self, ended: Option<Run>) -> Option<Run> {
        match (core::mem::replace(&mut self.phase, Phase::Done), ended) {
            (Phase::Ready, _) => match self.job.scope.clone() {
                Scope::Seeds { .. } => self.test_next(),
                Scope::Case(case) => Some(self.explain(*case)),
            },
            (Phase::Testing(case), Some(run)) => {
                self.report.runs += 1;
                self.report.messages += run.messages;
                self.report.operations += run.operations() as u64;
                match self.judge(&case, &run) {
                    None => self.test_next(),
                    Some(_) if !self.job.explain => None,
                    // A flood needs no short schedule to be understood, and its runs are slow.
                    Some(Broken::Flood) => Some(self.explain(case)),
                    Some(broken) => Some(self.minimise(case, broken, alloc::vec![true])),
                }
            }
            (Phase::Minimising { case, broken, mut results }, Some(run)) => {
                results.push(run.verdict().is_err_and(|(other, _)| other == broken));
                Some(self.minimise(case, broken, results))
            }
            (Phase::Explaining(case), Some(run)) => {
                self.judge(&case, &run);
                let nodes = run.nodes();
                let trace = run.trace.unwrap_or_default();
                self.report.replay =
                    Some(Replay { case, nodes, events: trace.events, is_truncated: trace.is_truncated });
                None
            }
            _ => None,
        }
    }

    pub(super) fn progress(&self) -> Progress {
        let done = self.report.runs;
        let total = done + 1 + u32::try_from(self.cases.len()).expect("the seeds are bounded");
        Progress { stage: self.stage, done, total, has_failed: self.report.failure.is_some() }
    }

    pub(super) fn report(&self) -> Option<&Report> {
        matches!(self.phase, Phase::Done).then_some(&self.report)
    }

    /// Records the failure of a run, if it has one. A later pass does not withdraw it.
    fn judge(&mut self, &Case { stage, seed, .. }: &Case, run: &Run) -> Option<Broken> {
        let (broken, reason) = run.verdict().err()?;
        self.report.failure = Some(Counterexample { stage, seed, reason, line: run.line });
        Some(broken)
    }

    fn test_next(&mut self) -> Option<Run> {
        let case = match self.cases.next()? {
            (stage, Ok(seed)) => {
                Case { stage, seed: Some(seed), schedule: generate::seeded(self.job.lab, stage, seed.into()) }
            }
            (stage, Err(fixed)) => Case { stage, seed: None, schedule: *fixed },
        };
        let run = Run::new(self.job.lab, &case.schedule, false);
        self.stage = case.stage;
        self.phase = Phase::Testing(case);
        Some(run)
    }

    fn explain(&mut self, case: Case) -> Run {
        let run = Run::new(self.job.lab, &case.schedule, true);
        self.stage = case.stage;
        self.phase = Phase::Explaining(case);
        run
    }

    /// Returns the run of the minimiser's next candidate, or else that of its result.
    fn minimise(&mut self, case: Case, broken: Broken, results: Vec<bool>) -> Run {
        let mut known = results.iter();
        let mut unknown = None;
        let is_stuck = Cell::new(false);
        let mut check = |candidate: &Schedule| {
            // A solution is written for the lab's cluster.
            if candidate.setting.nodes != self.job.lab.nodes() {
                return None;
            }
            let fails = known.next().copied().unwrap_or_else(|| {
                unknown = Some(candidate.clone());
                is_stuck.set(true);
                false
            });
            fails.then_some(Time(u64::MAX))
        };
        let mut stop = |_| if is_stuck.get() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        let schedule = minimize_by(&case.schedule, MINIMISING_RUNS_MAX, &mut check, &mut stop).schedule;
        let Some(candidate) = unknown else { return self.explain(Case { schedule, ..case }) };
        self.phase = Phase::Minimising { case, broken, results };
        Run::new(self.job.lab, &candidate, false)
    }
}
