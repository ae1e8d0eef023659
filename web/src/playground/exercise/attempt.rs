//! The state of an exercise's page: a student's run on the Worker, or the replay of a link.

use std::rc::Rc;

use gloo::timers::callback::Timeout;
use quorate_core::time::Time;
use quorate_sim::player::Command;
use yew::Callback;

use crate::components::shortcuts::Shortcut;
use crate::model::exercise::link::{parameter, student_id};
use crate::model::exercise::{Exercise, Rejection, Request, Response, Submission, Verdict};
use crate::model::focus::Focus;
use crate::model::syllabus::Kind;
use crate::model::{Model, Selection, Snapshot, pacing};
use crate::platform::browser::{self, now_ms, show_address};
use crate::platform::worker::{self, Link};
use crate::playground::demo::session::{REFRESH_MS, turn_to};
use crate::playground::practice::Control;
use crate::playground::progress::{self, SOLUTION_PREFIX, STUDENT_KEY};
use crate::views::catalog;
use crate::views::common::msg::ViewMsg;

const WORKER_FAILED: &str = "The simulator could not load, or has stopped. Reload the page to continue.";

#[derive(PartialEq, Eq)]
pub(super) enum Screen {
    Task,
    Starting,
    /// The cluster, or the explanation once there is a solution.
    Run,
    Replay,
    Failed(String),
}

pub(crate) enum Msg {
    /// A message from the Worker; `None` if it has failed.
    Response(Option<Box<Response>>),
    View(ViewMsg),
    Shortcut(Shortcut),
    /// The text of the student ID field.
    Typed(String),
    /// Leaves the task, with the typed student ID (true) or for practice.
    Start(bool),
    ShowTask,
    Control(Control),
    /// Starts or ends the replay of a judged run.
    Replay(bool),
    /// False if the browser has refused.
    Copied(bool),
    Refresh,
}

pub(super) struct Attempt {
    pub(super) exercise: &'static Exercise,
    pub(super) screen: Screen,
    pub(super) typed: String,
    /// The student ID of the run, once there is one. It is empty for practice.
    pub(super) student: Option<String>,
    /// True for a link that this browser did not make. It can only be watched, and leaves no trace.
    pub(super) is_visitor: bool,
    pub(super) verdict: Option<Verdict>,
    pub(super) is_copied: bool,
    pub(super) tips: usize,
    pub(super) snapshot: Snapshot,
    /// The same actions under the right rule, during a replay.
    pub(super) correct: Snapshot,
    pub(super) dispatch: Callback<Msg>,
    /// The start of the run, and the time of its verdict.
    span: (Time, Time),
    worker: Option<Link>,
    refresh: Option<Timeout>,
}

impl Attempt {
    /// Starts the Worker at once, so that it loads while the student reads the task.
    pub(super) fn open(exercise: &'static Exercise, fragment: &str, dispatch: Callback<Msg>) -> Self {
        let receive = dispatch.reform(Msg::Response);
        let mut attempt = Self {
            exercise,
            screen: Screen::Task,
            typed: browser::kept(STUDENT_KEY).unwrap_or_default(),
            student: None,
            is_visitor: false,
            verdict: None,
            is_copied: false,
            tips: 0,
            snapshot: blank(exercise),
            correct: blank(exercise),
            dispatch,
            span: Default::default(),
            worker: Link::open(worker::HOMEWORK, move |response| receive.emit(response)).ok(),
            refresh: None,
        };
        match Submission::from_link(fragment) {
            _ if attempt.worker.is_none() => attempt.screen = Screen::Failed(WORKER_FAILED.into()),
            Ok(submission) => {
                let saved = browser::kept(&solution_key(&exercise.id, &submission.student));
                attempt.is_visitor = saved != Some(submission.link());
                (attempt.student, attempt.screen) = (Some(submission.student.clone()), Screen::Starting);
                attempt.send(Request::Replay(submission));
            }
            Err(Rejection::NoSolution) => attempt.resume(),
            Err(error) => attempt.screen = Screen::Failed(error.to_string()),
        }
        attempt
    }

