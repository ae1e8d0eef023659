//! The page as a whole: holds the model, speaks with the world, and lays the panels out. What a person does anywhere on
//! the page arrives here as one message; what changes goes out as one revision of the model, at most ten times a second.

mod deeds;
mod lessons;
mod runs;

use std::cell::RefCell;
use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::Timeout;
use gloo::utils::window;
use quorate_core::event::EventKind;
use quorate_core::sim::player::{Command, Playback, Speed, Update};
use quorate_core::sim::{Action, Schedule};
use quorate_core::time::Time;
use quorate_core::view::TreePair;
use wasm_bindgen::JsCast;
use web_sys::MessageEvent;
use yew::prelude::*;

use crate::browser::{
    is_embedded, is_first_visit, media_matches, now_ms, on_mouse_choice, on_mouse_press, tell_parent,
};
use crate::canvas::Snapshot;
use crate::files::{Asked, FileAnswer};
use crate::keyboard::on_shortcut;
use crate::keys::Shortcut;
use crate::lesson::course::Course;
use crate::lesson::progress::Progress;
use crate::model::camera::Change;
use crate::model::{Model, Selection};
use crate::msg::{Dialog, Guide, Msg, Pane};
use crate::panel::dialog::OpenDialog;
use crate::panel::guide::GuidePanel;
use crate::panel::lesson::LessonPanel;
use crate::panel::{
    PanelProps, console::Console, faults::Faults, header::Header, inspector::Inspector, lanes::LanesPane,
};
use crate::panel::{stage::StageBeside, stage::StagePane, story::spoken, tabs::TabBar, transport::Transport};
use crate::stage::merkle;
use crate::worker::{self, Link};
use crate::{breakdown, compare, say, words};

/// What is read aloud is another sentence at most this often while time passes, in milliseconds.
const SPEECH_MS: f64 = 1_000.0;
/// Panels are drawn anew at most this often, in milliseconds; the canvases have their own pace.
const REFRESH_MS: f64 = 100.0;

/// Why the run was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    /// To show its address.
    Address,
    /// To save it.
    File,
    /// To hold its hash against the one that it had elsewhere.
    Check(u64),
}

