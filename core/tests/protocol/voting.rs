//! Who may vote on the layout: a store that took another one's place has forgotten what that one promised, and waits until
//! a layout names it.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::Duration;

use crate::nodes::{Nodes, SECONDS, name_of};
use quorate_core::config::Config;
use quorate_core::id::{NodeId, Token};
use quorate_core::layout::{Ballot, Change, Decision, Farewell, Verdict};
use quorate_core::message::{Envelope, LifeVerdict, Message, NodeMessage};
use quorate_core::node::{Input, Wish};
use quorate_core::storage::MemoryStore;

/// Long enough to hear of a store, too short to decide that it may vote.
const HEARD_WITHIN: Duration = Duration::from_millis(60);

/// Five nodes, A to E, of which these have lost their disks and run again, as the others have just heard.
fn five_of_which_forgot(names: &[&str]) -> Nodes {
    let mut nodes = Nodes::new();
    nodes.begin("A", &[]);
    ["B", "C", "D", "E"].iter().for_each(|name| nodes.begin(name, &["A"]));
    nodes.run(SECONDS(5));
    assert_eq!(voters(&nodes, "E"), ["A", "B", "C", "D", "E"]);
    names.iter().for_each(|name| nodes.begin(name, &["E"]));
    nodes.run(HEARD_WITHIN);
    nodes
}

fn wish(nodes: &mut Nodes, at: &str, wish: Wish) {
    nodes.step(at, Input::Wish { token: Token(1), wish });
}

fn remove(name: &str) -> Vec<Change> {
    vec![Change::Remove { node: name_of(name), why: Farewell::Removed }]
}

/// The owners whose store is the one that the layout names, as a node sees it.
fn voters(nodes: &Nodes, at: &str) -> Vec<String> {
    let layout = nodes.nodes[at].rings().layout();
    let may_vote =
        |name: &&String| layout.role(&name_of(name)).is_some_and(|role| role.store == nodes.nodes[*name].actor());
    nodes.nodes.keys().filter(may_vote).cloned().collect()
}

#[test]
fn a_change_lets_those_in_who_wait_to_vote_for_afterwards_there_might_be_too_few_to_do_so() {
    let mut nodes = five_of_which_forgot(&["A", "B"]);
    assert_eq!(voters(&nodes, "D"), ["C", "D", "E"], "they wait");
    wish(&mut nodes, "D", Wish::Changes { base: None, changes: remove("C") });
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "D", "E"]);
}

#[test]
fn an_operator_is_told_that_too_many_changes_wait() {
    let mut nodes = five_of_which_forgot(&["A", "B", "C"]);
    (0..65).for_each(|_| wish(&mut nodes, "D", Wish::Changes { base: None, changes: remove("E") }));
    let [(_, Err(error))] = &nodes.changed[..] else { panic!("{:?}", nodes.changed) };
    assert!(error.to_string().starts_with("64 changes of the layout wait"), "{error}");
}

#[test]
fn with_a_majority_of_memories_lost_nothing_is_decided_until_an_operator_forces_it_and_then_all_vote_again() {
    let mut nodes = five_of_which_forgot(&["A", "B", "C"]);
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["D", "E"], "nobody can tell what the others promised");
    wish(&mut nodes, "D", Wish::Force { changes: remove("C") });
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"], "with its empty store C comes in as a new one");
}

/// As a revert leaves it when most owners were excluded, and came back under other names before it was decided.
#[test]
fn a_store_that_was_excluded_and_came_back_votes_as_the_one_it_was_too() {
    let mut nodes = five_of_which_forgot(&[]);
    let excluded = ["B", "C", "E"];
    let stores = excluded.map(|name| (name, nodes.nodes[name].actor(), nodes.nodes.remove(name).expect("it runs")));
    wish(&mut nodes, "D", Wish::Force { changes: excluded.iter().flat_map(|name| remove(name)).collect() });
    nodes.run(SECONDS(1));
    let mut before = Vec::new();
    for (name, store, node) in stores {
        nodes.begin_with(name, &["D"], Config::default(), node.into_storage());
        before.push(Change::Readmit { node: name_of(name), store });
    }
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"], "they are back");
    wish(&mut nodes, "D", Wish::Changes { base: None, changes: before });
    nodes.run(HEARD_WITHIN);
    assert_eq!(voters(&nodes, "D"), ["A", "D"], "the others have another name by now");
    nodes.run(SECONDS(10));
    assert_eq!(voters(&nodes, "D"), ["A", "B", "C", "D", "E"]);
}

