//! Tests of the ring's drawing, on hand-built clusters and against the simulator.

use std::f64::consts::TAU;
use std::rc::Rc;

use quorate_core::event::{LossReason, MessageKind};
use quorate_core::hash::Position;
use quorate_core::id::Zone;
use quorate_core::membership::State;
use quorate_core::time::Time;
use quorate_core::view::{KeyView, ProcessState, TokenView};
use quorate_sim::player::{Command, Speed};
use quorate_sim::script::Instruction;
use quorate_sim::{Action, Setting};

use super::draw::draw;
use super::layout::Layout;
use super::ownership::{Shares, owner_at};
use super::walk::Walk;
use super::{DRAWING, large_cluster};
use crate::fixture::{Fixture, Run, cart, cluster, ending, key, model, name, node};
use crate::model::{Model, Selection};
use crate::playground::demo::control::Positions;
use crate::playground::demo::file::Demo;
use crate::playground::demo::rehearsal::Rehearsal;
use crate::render::draw_list::{DrawList, Glyph, Mark, Point, Shape, Token};
use crate::render::text_box::layout_problems;
use crate::views::common::drawing::Size;
use crate::views::common::sheet::Spot;
use crate::views::testing::{assert_words, count, has_word};

const DESK: Size = Size::new(816.0, 446.0);
const SIZES: [Size; 6] = [
    Size::new(360.0, 300.0),
    Size::new(390.0, 560.0),
    Size::new(460.0, 420.0),
    DESK,
    Size::new(1_080.0, 480.0),
    Size::new(1_920.0, 850.0),
];

fn drawn(model: &Model) -> DrawList {
    draw(model, DESK, model.playback.now).list
}

fn hit(model: &Model, ms: u64, at: Point, target: f64) -> Option<Selection> {
    let sheet = draw(model, DESK, Time::from_ms(ms));
    sheet.spot_at(at, target).map(|index| sheet.spots[index].selects.clone())
}

fn crosses(list: &DrawList) -> usize {
    count(list, |shape| matches!(shape, Shape::Cross(..)))
}

fn glyphs(list: &DrawList) -> Vec<(Glyph, Point)> {
    let glyph = |shape: &Shape| if let Shape::Glyph(glyph, at, _) = shape { Some((*glyph, *at)) } else { None };
    list.marks.iter().filter_map(|mark| glyph(&mark.shape)).collect()
}

fn showing(mut model: Model, layers: &[&str]) -> Model {
    model.focus.layers = Some(layers.iter().map(ToString::to_string).collect());
    model
}

fn watching(mut model: Model, key: KeyView) -> Model {
    (model.selection, model.key) = (Selection::Key(key.key.clone()), Some(key));
    model
}

fn with_write() -> Fixture {
    cluster(5).message("A", "C", MessageKind::Write, 2_400, 2_408)
}

#[test]
fn no_label_overlaps_or_is_cut_off_at_any_size() {
    for nodes in [1, 2, 3, 5, 8, 12, 20, 21, 64, 1_000] {
        for (size, has_long_names) in SIZES.into_iter().flat_map(|size| [(size, false), (size, true)]) {
            let mut fixture = cluster(nodes).down(&name(nodes / 2), ProcessState::Crashed).put(1, None);
            if has_long_names {
                for (index, seen) in fixture.view.nodes.iter_mut().enumerate() {
                    (seen.node, seen.members) = (node(&format!("node-eu-west-1a-{index:03}")), Vec::new());
                    fixture.view.ring.owners[index] = seen.node.clone();
                }
            }
            let mut model = model(fixture);
            model.distribution.keys = (0..90).map(|index| index * 47_000_000).collect();
            model.distribution.previous = Some((cluster(nodes + 1).view.ring, Time::ZERO));
            let primaries = model.view.ring.owners.iter().cycle().skip(1).take(nodes.min(3)).cloned().collect();
            let long_key = KeyView { key: key(&"shopping/cart/".repeat(9)), hash: 1, primaries, ..cart() };
            let all: Vec<_> = DRAWING.layers.iter().map(|layer| layer.name).filter(|name| *name != "modulo").collect();
            let compared = showing(model.clone(), if size.width > 800.0 { &all } else { &["ranges", "comparison"] });
            for model in [watching(model.clone(), ending(long_key, 0, 9_000)), compared, model] {
                let list = draw(&model, size, model.playback.now).list;
                let problems = layout_problems(&list, size.width, size.height, 9.0);
                assert_eq!(problems, [""; 0], "{nodes} nodes on {size:?}, {:?}", model.selection);
            }
        }
    }
}

