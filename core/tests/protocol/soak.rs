//! Short runs of the simulated soak test.

use std::time::Duration;

use quorate_core::planted::PlantedBug;
use quorate_sim::soak::{Sample, Soak};
use quorate_sim::{CoverageMark, Fault, Setting};

#[test]
fn a_short_run_restarts_nodes_prunes_its_history_and_violates_nothing() {
    let remembered = |sample: Sample| sample.values.into_iter().find(|(name, _)| name == "checker").expect("sampled").1;
    let mut soak = Soak::new(&Soak::setting(1));
    let before = remembered(soak.run_until(Duration::from_secs(900)));
    assert!(remembered(soak.run_until(Duration::from_secs(901))) < before);
    let report = soak.conclude();
    assert_eq!((report.failures(), report.trends.len()), (Vec::new(), 0));
    let tally = report.verdict.tally;
    assert!([Fault::Crash, Fault::Stop].iter().all(|fault| tally.faults.contains_key(fault)), "{tally:?}");
    assert!(tally.marks.contains_key(&CoverageMark::TombstoneCollected), "{tally:?}");
}

#[test]
fn a_planted_bug_fails_the_run() {
    let mut soak = Soak::new(&Setting { planted: Some(PlantedBug::ReuseDot), ..Soak::setting(1) });
    soak.run_until(Duration::from_secs(900));
    assert!(soak.is_broken());
    assert_ne!(soak.conclude().failures(), Vec::<String>::new());
}
