//! Bootstrapping and joining clusters. Runs only control planes, with instant disks and a lossless network.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::{ClusterConfig, Config, Replication, Strategies, Strategy};
use quorate_core::id::{Address, Token};
use quorate_core::node::{Input, JoinError, Node, Output, Start, StartError};
use quorate_core::raft::RaftSettings;
use quorate_core::rng::Rng;
use quorate_core::storage::MemoryStore;

use crate::nodes::{Nodes, SECONDS, announce_version, name_of, start};

#[test]
fn a_node_bootstraps_if_it_has_no_seeds_or_is_its_own_seed() {
    for seeds in [&[][..], &["a"]] {
        let mut nodes = Nodes::started(&[("a", seeds)]);
        nodes.run(SECONDS(1));
        assert_eq!(nodes.clusters(), [["a"]]);
    }
}

#[test]
fn a_node_with_unreachable_seeds_never_bootstraps() {
    let mut nodes = Nodes::started(&[("a", &["b", "c"])]);
    nodes.run(SECONDS(600));
    assert_eq!(nodes.clusters(), [[""; 0]; 0]);
    assert!(nodes.nodes["a"].not_ready().is_some_and(|reason| reason.contains("b, c")));
    nodes.begin("c", &[]);
    nodes.run(SECONDS(2));
    assert_eq!(nodes.clusters(), [["a", "c"]]);
}

#[test]
fn a_seed_that_turns_out_to_be_the_node_itself_is_skipped() {
    // The node learns that this address is its own only when it receives its own join request.
    let mut nodes = Nodes::started(&[("a", &["also-a"])]);
    for _ in 0..100 {
        for (to, _, _) in &mut nodes.in_flight {
            if to == "also-a" {
                *to = "a".into();
            }
        }
        nodes.run(Duration::from_millis(10));
    }
    assert_eq!(nodes.clusters(), [["a"]]);
}

#[test]
fn a_node_can_join_through_any_member() {
    let mut nodes = Nodes::started(&[("a", &["a"]), ("b", &["a"])]);
    nodes.run(SECONDS(1));
    nodes.begin("c", &["gone", "b"]);
    nodes.run(SECONDS(2));
    assert_eq!(nodes.clusters(), [["a", "b", "c"]]);
    assert!(nodes.nodes.values().all(|node| node.rings().layout().len() == 3));
}

#[test]
fn a_restarted_node_returns_to_its_cluster_without_a_seed() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"])]);
    nodes.run(SECONDS(2));
    let store = nodes.stop("a");
    nodes.begin_with("a", &[], Config::default(), store);
    nodes.run(SECONDS(2));
    assert_eq!(nodes.clusters(), [["a", "b"]]);
    assert_eq!(nodes.nodes["a"].boot(), 2);
}

#[test]
fn an_empty_single_node_cluster_is_introduced_under_any_spelling_of_its_address() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &[]), ("c", &["b"])]);
    // No state machine for strong keys runs here, so "a" times out waiting for its report.
    nodes.run(SECONDS(11));
    assert_eq!(nodes.clusters(), [vec!["a"], vec!["b", "c"]]);
    nodes.introduce("b", 7, "a", "a.");
    nodes.run(SECONDS(2));
    assert_eq!(nodes.clusters(), [["a", "b", "c"]]);
    assert_eq!(nodes.introduced, [(Token(7), Ok(()))]);
    nodes.introduce("c", 8, "a", "a");
    assert_eq!(nodes.introduced[1..], [(Token(8), Ok(()))], "a member needs no invitation");
}

#[test]
fn two_established_clusters_refuse_to_merge_and_the_error_names_both() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &[]), ("d", &["c"])]);
    nodes.run(SECONDS(2));
    nodes.introduce("a", 1, "c", "c");
    nodes.run(SECONDS(10));
    assert_eq!(nodes.clusters(), [["a", "b"], ["c", "d"]]);
    let [(_, Err(JoinError::Refused(reason)))] = &nodes.introduced[..] else { panic!("{:?}", nodes.introduced) };
    for name in ["a", "c"] {
        let cluster = nodes.nodes[name].cluster().expect("it has one").to_string();
        assert!(reason.contains(&cluster), "{reason}");
    }
}

#[test]
fn a_rejection_ends_only_the_matching_introduction() {
    let mut nodes = Nodes::started(&[("a", &[]), ("b", &["a"]), ("c", &[]), ("d", &["c"])]);
    nodes.run(SECONDS(2));
    for (token, name) in [(1, "nobody"), (2, "c"), (3, "none")] {
        nodes.introduce("a", token, name, &format!("{name}."));
    }
    nodes.run(SECONDS(1));
    assert!(matches!(&nodes.introduced[..], [(Token(2), Err(JoinError::Refused(_)))]), "{:?}", nodes.introduced);
}

#[test]
fn introducing_a_node_that_may_not_join_fails_with_the_reason() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    let mut config = Config::default();
    config.cluster.name = "other".parse().expect("a valid name");
    nodes.begin_with("b", &[], config, MemoryStore::default());
    nodes.run(SECONDS(11));
    nodes.introduce("a", 1, "b", "b");
    nodes.run(SECONDS(1));
    let [(_, Err(JoinError::Refused(reason)))] = &nodes.introduced[..] else { panic!("{:?}", nodes.introduced) };
    assert!(reason.contains("other"), "{reason}");
}

