//! Plays a student's attempt, and judges it as soon as it violates the invariant.

use std::time::Duration;

use quorate_core::time::Time;
use quorate_sim::player::{Command, Player};
use quorate_sim::{Setting, Step};

use super::checker::Property;
use super::file::Exercise;
use super::judge::{admit, judge};
use super::protocol::{Request, Response, Submission};
use super::replay::Replay;
use crate::model::pacing::{self, Pacer};

/// The state of the exercises' Worker.
pub struct Homework {
    pacer: Pacer,
    /// The same actions under the right rule, once a comparison was requested.
    correct: Option<Pacer>,
    attempt: Option<Attempt>,
    outbox: Vec<Response>,
}

struct Attempt {
    exercise: &'static Exercise,
    student: String,
    begin: Time,
    /// The number of steps that prepared the cluster.
    prepared: usize,
    checked_at: Option<Time>,
    is_judged: bool,
    /// The number of steps and the time that were last reported.
    reported: Option<(usize, Time)>,
}

impl Default for Homework {
    fn default() -> Self {
        Self { pacer: idle_pacer(), correct: None, attempt: None, outbox: vec![Response::Ready] }
    }
}

fn idle_pacer() -> Pacer {
    let mut pacer = Pacer::new(&Setting { nodes: 1, ..Setting::default() });
    pacer.request(Command::Pause.into());
    pacer
}

/// Brings a pacer to the start of a student's run.
fn open(pacer: &mut Pacer, exercise: &Exercise, student: &str, has_bug: bool) {
    pacer.take_turns(exercise.view, exercise.traffic.clone(), exercise.key.clone());
    exercise.opening(student, has_bug).into_iter().for_each(|command| pacer.complete(command));
    pacer.complete(Command::Watch(Some(exercise.key.clone())));
}

/// Applies steps whose times count from the pacer's present, and goes on to `end`.
fn apply(pacer: &mut Pacer, steps: &[Step], end: Time) {
    let begin = pacer.player().world().now();
    for Step { at, action } in steps {
        pacer.complete(Command::Seek(Time(begin.0 + at.0)));
        pacer.complete(Command::Act(action.clone()));
    }
    pacer.complete(Command::Seek(Time(begin.0 + end.0)));
}

impl Homework {
    /// Returns the player.
    #[must_use]
    pub const fn player(&self) -> &Player {
        self.pacer.player()
    }

    /// Executes a request.
    pub fn request(&mut self, request: Request) {
        match request {
            Request::Pacer(request) => {
                if matches!(request, pacing::Request::Act(_) | pacing::Request::Undo) {
                    self.withdraw_verdict();
                }
                self.pacer.request(request);
            }
            Request::Start { exercise, student } => self.start(&exercise, student),
            Request::Replay(submission) => {
                self.replay(&submission);
                self.announce(submission);
            }
            Request::Resume(submission) => {
                self.replay(&submission);
                self.pacer.request(Command::Play.into());
            }
            Request::Compare => self.correct = self.under_the_right_rule(),
            Request::Grade(submission) => self.outbox.push(Response::Graded(judge(&submission))),
        }
        self.check();
    }

    /// Plays for `elapsed` of screen time, or until `out_of_time` returns true.
    pub fn turn(&mut self, elapsed: Duration, out_of_time: impl FnMut() -> bool) {
        self.pacer.turn(elapsed, out_of_time);
        self.check();
    }

    /// Returns the messages since the last call.
    pub fn response(&mut self) -> Vec<Response> {
        let update = self.pacer.response().filter(|_| self.attempt.is_some());
        self.report();
        if let Some(correct) = &mut self.correct {
            let now = self.pacer.player().world().now();
            if correct.player().world().now() != now {
                correct.complete(Command::Seek(now));
            }
            self.outbox.extend(correct.response().map(Box::new).map(Response::Correct));
        }
        // A frame precedes its verdict.
        update.map(Box::new).map(Response::Pacer).into_iter().chain(self.outbox.drain(..)).collect()
    }

    fn report(&mut self) {
        let (steps, now) = (self.player().applied().len(), self.player().world().now());
        let is_still = self.pacer.is_still();
        let Some(attempt) = &mut self.attempt else { return };
        if attempt.reported.is_none_or(|reported| reported.0 != steps || is_still && reported.1 != now) {
            attempt.reported = Some((steps, now));
            self.outbox.extend(self.submission().map(Box::new).map(Response::Attempt));
        }
    }

    fn start(&mut self, id: &str, student: String) {
        let Some(exercise) = Exercise::find(id) else { return };
        self.withdraw_verdict();
        open(&mut self.pacer, exercise, &student, true);
        let (begin, prepared) = (self.player().world().now(), self.player().applied().len());
        self.attempt = Some(Attempt {
            exercise,
            student,
            begin,
            prepared,
            checked_at: Some(begin),
            is_judged: false,
            reported: None,
        });
    }

    fn replay(&mut self, submission: &Submission) {
        self.start(&submission.exercise, submission.student.clone());
        if admit(submission).is_ok() {
            apply(&mut self.pacer, &submission.steps, submission.end);
        }
    }

    fn under_the_right_rule(&self) -> Option<Pacer> {
        let submission = self.submission()?;
        let exercise = admit(&submission).ok()?;
        let correct = Replay::new(exercise, &submission, Some(&Replay::new(exercise, &submission, None)));
        let mut pacer = idle_pacer();
        open(&mut pacer, exercise, &submission.student, false);
        apply(&mut pacer, &correct.taken, submission.end);
        Some(pacer)
    }

    /// Returns the student's actions so far, without the hash of the run.
    pub(super) fn submission(&self) -> Option<Submission> {
        let Attempt { exercise, student, begin, prepared, .. } = self.attempt.as_ref()?;
        let offset = |at: Time| Time::ZERO + at.since(*begin);
        let steps = self.player().applied().get(*prepared..)?.iter();
        let steps = steps.map(|step| Step { at: offset(step.at), ..step.clone() }).collect();
        let end = offset(self.player().world().now());
        Some(Submission { exercise: exercise.id.clone(), student: student.clone(), steps, end, hash: 0 })
    }

    fn check(&mut self) {
        let world = self.pacer.player().world();
        let Some(attempt) = self.attempt.as_mut().filter(|attempt| !attempt.is_judged) else { return };
        let property = attempt.exercise.property;
        // That check simulates minutes, so it waits for the end of a turn.
        let is_early = property == Property::NoLostUpdate && !self.pacer.is_still();
        // A replay cannot stop within an instant.
        let is_within_instant = world.next_at() == Some(world.now());
        if is_early || is_within_instant || attempt.checked_at.replace(world.now()) == Some(world.now()) {
            return;
        }
        if let Some(mut submission) = self.submission()
            && (admit(&submission).is_err() || property.anomaly(world).is_some())
        {
            submission.hash = world.hash();
            self.announce(submission);
        }
    }

    fn announce(&mut self, submission: Submission) {
        let Some(attempt) = &mut self.attempt else { return };
        attempt.is_judged = true;
        self.pacer.request(Command::Pause.into());
        let verdict = judge(&submission);
        self.outbox.push(Response::Judged(Some(Box::new((submission, verdict, attempt.begin)))));
    }

    fn withdraw_verdict(&mut self) {
        self.correct = None;
        let Some(attempt) = &mut self.attempt else { return };
        attempt.checked_at = None;
        if std::mem::take(&mut attempt.is_judged) {
            self.outbox.push(Response::Judged(None));
            self.pacer.request(Command::Play.into());
        }
    }
}
