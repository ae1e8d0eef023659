//! Lessons on the page: how they begin, what a learner asks of them, and how they end. The cluster judges them.

use std::time::Duration;

use quorate_core::id::Key;
use quorate_core::sim::lesson::choose;
use quorate_core::sim::player::{Command, Frame, Speed};
use quorate_core::sim::{Schedule, Setting};
use quorate_core::time::Time;
use yew::prelude::*;

use super::App;
use crate::browser::{now_ms, show_address};
use crate::files::Asked;
use crate::lesson::address::Invitation;
use crate::lesson::course::{Course, Deeds, News};
use crate::lesson::handout::Handout;
use crate::model::{Selection, StageView};
use crate::msg::{Dialog, LessonMsg};
use crate::panel::PanelProps;
use crate::panel::guide::Goal;
use crate::panel::lesson::LessonStrip;
use crate::share;

/// The time after the goal was reached in which a request ends, also one that no quorum answers.
const ANSWER_MAX: Duration = Duration::from_secs(12);

/// A lesson that was asked for and is being read.
#[derive(Default)]
pub(super) struct Expected {
    invitation: Invitation,
    solution: Option<(Schedule, Time)>,
}

impl App {
    pub(super) fn learn(&mut self, context: &Context<Self>, msg: LessonMsg) {
        match msg {
            LessonMsg::Begin(id) => self.accept(context, Invitation::to(id)),
            LessonMsg::Open => self.show_dialog(Dialog::Lesson),
            LessonMsg::Forget => self.progress.forget(),
            LessonMsg::Leave => self.leave_lesson(),
            LessonMsg::Hint => self.on_course(Course::open_hint),
            LessonMsg::ShowMe => self.try_lesson(Deeds::Shown),
            LessonMsg::Again => self.try_lesson(Deeds::Own),
            LessonMsg::Bet(choice) => self.bet(choice),
            LessonMsg::Beside => self.show_answer_beside(),
        }
    }

    /// True while a lesson is on the page.
    pub(super) fn is_learning(&self) -> bool {
        self.course.as_ref().is_some_and(Course::is_shown)
    }

    /// The key that the lesson on the page is about.
    pub(super) fn key_of_lesson(&self) -> Option<Key> {
        let course = self.course.as_ref().filter(|course| course.is_shown() && !course.handout.is_strong)?;
        course.handout.key.clone()
    }

    /// The goal in a line, for phones.
    pub(super) fn goal(&self, panel: &PanelProps, course: Option<&Course>) -> Html {
        match course {
            Some(course) => {
                let (course, progress) = (course.clone(), self.progress.clone());
                html! { <LessonStrip {course} {progress} tell={panel.tell.clone()} /> }
            }
            None if self.model.borrow().is_real || self.opening.is_some() => html! {},
            None => html! { <Goal panel={panel.clone()} guide={self.guide} /> },
        }
    }

    fn on_course(&mut self, change: impl FnOnce(&mut Course)) {
        if let Some(course) = &mut self.course {
            change(course);
        }
    }

    /// Asks for the lesson of an address or of the list.
    pub(super) fn accept(&mut self, context: &Context<Self>, invitation: Invitation) {
        let solution = match invitation.solution.as_deref().map(share::decode).transpose() {
            Ok(shared) => shared.map(|shared| (shared.schedule, shared.moment)),
            Err(error) => {
                self.remark = Some(error.to_string());
                return;
            }
        };
        // The lesson of a file is known to this page alone.
        let known = self.course.as_ref().filter(|course| course.handout.id == invitation.id);
        let source = known.and_then(|course| course.handout.source.clone());
        let asked = Asked::Lesson { id: invitation.id.clone(), source, solution: solution.clone().map(Box::new) };
        self.expected = Expected { invitation, solution };
        if !self.is_learning() {
            self.wait_with("The lesson is on its way.".into());
        }
        self.ask_for_files(context, &asked);
    }

    /// Begins a lesson that has come, or plays the solution that was asked for.
    pub(super) fn begin_lesson(&mut self, handout: Handout, replay: Option<&[u8]>) {
        let Expected { mut invitation, solution } = std::mem::take(&mut self.expected);
        invitation.id.clone_from(&handout.id);
        self.dialog = None;
        self.remark = None;
        self.model.borrow_mut().stage = if handout.is_strong { StageView::Raft } else { StageView::Ring };
        show_address(&invitation.to_string());
        let key = selection(&handout);
        let (run, jumps) = self.shown_run();
        let mut course = Course::new(handout, invitation, (run, jumps));
        self.pass_on(replay.unwrap_or(&course.handout.opening));
        if let Some((schedule, moment)) = solution {
            course.deeds = Deeds::Shared;
            if !is_alike(&schedule.setting, &course.handout.setting) {
                self.say(Command::Change(schedule.setting));
                self.say(Command::Seek(moment));
            }
        }
        self.say(Command::Speed(course.handout.pace));
        let is_same = self.course.as_ref().is_some_and(|before| before.is_shown() && before.handout == course.handout);
        self.course = Some(course);
        if is_same {
            self.show(key);
        } else {
            self.marks_to_come = Some((run, key, Vec::new()));
        }
    }

    /// The run that is shown, and the jumps in it. The one that the Worker begins by itself is the first, seen or not.
    fn shown_run(&self) -> (u32, u32) {
        let playback = self.model.borrow().playback;
        (playback.run.max(1), playback.jumps)
    }

