//! The dashboard's root component. It owns the connection, applies the stream to the model, and follows the address.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use gloo::events::EventListener;
use gloo::timers::callback::{Interval, Timeout};
use quorate_core::view::{LiveMessage, TreePairView, WatchView};
use quorate_sim::player::Update;
use yew::prelude::*;

use super::banner;
use super::connection::{self, Connection};
use super::drawings::Controls;
use super::failover::Contact;
use super::frame::Frame;
use super::keys;
use super::live::Live;
use super::raft_status::Group;
use super::recorder::Recorder;
use super::route::{KeysRoute, Route, TraceView};
use super::sign_in::User;
use crate::components::key_listener::on_shortcut;
use crate::components::panes::{Pane, Panes};
use crate::components::shortcuts::Shortcut;
use crate::model::live::cluster::Cluster;
use crate::model::{Model, Selection, Snapshot, StageView};
use crate::platform::browser::{after, focus_on, now_ms, toggle_theme, zone_ms};
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::merkle;

/// The minimum interval between redraws of a page with a drawing, in milliseconds.
const DRAWING_REFRESH_MS: f64 = 50.0;
/// The same for the other pages.
const PAGE_REFRESH_MS: f64 = 500.0;
/// The interval between connection checks, in milliseconds.
const TICK_MS: u32 = 200;
/// The maximum number of keys watched at once.
const KEYS_MAX: usize = 8;

/// A message to the dashboard.
pub enum Msg {
    /// A user action in a view or in the inspector.
    View(ViewMsg),
    /// A shortcut, or the button with the same effect.
    Shortcut(Shortcut),
    /// An event of the connection attempt with this number.
    Connection(u32, connection::Event),
    /// The connection check timer fired.
    Tick,
    /// The redraw timer fired.
    Refresh,
    /// The address changed.
    Navigated,
    /// The user entered a token.
    SignIn(String),
    /// The user signed out.
    SignOut,
    /// The node rejected the token of a request, or did not respond to it.
    Doubt,
    /// Start recording, or stop and save the recording.
    Record,
    /// The user dismissed the remark.
    Dismiss,
    /// The result of a poll of the Raft group; `None` when polling ends.
    Raft(Option<Result<Group, String>>),
    /// The result of a poll of two Merkle trees; `None` when polling ends.
    Trees(Option<Box<TreePairView>>),
}

/// The callbacks for the pages. They are created once, so that they compare equal and cause no redraws.
struct Callbacks {
    dispatch: Dispatch,
    shortcut: Callback<Shortcut>,
    record: Callback<()>,
    dismiss: Callback<()>,
    raft: Callback<Option<Result<Group, String>>>,
    trees: Callback<Option<Box<TreePairView>>>,
    sign_in: Callback<String>,
    sign_out: Callback<()>,
}

/// The dashboard.
pub struct Dashboard {
    connection: Connection,
    route: Route,
    model: Rc<RefCell<Model>>,
    cluster: Rc<RefCell<Cluster>>,
    recording: Option<Recorder>,
    /// News about the connection, until the user dismisses it.
    remark: Option<String>,
    panes: Panes,
    theme: u32,
    /// The number of sign-outs. Each discards the pages with all that they have loaded.
    sign_outs: u32,
    /// The last user who was signed in with a token.
    user: Option<User>,
    revision: u64,
    drawn_at_ms: f64,
    refresh: Option<Timeout>,
    callbacks: Callbacks,
    _tick: Interval,
    _listeners: [EventListener; 2],
}

