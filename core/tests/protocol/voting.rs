//! Voting on layouts. A store that replaces another lacks its Paxos promises, so it may not vote until a layout names
//! it.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::Duration;

use crate::nodes::{Nodes, SECONDS, name_of};
use quorate_core::config::Config;
use quorate_core::id::{NodeId, Token};
use quorate_core::layout::{Ballot, Change, ExclusionReason, PaxosPayload};
use quorate_core::message::{Envelope, IdentityVerdict, Message, NodeMessage};
use quorate_core::node::{Input, LayoutRequest};
use quorate_core::storage::MemoryStore;

/// Long enough to learn of a new store, but too short to decide a layout that lets it vote.
const DISCOVERY_DELAY: Duration = Duration::from_millis(60);

/// Returns five nodes, A to E. The named ones have restarted with empty disks, and the others have just learned of
/// that.
fn five_nodes_with_wiped(names: &[&str]) -> Nodes {
    let mut nodes = Nodes::started(&[("A", &[])]);
    ["B", "C", "D", "E"].iter().for_each(|name| nodes.begin(name, &["A"]));
    nodes.run(SECONDS(5));
    assert_eq!(voters(&nodes, "E"), ["A", "B", "C", "D", "E"]);
    names.iter().for_each(|name| nodes.begin(name, &["E"]));
    nodes.run(DISCOVERY_DELAY);
    nodes
}

fn request_change(nodes: &mut Nodes, at: &str, request: LayoutRequest) {
    nodes.step(at, Input::ChangeLayout { token: Token(1), request });
}

fn remove(name: &str) -> Vec<Change> {
    vec![Change::Remove { node: name_of(name), why: ExclusionReason::Removed }]
}

/// Returns the owners whose current store is named in the layout on node `at`.
fn voters(nodes: &Nodes, at: &str) -> Vec<String> {
    let layout = nodes.nodes[at].rings().layout();
    let may_vote =
        |name: &&String| layout.role(&name_of(name)).is_some_and(|role| role.store == nodes.nodes[*name].actor());
    nodes.nodes.keys().filter(may_vote).cloned().collect()
}

#[test]
fn a_change_also_admits_pending_voters_because_too_few_might_remain_afterwards() {
    let mut nodes = five_nodes_with_wiped(&["A", "B"]);
    assert_eq!(voters(&nodes, "D"), ["C", "D", "E"], "they wait");
    request_change(&mut nodes, "D", LayoutRequest::Changes { base: None, changes: remove("C").into() });
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "D", "E"]);
}

/// A hears nothing after its accept requests, while the others complete its layout and decide the next.
#[test]
fn a_change_succeeds_although_its_node_learns_of_it_together_with_the_next() {
    let mut nodes = five_nodes_with_wiped(&[]);
    let weigh = |name| LayoutRequest::Changes {
        base: None,
        changes: vec![Change::Adjust { node: name_of(name), zone: None, weight: NonZeroU16::new(2) }].into(),
    };
    let version = |nodes: &Nodes| nodes.nodes["B"].rings().id.version;
    let before = version(&nodes);
    request_change(&mut nodes, "A", weigh("A"));
    let is_accept = |(.., envelope): &(String, NodeId, Envelope)| {
        let Message::Node(NodeMessage::Decision(decision)) = &envelope.message else { return false };
        matches!(decision.verdict, PaxosPayload::Accept { .. })
    };
    while !nodes.in_flight.iter().any(is_accept) {
        let (to, from, envelope) = nodes.in_flight.pop_front().expect("A proposes");
        nodes.step(&to, Input::Message { from, envelope });
    }
    nodes.held = Some(("A".into(), Vec::new()));
    nodes.run(SECONDS(5));
    request_change(&mut nodes, "B", weigh("B"));
    nodes.run(SECONDS(1));
    assert_eq!(version(&nodes), before + 2);
    nodes.held = None;
    nodes.run(SECONDS(3));
    let versions: Vec<_> = nodes.changed.iter().map(|(_, result)| result.clone().map(|id| id.version)).collect();
    assert_eq!(versions, [Ok(before + 2), Ok(before + 1)]);
}

#[test]
fn too_many_pending_changes_are_rejected() {
    let mut nodes = five_nodes_with_wiped(&["A", "B", "C"]);
    (0..65).for_each(|_| {
        request_change(&mut nodes, "D", LayoutRequest::Changes { base: None, changes: remove("E").into() });
    });
    let [(_, Err(error))] = &nodes.changed[..] else { panic!("{:?}", nodes.changed) };
    assert!(error.to_string().starts_with("64 layout changes are already pending"), "{error}");
}