#[test]
fn the_ring_fills_the_canvas_with_the_first_node_at_the_top() {
    for size in SIZES {
        let layout = Layout::of(&model(cluster(5)), size);
        assert!(2.0 * layout.outer > 0.7 * size.width.min(size.height), "{size:?}: {}", layout.outer);
        let [a, b, c, d, e] = layout.nodes[..] else { panic!("five nodes") };
        assert!((a.x - layout.center.x).abs() < 1e-6 && a.y < b.y && b.y < c.y && b.x > c.x && d.x > e.x);
    }
}

#[test]
fn the_band_covers_the_ring_in_colours_with_a_bounded_number_of_arcs() {
    for (nodes, tokens) in [(1, 1), (3, 4), (3, 256), (5, 1_024), (200, 256)] {
        let mut model = model(cluster(usize::from(nodes)));
        let position = |index: u32| Position::of_bytes(&index.to_be_bytes()).short();
        let token = |index| TokenView { hash: position(index), owner: (index % u32::from(nodes)) as u16 };
        model.view.ring.tokens = (0..u32::from(nodes) * tokens).map(token).collect();
        model.view.ring.tokens.sort_by_key(|token| token.hash);
        let shares: f64 = Shares::of(&model.view.ring).0.iter().map(|(_, share)| share).sum();
        assert!((shares - 1.0).abs() < 1e-6, "{nodes} x {tokens}: {shares}");
        let list = drawn(&model);
        let arc = |shape: &Shape| if let Shape::Arc { start, end, .. } = shape { Some(end - start) } else { None };
        let arcs: Vec<_> = list.marks.iter().filter_map(|mark| Some((arc(&mark.shape)?, mark.style.stroke?))).collect();
        let covered: f64 = arcs.iter().map(|(length, _)| length).sum();
        assert!((covered - TAU).abs() < 0.2 && arcs.len() < 700, "{nodes} x {tokens}: {covered} in {}", arcs.len());
        let colours: std::collections::HashSet<_> = arcs.iter().map(|(_, token)| token).collect();
        assert!(colours.len() >= usize::from(nodes.min(3_u8)), "{nodes} x {tokens}: {colours:?}");
    }
}

#[test]
fn owners_and_walks_agree_with_the_simulator() {
    for placement in ["tokens:1", "tokens:8", "partitions:16"] {
        let setting = Setting { nodes: 4, placement: placement.parse().expect("a placement"), ..Setting::sandbox() };
        let mut run = Run::new(setting, vec![Instruction::Do(Action::Add), Instruction::Settle]);
        for number in 0..40 {
            run.send(Command::Watch(Some(key(&format!("key-{number}")))));
            let (ring, key) = (&run.model.view.ring, run.model.key.as_ref().expect("the watched key"));
            assert_eq!(owner_at(ring, key.hash), key.primaries.first(), "{placement}: {}", key.key);
            assert!(Walk::of(ring, key).is_some() || placement.starts_with("partitions"), "{placement}: {}", key.key);
        }
    }
}

#[test]
fn the_keys_that_moved_are_those_that_the_new_node_stores() {
    let demo = Rc::new(Demo::read(include_str!("../../../demos/consistent-hashing.json")).expect("a valid demo"));
    let mut rehearsal = Rehearsal::new(&demo);
    rehearsal.jump(7, &Positions::new()).expect("the step of the join");
    let (model, facts) = (&rehearsal.model, (DRAWING.facts)(&rehearsal.model).0);
    let stored = model.node(&node("D")).expect("D has joined").keys;
    assert_eq!((&facts["moved"], &*facts["moved_to"]), (&stored.to_string(), "D"));
    let by_modulo = model.distribution.keys.iter().filter(|hash| *hash % 3 != *hash % 4).count();
    assert_eq!(facts["modulo_moved"], by_modulo.to_string());
    let is_outlined = |mark: &&Mark| mark.style.stroke == Some(Token::Ink) && mark.style.fill == Some(Token::Member(3));
    assert_eq!(drawn(model).marks.iter().filter(is_outlined).count().to_string(), facts["moved"]);
}

