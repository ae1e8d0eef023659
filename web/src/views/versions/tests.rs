//! Tests of the drawing: its comparison against simulated replicas, what it says of each version, and its layout.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::causality::{Dot, VersionVector};
use quorate_core::event::{Event, EventKind, OperationKind};
use quorate_core::id::ActorId;
use quorate_core::view::{KeyView, OperationView, PartKind, ReplicaView, VersionView};
use quorate_sim::player::Update;
use quorate_sim::{Action, ClientOperation, RequestOptions, Setting, World, node_name};

use super::comparison::{Sign, Verdict};
use super::history::Content;
use super::*;
use crate::fixture::{Fixture, cart, cluster, ending, event, key, name, node};
use crate::model::Selection;
use crate::render::text_box::layout_problems;
use crate::views::common::sheet::Spot;
use crate::views::testing::assert_words;

const DESKTOP: Size = Size::new(800.0, 400.0);

/// A write by the index of its node and its counter, with the dots in its context.
type Write<'a> = ((usize, u64), &'a [(usize, u64)]);

fn dot((index, counter): (usize, u64)) -> Dot {
    Dot { actor: ActorId(index as u128 + 1), counter }
}

fn minted(number: u32, (own, context): Write<'_>) -> Event {
    let mut replaces = VersionVector::new();
    context.iter().for_each(|seen| _ = replaces.insert(dot(*seen)));
    let kind = EventKind::Minted { key: key("cart"), dot: dot(own), replaces, request: None };
    event(number, None, u64::from(number), &name(own.0), kind)
}

/// Returns the key with the versions that each of its first replicas holds.
fn held(replicas: &[&[(usize, u64)]], value: &str) -> KeyView {
    let version = |own: &(usize, u64)| VersionView {
        issuer: Some(node(&name(own.0))),
        actor: dot(*own).actor,
        counter: own.1,
        value: Some(value.into()),
        wall_ms: 0,
        deadline_ms: None,
        part: None,
    };
    let replica = |(index, dots): (usize, &&[(usize, u64)])| ReplicaView {
        node: node(&name(index)),
        versions: dots.iter().map(version).collect(),
    };
    let primaries = ["A", "B", "C"].map(node).to_vec();
    KeyView { primaries, replicas: replicas.iter().enumerate().map(replica).collect(), ..cart() }
}

fn absorb(model: &mut Model, fixture: Fixture, events: Vec<Event>, key: Option<KeyView>) {
    let mut frame = fixture.frame(events);
    frame.key = key;
    model.absorb(Update::Frame(frame), 0.0);
    model.selection = Selection::Key(cart().key);
}

fn model_of(nodes: usize, writes: &[Write<'_>], key: KeyView) -> Model {
    let mut model = Model::default();
    let events = (1..).zip(writes).map(|(number, write)| minted(number, *write)).collect();
    absorb(&mut model, cluster(nodes), events, Some(key));
    model
}

fn history(model: &Model) -> History<'_> {
    History::of(model, model.watched_key().expect("the key is watched"))
}

/// Returns the spots of versions and keys.
fn cards(sheet: &Sheet) -> Vec<&Spot> {
    sheet.spots.iter().filter(|spot| matches!(spot.selects, Selection::Key(_))).collect()
}

fn sheet(model: &Model, size: Size) -> Sheet {
    draw(model, size, model.playback.now)
}

/// Returns a random request or partition. A read or write needs one replica, so it succeeds on both sides.
fn random_action(step: usize, mut below: impl FnMut(u8) -> u8) -> Action {
    let key = key("cart");
    let operation = match below(12) {
        0 => return Action::Partition { groups: vec![vec![node_name(below(3))]] },
        1 => return Action::Heal,
        2..6 => ClientOperation::Get { key },
        6 => ClientOperation::Delete { key, informed: true },
        _ => ClientOperation::Put { key, value: format!("value {step}"), informed: below(5) > 0 },
    };
    let options = RequestOptions { quorum: Some(1), ..RequestOptions::default() };
    Action::Client { client: format!("client {}", below(3)), node: node_name(below(3)), operation, options }
}

