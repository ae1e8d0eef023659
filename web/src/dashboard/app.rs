//! The dashboard for a real cluster, served by every node. It streams events from one node and fails over to the next
//! when that node stops responding. It shares its views with the playground.

use std::cell::RefCell;
use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::{Interval, Timeout};
use gloo::utils::window;
use quorate_core::id::NodeId;
use quorate_core::sim::player::Update;
use quorate_core::time::Time;
use quorate_core::view::{LiveMessage, StrongView, WatchView};
use serde_json::Value;
use yew::prelude::*;

use super::alerts::Alert;
use super::console::Console;
use super::event_stream::{Link, LinkEvent};
use super::failover::{Contact, Route};
use super::http::{Address, ask};
use super::layout::LayoutPanel;
use super::metrics::{Figures, RatesSnapshot};
use super::raft_status::Polls;
use super::vector_clocks::Clocks;
use super::{affected_ranges, alerts, raft_status};
use crate::components::icon;
use crate::components::inspector::Inspector;
use crate::components::key_listener::on_shortcut;
use crate::components::pane_buttons;
use crate::components::panes::{Pane, Panes};
use crate::components::shortcuts::Shortcut;
use crate::components::stage::StagePane;
use crate::components::status_line::status_line;
use crate::components::story::spoken;
use crate::model::live::availability::Affected;
use crate::model::live::cluster::Cluster;
use crate::model::live::tombstone_gc::Collection;
use crate::model::{Model, Selection, Snapshot, StageView};
use crate::platform::browser::{
    after, blur_field, focus_on, media_matches, now_ms, save, toggle_theme, wall_ns, zone_ms,
};
use crate::text::format;
use crate::views::common::msg::{Dispatch, ViewMsg, select};
use crate::views::merkle;
use crate::views::spacetime::pane::LanesPane;

/// Minimum interval between panel redraws, in milliseconds.
const REFRESH_MS: f64 = 50.0;
/// Interval between connection checks, in milliseconds.
const PULSE_MS: u32 = 200;
/// Silence after which a node counts as unresponsive. A healthy node sends its time every second.
const SILENCE_MAX_MS: f64 = 3_000.0;
/// Timeout for the hello message on a new connection.
const HELLO_MAX_MS: f64 = 2_000.0;
/// Delay before reconnecting after every node has failed, in milliseconds.
const ROUND_MS: f64 = 1_000.0;
/// Interval between membership polls while there is no stream, in milliseconds.
const POLL_MS: f64 = 1_000.0;
/// Interval between cluster health requests while there are no alerts.
const HEALTH_MS: f64 = 30_000.0;
/// Interval between cluster health requests while there are alerts: each failed member changes the affected keys.
const HEALTH_ALERTING_MS: f64 = 2_000.0;
/// The maximum number of keys watched at once.
const KEYS_MAX: usize = 8;
/// The maximum size of a recording, in bytes.
const RECORDING_BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// A message to the dashboard.
pub enum Msg {
    /// A user action in a view or in the inspector.
    View(ViewMsg),
    /// A shortcut, or the button with the same effect.
    Shortcut(Shortcut),
    /// An event on the connection with this number.
    Received(u32, LinkEvent),
    /// The connection check timer fired.
    Pulse,
    /// The result of a membership poll.
    Polled(Result<Value, String>),
    /// The result of a cluster health request.
    Health(Result<Value, String>),
    /// The result of the Raft status poll with this number.
    Strong(u32, Result<StrongView, String>),
    /// The redraw timer fired.
    Refresh,
    /// The user entered another token.
    Token(String),
    /// Start recording, or stop and save the recording.
    Record,
    /// Show this view below the stage.
    Below(Below),
}

/// The part of the dashboard below the stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Below {
    /// The space-time diagram.
    #[default]
    Messages,
    /// The vector clocks of one node.
    Clocks,
}

