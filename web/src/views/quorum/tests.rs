//! Tests of the drawing: its facts against the simulator's events, and its layout on every canvas.

use std::collections::BTreeSet;

use quorate_core::event::{EventKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{NodeView, OutcomeView, ProcessState};
use quorate_sim::player::Command;
use quorate_sim::script::Instruction::{self, Do};
use quorate_sim::{Action, ClientOperation, RequestOptions, Setting};

use super::scene::Scene;
use super::sets::Progress;
use super::{DRAWING, draw, messages};
use crate::fixture::{self, Run, key, node};
use crate::model::{Model, Selection};
use crate::render::text_box::layout_problems;
use crate::views::common::drawing::Size;
use crate::views::testing::{crash, split, wait};

const SIZES: [Size; 6] = [
    Size::new(360.0, 300.0),
    Size::new(390.0, 460.0),
    Size::new(560.0, 300.0),
    Size::new(800.0, 400.0),
    Size::new(1_366.0, 430.0),
    Size::new(1_920.0, 850.0),
];

/// Replays a run from a time on, and passes the model to `see` after each millisecond.
fn replay(run: &mut Run, since: Time, mut see: impl FnMut(&Model)) {
    for ms in since.as_ms()..run.model.playback.now.as_ms() {
        run.send(Command::Seek(Time::from_ms(ms)));
        see(&run.model);
    }
}

fn assert_facts(run: &Run, expected: &[(&str, &str)]) {
    let facts = (DRAWING.facts)(&run.model).0;
    for (name, value) in expected {
        assert_eq!(facts[*name], *value, "{name} in {facts:?}");
    }
}

fn request(client: &str, at: &str, operation: ClientOperation, quorum: Option<u8>) -> Instruction {
    let options = RequestOptions { quorum, ..RequestOptions::default() };
    Do(Action::Client { client: client.into(), node: node(at), operation, options })
}

fn put(value: &str, informed: bool) -> ClientOperation {
    ClientOperation::Put { key: key("cart"), value: value.into(), informed }
}

fn get() -> ClientOperation {
    ClientOperation::Get { key: key("cart") }
}

/// Writes milk to the replicas A, D and E of five nodes, and goes on with further instructions.
fn after_milk(more: Vec<Instruction>) -> Run {
    let setting = Setting::sandbox().with_optimistic_writes();
    Run::new(setting, [request("alice", "A", put("milk", false), None), wait(50)].into_iter().chain(more).collect())
}

fn assert_legible(model: &Model, case: &str) {
    for size in SIZES {
        let sheet = draw(model, size, model.playback.now);
        assert_eq!(layout_problems(&sheet.list, size.width, size.height, 12.0), [""; 0], "{case}, {size:?}");
    }
}

#[test]
fn a_stale_read_has_sets_that_do_not_overlap() {
    let (write, read) = (request("alice", "A", put("eggs", true), None), request("bob", "D", get(), Some(1)));
    let run = after_milk(vec![Do(split(&["D"])), write, wait(50), read, wait(30)]);
    assert_facts(&run, &[("write_set", "A and E"), ("read_set", "D"), ("overlap", "none"), ("r", "1"), ("stale", "D")]);
    let words = draw(&run.model, SIZES[3], run.model.playback.now).words;
    for line in ["Bob reads via D: got milk: stale", "R + W ≤ N (1 + 2 ≤ 3): these sets do not overlap."] {
        assert!(words.iter().any(|other| other == line), "{line} in {words:?}");
    }
    let mut set = Scene::of(&run.model, run.model.playback.now).sets().find(|set| set.needed == 2).expect("W").clone();
    for line in ["Write set: A and E (W = 2, quorum met).", "Write set: A (W = 2, ended short of its quorum)."] {
        assert_eq!(super::words::set(&set), line);
        set.members.pop();
    }
}

#[test]
fn a_crashed_replica_keeps_its_value_and_a_fallback_node_has_its_hint() {
    let run = after_milk(vec![Do(crash("D")), request("alice", "A", put("eggs", true), Some(3)), wait(400)]);
    let fallback = &run.model.watched_key().expect("it is watched").fallbacks[0];
    assert_eq!(run.model.node(fallback).expect("it exists").hints[&node("D")], 1);
    assert_facts(&run, &[("hints", &format!("{fallback} for D")), ("stale", "D"), ("down", "D"), ("write", "ok")]);
    let words = draw(&run.model, SIZES[3], run.model.playback.now).words;
    for line in [format!("Node {fallback}: hint for D: eggs."), "Node D (down): replica, holds milk (stale).".into()] {
        assert!(words.contains(&line), "{line} in {words:?}");
    }
}

#[test]
fn of_two_concurrent_values_neither_is_stale() {
    let writes = [request("alice", "A", put("eggs", true), None), request("bob", "D", put("rice", true), Some(1))];
    let read = request("bob", "D", get(), None);
    let run = after_milk([read, wait(50), Do(split(&["D"]))].into_iter().chain(writes).chain([wait(50)]).collect());
    let scene = Scene::of(&run.model, run.model.playback.now);
    let labels: Vec<_> = scene.holdings.replicas.iter().map(|replica| replica.freshness.label()).collect();
    assert_eq!((scene.holdings.newest.len(), labels), (2, vec!["lacks a sibling"; 3]));
}

#[test]
fn at_every_moment_the_sets_agree_with_the_events_and_the_labels_are_legible() {
    let value = "a value that is much too long for any card, 日本茶";
    let (write, read) = (request("carol", "B", put(value, false), None), request("bob", "A", get(), None));
    let mut run = after_milk(vec![write, wait(70), Do(split(&["E"])), read, wait(50)]);
    let since = run.model.operations.values().next().expect("the first write").started_at;
    let mut met = BTreeSet::new();
    replay(&mut run, since, |model| {
        assert_legible(model, &format!("at {:?}", model.playback.now));
        let scene = Scene::of(model, model.playback.now);
        for set in scene.sets() {
            let (log, operation) = (model.trace.log(), set.operation);
            let effects = operation.event.and_then(|event| log.number(event)).map(|root| log.future(root));
            let voters = effects.into_iter().flatten().find_map(|number| match &log.get(number)?.kind {
                EventKind::QuorumMet { by, .. } => Some(by.iter().collect::<BTreeSet<_>>()),
                _ => None,
            });
            assert_eq!(voters.is_some(), set.progress == Progress::Met);
            if let Some(voters) = voters {
                assert_eq!(set.members, Vec::from_iter(voters));
                met.insert(operation.id);
            }
            // The responses to the read before a write are not part of its write set.
            for member in set.members.iter().filter(|_| operation.operation == OperationKind::Put) {
                let mut versions = scene.holdings.at(member).flat_map(|holding| holding.versions);
                assert!(versions.any(|version| version.value == operation.value), "{member} lacks the write");
            }
        }
    });
    assert_eq!(met.len(), 3);
}

#[test]
fn a_write_needs_no_read_and_is_declined_only_if_its_coordinator_is_stale() {
    for (coordinator, is_stale) in [("A", false), ("E", true)] {
        let (missed, heal) = (request("alice", "A", put("eggs", false), None), Do(Action::Heal));
        let write = request("bob", coordinator, put("tea", false), None);
        // A node's first write in a slice has no lease of dots yet, so it reads first.
        let first = request("bob", "E", put("jam", false), None);
        let mut run = after_milk(vec![first, wait(500), Do(split(&["E"])), missed, wait(30), heal, write, wait(60)]);
        let since = run.model.operations.values().next_back().expect("Bob's write").started_at;
        let mut was_declined = false;
        replay(&mut run, since, |model| {
            let requests = messages::recent(model, &key("cart"), since, model.playback.now);
            assert!(requests.iter().all(|request| request.purpose != messages::Purpose::Read));
            was_declined |= requests.iter().any(messages::Request::is_declined);
        });
        assert_eq!(was_declined, is_stale);
        assert_facts(&run, &[("write", "ok"), ("newest", "tea"), ("stale", "none")]);
    }
}

/// Builds a real cluster with long names, whose first nodes own the key.
fn real_cluster(nodes: usize, replicas: usize) -> Model {
    let mut model = fixture::model(fixture::cluster(1));
    let template = model.view.nodes[0].clone();
    let names: Vec<NodeId> = (0..nodes).map(|index| node(&format!("node-eu-west-1a-{index:03}"))).collect();
    model.view.nodes = names.iter().map(|name| NodeView { node: name.clone(), ..template.clone() }).collect();
    let mut cart = fixture::cart();
    (cart.primaries, cart.fallbacks) = (names[..replicas].to_vec(), names[replicas..].to_vec());
    cart.replicas.truncate(replicas);
    cart.replicas.iter_mut().zip(&names).for_each(|(replica, name)| replica.node = name.clone());
    (model.topic, model.key, model.is_real) = (Some(cart.key.clone()), Some(cart), true);
    model
}

#[test]
fn every_node_is_selectable_and_every_label_legible_in_clusters_of_any_size() {
    let simulated = [1, 2, 5, 9, 26, 64].map(|nodes| fixture::model(fixture::cluster(nodes)));
    let real = [(1, 1), (3, 3), (12, 3), (20, 16), (64, 5), (1_000, 3)].map(|(nodes, n)| real_cluster(nodes, n));
    for mut model in simulated.into_iter().chain(real) {
        let names: Vec<_> = model.view.nodes.iter().map(|view| view.node.clone()).collect();
        let case = format!("{} nodes, real: {}", names.len(), model.is_real);
        assert_legible(&model, &case);
        for size in SIZES {
            model.selection = Selection::Nothing;
            let sheet = draw(&model, size, Time::ZERO);
            let mut selectable = BTreeSet::new();
            for spot in &sheet.spots {
                assert!(spot.from.x >= 0.0 && spot.to.x <= size.width && spot.to.y <= size.height, "{case}, {size:?}");
                let hit = sheet.spot_at(spot.middle(), 0.0).expect("it holds its own centre");
                if let Selection::Node(name) = &sheet.spots[hit].selects {
                    selectable.insert(name.clone());
                }
            }
            assert_eq!(selectable, names.iter().cloned().collect(), "{case}, {size:?}");
            for name in [&names[0], &names[names.len() - 1]] {
                model.selection = Selection::Node(name.clone());
                assert!(draw(&model, size, Time::ZERO).list.marks.len() > sheet.list.marks.len(), "{name} is marked");
            }
        }
    }
}

#[test]
fn a_real_node_that_is_down_holds_nothing_known() {
    let mut model = real_cluster(3, 3);
    model.view.nodes[0].process = ProcessState::Crashed;
    let scene = Scene::of(&model, Time::ZERO);
    let labels: Vec<_> = scene.holdings.replicas.iter().map(|replica| replica.freshness.label()).collect();
    assert_eq!(labels, ["unknown", "newest", "missing"]);
}

#[test]
fn without_a_key_it_says_what_to_do() {
    let model = fixture::model(fixture::cluster(3));
    assert!(draw(&model, Size::default(), Time::ZERO).words[0].starts_with("Select"));
}

#[test]
fn clients_keep_their_places_and_a_late_failure_is_no_missed_quorum() {
    let sheet = |model: &Model| draw(model, SIZES[4], model.playback.now);
    let clients = |model: &Model| {
        let spots = sheet(model).spots.into_iter().filter(|spot| matches!(spot.selects, Selection::Client(_)));
        Vec::from_iter(spots.map(|spot| (spot.middle().x.round(), spot.selects)))
    };
    let mut model = after_milk(vec![request("carol", "A", put("eggs", false), Some(1)), wait(50)]).model;
    assert_eq!(clients(&model), clients(&after_milk(Vec::new()).model));
    let failure = OutcomeView::Failed { code: "unreachable".into(), message: String::new() };
    model.operations.values_mut().next_back().expect("Carol's write").outcome = Some(failure);
    assert!(sheet(&model).list.words().any(|word| word == "Write unconfirmed"));
}