impl Component for Dashboard {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let link = context.link();
        let [on_key, on_address, on_tick] = [link.clone(), link.clone(), link.clone()];
        let on_event = link.callback(|(attempt, event)| Msg::Connection(attempt, event));
        link.send_message(Msg::Navigated);
        Self {
            connection: Connection::open(on_event, link.callback(|()| Msg::Doubt)),
            route: Route::current(),
            model: Rc::new(RefCell::new(Model::of_running_cluster())),
            cluster: Rc::new(RefCell::new(Cluster::new(zone_ms()))),
            recording: None,
            remark: None,
            panes: Panes::load("quorate.dashboard.panes"),
            theme: 0,
            sign_outs: 0,
            user: None,
            revision: 0,
            drawn_at_ms: 0.0,
            refresh: None,
            callbacks: Callbacks {
                dispatch: link.callback(Msg::View),
                shortcut: link.callback(Msg::Shortcut),
                record: link.callback(|()| Msg::Record),
                dismiss: link.callback(|()| Msg::Dismiss),
                raft: link.callback(Msg::Raft),
                trees: link.callback(Msg::Trees),
                sign_in: link.callback(Msg::SignIn),
                sign_out: link.callback(|()| Msg::SignOut),
            },
            _tick: Interval::new(TICK_MS, move || on_tick.send_message(Msg::Tick)),
            _listeners: [
                on_shortcut(move |shortcut| on_key.send_message(Msg::Shortcut(shortcut))),
                EventListener::new(&gloo::utils::window(), "hashchange", move |_| {
                    on_address.send_message(Msg::Navigated);
                }),
            ],
        }
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Connection(attempt, event) => {
                if !self.handle_connection_event(attempt, event) {
                    return self.redraw_soon(context);
                }
            }
            Msg::Tick => {
                self.connection.tick();
                self.advance_clock();
                return self.redraw_soon(context);
            }
            Msg::Refresh => {}
            Msg::Navigated => self.navigated(),
            Msg::SignIn(token) => self.connection.sign_in(token),
            Msg::SignOut => self.sign_out(),
            Msg::Doubt => self.connection.recheck(),
            Msg::Record => self.record(),
            Msg::Dismiss => self.remark = None,
            Msg::Raft(result) => {
                self.model.borrow_mut().no_strong_keys = result.clone().and_then(Result::err);
                self.cluster.borrow_mut().strong = result.and_then(Result::ok).map(|group| group.view());
                self.update_model(Vec::new());
            }
            Msg::Trees(trees) => {
                self.cluster.borrow_mut().trees = trees.map(|trees| *trees);
                self.update_model(Vec::new());
            }
            Msg::View(ViewMsg::Diagram(change)) => {
                if !self.model.borrow_mut().move_camera(change, now_ms()) {
                    return false;
                }
            }
            Msg::View(msg) => self.handle_view_message(msg),
            Msg::Shortcut(shortcut) => self.handle_shortcut(shortcut),
        }
        self.redraw()
    }

    fn view(&self, _: &Context<Self>) -> Html {
        let Self { connection, callbacks, .. } = self;
        let live = Live {
            snapshot: Snapshot { model: Rc::clone(&self.model), revision: self.revision },
            cluster: Rc::clone(&self.cluster),
            contact: connection.contact,
            served_by: connection.node.clone(),
            dispatch: callbacks.dispatch.clone(),
        };
        let controls = Controls {
            theme: self.theme,
            is_inspecting: self.panes.is_open(Pane::Inspector),
            is_recording: self.recording.is_some(),
            on_record: callbacks.record.clone(),
            on_raft: callbacks.raft.clone(),
            on_trees: callbacks.trees.clone(),
            on_shortcut: callbacks.shortcut.clone(),
        };
        let banner = html! {
            <>
                {banner::contact(connection)}
                if let Some(remark) = &self.remark { {banner::notice(remark, "Dismiss", &callbacks.dismiss)} }
                if self.recording.is_some() && !self.shows_drawing() {
                    {banner::notice("Recording the cluster’s events.", "Save recording", &callbacks.record)}
                }
            </>
        };
        html! {
            <Frame key={self.sign_outs} route={self.route.clone()} session={connection.session.clone()} {live}
                {controls} cluster_name={connection.cluster_name.clone()} prompt={connection.prompt} {banner}
                on_token={&callbacks.sign_in} on_sign_out={&callbacks.sign_out} />
        }
    }
}

