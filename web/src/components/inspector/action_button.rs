//! The inspector's buttons that act on the cluster.

use quorate_core::sim::Action;
use yew::prelude::*;

use crate::model::{Model, Selection};
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::menu;

/// Renders a button that applies the actions, or nothing if the current lesson does not allow them.
pub(super) fn action_button(model: &Model, label: &str, actions: Vec<Action>, dispatch: &Dispatch) -> Html {
    if model.focus.forbidden(&actions).is_some() {
        return html! {};
    }
    let onclick = dispatch.reform(move |_: MouseEvent| ViewMsg::Do(actions.clone()));
    html! { <button class="button quiet" {onclick}>{label}</button> }
}

/// Renders the entries of a selection's menu as buttons.
pub(super) fn menu_buttons(model: &Model, selection: &Selection, dispatch: &Dispatch) -> Html {
    let entries = menu::actions(model, selection);
    html! {
        if !entries.is_empty() {
            <div class="actions">for (name, actions) in entries { {action_button(model, &name, actions, dispatch)} }</div>
        }
    }
}
