//! The buttons that open and close panes: toggles in the header, and a tab bar on a phone.

use yew::prelude::*;

use super::panes::{Pane, Panes};
use super::shortcuts::{Shortcut, keys_of};
use crate::platform::browser::focus_on;
use crate::views::common::icon::drawing;

/// Renders a toggle for each pane that can be closed.
pub fn toggles(panes: &Panes, on_shortcut: &Callback<Shortcut>) -> Html {
    let toggle = |pane: Pane| {
        let onclick = on_shortcut.reform(move |_: MouseEvent| Shortcut::Pane(pane));
        let title = format!("Show or hide the {} ({})", pane.name(), keys_of(Shortcut::Pane(pane)));
        html! {
            <button {onclick} {title} aria-pressed={panes.is_open(pane).to_string()}>
                {icon(pane)}<span>{pane.label()}</span>
            </button>
        }
    };
    html! { <div class="pane-toggles" role="group" aria-label="Panes">{for Pane::CLOSABLE.map(toggle)}</div> }
}

/// Renders the inspector's own close button, which hands the keyboard focus back to the status line.
pub fn close_inspector(on_shortcut: &Callback<Shortcut>) -> Html {
    let onclick = on_shortcut.reform(|event: MouseEvent| {
        // A click by keyboard has no click count.
        if event.detail() == 0 {
            focus_on(".status-line .inspect");
        }
        Shortcut::Pane(Pane::Inspector)
    });
    html! { <button class="icon-button pane-close" {onclick} aria-label="Hide the details" title="Hide the inspector">{"×"}</button> }
}

/// Renders the tab bar of a phone.
pub fn tab_bar(panes: &Panes, on_shortcut: &Callback<Shortcut>) -> Html {
    let tab = |pane: Pane| {
        let onclick = on_shortcut.reform(move |_: MouseEvent| Shortcut::Pane(pane));
        let current = (pane == panes.current).then_some("page");
        html! { <button {onclick} aria-current={current}>{icon(pane)}{pane.label()}</button> }
    };
    html! { <nav class="tab-bar" aria-label="Panes">{tab(Pane::Stage)}{for Pane::CLOSABLE.map(tab)}</nav> }
}

/// Renders a pane's icon.
fn icon(pane: Pane) -> Html {
    let content = match pane {
        Pane::Stage => html! {<>
            <circle cx="10" cy="10" r="6.5" /><circle class="filled" cx="10" cy="3.5" r="1.8" />
            <circle class="filled" cx="4.4" cy="13.4" r="1.8" /><circle class="filled" cx="15.6" cy="13.4" r="1.8" />
        </>},
        Pane::Diagram => html! { <path d="M3 5h14M3 10h14M3 15h14M6 5l4 10M11 10l3-5" /> },
        Pane::Inspector => html! {<><circle cx="9" cy="9" r="5.5" /><path d="M13.2 13.2L17 17" /></>},
        Pane::Controls => html! {<>
            <path d="M3 6.5h7M14 6.5h3M3 13.5h3M10 13.5h7" /><circle cx="12" cy="6.5" r="2" /><circle cx="8" cy="13.5" r="2" />
        </>},
    };
    drawing("line", content)
}
