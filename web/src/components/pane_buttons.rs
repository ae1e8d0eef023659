//! The buttons that open and close panes.

use yew::prelude::*;

use super::panes::{Pane, Panes};
use super::shortcuts::{Shortcut, keys_of};
use crate::platform::browser::focus_on;
use crate::views::common::icon::drawing;

/// Renders a toggle for each pane that is offered.
pub(crate) fn toggles(panes: &Panes, is_offered: impl Fn(Pane) -> bool, on_shortcut: &Callback<Shortcut>) -> Html {
    let toggle = |pane: Pane| {
        let onclick = on_shortcut.reform(move |_: MouseEvent| Shortcut::Pane(pane));
        let title = format!("Show or hide the {} ({})", pane.label().to_lowercase(), keys_of(Shortcut::Pane(pane)));
        html! {
            <button {onclick} {title} aria-pressed={panes.is_shown(pane).to_string()}>
                {icon(pane)}<span>{pane.label()}</span>
            </button>
        }
    };
    let offered = Pane::CLOSABLE.into_iter().filter(|pane| is_offered(*pane));
    html! { <div class="pane-toggles" role="group" aria-label="Panes">{for offered.map(toggle)}</div> }
}

/// Renders the inspector's own close button, which hands the keyboard focus back to the stage.
pub(crate) fn close_inspector(on_shortcut: &Callback<Shortcut>) -> Html {
    let onclick = on_shortcut.reform(|event: MouseEvent| {
        // A click by keyboard has no click count.
        if event.detail() == 0 {
            focus_on(".drawings .inspect, .app .stage [tabindex='0']");
        }
        Shortcut::Pane(Pane::Inspector)
    });
    html! { <button class="icon-button pane-close" {onclick} aria-label="Hide the details" title="Hide the inspector">{"×"}</button> }
}

/// Renders a pane's icon.
fn icon(pane: Pane) -> Html {
    let content = match pane {
        Pane::Stage => Html::default(),
        Pane::Diagram => html! { <path d="M3 5h14M3 10h14M3 15h14M6 5l4 10M11 10l3-5" /> },
        Pane::Inspector => html! {<><circle cx="9" cy="9" r="5.5" /><path d="M13.2 13.2L17 17" /></>},
        Pane::Controls => html! { <path d="M4 7h12l-3-3M16 13H4l3 3" /> },
    };
    drawing("line", content)
}
