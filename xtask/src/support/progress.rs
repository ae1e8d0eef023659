//! Progress output for long tasks: a line when a step starts, a line when it finishes, and a summary.
//!
//! It only reports and counts; callers decide which steps run.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    Failed(String),
    /// The step could not run on this machine, for the given reason.
    Skipped(String),
}

struct Step {
    name: String,
    outcome: Outcome,
    took: Duration,
}

/// The steps so far, in the order in which they ran.
pub(crate) struct Progress {
    started: Instant,
    steps: Vec<Step>,
}

impl Progress {
    pub(crate) fn start() -> Self {
        Self { started: Instant::now(), steps: Vec::new() }
    }

    /// Prints a message, prefixed with the seconds since the task started.
    pub(crate) fn log(&self, text: &str) {
        println!("[{:>5.1} s] {text}", self.started.elapsed().as_secs_f64());
    }

    /// Runs, announces and times one part of a task. Its error is returned, to abort the task.
    pub(crate) fn part<T>(&mut self, name: &str, part: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.log(&format!("{name} …"));
        let began = Instant::now();
        let result = part(self);
        let verdict = if result.is_ok() { "done" } else { "FAILED" };
        self.log(&format!("{name}: {verdict} in {:.1} s", began.elapsed().as_secs_f64()));
        result
    }

    /// Runs one of several checks and records its outcome. A failure does not stop later checks.
    pub(crate) fn check(&mut self, name: &str, check: impl FnOnce(&mut Self) -> Result<Outcome>) {
        println!();
        self.log(&format!("{name} …"));
        let began = Instant::now();
        let outcome = check(self).unwrap_or_else(|error| Outcome::Failed(format!("{error:#}")));
        let took = began.elapsed();
        self.log(&format!("{name}: {} in {:.1} s", outcome.line(), took.as_secs_f64()));
        self.note(name, outcome, took);
    }

    /// Records a step that was run elsewhere.
    pub(crate) fn note(&mut self, name: &str, outcome: Outcome, took: Duration) {
        self.steps.push(Step { name: name.to_owned(), outcome, took });
    }

    /// Prints the summary and returns the exit code. `again` returns the command that reruns a single step.
    pub(crate) fn summary(&self, again: impl Fn(&str) -> String) -> ExitCode {
        println!("\nSummary ({:.1} s):", self.started.elapsed().as_secs_f64());
        self.steps.iter().for_each(|step| println!("{}", step.line()));
        let failed = self.steps.iter().find(|step| matches!(step.outcome, Outcome::Failed(_)));
        if let Some(first) = failed {
            println!("\nFirst failure: {}. To rerun only that step: {}", first.name, again(&first.name));
        }
        println!("\n{}", self.count());
        if failed.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
    }

    fn count(&self) -> String {
        let count = |wanted: fn(&Outcome) -> bool| self.steps.iter().filter(|step| wanted(&step.outcome)).count();
        let mut line = format!(
            "steps: {} passed, {} failed",
            count(|outcome| *outcome == Outcome::Passed),
            count(|outcome| matches!(outcome, Outcome::Failed(_)))
        );
        let skipped = count(|outcome| matches!(outcome, Outcome::Skipped(_)));
        if skipped > 0 {
            line.push_str(&format!(", {skipped} skipped"));
        }
        line
    }
}

/// Returns the command that runs a single step of `cargo xtask test`.
pub(crate) fn again(step: &str) -> String {
    format!("cargo xtask test --only {step}")
}

impl Step {
    fn line(&self) -> String {
        format!("  {:>6.0} s  {}: {}", self.took.as_secs_f64(), self.name, self.outcome.line())
    }
}

impl Outcome {
    fn line(&self) -> String {
        match self {
            Self::Passed => "ok".to_owned(),
            Self::Failed(why) => format!("FAILED: {why}"),
            Self::Skipped(why) => format!("SKIPPED: {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn every_step_is_counted_and_one_failure_fails_the_task() {
        let mut progress = Progress::start();
        progress.check("one", |_| Ok(Outcome::Passed));
        assert_eq!(progress.summary(str::to_owned), ExitCode::SUCCESS);
        progress.check("two", |_| Ok(Outcome::Skipped("no browser".to_owned())));
        assert_eq!(progress.count(), "steps: 1 passed, 0 failed, 1 skipped");
        assert_eq!(progress.summary(str::to_owned), ExitCode::SUCCESS);
        progress.check("three", |_| bail!("broken"));
        progress.check("four", |_| Ok(Outcome::Passed));
        assert_eq!(progress.count(), "steps: 2 passed, 1 failed, 1 skipped");
        assert_eq!(progress.summary(str::to_owned), ExitCode::FAILURE);
    }
}
