//! The menu of a node, link, message or client. Simulated time holds while it is open.

mod entries;
mod popover;
mod request;

use gloo::events::EventListener;
use gloo::utils::document;
use quorate_core::id::{Key, NodeId};
use quorate_core::view::Endpoint;
use quorate_sim::Action;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, HtmlInputElement};
use yew::prelude::*;

use self::entries::{Entry, Section};
use self::request::Request;
use super::common::msg::{Hold, ViewMsg};
use super::common::props::StageProps;
use super::common::sheet::Spot;
use crate::model::regions::RegionLink;
use crate::model::{Model, Selection};
use crate::platform::browser::value_of;
use crate::text::format;

/// Names a selection that has a menu.
pub(crate) fn title(model: &Model, selection: &Selection) -> Option<String> {
    let name = |end: &Endpoint| match end {
        Endpoint::Node(node) => node.to_string(),
        Endpoint::Client(client) => client.clone(),
    };
    match selection {
        Selection::RegionLink(region) => RegionLink::to(model, region).map(RegionLink::title),
        Selection::Node(node) => Some(format!("Node {node}")),
        Selection::Link(a, b) => Some(format!("Link {a}–{b}")),
        Selection::Client(client) => Some(format!("Client {client}")),
        Selection::Message(id) => {
            model.trace.arrow(*id).map(|it| format!("Message {}→{}", name(&it.from), name(&it.to)))
        }
        _ => None,
    }
}

/// Returns the name and the actions of each entry of a selection's menu, except those for each peer.
pub(crate) fn actions(model: &Model, selection: &Selection) -> Vec<(String, Vec<Action>)> {
    let entries = entries::of(model, selection, &Request::suggested(model, selection));
    let own = entries.into_iter().filter(|entry| !matches!(entry.section, Section::Peers(_)));
    own.map(|entry| (entry.name(), entry.actions)).collect()
}

#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    pub(crate) stage: StageProps,
    /// What the menu is about, in the coordinates of the window.
    pub(crate) subject: Spot,
    /// The node that a client's request goes to, if the viewer has chosen one.
    #[prop_or_default]
    pub(crate) via: Option<NodeId>,
    pub(crate) on_close: Callback<()>,
}

pub(crate) enum Msg {
    Key(String),
    Value(String),
    Via(String),
    /// The entry with this name was pressed.
    Press(String),
    Inspect,
}

pub(crate) struct Menu {
    element: NodeRef,
    request: Request,
    /// The text of the key field, which may be invalid.
    key: String,
    /// The element that gets the focus back, if the keyboard opened the menu.
    opener: Option<HtmlElement>,
    _outside: [EventListener; 2],
    _hold: Hold,
}

