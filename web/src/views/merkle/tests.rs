//! Tests of the Merkle drawing, on the simulator's own state.

use std::time::Duration;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::view::{ExchangeStage, MerkleNodeView, MerkleView, TreePair, TreePairView};
use quorate_sim::player::Update;
use quorate_sim::{Action, ClientOperation, CrashEffect, RequestOptions, Setting, World};

use super::*;
use crate::fixture::{self, cluster, key, node};
use crate::model::{Selection, StageView};
use crate::render::text_box::layout_problems;
use crate::views::testing::assert_words;

const SIZES: [Size; 5] = [
    Size::new(360.0, 300.0),
    Size::new(570.0, 300.0),
    Size::new(800.0, 400.0),
    Size::new(1_366.0, 430.0),
    Size::new(1_920.0, 850.0),
];

fn run_until(world: &mut World, condition: impl Fn(&World) -> bool) {
    let deadline = world.now() + Duration::from_secs(90);
    while !condition(world) {
        assert!(world.now() < deadline, "the condition did not become true in time");
        (0..20).for_each(|_| _ = world.step());
    }
}

fn put(world: &mut World, node: &NodeId, key: Key, value: &str) {
    let operation = ClientOperation::Put { key, value: value.into(), informed: false };
    let (client, options) = ("alice".into(), RequestOptions::default());
    world.apply(&Action::Client { client, node: node.clone(), operation, options });
}

/// Returns five nodes with 40 keys in the slice of `cart`, and the replica that is cut off and has missed its last write.
fn cluster_with_stale_cart() -> (World, NodeId) {
    let mut world = World::new(&Setting { strict: true, ..Setting::sandbox() });
    run_until(&mut world, World::is_settled);
    let slice = Position::of(&key("cart")).slice();
    let names = (0..).map(|number| key(&format!("a-key-with-quite-a-long-name-{number}")));
    let replicas = world.key_view(&key("cart")).expect("there is a ring").primaries;
    for name in names.filter(|name| Position::of(name).slice() == slice).take(40).chain([key("cart")]) {
        put(&mut world, &replicas[0], name, "a value that is much too long for any box");
    }
    world.run_until(world.now() + Duration::from_millis(500));
    world.apply(&Action::Partition { groups: vec![vec![replicas[2].clone()]] });
    put(&mut world, &replicas[0], key("cart"), "eggs");
    world.run_until(world.now() + Duration::from_millis(3_000));
    (world, replicas[2].clone())
}

/// Feeds the model as the page does, until it shows the trees that it wants.
fn watch(world: &World, model: &mut Model) {
    model.stage = StageView::Merkle;
    for _ in 0..4 {
        model.view = world.view();
        model.key = model.key_to_watch().and_then(|key| world.key_view(&key));
        model.trees = wanted(model).map(|pair| world.trees_view(&pair));
    }
    assert_eq!(wanted(model).as_ref(), model.trees.as_ref().map(|view| &view.pair), "the choice is stable");
}

fn assert_readable(model: &mut Model) {
    let with_exchange = ["root", "compare", "exchange", "bytes"].map(String::from).into();
    for layers in [Some(with_exchange), None] {
        model.focus.layers = layers;
        for size in SIZES {
            let list = draw(model, size, Time(u64::MAX)).list;
            assert_eq!(layout_problems(&list, size.width, size.height, size.font()), [""; 0], "{size:?}");
        }
    }
}

#[test]
fn the_view_finds_and_names_the_stale_key_whether_or_not_it_is_selected() {
    let (world, stale) = cluster_with_stale_cart();
    for selection in [Selection::Key(key("cart")), Selection::Nothing] {
        let mut model = Model::default();
        model.select(selection);
        watch(&world, &mut model);
        let facts = report::facts(&model).0;
        assert_eq!([&*facts["key"], &facts["stale"], &facts["differing"]], ["cart", stale.as_str(), "1"]);
        let sheet = draw(&model, SIZES[3], Time::ZERO);
        assert_words(&sheet.list, &["cart: eggs", "stale", "newer", "roots differ"]);
        assert!(sheet.words.iter().any(|line| line.starts_with("cart: ") && line.contains("(stale)")));
        for selects in [Selection::Node(stale.clone()), Selection::Key(key("cart"))] {
            assert!(sheet.spots.iter().any(|spot| spot.selects == selects), "{selects:?}");
        }
        assert_readable(&mut model);
    }
}

#[test]
fn a_tree_covers_exactly_the_keys_that_both_nodes_own() {
    let (world, stale) = cluster_with_stale_cart();
    let slice = Position::of(&key("cart")).slice().number();
    let names: Vec<NodeId> = world.view().nodes.into_iter().map(|seen| seen.node).collect();
    for (one, other) in
        names.iter().flat_map(|one| names.iter().filter(move |other| one < *other).map(move |other| (one, other)))
    {
        let view = world.trees_view(&TreePair { slice, nodes: [one.clone(), other.clone()] });
        let descent = Descent::of(&Model::default(), &view);
        let is_shared = |key: &Key| {
            let owners = world.key_view(key).expect("there is a ring").primaries;
            owners.contains(one) && owners.contains(other)
        };
        assert!(descent.keys().iter().all(|entry| is_shared(&entry.key)));
        let root = descent.root().expect("both run");
        assert_eq!(root.differs, is_shared(&key("cart")) && [one, other].contains(&&stale), "{one} and {other}");
        let sum = descent.keys().iter().filter_map(|entry| entry.replicas[0].digest).reduce(u64::wrapping_add);
        assert_eq!(root.hashes[0], sum.map(|sum| format!("{:04x}", sum & 0xffff)), "the root is the sum of its keys");
    }
}

