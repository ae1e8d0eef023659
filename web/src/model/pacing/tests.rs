//! Watches runs in simulated screen time.

use std::time::Duration;

use quorate_core::membership::State;
use quorate_core::planted::PlantedBug;
use quorate_core::view::RaftRole;
use quorate_sim::lesson::Lesson;
use quorate_sim::player::{Command, Speed};
use quorate_sim::script::{Instruction, Script};
use quorate_sim::{Action, ClientOperation, MessageFault, Schedule, Setting, Workload};

use super::{Animation, Pacer, Request};
use crate::fixture::{crash, key, node};
use crate::model::{Model, StageView, member};

const TURN: Duration = Duration::from_millis(100);

struct Viewer(Pacer, Model);

impl Viewer {
    fn new(seed: u64, nodes: u8) -> Self {
        let mut pacer = Pacer::new(&Setting { seed, nodes, ..Setting::playground().with_optimistic_writes() });
        while pacer.player().is_fast_forwarding() {
            pacer.turn(TURN, || false);
        }
        Self(pacer, Model::default())
    }

    fn send(&mut self, request: impl Into<Request>) {
        self.0.request(request.into());
        self.turn(Duration::ZERO);
    }

    fn turn(&mut self, elapsed: Duration) {
        self.0.turn(elapsed, || false);
        if let Some(response) = self.0.response() {
            self.1.pacing = response.pacing;
            self.1.absorb(response.update, 0.0);
        }
    }

    /// Watches until nothing more follows, or for a dozen sentences. Checks the timing and the claims of each.
    fn watch(&mut self) -> String {
        let (mut sentences, mut turns) = (vec![self.1.pacing.sentence.clone().unwrap_or_default()], 0);
        while !self.1.pacing.is_resting && self.1.playback.playing && sentences.len() < 12 {
            self.turn(TURN);
            turns += 1;
            assert!(turns < 50, "nothing for 5 s after {sentences:?}");
            if let Some(new) = self.1.pacing.sentence.as_ref().filter(|new| sentences.last() != Some(new)) {
                assert!(std::mem::take(&mut turns) >= 14, "no time to read {sentences:?}");
                assert!(is_true(new, &self.1), "{new}");
                sentences.push(new.clone());
            }
        }
        sentences.join(" ")
    }

    fn expect(&mut self, action: Action, phrases: &str) {
        self.send(Command::Act(action));
        let story = self.watch();
        assert!(phrases.split('|').all(|phrase| story.contains(phrase)), "{phrases} in {story}");
        assert!(self.1.pacing.is_resting, "no end to {story}");
    }
}

fn is_true(sentence: &str, model: &Model) -> bool {
    let host = |name: &str| model.node(&node(name)).expect("a node");
    let sees =
        |one: &str, other: &str, state| member(host(one), 0, &node(other)).is_some_and(|known| known.state == state);
    let mut raft = model.view.strong.iter().flat_map(|group| &group.members);
    match sentence.split([' ', ',', '.']).collect::<Vec<_>>()[..] {
        [one, "suspects", other, ..] => sees(one, other, State::Suspect),
        [one, "declares", other, ..] => sees(one, other, State::Dead),
        [one, "sees", other, "as", "alive", ..] => sees(one, other, State::Alive),
        [one, "is", "the", "Raft", ..] => {
            raft.any(|member_id| member_id.node == node(one) && member_id.role == RaftRole::Leader)
        }
        [one, "stores", .., other, ""] => host(one).hints.contains_key(&node(other)),
        _ => true,
    }
}

fn isolate(name: &str) -> Action {
    Action::Partition { groups: vec![vec![node(name)]] }
}

fn request(value: Option<&str>, ttl_s: Option<u64>) -> Action {
    let put = value.map(|value| ClientOperation::Put { key: key("cart"), value: value.into(), informed: false });
    let operation = put.unwrap_or_else(|| ClientOperation::Get { key: key("cart") });
    Model::default().request("alice".into(), node("A"), operation, ttl_s)
}