#[test]
fn losing_a_majority_of_stores_blocks_changes_until_a_force_restores_all_votes() {
    let mut nodes = five_nodes_with_wiped(&["A", "B", "C"]);
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["D", "E"], "the promises of the others are lost");
    request_change(&mut nodes, "D", LayoutRequest::Force { changes: remove("C") });
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"], "with its empty store C joins as a new node");
}

/// Recreates the state after a revert when most owners were excluded, and rejoined with new identities before the
/// revert was decided.
#[test]
fn an_excluded_store_that_rejoined_also_votes_as_its_former_identity() {
    let mut nodes = five_nodes_with_wiped(&[]);
    let excluded = ["B", "C", "E"];
    let stores =
        excluded.map(|name| (name, nodes.nodes[name].actor(), nodes.nodes.remove(name).expect("the node is running")));
    request_change(
        &mut nodes,
        "D",
        LayoutRequest::Force { changes: excluded.iter().flat_map(|name| remove(name)).collect() },
    );
    nodes.run(SECONDS(1));
    let mut before = Vec::new();
    for (name, store, node) in stores {
        nodes.begin_with(name, &["D"], Config::default(), node.into_storage());
        before.push(Change::Readmit { node: name_of(name), store });
    }
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"], "they have rejoined");
    request_change(&mut nodes, "D", LayoutRequest::Changes { base: None, changes: before.into() });
    nodes.run(DISCOVERY_DELAY);
    assert_eq!(voters(&nodes, "D"), ["A", "D"], "the others have new actors by now");
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"]);
}

/// Excludes E and restarts it with its store. Returns a function that makes C report that store as an old backup.
fn exclude_and_restart(nodes: &mut Nodes) -> impl Fn(&mut Nodes, u64) + use<> {
    let store = nodes.stop("E");
    request_change(nodes, "D", LayoutRequest::Force { changes: remove("E") });
    nodes.run(SECONDS(1));
    nodes.begin_with("E", &["D"], Config::default(), store);
    let request = nodes.in_flight.iter().rev().find_map(|(_, from, envelope)| match envelope.message {
        Message::Node(NodeMessage::StoreIdentity { nonce, .. }) if *from == name_of("E") => {
            Some((nonce, envelope.clone()))
        }
        _ => None,
    });
    let (nonce, envelope) = request.expect("a store checks its identity at startup");
    move |nodes, boot| {
        let (actor, verdict) = (nodes.nodes["E"].actor(), IdentityVerdict::Stale { boot });
        let message = Message::Node(NodeMessage::StoreIdentityResponse { actor, nonce, verdict });
        nodes.step("E", Input::Message { from: name_of("C"), envelope: Envelope { message, ..envelope.clone() } });
    }
}

/// Stops A and B, reports E as an old backup, and returns the voters among C, D and E some time later.
fn voters_after_verdict(nodes: &mut Nodes, report_stale: impl Fn(&mut Nodes, u64), boot: u64) -> Vec<String> {
    nodes.run(SECONDS(10));
    assert_eq!(voters(nodes, "D"), ["A", "B", "C", "D", "E"], "it has rejoined");
    nodes.nodes.retain(|name, _| name != "A" && name != "B");
    report_stale(nodes, boot);
    assert_eq!(voters(nodes, "D"), ["C", "D"], "it has another actor");
    nodes.run(SECONDS(10));
    voters(nodes, "D")
}

/// A member that learns of a store's two actors in the wrong order reports the newer one as an old backup.
#[test]
fn a_rejoined_store_keeps_its_vote_when_it_must_take_another_actor() {
    let mut nodes = five_nodes_with_wiped(&[]);
    let report_stale = exclude_and_restart(&mut nodes);
    assert_eq!(voters_after_verdict(&mut nodes, report_stale, 9), ["C", "D", "E"], "its own vote made the majority");
}

#[test]
fn an_old_backup_loses_its_new_vote_only_to_a_clone() {
    for (reason, boot, expected) in [("the wrong order", 10, &["C", "D", "E"][..]), ("a clone", 11, &["C", "D"])] {
        let mut nodes = five_nodes_with_wiped(&[]);
        let report_stale = exclude_and_restart(&mut nodes);
        // Its new actor has boot 10.
        report_stale(&mut nodes, 9);
        assert_eq!(voters_after_verdict(&mut nodes, report_stale, boot), expected, "{reason}");
    }
}