impl Below {
    const ALL: [(Self, &'static str); 2] = [(Self::Messages, "Messages"), (Self::Clocks, "Clock timeline")];
}

/// The dashboard.
pub struct Dashboard {
    model: Rc<RefCell<Model>>,
    known: Cluster,
    revision: u64,
    drawn_at_ms: f64,
    refresh: Option<Timeout>,
    scheme: &'static str,
    route: Route,
    contact: Contact,
    link: Option<Link>,
    /// The current connection's number. Messages from older connections are ignored.
    links: u32,
    /// The time at which the connection was opened. `received_ms` is the time of the last message.
    began_ms: f64,
    received_ms: Option<f64>,
    polled_ms: f64,
    /// The time of the last health request on this connection.
    health_ms: Option<f64>,
    polls: Polls,
    served_by: Option<NodeId>,
    wanted: WatchView,
    token: String,
    recording: Option<String>,
    below: Below,
    remark: Option<String>,
    panes: Panes,
    theme: u32,
    reduced_motion: bool,
    _pulse: Interval,
    _keys: EventListener,
}

impl Component for Dashboard {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let link = context.link().clone();
        let keys = on_shortcut(move |shortcut| link.send_message(Msg::Shortcut(shortcut)));
        let link = context.link().clone();
        let location = window().location();
        let mut dashboard = Self {
            model: Rc::new(RefCell::new(Model::of_running_cluster())),
            known: Cluster::new(zone_ms()),
            revision: 0,
            drawn_at_ms: 0.0,
            refresh: None,
            scheme: if location.protocol().is_ok_and(|protocol| protocol == "https:") { "s" } else { "" },
            route: Route::new(location.host().unwrap_or_default()),
            contact: Contact::default(),
            link: None,
            links: 0,
            began_ms: 0.0,
            received_ms: None,
            polled_ms: 0.0,
            health_ms: None,
            polls: Polls::default(),
            served_by: None,
            wanted: WatchView::default(),
            token: String::new(),
            recording: None,
            below: Below::default(),
            remark: None,
            panes: Panes::load("quorate.dashboard.panes"),
            theme: 0,
            reduced_motion: media_matches("(prefers-reduced-motion: reduce)"),
            _pulse: Interval::new(PULSE_MS, move || link.send_message(Msg::Pulse)),
            _keys: keys,
        };
        dashboard.connect(context);
        dashboard
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Received(number, _) if number != self.links => return false,
            Msg::Received(_, LinkEvent::Text(text)) => return self.handle_message(context, &text),
            Msg::Received(_, LinkEvent::Ended) => self.handle_disconnect(context),
            Msg::Pulse => self.pulse(context),
            Msg::Polled(answer) => self.polled(answer),
            Msg::Health(Ok(health)) => {
                self.known.collection = Collection::of(&health);
                self.known.affected = Affected::of(&health);
            }
            // The header already shows the connection status.
            Msg::Health(Err(_)) => return false,
            Msg::Strong(number, _) if !self.polls.end(number) => return false,
            Msg::Strong(_, result) => {
                self.model.borrow_mut().no_strong_keys = result.as_ref().err().cloned();
                self.known.strong = result.ok();
                self.show(Vec::new());
            }
            Msg::Refresh => self.refresh = None,
            Msg::Token(token) => {
                self.token = token;
                self.connect(context);
            }
            Msg::Record => self.record(context),
            Msg::Below(below) => self.below = below,
            Msg::View(ViewMsg::Diagram(change)) => {
                if !self.model.borrow_mut().move_camera(change, now_ms()) {
                    return false;
                }
            }
            Msg::View(msg) => self.handle_view_message(msg),
            Msg::Shortcut(shortcut) => self.shortcut(shortcut),
        }
        self.redraw()
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let snapshot = Snapshot { model: Rc::clone(&self.model), revision: self.revision };
        let tell: Dispatch = context.link().callback(Msg::View);
        let model = self.model.borrow();
        let nodes: Vec<(NodeId, String)> = self.nodes();
        let may_write = self.known.server.as_ref().is_some_and(|server| server.may_write);
        let key = match &model.selection {
            Selection::Key(key) => Some(key.clone()),
            _ => None,
        };
        let rates = RatesSnapshot { rates: self.known.rates.clone(), revision: self.revision };
        let hints = alerts::pending_hints(&model).values().sum::<u64>();
        let below = |(below, label): (Below, &'static str)| {
            let onclick = context.link().callback(move |_: MouseEvent| Msg::Below(below));
            html! { <button aria-pressed={(below == self.below).to_string()} {onclick}>{label}</button> }
        };
        let on_shortcut = context.link().callback(Msg::Shortcut);
        let token = AttrValue::from(self.token.clone());
        html! {
            <div class="app live" data-pane={self.panes.current.name()} data-open={self.panes.open_names()}
                data-state={self.contact.label().to_lowercase()}>
                {self.header(context, &model)}
                <aside class="left" aria-label="Alerts, data and layout">
                    {alerts(&alerts::all(&model, &self.known), affected_ranges::draw(&self.known.affected), &tell)}
                    <Console nodes={nodes.clone()} token={self.token.clone()} {may_write} selected={key} tell={tell.clone()}
                        on_token={context.link().callback(Msg::Token)} />
                    <LayoutPanel base={self.base()} token={self.token.clone()} {may_write} />
                </aside>
                <main>
                    <div class="stages">
                        <StagePane snapshot={snapshot.clone()} tell={tell.clone()} theme={self.theme}
                            reduced_motion={self.reduced_motion} />
                    </div>
                    {status_line(&model, None, &tell)}
                    <div class="below">
                        <div class="below-tabs" role="group" aria-label="Below the stage">
                            {for Below::ALL.map(below)}
                        </div>
                        {match self.below {
                            Below::Clocks => html! { <Clocks {nodes} {token} tell={tell.clone()} /> },
                            Below::Messages => html! {
                                <LanesPane snapshot={snapshot.clone()} tell={tell.clone()} theme={self.theme}
                                    reduced_motion={self.reduced_motion} />
                            },
                        }}
                    </div>
                    <Figures {rates} {hints} />
                </main>
                <aside class="right" aria-label="Inspector">
                    {pane_buttons::close_inspector(&on_shortcut)}
                    <Inspector {snapshot} tell={tell.clone()} />
                </aside>
                {pane_buttons::tab_bar(&self.panes, &on_shortcut)}
                <p class="spoken" aria-live="polite">{spoken(&model, self.remark.as_deref())}</p>
            </div>
        }
    }
}

