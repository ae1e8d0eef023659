//! Starts and ends lessons, and handles the learner's commands. The simulator checks the goals.

use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_sim::lesson::choose;
use quorate_sim::player::{Command, Frame};
use quorate_sim::{Schedule, Setting};
use yew::prelude::*;

use super::App;
use crate::model::Selection;
use crate::model::focus::Focus;
use crate::model::pacing::Request;
use crate::platform::browser::{keep, kept, show_address};
use crate::playground::files::protocol::FileRequest;
use crate::playground::lesson::course::{ActionSource, Course, FrameEffect};
use crate::playground::lesson::handout::Handout;
use crate::playground::lesson::progress::Progress;
use crate::playground::lesson::rehearsal;
use crate::playground::lesson::url::LessonLink;
use crate::playground::msg::{LessonMsg, Msg};
use crate::playground::own_file::{download, is_path};
use crate::playground::progress;
use crate::playground::share::{self, Shared};

/// The longest a request can take after the goal is reached, even if it never gets a quorum.
const RESPONSE_MAX: Duration = Duration::from_secs(12);

/// A requested lesson that is still loading.
#[derive(Default)]
pub(super) struct PendingLesson {
    invitation: LessonLink,
    solution: Option<(Schedule, Time)>,
    /// True if that solution is the learner's own attempt, from before a reload or Back.
    is_restored: bool,
}

impl App {
    pub(super) fn learn(&mut self, context: &Context<Self>, msg: LessonMsg) {
        match msg {
            LessonMsg::Begin(id) => {
                let without_tips = self.course.as_ref().is_some_and(|course| course.invitation.without_tips);
                self.accept(context, LessonLink { without_tips, ..LessonLink::to(id) }, None);
            }
            LessonMsg::Downloaded(Ok(text)) => self.load_lesson(context, Some(text)),
            LessonMsg::Downloaded(Err(reason)) => self.abort_opening(reason),
            LessonMsg::Rehearsed(is_reached) => {
                if self.rehearsal.take().is_some() && !is_reached {
                    self.remark = Some(rehearsal::MISSED.into());
                }
            }
            LessonMsg::Forget => {
                progress::reset();
                self.progress = Progress::kept();
            }
            LessonMsg::Leave => self.leave_lesson(),
            LessonMsg::Tip => self.course.iter_mut().for_each(Course::reveal_tip),
            LessonMsg::Wait => {
                self.hold(false, Command::Play);
                self.send(Request::Wait);
            }
            LessonMsg::ShowMe => self.try_lesson(ActionSource::Shown),
            LessonMsg::Again => self.try_lesson(ActionSource::Own),
            LessonMsg::Bet(choice) => self.quiz(choice),
            LessonMsg::Beside => self.show_replay_beside(),
        }
    }

    /// Returns the lesson that is shown.
    pub(super) fn lesson(&self) -> Option<&Handout> {
        self.course.as_ref().filter(|course| course.is_shown()).map(|course| &*course.handout)
    }

    /// Requests a lesson named in a URL or chosen from the list. `attempt` is the learner's earlier work on it.
    pub(super) fn accept(&mut self, context: &Context<Self>, invitation: LessonLink, attempt: Option<Shared>) {
        let is_restored = attempt.is_some();
        let solution = match invitation.solution.as_deref().map(share::decode).transpose() {
            Ok(shared) => attempt.or(shared).map(|shared| (shared.schedule, shared.moment)),
            Err(error) => {
                self.remark = Some(error.to_string());
                return;
            }
        };
        let name = invitation.id.clone();
        self.pending_lesson = PendingLesson { invitation, solution, is_restored };
        if self.lesson().is_none() {
            self.wait_with("Loading the lesson …".into());
        }
        if is_path(&name) {
            context.link().send_future(async move { Msg::Lesson(LessonMsg::Downloaded(download(&name).await)) });
        } else {
            self.load_lesson(context, kept(&file_key(&name)));
        }
    }

    fn load_lesson(&mut self, context: &Context<Self>, source: Option<String>) {
        let PendingLesson { invitation, solution, .. } = &self.pending_lesson;
        let request =
            FileRequest::Lesson { id: invitation.id.clone(), source, solution: solution.clone().map(Box::new) };
        self.request_files(context, &request);
    }

    /// Opens the text of a lesson's file.
    pub(super) fn open_lesson_file(&mut self, context: &Context<Self>, text: String) {
        self.request_files(context, &FileRequest::Lesson { id: String::new(), source: Some(text), solution: None });
    }

    /// Starts a lesson once it has loaded, or replays the requested solution.
    pub(super) fn begin_lesson(&mut self, context: &Context<Self>, handout: Handout, replay: Option<&[u8]>) {
        if let Some(source) = handout.source.as_ref().filter(|_| handout.is_local()) {
            keep(&file_key(&handout.id), source);
        }
        let mut pending = std::mem::take(&mut self.pending_lesson);
        if pending.invitation.id != handout.id {
            pending = PendingLesson::default();
        } else if pending.solution.is_some() && replay.is_none() {
            // The link came before the file.
            self.pending_lesson = pending;
            return self.load_lesson(context, handout.source);
        }
        let PendingLesson { mut invitation, solution, is_restored } = pending;
        let layers = handout.layers.iter().flatten();
        if let Some(Err(cause)) =
            crate::views::catalog::drawing(handout.view).map(|drawing| drawing.check_layers(layers))
        {
            return self.abort_opening(format!("This lesson cannot be played: {cause}."));
        }
        invitation.id.clone_from(&handout.id);
        self.dialog = None;
        self.remark = None;
        self.panes.set_aside(true);
        self.model.borrow_mut().stage = handout.view;
        self.model.borrow_mut().focus = handout.focus(handout.view);
        if !is_restored {
            self.link_address(&invitation.to_string());
        }
        let on_end = context.link().callback(|is_reached| Msg::Lesson(LessonMsg::Rehearsed(is_reached)));
        self.rehearsal = handout.source.as_ref().and_then(|_| rehearsal::start(&handout, on_end));
        let key = eventual_key(&handout).map_or(Selection::Nothing, Selection::Key);
        let (run, jumps) = self.shown_run();
        let mut course = Course::new(handout, invitation, (run, jumps));
        self.forward(replay.unwrap_or(&course.handout.opening));
        if let Some((schedule, moment)) = solution {
            course.source = if is_restored { ActionSource::Own } else { ActionSource::Shared };
            if !is_alike(&schedule.setting, &course.handout.setting) {
                self.send(Command::Change(schedule.setting));
                self.send(Command::Seek(moment));
            }
        }
        self.send(Request::Auto);
        let is_same = self.lesson() == Some(&*course.handout);
        self.course = Some(course);
        if is_same {
            self.show(key);
        } else {
            self.pending_marks = Some((run, key, Vec::new()));
        }
    }

