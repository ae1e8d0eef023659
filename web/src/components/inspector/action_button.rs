//! The inspector's buttons that act on the cluster.

use quorate_core::sim::Action;
use yew::prelude::*;

use crate::model::Model;
use crate::views::common::msg::{Dispatch, ViewMsg};

/// Renders a button that applies the actions, or nothing if the current lesson does not allow them.
pub(super) fn action_button(model: &Model, label: &str, actions: Vec<Action>, dispatch: &Dispatch) -> Html {
    if model.focus.forbidden(&actions).is_some() {
        return html! {};
    }
    let onclick = dispatch.reform(move |_: MouseEvent| ViewMsg::Do(actions.clone()));
    html! { <button class="button quiet" {onclick}>{label}</button> }
}