    /// Continues the attempt that was in progress before a reload or Back.
    fn resume(&mut self) {
        let Some(Ok(submission)) = browser::remembered().as_deref().map(Submission::from_link) else { return };
        self.student = Some(submission.student.clone());
        self.screen = Screen::Starting;
        self.send(Request::Resume(submission));
    }

    /// Keeps an unsolved attempt for [`Self::resume`].
    fn save(&self, submission: &Submission) {
        // The address may already be that of the next page.
        let is_here = parameter(&browser::address().unwrap_or_default(), "exercise") == self.exercise.id;
        if is_here && self.may_act() && self.verdict.is_none() {
            browser::remember(&format!("exercise={}", self.exercise.id), &submission.link());
        }
    }

    /// Returns true if the page must be rendered.
    pub(super) fn update(&mut self, msg: Msg) -> bool {
        let is_playing = self.snapshot.model.borrow().playback.playing;
        match msg {
            Msg::Response(Some(response)) => return self.receive(*response),
            Msg::Response(None) => self.screen = Screen::Failed(WORKER_FAILED.into()),
            Msg::View(msg) => self.touch(msg),
            Msg::Control(Control::PlayOrPause) | Msg::Shortcut(Shortcut::PlayOrPause) => {
                self.send(if is_playing { Command::Pause } else { Command::Play });
            }
            Msg::Control(Control::Step) | Msg::Shortcut(Shortcut::Step) => self.send(pacing::Request::Step),
            Msg::Control(Control::Undo) | Msg::Shortcut(Shortcut::Undo) if self.may_act() => {
                self.send(pacing::Request::Undo);
            }
            Msg::Shortcut(Shortcut::Escape) => self.touch(ViewMsg::Inspect(Selection::Nothing)),
            Msg::Shortcut(_) | Msg::Control(Control::Undo) => {}
            Msg::Typed(text) => self.typed = text,
            Msg::Start(has_id) => self.leave_task(has_id),
            Msg::Control(Control::StartOver) => self.start(self.student.clone().unwrap_or_default()),
            Msg::ShowTask => self.show(Screen::Task),
            Msg::Control(Control::Tip) => self.tips = self.exercise.tips.len().min(self.tips + 1),
            Msg::Control(Control::Wait) => self.send(pacing::Request::Wait),
            Msg::Replay(is_on) => self.replay(is_on),
            Msg::Copied(is_copied) => self.is_copied = is_copied,
            Msg::Refresh => self.refresh = None,
        }
        self.snapshot.revision += 1;
        self.correct.revision += 1;
        true
    }

    pub(super) fn may_act(&self) -> bool {
        !self.is_visitor && self.screen == Screen::Run
    }

    fn send(&self, request: impl Into<Request>) {
        self.worker.as_ref().inspect(|worker| worker.say(&request.into()));
    }

    fn show(&mut self, screen: Screen) {
        self.screen = screen;
        let focus = &mut self.snapshot.model.borrow_mut().focus;
        focus.tools = Some(if self.may_act() { self.exercise.tools.clone() } else { Vec::new() });
        focus.allows_messages = self.may_act();
    }

    fn leave_task(&mut self, has_id: bool) {
        if has_id {
            browser::keep(STUDENT_KEY, &self.typed);
        }
        let student = student_id(if has_id { &self.typed } else { "" });
        if self.student.as_ref() == Some(&student) { self.show(Screen::Run) } else { self.start(student) }
    }

    fn start(&mut self, student: String) {
        show_address(&format!("exercise={}", self.exercise.id));
        (self.student, self.screen) = (Some(student.clone()), Screen::Starting);
        self.send(Request::Start { exercise: self.exercise.id.clone(), student });
        self.send(Command::Play);
    }

    fn replay(&mut self, is_on: bool) {
        let [begin, end] = [self.span.0, self.span.1].map(Command::Seek);
        let commands = if is_on { [begin, Command::Play] } else { [Command::Pause, end] };
        // The comparison takes the actions so far, so it precedes the seek.
        if is_on {
            *self.correct.model.borrow_mut() = blank(self.exercise).model.take();
            self.send(Request::Compare);
        }
        commands.into_iter().for_each(|command| self.send(command));
        self.show(if is_on { Screen::Replay } else { Screen::Run });
    }