#[test]
fn every_consequence_is_narrated_in_time() {
    for (seed, view) in (1..).zip([StageView::Ring, StageView::Raft, StageView::Gossip, StageView::Quorum]) {
        let mut viewer = Viewer::new(seed, 5);
        viewer.send(Request::View(view));
        for (action, phrases) in [
            (crash("A"), "A crashed|starts an election|is the Raft leader|suspects A|declares A dead"),
            (request(None, None), "read of cart failed"),
            (Action::Restart { node: node("A") }, "A restarted|alive again"),
            (isolate("D"), "separates D|Each side"),
            (request(Some("milk"), None), "Alice asks A to write|hint for D|acknowledged"),
            (Action::Heal, "healed|alive again|handed off"),
            (request(None, None), "returned “milk”"),
            (Action::Add, "joined|6 owners|Rebalancing is complete"),
            (request(Some("eggs"), Some(10)), "acknowledged|expired"),
        ] {
            viewer.expect(action, phrases);
        }
    }
}

#[test]
fn a_dropped_or_delayed_message_is_narrated() {
    for (fault, phrases) in
        [(MessageFault::Drop, "dropped a replica|acknowledged"), (MessageFault::Hold, "held|acknowledged")]
    {
        let mut viewer = Viewer::new(1, 3);
        viewer.send(Command::Act(request(Some("milk"), None)));
        while !viewer.1.pacing.sentence.iter().any(|sentence| sentence.contains("sends the write")) {
            assert!(!viewer.1.pacing.is_resting);
            viewer.turn(TURN);
        }
        let write = viewer.1.view.messages.iter().rfind(|message| message.key.is_some() && message.from != message.to);
        let sending = write.and_then(|write| write.cause).expect("the write is in flight");
        viewer.expect(Action::Message { sending, fault }, &format!("{phrases}|sends the write"));
    }
}

#[test]
fn a_press_of_several_steps_is_one_true_sentence() {
    let way = |from, to, cut| crate::model::faults::link(&node(from), &node(to), cut, 0);
    for (press, sentence) in [
        (vec![way("A", "B", true), way("B", "A", true)], "Link A–B cut."),
        (vec![way("A", "B", false), way("A", "C", false)], "The links A–B and A–C were healed."),
        (vec![isolate("C"), way("A", "B", false)], "A partition separates C from the other nodes."),
    ] {
        let mut viewer = Viewer::new(1, 3);
        viewer.send(Request::Act(press));
        assert_eq!(viewer.1.pacing.sentence.as_deref(), Some(sentence));
    }
}

#[test]
fn anti_entropy_is_awaited() {
    let mut viewer = Viewer::new(1, 3);
    viewer.expect(isolate("C"), "Each side");
    viewer.expect(request(Some("milk"), None), "acknowledged");
    viewer.expect(Action::Heal, "C’s replica of cart is stale");
}

#[test]
fn busy_large_and_chaotic_clusters_keep_the_pace() {
    Viewer::new(1, 64).expect(crash("C"), "suspects C|declares C dead");
    let mut viewer = Viewer::new(1, 5);
    viewer.send(Command::Workload(Some(Workload::default())));
    viewer.expect(crash("C"), "suspects C|declares C dead");
    viewer.send(Command::Nemesis(true));
    viewer.watch();
    assert!(viewer.1.record.steps.len() > 3 && !viewer.1.pacing.is_resting);
}

#[test]
fn time_drifts_at_rest_stops_for_a_menu_and_obeys_a_manual_speed() {
    let (mut viewer, real) = (Viewer::new(1, 5), Command::Speed(Speed::Real).into());
    for (request, ms) in [
        (Request::Auto, 90..=500),
        (Request::Hold(true), 0..=0),
        (real, 0..=0),
        (Request::Hold(false), 10_000..=10_000),
    ] {
        viewer.send(request);
        let before = viewer.1.playback.now;
        (0..100).for_each(|_| viewer.turn(TURN));
        assert!(ms.contains(&viewer.1.playback.now.since(before).as_millis()), "{ms:?}");
    }
}

#[test]
fn undo_restores_the_state_before_each_press() {
    let state =
        |viewer: &Viewer| (viewer.0.player().world().hash(), viewer.0.player().world().view(), viewer.1.record.clone());
    let (mut viewer, mut before) = (Viewer::new(1, 5), Vec::new());
    viewer.turn(TURN);
    for (press, turns) in [(vec![crash("A"), crash("B")], 90), (vec![isolate("C")], 0), (vec![Action::Add], 50)] {
        before.push(state(&viewer));
        viewer.send(Request::Act(press));
        (0..turns).for_each(|_| viewer.turn(TURN));
    }
    for expected in before.into_iter().rev() {
        viewer.send(Request::Undo);
        assert_eq!(state(&viewer), expected);
    }
    assert!(!viewer.1.pacing.can_undo && viewer.1.story.newest_first().all(|line| !line.text.contains("crashed")));
}

