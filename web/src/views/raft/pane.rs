//! The pane of the Raft view: the drawing, or the comparison with eventual keys.

use yew::prelude::*;

use super::group::Group;
use super::{comparison_pane, draw};
use crate::views::common::props::StageProps;

/// The pane's properties.
#[derive(PartialEq, Properties)]
pub struct Props {
    /// The properties shared by all stage views.
    pub stage: StageProps,
    /// The pane that shows the drawing.
    pub children: Html,
}

/// Renders the Raft view.
#[component]
pub fn RaftPane(props: &Props) -> Html {
    let model = props.stage.snapshot.model.borrow();
    let compares = use_state(|| false);
    if Group::of(&model).is_none() {
        return html! { <p class="notice">{draw::notice(&model)}</p> };
    }
    html! {
        <div class="raft-view">
            if !model.is_real { {choice(&compares)} }
            if *compares {
                {comparison_pane::panel(&model, &props.stage.tell)}
            } else {
                <div class="raft-drawing">{props.children.clone()}</div>
            }
        </div>
    }
}

/// Renders the switch between the drawing and the comparison with eventual keys.
fn choice(compares: &UseStateHandle<bool>) -> Html {
    let button = |label: &'static str, wanted: bool| {
        let (compares, pressed) = (compares.clone(), (**compares == wanted).to_string());
        html! { <button onclick={move |_: MouseEvent| compares.set(wanted)} aria-pressed={pressed}>{label}</button> }
    };
    html! {
        <div class="segmented" role="group" aria-label="View of strong keys">
            {button("Members and logs", false)}{button("Beside eventual keys", true)}
        </div>
    }
}
