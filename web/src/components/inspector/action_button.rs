//! The inspector's buttons that act on the cluster.

use yew::prelude::*;

use crate::model::{Model, Selection};
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::menu;

/// Renders the entries of a selection's menu as buttons.
pub(super) fn menu_buttons(model: &Model, selection: &Selection, dispatch: &Dispatch) -> Html {
    let entries = menu::actions(model, selection);
    let button = |(name, actions): (String, Vec<_>)| {
        html! { <button class="button quiet" onclick={dispatch.reform(move |_| ViewMsg::Do(actions.clone()))}>{name}</button> }
    };
    html! { if !entries.is_empty() { <div class="actions">{for entries.into_iter().map(button)}</div> } }
}
