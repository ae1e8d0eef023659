//! The running cluster on the start page. Until it runs, `index.html` shows the same figure without values.

use gloo::timers::callback::Interval;
use quorate_sim::node_name;
use quorate_sim::player::{Command, Update};
use yew::prelude::*;

use super::challenge::{Challenge, NODES, Node, Write};
use crate::model::pacing::{Request, Response};
use crate::platform::browser::media_matches;
use crate::platform::worker::{self, Link};
use crate::text::format;

/// The screen time of a turn, in milliseconds.
const TURN_MS: u32 = 1_800;
/// The number of colours for values in `site.css`.
const COLOURS: u32 = 4;
const FAILED: &str = "The simulator could not load, or has stopped. Reload the page to continue.";

pub(super) enum Msg {
    /// A message from the simulator; `None` if it has failed.
    Response(Option<Box<Response>>),
    Tick,
    Toggle(u8),
    Wipe(u8),
    PlayOrPause,
    StartOver,
}

pub(super) struct LiveCluster {
    challenge: Challenge,
    simulator: Option<Link>,
    /// `None` while it is paused. Each action of the visitor then plays one turn.
    timer: Option<Interval>,
    /// The actions that wait for the end of a turn.
    queued: Vec<Msg>,
    has_started: bool,
}

impl LiveCluster {
    fn send(&self, commands: impl IntoIterator<Item = Command>) {
        let Some(simulator) = &self.simulator else { return };
        for command in commands {
            // As a plain command, an action is not narrated, and does not start the clock.
            simulator.say(&Request::Command(Box::new(command)));
        }
    }

    fn play(&mut self, context: &Context<Self>) {
        let link = context.link().clone();
        self.timer = Some(Interval::new(TURN_MS, move || link.send_message(Msg::Tick)));
    }

    fn start(&mut self) {
        let commands = self.challenge.start();
        self.send(commands);
        self.queued = vec![Msg::Tick];
    }
}

impl Component for LiveCluster {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        let receive = context.link().callback(Msg::Response);
        let simulator = Link::open(worker::CLUSTER, move |response| receive.emit(response)).ok();
        let mut cluster =
            Self { challenge: Challenge::default(), simulator, timer: None, queued: Vec::new(), has_started: false };
        cluster.start();
        if !media_matches("(prefers-reduced-motion: reduce)") {
            cluster.play(context);
        }
        cluster
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Response(None) => self.simulator = None,
            Msg::Response(Some(response)) => {
                let Update::Frame(frame) = response.update else { return false };
                self.challenge.absorb(&frame);
                if self.challenge.is_busy() {
                    return false;
                }
                self.has_started = true;
                context.link().send_message_batch(std::mem::take(&mut self.queued));
            }
            Msg::PlayOrPause if self.timer.is_some() => self.timer = None,
            Msg::PlayOrPause => self.play(context),
            Msg::StartOver => self.start(),
            Msg::Tick if self.challenge.is_busy() => {}
            Msg::Tick => {
                let commands = self.challenge.turn();
                self.send(commands);
            }
            action if self.challenge.is_busy() => self.queued.push(action),
            Msg::Wipe(index) => self.send(Challenge::wipe(index)),
            Msg::Toggle(index) => {
                self.send([self.challenge.toggle(index)]);
                // The next write must know which nodes run, so it waits for the frame of this action.
                self.queued.extend(self.timer.is_none().then_some(Msg::Tick));
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        if self.simulator.is_none() {
            return html! { <p class="live-cluster" role="alert">{FAILED}</p> };
        }
        let Challenge { score, nodes, last_write, .. } = &self.challenge;
        let link = context.link();
        html! {
            if self.has_started {
                <div class="live-cluster">
                    <p class="score">
                        <span><b>{score.acknowledged}</b>{" acknowledged"}</span>
                        <span class={(score.failed > 0).then_some("bad")}><b>{score.failed}</b>{" failed"}</span>
                        <span class={(score.lost > 0).then_some("bad")}><b>{score.lost}</b>{" lost"}</span>
                    </p>
                    <svg class="wires" viewBox="0 0 500 120" aria-hidden="true">
                        if let Some(write) = last_write { <g key={write.value} class={colour(write.value)}>{wires(write)}</g> }
                        <rect x="205" y="2" width="90" height="34" rx="17" /><text x="250" y="25">{"client"}</text>
                    </svg>
                    <ul class="machines">for (index, node) in (0..NODES).zip(nodes) { {machine(index, node, link)} }</ul>
                    <p class="last-write">{last_write.as_ref().map(outcome)}</p>
                    <div class="live-caption">
                        <p aria-live="polite">{invitation(&self.challenge)}</p>
                        if score.lost > 0 {
                            <button class="button quiet" onclick={link.callback(|_| Msg::StartOver)}>{"Start over"}</button>
                        }
                        <button class="button quiet" onclick={link.callback(|_| Msg::PlayOrPause)}>
                            {if self.timer.is_some() { "Pause" } else { "Play" }}
                        </button>
                    </div>
                </div>
            }
        }
    }
}