/// The page.
pub struct App {
    model: Rc<RefCell<Model>>,
    revision: u64,
    drawn_at_ms: f64,
    refresh: Option<Timeout>,
    /// Where the simulated cluster runs; nothing while a recording is played.
    world: Option<Link>,
    /// Who reads and writes files, and plays recordings; nothing while there is nothing of that to do.
    files: Option<Link>,
    failure: Option<String>,
    /// What was done to the cluster since its last picture.
    unanswered: Vec<Action>,
    remark: Option<String>,
    /// The client that was chosen on the stage last, and the number of such choices.
    asker: (u32, &'static str),
    /// The newest sentence, and when it was said.
    said: (String, f64),
    dialog: Option<Dialog>,
    /// The number of times that a dialog was opened.
    openings: u32,
    guide: Guide,
    /// The lesson that was begun last.
    course: Option<Course>,
    /// The lesson that is being read.
    expected: lessons::Expected,
    progress: Progress,
    /// The sentence in place of the stage until another run than this one has come.
    opening: Option<(u32, String)>,
    wanted: Option<Wanted>,
    /// The speed that was asked for, until it has come: who presses twice means two steps.
    speed_to_come: Option<Speed>,
    /// What is selected and which moments are marked once a run after this one has come.
    marks_to_come: Option<(u32, Selection, Vec<Time>)>,
    /// The run as `share` writes it; empty if it is too long.
    address: AttrValue,
    embedded: bool,
    pane: Pane,
    /// Whether the inspector is open where it covers the stage.
    drawer: bool,
    /// The hash trees that were asked for, and of which run.
    trees: (u32, Option<TreePair>),
    theme: u32,
    reduced_motion: bool,
    _listeners: [EventListener; 5],
}

impl Component for App {
    type Message = Msg;
    type Properties = ();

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
            model: Rc::default(),
            revision: 0,
            drawn_at_ms: 0.0,
            refresh: None,
            world: None,
            files: None,
            failure: None,
            unanswered: Vec::new(),
            remark: None,
            asker: (0, ""),
            said: (String::new(), 0.0),
            dialog: None,
            openings: 0,
            guide: if is_first_visit() { Guide::Welcome } else { Guide::Away },
            course: None,
            expected: lessons::Expected::default(),
            progress: Progress::kept(),
            opening: None,
            wanted: None,
            speed_to_come: None,
            marks_to_come: None,
            address: AttrValue::default(),
            embedded: is_embedded(),
            pane: Pane::default(),
            drawer: false,
            trees: (0, None),
            theme: 0,
            reduced_motion: media_matches("(prefers-reduced-motion: reduce)"),
            _listeners: [keys, on_mouse_press(), on_mouse_choice(), addresses, parent],
        };
        app.simulate(context);
        if app.reduced_motion {
            app.say(Command::Pause);
        }
        app.open_address(context);
        app
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let has_no_world = self.model.borrow().is_real || self.failure.is_some();
        if has_no_world && matches!(msg, Msg::NewRun(_) | Msg::OpenText(_) | Msg::Address) {
            self.simulate(context);
        }
        match msg {
            Msg::Heard(Some(update)) | Msg::Files(Some(FileAnswer::Seen(update))) => return self.hear(context, update),
            Msg::Heard(None) => {
                self.failure = Some(breakdown::sentence(&self.model.borrow()));
                self.world = None;
            }
            Msg::Files(told) => self.hear_of_files(told),
            Msg::Refresh => self.refresh = None,
            // Nobody else knows the run any more.
            Msg::Shortcut(Shortcut::Save) if self.failure.is_some() => {
                let run = breakdown::run(&self.model.borrow(), &self.unanswered);
                self.ask_for_files(context, &Asked::Save(Box::new(run)));
            }
            Msg::Shortcut(shortcut) => self.shortcut(shortcut),
            Msg::Select(selection) => self.select(selection),
            Msg::ToggleMark(node) => self.model.borrow_mut().toggle_mark(&node),
            Msg::Mark(nodes) => self.model.borrow_mut().marked = nodes,
            Msg::Asker(client) => self.asker = (self.asker.0 + 1, client),
            Msg::Do(actions) => self.act(actions),
            Msg::Use(tool) => self.use_tool(tool),
            Msg::Speed(speed) => self.set_pace(speed),
            Msg::NewRun(setting) => self.new_run(*setting),
            Msg::Change(setting) => {
                self.dialog = None;
                self.say(Command::Change(*setting));
            }
            Msg::Workload(workload) => self.let_work(workload),
            Msg::Asking(asking) => self.ask_so(asking),
            Msg::Close(dialog) => self.dialog = self.dialog.filter(|open| *open != dialog),
            Msg::Closed(opening) => self.dialog = self.dialog.filter(|_| opening != self.openings),
            Msg::Seek(moment) => self.seek(moment),
            Msg::Look(selection, moment) => {
                self.select(selection);
                self.seek(moment);
            }
            Msg::Branch(id) => self.say(Command::Branch(id)),
            Msg::Address => self.open_address(context),
            Msg::Lesson(msg) => self.learn(context, msg),
            Msg::OpenText(text) => self.ask_for_files(context, &Asked::Open(text)),
            Msg::Parent(line) => self.hear_parent(&line),
            Msg::Taken(taken) => self.take(taken),
            Msg::Guide(guide) => self.guide = guide,
            Msg::TourHelp => self.help_tour(),
            Msg::TourNext => self.go_on_tour(),
            Msg::Pane(pane) => self.pane = pane,
            Msg::Overview => {
                self.select(Selection::Nothing);
                self.drawer = !self.drawer;
            }
            Msg::View(view) => self.show_view(view),
            Msg::Trees(pair) => self.model.borrow_mut().trees_chosen = Some(pair),
            Msg::Compare => {
                let (schedule, end) = compare::example();
                self.open(schedule, end);
            }
            Msg::Remark(text) => self.remark = Some(text),
            // The canvas sees it at its next turn; panels need not be drawn for every move of a pointer.
            Msg::Diagram(change) => {
                let mut model = self.model.borrow_mut();
                let is_focus = matches!(change, Change::Focus(_));
                let (now, speed) = (model.now(now_ms()), model.playback.speed);
                model.camera.apply(change, now, speed);
                if is_focus {
                    return false;
                }
            }
        }
        self.draw_anew()
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let snapshot = Snapshot { model: Rc::clone(&self.model), revision: self.revision };
        let tell = context.link().callback(|msg: Msg| msg);
        let panel = PanelProps { snapshot: snapshot.clone(), tell: tell.clone() };
        let model = self.model.borrow();
        let state = if model.frames == 0 || model.playback.settling { "starting" } else { "ready" };
        let course = self.course.as_ref().filter(|course| course.is_shown() && !model.is_real);
        let lesson = course.map(|course| Rc::clone(&course.handout));
        let is_solved = course.is_some_and(|course| course.reached().is_some());
        let classes = classes!(
            "app",
            self.embedded.then_some("embed"),
            course.map(|_| "learning"),
            is_solved.then_some("solved")
        );
        html! {
            <div class={classes} data-pane={self.pane.name()} data-state={state}
                data-drawer={self.drawer.then_some("open")} ondragover={|event: DragEvent| event.prevent_default()} ondrop={runs::dropped(&tell)}>
                <Header snapshot={snapshot.clone()} tell={tell.clone()} />
                {self.goal(&panel, course)}
                <aside class="left" aria-label="Break something, and talk to the cluster">
                    if model.is_real {
                        <p class="remark" role="status">{self.remark.clone()}</p>
                    } else {
                        if let Some(course) = course {
                            <LessonPanel course={course.clone()} progress={self.progress.clone()} tell={tell.clone()} />
                        } else if self.opening.is_none() {
                            <GuidePanel panel={panel.clone()} guide={self.guide} />
                        }
                        <Faults snapshot={snapshot.clone()} tell={tell.clone()} remark={self.remark.clone()} lesson={lesson.clone()} />
                        <Console {panel} {lesson} asker={self.asker} />
                    }
                </aside>
                <main>
                    <div class="stages">
                        {self.wait()}
                        <StagePane snapshot={snapshot.clone()} tell={tell.clone()} theme={self.theme}
                            reduced_motion={self.reduced_motion} failure={self.failure.clone()} />
                        if let Some(beside) = self.beside() {
                            <StageBeside snapshot={beside} tell={tell.clone()} theme={self.theme}
                                reduced_motion={self.reduced_motion} failure={None::<String>} />
                        }
                    </div>
                    <LanesPane snapshot={snapshot.clone()} tell={tell.clone()} theme={self.theme}
                        reduced_motion={self.reduced_motion} />
                    <Transport snapshot={snapshot.clone()} tell={tell.clone()} />
                </main>
                <aside class="right" aria-label="Inspector">
                    <Inspector snapshot={snapshot.clone()} tell={tell.clone()} />
                </aside>
                <TabBar pane={self.pane} tell={tell.clone()} />
                <p class="spoken" aria-live="polite">{self.said.0.clone()}</p>
                <p class="unseen" role="status">{course.map(Course::spoken)}</p>
                if let Some(dialog) = self.dialog {
                    <OpenDialog key={self.openings} opening={self.openings} {dialog} {snapshot} run={self.address.clone()}
                        course={course.cloned()} progress={self.progress.clone()} remark={self.remark.clone()} {tell} />
                }
            </div>
        }
    }
}