impl Dashboard {
    fn header(&self, context: &Context<Self>, model: &Model) -> Html {
        let age = self.received_ms.map(|received_ms| (now_ms() - received_ms) / 1_000.0);
        let age = match age {
            None => "no data yet".into(),
            Some(age) if age < 1.5 => "up to date".into(),
            Some(age) => format!("{age:.0} s old"),
        };
        let through = self.served_by.as_ref().map(|node| format!("via {node}, ")).unwrap_or_default();
        let name = self.known.server.as_ref().map(|server| server.name.to_string());
        let running = format::count(model.view.nodes.len(), "node");
        let record = context.link().callback(|_: MouseEvent| Msg::Record);
        let theme = context.link().callback(|_: MouseEvent| Msg::Shortcut(Shortcut::Theme));
        let class = classes!("chip", "contact", self.contact.label().to_lowercase());
        html! {
            <header>
                <div class="logo">{icon::logo()}<h1>{"Quorate"}</h1></div>
                <span class="chip wide">{"cluster "}<b>{name}</b></span>
                <span {class} role="status"><i aria-hidden="true"></i><b>{self.contact.label()}</b><span class="wide">{through}{age}</span></span>
                if let Some(remark) = &self.remark { <span class="chip remark-chip wide">{remark}</span> }
                <span class="space"></span>
                <span class="chip nodes"><b>{running}</b></span>
                {pane_buttons::toggles(&self.panes, &context.link().callback(Msg::Shortcut))}
                <button class="button quiet" onclick={record} aria-pressed={self.recording.is_some().to_string()}>
                    {if self.recording.is_some() { "Save recording" } else { "Record" }}
                </button>
                <a class="button quiet link-button" href="playground">{"Playground"}</a>
                <button class="icon-button" onclick={theme} aria-label="Light or dark" title="Light or dark (t)">
                    {icon::button(Shortcut::Theme, false)}
                </button>
            </header>
        }
    }

