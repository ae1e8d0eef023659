//! What a person does, by mouse, key or finger: to the cluster, to time, and to what the page shows.

use quorate_core::id::Key;
use quorate_core::sim::player::{Command, Speed};
use quorate_core::sim::{Action, Asking, Setting, Workload};
use quorate_core::time::Time;

use super::{App, Wanted};
use crate::browser::{blur_field, focus_on, toggle_theme};
use crate::keys::Shortcut;
use crate::model::{Selection, StageView};
use crate::msg::{Dialog, Guide, Pane};
use crate::palette::Taken;
use crate::picture;
use crate::tools::Tool;
use crate::tour::Tour;

impl App {
    pub(super) fn select(&mut self, selection: Selection) {
        self.remark = None;
        self.show(selection);
    }

    pub(super) fn show(&mut self, selection: Selection) {
        {
            let mut model = self.model.borrow_mut();
            model.selection = selection;
            if model.key_to_watch().is_some() {
                model.trees_chosen = None;
            }
        }
        self.watch_key();
    }

    /// Asks for the picture of the key that the selection is about, or else the tour.
    pub(super) fn watch_key(&mut self) {
        self.model.borrow_mut().topic = self.key_of_lesson();
        let key = self.model.borrow().key_to_watch().or_else(|| self.key_of_tour());
        self.say(Command::Watch(key));
    }

    /// What the tour looks at, whatever else is selected.
    fn key_of_tour(&self) -> Option<Key> {
        match &self.guide {
            Guide::Tour(tour) => Some(tour.key()),
            _ => None,
        }
    }

    pub(super) fn act(&mut self, actions: Vec<Action>) {
        self.remark = None;
        if self.model.borrow().is_real {
            self.remark = Some("This has happened: in a recording nothing can be done otherwise.".into());
            return;
        }
        for action in actions {
            self.unanswered.push(action.clone());
            self.say(Command::Act(action));
        }
        self.follow_deed();
    }

    pub(super) fn use_tool(&mut self, tool: Tool) {
        let lesson = self.course.as_ref().filter(|course| course.is_shown()).map(|course| &course.handout);
        if lesson.is_some_and(|lesson| !tool.is_in(lesson)) {
            self.remark = Some(format!("This lesson does without “{}”.", tool.label()));
            return;
        }
        let actions = {
            let model = self.model.borrow();
            tool.actions(&model.targets(), model.view.nodes.len(), |node| model.has_disk_copy(node))
        };
        match actions {
            Ok(actions) => {
                self.act(actions);
                self.model.borrow_mut().marked.clear();
            }
            Err(need) => self.remark = Some(need.into()),
        }
    }

    pub(super) fn new_run(&mut self, setting: Setting) {
        self.dialog = None;
        self.remark = None;
        self.say(Command::New(setting));
        self.say(Command::Watch(self.key_of_tour()));
    }

    pub(super) fn shortcut(&mut self, shortcut: Shortcut) {
        let playback = self.model.borrow().playback;
        match shortcut {
            Shortcut::PlayOrPause if playback.playing => self.hold(true, Command::Pause),
            Shortcut::PlayOrPause => self.hold(false, Command::Play),
            Shortcut::Step => self.hold(true, Command::Step),
            Shortcut::StepBack => {
                let before = self.model.borrow().moment_before();
                self.seek(before);
            }
            Shortcut::Until(condition) => self.say(Command::Until(condition)),
            Shortcut::Begin => self.seek(playback.begin),
            Shortcut::End => self.seek(playback.end),
            Shortcut::Bookmark => self.model.borrow_mut().toggle_bookmark(),
            Shortcut::BookmarkBefore => {
                let before = self.model.borrow().bookmarks.range(..playback.now).next_back().copied();
                self.seek_bookmark(before);
            }
            Shortcut::BookmarkAfter => {
                let after = self.model.borrow().bookmarks.range(Time(playback.now.0 + 1)..).next().copied();
                self.seek_bookmark(after);
            }
            Shortcut::Beside => self.toggle_beside(),
            Shortcut::Share => self.want(Wanted::Address),
            Shortcut::Save => self.want(Wanted::File),
            Shortcut::OpenFile => {
                self.want(Wanted::Address);
                focus_on("#open-file");
            }
            Shortcut::Picture(format) => picture::save(&self.model.borrow(), format),
            Shortcut::Workload | Shortcut::Nemesis if self.is_learning() => {
                self.remark = Some("In a lesson you alone act on the cluster.".into());
            }
            Shortcut::Workload => self.let_work(playback.workload.is_none().then(Workload::default)),
            Shortcut::Nemesis => self.say(Command::Nemesis(!playback.nemesis)),
            Shortcut::Slower => self.change_speed(self.speed_to_come.unwrap_or(playback.speed), -1),
            Shortcut::Faster => self.change_speed(self.speed_to_come.unwrap_or(playback.speed), 1),
            Shortcut::Tool(tool) => self.use_tool(tool),
            Shortcut::Console => {
                self.pane = Pane::Act;
                focus_on("#command-line");
            }
            Shortcut::View(view) => self.show_view(view),
            Shortcut::Ring => {
                self.show_view(StageView::Ring);
                focus_on(".node[tabindex='0']");
            }
            Shortcut::NewRun => self.open_dialog(Dialog::NewRun),
            Shortcut::RunBefore => {
                self.dialog = None;
                if !playback.has_before {
                    self.remark = Some("There is no run before this one.".into());
                }
                self.say(Command::Before);
                self.say(Command::Watch(self.key_of_tour()));
            }
            Shortcut::Palette => self.open_dialog(Dialog::Palette),
            Shortcut::Tour => self.tour(Some(Tour::begin(0, playback.now))),
            Shortcut::Lessons => self.open_dialog(Dialog::Lessons),
            Shortcut::Help => self.open_dialog(Dialog::Help),
            Shortcut::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Shortcut::Escape => {
                self.drawer = false;
                blur_field();
                self.model.borrow_mut().marked.clear();
                self.select(Selection::Nothing);
            }
        }
    }