impl Dashboard {
    /// Returns true if the header must change at once.
    fn handle_connection_event(&mut self, attempt: u32, event: connection::Event) -> bool {
        let is_first = self.connection.node.is_none();
        let contact = self.connection.contact;
        let text = self.connection.handle(attempt, event);
        if text.is_none() {
            self.note_user();
        }
        if let Some(text) = &text {
            self.apply(text);
        }
        if let Some((before, now)) = self.connection.take_switch() {
            self.remark = Some(format!("Lost contact with {before}, and switched to {now}."));
        } else if self.connection.contact.is_lost() {
            self.remark = None;
        }
        let has_begun = is_first && self.connection.node.is_some();
        if has_begun && self.connection.session.rights.is_limited() && self.route == Route::Overview {
            Route::Keys(KeysRoute::default()).replace();
        }
        text.is_none() || contact != self.connection.contact
    }

    /// Applies a stream message.
    fn apply(&mut self, text: &str) {
        let Ok(message) = serde_json::from_str::<LiveMessage>(text) else {
            self.remark = Some("Cannot parse this node’s events: reload the dashboard.".into());
            return;
        };
        if let Some(recording) = &mut self.recording {
            recording.append(text);
        }
        if let Some(recording) = self.recording.take_if(|recording| recording.is_full()) {
            recording.save();
            self.remark = Some("The recording reached its maximum size, and was saved.".into());
        }
        let mut cluster = self.cluster.borrow_mut();
        let events = cluster.apply(message);
        // A recording needs a full snapshot from each new stream.
        self.connection.resume_after = if self.recording.is_some() { None } else { cluster.last };
        if let Some(server) = &cluster.server {
            self.connection.learn(&server.node, cluster.nodes());
            self.model.borrow_mut().setting.replication = server.replication;
        }
        drop(cluster);
        self.update_model(events);
    }

    fn update_model(&self, events: Vec<quorate_core::event::Event>) {
        let mut model = self.model.borrow_mut();
        let key = model.key_to_watch();
        let trees = merkle::wanted(&model);
        let frame = self.cluster.borrow_mut().frame(events, key.as_ref(), trees.as_ref());
        model.absorb(Update::Frame(Box::new(frame)), now_ms());
    }

    /// Advances the drawings' clock between messages.
    fn advance_clock(&self) {
        let (Contact::Connected, Some(received_ms)) = (self.connection.contact, self.connection.received_ms) else {
            return;
        };
        let mut model = self.model.borrow_mut();
        let now_ms = now_ms();
        let mut playback = model.playback;
        let elapsed = Duration::from_secs_f64((now_ms - received_ms).max(0.0) / 1_000.0);
        playback.now = playback.now.max(self.cluster.borrow().now() + elapsed);
        model.absorb(Update::Clock(playback), now_ms);
    }

    fn navigated(&mut self) {
        self.route = Route::current();
        if let Route::Stage(view) = self.route {
            self.model.borrow_mut().show_view(view);
            self.update_model(Vec::new());
        }
    }

    const fn shows_drawing(&self) -> bool {
        matches!(self.route, Route::Stage(_) | Route::Trace(_))
    }

    fn sign_out(&mut self) {
        // The next user of this tab must not see the edits.
        if !keys::confirm_discard() {
            return;
        }
        self.connection.sign_out();
        self.forget_user();
    }

    /// Forgets the previous user once another one has signed in, as after a revocation.
    fn note_user(&mut self) {
        if self.connection.prompt.is_some() || self.connection.session.token.is_empty() {
            return;
        }
        let user = User::of(&self.connection.session);
        if self.user.as_ref().is_some_and(|previous| !previous.is_same(&user)) {
            keys::discard();
            self.connection.resume_after = None;
            self.connection.reconnect();
            self.forget_user();
        }
        self.user = Some(user);
    }