/// Excludes E, and starts it with its store. Returns a function by which C tells that process that it is an old copy.
fn exclude_and_restart(nodes: &mut Nodes) -> impl Fn(&mut Nodes, u64) + use<> {
    let store = nodes.nodes.remove("E").expect("it runs").into_storage();
    wish(nodes, "D", Wish::Force { changes: remove("E") });
    nodes.run(SECONDS(1));
    nodes.begin_with("E", &["D"], Config::default(), store);
    let asked = nodes.flying.iter().rev().find_map(|(_, from, envelope)| match envelope.message {
        Message::Node(NodeMessage::Life { nonce, .. }) if *from == name_of("E") => Some((nonce, envelope.clone())),
        _ => None,
    });
    let (nonce, envelope) = asked.expect("a store asks about its life at its start");
    move |nodes, boot| {
        let (actor, verdict) = (nodes.nodes["E"].actor(), LifeVerdict::Stale { boot });
        let message = Message::Node(NodeMessage::LifeAnswer { actor, nonce, verdict });
        nodes.step("E", Input::Message { from: name_of("C"), envelope: Envelope { message, ..envelope.clone() } });
    }
}

/// The voters among C, D and E, some time after A and B have stopped and E was called an old copy.
fn voters_after_verdict(nodes: &mut Nodes, call_old: impl Fn(&mut Nodes, u64), boot: u64) -> Vec<String> {
    nodes.run(SECONDS(10));
    assert_eq!(voters(nodes, "D"), ["A", "B", "C", "D", "E"], "it is back");
    nodes.nodes.retain(|name, _| name != "A" && name != "B");
    call_old(nodes, boot);
    assert_eq!(voters(nodes, "D"), ["C", "D"], "it has another actor");
    nodes.run(SECONDS(10));
    voters(nodes, "D")
}

/// A member that hears of two actors of one store in the wrong order calls the newer one an old copy.
#[test]
fn a_store_that_came_back_keeps_its_vote_when_it_must_take_yet_another_actor() {
    let mut nodes = five_of_which_forgot(&[]);
    let call_old = exclude_and_restart(&mut nodes);
    assert_eq!(voters_after_verdict(&mut nodes, call_old, 9), ["C", "D", "E"], "its own vote made the majority");
}

#[test]
fn an_old_copy_loses_its_new_vote_only_to_a_clone() {
    for (reason, boot, expected) in [("the wrong order", 10, &["C", "D", "E"][..]), ("a clone", 11, &["C", "D"])] {
        let mut nodes = five_of_which_forgot(&[]);
        let call_old = exclude_and_restart(&mut nodes);
        // Its new actor has boot 10.
        call_old(&mut nodes, 9);
        assert_eq!(voters_after_verdict(&mut nodes, call_old, boot), expected, "{reason}");
    }
}

#[test]
fn what_a_majority_has_accepted_is_found_though_the_one_that_proposed_it_is_gone_before_it_could_tell() {
    let mut nodes = five_of_which_forgot(&[]);
    wish(&mut nodes, "D", Wish::Changes { base: None, changes: remove("C") });
    while let Some((to, from, envelope)) = nodes.flying.pop_front() {
        let is_vote = matches!(
            envelope.message,
            Message::Node(NodeMessage::Decision(Decision { verdict: Verdict::Accepted, .. }))
        );
        if !is_vote {
            nodes.step(&to, Input::Message { from, envelope });
        }
    }
    nodes.nodes.remove("D");
    assert!(nodes.nodes["A"].rings().layout().is_owner(&name_of("C")), "nobody has counted");
    nodes.run(SECONDS(5));
    assert!(!nodes.nodes["A"].rings().layout().is_owner(&name_of("C")));
}