    /// Begins anew: for the learner, or to show the stored solution.
    fn try_lesson(&mut self, deeds: Deeds) {
        let after = self.shown_run();
        let Some(course) = &mut self.course else { return };
        course.try_again(deeds, after);
        let handout = std::rc::Rc::clone(&course.handout);
        self.dialog = None;
        self.remark = None;
        if deeds == Deeds::Shown {
            self.pass_on(&handout.demonstration);
            handout.chosen.iter().for_each(|setting| self.say(Command::Change(setting.clone())));
        } else {
            self.pass_on(&handout.opening);
        }
        if self.course.as_ref().is_some_and(|course| !course.is_paced) {
            self.say(Command::Speed(handout.pace));
        }
        if deeds == Deeds::Shown {
            self.on_course(|course| course.stir(now_ms()));
            self.say(Command::Play);
        }
        self.show(selection(&handout));
    }

    /// The run that was shown before the lesson comes back.
    fn leave_lesson(&mut self) {
        (self.course, self.dialog) = (None, None);
        show_address("");
        self.say(Command::Before);
        self.watch_key();
    }

    /// Learns what a picture says of the lesson. Returns false for a picture that is not to be shown.
    pub(super) fn hear_of_lesson(&mut self, frame: &Frame) -> bool {
        let Some(course) = &mut self.course else { return true };
        let news = course.hear(frame);
        if !course.is_shown() {
            self.model.borrow_mut().topic = None;
        }
        match news {
            News::None => {}
            News::Hidden => return false,
            News::Answered(home) => {
                self.say(Command::Branch(home));
                return false;
            }
            News::Reached => {
                let deeds = course.view.as_ref().map_or(0, |view| view.deeds);
                if course.deeds == Deeds::Own {
                    self.progress.solve(&course.handout.id, deeds);
                }
            }
        }
        true
    }

    /// Lets time pass faster while nothing is under way.
    pub(super) fn keep_pace(&mut self, now_ms: f64) {
        let (speed, is_busy) = {
            let model = self.model.borrow();
            let playback = model.playback;
            if !playback.playing || self.speed_to_come.is_some() {
                return;
            }
            (playback.speed, model.operations.values().any(|operation| operation.outcome.is_none()))
        };
        let Some(course) = self.course.as_mut().filter(|course| course.is_shown()) else { return };
        if is_busy {
            course.stir(now_ms);
        } else if course.rests(now_ms) {
            self.say(Command::Pause);
        } else if let Some(faster) = course.quicken(speed, now_ms) {
            self.say(Command::Speed(faster));
        }
    }

    /// Stops time, or lets it pass. A learner who has stopped it acts while it stands still.
    pub(super) fn hold(&mut self, is_held: bool, command: Command) {
        self.on_course(|course| course.is_held = is_held);
        self.say(command);
    }

    /// Lets time pass after a deed, at the pace of the lesson.
    pub(super) fn follow_deed(&mut self) {
        let Some(course) = self.course.as_mut().filter(|course| course.is_moved_by_deeds()) else { return };
        course.stir(now_ms());
        let pace = course.handout.pace;
        if !course.is_paced {
            self.say(Command::Speed(pace));
        }
        self.say(Command::Play);
    }

    /// Keeps the speed that the learner chose.
    pub(super) fn set_pace(&mut self, speed: Speed) {
        self.on_course(|course| course.is_paced = true);
        self.say(Command::Speed(speed));
    }

    /// The operation that shows that the goal is reached.
    pub(super) fn proof(&self) -> Option<u64> {
        self.course.as_ref()?.reached()?.operation
    }

    /// Plays the learner's deeds with other quorums.
    fn bet(&mut self, choice: usize) {
        let (home, setting) = {
            let model = self.model.borrow();
            (model.record.branch, model.setting.clone())
        };
        let Some(course) = &mut self.course else { return };
        course.choice = Some(choice);
        let Some(reached) = course.reached().filter(|_| course.answer().is_none()) else { return };
        let (at, until) = (reached.at, reached.at + ANSWER_MAX);
        let chosen = course.handout.bet.as_ref().and_then(|bet| bet.choices.get(choice));
        let Some(setting) = chosen.and_then(|choice| choose(choice.quorums, choice.leaders_ask, &setting)) else {
            return;
        };
        course.ask(choice, home, until);
        // All deeds are done by then, wherever the learner looks at the moment.
        self.say(Command::Seek(at));
        self.say(Command::Change(setting));
        self.say(Command::Seek(until));
    }

    fn show_answer_beside(&mut self) {
        let branch = self.course.as_ref().and_then(|course| Some(course.answer()?.branch));
        let beside = self.model.borrow().beside.as_ref().map(|beside| beside.branch);
        self.dialog = self.dialog.filter(|open| *open != Dialog::Lesson);
        self.say(Command::Beside(branch.filter(|branch| Some(*branch) != beside)));
    }
}

/// The selection with which a lesson begins: its key, unless that is a strong one, which no part of the ring owns.
fn selection(handout: &Handout) -> Selection {
    handout.key.clone().filter(|_| !handout.is_strong).map_or(Selection::Nothing, Selection::Key)
}

/// True if two settings of a lesson agree in what a learner may choose.
fn is_alike(one: &Setting, other: &Setting) -> bool {
    (one.replication, one.placement) == (other.replication, other.placement)
}
