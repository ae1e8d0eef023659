//! The client console: sends requests from a command line or a touch-friendly form, and lists their outcomes.

use std::rc::Rc;

use quorate_core::id::NodeId;
use quorate_core::view::OperationView;
use quorate_sim::Action;
use quorate_sim::lesson::LessonTool;
use web_sys::HtmlInputElement;
use yew::prelude::*;

use super::request_options::ConsistencyPanel;
use super::workload::WorkloadPanel;
use crate::model::clients::CLIENTS;
use crate::model::{Model, Selection, outcome, ttl};
use crate::platform::browser::value_of;
use crate::playground::command::{self, CommandError, strong};
use crate::playground::lesson::handout::Handout;
use crate::playground::msg::Msg as AppMsg;
use crate::playground::panels::checkbox::checkbox;
use crate::playground::panels::props::PanelProps;
use crate::text::format;
use crate::views::common::msg::ViewMsg;

/// The maximum number of operations shown.
const HISTORY: usize = 30;
/// The maximum number of lines in the command history.
const TYPED_MAX: usize = 100;

/// A message to the console.
pub(crate) enum Msg {
    /// The user selected another client.
    Client(String),
    /// The user selected another node.
    Node(String),
    /// The command line changed.
    Typed(String),
    /// Move backwards (-1) or forwards (1) in the command history.
    Recall(isize),
    /// The user selected another operation in the form.
    Verb(&'static str),
    /// The key field changed.
    Key(String),
    /// The value field changed.
    Value(String),
    /// The TTL field changed; in seconds, as typed.
    Ttl(String),
    /// The user switched between a strong key (true) and an eventual key.
    Strong(bool),
    /// The user toggled compare-and-swap for a strong key.
    Unchanged(bool),
    /// Submit the command line.
    SendLine,
    /// Submit the form.
    SendForm,
}

/// The console's properties.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct Props {
    /// The model and the callback for user actions.
    pub(crate) panel: PanelProps,
    /// The current lesson, which restricts the allowed requests.
    pub(crate) lesson: Option<Rc<Handout>>,
    /// A count of client selections on the stage, and the client selected last.
    pub(crate) requester: (u32, &'static str),
}

/// The console.
#[derive(Default)]
pub(crate) struct Console {
    client: String,
    node: Option<String>,
    line: String,
    typed: Vec<String>,
    recalled: Option<usize>,
    verb: &'static str,
    key: String,
    value: String,
    ttl: String,
    is_strong: bool,
    unchanged: bool,
    error: Option<String>,
}

impl Component for Console {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let client = CLIENTS.first().copied().unwrap_or_default().into();
        let mut console = Self { client, verb: "put", key: "cart".into(), value: "milk".into(), ..Self::default() };
        console.fill(context.props());
        console
    }

    fn changed(&mut self, context: &Context<Self>, before: &Props) -> bool {
        if context.props().lesson != before.lesson {
            self.error = None;
            self.fill(context.props());
        }
        // Its checkbox is hidden in such a run.
        self.is_strong &=
            context.props().lesson.is_some() || context.props().panel.snapshot.model.borrow().setting.strong;
        if context.props().requester != before.requester {
            self.client = context.props().requester.1.into();
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Client(client) => self.client = client,
            Msg::Node(node) => self.node = Some(node),
            Msg::Typed(line) => {
                self.line = line;
                self.error = None;
            }
            Msg::Recall(by) => self.recall(by),
            Msg::Verb(verb) => self.verb = verb,
            Msg::Key(key) => self.key = key,
            Msg::Value(value) => self.value = value,
            Msg::Ttl(ttl) => self.ttl = ttl,
            Msg::Strong(is_strong) => self.is_strong = is_strong,
            Msg::Unchanged(unchanged) => self.unchanged = unchanged,
            Msg::SendLine => self.send_line(&context.props().panel),
            Msg::SendForm => self.send_form(&context.props().panel),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { panel, lesson, .. } = context.props();
        let model = panel.snapshot.model.borrow();
        html! {
            <section class="console">
                <h2>{"Requests"}</h2>
                if !verbs(lesson.as_deref()).is_empty() {
                    {self.choices(context, &model)}
                    {self.form(context)}
                    {self.command_line(context)}
                    <p class="error" role="alert" id="console-error">{self.error.as_deref()}</p>
                }
                {history(&model, panel)}
                if lesson.is_none() {
                    <ConsistencyPanel ..panel.clone() />
                    <WorkloadPanel ..panel.clone() />
                }
            </section>
        }
    }
}

/// Returns the operations that a lesson allows, or all of them outside a lesson.
fn verbs(lesson: Option<&Handout>) -> Vec<&'static str> {
    let tool = |verb| if verb == "get" { LessonTool::Read } else { LessonTool::Write };
    ["put", "get", "delete"].into_iter().filter(|verb| lesson.is_none_or(|lesson| lesson.allows(tool(*verb)))).collect()
}

