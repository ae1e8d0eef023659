//! What all drawings have in common, on a simulated cluster: everything can be touched, and every fault is visible.

use quorate_sim::player::Command;
use quorate_sim::script::Instruction;
use quorate_sim::{Action, ClientOperation, Setting};

use super::common::drawing::Size;
use super::common::sheet::{Sheet, Spot};
use super::{catalog, merkle};
use crate::fixture::{Run, key, node};
use crate::model::StageView::{Causality, Gossip, Linearization, Merkle, Quorum, Raft, Ring, Versions};
use crate::model::{Model, Selection, faults};
use crate::render::draw_list::{Shape, Token};
use crate::render::text_box::layout_problems;
use crate::views::testing::{crash, split, wait};

const SIZES: [Size; 3] = [Size::new(390.0, 460.0), Size::new(1_000.0, 430.0), Size::new(1_920.0, 850.0)];

fn write(client: &str) -> Action {
    let operation = ClientOperation::Put { key: key("cart"), value: "milk".into(), informed: false };
    Model::default().request(client.into(), node("A"), operation, None)
}

/// Writes a key, acts, and waits for some milliseconds.
fn after(nodes: u8, actions: &[Action], ms: u64) -> Run {
    let start = [wait(2_000), Instruction::Do(write("alice")), wait(100)].into_iter();
    let steps = start.chain(actions.iter().cloned().map(Instruction::Do)).chain([wait(ms)]).collect();
    let mut run = Run::new(Setting { nodes, ..Setting::playground() }, steps);
    run.model.stage = Merkle;
    run.send(Command::WatchTrees(merkle::wanted(&run.model)));
    run
}

/// Passes every drawing to `check` on every canvas: with and without a key, and with no optional layer.
fn each_sheet(mut model: Model, check: impl Fn(&Model, &Sheet, &str)) {
    for stage in [Ring, Quorum, Versions, Merkle, Gossip, Raft, Causality, Linearization] {
        for (topic, layers) in [(Some("cart"), None), (None, None), (Some("cart"), Some([].into()))] {
            (model.stage, model.topic, model.focus.layers) = (stage, topic.map(key), layers);
            for size in SIZES {
                let sheet = (catalog::drawing(stage).expect("a drawing").draw)(&model, size, model.playback.now);
                let (nodes, layers) = (model.view.nodes.len(), &model.focus.layers);
                let case = format!("{stage:?} of {nodes} nodes, {topic:?}, {layers:?}, {size:?}");
                assert_eq!(layout_problems(&sheet.list, size.width, size.height, 12.0), [""; 0], "{case}");
                check(&model, &sheet, &case);
            }
        }
    }
}

fn can_touch(sheet: &Sheet, wanted: &Selection) -> bool {
    let hit = |spot: &Spot| sheet.spot_at(spot.middle(), Spot::FINGER);
    let subject = sheet.spots.iter().find(|spot| spot.selects == *wanted);
    subject.and_then(hit).is_some_and(|hit| sheet.spots[hit].selects == *wanted)
}

#[test]
fn every_node_and_client_can_be_touched_and_every_fault_is_visible() {
    for (sizes, actions, description) in [
        (&[1, 5][..], vec![], None),
        (&[1, 5, 9], vec![crash("A")], None),
        (&[3, 5, 9], vec![faults::link(&node("A"), &node("C"), true, 0)], Some("A → C")),
        (&[3, 5, 24], vec![split(&["B"])], Some("Partition")),
        (&[5, 9], vec![split(&["A", "D"])], Some("Partition")),
    ] {
        for nodes in sizes {
            each_sheet(after(*nodes, &actions, 200).model, |model, sheet, case| {
                let clients = model.clients().iter().filter(|_| model.stage != Gossip);
                let nodes = model.view.nodes.iter().map(|view| Selection::Node(view.node.clone()));
                for wanted in nodes.chain(clients.map(|name| Selection::Client((*name).into()))) {
                    assert!(can_touch(sheet, &wanted), "{wanted:?} in {case}");
                }
                let mut marks = sheet.list.marks.iter();
                if let Some(description) = description {
                    let mut links = sheet.spots.iter().filter(|spot| matches!(spot.selects, Selection::Link(..)));
                    assert!(links.any(|spot| spot.says.starts_with(description)), "{description} in {case}");
                    assert!(marks.any(|mark| mark.style.stroke == Some(Token::Lost)), "{description} in {case}");
                } else {
                    let has_sign =
                        marks.any(|mark| matches!(mark.shape, Shape::Disc(..)) && mark.style.fill == Some(Token::Lost));
                    assert_eq!(has_sign, !actions.is_empty(), "a crash in {case}");
                }
            });
        }
    }
}

#[test]
fn every_drawing_has_messages_to_touch_and_only_while_they_are_in_flight() {
    let mut run = after(5, &[write("bob")], 0);
    let mut unseen = vec![Ring, Quorum, Versions, Merkle, Gossip, Raft, Causality, Linearization];
    for _ in 0..2_000 {
        run.send(Command::Step);
        let (model, now) = (&run.model, run.model.playback.now);
        unseen.retain(|stage| {
            let sheet = (catalog::drawing(*stage).expect("a drawing").draw)(model, SIZES[0], now);
            !sheet.spots.iter().any(|spot| {
                let Selection::Message(id) = spot.selects else { return false };
                let arrow = model.trace.arrow(id).expect("a known message");
                assert!(arrow.sent_at <= now && Some(now) < arrow.end.at(), "{stage:?}: {arrow:?}");
                can_touch(&sheet, &spot.selects)
            })
        });
        if unseen.is_empty() {
            return;
        }
    }
    panic!("no message in {unseen:?}");
}

#[test]
fn a_new_partition_removes_the_arrows_that_cross_it() {
    for (stage, action) in [(Raft, Action::Elect { node: node("B") }), (Gossip, Action::Add)] {
        let mut model = after(4, &[action], 200).model;
        let crosses = |model: &Model| {
            let sheet = (catalog::drawing(stage).expect("a drawing").draw)(model, SIZES[1], model.playback.now);
            let mut links = sheet.spots.iter().filter(|spot| matches!(spot.selects, Selection::Link(..)));
            links.any(|spot| spot.says.contains("→ B: ") && !spot.says.ends_with("in flight"))
        };
        assert!(crosses(&model), "{stage:?}");
        model.view.links = crate::fixture::cluster(5).split(&[&["B"], &["A", "C", "D", "E"]]).view.links;
        assert!(!crosses(&model), "{stage:?}");
    }
}