#[test]
fn the_trees_stay_on_display_after_the_repair_with_its_cost() {
    let (mut world, stale) = cluster_with_stale_cart();
    let mut model = Model::default();
    model.select(Selection::Key(key("cart")));
    watch(&world, &mut model);
    let pair = wanted(&model).expect("there are two replicas");
    // Only these two can exchange the key.
    let third = model.watched_key().into_iter().flat_map(|key| &key.primaries).find(|node| !pair.nodes.contains(node));
    world.apply(&Action::Crash { node: third.expect("there are three replicas").clone(), disk: CrashEffect::Kept });
    world.apply(&Action::Heal);
    run_until(&mut world, |world| {
        let replicas = world.key_view(&key("cart")).expect("there is a ring").replicas;
        replicas.iter().any(|replica| replica.node == stale && replica.versions[0].value.as_deref() == Some("eggs"))
    });
    watch(&world, &mut model);
    let view = model.trees.clone().expect("they are watched");
    assert_eq!(view.pair, pair);
    let descent = Descent::of(&model, &view);
    let messages = &descent.exchange().expect("anti-entropy made the repair").messages;
    assert_eq!((messages[0].stage, messages[0].items), (ExchangeStage::Level(0), 1));
    let found = messages.iter().filter(|message| message.is_response);
    assert!(found.clone().count() >= 3 && found.clone().all(|response| response.items == 1), "{messages:?}");
    let cost = descent.cost().expect("the number of keys is unchanged");
    assert!(cost.sent <= view.bytes.expect("the simulator counts them") && cost.saved.is_some());
    assert!(cost.all_keys > 70 * (cost.keys - 1), "it includes the names and the values");
    assert_readable(&mut model);
}

/// Builds a real node's tree with 1,000 keys in each of these leaves.
fn reported_tree(leaves: impl Iterator<Item = (u16, u64)>, depth: u8) -> Option<MerkleView> {
    let mut sums = std::collections::BTreeMap::from([((0, 0), (0, 0))]);
    for (leaf, hash) in leaves {
        for level in 0..=depth {
            let (sum, keys) = sums.entry((level, descent::ancestor(leaf, level))).or_default();
            (*sum, *keys) = (*sum + hash, *keys + 1_000);
        }
    }
    let view = |((level, index), (sum, keys))| MerkleNodeView { level, index, digest: format!("{sum:032x}"), keys };
    Some(MerkleView { slice: 0, whole: true, nodes: sums.into_iter().map(view).collect() })
}

#[test]
fn a_real_cluster_shows_what_its_nodes_report() {
    let full =
        |changed: u16, depth| reported_tree((0..4_096).map(|leaf| (leaf, 7 + u64::from(leaf == changed))), depth);
    let empty = || reported_tree(std::iter::empty(), 3);
    for (trees, state, rows) in [
        ([full(5_000, 3), full(5_000, 3)], "agree on 4096000 keys.", 4),
        ([full(5_000, 3), full(300, 3)], "differ.", 4),
        ([full(5_000, 3), full(300, 2)], "differ.", 3),
        ([empty(), full(300, 3)], "differ.", 4),
        ([empty(), empty()], "agree on 0 keys. No shared keys", 1),
        ([empty(), None], "cannot be compared. No tree from node-eu-west-1a-08 yet.", 0),
    ] {
        let mut model = Model::of_running_cluster();
        model.absorb(Update::Frame(cluster(5).frame(Vec::new())), 0.0);
        let pair = TreePair { slice: 0, nodes: [node("node-eu-west-1a-07"), node("node-eu-west-1a-08")] };
        let view = TreePairView { pair, trees, bytes: None, comparison: None };
        assert_eq!(Descent::of(&model, &view).rows.len(), rows, "{state}");
        model.trees = Some(view);
        let words = draw(&model, SIZES[0], Time::ZERO).words;
        assert!(words[0].contains(state), "{words:?}");
        assert_readable(&mut model);
    }
}

#[test]
fn the_selection_and_the_focus_choose_the_trees() {
    for (nodes, selection, focus, expected) in [
        (5, Selection::Link(node("A"), node("D")), &["B", "C"][..], Some(["A", "D"])),
        (5, Selection::Nothing, &["E", "C"], Some(["E", "C"])),
        (5, Selection::Nothing, &["E"], Some(["A", "E"])),
        (5, Selection::Nothing, &[], Some(["A", "B"])),
        (1, Selection::Nothing, &[], None),
    ] {
        let mut model = fixture::model(cluster(nodes));
        (model.stage, model.selection) = (StageView::Merkle, selection);
        model.focus.nodes = focus.iter().copied().map(node).collect();
        assert_eq!(wanted(&model).map(|pair| pair.nodes), expected.map(|names| names.map(node)), "{focus:?}");
        model.stage = StageView::Ring;
        assert_eq!(wanted(&model), None);
    }
}