    fn receive(&mut self, response: Response) -> bool {
        match response {
            Response::Pacer(response) => self.absorb(*response),
            Response::Correct(response) => {
                let mut model = self.correct.model.borrow_mut();
                model.pacing = response.pacing;
                model.absorb(response.update, now_ms());
            }
            Response::Judged(Some(judged)) => self.conclude(*judged),
            Response::Judged(None) => self.verdict = None,
            Response::Attempt(submission) => self.save(&submission),
            Response::Ready | Response::Graded(_) => {}
        }
        let dispatch = self.dispatch.clone();
        self.refresh.get_or_insert_with(|| Timeout::new(REFRESH_MS, move || dispatch.emit(Msg::Refresh)));
        false
    }

    fn absorb(&mut self, pacing::Response { update, pacing }: pacing::Response) {
        let mut model = self.snapshot.model.borrow_mut();
        let (is_resting, last_run) = (pacing.is_resting, model.playback.run);
        model.pacing = pacing;
        model.absorb(update, now_ms());
        let playback = model.playback;
        drop(model);
        match self.screen {
            Screen::Starting if playback.run > last_run => self.show(Screen::Run),
            Screen::Replay if playback.playing && playback.now >= self.span.1 => self.replay(false),
            // A solution does not record its waits.
            Screen::Replay if playback.playing && is_resting => self.send(pacing::Request::Wait),
            _ => {}
        }
    }

    fn conclude(&mut self, (submission, verdict, begin): (Submission, Verdict, Time)) {
        if verdict.is_ok() && !self.is_visitor {
            progress::complete(Kind::Exercise, &submission.exercise);
            if !submission.student.is_empty() {
                browser::keep(&solution_key(&submission.exercise, &submission.student), &submission.link());
                show_address(&submission.link());
            }
        }
        (self.verdict, self.is_copied) = (Some(verdict), false);
        self.span = (begin, self.snapshot.model.borrow().playback.now);
    }

    /// Handles the stage and the inspector, which is open while something is selected.
    fn touch(&self, msg: ViewMsg) {
        let mut model = self.snapshot.model.borrow_mut();
        match msg {
            ViewMsg::Do(actions) if self.may_act() => {
                actions.iter().for_each(|action| turn_to(&mut model, action));
                self.send(pacing::Request::Act(actions));
            }
            ViewMsg::Hold(is_held) => self.send(pacing::Request::Hold(is_held)),
            ViewMsg::Select(_) if model.selection == Selection::Nothing => {}
            ViewMsg::Select(it) | ViewMsg::Inspect(it) | ViewMsg::Look(it, _) => model.select(it),
            ViewMsg::ToggleMark(node) => model.toggle_mark(&node),
            ViewMsg::Mark(nodes) => model.marked = nodes,
            _ => {}
        }
        self.send(Command::Watch(model.key_to_watch()));
    }
}

/// Returns the model of an exercise before its first frame. It allows no action.
fn blank(exercise: &Exercise) -> Snapshot {
    let mut model = Model::default();
    (model.stage, model.topic) = (exercise.view, Some(exercise.key.clone()));
    let layers = catalog::drawing(exercise.view).iter().flat_map(|drawing| drawing.layers).copied().collect::<Vec<_>>();
    let defaults = layers.iter().filter(|layer| layer.is_default).map(|layer| layer.name.to_owned());
    model.focus = Focus {
        layers: Some(defaults.chain(exercise.show.clone()).collect()),
        traffic: Some(exercise.traffic.clone()),
        tools: Some(Vec::new()),
        is_strong: exercise.setting.strong,
        ..Focus::default()
    };
    Snapshot { model: Rc::new(model.into()), revision: 0 }
}

/// Names the stored URL fragment of a student's latest solution.
pub(super) fn solution_key(exercise: &str, student: &str) -> String {
    format!("{SOLUTION_PREFIX}{exercise}.{student}")
}