#[test]
fn an_introduction_to_an_unreachable_address_times_out() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    nodes.introduce("a", 1, "nobody", "nobody");
    nodes.run(SECONDS(6));
    assert!(matches!(&nodes.introduced[..], [(Token(1), Err(JoinError::NoResponse(_)))]), "{:?}", nodes.introduced);
}

#[test]
fn a_join_with_a_different_cluster_config_is_rejected_and_shows_both() {
    let other = |replication, name: &str| Config {
        cluster: ClusterConfig { replication, name: name.parse().expect("a valid name"), ..ClusterConfig::default() },
        ..Config::default()
    };
    let strategies = Strategies::new([("last/".to_owned(), Strategy::Lww)]).expect("valid");
    let other_strategy =
        Config { cluster: ClusterConfig { strategies, ..ClusterConfig::default() }, ..Config::default() };
    for (config, named) in [
        (other(Replication::new(3, 1, 3).expect("in range"), "quorate"), "read quorum 1, write quorum 3"),
        (other(Replication::default(), "another"), "b was started with cluster another"),
        (other_strategy, "strategy =siblings,last/=lww"),
    ] {
        let mut nodes = Nodes::started(&[("a", &[])]);
        nodes.begin_with("b", &["a"], config, MemoryStore::default());
        nodes.run(SECONDS(2));
        assert_eq!(nodes.clusters(), [["a"]]);
        let reason = nodes.nodes["b"].not_ready().expect("not ready");
        assert!(reason.contains("cluster quorate, replication factor 3, read quorum 2"), "{reason}");
        assert!(reason.contains("strategy =siblings;") && reason.contains("b was started with cluster"), "{reason}");
        assert!(reason.contains(named), "{reason}");
    }
}

#[test]
fn a_duplicate_node_id_is_rejected_with_both_addresses() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    let imposter =
        Start { address: Address::new("elsewhere").expect("valid"), ..start("a", &["a"], Config::default()) };
    let rng = Rng::labelled(99, "imposter");
    let mut node = Node::start(nodes.now, imposter, MemoryStore::default(), rng).expect("memory reads succeed");
    let (mut sent, mut inputs) = (Vec::new(), VecDeque::from([Input::Timer]));
    while let Some(input) = inputs.pop_front() {
        for output in node.step(nodes.now, input) {
            match output {
                Output::Sync { upto } => inputs.push_back(Input::Durable { upto }),
                Output::Contact { envelope, .. } => sent.push(envelope),
                _ => {}
            }
        }
    }
    let envelope = sent.into_iter().next().expect("it contacts its seed");
    nodes.step("a", Input::Message { from: name_of("a"), envelope });
    let (to, from, refusal) = nodes.in_flight.pop_back().expect("a response");
    assert_eq!(to, "elsewhere");
    let _ = node.step(nodes.now, Input::Message { from, envelope: refusal }).count();
    let reason = node.not_ready().expect("not ready");
    assert!(reason.contains("the node at a;") && reason.contains("the one at elsewhere"), "{reason}");
}

#[test]
fn a_store_of_another_node_or_cluster_config_is_rejected() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    nodes.run(SECONDS(1));
    let store = nodes.stop("a");
    let rng = || Rng::labelled(5, "again");
    let other_name = Node::start(nodes.now, start("b", &[], Config::default()), store.clone(), rng());
    assert!(matches!(other_name, Err(StartError::OtherNode { owner }) if owner == name_of("a")));
    let replication = Replication::new(5, 3, 3).expect("in range");
    let config = Config { cluster: ClusterConfig { replication, ..ClusterConfig::default() }, ..Config::default() };
    let other_config = Node::start(nodes.now, start("a", &[], config), store, rng());
    let Err(error @ StartError::OtherConfig { .. }) = other_config else { panic!("{:?}", other_config.err()) };
    let message = error.to_string();
    assert!(message.contains("replication factor 3") && message.contains("replication factor 5"), "{message}");
}

#[test]
fn a_new_members_version_is_tracked_after_many_non_members_connected() {
    let mut nodes = Nodes::started(&[("a", &[])]);
    (0..10_000).for_each(|number| nodes.step("a", announce_version(&name_of(&format!("stranger-{number}")))));
    nodes.begin("b", &["a"]);
    nodes.run(SECONDS(2));
    assert_eq!(nodes.clusters(), [["a", "b"]]);
    assert_eq!(nodes.nodes["a"].unable(ClusterVersion::NEWEST), []);
}

/// No Raft runs here, so no group opens.
#[test]
fn a_new_raft_group_outlasts_two_elections_under_any_node_s_timeout() {
    let lifetimes = |election_timeout| {
        let mut nodes = Nodes::started(&[("a", &[])]);
        let settings = RaftSettings { election_timeout, ..RaftSettings::default() };
        nodes.nodes.get_mut("a").expect("it runs").note_raft_settings(&settings);
        let mut groups = Vec::new();
        for _ in 0..200 {
            nodes.run(SECONDS(1));
            groups.push(nodes.nodes["a"].rings().layout().group().map(|group| group.id));
        }
        groups.chunk_by(PartialEq::eq).map(<[_]>::len).collect::<Vec<_>>()
    };
    let (longest, usual) = (lifetimes(SECONDS(10)), lifetimes(RaftSettings::default().election_timeout));
    assert!(longest.len() > 1 && longest[0] > 40, "{longest:?}");
    assert!(usual[0] < 15 && usual.iter().any(|seconds| *seconds > 40), "{usual:?}");
}