    /// Opens a dialog. An older remark is not about it.
    pub(super) fn open_dialog(&mut self, dialog: Dialog) {
        self.remark = None;
        self.show_dialog(dialog);
    }

    pub(super) fn show_dialog(&mut self, dialog: Dialog) {
        self.dialog = Some(dialog);
        self.openings += 1;
    }

    /// Clients that work by themselves are to be seen: what stands still goes on.
    pub(super) fn let_work(&mut self, workload: Option<Workload>) {
        let asking = self.model.borrow().asking;
        self.say(Command::Workload(workload.map(|workload| Workload { asking, ..workload })));
        if workload.is_some() {
            self.say(Command::Play);
        }
    }

    /// Clients ask so from now on, and those who are at work too.
    pub(super) fn ask_so(&mut self, asking: Asking) {
        self.model.borrow_mut().asking = asking;
        let working = self.model.borrow().playback.workload;
        if let Some(workload) = working {
            self.say(Command::Workload(Some(Workload { asking, ..workload })));
        }
    }

    pub(super) fn show_view(&mut self, view: StageView) {
        self.pane = Pane::Stage;
        self.model.borrow_mut().stage = view;
    }

    fn change_speed(&mut self, from: Speed, by: isize) {
        let at = Speed::ALL.iter().position(|speed| *speed == from).and_then(|index| index.checked_add_signed(by));
        if let Some(speed) = at.and_then(|index| Speed::ALL.get(index)) {
            self.set_pace(*speed);
        }
    }

    /// Goes to a moment, and stands there.
    pub(super) fn seek(&mut self, moment: Time) {
        let moment = moment.max(self.model.borrow().playback.begin);
        self.say(Command::Pause);
        self.model.borrow_mut().sought = Some(moment);
        self.say(Command::Seek(moment));
    }

    fn seek_bookmark(&mut self, bookmark: Option<Time>) {
        match bookmark {
            Some(moment) => self.seek(moment),
            None => {
                self.remark = Some("There is no bookmark on that side: B puts one at the moment that is shown.".into());
            }
        }
    }

    fn toggle_beside(&mut self) {
        let (is_alone, next) = {
            let model = self.model.borrow();
            let others = model.record.branches.iter().rev().map(|branch| branch.id);
            let mut others = others.filter(|id| *id != model.record.branch).peekable();
            let is_alone = others.peek().is_none();
            // Those after the one that is shown; after the last, none.
            let next = match &model.beside {
                Some(beside) => others.skip_while(|id| *id != beside.branch).nth(1),
                None => others.next(),
            };
            (is_alone, next)
        };
        if is_alone {
            self.remark =
                Some("There is one branch only. Go back in time and do something else: that begins another.".into());
        }
        self.say(Command::Beside(next));
    }

    pub(super) fn take(&mut self, taken: Taken) {
        self.dialog = None;
        match taken {
            Taken::Shortcut(shortcut) => self.shortcut(shortcut),
            Taken::Select(selection) => self.select(selection),
            Taken::Do(actions) => self.act(actions),
        }
    }

    /// Stands at this step of the tour; after the last one the cluster is the person's own.
    fn tour(&mut self, at: Option<Tour>) {
        let Some(tour) = at else {
            self.guide = Guide::Sandbox;
            return;
        };
        self.select(tour.selection());
        self.say(Command::Speed(tour.step().0.speed));
        self.guide = Guide::Tour(tour);
    }

    pub(super) fn help_tour(&mut self) {
        if let Guide::Tour(tour) = self.guide {
            let actions = tour.help(&self.model.borrow());
            self.act(actions);
            self.say(Command::Play);
        }
    }

    pub(super) fn go_on_tour(&mut self) {
        if let Guide::Tour(tour) = self.guide {
            let now = self.model.borrow().playback.now;
            self.tour(tour.next(now));
        }
    }
}