impl Console {
    /// Prefills the form with a lesson's key and first operation.
    fn fill(&mut self, props: &Props) {
        let Some(lesson) = props.lesson.as_deref() else { return };
        self.key = lesson.key.as_ref().map(ToString::to_string).unwrap_or_default();
        self.verb = verbs(Some(lesson)).first().copied().unwrap_or("put");
        self.value.clear();
        (self.is_strong, self.unchanged) = (lesson.is_strong, false);
    }

    fn target(&self, model: &Model) -> Option<NodeId> {
        let chosen =
            self.node.as_ref().and_then(|name| model.view.nodes.iter().find(|node| node.node.as_str() == name));
        let running = || model.view.nodes.iter().find(|node| model.runs(&node.node));
        chosen.or_else(running).or_else(|| model.view.nodes.first()).map(|node| node.node.clone())
    }

    fn choices(&self, context: &Context<Self>, model: &Model) -> Html {
        let on = context.link();
        let onclient = on.callback(|event: Event| Msg::Client(value_of(&event)));
        let onnode = on.callback(|event: Event| Msg::Node(value_of(&event)));
        let target = self.target(model);
        html! {
            <div class="choices">
                <select aria-label="Client" onchange={onclient}>
                    {for CLIENTS.map(|name| html! { <option value={name} selected={name == self.client}>{name}</option> })}
                </select>
                <span>{"via"}</span>
                <select aria-label="Target node" onchange={onnode}>
                    {for model.view.nodes.iter().map(|node| {
                        let name = node.node.to_string();
                        let label = if model.runs(&node.node) { name.clone() } else { format!("{name} (down)") };
                        html! { <option value={name} selected={target.as_ref() == Some(&node.node)}>{label}</option> }
                    })}
                </select>
            </div>
        }
    }

    fn command_line(&self, context: &Context<Self>) -> Html {
        let on = context.link();
        let oninput = on.callback(|event: InputEvent| Msg::Typed(value_of(&event)));
        let onkeydown = on.batch_callback(|event: KeyboardEvent| match event.key().as_str() {
            "ArrowUp" => Some(Msg::Recall(-1)),
            "ArrowDown" => Some(Msg::Recall(1)),
            _ => None,
        });
        let onsubmit = on.callback(|event: SubmitEvent| {
            event.prevent_default();
            Msg::SendLine
        });
        html! {
            <form class="command" {onsubmit}>
                <label for="command-line" class="who">{&self.client}</label>
                <input id="command-line" value={self.line.clone()} {oninput} {onkeydown} placeholder="put cart milk"
                    autocomplete="off" autocapitalize="off" spellcheck="false" aria-describedby="console-error"
                    aria-invalid={self.error.is_some().to_string()} aria-keyshortcuts="/" />
                <button class="send" aria-label="Send the command" title="Send (Enter)">{"↵"}</button>
            </form>
        }
    }