#[test]
fn an_accepted_proposal_is_decided_even_if_its_proposer_is_lost() {
    let mut nodes = five_nodes_with_wiped(&[]);
    request_change(&mut nodes, "D", LayoutRequest::Changes { base: None, changes: remove("C").into() });
    while let Some((to, from, envelope)) = nodes.in_flight.pop_front() {
        let is_vote = matches!(&envelope.message, Message::Node(NodeMessage::Decision(decision)) if decision.verdict == PaxosPayload::Accepted
        );
        if !is_vote {
            nodes.step(&to, Input::Message { from, envelope });
        }
    }
    nodes.nodes.remove("D");
    assert!(nodes.nodes["A"].rings().layout().is_owner(&name_of("C")), "no node has counted the votes");
    nodes.run(SECONDS(5));
    assert!(!nodes.nodes["A"].rings().layout().is_owner(&name_of("C")));
}

/// A proposer remembers none of its ballots after a restart or a lost disk. If it reused one, two different changes
/// could both be decided.
#[test]
fn a_restarted_proposer_never_reuses_a_ballot() {
    for keeps_disk in [true, false] {
        let mut nodes = five_nodes_with_wiped(&["C"]);
        let mut ballots = BTreeSet::new();
        for turn in 1..=4 {
            // No node responds, so nothing is decided and C never sees a higher ballot.
            let outside = vec![Change::Adjust { node: name_of("B"), zone: None, weight: NonZeroU16::new(turn + 1) }];
            nodes.in_flight.clear();
            request_change(&mut nodes, "C", LayoutRequest::Changes { base: None, changes: outside.into() });
            let ballot_of = |(_, _, envelope): &(String, NodeId, Envelope)| match &envelope.message {
                Message::Node(NodeMessage::Decision(decision)) => Some(decision.ballot.clone()),
                _ => None,
            };
            let proposed: BTreeSet<Ballot> = nodes.in_flight.iter().filter_map(ballot_of).collect();
            assert_eq!(proposed.len(), 1, "one attempt in turn {turn}, keeps its disk: {keeps_disk}");
            assert!(ballots.is_disjoint(&proposed), "{proposed:?} after {ballots:?}");
            ballots.extend(proposed);
            nodes.in_flight.clear();
            nodes.now = nodes.now + DISCOVERY_DELAY;
            let store = nodes.stop("C");
            nodes.begin_with("C", &["D"], Config::default(), if keeps_disk { store } else { MemoryStore::default() });
            nodes.run(DISCOVERY_DELAY);
        }
    }
}

/// Regression test for seed 91004522 of the strong swarm: the store lost its vote on its next start, which left too few
/// voters.
#[test]
fn a_store_is_not_stale_to_a_member_that_learned_of_it_before_its_predecessor() {
    for overtaker in ["its identity check", "the layout"] {
        let mut nodes = five_nodes_with_wiped(&[]);
        nodes.held = Some(("D".into(), Vec::new()));
        nodes.begin("E", &["A"]);
        nodes.run(DISCOVERY_DELAY);
        let (_, held) = nodes.held.as_ref().expect("it was set");
        let of_e = |(from, envelope): &(NodeId, Envelope)| match envelope.message {
            Message::Node(NodeMessage::StoreIdentity { actor, nonce, .. }) if *from == name_of("E") => {
                Some((actor, nonce, envelope.clone()))
            }
            _ => None,
        };
        let (actor, nonce, envelope) = held.iter().find_map(of_e).expect("a store checks its identity");
        let message = Message::Node(NodeMessage::StoreIdentityResponse {
            actor,
            nonce,
            verdict: IdentityVerdict::Stale { boot: 1 },
        });
        nodes.step("E", Input::Message { from: name_of("C"), envelope: Envelope { message, ..envelope } });
        nodes.run(SECONDS(1));
        let (newest, (_, mut held)) = (nodes.nodes["E"].actor(), nodes.held.take().expect("it was set"));
        assert!(newest != actor && voters(&nodes, "A").len() == 5, "the layout names its second actor");
        held.sort_by_key(|(_, envelope)| match &envelope.message {
            Message::Node(NodeMessage::StoreIdentity { actor, .. }) => {
                !(overtaker == "its identity check" && *actor == newest)
            }
            Message::Node(NodeMessage::Layout(_)) => overtaker != "the layout",
            _ => true,
        });
        nodes.in_flight.extend(held.into_iter().map(|(from, envelope)| ("D".into(), from, envelope)));
        nodes.run(SECONDS(1));
        let store = nodes.stop("E");
        nodes.begin_with("E", &["D"], Config::default(), store);
        nodes.run(SECONDS(5));
        assert_eq!(nodes.nodes["E"].actor(), newest, "{overtaker} came first");
    }
}
