//! The header: the links to the pages, the serving node, the health verdict and the user.

use yew::prelude::*;

use super::rights::Rights;
use super::route::{KeysRoute, Route, TraceView};
use super::verdict::Verdict;
use crate::components::icon;
use crate::components::shortcuts::Shortcut;
use crate::model::StageView;

/// Returns the name of the page to which a route belongs.
#[must_use]
pub(crate) const fn page_name(route: &Route) -> &'static str {
    match route {
        Route::Overview => "Overview",
        Route::Keys(_) => "Keys",
        Route::Nodes(_) => "Nodes",
        Route::Stage(StageView::Raft) => "Raft",
        Route::Trace(_) | Route::Stage(StageView::History) => "Trace",
        Route::Stage(_) => "Ring",
        Route::Unknown => "Not found",
    }
}

/// The header's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The current page; `None` on the sign-in form.
    pub(crate) route: Option<Route>,
    /// The name of the cluster.
    pub(crate) cluster_name: Option<String>,
    /// The serving node, while it responds.
    pub(crate) node: Option<String>,
    /// The health verdict, if the user may see it.
    pub(crate) verdict: Option<Verdict>,
    /// The user's rights.
    pub(crate) rights: Rights,
    /// Signs the user out.
    pub(crate) on_sign_out: Callback<()>,
    /// Receives the shortcut of a button.
    pub(crate) on_shortcut: Callback<Shortcut>,
}

/// Renders the header.
#[component]
pub(crate) fn Header(props: &Props) -> Html {
    let on_theme = props.on_shortcut.reform(|_: MouseEvent| Shortcut::Theme);
    let cluster = props.cluster_name.iter().map(|name| format!("cluster {name}"));
    let source = cluster.chain(props.node.iter().map(|node| format!("via {node}"))).collect::<Vec<_>>().join(" · ");
    html! {
        <header>
            <a class="logo" href="#/" aria-label="Quorate">{icon::logo()}<b>{"Quorate"}</b></a>
            if let Some(route) = &props.route { {navigation(route)} }
            <span class="source" title={source.clone()}>{source}</span>
            <span role="status">
                if let Some(Verdict { level, label }) = &props.verdict {
                    <a class={classes!("health-verdict", level.class())} href="#/">
                        <i aria-hidden="true">{level.symbol()}</i>{label}
                    </a>
                }
            </span>
            if props.route.is_some() { {user(&props.rights, &props.on_sign_out)} }
            <a class="button quiet" href="playground">{"Playground"}</a>
            <button class="icon-button" onclick={on_theme} aria-label="Light or dark" title="Light or dark (t)">
                {icon::button(Shortcut::Theme, false)}
            </button>
        </header>
    }
}

fn navigation(current: &Route) -> Html {
    let pages = [
        Route::Overview,
        Route::Keys(KeysRoute::default()),
        Route::Nodes(None),
        Route::Stage(StageView::Ring),
        Route::Stage(StageView::Raft),
        Route::Trace(TraceView::Messages),
    ];
    let link = |page: Route| {
        let is_current = page_name(&page) == page_name(current);
        html! { <a href={page.href()} aria-current={is_current.then_some("page")}>{page_name(&page)}</a> }
    };
    html! { <nav class="pages" aria-label="Pages">{for pages.map(link)}</nav> }
}

/// Renders the token's name and role. Empty on a node without tokens.
fn user(rights: &Rights, on_sign_out: &Callback<()>) -> Html {
    let Some(role) = rights.role else { return Html::default() };
    let label = match &rights.name {
        Some(name) => format!("{name} ({})", role.name()),
        None => format!("{} token", role.name()),
    };
    html! {
        <div class="user">
            <span title={label.clone()}>{label}</span>
            <button class="button quiet" onclick={on_sign_out.reform(|_: MouseEvent| ())}>{"Sign out"}</button>
        </div>
    }
}
