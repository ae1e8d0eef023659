//! The playground's root component. It owns the model, talks to the simulator and lays out the panels. Every user
//! action arrives here as a message, and changes are published as a new model revision at most ten times a second.

mod actions;
mod layout;
mod lessons;
mod runs;
mod saving;

use std::cell::RefCell;
use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::Timeout;
use gloo::utils::window;
use quorate_core::event::EventKind;
use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_core::view::TreePair;
use quorate_sim::player::{Command, Playback, Speed, Update};
use quorate_sim::{Action, Schedule};
use wasm_bindgen::JsCast;
use web_sys::MessageEvent;
use yew::prelude::*;

use crate::components::key_listener::on_shortcut;
use crate::components::panes::{Pane, Panes};
use crate::components::shortcuts::Shortcut;
use crate::components::story::spoken;
use crate::model::pacing::{Request, Response};
use crate::model::{Model, Selection, Snapshot, StageView};
use crate::platform::browser::{
    after, is_embedded, media_matches, now_ms, on_mouse_choice, on_mouse_press, post_to_parent,
};
use crate::platform::worker::{self, Link};
use crate::playground::files::protocol::{FileRequest, FileResponse};
use crate::playground::lesson::course::Course;
use crate::playground::lesson::progress::Progress;
use crate::playground::msg::{Dialog, LessonMsg, Msg};
use crate::playground::panels::dialogs::modal::OpenDialog;
use crate::playground::panels::props::PanelProps;
use crate::playground::recovery;
use crate::text::{describe, format};
use crate::views::common::msg::ViewMsg;
use crate::views::merkle;
use crate::views::raft::comparison;

/// Minimum interval between screen reader announcements during playback, in milliseconds.
const ANNOUNCE_MS: f64 = 1_000.0;
/// Minimum interval between panel redraws, in milliseconds. The canvases redraw independently.
const REFRESH_MS: f64 = 100.0;

/// The purpose for which the run was requested from the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Export {
    /// Show its URL.
    Address,
    /// Save it as a file.
    File,
    /// Compare its hash with the hash in the URL it was opened from.
    Check(u64),
}

/// The playground's properties.
#[derive(Clone, Default, PartialEq, Properties)]
pub(crate) struct Props {
    /// Called with the text of a demo file that the user has opened or dropped.
    #[prop_or_default]
    pub(crate) on_demo: Callback<String>,
    /// The text of a file to open at the start.
    #[prop_or_default]
    pub(crate) file: Option<AttrValue>,
}