    fn base(&self) -> String {
        format!("http{}://{}", self.scheme, self.route.current())
    }

    /// Returns the running nodes with their base URLs, the connected node first.
    fn nodes(&self) -> Vec<(NodeId, String)> {
        let runs = self.known.nodes().filter(|node| node.process == quorate_core::view::ProcessState::Running);
        let is_current = |node: &NodeId| Some(node) == self.served_by.as_ref();
        let mut nodes: Vec<(NodeId, String)> = runs
            .map(|node| {
                let there = format!("http{}://{}", self.scheme, node.address);
                (node.node.clone(), if is_current(&node.node) { self.base() } else { there })
            })
            .collect();
        nodes.sort_by_key(|(node, _)| !is_current(node));
        nodes
    }

    fn connect(&mut self, context: &Context<Self>) {
        self.links += 1;
        let (number, link) = (self.links, context.link().clone());
        // Resuming on the same node sends only the missed messages. A recording needs a full snapshot instead.
        let last = self.known.last.filter(|_| self.recording.is_none());
        let query = last.map_or_else(String::new, |(stream, seq)| format!("?stream={stream}&since={seq}"));
        let url = format!("ws{}://{}/ws{query}", self.scheme, self.route.current());
        (self.began_ms, self.health_ms) = (now_ms(), None);
        self.link = Link::open(&url, &self.token, move |event| link.send_message(Msg::Received(number, event))).ok();
    }

    /// Handles a stream message. Returns true to redraw the panels now; otherwise a redraw follows shortly.
    fn handle_message(&mut self, context: &Context<Self>, text: &str) -> bool {
        let Ok(message) = serde_json::from_str::<LiveMessage>(text) else {
            self.remark = Some("Cannot parse this node's messages: reload the dashboard.".into());
            return self.redraw();
        };
        let now_ms = now_ms();
        self.received_ms = Some(now_ms);
        if let Some(recording) = self.recording.as_mut().filter(|kept| kept.len() < RECORDING_BYTES_MAX) {
            recording.push_str(text);
            recording.push('\n');
        }
        let is_hello = message.server.is_some();
        let events = self.known.apply(message);
        if self.contact != Contact::Connected || is_hello {
            self.handle_connected();
        }
        self.route.learn(self.known.nodes());
        self.show(events);
        let waits_ms = REFRESH_MS - (now_ms - self.drawn_at_ms);
        if waits_ms <= 0.0 || is_hello {
            return self.redraw();
        }
        if self.refresh.is_none() {
            let link = context.link().clone();
            self.refresh = Some(after(waits_ms, move || link.send_message(Msg::Refresh)));
        }
        false
    }

    /// Handles a new or resumed stream, possibly from another node.
    fn handle_connected(&mut self) {
        let serving = self.known.server.as_ref().map(|server| server.node.clone());
        if let (Some(before), Some(now)) = (&self.served_by, &serving)
            && before != now
        {
            self.remark = Some(format!("{before} stopped responding: switched to {now}."));
        }
        self.served_by = serving;
        self.contact = Contact::Connected;
        self.route.succeeded();
        if let Some(server) = &self.known.server {
            self.model.borrow_mut().setting.replication = server.replication;
        }
        self.wanted = WatchView::default();
    }

