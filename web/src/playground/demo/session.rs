//! A demo on a simulator, as its page and its handout show it. An action of the viewer forks the script.

use std::cell::RefCell;
use std::rc::Rc;

use gloo::render::{AnimationFrame, request_animation_frame};
use gloo::timers::callback::Timeout;
use quorate_sim::ClientOperation::{Get, Put};
use quorate_sim::player::Command;
use quorate_sim::{Action, Schedule};
use yew::prelude::*;

use super::control::Positions;
use super::file::Demo;
use super::presenter::Presenter;
use crate::components::inspector::Inspector;
use crate::model::pacing::{Request, Response};
use crate::model::{Model, Selection, Snapshot, StageView};
use crate::platform::browser::{media_matches, now_ms};
use crate::platform::worker::{self, Link};
use crate::playground::share::{self, Look, Shared};
use crate::views::catalog;
use crate::views::common::msg::ViewMsg;
use crate::views::stage::Stage;

/// The interval between renderings while time moves, in milliseconds. The canvas repaints by itself.
pub(crate) const REFRESH_MS: u32 = 100;

/// An event that a page passes on to its session.
pub(crate) enum SessionMsg {
    /// A message from the simulator; `None` if it has failed.
    Response(Option<Box<Response>>),
    /// A request for the simulator.
    Send(Request),
    /// An action on the stage or in the inspector.
    View(ViewMsg),
    /// The viewer has moved the step's time to a position from 0 to 1.
    Drag(f64),
    /// An animation frame.
    Tick,
    /// A rendering is due.
    Refresh,
    /// Closes the inspector.
    Close,
}

pub(crate) struct Session {
    pub(crate) presenter: Presenter,
    /// The model on display. While a step is being prepared, it is a frozen copy.
    pub(crate) shown: Snapshot,
    /// The simulator, or the reason why there is none.
    pub(crate) simulator: Result<Link, String>,
    model: Rc<RefCell<Model>>,
    on_msg: Callback<SessionMsg>,
    is_inspecting: bool,
    held_since_ms: Option<f64>,
    frame: Option<AnimationFrame>,
    refresh: Option<Timeout>,
}

impl Session {
    pub(crate) fn new(demo: Rc<Demo>, on_msg: Callback<SessionMsg>) -> Self {
        let receive = on_msg.reform(SessionMsg::Response);
        let simulator = Link::open(worker::CLUSTER, move |response| receive.emit(response));
        Self {
            presenter: Presenter::new(demo),
            shown: Snapshot { model: Rc::default(), revision: 0 },
            simulator: simulator.map_err(|cause| format!("The simulator could not start: {cause}")),
            model: Rc::default(),
            on_msg,
            is_inspecting: false,
            held_since_ms: None,
            frame: None,
            refresh: None,
        }
    }

    /// Goes to a step of the script. Fails if the file is invalid with these control positions.
    pub(crate) fn go(&mut self, step: usize, chosen: &Positions, animate: bool) -> Result<(), String> {
        let mut model = self.model.borrow_mut();
        (model.selection, model.marked, self.is_inspecting) = Default::default();
        self.shown.model = Rc::new(RefCell::new(model.clone()));
        // The canvas keeps its old properties unless the revision changes.
        self.shown.revision += u64::from(self.shown.revision > 0);
        self.presenter.go(step, chosen, animate).map(|commands| self.send(commands))
    }

    /// Returns true if the page must be rendered.
    pub(crate) fn update(&mut self, msg: SessionMsg) -> bool {
        match msg {
            SessionMsg::Response(Some(response)) => return self.absorb(*response),
            SessionMsg::Response(None) => {
                self.simulator = Err("The simulator has stopped. Reload the page to continue.".into());
                return true;
            }
            SessionMsg::Tick => {
                self.frame = None;
                let command = self.held_since_ms.is_none().then(|| self.presenter.tick(now_ms()));
                self.send(command.flatten());
                return false;
            }
            SessionMsg::View(ViewMsg::Hold(is_held)) => {
                let since_ms = std::mem::replace(&mut self.held_since_ms, is_held.then(now_ms));
                self.presenter.postpone(since_ms.map_or(0.0, |since_ms| now_ms() - since_ms));
                self.send([Request::Hold(is_held)]);
                self.on_msg.emit(SessionMsg::Tick);
            }
            SessionMsg::Refresh => self.refresh = None,
            _ if self.presenter.is_preparing() => {}
            SessionMsg::Send(request) => self.send([request]),
            SessionMsg::View(msg) => self.touch(msg),
            SessionMsg::Drag(position) => {
                self.presenter.drag(position);
                self.on_msg.emit(SessionMsg::Tick);
            }
            SessionMsg::Close => self.inspect(None),
        }
        self.publish()
    }

    pub(crate) fn send(&self, requests: impl IntoIterator<Item = impl Into<Request>>) {
        if let Ok(simulator) = &self.simulator {
            requests.into_iter().for_each(|request| simulator.say(&request.into()));
        }
    }

    /// Renders the stage, and the inspector if it is open.
    pub(crate) fn stage(&self, theme: u32) -> Html {
        let close = self.is_inspecting.then(|| self.on_msg.reform(|_| SessionMsg::Close));
        stage(&self.shown, self.on_msg.reform(SessionMsg::View), close, theme)
    }

