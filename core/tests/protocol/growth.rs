//! Large clusters. `QUORATE_LARGE_SEEDS` sets the number of generated schedules.

use quorate_sim::{Mode, Schedule, Setting, growth};

#[test]
fn growth_takes_a_quadratic_number_of_messages() {
    let [small, large] =
        [25, 100].map(|nodes| growth::measure(nodes, Setting::default().placement, 1).expect("it settles"));
    assert!(large.messages <= 16 * small.messages, "{small:?} {large:?}");
    // Gossip needs a logarithmic number of rounds, each of a quadratic size.
    assert!(large.bytes <= 16 * small.bytes * 3 / 2, "{small:?} {large:?}");
    assert!(large.layouts <= 2, "nodes that start together are admitted together");
}

/// Such a cluster batches its control plane's work and its comparisons.
#[test]
fn generated_faults_violate_no_invariant_with_sixteen_nodes() {
    let seeds: u64 = std::env::var("QUORATE_LARGE_SEEDS").map_or(1, |seeds| seeds.parse().expect("a number"));
    for (seed, mode) in (1..=seeds).flat_map(|seed| [(seed, Mode::Safety), (seed, Mode::Crdt)]) {
        let mut schedule = Schedule::swarm(seed, mode);
        schedule.setting.nodes = 16;
        assert_eq!(schedule.run_and_check().violations, [], "seed {seed} of {mode:?}");
    }
}
