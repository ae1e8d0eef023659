//! Opens and exports runs through URLs, files and the embedding page. `share` and `files` define the formats.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_core::config::Replication;
use quorate_core::time::Time;
use quorate_sim::Schedule;
use quorate_sim::player::{Command, Run};
use yew::prelude::*;

use super::actions::last_key;
use super::saving::saved_run;
use super::{App, Export};
use crate::components::shortcuts::Shortcut;
use crate::model::Model;
use crate::model::focus::Focus;
use crate::platform::browser::{address, read, save};
use crate::platform::worker::{self, Link};
use crate::playground::files::protocol::{FileRequest, FileResponse};
use crate::playground::lesson::url::LessonLink;
use crate::playground::msg::{Dialog, Dispatch, LessonMsg, Msg};
use crate::playground::own_file::Kind;
use crate::playground::share::{self, Look, Seed, Shared};
use crate::text::format;

/// The hint on what to do with a run that was opened from a link.
const PAUSED_HINT: &str = "The run is paused. Press Play, then click or tap a node or a client.";

impl App {
    /// Saves the run after the simulator has failed, by rebuilding it from the model.
    pub(super) fn save_failed_run(&mut self, context: &Context<Self>) {
        let run = crate::playground::recovery::run(&self.model.borrow(), &self.pending_actions);
        self.request_files(context, &FileRequest::Save(Box::new(run)));
    }

    /// Starts the file worker and sends it a request.
    pub(super) fn request_files(&mut self, context: &Context<Self>, request: &FileRequest) {
        let link = context.link().clone();
        match Link::open(worker::FILES, move |response| link.send_message(Msg::Files(response))) {
            Ok(files) => self.files.insert(files).say(request),
            Err(reason) => self.abort_opening(format!("Files cannot be read here: {reason}.")),
        }
    }

    pub(super) fn abort_opening(&mut self, reason: String) {
        (self.remark, self.opening) = (Some(reason), None);
    }

    pub(super) fn handle_file_response(&mut self, context: &Context<Self>, response: Option<FileResponse>) {
        // Only a recording needs the Worker any longer.
        if !matches!(response, Some(FileResponse::Ready | FileResponse::Seen(_) | FileResponse::Recording(..))) {
            self.files = None;
        }
        match response {
            Some(FileResponse::Ready | FileResponse::Seen(_)) => {}
            Some(FileResponse::Recording(replication, missing)) => self.replay(replication, missing),
            Some(FileResponse::Run(schedule, moment)) => self.open(*schedule, moment),
            Some(FileResponse::Lesson(handout, replay)) => self.begin_lesson(context, *handout, replay.as_deref()),
            Some(FileResponse::Text(text)) => {
                save(&format!("quorate-run-{}.json", self.model.borrow().setting.seed), &text);
            }
            Some(FileResponse::Refused(reason)) => self.abort_opening(reason),
            None => self.abort_opening("The worker that reads and writes files has crashed.".into()),
        }
    }

    /// Opens a file of any kind.
    pub(super) fn open_text(&mut self, context: &Context<Self>, text: String) {
        match Kind::of(&text) {
            Ok(Kind::Demo) => context.props().on_demo.emit(text),
            Ok(Kind::Lesson) => self.open_lesson_file(context, text),
            Ok(Kind::Recording | Kind::Run) => self.request_files(context, &FileRequest::Open(text)),
            Err(reason) => self.abort_opening(reason),
        }
    }

    /// Switches to playing a recording of a real cluster.
    fn replay(&mut self, replication: Replication, missing: String) {
        let mut model = Model::of_running_cluster();
        model.setting.replication = replication;
        self.remark = Some(missing);
        self.model = Rc::new(RefCell::new(model));
        self.trees = (0, None);
        self.simulator = None;
        (self.dialog, self.recent_key) = (None, None);
    }

    pub(super) fn request_export(&mut self, export: Export) {
        match export {
            Export::Address if self.simulator.is_none() => self.show_share(String::new()),
            Export::File if self.simulator.is_none() => {
                self.remark = Some("A recording is already a file: share that file.".into());
            }
            export => {
                self.export = Some(export);
                self.send(Command::Share);
            }
        }
    }

    /// Opens the share dialog. `run` is empty if the run has no URL.
    fn show_share(&mut self, run: String) {
        self.address = run.into();
        self.open_dialog(Dialog::Share);
    }