impl Component for Menu {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let Props { stage, subject, via, on_close } = context.props();
        let _outside = ["pointerdown", "wheel"].map(|kind| {
            let close = on_close.filter_reform(|is_inside: bool| (!is_inside).then_some(()));
            EventListener::new(&document(), kind, move |event| _ = close.emit(is_within(event, ".spot-menu")))
        });
        let opener = document().active_element().filter(|active| active.matches(".spot, :focus-visible") == Ok(true));
        let suggested = Request::suggested(&stage.snapshot.model.borrow(), &subject.selects);
        let request = Request { via: via.clone().unwrap_or(suggested.via), ..suggested };
        let (key, opener) = (request.key.to_string(), opener.map(JsCast::unchecked_into));
        Self { element: NodeRef::default(), request, key, opener, _outside, _hold: Hold::new(&stage.dispatch) }
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let Props { stage, subject: Spot { selects, .. }, on_close, .. } = context.props();
        let model = stage.snapshot.model.borrow();
        match msg {
            Msg::Key(text) => self.key = text,
            Msg::Value(value) => self.request.value = value,
            Msg::Via(name) => self.request.via = NodeId::new(&name).expect("the options are nodes"),
            Msg::Press(name) => {
                let Ok(key) = Key::new(self.key.trim()) else { return false };
                self.request.key = key;
                let pressed =
                    entries::of(&model, selects, &self.request).into_iter().find(|entry| entry.name() == name);
                pressed.into_iter().for_each(|entry| stage.dispatch.emit(ViewMsg::Do(entry.actions)));
                stage.dispatch.emit(ViewMsg::Mark(Vec::new()));
                on_close.emit(());
            }
            Msg::Inspect => {
                let operation = request::last_of(&model, selects).map(|last| Selection::Operation(last.id));
                stage.dispatch.emit(ViewMsg::Inspect(operation.unwrap_or_else(|| selects.clone())));
                on_close.emit(());
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let (Props { stage, subject, .. }, on) = (context.props(), context.link());
        let model = stage.snapshot.model.borrow();
        let title = match &subject.selects {
            Selection::Node(node) if entries::targets(&model, node).len() > 1 => {
                format!("Nodes {}", format::list(&model.marked))
            }
            other => title(&model, other).unwrap_or_default(),
        };
        let entries = entries::of(&model, &subject.selects, &self.request);
        let (main, more) = entries.split_at(entries.partition_point(|entry| entry.section == Section::Main));
        let item = |entry: &Entry| {
            let name = entry.name();
            let onclick = on.callback(move |_| Msg::Press(name.clone()));
            html! { <button role="menuitem" aria-label={entry.name()} title={entry.hint} {onclick}>{&entry.label}</button> }
        };
        html! {
            <div class="spot-menu" popover="manual" tabindex="-1" ref={&self.element} onkeydown={self.on_key(context)}>
                <p><b>{&title}</b>{" "}{subject.says.trim_start_matches(&title).trim_start_matches([',', ':', '.'])}</p>
                if matches!(subject.selects, Selection::Client(_)) && !main.is_empty() { {self.fields(context, &model)} }
                <div role="menu" aria-label={title.clone()}>
                    <div class="menu-main">
                        {for main.iter().map(item)}
                        <button role="menuitem" onclick={on.callback(|_| Msg::Inspect)}>{"Inspect"}</button>
                    </div>
                    for row in more.chunk_by(|a, b| a.section == b.section) {
                        if let Section::Peers(heading) = row[0].section {
                            <div class="menu-peers"><span aria-hidden="true">{heading}</span><div>{for row.iter().map(item)}</div></div>
                        } else {
                            <div class="menu-more">{for row.iter().map(item)}</div>
                        }
                    }
                </div>
            </div>
        }
    }

    fn rendered(&mut self, context: &Context<Self>, is_first: bool) {
        let Some(menu) = self.element.cast::<HtmlElement>() else { return };
        drop(menu.show_popover());
        popover::place(&menu, &context.props().subject);
        if is_first && self.opener.as_ref().and_then(|_| popover::move_focus(&menu, "Home")).is_none() {
            drop(menu.focus());
        }
    }

    fn destroy(&mut self, _: &Context<Self>) {
        drop(self.opener.as_ref().map(HtmlElement::focus));
    }
}

impl Menu {
    fn fields(&self, context: &Context<Self>, model: &Model) -> Html {
        let on = context.link();
        let field = |label: &'static str, value: &str, msg: fn(String) -> Msg| {
            let oninput = on.callback(move |event: InputEvent| msg(value_of(&event)));
            let onfocus = |event: FocusEvent| event.target_unchecked_into::<HtmlInputElement>().select();
            html! { <label>{label}<input value={value.to_owned()} {oninput} {onfocus} autocomplete="off" autocapitalize="off" /></label> }
        };
        html! {
            <div class="menu-fields">
                {field(if self.request.is_strong { "Strong key" } else { "Key" }, &self.key, Msg::Key)}
                {field("Value", &self.request.value, Msg::Value)}
                <label>{"Via node"}<select onchange={on.callback(|event: Event| Msg::Via(value_of(&event)))}>
                    for node in &model.view.nodes { <option selected={node.node == self.request.via}>{node.node.to_string()}</option> }
                </select></label>
                if let Err(error) = Key::new(self.key.trim()) { <p role="alert">{format::sentence(&error.to_string())}</p> }
            </div>
        }
    }

    /// A key that the menu does not use closes it and reaches the page, whose shortcuts then act on the selection.
    fn on_key(&self, context: &Context<Self>) -> Callback<KeyboardEvent> {
        let (element, on_close, on) = (self.element.clone(), context.props().on_close.clone(), context.link().clone());
        Callback::from(move |event: KeyboardEvent| {
            match event.key().as_str() {
                "Escape" => on_close.emit(()),
                "Enter" if is_within(&event, "label:first-child input") => on.send_message(Msg::Press("Read".into())),
                "Enter" if is_within(&event, "input") => on.send_message(Msg::Press("Write".into())),
                "Tab" if !event.shift_key() && is_within(&event, "[role=menu]") => on_close.emit(()),
                "Tab" | "Shift" | "Control" | "Meta" | "Alt" => return,
                "Enter" | " " if is_within(&event, "button") => return,
                _ if is_within(&event, "label") => return,
                key if element.cast().and_then(|menu| popover::move_focus(&menu, key)).is_some() => {}
                _ => return on_close.emit(()),
            }
            event.prevent_default();
        })
    }
}

/// Returns true if an event's target is in an element that matches the selector.
pub(crate) fn is_within(event: &Event, selector: &str) -> bool {
    event.target_dyn_into::<Element>().is_some_and(|target| matches!(target.closest(selector), Ok(Some(_))))
}
