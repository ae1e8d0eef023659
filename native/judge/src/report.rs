//! Adds up the rounds of a run, and decides whether it has passed.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use crate::history::{Operation, Outcome};
use crate::rules::{Rule, Verdict};

const SHOWN_PER_RULE: usize = 3;

#[derive(Default)]
pub(crate) struct Report {
    pub(crate) verdict: Verdict,
    /// The number of faults of each kind.
    pub(crate) faults: BTreeMap<String, usize>,
    outcomes: BTreeMap<String, usize>,
}

impl Report {
    pub(crate) fn count(&mut self, operations: &[Operation]) {
        for operation in operations {
            let outcome = match &operation.outcome {
                Outcome::Ok(_) => "acknowledged".to_owned(),
                Outcome::Rejected(error) => format!("rejected: {error}"),
                Outcome::Unknown(error) => format!("unknown: {error}"),
            };
            *self.outcomes.entry(outcome).or_default() += 1;
        }
    }

    pub(crate) const fn has_violations(&self) -> bool {
        !self.verdict.violations.is_empty()
    }

    /// Prints the report. Fails if a rule was violated, or if one of `rules` has covered nothing.
    pub(crate) fn conclude(&self, rules: &[Rule]) -> Result<()> {
        for (title, counts) in [("faults", &self.faults), ("operations", &self.outcomes)] {
            println!("\n{title}");
            for (name, count) in counts {
                println!("{count:>9}  {name}");
            }
        }
        let violations = |rule| self.verdict.violations.iter().filter(move |violation| violation.rule == rule);
        let covered = |rule| self.verdict.covered.get(&rule).copied().unwrap_or_default();
        println!("\n  covered  violated  rule");
        for rule in rules.iter().copied() {
            println!("{:>9}{:>10}  {rule:?}: {}", covered(rule), violations(rule).count(), rule.sentence());
        }
        for rule in self.verdict.covered.keys() {
            for violation in violations(*rule).take(SHOWN_PER_RULE) {
                println!("\n{rule:?}: {}", violation.text);
            }
        }
        ensure!(!self.has_violations(), "{} violations", self.verdict.violations.len());
        let idle: Vec<&Rule> = rules.iter().filter(|rule| covered(**rule) == 0).collect();
        ensure!(idle.is_empty(), "the rules {idle:?} have covered nothing");
        Ok(())
    }
}