/// The playground's root component.
#[derive(Default)]
pub(crate) struct App {
    model: Rc<RefCell<Model>>,
    revision: u64,
    drawn_at_ms: f64,
    refresh: Option<Timeout>,
    /// The worker that runs the simulator; `None` while a recording is playing.
    simulator: Option<Link>,
    /// The worker that reads and writes files and plays recordings; `None` while it is not needed.
    files: Option<Link>,
    failure: Option<String>,
    /// Actions sent to the simulator since its last frame.
    pending_actions: Vec<Action>,
    remark: Option<String>,
    /// A count of client selections on the stage, and the client selected last.
    selected_client: (u32, &'static str),
    /// The latest screen reader announcement and its time.
    announcement: (String, f64),
    dialog: Option<Dialog>,
    /// The number of times a dialog has been opened.
    openings: u32,
    /// The key that was last requested or selected. Outside lessons, the drawings are about it.
    recent_key: Option<Key>,
    /// The most recently started lesson.
    course: Option<Course>,
    /// The lesson that is loading.
    pending_lesson: lessons::PendingLesson,
    /// The simulator that tries the solution of a teacher's lesson.
    rehearsal: Option<Link>,
    progress: Progress,
    saving: saving::Saving,
    /// A run number, and the message that replaces the stage until a later run arrives.
    opening: Option<(u32, String)>,
    export: Option<Export>,
    /// The requested speed, until the simulator confirms it. Two quick presses then change it by two steps.
    pending_speed: Option<Speed>,
    /// A run number, and the selection and bookmarks to restore when a later run arrives.
    pending_marks: Option<(u32, Selection, Vec<Time>)>,
    /// The run as encoded by `share`; empty if it is too long.
    address: AttrValue,
    embedded: bool,
    panes: Panes,
    /// A run number, and the Merkle trees requested for that run.
    trees: (u32, Option<TreePair>),
    /// The view that the simulator narrates for.
    narrated_view: Option<StageView>,
    theme: u32,
    reduced_motion: bool,
    _listeners: Vec<EventListener>,
}

impl Component for App {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let link = context.link().clone();
        let keys = on_shortcut(move |shortcut| link.send_message(Msg::Shortcut(shortcut)));
        let link = context.link().clone();
        let addresses = EventListener::new(&window(), "hashchange", move |_| link.send_message(Msg::Address));
        let link = context.link().clone();
        let parent = EventListener::new(&window(), "message", move |event| {
            let line = event.dyn_ref::<MessageEvent>().and_then(|message| message.data().as_string());
            if let Some(line) = line {
                link.send_message(Msg::Parent(line));
            }
        });
        let mut app = Self {
            progress: Progress::kept(),
            embedded: is_embedded(),
            panes: Panes::load_or("quorate.panes", |_| false),
            reduced_motion: media_matches("(prefers-reduced-motion: reduce)"),
            _listeners: vec![keys, on_mouse_press(), on_mouse_choice(), addresses, parent],
            ..Self::default()
        };
        app.panes.set_aside(app.embedded);
        app.simulate(context);
        if app.reduced_motion {
            app.send(Command::Pause);
        }
        app.open_address(context);
        if let Some(text) = &context.props().file {
            app.open_text(context, text.to_string());
        }
        app
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let has_no_simulator = self.model.borrow().is_real || self.failure.is_some();
        if has_no_simulator
            && matches!(msg, Msg::NewRun(_) | Msg::OpenText(_) | Msg::Address | Msg::Lesson(LessonMsg::Begin(_)))
        {
            self.simulate(context);
        }
        match msg {
            Msg::Update(Some(Response { update, pacing })) => {
                self.model.borrow_mut().pacing = pacing;
                return self.handle_update(context, update);
            }
            Msg::Files(Some(FileResponse::Seen(update))) => return self.handle_update(context, update),
            Msg::Update(None) => {
                self.failure = Some(recovery::sentence(&self.model.borrow()));
                self.simulator = None;
            }
            Msg::Files(response) => self.handle_file_response(context, response),
            Msg::Refresh => self.refresh = None,
            Msg::Shortcut(Shortcut::Save) if self.failure.is_some() => self.save_failed_run(context),
            Msg::Shortcut(shortcut) => self.shortcut(shortcut),
            Msg::View(msg) => return self.handle_view_message(msg),
            Msg::Speed(speed) => self.send(Command::Speed(speed)),
            Msg::NewRun(setting) => self.new_run(*setting),
            Msg::Change(setting) => {
                self.dialog = None;
                self.send(Command::Change(*setting));
            }
            Msg::Workload(workload) => self.set_workload(workload),
            Msg::Asking(consistency) => self.set_request_options(consistency),
            Msg::Close(dialog) => self.dialog = self.dialog.filter(|open| *open != dialog),
            Msg::Closed(opening) => self.dialog = self.dialog.filter(|_| opening != self.openings),
            Msg::Seek(moment) => self.seek(moment),
            Msg::Branch(id) => self.send(Command::Branch(id)),
            Msg::Address => self.open_address(context),
            Msg::Lesson(msg) => self.learn(context, msg),
            Msg::OpenText(text) => self.open_text(context, text),
            Msg::Parent(line) => self.handle_parent_message(&line),
            Msg::Taken(taken) => self.take(taken),
        }
        self.redraw()
    }

