//! Tests of the diagram's draw list: positions and highlighting.

use super::*;
use crate::fixture::{Fixture, cluster, event, key, node};
use crate::model::camera;
use crate::views::spacetime::{under, unfolded};
use crate::views::testing::{assert_words, count, has_word, model_with};
use quorate_core::event::MessageKind::{Gossip, Write};
use quorate_core::event::{Event, EventKind, LossReason, MessageKind};

fn drawn(fixture: Fixture, events: Vec<Event>, selection: Selection) -> DrawList {
    let mut model = model_with(fixture, events);
    model.selection = selection;
    let lanes = lanes_at(&model, 2_420);
    canvas_content(&model, &lanes).list
}

fn sent(message: MessageKind, number: u32, cause: Option<u32>, ms: u64, [from, to]: [&str; 2]) -> Event {
    event(number, cause, ms, from, EventKind::Sent { to: node(to), message, key: None })
}

fn delivered(message: MessageKind, number: u32, cause: u32, ms: u64, [from, to]: [&str; 2]) -> Event {
    event(number, Some(cause), ms, to, EventKind::Delivered { from: node(from), message })
}

fn lanes_at(model: &Model, ms: u64) -> Lanes {
    let now = Time::from_ms(ms);
    Lanes::new(816.0, 296.0, false, lane_count(model), now, Scale::of(model, now))
}

#[test]
fn every_node_and_client_has_a_lane_with_its_name() {
    let list = drawn(cluster(5), vec![], Selection::Nothing);
    assert_words(&list, &["alice", "A", "B", "C", "D", "E", "bob", "carol", "2.420 s"]);
}

#[test]
fn evicted_messages_are_labelled() {
    let says_so = |messages: u32| {
        let sent = |number| sent(Gossip, number, None, 2_410 + u64::from(number / 5_000), ["A", "B"]);
        let drawn = drawn(cluster(2), (1..=messages).map(sent).collect(), Selection::Nothing);
        drawn.words().any(|word| word == "Older messages are not kept.")
    };
    assert!(!says_so(25_000));
    assert!(says_so(50_000));
}

#[test]
fn a_message_is_a_line_whose_slope_is_its_latency() {
    let lost = || cluster(2).message("A", "B", Write, 2_400, 2_410);
    let end = |list: &DrawList| {
        let glyph = list.marks.iter().find_map(|mark| match mark.shape {
            Shape::Glyph(_, at, _) | Shape::Cross(at, _) => Some(at),
            _ => None,
        });
        glyph.expect("a message has a head")
    };
    let arrived = end(&drawn(lost(), vec![], Selection::Nothing));
    let was_lost = end(&drawn(lost().lost(2_405, LossReason::Cut), vec![], Selection::Nothing));
    assert!(was_lost.x < arrived.x && was_lost.y < arrived.y, "lost in flight: {was_lost:?}, {arrived:?}");
}

#[test]
fn a_skewed_clock_has_its_own_axis_from_when_it_was_set() {
    let set = |id, ms, offset_ms| event(id, None, ms, "A", EventKind::ClockSet { offset_ms });
    let list = |events| drawn(cluster(2), events, Selection::Nothing);
    assert!(!list(vec![]).words().any(|word| word.starts_with("2.7")), "no clock is skewed");
    assert_words(&list(vec![set(1, 2_300, 300)]), &["2.700 s"]);
    assert!(!has_word(&list(vec![set(1, 2_300, 300), set(2, 2_350, 0)]), "2.700 s"), "the clock was corrected");
}

#[test]
fn a_crash_is_a_cross_and_the_lane_has_a_gap_until_the_restart() {
    let crashed = event(1, None, 2_390, "A", EventKind::Crashed);
    let back = event(2, None, 2_405, "A", EventKind::Started { boot: 2 });
    let lanes_of =
        |events| count(&drawn(cluster(1), events, Selection::Nothing), |shape| matches!(shape, Shape::Line(..)));
    let whole = lanes_of(vec![]);
    assert_eq!(lanes_of(vec![crashed.clone(), back]), whole + 1, "two pieces instead of one");
    assert_eq!(lanes_of(vec![crashed.clone()]), whole - 1, "and nothing ahead of a process that is down");
    let list = drawn(cluster(1), vec![crashed], Selection::Nothing);
    assert_eq!(count(&list, |shape| matches!(shape, Shape::Cross(..))), 1);
}

#[test]
fn an_operation_is_a_bar_with_its_outcome_and_its_quorum() {
    let list = drawn(cluster(5).put(7, Some(OutcomeView::Written)), vec![], Selection::Operation(7));
    assert_words(&list, &["put cart", "ok", "W met"]);
}

#[test]
fn messages_unrelated_to_the_selected_key_are_dimmed() {
    let fixture = || cluster(2).message("A", "B", Write, 2_400, 2_410);
    let opacity = |selection| {
        let list = drawn(fixture(), vec![], selection);
        let head = list.marks.iter().find(|mark| matches!(mark.shape, Shape::Glyph(..)));
        head.expect("a message has a head").style.opacity
    };
    assert!((opacity(Selection::Nothing) - 1.0).abs() < 1e-9);
    assert!((opacity(Selection::Key(key("wishlist"))) - DIMMED).abs() < 1e-9);
}

