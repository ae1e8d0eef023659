//! Bulk transfers over links of limited bandwidth.

use quorate_sim::slow_links::{Scenario, Transfer};

fn check(scenarios: impl IntoIterator<Item = Scenario>) {
    let check = |one: Scenario| one.check().inspect(|cost| println!("{cost:?} for {one:?}")).err();
    let failures: Vec<String> = scenarios.into_iter().filter_map(check).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn the_largest_values_are_sent_once_at_one_megabit() {
    check(Transfer::ALL.map(Scenario::slowest));
}

#[test]
fn a_log_that_is_too_short_for_a_snapshot_is_sent_once() {
    let mut scenario = Scenario::slowest(Transfer::Snapshot);
    (scenario.keys, scenario.value_bytes) = (1, 1_000_000);
    check([scenario]);
}

#[test]
fn transfers_complete_on_any_link_and_after_interruptions() {
    check((100..115).map(Scenario::swarm));
}