#[test]
fn a_script_is_animated_by_its_messages_and_survives_a_fork() {
    let step = vec![Instruction::Do(request(Some("milk"), None)), Instruction::Wait(Duration::from_secs(3))];
    let script = Script { setting: Setting::sandbox(), steps: vec![step; 2] };
    let [plain, forked] = [false, true].map(|forks| {
        let mut viewer = Viewer::new(1, 1);
        viewer.send(Command::Script(Box::new(script.clone())));
        viewer.send(Command::Cue { step: 0, number: 1 });
        if forks {
            viewer.send(Command::Play);
            viewer.expect(crash("B"), "declares B dead");
        }
        viewer.send(Command::Cue { step: 1, number: 2 });
        viewer.1
    });
    assert!(plain.view == forked.view && !forked.pacing.can_undo && !forked.playback.playing);
    let (from, to) = (plain.record.steps[1].at, plain.playback.now);
    let animation = Animation::of(&plain, from, to);
    assert!(animation.at(animation.duration_ms() / 2.0) < from + TURN && animation.at(6_000.0) == to);
}

#[test]
fn a_patient_learner_can_solve_and_undo_every_lesson() {
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/lessons")).expect("the lessons").flatten() {
        let lesson: Lesson = serde_json::from_slice(&std::fs::read(file.path()).expect("a file")).expect("a lesson");
        let mut viewer = Viewer::new(1, 1);
        viewer.send(Command::Learn { lesson: Box::new(lesson.clone()), actions: Vec::new(), moment: lesson.begin });
        viewer.send(Command::Play);
        for press in lesson.solution.chunk_by(|one, next| one.after_ms == next.after_ms) {
            viewer.send(Request::Act(press.iter().map(|timed| timed.action.clone()).collect()));
            viewer.watch();
            (0..100).for_each(|_| viewer.turn(TURN));
        }
        let stages = |viewer: &Viewer| viewer.0.player().lesson().expect("a lesson").1;
        assert!(lesson.solution.is_empty() || stages(&viewer) == lesson.goal.stages.len(), "{}", lesson.id);
        (0..12).for_each(|_| viewer.send(Request::Undo));
        assert_eq!((stages(&viewer), viewer.1.playback.now), (0, lesson.begin), "{}", lesson.id);
    }
}

#[test]
fn a_run_with_a_planted_bug_opens_without_it_and_reports_that() {
    let mut viewer = Viewer::new(1, 3);
    let setting = Setting { planted: Some(PlantedBug::KeepNewest), ..Setting::default() };
    viewer.send(Command::Open(Schedule { setting, steps: Vec::new() }, viewer.0.player().world().now()));
    assert_eq!(viewer.0.player().schedule().setting, Setting::default());
    assert!(viewer.1.pacing.sentence.is_some_and(|sentence| sentence.contains("planted bug")));
}

#[test]
fn a_lesson_does_not_wait_for_a_learner_who_has_already_acted() {
    let file = include_str!("../../../lessons/a-note-at-the-neighbours.json");
    let (lesson, mut viewer) = (serde_json::from_str::<Lesson>(file).expect("a lesson"), Viewer::new(1, 1));
    viewer.send(Command::Learn { moment: lesson.begin, lesson: Box::new(lesson), actions: Vec::new() });
    viewer.send(Command::Play);
    let put = ClientOperation::Put { key: key("cart"), value: "eggs".into(), informed: false };
    viewer.send(Command::Act(viewer.1.request("carol".into(), node("C"), put, None)));
    let has_hint = (0..200).any(|_| {
        viewer.turn(TURN);
        viewer.1.pacing.sentence.as_ref().is_some_and(|sentence| sentence.contains("hint for D"))
    });
    assert!(has_hint);
    viewer.send(Command::Act(Action::Restart { node: node("D") }));
    let story = viewer.watch();
    assert_eq!(viewer.0.player().lesson().expect("a lesson").1, 2, "solved without a rest: {story}");
}