/// Checks every pair of versions against the replicas. Returns the number of concurrent pairs that plain version
/// vectors would have put in order.
fn check_pairs(history: &History<'_>) -> usize {
    let mut misordered = 0;
    for (left, right) in
        history.versions.iter().flat_map(|left| history.versions.iter().map(move |right| (left, right)))
    {
        let comparison = Comparison { history, left, right };
        let signs: Vec<_> = history.actors.iter().map(|actor| comparison.sign(actor.id)).collect();
        let has = |sign| signs.contains(&sign) || signs.contains(&Sign::Incomparable);
        let by_entries = match (has(Sign::Less), has(Sign::Greater)) {
            (false, false) => Verdict::Same,
            (true, false) => Verdict::Before,
            (false, true) => Verdict::After,
            (true, true) => Verdict::Concurrent,
        };
        assert_eq!(comparison.verdict(), by_entries, "{left:?} {right:?}");
        if left.dot != right.dot && left.holders.iter().any(|node| right.holders.contains(node)) {
            assert_eq!(by_entries, Verdict::Concurrent, "a replica keeps both {left:?} and {right:?}");
        }
        for (actor, sign) in history.actors.iter().zip(signs) {
            let entries = [left, right].map(|version| history.entry_of(version, actor.id));
            if let [Ok(left), Ok(right)] = entries.each_ref().map(|entry| entry.parse::<u64>()) {
                assert_eq!((sign == Sign::Less, sign == Sign::Greater), (left < right, left > right), "{entries:?}");
            }
        }
        let is_below = history.actors.iter().all(|actor| left.vector.get(actor.id) <= right.vector.get(actor.id));
        misordered += usize::from(by_entries == Verdict::Concurrent && is_below);
    }
    misordered
}

#[test]
fn the_comparison_agrees_with_what_simulated_replicas_keep_and_replace() {
    let (mut misordered, mut replaced) = (0, 0);
    for seed in 0..12_u64 {
        let mut world = World::new(&Setting { seed, nodes: 3, optimistic_writes: seed % 2 == 0, ..Setting::sandbox() });
        world.run_until(Time::from_ms(3_000));
        let (mut model, mut state) = (Model::default(), seed);
        let mut below = |limit: u8| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            ((state >> 33) % u64::from(limit)) as u8
        };
        let mut stored = BTreeMap::new();
        for step in 0..30 {
            world.apply(&random_action(step, &mut below));
            world.run_until(world.now() + Duration::from_millis(below(60).into()));
            absorb(&mut model, Fixture { view: world.view() }, world.take_events(), world.key_view(&key("cart")));
            let history = history(&model);
            misordered += check_pairs(&history);
            for version in &history.versions {
                let now = (version.content.clone(), version.holders.clone());
                let Some((content, holders)) = stored.insert(version.dot, now) else { continue };
                assert_eq!(version.content, content, "seed {seed}: a replaced version keeps its value");
                for node in holders.iter().filter(|node| !version.holders.contains(node)) {
                    let mut held = history.versions.iter().filter(|other| other.holders.contains(node));
                    let has_successor = held.any(|other| Verdict::of(version, other) == Verdict::Before);
                    assert!(has_successor, "seed {seed}: {node} dropped {version:?} for no descendant");
                    replaced += 1;
                }
            }
        }
    }
    assert!(misordered > 20 && replaced > 100, "the runs cover too little: {misordered}, {replaced}");
}