    fn rendered(&mut self, context: &Context<Self>, _: bool) {
        self.save(context);
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let snapshot = Snapshot { model: Rc::clone(&self.model), revision: self.revision };
        let dispatch = context.link().callback(|msg: Msg| msg);
        let panel = PanelProps { snapshot: snapshot.clone(), dispatch: dispatch.clone() };
        let model = self.model.borrow();
        let state = if model.frames == 0 || model.playback.settling { "starting" } else { "ready" };
        let course = self.course.as_ref().filter(|course| course.is_shown() && !model.is_real);
        let is_solved = course.is_some_and(|course| course.reached().is_some());
        let classes = classes!(
            "frame",
            "app",
            self.embedded.then_some("embed"),
            course.map(|_| "learning"),
            is_solved.then_some("solved")
        );
        html! {
            <div class={classes} data-pane={self.panes.current.name()} data-open={self.panes.open_names()} data-state={state}
                ondragover={|event: DragEvent| event.prevent_default()} ondrop={runs::dropped(&dispatch)}>
                {self.frame(&panel, course)}
                <p class="spoken" aria-live="polite">{self.announcement.0.clone()}</p>
                <p class="unseen" role="status">{course.map(Course::spoken)}</p>
                if let Some(dialog) = self.dialog {
                    <OpenDialog key={self.openings} opening={self.openings} {dialog} {snapshot} run={self.address.clone()}
                        course={course.cloned()} progress={self.progress.clone()} remark={self.remark.clone()} dispatch={dispatch} />
                }
            </div>
        }
    }
}

impl App {
    /// Starts a new simulator.
    fn simulate(&mut self, context: &Context<Self>) {
        let link = context.link().clone();
        self.model = Rc::default();
        self.trees = (0, None);
        (self.files, self.narrated_view) = (None, None);
        let simulator = Link::open(worker::CLUSTER, move |update| link.send_message(Msg::Update(update)));
        self.failure =
            simulator.as_ref().err().map(|reason| format!("the simulated cluster could not start: {reason}"));
        self.simulator = simulator.ok();
    }

    /// Handles a user action in a view. Returns true to redraw the panels.
    fn handle_view_message(&mut self, msg: ViewMsg) -> bool {
        match msg {
            ViewMsg::Select(selection) => self.select(selection),
            ViewMsg::Inspect(selection) => self.inspect(selection),
            ViewMsg::ToggleMark(node) => self.model.borrow_mut().toggle_mark(&node),
            ViewMsg::Mark(nodes) => self.model.borrow_mut().marked = nodes,
            ViewMsg::Asker(client) => self.selected_client = (self.selected_client.0 + 1, client),
            ViewMsg::Do(actions) => self.act(actions),
            ViewMsg::Look(selection, moment) => {
                self.panes.reveal(Pane::Inspector);
                self.select(selection);
                self.seek(moment);
            }
            ViewMsg::Show(view) => self.show_view(view),
            ViewMsg::Layers(names) => self.model.borrow_mut().focus.layers = Some(names),
            ViewMsg::Annotate(edit) => self.model.borrow_mut().focus.annotations.apply(edit),
            ViewMsg::Trees(pair) => self.model.borrow_mut().trees_chosen = Some(pair),
            ViewMsg::Versions(pair) => self.model.borrow_mut().versions_chosen = pair,
            ViewMsg::Compare => {
                let (schedule, end) = comparison::example();
                self.open(schedule, end);
            }
            ViewMsg::Diagram(change) => {
                if !self.model.borrow_mut().move_camera(change, now_ms()) {
                    return false;
                }
            }
            ViewMsg::Hold(is_held) => self.send(Request::Hold(is_held)),
            ViewMsg::Settings => self.shortcut(Shortcut::NewRun),
        }
        self.redraw()
    }

    /// Sends a request to the simulator, or a command to the worker that plays the recording.
    fn send(&mut self, request: impl Into<Request>) {
        let request = request.into();
        self.simulator.iter().for_each(|simulator| simulator.say(&request));
        let Request::Command(command) = request else { return };
        if let Command::Speed(speed) = *command {
            self.pending_speed = Some(speed);
        }
        // Any other playback command cancels a pending seek.
        if matches!(*command, Command::Play | Command::Pause | Command::Step | Command::Until(_) | Command::Branch(_)) {
            self.model.borrow_mut().sought = None;
        }
        if let (None, Some(files)) = (&self.simulator, &self.files) {
            files.say(&FileRequest::Play(command));
        }
    }