    /// Updates the model from the known cluster state.
    fn show(&mut self, events: Vec<quorate_core::event::Event>) {
        let (key, trees) = {
            let model = self.model.borrow();
            (model.key_to_watch(), merkle::wanted(&model))
        };
        let frame = self.known.frame(events, key.as_ref(), trees.as_ref());
        self.model.borrow_mut().absorb(Update::Frame(Box::new(frame)), now_ms());
    }

    /// Sends the keys and slice to watch, if they have changed.
    fn update_watches(&mut self) {
        let wanted = {
            let model = self.model.borrow();
            let conflicts = self.known.conflicts.keys().cloned();
            let keys = model.key_to_watch().into_iter().chain(conflicts).take(KEYS_MAX).collect();
            WatchView { keys, slice: merkle::wanted(&model).map(|pair| pair.slice) }
        };
        if wanted != self.wanted
            && self.contact == Contact::Connected
            && let Some(link) = &self.link
        {
            link.watch(&wanted);
            self.wanted = wanted;
        }
    }

    /// Handles a closed or silent connection. Tries the next node immediately, until all have been tried.
    fn handle_disconnect(&mut self, context: &Context<Self>) {
        self.link = None;
        self.links += 1;
        if self.contact == Contact::Connected {
            self.contact = Contact::Connecting;
        }
        if self.route.failed() {
            self.route.succeeded();
            self.began_ms = now_ms();
            if self.contact == Contact::Connecting {
                self.contact = Contact::Disconnected;
            }
        } else {
            self.connect(context);
        }
    }

    fn pulse(&mut self, context: &Context<Self>) {
        let now_ms = now_ms();
        let silent_ms = now_ms - self.received_ms.unwrap_or(0.0).max(self.began_ms);
        let timeout_ms = if self.contact == Contact::Connected { SILENCE_MAX_MS } else { HELLO_MAX_MS };
        if self.link.is_some() && silent_ms > timeout_ms {
            self.handle_disconnect(context);
        } else if self.link.is_none() && now_ms - self.began_ms > ROUND_MS {
            self.connect(context);
        }
        if self.contact == Contact::Connected {
            // Advance the clock even when there are no events.
            let mut model = self.model.borrow_mut();
            let mut playback = model.playback;
            let since_ms = self.received_ms.map_or(0.0, |received_ms| now_ms - received_ms);
            playback.now = playback.now.max(self.known.now() + std::time::Duration::from_secs_f64(since_ms / 1_000.0));
            model.absorb(Update::Clock(playback), now_ms);
            drop(model);
            self.poll_health(context, now_ms);
            self.poll_raft(context, now_ms);
        } else if now_ms - self.polled_ms > POLL_MS
            && self.received_ms.is_none_or(|received_ms| now_ms - received_ms > POLL_MS)
        {
            self.polled_ms = now_ms;
            let address = Address { base: self.base(), token: self.token.clone() };
            context.link().send_future(async move { Msg::Polled(ask(&address, "GET", "/gossip/members", None).await) });
        }
    }

    /// Polls the cluster's health, which the stream does not include.
    fn poll_health(&mut self, context: &Context<Self>, now_ms: f64) {
        let has_alerts = !alerts::all(&self.model.borrow(), &self.known).is_empty();
        let pause_ms = if has_alerts { HEALTH_ALERTING_MS } else { HEALTH_MS };
        if self.health_ms.is_some_and(|asked_ms| now_ms - asked_ms < pause_ms) {
            return;
        }
        self.health_ms = Some(now_ms);
        let address = Address { base: self.base(), token: self.token.clone() };
        context
            .link()
            .send_future(async move { Msg::Health(ask(&address, "GET", "/api/v1/cluster/health", None).await) });
    }