    /// Drops all that the user has seen.
    fn forget_user(&mut self) {
        self.user = None;
        self.sign_outs += 1;
        self.model = Rc::new(RefCell::new(Model::of_running_cluster()));
        self.cluster = Rc::new(RefCell::new(Cluster::new(zone_ms())));
        self.remark = None;
        if self.recording.is_some() {
            self.record();
        }
        self.navigated();
    }

    /// Starts a recording with a full snapshot, or stops it and saves the file.
    fn record(&mut self) {
        if let Some(recording) = self.recording.take() {
            recording.save();
        } else {
            self.recording = Some(Recorder::default());
            self.connection.resume_after = None;
            self.connection.reconnect();
        }
    }

    fn handle_view_message(&mut self, msg: ViewMsg) {
        match msg {
            ViewMsg::Select(selection) | ViewMsg::Look(selection, _) => {
                // The drawing keeps its key while one of its nodes or links is selected.
                let key = self.model.borrow().key_to_watch();
                self.model.borrow_mut().topic = key.filter(|_| selection != Selection::Nothing);
                self.model.borrow_mut().select(selection);
            }
            ViewMsg::Inspect(selection) => {
                self.panes.reveal(Pane::Inspector);
                self.model.borrow_mut().select(selection);
                if !self.shows_drawing() {
                    Route::Stage(StageView::Ring).go();
                }
            }
            ViewMsg::Layers(names) => self.model.borrow_mut().focus.layers = Some(names),
            ViewMsg::Show(view) => Route::Stage(view).go(),
            ViewMsg::Trees(pair) => self.model.borrow_mut().trees_chosen = Some(pair),
            ViewMsg::Versions(pair) => self.model.borrow_mut().versions_chosen = pair,
            // The remaining messages apply only to the simulator.
            _ => {}
        }
        self.update_model(Vec::new());
    }

    fn handle_shortcut(&mut self, shortcut: Shortcut) {
        match shortcut {
            Shortcut::View(StageView::Metrics) => Route::Overview.go(),
            Shortcut::View(view) => Route::Stage(view).go(),
            Shortcut::Ring => Route::Stage(StageView::Ring).go(),
            Shortcut::Pane(Pane::Diagram) => Route::Trace(TraceView::Messages).go(),
            Shortcut::Pane(Pane::Inspector) => self.panes.flip(Pane::Inspector),
            Shortcut::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Shortcut::Console => {
                if !matches!(self.route, Route::Keys(_)) {
                    Route::Keys(KeysRoute::default()).go();
                }
                focus_on("#key-prefix");
            }
            Shortcut::Escape => {
                self.panes.dismiss(Pane::Inspector);
                self.remark = None;
                self.handle_view_message(ViewMsg::Select(Selection::Nothing));
            }
            // The remaining shortcuts apply only to the simulator.
            _ => {}
        }
    }

    /// Redraws now if the last redraw was long enough ago, and otherwise schedules one.
    fn redraw_soon(&mut self, context: &Context<Self>) -> bool {
        let interval_ms = if self.shows_drawing() { DRAWING_REFRESH_MS } else { PAGE_REFRESH_MS };
        let wait_ms = interval_ms - (now_ms() - self.drawn_at_ms);
        if wait_ms <= 0.0 {
            return self.redraw();
        }
        let link = context.link().clone();
        self.refresh.get_or_insert_with(|| after(wait_ms, move || link.send_message(Msg::Refresh)));
        false
    }

    fn redraw(&mut self) -> bool {
        let model = self.model.borrow();
        let cluster = self.cluster.borrow();
        let chosen = model.key_to_watch().into_iter();
        let keys = chosen.chain(cluster.conflicts.keys().cloned()).take(KEYS_MAX).collect();
        self.connection.watch(WatchView { keys, slice: None });
        self.refresh = None;
        self.drawn_at_ms = now_ms();
        self.revision += 1;
        true
    }
}
