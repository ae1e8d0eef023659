//! Compares the same requests on an eventual key and a strong key: which succeeded, which were rejected, and the
//! result.

use yew::prelude::*;

use crate::model::{Model, Selection};
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::raft::comparison::{self, Pair, Response};

/// Renders the comparison, and a button that loads an example run.
pub(crate) fn panel(model: &Model, dispatch: &Dispatch) -> Html {
    let pairs = comparison::pairs(model);
    let onclick = dispatch.reform(|_: MouseEvent| ViewMsg::Compare);
    html! {
        <div class="compare">
            if pairs.is_empty() {
                <p class="quiet-text">{"No request in this run has used both kinds of key. "}
                    {"Run the example, or type: both put lock alice"}</p>
            } else {
                <table>
                    <thead><tr><th scope="col">{"Request"}</th><th scope="col">{"Eventual key"}</th><th scope="col">{"Strong key"}</th></tr></thead>
                    <tbody>{for pairs.iter().map(|pair| row(model, pair, dispatch))}</tbody>
                </table>
                <p class="quiet-text">{"Select a response to see its cause."}</p>
            }
            if !model.is_beside && !model.is_real {
                <div class="actions">
                    <button class="button quiet" {onclick}>{"Example: one lock, a network partition"}</button>
                </div>
            }
        </div>
    }
}

fn row(model: &Model, pair: &Pair, dispatch: &Dispatch) -> Html {
    let cell = |response: &Response| {
        let id = response.operation;
        let onclick = dispatch.reform(move |_: MouseEvent| ViewMsg::Select(Selection::Operation(id)));
        let current = (model.selection == Selection::Operation(id)).then_some("true");
        html! { <td><button class={classes!("outcome", response.class)} {onclick} aria-current={current}>{&response.said}</button></td> }
    };
    html! { <tr><th scope="row">{&pair.asked}</th>{cell(&pair.eventual)}{cell(&pair.strong)}</tr> }
}