#[test]
fn a_walk_is_drawn_only_if_the_replicas_are_the_next_nodes_clockwise() {
    let ring = cluster(5).view.ring;
    let walk = |names: [&str; 3]| {
        Walk::of(&ring, &KeyView { primaries: names.map(node).to_vec(), ..cart() }).map(|walk| walk.skipped())
    };
    assert_eq!((walk(["C", "D", "E"]), walk(["A", "C", "D"])), (Some(0), None));
}

#[test]
fn the_pin_has_the_name_and_the_remaining_ttl_of_its_key_at_every_position() {
    for step in 0..32_u32 {
        let model = watching(model(cluster(5)), ending(KeyView { hash: step << 27, ..cart() }, 0, 8_000));
        assert_words(&drawn(&model), &["cart", "8 s left"]);
    }
}

#[test]
fn nodes_show_their_status_and_their_share() {
    let fixture = cluster(5).down("D", ProcessState::Crashed).believed(&["A", "C", "E"], "B", State::Suspect);
    let list = drawn(&model(fixture));
    assert_words(&list, &["Crashed", "Suspected", "alice"]);
    assert!(list.marks.iter().any(|mark| mark.style.fill == Some(Token::Warning)), "the sign of a suspect");
    for size in SIZES {
        let mut shown = model(cluster(5));
        shown.focus.layers = Some(["nodes", "shares"].map(String::from).into());
        let list = draw(&shown, size, Time::ZERO).list;
        assert!(list.words().filter(|word| word.ends_with("20 %")).count() >= 5, "{size:?}");
    }
}

#[test]
fn a_message_follows_simulated_time_and_is_hit_where_it_is_drawn() {
    let model = model(with_write());
    let layout = Layout::of(&model, DESK);
    let at = |ms| draw(&model, DESK, Time::from_ms(ms)).list;
    assert!(glyphs(&at(2_399)).is_empty() && glyphs(&at(2_408)).is_empty(), "not sent yet, and arrived");
    let [(Glyph::Square, early)] = glyphs(&at(2_401))[..] else { panic!("it is in flight") };
    let [(Glyph::Square, late)] = glyphs(&at(2_405))[..] else { panic!("it is in flight") };
    assert!(late.distance(layout.nodes[2]) < early.distance(layout.nodes[2]) && has_word(&at(2_405), "write"));
    let message = model.trace.arrows().next().map(|arrow| Selection::Message(arrow.id));
    let hits = |target| hit(&model, 2_405, Point::new(late.x + 18.0, late.y), target) == message;
    assert!(hits(Spot::FINGER) && !hits(Spot::MOUSE));
}

#[test]
fn layers_choose_the_kinds_of_messages() {
    for (layer, glyph) in [("requests", Glyph::Square), ("background", Glyph::Dot)] {
        let model =
            showing(model(with_write().message("B", "C", MessageKind::Gossip, 2_400, 2_408)), &["nodes", layer]);
        assert_eq!(Vec::from_iter(glyphs(&drawn(&model)).into_iter().map(|(glyph, _)| glyph)), [glyph]);
    }
}

#[test]
fn a_lost_message_leaves_a_cross_that_stays_and_fades() {
    let mut model = model(with_write().lost(2_404, LossReason::Loss));
    model.playback.speed = Speed::Hundredth;
    for (ms, expected) in [(2_403, (1, 0)), (2_404, (0, 1)), (2_411, (0, 1)), (2_413, (0, 0))] {
        let list = draw(&model, DESK, Time::from_ms(ms)).list;
        assert_eq!((glyphs(&list).len(), crosses(&list)), expected, "at {ms}");
    }
}