    /// Polls the Raft logs while the Raft view is shown.
    fn poll_raft(&mut self, context: &Context<Self>, now_ms: f64) {
        if self.model.borrow().stage == StageView::Raft
            && let Some(number) = self.polls.begin(now_ms)
        {
            let (nodes, token) = (self.nodes(), self.token.clone());
            context.link().send_future(async move { Msg::Strong(number, raft_status::poll(nodes, token).await) });
        }
    }

    /// Handles the result of a membership poll, the fallback when there is no stream.
    fn polled(&mut self, answer: Result<Value, String>) {
        match answer {
            _ if self.contact == Contact::Connected => {}
            Ok(members) => {
                self.contact = Contact::Fallback;
                self.received_ms = Some(now_ms());
                self.known.apply_members(&members, Time(wall_ns()));
                self.show(Vec::new());
            }
            Err(_) => self.contact = Contact::Disconnected,
        }
    }

    /// Starts a recording with a full snapshot, or stops it and saves the file.
    fn record(&mut self, context: &Context<Self>) {
        match self.recording.take() {
            Some(recording) => save("quorate-recording.jsonl", &recording),
            None => {
                self.recording = Some(String::new());
                self.connect(context);
            }
        }
    }

    fn handle_view_message(&mut self, msg: ViewMsg) {
        match msg {
            ViewMsg::Select(selection) | ViewMsg::Look(selection, _) => {
                self.panes.reveal_selection(&selection);
                self.model.borrow_mut().select(selection);
            }
            ViewMsg::Inspect(selection) => {
                self.panes.go_to(Pane::Inspector);
                self.model.borrow_mut().select(selection);
            }
            ViewMsg::Layers(names) => self.model.borrow_mut().focus.layers = Some(names),
            ViewMsg::Show(view) => self.show_view(view),
            ViewMsg::Trees(pair) => self.model.borrow_mut().trees_chosen = Some(pair),
            ViewMsg::Versions(pair) => self.model.borrow_mut().versions_chosen = pair,
            // The remaining messages apply only to the simulator.
            _ => {}
        }
        self.show(Vec::new());
    }

    fn shortcut(&mut self, shortcut: Shortcut) {
        match shortcut {
            Shortcut::View(view) => self.show_view(view),
            Shortcut::Ring => self.show_view(StageView::Ring),
            Shortcut::Theme => {
                toggle_theme();
                self.theme += 1;
            }
            Shortcut::Console => {
                self.panes.go_to(Pane::Controls);
                focus_on("#data-key");
            }
            Shortcut::Pane(pane) => self.panes.toggle(pane),
            Shortcut::Escape => {
                self.panes.dismiss(Pane::Inspector);
                blur_field();
                self.remark = None;
                self.model.borrow_mut().select(Selection::Nothing);
            }
            // The remaining shortcuts apply only to the simulator.
            _ => {}
        }
        self.show(Vec::new());
    }

    fn show_view(&mut self, view: StageView) {
        self.panes.current = Pane::Stage;
        self.model.borrow_mut().show_view(view);
    }

    fn redraw(&mut self) -> bool {
        self.update_watches();
        self.revision += 1;
        self.drawn_at_ms = now_ms();
        true
    }
}

fn alerts(found: &[Alert], affected: Html, tell: &Dispatch) -> Html {
    let line = |trouble: &Alert| {
        let onclick = select(tell, trouble.leads_to.clone());
        let class = trouble.is_urgent.then_some("urgent");
        // Keep the element stable while the list changes; otherwise a click in progress is lost.
        let key = trouble.text.trim_start_matches(|sign: char| sign.is_ascii_digit());
        html! { <li key={key} {class}><button {onclick}>{&trouble.text}</button></li> }
    };
    html! {
        <section class="troubles" aria-label="Alerts">
            <h2>{if found.is_empty() { "No alerts" } else { "Alerts" }}</h2>
            if found.is_empty() { <p class="quiet-text">{"All nodes are alive, and none has reported siblings."}</p> }
            <div role="status"><ul>{for found.iter().map(line)}</ul></div>
            {affected}
        </section>
    }
}
