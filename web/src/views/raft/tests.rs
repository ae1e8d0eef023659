//! Tests of the Raft drawing, on simulated clusters.

use std::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::view::{ClusterView, RaftActivityView, RaftMessageContent, RaftRole, StrongView, VoteDecision};
use quorate_sim::script::Instruction;
use quorate_sim::{Action, CrashEffect, Setting, StrongOperation, World};

use super::DRAWING;
use crate::fixture::{Run, key, node};
use crate::model::{Model, Selection};
use crate::render::text_box::layout_problems;
use crate::views::common::drawing::Size;
use crate::views::common::sheet::Sheet;
use crate::views::testing::{crash, split};

const SIZES: [Size; 7] = [
    Size::new(360.0, 300.0),
    Size::new(390.0, 460.0),
    Size::new(640.0, 700.0),
    Size::new(800.0, 400.0),
    Size::new(1_080.0, 440.0),
    Size::new(1_280.0, 500.0),
    Size::new(1_920.0, 850.0),
];

fn group(view: &ClusterView) -> &StrongView {
    view.strong.as_ref().expect("strong keys are enabled")
}

fn activity(view: &ClusterView) -> &RaftActivityView {
    view.raft_activity.as_ref().expect("the simulator observes Raft")
}

fn run_until(world: &mut World, condition: impl Fn(&ClusterView) -> bool) {
    let deadline = world.now() + Duration::from_secs(30);
    while !condition(&world.view()) {
        assert!(world.now() < deadline, "the condition did not become true: {:?}", world.view().strong);
        world.run_until(world.now() + Duration::from_millis(2));
    }
}

/// Returns a cluster in which all nodes are voters, and A leads.
fn cluster(nodes: u8) -> World {
    let mut world = World::new(&Setting { nodes, ..Setting::playground() });
    run_until(&mut world, |view| {
        let members = &group(view).members;
        let last = group(view).leader().map(|leader| leader.last);
        members.len() == usize::from(nodes)
            && members.iter().all(|member| member.role != RaftRole::Learner && Some(member.applied) == last)
    });
    assert_eq!(fact(&world, "leader"), "A");
    world
}

fn model(world: &World) -> Model {
    let mut model = Model::default();
    (model.view, model.playback.now) = (world.view(), world.now());
    model
}

fn fact(world: &World, name: &str) -> String {
    (DRAWING.facts)(&model(world)).0.remove(name).unwrap_or_default()
}

fn sheet(model: &Model, size: Size) -> Sheet {
    (DRAWING.draw)(model, size, model.playback.now)
}

fn shows(world: &World, label: &str) -> bool {
    sheet(&model(world), SIZES[5]).list.words().any(|word| word == label)
}

fn put(world: &mut World, key: &str, value: &str) {
    let operation = StrongOperation::Put { key: key.into(), value: value.into(), informed: false, ttl_ms: None };
    world.apply(&Action::Strong { client: "alice".into(), node: node("A"), operation, retry: Vec::new() });
}

fn has_response(view: &ClusterView) -> bool {
    view.operations.last().is_some_and(|operation| operation.outcome.is_some())
}

fn assert_readable(model: &Model) {
    for size in SIZES {
        let sheet = sheet(model, size);
        assert_eq!(layout_problems(&sheet.list, size.width, size.height, size.font()), [""; 0], "{size:?}");
        for member in &group(&model.view).members {
            assert!(sheet.spots.iter().any(|spot| spot.selects == Selection::Node(member.node.clone())), "{size:?}");
        }
    }
}

#[test]
fn a_follower_starts_its_pre_vote_when_its_timer_expires() {
    let mut world = cluster(3);
    world.apply(&crash("A"));
    run_until(&mut world, |view| activity(view).in_flight.is_empty());
    let first = activity(&world.view()).timers.iter().min_by_key(|timer| timer.due_at).cloned().expect("two timers");
    assert!((500..1_000).contains(&first.due_at.since(first.reset_at).as_millis()));
    world.run_until(first.due_at);
    let view = world.view();
    let started: Vec<_> = activity(&view).campaigns.iter().map(|one| (&one.candidate, one.started_at)).collect();
    assert_eq!(started, [(&first.node, first.due_at)]);
    assert!(shows(&world, "pre-vote, term 1") && shows(&world, "crashed"));
    run_until(&mut world, |view| activity(view).campaigns[0].ballots.iter().any(|ballot| ballot.decision.is_some()));
    assert!(shows(&world, &format!("{}: 1 pre-vote, 2 needed", first.node)), "no term that it is not in yet");
}

#[test]
fn each_decision_agrees_with_the_vote_that_is_sent() {
    let mut world = cluster(5);
    world.apply(&split(&["E"]));
    put(&mut world, "x", "1");
    run_until(&mut world, has_response);
    world.apply(&Action::Heal);
    for candidate in ["B", "C", "E"] {
        world.apply(&Action::Elect { node: node(candidate) });
    }
    let (end, mut seen) = (world.now() + Duration::from_millis(30), Vec::new());
    while world.step().is_some_and(|at| at < end) {
        let view = world.view();
        for message in &activity(&view).in_flight {
            let RaftMessageContent::Vote { granted } = message.content else { continue };
            let campaign = activity(&view).campaigns.iter().find(|one| one.candidate == message.to).expect("it runs");
            let ballot = campaign.ballots.iter().find(|ballot| ballot.voter == message.from).expect("it was asked");
            assert_eq!(ballot.decision == Some(VoteDecision::Granted), granted, "{campaign:?}");
            seen.extend(ballot.decision.clone());
        }
    }
    for decision in [VoteDecision::Granted, VoteDecision::LogBehind, VoteDecision::AlreadyVoted(node("B"))] {
        assert!(seen.contains(&decision), "{decision:?}");
    }
    assert_readable(&model(&world));
}