    /// Forwards an already encoded command to the simulator.
    fn forward(&self, command: &[u8]) {
        self.simulator.iter().for_each(|simulator| simulator.pass_on(&Request::wrap_encoded(command)));
    }

    /// Handles an update from the simulator. Returns true to redraw the panels now; otherwise a redraw follows shortly.
    fn handle_update(&mut self, context: &Context<Self>, update: Update) -> bool {
        if let Update::Shared(run) = update {
            self.shared(context, *run);
            return self.redraw();
        }
        let was_solved = self.proof().is_some();
        if let Update::Frame(frame) = &update {
            if !self.handle_lesson_frame(frame) {
                return false;
            }
            self.opening.take_if(|(before, _)| frame.playback.run > *before);
            self.pending_actions.clear();
            if self.model.borrow().topic != self.topic() {
                self.watch_key();
            }
            // If a requested change was skipped, show the reason where the user requested it.
            let spared = frame.events.iter().rfind(|event| matches!(event.kind, EventKind::ChangeSpared { .. }));
            self.remark = spared.map(describe::event).or_else(|| self.remark.take());
        }
        let (now_ms, missed) = (now_ms(), self.model.borrow().playback.missed);
        self.model.borrow_mut().absorb(update, now_ms);
        let Playback { run, now, playing, speed, missed: misses, .. } = self.model.borrow().playback;
        self.pending_speed.take_if(|pending| *pending == speed);
        if self.embedded {
            post_to_parent(&format!("quorate at {} {}", now.as_ms(), if playing { "playing" } else { "paused" }));
        }
        if now == Time::ZERO + Schedule::DURATION_MAX {
            self.remark = Some("The run has reached its limit of one day.".into());
        }
        if let Some(condition) = misses.filter(|_| missed != misses) {
            self.remark = Some(format!("Gave up after a minute of waiting until {}.", format::condition(condition)));
        }
        if let Some((_, selection, bookmarks)) = self.pending_marks.take_if(|(before, ..)| run > *before) {
            self.model.borrow_mut().bookmarks = bookmarks.into_iter().collect();
            self.show(selection);
            return self.redraw();
        }
        if let Some(operation) = self.proof().filter(|_| !was_solved) {
            self.show(Selection::Operation(operation));
            return self.redraw();
        }
        let is_there = self.model.borrow_mut().sought.take_if(|sought| *sought == now).is_some();
        if is_there {
            // The key that the selection refers to may only be known now.
            self.watch_key();
            return self.redraw();
        }
        let waits_ms = REFRESH_MS - (now_ms - self.drawn_at_ms);
        if waits_ms <= 0.0 || self.model.borrow().frames <= 1 {
            return self.redraw();
        }
        let link = context.link().clone();
        self.refresh.get_or_insert_with(|| after(waits_ms, move || link.send_message(Msg::Refresh)));
        false
    }

    fn redraw(&mut self) -> bool {
        self.watch_trees();
        let view = self.model.borrow().stage;
        if self.narrated_view.replace(view) != Some(view) {
            self.send(Request::View(view));
        }
        self.revision += 1;
        self.drawn_at_ms = now_ms();
        let model = self.model.borrow();
        if !model.playback.playing || self.remark.is_some() || self.drawn_at_ms - self.announcement.1 >= ANNOUNCE_MS {
            self.announcement = (spoken(&model, self.remark.as_deref()), self.drawn_at_ms);
        }
        true
    }

    /// Watches the Merkle trees that the stage shows, if they have changed.
    fn watch_trees(&mut self) {
        let wanted = (self.model.borrow().playback.run, merkle::wanted(&self.model.borrow()));
        if wanted != self.trees {
            self.send(Command::WatchTrees(wanted.1.clone()));
            self.trees = wanted;
        }
    }
}
