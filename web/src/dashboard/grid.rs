//! The dashboard's tables, which scroll sideways in a narrow window.

use yew::prelude::*;

pub(super) fn grid(label: &'static str, headings: Html, rows: impl Iterator<Item = Html>) -> Html {
    html! {
        <div class="table-scroll" tabindex="0" role="region" aria-label={label}>
            <table class="grid"><thead><tr>{headings}</tr></thead><tbody>{for rows}</tbody></table>
        </div>
    }
}
