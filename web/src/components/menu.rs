//! A dropdown menu. It closes on Escape, on a click elsewhere, and when an item is chosen.

use gloo::utils::document;
use wasm_bindgen::JsCast;
use web_sys::HtmlElement;
use yew::prelude::*;

/// Renders a menu. The shared `name` makes the browser keep at most one open.
pub(crate) fn menu(class: &'static str, label: Html, content: Html) -> Html {
    html! {
        <details class={classes!("menu", class)} name="menu">
            <summary>{label}</summary><div class="menu-items">{content}</div>
        </details>
    }
}

/// Renders an item, with a hint such as its shortcut.
pub(crate) fn item(label: &str, hint: &str, onclick: Callback<MouseEvent>) -> Html {
    let onclick = move |event: MouseEvent| {
        // A click by keyboard has no click count.
        close(event.detail() == 0);
        onclick.emit(event);
    };
    html! { <button class="menu-item" {onclick}>{label}<small aria-hidden="true">{hint}</small></button> }
}

/// Closes the open menu. Returns false if there is none.
pub(crate) fn close(restore_focus: bool) -> bool {
    let Ok(Some(menu)) = document().query_selector("details.menu[open]") else { return false };
    let summary = menu.first_element_child().and_then(|summary| summary.dyn_into::<HtmlElement>().ok());
    if let Some(summary) = summary.filter(|_| restore_focus) {
        drop(summary.focus());
    }
    menu.remove_attribute("open").is_ok()
}
