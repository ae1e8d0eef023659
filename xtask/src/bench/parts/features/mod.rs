//! The cost per unit of every feature through each interface, at a usual size and at a multiple of it. A cost that
//! grows with the size shows work that the job may not need.

mod fixture;
mod http_client;
mod inputs;
mod load;
mod meter;
mod redis_client;
mod refusal;
mod report;
mod scenarios;
mod servers;

use std::sync::mpsc::TryRecvError;
use std::thread;

use anyhow::{Result, ensure};

use self::fixture::Fixture;
use self::report::{Outcome, Row};
use self::scenarios::{Feature, Scenario};
use super::Run;
use crate::support::directory;
use crate::support::progress::Progress;

impl Run<'_> {
    /// Measures the features whose names contain one of the texts in `only`, or all if there is none.
    pub(in crate::bench) fn features(&mut self, progress: &Progress, only: &[String], seed: Option<u64>) -> Result<()> {
        for text in only {
            let mut features = scenarios::ALL.iter().flat_map(|scenario| scenario.features);
            ensure!(features.any(|feature| feature.matches(text)), "no row's name contains `{text}`");
        }
        let seed = seed.unwrap_or_else(|| fastrand::u32(..).into());
        progress.log(&format!("seed {seed}"));
        let mut rows = Vec::new();
        let measured = scenarios::ALL.iter().try_for_each(|scenario| {
            let features = scenario.select(only);
            if !features.is_empty() {
                rows.extend(self.compare_sizes(progress, scenario, &features, seed)?);
            }
            Ok(())
        });
        self.remarks.push(format!("\n{}\nseed {seed}", report::markdown(&rows)));
        measured
    }

    fn compare_sizes(
        &self,
        progress: &Progress,
        scenario: &Scenario,
        features: &[&Feature],
        seed: u64,
    ) -> Result<Vec<Row>> {
        let data = self.data.join("features");
        // Both clusters start at once, because a start mostly waits for timers.
        let [usual, large] = thread::scope(|scope| {
            let start = |size: usize| {
                let binary = &self.binary;
                let directory = data.join(size.to_string());
                scope.spawn(move || Fixture::start(binary, &directory, size, seed))
            };
            scenario.sizes.map(start).map(|thread| thread.join().expect("a start does not panic"))
        });
        fastrand::seed(seed);
        let usual = self.measure_features(progress, scenario, features, usual)?;
        let large = self.measure_features(progress, scenario, features, large)?;
        directory::remove(&data)?;
        let mut rows = Vec::new();
        for (feature, (usual, large)) in features.iter().zip(usual.into_iter().zip(large)) {
            rows.push(Row {
                name: feature.name,
                unit: feature.unit,
                sizes: scenario.sizes,
                dimension: scenario.dimension,
                outcomes: [usual, large],
            });
        }
        Ok(rows)
    }

    /// Measures features at one size, and stops the cluster. A feature that fails does not end the run.
    fn measure_features(
        &self,
        progress: &Progress,
        scenario: &Scenario,
        features: &[&Feature],
        started: Result<Fixture>,
    ) -> Result<Vec<Outcome>> {
        let mut prepared = started.and_then(|fixture| {
            progress.log(&format!("with {} {}", fixture.size, scenario.dimension));
            (scenario.prepare)(&fixture)?;
            Ok(fixture)
        });
        let mut outcomes = Vec::new();
        for feature in features {
            let outcome = match &mut prepared {
                Ok(fixture) => match (feature.measure)(fixture) {
                    Ok(cost) => Outcome::Measured(cost),
                    Err(error) => Outcome::of_error(&error),
                },
                Err(error) => Outcome::of_error(error),
            };
            ensure!(self.interrupted.try_recv() == Err(TryRecvError::Empty), "interrupted");
            progress.log(&format!("  {}: {outcome}", feature.name));
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }
}
