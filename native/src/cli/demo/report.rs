//! The demo's final report.

use std::time::Duration;

use super::ring::Moved;
use crate::cli::load::{LostWrite, Statistics};
use crate::cli::remote::table::render;

/// The maximum number of lost writes that are listed individually.
const LOST_SHOWN_MAX: usize = 10;

/// The client statistics of one phase.
#[derive(Debug)]
pub(super) struct Phase {
    pub(super) name: String,
    pub(super) statistics: Statistics,
}

/// The results of the demo.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) phases: Vec<Phase>,
    /// Milestones, and the time taken to reach each.
    pub(super) steps: Vec<(String, Duration)>,
    /// The replicas moved by each layout change.
    pub(super) moves: Vec<(String, Moved)>,
    /// The number of acknowledged writes.
    pub(super) acknowledged: usize,
    /// The acknowledged writes that could not be read back.
    pub(super) lost: Vec<LostWrite>,
}

impl Report {
    /// Returns true if no guarantee was violated.
    pub(super) fn is_good(&self) -> bool {
        self.lost.is_empty() && self.phases.iter().all(|phase| phase.statistics.is_good())
    }

    pub(super) fn text(&self) -> String {
        let mut all = Statistics::default();
        self.phases.iter().for_each(|phase| all.merge(&phase.statistics));
        let phases = self.phases.iter().map(|phase| row(&phase.name, &phase.statistics));
        let rows: Vec<Vec<String>> = phases.chain([row("total", &all)]).collect();
        let head = ["PHASE", "WRITES", "READS", "FAILED", "RETRIED", "SLOWEST"];
        let mut text = render(&head, &rows);
        text += "failed: no success within 1 s, including retries; retried: succeeded on a retry\n\n";
        let mut rows: Vec<Vec<String>> =
            self.steps.iter().map(|(what, took)| vec![what.clone(), seconds(*took)]).collect();
        for (what, Moved { replicas, moved }) in &self.moves {
            let percent = moved * 100 / replicas.max(&1);
            rows.push(vec![format!("replicas moved, {what}"), format!("{moved} of {replicas} ({percent}%)")]);
        }
        rows.push(vec!["acknowledged writes, all read back".into(), self.acknowledged.to_string()]);
        rows.push(vec!["lost writes".into(), self.lost.len().to_string()]);
        rows.push(vec!["stale reads".into(), all.missed.to_string()]);
        text += &render(&["MEASUREMENT", "RESULT"], &rows);
        for LostWrite { key, found } in self.lost.iter().take(LOST_SHOWN_MAX) {
            text += &format!("lost: {key}; the read returned {found}\n");
        }
        text += &all.first_reason.map_or_else(String::new, |reason| format!("first failure: {reason}\n"));
        text
    }
}

fn row(name: &str, statistics: &Statistics) -> Vec<String> {
    let Statistics { writes, reads, retried, late, given_up, slowest, .. } = statistics;
    let numbers = [*writes, *reads, late + given_up, retried - late].map(|number| number.to_string());
    let slowest = format!("{} ms", slowest.as_millis());
    [name.to_owned()].into_iter().chain(numbers).chain([slowest]).collect()
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_write_is_listed_and_fails_the_demo() {
        let statistics = Statistics {
            writes: 10,
            reads: 9,
            retried: 2,
            slowest: Duration::from_millis(31),
            ..Statistics::default()
        };
        let mut report = Report {
            phases: vec![Phase { name: "all is well".into(), statistics }],
            steps: vec![("node-3 declared dead".into(), Duration::from_millis(6_240))],
            moves: vec![("without node-3".into(), Moved { replicas: 300, moved: 61 })],
            acknowledged: 10,
            lost: Vec::new(),
        };
        assert!(report.is_good());
        let text = report.text();
        for line in [
            "all is well  10      9      0       2        31 ms\n",
            "node-3 declared dead                6.2 s\n",
            "replicas moved, without node-3      61 of 300 (20%)\n",
            "lost writes                         0\n",
        ] {
            assert!(text.contains(line), "{line} in\n{text}");
        }
        report.lost.push(LostWrite { key: "show-7".into(), found: "404 not found".into() });
        assert!(!report.is_good());
        let text = report.text();
        assert!(text.contains("lost: show-7; the read returned 404 not found\n"), "{text}");
        report.lost.clear();
        report.phases[0].statistics.late = 1;
        assert!(!report.is_good());
    }
}
