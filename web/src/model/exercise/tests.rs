//! Solves the exercises as a student does: by presses and by reading the narration, with no control over timing.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::event::{EventKind, MessageKind};
use quorate_core::time::Time;
use quorate_core::view::{Endpoint, OutcomeView, RaftRole};
use quorate_sim::player::Command;
use quorate_sim::{Action, ClientOperation, ConsistencyOptions, MessageFault, StrongOperation, SyncedState};

use super::judge::{STEPS_MAX, judge};
use super::replay::Replay;
use super::{Exercise, Homework, Rejection, Request, Response, Submission, Verdict};
use crate::fixture::{key, node};
use crate::model::fault_tools::Tool;
use crate::model::{Model, Pacing, faults, pacing};

struct Student {
    exercise: &'static Exercise,
    homework: Homework,
    pacing: Pacing,
    /// What the page shows, under the wrong rule and under the right one.
    models: [Model; 2],
    /// The narration since the last action.
    story: String,
    judged: Option<Box<(Submission, Verdict, Time)>>,
}

impl Student {
    fn new(id: &str, number: usize) -> Self {
        let exercise = Exercise::find(id).expect(id);
        let (homework, pacing, models, story, judged) = Default::default();
        let mut student = Self { exercise, homework, pacing, models, story, judged };
        student.send(Request::Start { exercise: id.into(), student: format!("s{number}") });
        student.send(Command::Play);
        student
    }

    fn send(&mut self, request: impl Into<Request>) {
        self.homework.request(request.into());
        loop {
            self.homework.turn(Duration::from_millis(100), || false);
            for response in self.homework.response() {
                match response {
                    Response::Pacer(response) => {
                        self.pacing = response.pacing;
                        self.models[0].absorb(response.update, 0.0);
                    }
                    Response::Correct(response) => self.models[1].absorb(response.update, 0.0),
                    Response::Judged(judged) => self.judged = judged,
                    _ => {}
                }
            }
            let sentence = self.pacing.sentence.as_deref().filter(|sentence| !self.story.ends_with(sentence));
            self.story.extend(sentence);
            let player = self.homework.player();
            if !player.is_fast_forwarding() && (self.pacing.is_resting || !player.playback().playing) {
                return;
            }
        }
    }

    /// Follows a solution up to the verdict.
    fn follow(&mut self, presses: &str) -> Option<Verdict> {
        for press in presses.split("; ") {
            match press.split_once(" until ") {
                _ if self.judged.is_some() => break,
                None => self.press(press),
                Some((press, phrase)) => (0..20).for_each(|_| {
                    if self.judged.is_none() && !self.story.contains(phrase) {
                        self.press(press);
                    }
                }),
            }
        }
        self.judged.as_ref().map(|judged| judged.1.clone())
    }

    fn press(&mut self, press: &str) {
        let actions = match press.split(' ').collect::<Vec<_>>()[..] {
            ["Wait"] => return self.send(pacing::Request::Wait),
            ["Step"] => return self.send(pacing::Request::Step),
            ["Pause"] => return self.send(Command::Pause),
            ["Play"] => return self.send(Command::Play),
            [client, "reads", "via", via] => vec![self.request(client, None, via)],
            [client, "writes", value, "via", via] => vec![self.request(client, Some(value.into()), via)],
            ["Heal", a, b] => [(a, b), (b, a)].map(|(a, b)| faults::link(&node(a), &node(b), false, 0)).into(),
            [fault @ ("Delay" | "Release"), from, to] => {
                let mut messages = self.homework.player().in_flight().into_iter();
                let ends = [from, to].map(|name| Endpoint::Node(node(name)));
                let message = messages.find(|it| it.kind.is_for_strong_keys() && [&it.from, &it.to] == ends.each_ref());
                let fault = if fault == "Delay" { MessageFault::Hold } else { MessageFault::Release };
                Vec::from_iter(message.and_then(|it| Some(Action::Message { sending: it.cause?, fault })))
            }
            ref words => {
                let (label, targets) = words.split_at(words.partition_point(|word| word.len() > 1));
                use Tool::{Crash, Cut, Elect, Heal, LoseDisk, Restart, Split};
                let tools = [Crash, Cut, Elect, Heal, LoseDisk, Restart, Split];
                let tool = tools.into_iter().find(|tool| tool.label() == label.join(" ")).expect(press);
                let targets: Vec<_> = targets.iter().map(|name| node(name)).collect();
                tool.actions(&targets, self.exercise.setting.nodes.into(), |_| false).expect(press)
            }
        };
        self.story.clear();
        self.send(pacing::Request::Act(actions));
    }

