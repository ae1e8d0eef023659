//! Checks the bounds on a subset of the table that `quorate sim --gossip` prints (`core/tests/gossip.md`).

use std::time::Duration;

use quorate_sim::gossip::{Quantiles, Quiet, Setting, absence, heal, quiet, rounds_until_all, stalls, turnover};

const SECOND: Duration = Duration::from_secs(1);

fn setting(nodes: u32, loss_percent: u32, seed: u64) -> Setting {
    Setting { nodes, loss_per_million: loss_percent * 10_000, seed, lifeguard: true }
}

/// Pools the measurements of several seeds.
fn together(seeds: u64, measure: impl Fn(u64) -> Vec<Duration>) -> Quantiles {
    Quantiles::new((0..seeds).flat_map(measure).collect())
}

#[test]
fn lifeguard_reduces_false_deaths_from_stalls_fiftyfold() {
    let deaths = |lifeguard| -> u64 {
        let setting = |seed| Setting { lifeguard, ..setting(100, 0, seed) };
        (0..2).map(|seed| stalls(setting(seed), 120 * SECOND).false_deaths).sum()
    };
    let (on, off) = (deaths(true), deaths(false));
    assert!(off >= 200, "the stalls must cause false positives: {off}");
    assert!(on * 50 <= off, "{on} with Lifeguard, {off} without");
}

#[test]
fn all_members_detect_a_crash_in_time() {
    for (nodes, loss_percent, median_s, p99_s) in [(10, 0, 6, 9), (10, 25, 6, 12), (100, 0, 6, 9), (100, 25, 6, 12)] {
        let times = together(3, |seed| turnover(setting(nodes, loss_percent, seed), 5).crashes);
        let (median, p99) = (times.percent(50), times.percent(99));
        assert!(median <= median_s * SECOND, "{nodes} nodes, {loss_percent} % loss: {median:?}");
        assert!(p99 <= p99_s * SECOND, "{nodes} nodes, {loss_percent} % loss: {p99:?}");
    }
}

#[test]
fn a_join_spreads_within_the_rounds_of_serfs_formula() {
    for nodes in [10, 100] {
        let times = together(3, |seed| turnover(setting(nodes, 0, seed), 5).joins);
        let rounds = u32::try_from(rounds_until_all(nodes.into(), 3, 0)).expect("few rounds");
        let bound = rounds * Duration::from_millis(200);
        assert!(times.percent(99) <= bound, "{nodes} nodes: {:?}, not within {bound:?}", times.percent(99));
    }
}

#[test]
fn membership_converges_in_time_after_a_partition_heals() {
    for (nodes, loss_percent) in [(10, 0), (100, 0), (100, 25)] {
        let times = together(3, |seed| vec![heal(setting(nodes, loss_percent, seed))]);
        assert!(times.percent(99) <= 5 * SECOND, "{nodes} nodes, {loss_percent} % loss: {:?}", times.percent(99));
    }
}

/// Returns the messages and bytes per node per second.
fn rates(nodes: u32, found: Quiet, seconds: u64) -> (f64, f64) {
    let node_seconds = f64::from(nodes) * seconds as f64;
    (found.messages as f64 / node_seconds, found.bytes as f64 / node_seconds)
}

#[test]
fn idle_traffic_per_node_is_low_at_any_cluster_size() {
    let mut traffic = Vec::new();
    for nodes in [10, 100, 1_000] {
        let found = quiet(setting(nodes, 0, 1), 60 * SECOND);
        let (messages, bytes) = rates(nodes, found, 60);
        assert!(messages <= 4.0 && bytes <= 300.0, "{nodes} nodes: {messages} messages, {bytes} bytes");
        assert_eq!(found.false_deaths, 0);
        traffic.push(bytes);
    }
    assert!(traffic[2] <= traffic[0] * 1.05, "it must not grow with the cluster: {traffic:?}");
}

#[test]
fn heavy_packet_loss_causes_no_false_deaths() {
    for (nodes, minutes) in [(10, 60), (100, 5)] {
        let found = quiet(setting(nodes, 25, 1), minutes * 60 * SECOND);
        assert_eq!(found.false_deaths, 0, "{nodes} nodes");
    }
}

#[test]
fn a_member_rejoins_automatically_after_a_long_isolation() {
    for (nodes, hours) in [(10, 12), (100, 1)] {
        let took = absence(setting(nodes, 0, 1), hours * 3_600 * SECOND);
        assert!(took <= 5 * SECOND, "{nodes} nodes, {hours} h away: {took:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(quiet(setting(30, 10, 7), 30 * SECOND), quiet(setting(30, 10, 7), 30 * SECOND));
    assert_ne!(quiet(setting(30, 10, 7), 30 * SECOND), quiet(setting(30, 10, 8), 30 * SECOND));
}