fn colour(value: u32) -> String {
    format!("colour-{}", value % COLOURS)
}

/// Renders a value, on a disk or in a sentence.
fn chip(value: u32) -> Html {
    html! { <b key={value} class={classes!("value-chip", colour(value))}>{value}</b> }
}

/// Draws the way of a write: from the client to a node, and on to the others that have stored it.
fn wires(write: &Write) -> Html {
    let centre = |index: usize| 50 + 100 * index;
    let via = centre(write.via);
    let request = html! { <path class={(!write.is_acknowledged).then_some("failed")} pathLength="1" d={format!("M250 36C250 80 {via} 60 {via} 120")} /> };
    let copies = write.stored_by.iter().filter(|index| **index != write.via).map(|index| {
        let to = centre(*index);
        html! { <path class="copy" pathLength="1" d={format!("M{via} 120C{via} 78 {to} 78 {to} 120")} /> }
    });
    std::iter::once(request).chain(copies).collect()
}

fn machine(index: u8, node: &Node, link: &html::Scope<LiveCluster>) -> Html {
    let name = node_name(index).to_string();
    let verb = if node.is_down { "Restart" } else { "Crash" };
    let note = match &node.hint_for {
        _ if node.is_down => "crashed".into(),
        Some(owner) => format!("for {owner}"),
        None => String::new(),
    };
    html! {
        <li class={node.is_down.then_some("down")}>
            <button class="machine" aria-label={format!("{verb} {name}")} title={format!("{verb} {name}")}
                onclick={link.callback(move |_| Msg::Toggle(index))}>{&name}</button>
            <span class="disk"><span class="unseen">{"On its disk: "}</span>{node.value.map(chip)}</span>
            <small>{note}</small>
            if node.is_down && node.value.is_some() {
                <button class="wipe" aria-label={format!("Wipe disk of {name}")} onclick={link.callback(move |_| Msg::Wipe(index))}>
                    {"Wipe disk"}
                </button>
            }
        </li>
    }
}

fn outcome(write: &Write) -> Html {
    let names: Vec<_> = (0..NODES).filter(|index| write.stored_by.contains(&(*index).into())).map(node_name).collect();
    let rest = match &names[..] {
        _ if write.is_acknowledged => format!(" is acknowledged, and stored on {}.", format::list(&names)),
        [] => " failed: none of its three nodes could store it.".into(),
        _ => format!(" failed, although it reached {}. It needs two nodes in time.", format::list(&names)),
    };
    html! { <>{"The write of "}{chip(write.value)}{rest}</> }
}

fn invitation(challenge: &Challenge) -> Html {
    let down = challenge.nodes.iter().filter(|node| node.is_down).count();
    match (challenge.lost, down) {
        (Some(value), _) => {
            html! { <>{"You lost the write of "}{chip(value)}{". That took every disk that had it."}</> }
        }
        (None, 0) => html! { <><b>{"Can you lose an acknowledged write? "}</b>{"Press a node to crash it."}</> },
        (None, _) => {
            html! { <><b>{"Nothing is lost yet. "}</b>{"A crash keeps the disk. Crash more, or wipe one."}</> }
        }
    }
}
