//! A lab's run to step through: the cluster after the selected event, above the space-time diagram of all events.

mod diagram;
mod rows;
mod stage;

use std::rc::Rc;

use quorate_sim::lab::{EventKind, Replay, Report, Seconds};
use web_sys::Element;
use yew::prelude::*;

use self::diagram::ROW_PX;
use self::rows::Messages;
use crate::render::svg;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) report: Rc<Report>,
}

#[component]
pub(super) fn ReplayView(Props { report }: &Props) -> Html {
    let messages = use_state(|| Messages::New);
    let chosen = use_state(|| None::<usize>);
    let scroller = use_node_ref();
    let reason = report.failure.as_ref().map_or("", |failure| &failure.reason);
    let events = report.replay.as_ref().map_or(&[][..], |replay| &replay.events);
    let listed = use_memo((Rc::clone(report), *messages), |_| {
        let rows = rows::listed(events, *messages);
        let list = report.replay.as_ref().map(|replay| list(replay, &rows, reason));
        (rows, list.unwrap_or_default())
    });
    let (rows, list) = &*listed;
    let named = || events.iter().position(|event| rows::is_named(event, reason));
    let event = chosen.or_else(named).unwrap_or(0);
    let row = rows.partition_point(|index| *index <= event).saturating_sub(1);
    let element = scroller.clone();
    use_effect_with((row, *messages), move |(row, _)| {
        element.cast::<Element>().iter().for_each(|list| reveal(list, *row));
    });
    let (Some(replay), Some(&index)) = (&report.replay, rows.get(row)) else { return Html::default() };
    let (own, set_chosen) = (Rc::clone(&listed), chosen.setter());
    let select = Callback::from(move |row: usize| set_chosen.set(own.0.get(row).or_else(|| own.0.last()).copied()));
    let on_key = select.clone();
    let onkeydown = move |event: KeyboardEvent| {
        on_key.emit(match event.key().as_str() {
            "ArrowDown" | "ArrowRight" => row + 1,
            "ArrowUp" | "ArrowLeft" => row.saturating_sub(1),
            "Home" => 0,
            "End" => usize::MAX,
            _ => return,
        });
        event.prevent_default();
    };
    let onclick = select.reform(move |event: MouseEvent| clicked_row(&event).unwrap_or(row));
    let filter = |(choice, label): (Messages, &str)| {
        let set = messages.setter();
        html! { <button class="chip" aria-pressed={(choice == *messages).to_string()} onclick={move |_| set.set(choice)}>{label}</button> }
    };
    html! {<div class="lab-replay">
        {stage::view(replay, index)}
        <div class="lab-steps">
            <button class="button quiet" onclick={select.reform(move |_| row.saturating_sub(1))} title="Previous event (↑)">{"Back"}</button>
            <button class="button quiet" onclick={select.reform(move |_| row + 1)} title="Next event (↓)">{"Step"}</button>
            <p aria-live="polite" tabindex="0">{rows::describe(replay, &events[index])}</p>
        </div>
        <div class="lab-lanes">
            <span aria-hidden="true">for node in &replay.nodes { <b>{node.as_str()}</b> }</span>
            <span role="group" aria-label="Listed messages">
                {for [(Messages::None, "No messages"), (Messages::New, "No repeats"), (Messages::All, "All")].map(filter)}
            </span>
        </div>
        <div class="lab-events" ref={scroller} role="group" aria-label="Events. The arrow keys step through them." tabindex="0" {onkeydown} {onclick}>
            <div class="selected" style={format!("top: {}px", row as f64 * ROW_PX)}></div>
            {list.clone()}
        </div>
    </div>}
}

/// Renders the diagram, and the events beside it.
fn list(replay: &Replay, rows: &[usize], reason: &str) -> Html {
    let (drawing, size) = diagram::draw(replay, rows);
    let item = |(row, index): (usize, &usize)| {
        let event = &replay.events[*index];
        let kind = match event.kind {
            EventKind::Message { fate, .. } if fate.arrives() => "detail",
            EventKind::Synced => "detail",
            EventKind::Message { .. } | EventKind::Crash | EventKind::Mistake => "bad",
            _ => "",
        };
        let class = classes!(kind, rows::is_named(event, reason).then_some("named"));
        html! { <li {class} data-row={row.to_string()}><time>{Seconds(event.at).to_string()}</time>{rows::describe(replay, event)}</li> }
    };
    html! {<>
        <div class="lab-diagram" style={format!("width: {}px; height: {}px", size.0, size.1)}>
            {Html::from_html_unchecked(svg::inline(&drawing, size).into())}
        </div>
        <ol>
            {for rows.iter().enumerate().map(item)}
            if replay.is_truncated { <li>{"The run has too many events to list the rest."}</li> }
        </ol>
    </>}
}

fn clicked_row(event: &MouseEvent) -> Option<usize> {
    event.target_dyn_into::<Element>()?.closest("[data-row]").ok()??.get_attribute("data-row")?.parse().ok()
}

/// Scrolls a row to the upper part of the list, unless it is visible.
#[expect(clippy::cast_possible_truncation, reason = "the rows are bounded")]
fn reveal(list: &Element, row: usize) {
    let (top, bottom) = ((row as f64 * ROW_PX) as i32, ((row + 1) as f64 * ROW_PX) as i32);
    if top < list.scroll_top() || bottom > list.scroll_top() + list.client_height() {
        list.set_scroll_top(top - list.client_height() / 4);
    }
}