    fn form(&self, context: &Context<Self>) -> Html {
        let on = context.link();
        let verb = |verb: &'static str| {
            let pressed = (verb == self.verb).to_string();
            html! { <button type="button" onclick={on.callback(move |_| Msg::Verb(verb))} aria-pressed={pressed}>{verb}</button> }
        };
        let onsubmit = on.callback(|event: SubmitEvent| {
            event.prevent_default();
            Msg::SendForm
        });
        let onkey = on.callback(|event: InputEvent| Msg::Key(value_of(&event)));
        let onvalue = on.callback(|event: InputEvent| Msg::Value(value_of(&event)));
        let onttl = on.callback(|event: InputEvent| Msg::Ttl(value_of(&event)));
        let is_put = self.verb == "put";
        // Select the previous value, since the user usually wants to replace it.
        let select_all = |event: FocusEvent| event.target_unchecked_into::<HtmlInputElement>().select();
        html! {
            <form class="ask" {onsubmit}>
                <div class="segmented" role="group" aria-label="Operation">{for verbs(context.props().lesson.as_deref()).into_iter().map(verb)}</div>
                <input aria-label="Key" placeholder="key" value={self.key.clone()} oninput={onkey} autocomplete="off" autocapitalize="off" />
                <input aria-label="Value" placeholder="value" value={if is_put { self.value.clone() } else { String::new() }}
                    oninput={onvalue} onfocus={select_all} autocomplete="off" disabled={!is_put} />
                <button class="button">{"Send"}</button>
                <div class="options"><label class="ttl" hidden={context.props().lesson.is_some() && self.ttl.is_empty()}>{"TTL"}
                    <input value={self.ttl.clone()} oninput={onttl} inputmode="numeric" placeholder="never" autocomplete="off"
                        disabled={!is_put} aria-describedby="console-error" />{"s"}
                </label>
                {self.strength(context)}</div>
            </form>
        }
    }

    /// Renders the options for strong keys. In a lesson the kind of key is fixed.
    fn strength(&self, context: &Context<Self>) -> Html {
        let check = |label, checked, msg: fn(bool) -> Msg| {
            let link = context.link().clone();
            checkbox(label, checked, move |checked| link.send_message(msg(checked)))
        };
        let model = context.props().panel.snapshot.model.borrow();
        let is_open = model.view.strong.is_some() && context.props().lesson.is_none();
        html! {
            <>
                if is_open { {check("Strong key", self.is_strong, Msg::Strong)} }
                if self.is_strong && self.verb == "put" { {check("Only if unchanged", self.unchanged, Msg::Unchanged)} }
            </>
        }
    }

    /// Builds a request from the form.
    fn request(&self, node: NodeId, model: &Model) -> Result<Action, CommandError> {
        let is_put = self.verb == "put";
        let (value, ttl) = if is_put { (self.value.as_str(), self.ttl.as_str()) } else { ("", "") };
        if self.key.trim().contains(char::is_whitespace) {
            return Err(CommandError("the key field takes one key without spaces, for example: cart".into()));
        }
        let rest = format!("{} {value}", self.key.trim());
        let client = self.client.clone();
        if self.is_strong {
            let options =
                strong::Options { unchanged: self.unchanged, ttl_s: ttl::parse_field(ttl).map_err(CommandError)? };
            let operation = strong::operation(self.verb, rest.trim(), options)?;
            return Ok(Action::Strong { client, node, operation, retry: Vec::new() });
        }
        let operation = command::operation(self.verb, &rest)?;
        Ok(model.request(client, node, operation, ttl::parse_field(ttl).map_err(CommandError)?))
    }

    fn recall(&mut self, by: isize) {
        let at = self.recalled.unwrap_or(self.typed.len());
        let goal = at.saturating_add_signed(by).min(self.typed.len());
        self.line = self.typed.get(goal).cloned().unwrap_or_default();
        self.recalled = (goal < self.typed.len()).then_some(goal);
    }

    fn send_line(&mut self, props: &PanelProps) {
        let model = props.snapshot.model.borrow();
        let Some(node) = self.target(&model) else { return };
        let nodes: Vec<_> = model.view.nodes.iter().map(|node| node.node.clone()).collect();
        let context = command::Context { client: &self.client, node: &node, nodes: &nodes };
        let with_options = |action| match action {
            Action::Client { client, node, operation, options } => {
                model.request(client, node, operation, options.ttl_s)
            }
            other => other,
        };
        let actions = command::parse(&self.line, &context);
        self.submit(props, actions.map(|actions| actions.into_iter().map(with_options).collect()));
        if self.error.is_none() {
            if self.typed.len() == TYPED_MAX {
                self.typed.remove(0);
            }
            self.typed.push(std::mem::take(&mut self.line));
            self.recalled = None;
        }
    }

    fn send_form(&mut self, props: &PanelProps) {
        let Some(node) = self.target(&props.snapshot.model.borrow()) else { return };
        let request = self.request(node, &props.snapshot.model.borrow());
        self.submit(props, request.map(|action| vec![action]));
    }

    /// Sends the actions, or shows the error.
    fn submit(&mut self, props: &PanelProps, actions: Result<Vec<Action>, CommandError>) {
        let sent = actions.map(|actions| props.dispatch.emit(AppMsg::View(ViewMsg::Do(actions))));
        self.error = sent.err().map(|error| error.0);
    }
}

fn history(model: &Model, props: &PanelProps) -> Html {
    let row = |operation: &OperationView| {
        let id = operation.id;
        let onclick =
            props.dispatch.reform(move |_: MouseEvent| AppMsg::View(ViewMsg::Inspect(Selection::Operation(id))));
        let value = operation.value.as_deref().map(|value| format!(" {}", format::short(value, 24)));
        let (outcome, class) = outcome::summary(operation, &model.operations);
        let current = (model.selection == Selection::Operation(id)).then_some("true");
        html! {
            <li key={id}>
                <button {onclick} aria-current={current}>
                    <span class="who" title={operation.client.clone()}>{&operation.client}</span>
                    <span class="what">{format::operation_verb(operation)}{" "}{format::short(operation.key.as_str(), 20)}{value}</span>
                    <span class={classes!("outcome", class)}>{outcome}</span>
                </button>
            </li>
        }
    };
    let newest: Vec<_> = model.operations.values().rev().take(HISTORY).collect();
    let waits = !model.playback.playing && newest.iter().any(|operation| operation.outcome.is_none());
    html! {
        <div class="history-scroll" tabindex="0" role="region" aria-label="Client requests">
            if waits { <p class="quiet-text">{"Paused: press play to get the response."}</p> }
            if newest.is_empty() {
                <p class="quiet-text">{"No requests yet."}</p>
            } else {
                <ol class="history">{for newest.into_iter().rev().map(row)}</ol>
            }
        </div>
    }
}