    fn request(&self, client: &str, value: Option<String>, via: &str) -> Action {
        let (key, informed) = (self.exercise.key.clone(), false);
        let strong = |operation| Action::Strong { client: client.into(), node: node(via), operation, retry: vec![] };
        let eventual = |operation| ConsistencyOptions::default().request(client.into(), node(via), operation);
        match (self.exercise.setting.strong, value) {
            (true, None) => strong(StrongOperation::Get { key: key.to_string() }),
            (true, Some(value)) => strong(StrongOperation::Put { key: key.to_string(), value, informed, ttl_ms: None }),
            (false, None) => eventual(ClientOperation::Get { key }),
            (false, Some(value)) => eventual(ClientOperation::Put { key, value, informed }),
        }
    }

    /// Follows the reference solution.
    fn solve(mut self) -> Option<(Submission, Verdict)> {
        let solutions: BTreeMap<String, String> =
            serde_json::from_str(include_str!("../../../tests/solutions.json")).expect("valid solutions");
        self.follow(&solutions[&self.exercise.id]);
        self.judged.map(|judged| (judged.0, judged.1))
    }
}

#[test]
fn the_reference_solutions_pass_for_every_student() {
    let students = std::env::var("QUORATE_STUDENTS").map_or(2, |count| count.parse().expect("a number"));
    for (Exercise { id, .. }, number) in Exercise::all().iter().flat_map(|it| (0..students).map(move |n| (it, n))) {
        let verdict = Student::new(id, number).solve().map(|(_, verdict)| verdict);
        let Some(Ok(evidence)) = verdict else { panic!("{id}, student {number}: {verdict:?}") };
        let names_both = [", but ", ", and missed"].iter().any(|link| evidence.sentence.contains(link));
        assert!(names_both && evidence.sentence.contains('“'), "{id}: {}", evidence.sentence);
    }
}

#[test]
fn the_textbook_double_vote_works_for_every_student() {
    let first_leader = "Cut link B C; Pause; Elect B; Step until B sent A Raft log entries";
    let second_leader = "Cut link A B; Play; Crash A; Restart A; Elect C";
    for number in 0..8 {
        let mut student = Student::new("double-vote", number);
        student.follow(first_leader);
        assert!(student.story.contains("B sent A Raft log entries"), "Step stops at the no-op: {}", student.story);
        student.follow(second_leader);
        let group = student.models[0].view.strong.as_ref().expect("a group");
        let leaders = group.members.iter().filter(|member| member.role == RaftRole::Leader && member.term == 2);
        assert_eq!(leaders.count(), 2, "student {number}: {}", student.story);
    }
}

#[test]
fn the_disk_lacks_what_the_wrong_rule_has_not_synced() {
    let mut student = Student::new("no-fsync", 0);
    student.follow("alice writes tea via A");
    let on_disk = |disk: &SyncedState| disk.versions.iter().filter_map(|version| version.value.clone()).collect();
    assert_eq!(student.pacing.synced.iter().map(on_disk).collect::<Vec<String>>(), ["milk", "milk"]);
    for (id, has_vote) in [("double-vote", false), ("stale-leader", true)] {
        let mut student = Student::new(id, 0);
        student.follow("Elect B");
        assert!(student.pacing.synced.iter().all(|disk| disk.has_vote == has_vote), "{id}");
    }
}

#[test]
fn the_wrong_line_is_reported_when_it_runs() {
    for (id, presses, runner) in [
        ("early-ack", "alice writes tea via A", Some("A")),
        ("early-ack", "alice reads via A", None),
        ("first-response", "bob reads via C", Some("C")),
        ("first-response", "bob reads via C; Crash A", None),
        ("no-fsync", "alice writes tea via A", Some("B")),
        ("double-vote", "Cut link B C; Elect B", Some("A")),
        ("stale-leader", "bob reads via A", Some("A")),
    ] {
        let mut student = Student::new(id, 0);
        student.follow(presses);
        let latest = student.exercise.runs_on.latest(&student.models[0]);
        assert_eq!(latest.map(|(node, _)| node.as_str()), runner, "{id}: {presses}");
    }
}

