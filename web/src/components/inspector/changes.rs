//! The last change of the selected node or key.

use yew::prelude::*;

use crate::model::Model;
use crate::text::format;

/// Renders the latest change to the selection.
pub(super) fn last_change(model: &Model) -> Html {
    let Some(change) = model.last_change() else { return html! {} };
    let heading = if model.is_real { "Last change seen at" } else { "Last changed at" };
    html! {
        <section>
            <h2>{format!("{heading} {}", format::moment(change.at))}</h2>
            <ul class="changes">{for change.lines.iter().map(|line| html! { <li>{line}</li> })}</ul>
        </section>
    }
}
