//! Handlers for user actions: on the cluster, on playback, and on the UI itself.

use std::collections::BTreeSet;

use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_sim::ClientOperation::{Delete, Get, Put};
use quorate_sim::player::{Command, Speed};
use quorate_sim::{Action, ConsistencyOptions, Setting, Workload};

use super::lessons::eventual_key;
use super::{App, Export};
use crate::components::menu;
use crate::components::panes::Pane;
use crate::components::shortcuts::Shortcut;
use crate::model::fault_tools::Tool;
use crate::model::pacing::Request;
use crate::model::{Selection, StageView};
use crate::platform::browser::{focus_on, follow_fragment, toggle_theme};
use crate::playground::export;
use crate::playground::lesson::course::Course;
use crate::playground::msg::Dialog;
use crate::playground::palette::Taken;

impl App {
    /// Selects something for the user. The inspector stays as it is, or the drawing would move under the pointer.
    pub(super) fn select(&mut self, selection: Selection) {
        self.remark = None;
        self.show(selection);
    }

    /// Selects something, and goes to the inspector.
    pub(super) fn inspect(&mut self, selection: Selection) {
        self.panes.go_to(Pane::Inspector);
        self.select(selection);
    }

    pub(super) fn show(&mut self, selection: Selection) {
        self.model.borrow_mut().select(selection);
        if let Selection::Key(key) = &self.model.borrow().selection {
            self.recent_key = Some(key.clone());
        }
        self.watch_key();
    }

    /// Watches the key that the selection refers to, or else the topic.
    pub(super) fn watch_key(&mut self) {
        self.model.borrow_mut().topic = self.topic();
        let key = self.model.borrow().key_to_watch();
        self.send(Command::Watch(key));
    }

    /// Returns the key that the drawings are about while the selection has none.
    pub(super) fn topic(&self) -> Option<Key> {
        self.lesson().map_or_else(|| self.recent_key.clone(), eventual_key)
    }

    /// Points the drawings at another run, whose most recent key is `key`.
    pub(super) fn reset_focus(&mut self, key: Option<Key>) {
        self.recent_key = key;
        self.show(Selection::Nothing);
    }

    pub(super) fn act(&mut self, actions: Vec<Action>) {
        self.remark = None;
        if self.model.borrow().is_real {
            self.remark = Some("A recording is read-only: it cannot be changed.".into());
            return;
        }
        if let Some(what) = self.model.borrow().focus.forbidden(&actions) {
            self.remark = Some(format!("This lesson does not allow {what}."));
            return;
        }
        if let Some(key) = last_key(actions.iter()) {
            self.recent_key = Some(key);
            self.watch_key();
        }
        self.pending_actions.extend(actions.iter().cloned());
        self.send(Request::Act(actions));
        if self.course.as_ref().is_some_and(Course::resumes_on_action) {
            self.send(Command::Play);
        }
    }