    /// Renders the buttons of a fork.
    pub(crate) fn playback_buttons(&self) -> Html {
        let model = self.shown.model.borrow();
        let sends = |request: Request| self.on_msg.reform(move |_| SessionMsg::Send(request.clone()));
        let (label, command) = if model.playback.playing { ("Pause", Command::Pause) } else { ("Play", Command::Play) };
        html! {<>
            <button class="button quiet" onclick={sends(command.into())}>{label}</button>
            if model.pacing.can_undo { <button class="button quiet" onclick={sends(Request::Undo)}>{"Undo"}</button> }
        </>}
    }

    /// Returns the URL fragment of the sandbox with the fork, or else with the cluster at the end of the step.
    pub(crate) fn sandbox_fragment(&self) -> Option<String> {
        let model = self.shown.model.borrow();
        let end = if self.presenter.is_forked() { model.playback.now } else { self.presenter.end()? };
        let steps = model.record.steps.iter().take_while(|step| step.at <= end).cloned().collect();
        let look =
            Look { view: model.stage, selection: model.topic.clone().map_or(Selection::Nothing, Selection::Key) };
        let schedule = Schedule { setting: model.setting.clone(), steps };
        Some(share::encode(&Shared { schedule, moment: end, hash: None, look, bookmarks: Vec::new() }))
    }

    fn absorb(&mut self, response: Response) -> bool {
        let was_preparing = self.presenter.is_preparing();
        self.model.borrow_mut().pacing = response.pacing;
        let commands = self.presenter.absorb(response.update, &mut self.model.borrow_mut(), now_ms());
        self.send(commands);
        let (tick, refresh) = (self.on_msg.clone(), self.on_msg.clone());
        self.frame.get_or_insert_with(|| request_animation_frame(move |_| tick.emit(SessionMsg::Tick)));
        self.refresh.get_or_insert_with(|| Timeout::new(REFRESH_MS, move || refresh.emit(SessionMsg::Refresh)));
        (was_preparing || self.presenter.is_still()) && self.publish()
    }

    /// Shows the model, unless it is passing through states that must not be seen.
    fn publish(&mut self) -> bool {
        let is_ready = self.presenter.end().is_some() && !self.presenter.is_preparing();
        if is_ready {
            self.shown = Snapshot { model: Rc::clone(&self.model), revision: self.shown.revision + 1 };
        }
        is_ready
    }

    fn touch(&mut self, msg: ViewMsg) {
        match msg {
            ViewMsg::Do(actions) => {
                self.fork();
                actions.first().into_iter().for_each(|action| turn_to(&mut self.model.borrow_mut(), action));
                self.send([Command::Watch(self.model.borrow().key_to_watch())]);
                self.send([Request::Act(actions), Command::Play.into()]);
            }
            ViewMsg::Look(selection, moment) => {
                self.fork();
                self.inspect(Some(selection));
                self.send([Command::Pause, Command::Seek(moment)]);
            }
            // Opening a menu must not turn the drawing away from what the sentence is about.
            ViewMsg::Select(
                Selection::Nothing | Selection::Node(_) | Selection::Link(..) | Selection::RegionLink(_),
            ) if !self.is_inspecting => {}
            ViewMsg::Select(selection) | ViewMsg::Inspect(selection) => self.inspect(Some(selection)),
            ViewMsg::ToggleMark(node) => self.model.borrow_mut().toggle_mark(&node),
            ViewMsg::Annotate(edit) => self.model.borrow_mut().focus.annotations.apply(edit),
            ViewMsg::Mark(nodes) => self.model.borrow_mut().marked = nodes,
            _ => {}
        }
    }

    /// Leaves the script. The step's layers might hide the consequences of an action.
    fn fork(&mut self) {
        let mut model = self.model.borrow_mut();
        if let Some(drawing) = catalog::drawing(model.stage).filter(|_| !self.presenter.is_forked()) {
            let shown = drawing.layers.iter().filter(|layer| layer.is_default || model.focus.shows(layer));
            model.focus.layers = Some(shown.map(|layer| layer.name.into()).collect());
            self.presenter.fork(&mut model);
            self.send([Request::View(model.stage)]);
        }
    }

    fn inspect(&mut self, selection: Option<Selection>) {
        self.is_inspecting = selection.is_some();
        self.model.borrow_mut().select(selection.unwrap_or_default());
        self.send([Command::Watch(self.model.borrow().key_to_watch())]);
    }
}

/// Renders the stage, and the inspector if there is a callback that closes it.
pub(crate) fn stage(
    shown: &Snapshot,
    dispatch: Callback<ViewMsg>,
    close: Option<Callback<MouseEvent>>,
    theme: u32,
) -> Html {
    let reduced_motion = media_matches("(prefers-reduced-motion: reduce)");
    html! {<>
        <div class="demo-stage"><Stage snapshot={shown.clone()} dispatch={&dispatch} {theme} {reduced_motion} /></div>
        if let Some(onclick) = close {
            <section class="demo-inspector" aria-label="Inspector">
                <button class="icon-button pane-close" {onclick} aria-label="Hide the details">{"×"}</button>
                <Inspector snapshot={shown.clone()} {dispatch} />
            </section>
        }
    </>}
}

/// Makes the drawing follow the key of a request, and gossip the node of a fault.
pub(crate) fn turn_to(model: &mut Model, action: &Action) {
    match action {
        Action::Client { operation: Get { key } | Put { key, .. }, .. } => model.topic = Some(key.clone()),
        _ if model.stage != StageView::Gossip => {}
        Action::Crash { node, .. } | Action::Stop { node } | Action::Pause { node } | Action::Restart { node } => {
            model.focus.nodes = vec![node.clone()];
        }
        Action::Partition { groups } => model.focus.nodes = groups.iter().flatten().take(1).cloned().collect(),
        _ => {}
    }
}