#[test]
fn the_causal_cone_of_the_focus_is_highlighted_and_the_rest_is_dimmed() {
    let events = vec![
        sent(Write, 1, None, 2_390, ["A", "B"]),
        sent(Write, 2, None, 2_391, ["D", "E"]),
        delivered(Write, 3, 1, 2_395, ["A", "B"]),
        sent(Write, 4, Some(3), 2_396, ["B", "C"]),
        delivered(Write, 5, 2, 2_397, ["D", "E"]),
        delivered(Write, 6, 4, 2_400, ["B", "C"]),
    ];
    let middle = events.get(2).map(|event| event.id).expect("six events");
    let mut model = model_with(cluster(5), events);
    let focus = camera::Change::Focus(Some(Selection::Event(middle)));
    model.camera.apply(focus, Time::from_ms(2_420), model.playback.speed);
    let list = canvas_content(&model, &lanes_at(&model, 2_420)).list;
    let heads = list.marks.iter().filter(|mark| matches!(mark.shape, Shape::Glyph(..)));
    let (ink, dimmed): (Vec<_>, Vec<_>) = heads.partition(|head| (head.style.opacity - 1.0).abs() < 1e-9);
    assert_eq!((ink.len(), dimmed.len()), (2, 1));
}

#[test]
fn the_order_axis_folds_gossip_into_numbered_dots_unless_filtered() {
    let sent = |number, at| sent(Gossip, number, None, at, ["A", "B"]);
    let delivered = |number, at| delivered(Gossip, number, number - 1, at, ["A", "B"]);
    let crashed = event(1, None, 2_300, "A", EventKind::Crashed);
    let events =
        vec![crashed, sent(2, 2_310), delivered(3, 2_312), sent(4, 2_320), delivered(5, 2_322), sent(6, 2_330)];
    let mut model = model_with(cluster(2), events);
    let mut drawn = |filter: &str| {
        for change in [camera::Change::Axis(camera::Axis::Order), camera::Change::Filter(filter.into())] {
            model.camera.apply(change, Time::from_ms(2_420), model.playback.speed);
        }
        let lanes = lanes_at(&model, 2_420);
        let list = canvas_content(&model, &lanes).list;
        let pressed = unfolded(&lanes, lanes.place(Time::from_ms(2_320), 0.0));
        let numbers: Vec<_> = list.words().filter_map(|word| word.parse().ok()).collect();
        (numbers, count(&list, |shape| matches!(shape, Shape::Glyph(..))), pressed)
    };
    let stretch = camera::Change::Stretch(Time::from_ms(2_310), Time::from_ms(2_330));
    assert_eq!(drawn(""), (vec![3, 2], 0, Some(stretch)));
    assert_eq!(drawn("kind:gossip"), (vec![], 2, None));
}

#[test]
fn a_partition_hatches_the_lanes_of_the_smaller_side() {
    let list = drawn(cluster(5).split(&[&["A", "B"], &["C", "D", "E"]]), vec![], Selection::Nothing);
    assert_eq!(count(&list, |shape| matches!(shape, Shape::Hatched(..))), 2);
}

#[test]
fn links_that_are_cut_in_turn_add_up_to_a_partition() {
    let mut fixture = cluster(3).cut(&["A>B", "B>A", "A>C", "C>A"]);
    fixture.view.links[2..].iter_mut().for_each(|link| link.since = Time::from_ms(2_400));
    assert_words(&drawn(fixture, vec![], Selection::Nothing), &["A ↔ B cut", "split A | B C"]);
}

#[test]
fn a_bar_is_hit_where_it_is_drawn() {
    let model = model_with(cluster(5).put(7, None), vec![]);
    let lanes = lanes_at(&model, 2_420);
    let found = |lane| under(&model, &lanes, lanes.place(Time::from_ms(2_410), lane));
    assert_eq!((found(0.0), found(4.0)), (Some(Selection::Operation(7)), None));
}

#[test]
fn fifty_thousand_events_give_a_bounded_draw_list_and_a_total() {
    let sent = |number: u32| sent(Write, number, None, 1_000 + u64::from(number) / 30, ["A", "B"]);
    let delivered = |number: u32| delivered(Write, number + 1, number, 1_003 + u64::from(number) / 30, ["A", "B"]);
    let events = (1..50_000).step_by(2).flat_map(|number| [sent(number), delivered(number)]);
    let mut model = model_with(cluster(5), events.collect());
    assert_eq!(model.trace.log().len(), 50_000);
    let now = Time::from_ms(3_100);
    model.camera.apply(camera::Change::Zoom(0.01, 0.5), now, model.playback.speed);
    let all = canvas_content(&model, &lanes_at(&model, 3_100)).list;
    assert!(all.marks.len() < 3_000, "{} marks", all.marks.len());
    assert!(all.words().any(|words| words.starts_with("25000 messages")), "{:?}", all.words().collect::<Vec<_>>());
    model.camera.apply(camera::Change::Zoom(10_000.0, 0.5), now, model.playback.speed);
    let near = canvas_content(&model, &lanes_at(&model, 2_000)).list;
    assert!(near.marks.len() < 3_000, "{} marks", near.marks.len());
}

#[test]
fn in_a_large_cluster_notable_nodes_have_lanes_and_the_others_share_one() {
    let at_a = |ms| event(1, None, ms, "Z", EventKind::Crashed);
    for nodes in [40, 1_000] {
        let fixture = cluster(nodes).down("Z", quorate_core::view::ProcessState::Crashed);
        let fixture = fixture.message("Z", "M1", Write, 2_400, 2_410).message("M1", "L1", Gossip, 2_400, 2_410);
        let list = drawn(fixture, vec![at_a(2_390)], Selection::Node(node("K")));
        assert_words(&list, &["A", "K", "Z", "alice", "carol", &format!("{} more", nodes - 9)]);
        let messages = count(&list, |shape| matches!(shape, Shape::Glyph(..)));
        assert_eq!(messages, 1, "messages within the shared lane are left out");
        assert!(list.marks.len() < 300, "{} marks", list.marks.len());
    }
}