    fn use_tool(&mut self, tool: Tool) {
        if self.lesson().is_some_and(|lesson| !tool.is_in(&lesson.tools)) {
            self.remark = Some(format!("“{}” is not available in this lesson.", tool.label()));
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
        self.send(Command::New(setting.with_optimistic_writes()));
        self.reset_focus(None);
    }

    pub(super) fn shortcut(&mut self, shortcut: Shortcut) {
        let playback = self.model.borrow().playback;
        match shortcut {
            Shortcut::PlayOrPause if playback.playing => self.hold(true, Command::Pause),
            Shortcut::PlayOrPause => {
                self.remark = None;
                self.hold(false, Command::Play);
            }
            Shortcut::Step if self.lesson().is_some() => {
                self.hold(true, Command::Pause);
                self.send(Request::Step);
            }
            Shortcut::Step => self.hold(true, Command::Step),
            Shortcut::StepBack => {
                let before = self.model.borrow().moment_before();
                self.seek(before);
            }
            Shortcut::Until(condition) => self.send(Command::Until(condition)),
            Shortcut::Undo => {
                self.remark = None;
                self.send(Request::Undo);
            }
            Shortcut::AutoSpeed => self.send(Request::Auto),
            Shortcut::Begin => self.seek(playback.begin),
            Shortcut::End => self.seek(playback.end),
            Shortcut::Bookmark => self.model.borrow_mut().toggle_bookmark(),
            Shortcut::BookmarkBefore => self.seek_bookmark(|all| all.range(..playback.now).next_back()),
            Shortcut::BookmarkAfter => self.seek_bookmark(|all| all.range(Time(playback.now.0 + 1)..).next()),
            Shortcut::Beside => self.toggle_beside(),
            Shortcut::Share => self.request_export(Export::Address),
            Shortcut::Save => self.request_export(Export::File),
            Shortcut::OpenFile => {
                self.request_export(Export::Address);
                focus_on("#open-file");
            }
            Shortcut::Image(format) => export::save(&self.model.borrow(), format),
            Shortcut::Workload | Shortcut::Nemesis if self.lesson().is_some() => {
                self.remark = Some("In a lesson only you act on the cluster.".into());
            }
            Shortcut::Workload => self.set_workload(playback.workload.is_none().then(Workload::default)),
            Shortcut::Nemesis => self.send(Command::Nemesis(!playback.nemesis)),
            Shortcut::Slower => self.change_speed(self.pending_speed.unwrap_or(playback.speed), -1),
            Shortcut::Faster => self.change_speed(self.pending_speed.unwrap_or(playback.speed), 1),
            Shortcut::Tool(tool) => self.use_tool(tool),
            Shortcut::Console => {
                self.panes.go_to(Pane::Controls);
                focus_on("#command-line");
            }
            Shortcut::View(view) => self.show_view(view),
            Shortcut::Ring => {
                self.show_view(self.lesson().map_or(StageView::Ring, |lesson| lesson.view));
                focus_on(".spot[tabindex='0']");
            }
            Shortcut::NewRun => self.open_dialog(Dialog::NewRun),
            Shortcut::RunBefore => self.return_to_previous_run(playback.has_before),
            Shortcut::Palette => self.open_dialog(Dialog::Palette),
            Shortcut::Pane(pane) => self.panes.toggle(pane),
            Shortcut::Demos => follow_fragment("demos"),
            Shortcut::Lessons => self.open_dialog(Dialog::Lessons),
            Shortcut::Help => self.open_dialog(Dialog::Help),
            Shortcut::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Shortcut::Escape => {
                self.panes.dismiss(Pane::Inspector);
                self.model.borrow_mut().marked.clear();
                self.select(Selection::Nothing);
            }
        }
    }

    fn return_to_previous_run(&mut self, has_one: bool) {
        self.dialog = None;
        if !has_one {
            self.remark = Some("There is no previous run.".into());
        }
        self.send(Command::Before);
        self.reset_focus(None);
    }

    /// Opens a dialog and clears the remark, which does not apply to it.
    pub(super) fn open_dialog(&mut self, dialog: Dialog) {
        self.remark = None;
        menu::close(false);
        self.dialog = Some(dialog);
        self.openings += 1;
    }

    /// Sets the workload. Starting one also resumes playback, so that its requests are visible.
    pub(super) fn set_workload(&mut self, workload: Option<Workload>) {
        let consistency = self.model.borrow().consistency;
        self.send(Command::Workload(workload.map(|workload| Workload { consistency, ..workload })));
        if workload.is_some() {
            self.send(Command::Play);
        }
    }

    /// Sets the options for all future requests, including those of a running workload.
    pub(super) fn set_request_options(&mut self, consistency: ConsistencyOptions) {
        self.model.borrow_mut().consistency = consistency;
        let working = self.model.borrow().playback.workload;
        if let Some(workload) = working {
            self.send(Command::Workload(Some(Workload { consistency, ..workload })));
        }
    }

    pub(super) fn show_view(&mut self, view: StageView) {
        self.panes.current = Pane::Stage;
        let mut model = self.model.borrow_mut();
        if let Some(lesson) = self.lesson().filter(|_| model.stage != view) {
            (model.stage, model.focus) = (view, lesson.focus(view));
        } else {
            model.show_view(view);
        }
    }

    fn change_speed(&mut self, from: Speed, by: isize) {
        let at = Speed::ALL.iter().position(|speed| *speed == from).and_then(|index| index.checked_add_signed(by));
        if let Some(speed) = at.and_then(|index| Speed::ALL.get(index)) {
            self.send(Command::Speed(*speed));
        }
    }

    /// Pauses playback and seeks to `moment`.
    pub(super) fn seek(&mut self, moment: Time) {
        let moment = moment.max(self.model.borrow().playback.begin);
        self.send(Command::Pause);
        self.model.borrow_mut().sought = Some(moment);
        self.send(Command::Seek(moment));
    }

    fn seek_bookmark(&mut self, find: impl Fn(&BTreeSet<Time>) -> Option<&Time>) {
        let bookmark = find(&self.model.borrow().bookmarks).copied();
        match bookmark {
            Some(moment) => self.seek(moment),
            None => {
                self.remark = Some("No bookmark in that direction. Press B to bookmark the current moment.".into());
            }
        }
    }

    fn toggle_beside(&mut self) {
        let model = self.model.borrow();
        let others = model.record.branches.iter().rev().map(|branch| branch.id).filter(|id| *id != model.record.branch);
        // Branches are numbered in ascending order. Cycle to the next older one, and to none after the last.
        let next = others.clone().find(|id| model.beside.as_ref().is_none_or(|beside| *id < beside.branch));
        if others.count() == 0 {
            self.remark =
                Some("There is only one branch. Go back in time and do something else to start another.".into());
        }
        drop(model);
        self.send(Command::Beside(next));
    }

    pub(super) fn take(&mut self, taken: Taken) {
        self.dialog = None;
        match taken {
            Taken::Shortcut(shortcut) => self.shortcut(shortcut),
            Taken::Select(selection) => self.inspect(selection),
            Taken::Demo(id) => follow_fragment(&format!("demo={id}")),
            Taken::Do(actions) => self.act(actions),
        }
    }
}

/// Returns the eventual key of the last client request among the actions.
pub(super) fn last_key<'a>(actions: impl DoubleEndedIterator<Item = &'a Action>) -> Option<Key> {
    actions.rev().find_map(|action| match action {
        Action::Client { operation: Get { key } | Put { key, .. } | Delete { key, .. }, .. } => Some(key.clone()),
        _ => None,
    })
}
