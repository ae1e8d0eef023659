//! The notices that explain what the user's rights do not permit, and how to change that.

use yew::prelude::*;

use super::rights::{Rights, Role};
use super::route::{KeysRoute, Route};

/// Explains how to enable the controls that need a role. Empty if they are enabled.
pub(crate) fn read_only(rights: &Rights, needed: Role) -> Html {
    if rights.permits(needed) {
        return Html::default();
    }
    let flag = html! { <code>{"--dashboard-write"}</code> };
    let role = |role: Role| html! { <code>{role.name()}</code> };
    let remedy = match rights.role {
        _ if rights.is_origin_rejected => html! {<>
            {"The node does not accept changes from this address. To make changes here, start it with "}{allow_origin()}
            if rights.role.is_some_and(|held| held < needed) { {", and sign in with the "}{role(needed)}{" role"} }
            {"."}
        </>},
        None => html! { <>{"To make changes here, start the node with "}{flag}{"."}</> },
        Some(held) if held >= needed => html! {<>
            {"To make changes here, start the node with "}{flag}{", or sign in with an "}{role(Role::Admin)}{" token."}
        </>},
        Some(held) => html! {<>
            {"Your token has the "}
            {role(held)}
            {" role. To make changes here, sign in with an "}
            {role(Role::Admin)}
            {" token"}
            if needed == Role::Write {
                {", or with a "}{role(Role::Write)}{" token"}
                if !rights.dashboard_write { {" on a node started with "}{flag} }
            }
            {"."}
        </>},
    };
    html! { <p class="read-only"><b>{"Read-only. "}</b>{remedy}</p> }
}

/// Renders the flag that admits this page's address.
pub(crate) fn allow_origin() -> Html {
    let origin = gloo::utils::window().location().origin().unwrap_or_default();
    html! { <code>{format!("--allow-origin '{}'", origin.replace('\'', "%27"))}</code> }
}

/// Explains why a prefix-limited token cannot open a page.
pub(crate) fn limited(rights: &Rights) -> Html {
    let link = |prefix: &String| {
        let href = Route::Keys(KeysRoute { prefix: prefix.clone(), ..KeysRoute::default() }).href();
        html! { <li><a class="mono" {href}>{prefix}</a></li> }
    };
    html! {
        <section class="panel message">
            <h2>{"Your token cannot open this page"}</h2>
            <p>{"This page shows the whole cluster, and needs a token without prefixes. Yours is limited to the keys \
                 that begin with:"}</p>
            <ul>{for rights.prefixes.iter().map(link)}</ul>
        </section>
    }
}