/// It remembers none of its ballots, over a restart or with a lost disk: with one that was used before, two changes could both
/// be decided.
#[test]
fn a_proposer_that_forgets_uses_no_ballot_twice() {
    for keeps_disk in [true, false] {
        let mut nodes = five_of_which_forgot(&["C"]);
        let mut ballots = BTreeSet::new();
        for turn in 1..=4 {
            // No node answers, so that nothing is decided and C has never heard of a greater ballot.
            let outside = vec![Change::Adjust { node: name_of("B"), zone: None, weight: NonZeroU16::new(turn + 1) }];
            nodes.flying.clear();
            wish(&mut nodes, "C", Wish::Changes { base: None, changes: outside });
            let asked = |(_, _, envelope): &(String, NodeId, Envelope)| match &envelope.message {
                Message::Node(NodeMessage::Decision(decision)) => Some(decision.ballot.clone()),
                _ => None,
            };
            let asked: BTreeSet<Ballot> = nodes.flying.iter().filter_map(asked).collect();
            assert_eq!(asked.len(), 1, "one attempt in turn {turn}, keeps its disk: {keeps_disk}");
            assert!(ballots.is_disjoint(&asked), "{asked:?} after {ballots:?}");
            ballots.extend(asked);
            nodes.flying.clear();
            nodes.now = nodes.now + HEARD_WITHIN;
            let store = nodes.nodes.remove("C").expect("it runs").into_storage();
            nodes.begin_with("C", &["D"], Config::default(), if keeps_disk { store } else { MemoryStore::default() });
            nodes.run(HEARD_WITHIN);
        }
    }
}

/// Seed 91004522 of the strong swarm: the store lost its vote at its next start, and too few voters were left.
#[test]
fn a_store_is_no_old_copy_to_a_member_that_heard_of_it_before_the_one_that_it_replaced() {
    for overtaker in ["its question", "the layout"] {
        let mut nodes = five_of_which_forgot(&[]);
        nodes.held = Some(("D".into(), Vec::new()));
        nodes.begin("E", &["A"]);
        nodes.run(HEARD_WITHIN);
        let (_, held) = nodes.held.as_ref().expect("it was set");
        let of_e = |(from, envelope): &(NodeId, Envelope)| match envelope.message {
            Message::Node(NodeMessage::Life { actor, nonce, .. }) if *from == name_of("E") => {
                Some((actor, nonce, envelope.clone()))
            }
            _ => None,
        };
        let (actor, nonce, envelope) = held.iter().find_map(of_e).expect("a store asks about its life");
        let message = Message::Node(NodeMessage::LifeAnswer { actor, nonce, verdict: LifeVerdict::Stale { boot: 1 } });
        nodes.step("E", Input::Message { from: name_of("C"), envelope: Envelope { message, ..envelope } });
        nodes.run(SECONDS(1));
        let (newest, (_, mut held)) = (nodes.nodes["E"].actor(), nodes.held.take().expect("it was set"));
        assert!(newest != actor && voters(&nodes, "A").len() == 5, "the layout names its second actor");
        held.sort_by_key(|(_, envelope)| match &envelope.message {
            Message::Node(NodeMessage::Life { actor, .. }) => !(overtaker == "its question" && *actor == newest),
            Message::Node(NodeMessage::Layout(_)) => overtaker != "the layout",
            _ => true,
        });
        nodes.flying.extend(held.into_iter().map(|(from, envelope)| ("D".into(), from, envelope)));
        nodes.run(SECONDS(1));
        let store = nodes.nodes.remove("E").expect("it runs").into_storage();
        nodes.begin_with("E", &["D"], Config::default(), store);
        nodes.run(SECONDS(5));
        assert_eq!(nodes.nodes["E"].actor(), newest, "{overtaker} came first");
    }
}
