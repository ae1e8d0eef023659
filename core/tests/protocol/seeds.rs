//! Empty nodes converge on one cluster, and seeds of another cluster are reported.

use std::time::Duration;

use quorate_core::config::Config;
use quorate_core::rng::Rng;
use quorate_core::storage::MemoryStore;

use crate::nodes::{Nodes, SECONDS};

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn start(nodes: &mut Nodes, name: &str, seeds: &[&str], store: MemoryStore) {
    nodes.begin_with(name, seeds, Config { strong_keys: false, ..Config::default() }, store);
}

fn restart(nodes: &mut Nodes, name: &str, seeds: &[&str]) {
    let store = if nodes.nodes.contains_key(name) { nodes.stop(name) } else { MemoryStore::default() };
    start(nodes, name, seeds, store);
}

#[test]
fn empty_nodes_that_seed_each_other_form_one_cluster_in_any_order() {
    for seed in 0..300 {
        let (mut rng, mut nodes) = (Rng::labelled(seed, "starts"), Nodes::default());
        let all = &NAMES[..*rng.pick(&[2, 3, 4, 5, 6]).expect("a size")];
        // Each node is new, has run alone, or still does.
        all.iter().filter(|_| seed % 4 > 0 && rng.chance(800_000)).for_each(|name| restart(&mut nodes, name, &[]));
        nodes.run(Duration::from_millis(100));
        let mut starts = Vec::new();
        for name in all {
            let stops = nodes.nodes.contains_key(*name) && rng.chance(600_000);
            starts.push((name, stops.then(|| nodes.stop(name))));
        }
        rng.shuffle(&mut starts);
        for (name, store) in starts {
            let mut seeds = all.to_vec();
            rng.shuffle(&mut seeds);
            match store {
                Some(store) => start(&mut nodes, name, &seeds, store),
                None => restart(&mut nodes, name, &seeds),
            }
            rng.shuffle(nodes.in_flight.make_contiguous());
            nodes.run(Duration::from_millis(*rng.pick(&[0, 0, 10, 250, 1_500, 3_000]).expect("a pause")));
        }
        nodes.run(SECONDS(7));
        assert_eq!(nodes.clusters(), [all], "seed {seed}");
    }
}

#[test]
fn new_nodes_with_different_seeds_form_one_cluster() {
    // The seed of a, b, c and d: a ring, a star and a chain.
    for seeds in [["c", "d", "b", "a"], ["d", "d", "d", "c"], ["c", "d", "d", "c"]] {
        let mut nodes = Nodes::default();
        NAMES.iter().zip(seeds).for_each(|(name, seed)| restart(&mut nodes, name, &[seed]));
        nodes.run(SECONDS(10));
        assert_eq!(nodes.clusters(), [&NAMES[..4]], "{seeds:?}");
    }
}

#[test]
fn new_nodes_do_not_bootstrap_while_a_seed_is_silent() {
    let mut nodes = Nodes::started(&[("a", &["b"]), ("b", &["a", "c"])]);
    nodes.run(SECONDS(60));
    assert_eq!(nodes.clusters(), [[""; 0]; 0]);
}

#[test]
fn foreign_seeds_are_reported_and_make_only_the_smaller_cluster_unready() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &["a"]), ("d", &[]), ("e", &["d"])]);
    nodes.run(SECONDS(3));
    for (name, foreign, is_unready) in [("a", "d, e", false), ("d", "a, b, c", true)] {
        restart(&mut nodes, name, &NAMES[..5]);
        nodes.run(SECONDS(20));
        let warning = nodes.nodes[name].foreign_seeds_warning().expect("a warning");
        assert!(warning.contains(foreign) && warning.contains("--seed-nodes"), "{warning}");
        assert_eq!(nodes.nodes[name].not_ready() == Some(warning), is_unready, "{name}");
        assert_eq!(nodes.serving().contains_key(name), !is_unready, "{name}");
    }
    drop(["d", "e"].map(|name| nodes.stop(name)));
    ["d", "e"].iter().for_each(|name| restart(&mut nodes, name, &NAMES[..5]));
    nodes.run(SECONDS(10));
    assert_eq!(nodes.clusters(), [&NAMES[..5]]);
    assert_eq!(nodes.nodes["a"].foreign_seeds_warning(), None);
}

/// These nodes have no shards, so their reports never arrive.
#[test]
fn a_restarted_node_with_data_joins_no_other_cluster_before_its_shards_report() {
    for (holds_data, clusters) in [(false, 1), (true, 2)] {
        let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"])]);
        restart(&mut nodes, "c", &[]);
        nodes.run(SECONDS(3));
        restart(&mut nodes, "c", &["a"]);
        if holds_data {
            nodes.nodes.get_mut("c").expect("it is running").note_data();
        }
        nodes.run(SECONDS(20));
        assert_eq!(nodes.clusters().len(), clusters);
    }
}

#[test]
fn seeds_that_lose_their_disks_do_not_bootstrap_a_second_cluster() {
    for downtime in [0, 30] {
        let mut nodes = Nodes::default();
        NAMES[..5].iter().for_each(|name| restart(&mut nodes, name, &["a", "b"]));
        nodes.run(SECONDS(10));
        drop(["a", "b"].map(|name| nodes.stop(name)));
        nodes.run(SECONDS(downtime));
        ["a", "b"].iter().for_each(|name| restart(&mut nodes, name, &["a", "b"]));
        nodes.run(SECONDS(90));
        assert_eq!(nodes.clusters(), [["c", "d", "e"]], "after {downtime} s");
    }
}

#[test]
fn a_member_that_has_lost_its_disk_and_has_no_seeds_serves_no_keys_until_it_rejoins() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &["a"])]);
    nodes.run(SECONDS(5));
    drop(nodes.stop("a"));
    restart(&mut nodes, "a", &[]);
    nodes.run(SECONDS(2));
    assert!(nodes.nodes["a"].not_ready().is_some_and(|reason| reason.contains("lost its disk")));
    // Neither a new node nor the silence of its cluster turns it into a second one.
    nodes.held = Some(("a".into(), Vec::new()));
    nodes.run(SECONDS(60));
    assert_eq!(nodes.serving().into_keys().collect::<Vec<_>>(), ["b", "c"]);
    nodes.held = None;
    restart(&mut nodes, "d", &["a"]);
    nodes.run(SECONDS(20));
    assert_eq!(nodes.clusters(), [&["a"][..], &["b", "c"]]);
    nodes.introduce("b", 1, "a", "a");
    nodes.run(SECONDS(5));
    assert_eq!(nodes.clusters(), [["a", "b", "c", "d"]]);
    assert_eq!(nodes.serving().len(), 4);
}

#[test]
fn two_spellings_of_a_foreign_seed_count_as_one_node() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("d", &[]), ("e", &["d"])]);
    nodes.run(SECONDS(3));
    restart(&mut nodes, "a", &["d", "d."]);
    nodes.run(SECONDS(20));
    assert_eq!(nodes.nodes["a"].foreign_seeds().len(), 2);
    assert!(nodes.serving().contains_key("a"));
}

#[test]
fn a_new_node_joins_the_cluster_of_most_seeds_or_else_of_the_first() {
    for seeds in [&["a", "d", "e"][..], &["d", "e", "a"], &["d", "a"]] {
        let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("d", &[]), ("e", &["d"])]);
        nodes.run(SECONDS(2));
        nodes.begin("f", seeds);
        nodes.run(SECONDS(2));
        assert_eq!(nodes.clusters(), [&["a", "b"][..], &["d", "e", "f"]], "{seeds:?}");
    }
}