#[test]
fn the_run_under_the_right_rule_follows_the_replay() {
    let mut student = Student::new("early-ack", 0);
    student.follow("Partition A; alice writes tea via A; Lose disk A").expect("a verdict").expect("a solution");
    let (end, begin) = (student.homework.player().world().now(), student.judged.as_ref().expect("judged").2);
    student.send(Request::Compare);
    for (at, acknowledged) in [(begin, [false, false]), (end, [true, false])] {
        student.send(Command::Seek(at));
        let has_tea = |model: &Model| {
            let mut operations = model.view.operations.iter();
            operations.any(|write| write.value.as_deref() == Some("tea") && write.outcome == Some(OutcomeView::Written))
        };
        assert_eq!(student.models[1].playback.now, at);
        assert_eq!(student.models.each_ref().map(has_tea), acknowledged);
    }
}

#[test]
fn a_crash_before_the_fsync_loses_the_write_for_every_student() {
    for number in 0..12 {
        let verdict = Student::new("no-fsync", number).follow("alice writes tea via A; Crash A; Crash B");
        assert!(matches!(verdict, Some(Ok(_))), "student {number}: {verdict:?}");
    }
}

#[test]
fn an_attempt_that_is_resumed_can_be_solved() {
    let mut before = Student::new("early-ack", 1);
    before.follow("Partition A; alice writes tea via A");
    let mut after = Student::new("double-vote", 2);
    after.exercise = before.exercise;
    after.send(Request::Resume(before.homework.submission().expect("an attempt")));
    assert!(matches!(after.follow("Lose disk A"), Some(Ok(_))));
}

#[test]
fn an_explanation_lists_a_cause_before_its_effect_in_the_same_instant() {
    let Some((_, Ok(evidence))) = Student::new("double-vote", 1).solve() else { panic!("it is solved") };
    let position = |part: &str| evidence.moments.iter().position(|moment| moment.sentence.contains(part)).expect(part);
    assert!(position("released") < position("B became the leader"), "{:?}", evidence.moments);
}

#[test]
fn an_empty_solution_fails_and_so_do_waiting_and_requests_without_faults() {
    for Exercise { id, .. } in Exercise::all() {
        let mut student = Student::new(id, 1);
        for presses in ["Play", "Wait; Wait; Wait", "alice writes tea via A; Wait; bob reads via B"] {
            assert_eq!(student.follow(presses), None, "{id}: {presses}");
            let hash = student.homework.player().world().hash();
            let submission = Submission { hash, ..student.homework.submission().expect("an attempt") };
            assert_eq!(judge(&submission), Err(Rejection::NoViolation), "{id}: {presses}");
        }
    }
}

#[test]
fn wiping_all_disks_fails_and_can_be_undone() {
    let read = "A B C; Restart A B C; Wait until Nothing; bob reads via C; Wait until returned";
    for (id, rest) in [("early-ack", "A B C"), ("lost-hint", "A B C D E"), ("empty-replica", read)] {
        let mut student = Student::new(id, 0);
        let verdict = student.follow(&format!("alice writes tea via A; Lose disk {rest}"));
        assert_eq!(verdict, Some(Err(Rejection::AlsoWithoutBug)), "{id}");
        (0..5).for_each(|_| student.send(pacing::Request::Undo));
        assert!(matches!(student.solve(), Some((_, Ok(_)))), "{id}");
    }
}

#[test]
fn time_is_paused_until_the_student_acts_or_waits() {
    let mut student = Student::new("stale-leader", 0);
    student.follow("Partition A; alice writes tea via A");
    let now = student.homework.player().world().now();
    student.follow("Play; Play");
    assert_eq!(student.homework.player().world().now(), now);
    student.follow("Wait until failed");
    assert!(student.story.contains("failed"), "{}", student.story);
}

