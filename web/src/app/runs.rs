//! Runs that come and go: by the address, by files, by the page around this one. What they are made of is decided in `share` and
//! `files`.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_core::config::Replication;
use quorate_core::sim::Schedule;
use quorate_core::sim::player::{Command, Run};
use quorate_core::time::Time;
use yew::prelude::*;

use super::{App, Wanted};
use crate::browser::{address, read, save, show_address};
use crate::files::{Asked, FileAnswer};
use crate::keys::Shortcut;
use crate::lesson::address::Invitation;
use crate::model::{Model, StageView};
use crate::msg::{Dialog, Guide, Msg, Tell};
use crate::share::{self, Look, Seed, Shared};
use crate::words;
use crate::worker::{self, Link};

impl App {
    /// Asks for something to be done with a file, by a program that is loaded for it.
    pub(super) fn ask_for_files(&mut self, context: &Context<Self>, asked: &Asked) {
        let link = context.link().clone();
        match Link::open(worker::FILES, move |told| link.send_message(Msg::Files(told))) {
            Ok(files) => self.files.insert(files).say(asked),
            Err(reason) => {
                (self.remark, self.opening) = (Some(format!("Files cannot be read here: {reason}.")), None);
            }
        }
    }

    pub(super) fn hear_of_files(&mut self, told: Option<FileAnswer>) {
        match told {
            Some(FileAnswer::Ready | FileAnswer::Seen(_)) => return,
            Some(FileAnswer::Recording(replication, missing)) => return self.replay(replication, missing),
            Some(FileAnswer::Run(schedule, moment)) => self.open(*schedule, moment),
            Some(FileAnswer::Lesson(handout, replay)) => self.begin_lesson(*handout, replay.as_deref()),
            Some(FileAnswer::Text(text)) => {
                save(&format!("quorate-run-{}.json", self.model.borrow().setting.seed), &text);
            }
            Some(FileAnswer::Refused(reason)) => (self.remark, self.opening) = (Some(reason), None),
            None => {
                let reason = "The program that reads and writes files has broken off.";
                (self.remark, self.opening) = (Some(reason.into()), None);
            }
        }
        self.files = None;
    }

    /// Shows what a running cluster told of itself.
    fn replay(&mut self, replication: Replication, missing: String) {
        let mut model = Model::of_running_cluster();
        model.setting.replication = replication;
        self.remark = Some(missing);
        self.model = Rc::new(RefCell::new(model));
        self.trees = (0, None);
        self.world = None;
        (self.dialog, self.guide) = (None, Guide::Away);
    }

    pub(super) fn want(&mut self, wanted: Wanted) {
        match wanted {
            Wanted::Address if self.world.is_none() => self.show_share(String::new()),
            Wanted::File if self.world.is_none() => {
                self.remark = Some("A recording is a file already: pass that one on.".into());
            }
            wanted => {
                self.wanted = Some(wanted);
                self.say(Command::Share);
            }
        }
    }

    /// Opens the dialog that shares; without a run where it has no address.
    fn show_share(&mut self, run: String) {
        self.address = run.into();
        self.open_dialog(Dialog::Share);
    }

    /// The run has come that was asked for.
    pub(super) fn shared(&mut self, context: &Context<Self>, run: Run) {
        match self.wanted.take() {
            Some(Wanted::Address) => {
                let shared = {
                    let model = self.model.borrow();
                    let look = Look { view: model.stage, selection: model.selection.clone() };
                    let bookmarks = model.bookmarks.iter().copied().collect();
                    Shared { schedule: run.schedule, moment: run.moment, hash: Some(run.hash), look, bookmarks }
                };
                let text =
                    Some(share::encode(&shared)).filter(|text| text.len() <= share::TEXT_MAX).unwrap_or_default();
                // The address of a lesson leads to the lesson, and not to one moment of it.
                if !text.is_empty() && self.course.as_ref().is_none_or(|course| !course.is_shown()) {
                    show_address(&text);
                }
                self.show_share(text);
            }
            Some(Wanted::File) => self.ask_for_files(context, &Asked::Save(Box::new(run))),
            Some(Wanted::Check(hash)) => {
                let same = "This is the run of the address: the same seed, the same deeds, the same hash.";
                let other = "The address was made by another version of Quorate: this run is not exactly the same.";
                self.remark = Some(if hash == run.hash { same.into() } else { other.into() });
            }
            None => {}
        }
    }

    pub(super) fn open(&mut self, schedule: Schedule, moment: Time) {
        self.dialog = None;
        self.guide = Guide::Away;
        self.wait_for(moment);
        self.say(Command::Open(schedule, moment));
    }

    fn wait_for(&mut self, moment: Time) {
        self.wait_with(format!("The run is played again, up to {}.", words::moment(moment)));
    }

    /// The words in place of the stage while a run is played again.
    pub(super) fn wait(&self) -> Html {
        let Some((_, sentence)) = &self.opening else { return html! {} };
        html! {
            <div class="shell-stage again" role="status">
                <div>
                    <h2>{sentence}</h2>
                    <p>{"It is computed here from its seed and from what was done to it."}</p>
                </div>
            </div>
        }
    }

    /// Shows a sentence until another run has come.
    pub(super) fn wait_with(&mut self, sentence: String) {
        // The run that the Worker begins by itself is the first, whether it was seen yet or not.
        self.opening = Some((self.model.borrow().playback.run.max(1), sentence));
    }

    /// Opens the run of the address, if it holds one.
    pub(super) fn open_address(&mut self, context: &Context<Self>) {
        let Some(text) = address() else { return };
        if let Some(invitation) = Invitation::read(&text) {
            self.accept(context, invitation);
            return;
        }
        if let Some(Seed { seed, mode, moment }) = share::seed(&text) {
            self.guide = Guide::Away;
            self.wait_for(moment);
            self.say(Command::Seed(seed, mode, moment));
            return;
        }
        match share::decode(&text) {
            Ok(shared) => {
                self.open(shared.schedule, shared.moment);
                // The run that the Worker begins by itself is the first, whether it was seen yet or not.
                let before = self.model.borrow().playback.run.max(1);
                if StageView::ALL.contains(&shared.look.view) {
                    self.model.borrow_mut().stage = shared.look.view;
                }
                self.marks_to_come = Some((before, shared.look.selection, shared.bookmarks));
                if let Some(hash) = shared.hash {
                    self.want(Wanted::Check(hash));
                }
            }
            Err(error) => self.remark = Some(error.to_string()),
        }
    }

    /// What the page around this one may ask for: `quorate play`, `pause`, `step`, `back`, `seek MS` and `open TEXT`.
    pub(super) fn hear_parent(&mut self, line: &str) {
        let Some(line) = line.strip_prefix("quorate ").filter(|_| self.embedded) else { return };
        match line.split_once(' ').unwrap_or((line, "")) {
            ("play", _) => self.say(Command::Play),
            ("pause", _) => self.say(Command::Pause),
            ("step", _) => self.say(Command::Step),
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

/// Opens the file that is dropped on the page.
pub(super) fn dropped(tell: &Tell) -> Callback<DragEvent> {
    let tell = tell.clone();
    Callback::from(move |event: DragEvent| {
        event.prevent_default();
        if let Some(file) = event.data_transfer().and_then(|data| data.files()).and_then(|files| files.get(0)) {
            let tell = tell.clone();
            read(&file, move |text| tell.emit(Msg::OpenText(text.unwrap_or_default())));
        }
    })
}