    /// Handles the run that was requested from the simulator.
    pub(super) fn shared(&mut self, context: &Context<Self>, run: Run) {
        match self.export.take() {
            Some(Export::Address) => {
                let shared = {
                    let model = self.model.borrow();
                    let look = Look { view: model.stage, selection: model.selection.clone() };
                    let bookmarks = model.bookmarks.iter().copied().collect();
                    Shared { schedule: run.schedule, moment: run.moment, hash: Some(run.hash), look, bookmarks }
                };
                let text =
                    Some(share::encode(&shared)).filter(|text| text.len() <= share::TEXT_MAX).unwrap_or_default();
                // During a lesson, keep the lesson's URL in the address bar rather than that of one moment.
                if !text.is_empty() && self.lesson().is_none() {
                    self.link_address(&text);
                }
                self.show_share(text);
            }
            Some(Export::File) => self.request_files(context, &FileRequest::Save(Box::new(run))),
            Some(Export::Check(hash)) => {
                let same = "This run matches the link: same seed, same actions, same hash.";
                let other = "The link was made by another version of Quorate, so this run differs from the original.";
                self.remark = Some(format!("{} {PAUSED_HINT}", if hash == run.hash { same } else { other }));
            }
            None => {}
        }
    }

    pub(super) fn open(&mut self, schedule: Schedule, moment: Time) {
        self.dialog = None;
        self.wait_for(moment);
        let key = last_key(schedule.steps.iter().filter(|step| step.at <= moment).map(|step| &step.action));
        self.send(Command::Open(schedule, moment));
        self.model.borrow_mut().focus = Focus::default();
        self.reset_focus(key);
    }

    fn wait_for(&mut self, moment: Time) {
        self.wait_with(format!("Replaying the run up to {}.", format::moment(moment)));
    }

    /// Renders the message that replaces the stage while a run is replayed.
    pub(super) fn wait(&self) -> Html {
        let Some((_, sentence)) = &self.opening else { return html! {} };
        html! {
            <div class="shell-stage again" role="status">
                <div>
                    <h2>{sentence}</h2>
                    <p>{"It is recomputed in your browser from its seed and actions."}</p>
                </div>
            </div>
        }
    }

    /// Shows a message until the next run arrives.
    pub(super) fn wait_with(&mut self, sentence: String) {
        self.opening = Some((self.shown_run().0, sentence));
    }

    /// Opens the run or lesson in the URL, if there is one.
    pub(super) fn open_address(&mut self, context: &Context<Self>) {
        let Some(text) = address() else { return };
        let saved = saved_run();
        self.follow_address(saved.is_some());
        if let Some(invitation) = LessonLink::read(&text) {
            return self.accept(context, invitation, saved);
        }
        if let Some(saved) = saved {
            return self.open_shared(saved);
        }
        match text.as_str() {
            "#lessons" => return self.open_dialog(Dialog::Lessons),
            "#sandbox" if self.lesson().is_some() => return self.learn(context, LessonMsg::Leave),
            // The sandbox needs no run, and the demos are another page's.
            "#sandbox" | "#demos" => return,
            demo if demo.starts_with("#demo=") => return,
            _ => {}
        }
        if let Some(Seed { seed, mode, features, moment }) = share::seed(&text) {
            self.wait_for(moment);
            self.send(Command::Seed(seed, mode, features, moment));
            self.reset_focus(None);
            return;
        }
        match share::decode(&text) {
            Ok(shared) => self.open_shared(shared),
            Err(error) => self.remark = Some(error.to_string()),
        }
    }

    fn open_shared(&mut self, shared: Shared) {
        self.open(shared.schedule, shared.moment);
        self.model.borrow_mut().stage = shared.look.view;
        self.pending_marks = Some((self.shown_run().0, shared.look.selection, shared.bookmarks));
        self.remark = Some(PAUSED_HINT.into());
        if let Some(hash) = shared.hash {
            self.request_export(Export::Check(hash));
        }
    }

    /// Handles a command from the embedding page: `quorate play`, `pause`, `step`, `back`, `seek MS` or `open TEXT`.
    pub(super) fn handle_parent_message(&mut self, line: &str) {
        let Some(line) = line.strip_prefix("quorate ").filter(|_| self.embedded) else { return };
        match line.split_once(' ').unwrap_or((line, "")) {
            ("play", _) => self.send(Command::Play),
            ("pause", _) => self.send(Command::Pause),
            ("step", _) => self.send(Command::Step),
            ("back", _) => self.shortcut(Shortcut::StepBack),
            ("seek", ms) => {
                if let Ok(ms) = ms.parse() {
                    self.seek(Time::from_ms(ms));
                }
            }
            ("open", text) => {
                if let Ok(shared) = share::decode(text) {
                    self.open(shared.schedule, shared.moment);
                }
            }
            _ => {}
        }
    }
}

/// Returns a callback that opens a file dropped on the playground.
pub(super) fn dropped(dispatch: &Dispatch) -> Callback<DragEvent> {
    let dispatch = dispatch.clone();
    Callback::from(move |event: DragEvent| {
        event.prevent_default();
        if let Some(file) = event.data_transfer().and_then(|data| data.files()).and_then(|files| files.get(0)) {
            let dispatch = dispatch.clone();
            read(&file, move |text| dispatch.emit(Msg::OpenText(text.unwrap_or_default())));
        }
    })
}