#[test]
fn the_newest_pair_is_compared_entry_by_entry() {
    let (a1, a2, a3, a4, c1) = ((0, 1), (0, 2), (0, 3), (0, 4), (2, 1));
    type Case<'a> = (&'a [Write<'a>], &'a [&'a [(usize, u64)]], &'a str);
    let cases: [Case<'_>; 7] = [
        (&[(a1, &[]), (c1, &[a1])], &[&[c1]], "A 1 = 1; B 0 = 0; C 0 < 1. C:1 descends from A:1"),
        (&[(a1, &[]), (a2, &[a1]), (c1, &[a1])], &[&[a2], &[c1]], "A 2 > 1; B 0 = 0; C 0 < 1. Concurrent"),
        (&[(a1, &[]), (a2, &[a1]), (a3, &[a1])], &[&[a2, a3]], "A 2 ≠ 1,3; B 0 = 0; C 0 = 0. Concurrent"),
        (&[(a1, &[]), (a2, &[]), (a3, &[a2]), (a4, &[a2, a3])], &[&[a1, a4]], "A 1 ≠ 0,2-4;"),
        // Other keys of the slice took the counters in between.
        (&[(a1, &[]), (a4, &[a1])], &[&[a4]], "A 1 < 4; B 0 = 0; C 0 = 0. A:4 descends from A:1"),
        (&[], &[&[a1, c1]], "Concurrent"),
        (&[], &[&[a1], &[c1]], "Order not known"),
    ];
    for (writes, replicas, expected) in cases {
        let words = sheet(&model_of(3, writes, held(replicas, "milk")), DESKTOP).words;
        assert!(words[1].contains(expected), "{expected}: {words:?}");
    }
}

#[test]
fn the_user_can_choose_the_pair() {
    let (a1, a2, a3) = ((0, 1), (0, 2), (0, 3));
    let mut model = model_of(3, &[(a1, &[]), (a2, &[a1]), (a3, &[a2])], held(&[&[a3]], "milk"));
    for (of, pair, expected) in [
        ("cart", [a3, a1], "A:3 compared with A:1: A 3 > 1; B 0 = 0; C 0 = 0. A:3 descends from A:1"),
        ("list", [a3, a1], "A:2 compared with A:3"),
        ("cart", [(0, 9), a1], "A:2 compared with A:3"),
    ] {
        model.versions_chosen = Some((key(of), pair.map(dot)));
        let words = sheet(&model, DESKTOP).words;
        assert!(words[1].starts_with(expected), "{words:?}");
    }
}

#[test]
fn arrows_come_only_from_direct_predecessors() {
    let (a1, a2, b1, c1) = ((0, 1), (0, 2), (1, 1), (2, 1));
    let model = model_of(3, &[(a1, &[]), (a2, &[a1]), (c1, &[a1]), (b1, &[a1, a2, c1])], held(&[&[b1]], "milk"));
    let parents: Vec<_> = history(&model).versions.into_iter().map(|version| version.parents).collect();
    assert_eq!(parents, [vec![], vec![0], vec![0], vec![1, 2]]);
}

#[test]
fn only_a_delete_makes_a_replaced_version_a_tombstone() {
    for (operation, value, content) in [
        (OperationKind::Put, Some("milk"), Content::Value("milk".into())),
        // A real cluster does not report the values of its requests.
        (OperationKind::Put, None, Content::Unknown),
        (OperationKind::Get, None, Content::Unknown),
        (OperationKind::Delete, None, Content::Tombstone),
    ] {
        let requested = event(1, None, 1, "A", EventKind::Requested { operation, key: key("cart") });
        let write = Event { cause: Some(requested.id), ..minted(2, ((0, 7), &[])) };
        let mut fixture = cluster(5).put(7, None);
        let request = &mut fixture.view.operations[0];
        (request.operation, request.event, request.value) = (operation, Some(requested.id), value.map(Into::into));
        let mut model = Model::default();
        absorb(&mut model, fixture, vec![requested, write, minted(3, ((0, 8), &[(0, 7)]))], Some(cart()));
        assert_eq!(history(&model).versions[0].content, content, "{operation:?} of {value:?}");
    }
}

#[test]
fn holders_stale_replicas_and_contexts_are_named() {
    let (a1, c1) = ((0, 1), (2, 1));
    let mut fixture = cluster(3).put(7, None);
    let mut context = VersionVector::new();
    context.insert(dot(a1));
    fixture.view.operations[0].context = Some(context);
    let mut model = Model::default();
    let events = vec![minted(1, (a1, &[])), minted(2, (c1, &[a1]))];
    absorb(&mut model, fixture, events, Some(held(&[&[c1], &[a1], &[c1]], "milk")));
    let sheet = sheet(&model, DESKTOP);
    assert_eq!(sheet.words[0], "cart: one version is live.");
    assert_eq!(
        sheet.words[2..],
        [
            "C:1: “milk”, vector A:1 B:0 C:1, written at 0.002 s, replaced A:1. Held by A and C.",
            "A:1: “milk”, vector A:1 B:0 C:0, written at 0.001 s. Stale on B. Newest in the context of alice.",
            "Context of alice: A:1 B:0 C:0.",
        ]
    );
    assert_words(&sheet.list, &["held by A, C", "stale on B", "context of alice"]);
    model.operations.insert(8, OperationView { id: 8, client: "carol".into(), ..model.operations[&7].clone() });
    assert!(draw(&model, DESKTOP, model.playback.now).list.words().any(|word| word == "alice, carol saw it"));
}

#[test]
fn a_value_with_a_ttl_shows_the_time_left_or_that_it_has_expired() {
    for (wall_ms, label) in [(12_000, "3 s left"), (19_000, "expired 4 s ago")] {
        let mut model = model_of(5, &[], ending(cart(), 5_000, 15_000));
        model.view.wall_ms = wall_ms;
        let sheet = sheet(&model, DESKTOP);
        assert_eq!(cards(&sheet)[0].says, format!("A:8: “milk, eggs”. Held by A and C, {label}."));
        assert!(sheet.list.words().any(|text| text == label), "{label}");
    }
}

#[test]
fn all_siblings_fit_on_a_phone() {
    let (a1, c1) = ((0, 1), (2, 1));
    let model = model_of(3, &[(a1, &[]), (c1, &[])], held(&[&[a1, c1]], "milk"));
    let phone = Size::new(390.0, 460.0);
    assert_eq!(sheet(&model, phone).list.words().filter(|text| *text == "sibling on A").count(), 2);
    for count in [3, 4, 9, 40] {
        let dots: Vec<_> = (0..count).map(|index| (index, 1)).collect();
        assert_eq!(cards(&sheet(&model_of(count, &[], held(&[&dots], "milk")), phone)).len(), count);
    }
}

/// Returns a model in which A holds a set of `count` members.
fn set_of(count: u64, member: &str) -> Model {
    let dots: Vec<_> = (1..=count).map(|counter| (0, counter)).collect();
    let mut key = held(&[&dots], member);
    key.replicas[0].versions.iter_mut().for_each(|version| version.part = Some(PartKind::Member));
    model_of(3, &[], key)
}

#[test]
fn the_members_of_a_set_are_not_called_siblings() {
    let sheet = sheet(&set_of(2, "+milk"), DESKTOP);
    let text = sheet.list.words().chain(sheet.words.iter().map(String::as_str)).collect::<Vec<_>>().join("\n");
    assert!(text.contains("CRDT set") && text.contains("the member “milk”"), "{text}");
    assert!(!["sibling", "concurrent"].iter().any(|word| text.to_lowercase().contains(word)), "{text}");
}

#[test]
fn without_a_key_recently_used_keys_are_offered() {
    let model = crate::fixture::model(cluster(3).put(7, None));
    let offered: Vec<_> = cards(&sheet(&model, DESKTOP)).iter().map(|spot| spot.selects.clone()).collect();
    assert_eq!(offered, [Selection::Key(key("cart"))]);
}

#[test]
fn every_label_is_readable_on_every_canvas() {
    let dots: Vec<_> = (0..64).map(|index| (index, 1_000_000 + index as u64)).collect();
    let chain: Vec<Write<'_>> = (0..64).map(|index| (dots[index], &dots[..index])).collect();
    let siblings: Vec<Write<'_>> = (0..20).map(|index| (dots[index], &dots[..index.min(1)])).collect();
    let long = "Wide 日本語 ".repeat(20);
    let mut named = model_of(64, &siblings, held(&[&dots[1..20]], &long));
    for (index, node) in named.view.nodes.iter_mut().enumerate() {
        node.node = crate::fixture::node(&format!("node-eu-west-1a-{index:03}"));
    }
    let mut offered = crate::fixture::model((0..9).fold(cluster(3), |fixture, id| fixture.put(id, None)));
    offered.operations.values_mut().for_each(|put| put.key = key(&format!("{}{}", put.id, "W".repeat(90))));
    let models = [
        model_of(1, &[], held(&[], "")),
        model_of(1, &chain[..1], held(&[&dots[..1]], "")),
        model_of(3, &chain[..3], held(&[&dots[2..3]], "milk")),
        model_of(64, &chain, held(&[&dots[63..], &dots[..1]], &long)),
        model_of(64, &[], held(&[&dots[..9]], &long)),
        set_of(30, &long),
        named,
        offered,
    ];
    for (index, model) in models.iter().enumerate() {
        for (width, height) in [(360.0, 300.0), (390.0, 700.0), (560.0, 300.0), (800.0, 400.0), (1_920.0, 850.0)] {
            let size = Size::new(width, height);
            let sheet = sheet(model, size);
            assert_eq!(layout_problems(&sheet.list, width, height, size.font()), [""; 0], "model {index} on {size:?}");
            assert_eq!(cards(&sheet).is_empty(), index == 0, "model {index} on {size:?}");
        }
    }
}