impl App {
    /// Begins a simulated world of its own.
    fn simulate(&mut self, context: &Context<Self>) {
        let link = context.link().clone();
        self.model = Rc::default();
        self.trees = (0, None);
        (self.files, self.failure) = (None, None);
        self.world = match Link::open(worker::CLUSTER, move |update| link.send_message(Msg::Heard(update))) {
            Ok(world) => Some(world),
            Err(reason) => {
                self.failure = Some(format!("the simulated cluster could not start: {reason}"));
                None
            }
        };
    }

    /// Says a command to the world, or to whoever plays the recording.
    fn say(&mut self, command: Command) {
        if let Command::Speed(speed) = command {
            self.speed_to_come = Some(speed);
        }
        // Whoever does something else with time does not wait for a moment any more.
        if matches!(command, Command::Play | Command::Pause | Command::Step | Command::Until(_) | Command::Branch(_)) {
            self.model.borrow_mut().sought = None;
        }
        match (&self.world, &self.files) {
            (Some(world), _) => world.say(&command),
            (None, Some(files)) => files.say(&Asked::Play(Box::new(command))),
            (None, None) => {}
        }
    }

    /// Passes a command on that has its wire form already.
    fn pass_on(&self, command: &[u8]) {
        self.world.iter().for_each(|world| world.pass_on(command));
    }