#[test]
fn fast_traffic_is_aggregated_unless_paused() {
    for (speed, is_running, flow) in
        [(Speed::Hundredth, true, false), (Speed::Tenth, true, true), (Speed::Hundred, false, false)]
    {
        let mut model = model(with_write());
        (model.playback.speed, model.playback.behind) = (speed, is_running);
        let content = draw(&model, DESK, Time::from_ms(2_404));
        assert_eq!((content.flow, glyphs(&content.list).is_empty()), (flow, flow), "{speed:?}");
    }
}

#[test]
fn a_flood_of_gossip_is_specks_with_data_on_top() {
    let gossip = |fixture: Fixture, _| fixture.message("B", "C", MessageKind::Gossip, 2_400, 2_408);
    let list = drawn(&model((0..300).fold(with_write(), gossip)));
    assert_eq!((glyphs(&list).len(), count(&list, |shape| matches!(shape, Shape::Rect(..)))), (1, 300));
}

#[test]
fn a_cut_link_is_named_and_a_partition_replaces_the_links_between_its_groups() {
    let list = drawn(&model(cluster(5).cut(&["A>D"])));
    assert!(crosses(&list) == 1 && has_word(&list, "A → D cut"));
    let sheet = draw(&model(cluster(5).split(&[&["A", "B"], &["C", "D", "E"]])), DESK, Time::ZERO);
    let links = sheet.spots.iter().filter_map(|spot| spot.says.strip_prefix("Link "));
    assert!(links.eq(["A–B", "C–D", "C–E", "D–E"]) && has_word(&sheet.list, "partition"));
}

#[test]
fn a_link_is_hit_where_it_is_drawn() {
    let model = model(cluster(5));
    let layout = Layout::of(&model, DESK);
    let on_link = layout.nodes[0].towards(layout.nodes[3], 0.5).towards(layout.center, 0.33);
    assert_eq!(hit(&model, 0, on_link, Spot::MOUSE), Some(Selection::Link(node("A"), node("D"))));
    assert_eq!(hit(&model, 0, Point::new(1.0, 1.0), Spot::MOUSE), None);
}

#[test]
fn a_large_cluster_names_the_replicas_and_the_nodes_that_are_down() {
    for count in [21, 64, 1_000] {
        let model = watching(model(cluster(count).down("K", ProcessState::Crashed)), cart());
        for size in SIZES {
            let discs = large_cluster::named(&model, &Layout::of(&model, size), &Shares::of(&model.view.ring));
            let mut names: Vec<_> = discs.iter().map(|(index, _)| model.view.nodes[*index].node.as_str()).collect();
            names.sort_unstable();
            assert_eq!(names, ["A", "C", "D", "K"], "{count} nodes on {size:?}");
        }
    }
}

#[test]
fn a_thousand_nodes_are_a_few_hundred_bars_and_a_crashed_one_is_visible() {
    let list = drawn(&model(cluster(1_000).down("K", ProcessState::Crashed)));
    let lines = list.marks.iter().filter(|mark| matches!(mark.shape, Shape::Line(..)));
    let bars = |token| lines.clone().filter(|mark| mark.style.stroke == Some(token)).count();
    assert!(bars(Token::Lost) == 1 && (200..600).contains(&bars(Token::Node2)), "{}", bars(Token::Node2));
    assert!(has_word(&list, "1000 nodes") && has_word(&list, "1 down"));
}

#[test]
fn a_zone_is_one_arc_with_its_name_and_its_bars_can_be_hit() {
    let mut fixture = cluster(30);
    for (index, node) in fixture.view.nodes.iter_mut().enumerate() {
        node.zone = Zone::new(["east", "north", "west"][index % 3]).expect("a zone");
    }
    let model = model(fixture);
    assert!(["east · 10", "north · 10", "west · 10"].iter().all(|zone| has_word(&drawn(&model), zone)));
    let layout = Layout::of(&model, DESK);
    assert!(layout.nodes[0].distance(layout.nodes[3]) < layout.nodes[0].distance(layout.nodes[2]));
    let bar = layout.center.step_towards(layout.nodes[7], layout.circle + 9.0);
    assert_eq!(hit(&model, 0, bar, Spot::MOUSE), Some(Selection::Node(node("H"))));
    assert_eq!(hit(&model, 0, layout.center, Spot::MOUSE), None);
}
