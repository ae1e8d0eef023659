//! Nodes that find each other through a registry or DNS never serve two clusters, whatever that service responds.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::config::Config;
use quorate_core::id::Address;
use quorate_core::node::Start;
use quorate_core::node::discovery::{Discovery, Entry, Listing, Service};
use quorate_core::rng::Rng;
use quorate_core::storage::MemoryStore;

use crate::nodes::{Nodes, SECONDS, name_of, start};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const DENIED: &str = "status 403";

/// Restarts a node with its store, or starts it with a new one.
fn restart(nodes: &mut Nodes, name: &str, service: Option<Service>, initial_nodes: &[&str]) {
    let store = if nodes.nodes.contains_key(name) { nodes.stop(name) } else { MemoryStore::default() };
    let discovery = Discovery { service, initial_nodes: initial_nodes.iter().copied().map(name_of).collect() };
    let config = Config { strong_keys: false, ..Config::default() };
    nodes.launch(Start { discovery, ..start(name, &[], config) }, store);
}

fn listing(names: &[&str]) -> Listing {
    let entry = |name: &&str| Entry { node: Some(name_of(name)), address: Address::new(name).expect("valid") };
    Listing { entries: names.iter().map(entry).collect(), error: None }
}

fn list(nodes: &mut Nodes, names: &[&str]) {
    nodes.listings = NAMES.iter().map(|name| ((*name).into(), listing(names))).collect();
}

/// Gives each node its own view of a service that is late, empty, partial or denying.
fn disturb(nodes: &mut Nodes, all: &[&str], rng: &mut Rng) {
    nodes.listings.clear();
    for name in all {
        let some: Vec<&str> = all.iter().copied().filter(|_| rng.chance(500_000)).collect();
        let denied = Listing { entries: Vec::new(), error: Some(DENIED.into()) };
        let views = [None, Some(listing(&[])), Some(listing(&[name])), Some(listing(&some)), Some(denied)];
        nodes.listings.extend(rng.pick(&views).cloned().flatten().map(|view| ((*name).into(), view)));
    }
}

/// Runs the nodes, and collects every cluster in which one of `watched` has served keys.
fn run(nodes: &mut Nodes, duration: Duration, watched: &BTreeSet<&str>, served: &mut BTreeSet<u128>) {
    for _ in 0..=duration.as_millis() / 50 {
        served.extend(nodes.serving().iter().filter(|(name, _)| watched.contains(**name)).map(|(_, id)| id.0));
        nodes.run(Duration::from_millis(50));
    }
}

#[test]
fn nodes_serve_one_cluster_although_the_service_is_late_empty_partial_or_denying() {
    for seed in 0..200 {
        let mut rng = Rng::labelled(seed, "discovery");
        let mut nodes = Nodes::default();
        let all = &NAMES[..*rng.pick(&[2, 3, 5]).expect("a size")];
        let service = rng.pick(&[Service::Registry, Service::Dns]).copied();
        let mut order = all.to_vec();
        rng.shuffle(&mut order);
        let initial_nodes = order[..*rng.pick(&[1, 2, all.len()]).expect("a count")].to_vec();
        // Some have run alone, as a package starts them.
        let mut stores = Vec::new();
        for name in all.iter().filter(|_| rng.chance(500_000)) {
            restart(&mut nodes, name, None, &[]);
            nodes.run(Duration::from_millis(100));
            stores.push((*name, nodes.nodes.remove(*name).expect("it runs")));
        }
        rng.shuffle(&mut order);
        let (mut started, mut served) = (BTreeSet::new(), BTreeSet::new());
        for name in order {
            nodes.nodes.extend(stores.extract_if(.., |(of, _)| *of == name).map(|(of, node)| (of.into(), node)));
            disturb(&mut nodes, all, &mut rng);
            restart(&mut nodes, name, service, &initial_nodes);
            started.insert(name);
            run(&mut nodes, SECONDS(*rng.pick(&[0, 1, 8]).expect("a pause")), &started, &mut served);
        }
        list(&mut nodes, all);
        run(&mut nodes, SECONDS(20), &started, &mut served);
        assert_eq!(nodes.clusters(), [all], "seed {seed}");

        // The node that bootstraps loses its disk.
        drop(nodes.stop(initial_nodes[0]));
        disturb(&mut nodes, all, &mut rng);
        restart(&mut nodes, initial_nodes[0], service, &initial_nodes);
        run(&mut nodes, SECONDS(15), &started, &mut served);
        list(&mut nodes, all);
        run(&mut nodes, SECONDS(5), &started, &mut served);
        assert_eq!((served.len(), nodes.serving().len()), (1, all.len()), "seed {seed}");
    }
}

#[test]
fn a_node_bootstraps_only_on_a_listing_that_proves_it_alone_and_says_what_it_waits_for() {
    let denied = Listing { entries: Vec::new(), error: Some(DENIED.into()) };
    for (service, initial_nodes, view, awaited) in [
        (Service::Registry, &["a"][..], Some(listing(&["a"])), None),
        (Service::Registry, &["a"], None, Some("has not responded yet")),
        (Service::Registry, &["a"], Some(listing(&[])), Some("does not list this node")),
        (Service::Registry, &["a"], Some(denied), Some(DENIED)),
        (Service::Registry, &["a"], Some(listing(&["a", "gone"])), Some("gone is listed")),
        (Service::Registry, &["a", "b"], Some(listing(&["a"])), Some("once b have responded")),
        (Service::Registry, &["b", "a"], Some(listing(&["a"])), Some("b is to bootstrap")),
        (Service::Registry, &[], Some(listing(&["a"])), Some("set --initial-nodes")),
        (Service::Dns, &[], Some(listing(&["a"])), None),
        (Service::Dns, &[], Some(listing(&[])), Some("DNS lists no node")),
    ] {
        for has_run_alone in [false, true] {
            let mut nodes = Nodes::default();
            if has_run_alone {
                restart(&mut nodes, "a", None, &[]);
                nodes.run(SECONDS(1));
            }
            nodes.listings.extend(view.clone().map(|view| ("a".into(), view)));
            restart(&mut nodes, "a", Some(service), initial_nodes);
            nodes.run(SECONDS(60));
            let reason = nodes.nodes["a"].not_ready().unwrap_or_default();
            assert_eq!(nodes.serving().contains_key("a"), awaited.is_none(), "{view:?}: {reason}");
            assert!(awaited.is_none_or(|awaited| reason.contains(awaited)), "{view:?}: {reason}");
        }
    }
}

#[test]
fn a_listed_node_of_another_cluster_is_reported_unless_its_entry_is_stale() {
    for (entry_name, is_reported) in [("c", true), ("former", false)] {
        let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &[])]);
        nodes.run(SECONDS(3));
        list(&mut nodes, &["a", "b", "c"]);
        nodes.listings.get_mut("a").expect("it has one").entries[2].node = Some(name_of(entry_name));
        ["a", "c"].iter().for_each(|name| restart(&mut nodes, name, Some(Service::Registry), &[]));
        nodes.nodes.get_mut("c").expect("it runs").note_data();
        nodes.run(SECONDS(20));
        assert_eq!(nodes.nodes["a"].foreign_seeds_warning().is_some(), is_reported);
        assert_eq!(nodes.serving().into_keys().collect::<Vec<_>>(), ["a", "b"], "the smaller side serves no keys");
    }
}