    /// Learns what the world says; says whether panels should be drawn anew now. If not, they will be soon.
    fn hear(&mut self, context: &Context<Self>, update: Update) -> bool {
        if let Update::Shared(run) = update {
            self.shared(context, *run);
            return self.draw_anew();
        }
        let was_solved = self.proof().is_some();
        if let Update::Frame(frame) = &update {
            if !self.hear_of_lesson(frame) {
                return false;
            }
            self.opening.take_if(|(before, _)| frame.playback.run > *before);
            self.unanswered.clear();
            // Whoever asked for a change that is not tried is told why where he asked.
            let spared = frame.events.iter().rfind(|event| matches!(event.kind, EventKind::ChangeSpared { .. }));
            self.remark = spared.map(say::event).or_else(|| self.remark.take());
        }
        let (now_ms, missed) = (now_ms(), self.model.borrow().playback.missed);
        self.model.borrow_mut().absorb(update, now_ms);
        let Playback { run, now, playing, speed, missed: misses, .. } = self.model.borrow().playback;
        self.speed_to_come.take_if(|to_come| *to_come == speed);
        self.keep_pace(now_ms);
        if self.embedded {
            tell_parent(&format!("quorate at {} {}", now.as_ms(), if playing { "playing" } else { "paused" }));
        }
        if now == Time::ZERO + Schedule::SPAN_MAX {
            self.remark = Some("A run lasts a day at most: this is its end.".into());
        }
        if let Some(condition) = misses.filter(|_| missed != misses) {
            self.remark = Some(format!("A minute later it has not happened that {}.", words::condition(condition)));
        }
        if let Some((_, selection, bookmarks)) = self.marks_to_come.take_if(|(before, ..)| run > *before) {
            self.model.borrow_mut().bookmarks = bookmarks.into_iter().collect();
            self.show(selection);
            return self.draw_anew();
        }
        if let Some(operation) = self.proof().filter(|_| !was_solved) {
            self.show(Selection::Operation(operation));
            return self.draw_anew();
        }
        let is_there = self.model.borrow_mut().sought.take_if(|sought| *sought == now).is_some();
        if is_there {
            // What is selected may be about a key that is known only now.
            self.watch_key();
            return self.draw_anew();
        }
        if let Guide::Tour(tour) = &mut self.guide
            && tour.look(&self.model.borrow())
        {
            return self.draw_anew();
        }
        let waits_ms = REFRESH_MS - (now_ms - self.drawn_at_ms);
        if waits_ms <= 0.0 || self.model.borrow().frames <= 1 {
            return self.draw_anew();
        }
        if self.refresh.is_none() {
            let link = context.link().clone();
            self.refresh = Some(Timeout::new(whole_ms(waits_ms), move || link.send_message(Msg::Refresh)));
        }
        false
    }

    fn draw_anew(&mut self) -> bool {
        self.watch_trees();
        self.revision += 1;
        self.drawn_at_ms = now_ms();
        let model = self.model.borrow();
        if !model.playback.playing || self.remark.is_some() || self.drawn_at_ms - self.said.1 >= SPEECH_MS {
            self.said = (spoken(&model, self.remark.as_deref()), self.drawn_at_ms);
        }
        true
    }

    /// Asks for the hash trees that the stage shows, if they are others than before.
    fn watch_trees(&mut self) {
        let wanted = {
            let model = self.model.borrow();
            (model.playback.run, merkle::wanted(&model))
        };
        if wanted != self.trees {
            self.say(Command::WatchTrees(wanted.1.clone()));
            self.trees = wanted;
        }
    }

    /// The branch beside, as a model of its own.
    fn beside(&self) -> Option<Snapshot> {
        let other = self.model.borrow().of_branch_beside()?;
        Some(Snapshot { model: Rc::new(RefCell::new(other)), revision: self.revision })
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a wait of at most a tenth of a second")]
fn whole_ms(wait_ms: f64) -> u32 {
    wait_ms.clamp(0.0, REFRESH_MS).ceil() as u32
}