#[test]
fn a_changed_submission_fails_with_its_reason() {
    let (solved, _) = Student::new("early-ack", 0).solve().expect("a verdict");
    let check = |change: &dyn Fn(&mut Submission), reason: &str| {
        let mut submission = solved.clone();
        change(&mut submission);
        let found = judge(&submission).map_or_else(|rejection| rejection.to_string(), |evidence| evidence.sentence);
        assert!(found.contains(reason), "{reason}");
    };
    let request = |operation| ConsistencyOptions::default().request("bob".into(), node("A"), operation);
    check(&|_| {}, "Alice’s write of “tea” was acknowledged, but no disk has it.");
    check(&|it| it.student = "s1".into(), "student ID");
    check(&|it| it.exercise = "other".into(), "no such exercise");
    check(&|it| it.end = Time(u64::MAX), "at most");
    check(&|it| it.steps = vec![it.steps[0].clone(); STEPS_MAX + 1], "at most");
    check(&|it| it.steps[0].action = request(ClientOperation::Get { key: key(&"k".repeat(65)) }), "at most");
    check(&|it| it.steps[0].at = Time(u64::MAX), "out of order");
    check(&|it| it.steps[0].action = Action::Add, "adding a node");
    check(&|it| it.steps[0].action = request(ClientOperation::Delete { key: key("k"), informed: true }), "not allow");
}

#[test]
fn a_link_replays_its_run_and_its_messages_are_found_without_the_bug() {
    let (solved, verdict) = Student::new("double-vote", 0).solve().expect("a verdict");
    let mut viewer = Student::new("early-ack", 1);
    viewer.send(Request::Replay(Submission::from_link(&solved.link()).expect("a valid link")));
    assert_eq!(viewer.homework.player().world().hash(), solved.hash);
    assert_eq!(viewer.judged.map(|judged| judged.1), Some(verdict));

    let exercise = Exercise::find("double-vote").expect("an exercise");
    let mut buggy = Replay::new(exercise, &solved, None);
    let correct = Replay::new(exercise, &solved, Some(&buggy));
    let is_vote = |kind: &_| matches!(kind, EventKind::Sent { message: MessageKind::Vote, .. });
    buggy.events.iter_mut().for_each(|event| event.id.number += 1);
    let [own, other] = [&buggy, &correct].map(|it| it.events.iter().find(|it| is_vote(&it.kind)).expect("a vote").id);
    assert_eq!(correct.counterpart(&buggy, own), Some(other));
}

#[test]
fn an_explanation_leads_from_the_faults_to_the_violation_and_omits_other_keys() {
    for (id, first, between, last) in [
        ("first-response", "separates C", "All links healed", "returned “milk” (via C)"),
        ("newest-wins", "separates A", "All links healed", "dropped Alice’s write of “tea”"),
        ("stale-leader", "separates A", "B became the leader", "returned “milk” (via A)"),
        ("double-vote", "Link B–C cut", "back: a vote response from A to B", "applied"),
    ] {
        let mut student = Student::new(id, 0);
        if !student.exercise.setting.strong {
            let read = ClientOperation::Get { key: key("pot") };
            student.send(pacing::Request::Act(vec![ConsistencyOptions::default().request(
                "bob".into(),
                node("A"),
                read,
            )]));
        }
        let moments = student.solve().expect(id).1.expect(id).moments;
        assert!(moments.windows(2).all(|pair| pair[0] != pair[1]), "{moments:?}");
        let found = [first, between, last, "pot"].map(|text| moments.iter().rposition(|it| it.sentence.contains(text)));
        assert!(matches!(found, [Some(0), Some(_), Some(end), None] if end + 1 == moments.len()), "{moments:?}");
    }
}

#[test]
fn a_read_that_misses_a_concurrent_write_is_explained() {
    let mut student = Student::new("first-response", 0);
    for (presses, is_near) in
        [("Cut link A C; Pause; alice writes tea via A; bob reads via C; Play", true), ("bob reads via A", false)]
    {
        assert_eq!(student.follow(presses), None);
        let operations = student.homework.player().world().view().operations;
        assert_eq!(student.exercise.near_miss(&Vec::from_iter(&operations)).is_some(), is_near, "{presses}");
    }
}