    /// Returns the current run number and its jump count. The worker's initial run is number 1, even before it is
    /// shown.
    pub(super) fn shown_run(&self) -> (u32, u32) {
        let playback = self.model.borrow().playback;
        (playback.run.max(1), playback.jumps)
    }

    /// Restarts the lesson, either for the learner or to play the stored solution.
    fn try_lesson(&mut self, source: ActionSource) {
        let after = self.shown_run();
        let Some(course) = &mut self.course else { return };
        course.try_again(source, after);
        let handout = std::rc::Rc::clone(&course.handout);
        self.dialog = None;
        self.remark = None;
        if source == ActionSource::Shown {
            self.forward(&handout.demonstration);
            handout.chosen.iter().for_each(|setting| self.send(Command::Change(setting.clone())));
            self.send(Command::Play);
        } else {
            self.forward(&handout.opening);
        }
        self.show(eventual_key(&handout).map_or(Selection::Nothing, Selection::Key));
    }

    /// Restores the run that was shown before the lesson.
    fn leave_lesson(&mut self) {
        (self.course, self.dialog) = (None, None);
        show_address("sandbox");
        self.follow_address(true);
        self.panes.set_aside(self.embedded);
        self.model.borrow_mut().focus = Focus::default();
        self.send(Command::Before);
        self.watch_key();
    }

    /// Updates the lesson from a frame. Returns false if the frame must not be shown.
    pub(super) fn handle_lesson_frame(&mut self, frame: &Frame) -> bool {
        let Some(course) = &mut self.course else { return true };
        let was_shown = course.is_shown();
        let effect = course.handle_frame(frame);
        // Another run can replace the lesson, and the lesson can come back as the previous run.
        let mut model = self.model.borrow_mut();
        match (was_shown, course.is_shown()) {
            (true, false) => (model.topic, model.focus) = (None, Focus::default()),
            (false, true) => model.focus = course.handout.focus(model.stage),
            _ => {}
        }
        drop(model);
        match effect {
            FrameEffect::None => {}
            FrameEffect::Hidden => return false,
            FrameEffect::Responded(home) => {
                self.send(Command::Branch(home));
                return false;
            }
            FrameEffect::Reached => {
                let actions = course.view.as_ref().map_or(0, |view| view.actions);
                if course.source == ActionSource::Own {
                    self.progress.solve(&course.handout.id, actions);
                }
            }
        }
        true
    }

    /// Pauses or resumes playback. After the learner has paused, actions do not resume it.
    pub(super) fn hold(&mut self, is_held: bool, command: Command) {
        self.course.iter_mut().for_each(|course| course.is_held = is_held);
        self.send(command);
    }

    /// Returns the operation that proves the goal was reached.
    pub(super) fn proof(&self) -> Option<u64> {
        self.course.as_ref()?.reached()?.operation
    }

    /// Replays the learner's actions with the settings of the chosen answer.
    fn quiz(&mut self, choice: usize) {
        let home = self.model.borrow().record.branch;
        let setting = self.model.borrow().setting.clone();
        let Some(course) = &mut self.course else { return };
        course.choice = Some(choice);
        let Some(reached) = course.reached().filter(|_| course.answer().is_none()) else { return };
        let (at, until) = (reached.at, reached.at + RESPONSE_MAX);
        let chosen = course.handout.bet.as_ref().and_then(|quiz| quiz.choices.get(choice));
        let Some(setting) = chosen.and_then(|choice| choose(choice.quorums, choice.leaders_confirm, &setting)) else {
            return;
        };
        course.await_replay(choice, home, until);
        // Seek to the goal first: every action precedes it, whichever moment the learner is viewing.
        self.send(Command::Seek(at));
        self.send(Command::Change(setting));
        self.send(Command::Seek(until));
    }

    fn show_replay_beside(&mut self) {
        let branch = self.course.as_ref().and_then(|course| Some(course.answer()?.branch));
        let beside = self.model.borrow().beside.as_ref().map(|beside| beside.branch);
        self.send(Command::Beside(branch.filter(|branch| Some(*branch) != beside)));
    }
}

/// Names the stored file of a teacher's lesson.
fn file_key(id: &str) -> String {
    format!("quorate.lesson-file.{id}")
}

/// Returns the key that a lesson is about, unless that is a strong key, which has no owners on the ring.
pub(super) fn eventual_key(handout: &Handout) -> Option<Key> {
    handout.key.clone().filter(|_| !handout.is_strong)
}

/// Returns true if two settings agree on everything that a learner can choose.
fn is_alike(one: &Setting, other: &Setting) -> bool {
    (one.replication, one.placement) == (other.replication, other.placement)
}