#[test]
fn a_refusal_stays_visible_after_the_next_election() {
    let mut world = cluster(5);
    world.apply(&split(&["D", "E"]));
    put(&mut world, "lock", "Alice");
    run_until(&mut world, has_response);
    assert_readable(&model(&world));
    world.apply(&crash("A"));
    world.apply(&Action::Heal);
    run_until(&mut world, |view| activity(view).in_flight.is_empty());
    world.apply(&Action::Elect { node: node("E") });
    world.run_until(world.now() + Duration::from_millis(300));
    world.apply(&Action::Elect { node: node("B") });
    run_until(&mut world, |view| group(view).leader().is_some());
    assert_readable(&model(&world));
    world.run_until(world.now() + Duration::from_secs(4));
    assert!(shows(&world, "B and C refused: E’s log is behind"), "{:?}", sheet(&model(&world), SIZES[5]).words);
    let words = sheet(&model(&world), SIZES[1]).words;
    assert!(words[1].starts_with("B, term 3") && words[2].starts_with("E, earlier"), "{words:?}");
    assert_eq!(fact(&world, "log.A"), "lock=Alice", "a crashed member keeps its log");
}

#[test]
fn a_deposed_leader_shows_the_entry_that_it_lost() {
    let mut world = cluster(3);
    world.apply(&split(&["A"]));
    put(&mut world, "x", "3");
    run_until(&mut world, |view| group(view).leader().is_some_and(|leader| leader.term > 1));
    assert!(
        shows(&world, "uncommitted")
            && shows(&world, "x=3")
            && !sheet(&model(&world), SIZES[5]).list.words().any(|word| word.starts_with("was at "))
    );
    world.apply(&Action::Heal);
    run_until(&mut world, |view| !activity(view).overwritten.is_empty());
    assert_eq!(["A", "B", "C"].map(|name| fact(&world, &format!("overwritten.{name}"))), ["x=3", "", ""]);
    assert!(
        fact(&world, "log.A").starts_with("no-op")
            && sheet(&model(&world), SIZES[5]).list.words().any(|word| word.starts_with("was at "))
    );
    assert_readable(&model(&world));
}

#[test]
fn a_vote_request_is_drawn_in_flight_although_it_has_waited_for_the_disk() {
    let wait = Instruction::Wait(Duration::from_millis(15));
    let mut setting = Setting::playground();
    [setting.network.latency_min, setting.network.latency_max] = [Duration::from_millis(30); 2];
    let run = Run::new(setting, vec![Instruction::Do(Action::Elect { node: node("B") }), wait]);
    assert!(sheet(&run.model, SIZES[5]).list.words().any(|word| word == "vote?"));
}

#[test]
fn the_sign_of_suspicion_is_explained_and_every_layer_is_readable_in_a_partition() {
    let mut world = cluster(5);
    world.apply(&split(&["C"]));
    put(&mut world, "x", &"long ".repeat(20));
    world.run_until(world.now() + Duration::from_secs(10));
    assert!(shows(&world, "(? = suspected)"), "{:?}", Vec::from_iter(sheet(&model(&world), SIZES[5]).list.words()));
    let mut model = model(&world);
    for layer in DRAWING.layers {
        (model.topic, model.focus.layers) = (Some(key("x")), Some([layer.name.into()].into()));
        assert_readable(&model);
    }
}

#[test]
fn a_lost_disk_leaves_no_log_to_show() {
    let mut world = cluster(3);
    world.apply(&crash("B"));
    world.apply(&Action::Crash { node: node("C"), disk: CrashEffect::Lost });
    assert_eq!(activity(&world.view()).down.iter().map(|member| member.node.as_str()).collect::<Vec<_>>(), ["B"]);
}

#[test]
fn any_group_is_readable_with_long_keys_and_values() {
    for nodes in [1, 2, 3, 5] {
        let mut world = cluster(nodes);
        assert_readable(&model(&world));
        for round in 0..12 {
            put(&mut world, &"key/".repeat(round + 1), &"日本茶 ".repeat(round));
            run_until(&mut world, has_response);
        }
        assert_readable(&model(&world));
    }
}

#[test]
fn a_real_cluster_shows_only_what_its_members_report() {
    let mut world = cluster(3);
    put(&mut world, "lock", "alice");
    run_until(&mut world, has_response);
    let name = |number: usize| NodeId::new(&format!("node-eu-west-1a-{number:02}")).expect("a valid name");
    for running in [2, 4, 6] {
        let mut strong = group(&world.view()).clone();
        strong.members.resize(running, strong.members[1].clone());
        strong.members.iter_mut().enumerate().for_each(|(number, member)| member.node = name(number));
        strong.down = vec![name(9)];
        let mut model = Model::of_running_cluster();
        model.view.strong = Some(strong);
        assert_readable(&model);
        let sheet = sheet(&model, SIZES[5]);
        assert!(sheet.list.words().any(|word| word == "log not known"));
        assert!(!sheet.list.words().any(|word| word.starts_with("timer")));
        assert!(sheet.words.contains(&"node-eu-west-1a-09 is not responding: its log is not known".into()));
    }
}

#[test]
fn without_strong_keys_there_is_only_a_notice() {
    let sheet = sheet(&Model::default(), SIZES[0]);
    assert!(sheet.list.marks.is_empty() && sheet.words[0].starts_with("This run has no strong keys."));
}
