//! The rows of the key list. They are one tab stop, and the arrow keys move between them.

use wasm_bindgen::JsCast as _;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

use super::listing::Row;
use crate::dashboard::keys::model::clock::now_ms;
use crate::dashboard::keys::model::name::Name;
use crate::dashboard::keys::model::snapshot::{remaining_s, ttl_text};
use crate::dashboard::keys::model::value::{type_label, visible};
use crate::dashboard::route::KeysRoute;
use crate::text::format;

/// Renders the rows.
pub(crate) fn view(rows: &[Row], route: &KeysRoute) -> Html {
    let open = rows.iter().position(|row| Some(&row.key) == route.key.as_ref());
    let item = |(index, row): (usize, &Row)| {
        let href = Name { keyspace: route.keyspace, key: row.key.clone() }.route(route).href();
        let name = visible(&row.key);
        let tabindex = if index == open.unwrap_or(0) { "0" } else { "-1" };
        html! {
            <li key={row.key.clone()}>
                <a {href} {tabindex} aria-current={(open == Some(index)).then_some("true")}>
                    <span class="key-name mono" title={name.clone()}>{name}</span>
                    {facts(row)}
                </a>
            </li>
        }
    };
    // Each page gets a new element, which is scrolled to its top.
    html! {
        <ul key={route.pages.len()} class="key-rows" onkeydown={|event: KeyboardEvent| move_focus(&event)}>
            {for rows.iter().enumerate().map(item)}
        </ul>
    }
}

fn facts(row: &Row) -> Html {
    let summary = &row.summary;
    let left_s = summary.ttl_s.map(|ttl_s| remaining_s(ttl_s, now_ms() - row.at_ms));
    let ttl = if left_s.is_some() { format!(" · {}", ttl_text(left_s)) } else { String::new() };
    let plain = type_label(summary.content_type.as_deref().unwrap_or_default());
    let label = summary.crdt_type.map_or(plain, |kind| kind.name());
    let merged = row.merged.as_ref().map(|merged| format!(" {merged}")).unwrap_or_default();
    let (kind, is_unusual) = match summary.value_count {
        0 => return html! { <span class="key-type warn">{"no readable replica"}</span> },
        1 => (format!("{label}{merged}{ttl}"), false),
        count => (format!("{count} siblings"), true),
    };
    html! {<>
        <span class={classes!("key-type", is_unusual.then_some("warn"))} title={kind.clone()}>{kind}</span>
        <span class="key-size">{format::bytes(summary.bytes)}</span>
    </>}
}

fn move_focus(event: &KeyboardEvent) {
    let target = || -> Option<HtmlElement> {
        let item = event.target_dyn_into::<Element>()?.closest("li").ok()??;
        let next = match event.key().as_str() {
            "ArrowDown" => item.next_element_sibling(),
            "ArrowUp" => item.previous_element_sibling(),
            "Home" => item.parent_element()?.first_element_child(),
            "End" => item.parent_element()?.last_element_child(),
            _ => None,
        };
        next?.first_element_child()?.dyn_into().ok()
    };
    if let Some(link) = target() {
        event.prevent_default();
        drop(link.focus());
    }
}
