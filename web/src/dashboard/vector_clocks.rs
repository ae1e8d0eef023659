//! The vector clock timeline: recent client operations on one node, each with the key's clock afterwards. Puts, gets
//! and deletes differ in both colour and shape.

use gloo::timers::callback::Interval;
use quorate_core::id::{Key, NodeId};
use serde_json::Value;
use yew::prelude::*;

use super::http::{Address, ask, poll_every};
use crate::model::Selection;
use crate::platform::browser::value_of;
use crate::text::format;
use crate::views::common::msg::{Dispatch, select};

/// The polling interval, in milliseconds.
const POLL_INTERVAL_MS: u32 = 1_000;
/// The maximum number of operations shown.
const SHOWN_MAX: usize = 60;

/// The timeline's properties.
#[derive(Clone, PartialEq, Properties)]
pub struct Props {
    /// The nodes whose log can be shown, with their base URLs.
    pub nodes: Vec<(NodeId, String)>,
    /// The bearer token.
    pub token: AttrValue,
    /// The callback for user actions.
    pub tell: Dispatch,
}

/// A message to the timeline.
pub enum Msg {
    /// The poll timer fired.
    Poll,
    /// A node's log entries since the last known one.
    Received(NodeId, Result<Value, String>),
    /// The user selected another node.
    Node(String),
}

/// The timeline.
pub struct Clocks {
    node: Option<NodeId>,
    entries: Vec<Value>,
    _poll_timer: Interval,
}

impl Component for Clocks {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        Self { node: None, entries: Vec::new(), _poll_timer: poll_every(context, POLL_INTERVAL_MS, || Msg::Poll) }
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Poll => {
                self.poll(context);
                return false;
            }
            Msg::Received(node, Ok(log)) if self.shown(context).is_some_and(|(shown, _)| *shown == node) => {
                let fresh = log["event_log"]["events"].as_array().cloned().unwrap_or_default();
                if fresh.is_empty() {
                    return false;
                }
                self.entries.extend(fresh);
                let excess = self.entries.len().saturating_sub(SHOWN_MAX);
                self.entries.drain(..excess);
            }
            Msg::Received(..) => return false,
            Msg::Node(name) => {
                self.node = NodeId::new(&name).ok();
                self.entries.clear();
                self.poll(context);
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let props = context.props();
        let shown = self.shown(context).map(|(node, _)| node.clone());
        let onchange = context.link().callback(|event: Event| Msg::Node(value_of(&event)));
        let option = |(node, _): &(NodeId, String)| {
            html! { <option value={node.to_string()} selected={Some(node) == shown.as_ref()}>{node.as_str()}</option> }
        };
        html! {
            <section class="clocks" aria-label="Clock timeline: client operations on one node">
                <div class="clocks-head">
                    <label>{"Node "}<select {onchange}>{for props.nodes.iter().map(option)}</select></label>
                    <ul class="clock-legend" aria-label="Legend">
                        {for ["put", "get", "delete"].map(|kind| html! { <li>{sign(kind)}{kind}</li> })}
                    </ul>
                </div>
                if self.entries.is_empty() { <p class="quiet-text">{"No client requests on this node yet."}</p> }
                <ol class="clock-line" tabindex="0">{for self.entries.iter().rev().map(|entry| line(entry, &props.tell))}</ol>
            </section>
        }
    }
}

impl Clocks {
    fn shown<'a>(&self, context: &'a Context<Self>) -> Option<&'a (NodeId, String)> {
        let nodes = &context.props().nodes;
        nodes.iter().find(|(node, _)| Some(node) == self.node.as_ref()).or_else(|| nodes.first())
    }

    fn poll(&self, context: &Context<Self>) {
        let Some((node, base)) = self.shown(context).cloned() else { return };
        let address = Address { base, token: context.props().token.to_string() };
        let since = self.entries.last().map_or(0, |entry| entry["id"].as_u64().unwrap_or(0));
        context.link().send_future(async move {
            let answer = ask(&address, "GET", &format!("/api/v1/vector-clock?since={since}"), None).await;
            Msg::Received(node, answer)
        });
    }
}

/// Renders an operation's icon: a green triangle (put), a blue disc (get) or a red cross (delete).
fn sign(kind: &str) -> Html {
    let (class, path) = match kind {
        "put" => ("clock-sign put", "M6 1.5l5 9H1z"),
        "delete" => ("clock-sign delete", "M2 2l8 8M10 2l-8 8"),
        _ => ("clock-sign get", "M6 1.5a4.5 4.5 0 1 1 0 9a4.5 4.5 0 1 1 0-9z"),
    };
    html! { <svg {class} viewBox="0 0 12 12" aria-hidden="true"><path d={path} /></svg> }
}

fn line(entry: &Value, tell: &Dispatch) -> Html {
    let (kind, name) = (entry["type"].as_str().unwrap_or_default(), entry["key"].as_str().unwrap_or_default());
    let onclick = select(tell, Key::new(name).ok().map_or(Selection::Nothing, Selection::Key));
    let clocks = entry["vector_clock"]["clocks"].as_object().into_iter().flatten();
    let value = if entry["value"].is_null() { String::new() } else { format::short(&entry["value"].to_string(), 32) };
    html! {
        <li key={entry["id"].to_string()}>
            {sign(kind)}<span class="what">{kind}</span>
            <button class="key-link" {onclick}>{format::short(name, 28)}</button>
            <span class="mono clock-value">{value}</span>
            <span class="clock">{for clocks.map(|(node, count)| html! { <span><i>{node}</i>{count.to_string()}</span> })}</span>
        </li>
    }
}
