//! The inspectors for events and messages: details, causes and effects.

use quorate_core::event::Event;
use quorate_core::time::Time;
use quorate_core::view::Endpoint;
use quorate_sim::HELD_FOR;
use yew::prelude::*;

use super::action_button::menu_buttons;
use super::explanation as account;
use crate::components::node_disc::disc;
use crate::model::trace::{Arrow, End};
use crate::model::{Model, Selection, explain};
use crate::text::describe;
use crate::text::format::{self, sentence};
use crate::views::common::msg::{Dispatch, ViewMsg, select};

/// The maximum number of effects listed.
const EFFECTS_MAX: usize = 12;

/// Renders the inspector for an event.
pub(super) fn panel(model: &Model, event: &Event, dispatch: &Dispatch) -> Html {
    // A live cluster has no history to seek in. A recording differs in that it starts at a non-zero wall-clock time.
    let is_live = model.is_real && model.playback.begin == Time::ZERO;
    html! {
        <>
            <p class="eyebrow"><span>{"Event"}</span><span>{format::fine_moment(event.at)}</span></p>
            <p class="title">{disc(model, &event.node)}{format!("At node {}", event.node)}</p>
            <p class="sub">{sentence(&describe::event(event))}</p>
            if event.at != model.playback.now && !is_live { {to_moment(event, dispatch)} }
            if let Some(arrow) = model.trace.arrow_of(event) { {menu_buttons(model, &Selection::Message(arrow.id), dispatch)} }
            {before(model, event, dispatch)}
            if let Some(why) = explain::event(model, event.id) { {account::account(&why, dispatch)} }
            {effects(model, event, dispatch)}
        </>
    }
}

fn to_moment(event: &Event, dispatch: &Dispatch) -> Html {
    let (selection, at) = (Selection::Event(event.id), event.at);
    let onclick = dispatch.reform(move |_: MouseEvent| ViewMsg::Look(selection.clone(), at));
    html! { <div class="actions"><button class="button quiet" {onclick}>{"Go to this moment"}</button></div> }
}

/// Renders the inspector for a message.
pub(super) fn message(model: &Model, arrow: &Arrow, dispatch: &Dispatch) -> Html {
    let outcome = match arrow.end {
        End::Unknown => "is in flight".into(),
        End::Arrives(at) if at.since(model.playback.now) > HELD_FOR / 2 => "is held back".into(),
        End::Arrives(at) if at > model.playback.now => format!("is due at {}", format::moment(at)),
        End::Arrives(at) => format!("arrived after {}", format::duration(at.since(arrow.sent_at))),
        End::Lost(at, reason) if at <= model.playback.now => {
            format!("was lost after {}: {}", format::duration(at.since(arrow.sent_at)), describe::loss(reason))
        }
        End::Lost(..) => "is in flight, and will be lost".into(),
    };
    let bad = matches!(arrow.end, End::Lost(at, _) if at <= model.playback.now);
    let ends = [&arrow.from, &arrow.to].map(|endpoint| end(model, endpoint));
    html! {
        <>
            <p class="eyebrow"><span>{"Message"}</span><span>{format::fine_moment(arrow.sent_at)}</span></p>
            <p class="title">{ends[0].clone()}{"→"}{ends[1].clone()}</p>
            <p class="sub">{sentence(describe::message(arrow.kind))}
                if let Some(key) = &arrow.key {
                    {" of "}
                    <button class="key-link" onclick={select(dispatch, Selection::Key(key.clone()))}>{format::short(key.as_str(), 28)}</button>
                }
            </p>
            <p class={classes!("ending", bad.then_some("bad"))}>{sentence(&outcome)}{"."}</p>
            {menu_buttons(model, &Selection::Message(arrow.id), dispatch)}
            if let Some(why) = explain::message(model, arrow) { {account::account(&why, dispatch)} }
        </>
    }
}

fn end(model: &Model, end: &Endpoint) -> Html {
    match end {
        Endpoint::Node(node) => disc(model, node),
        Endpoint::Client(name) => html! { <span>{name}</span> },
    }
}

/// Renders the previous event on the same node, and how much earlier it happened.
fn before(model: &Model, event: &Event, dispatch: &Dispatch) -> Html {
    let log = model.trace.log();
    let Some(number) = log.number(event.id) else { return html! {} };
    let mut earlier = (number.saturating_sub(2_000)..number).rev().filter_map(|number| log.get(number));
    let Some(before) = earlier.find(|other| other.node == event.node) else { return html! {} };
    let onclick = select(dispatch, Selection::Event(before.id));
    html! {
        <dl class="facts">
            <dt>{format!("{} before", format::duration(event.at.since(before.at)))}</dt>
            <dd><button class="cause" {onclick}>{sentence(&describe::event(before))}</button></dd>
        </dl>
    }
}

fn effects(model: &Model, event: &Event, dispatch: &Dispatch) -> Html {
    let log = model.trace.log();
    let Some(number) = log.number(event.id) else { return html! {} };
    let mut effects: Vec<_> = log.effects(number).filter_map(|number| log.get(number)).collect();
    effects.reverse();
    if effects.is_empty() {
        return html! {};
    }
    let row = |effect: &&Event| {
        let onclick = select(dispatch, Selection::Event(effect.id));
        html! { <li><button class="cause" {onclick}>{sentence(&describe::event(effect))}</button><span class="time">{format!("+{}", format::duration(effect.at.since(event.at)))}</span></li> }
    };
    html! {
        <section><h2>{"Effects"}</h2><ol class="effects">{for effects.iter().take(EFFECTS_MAX).map(row)}</ol></section>
    }
}
