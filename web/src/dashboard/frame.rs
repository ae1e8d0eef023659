//! The frame around every page: the header, the tab's title, and the warning about stale data.

use web_sys::Element;
use yew::prelude::*;

use super::drawings::{Controls, DrawingsPage};
use super::failover::Contact;
use super::header::{Header, page_name};
use super::health::{Health, use_health};
use super::keys::KeysPage;
use super::late_failures::{LateFailure, use_late_failures};
use super::live::Live;
use super::nodes::NodesPage;
use super::notice;
use super::overview::OverviewPage;
use super::route::Route;
use super::session::Session;
use super::sign_in::{Prompt, SignIn};
use super::verdict::{Level, Verdict};
use crate::components::shortcuts::Shortcut;
use crate::model::node_status::Failures;

/// The frame's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The current page.
    pub(crate) route: Route,
    /// The session.
    pub(crate) session: Session,
    /// The stream's state.
    pub(crate) live: Live,
    /// The name of the cluster.
    pub(crate) cluster_name: Option<String>,
    /// The reason to show the sign-in form.
    pub(crate) prompt: Option<Prompt>,
    /// The warning about stale data, or the news of a failover.
    pub(crate) banner: Html,
    /// The state of the pages with drawings.
    pub(crate) controls: Controls,
    /// Receives an entered token.
    pub(crate) on_token: Callback<String>,
    /// Signs the user out.
    pub(crate) on_sign_out: Callback<()>,
}

/// Renders the frame and the current page.
#[component]
pub(crate) fn Frame(props: &Props) -> Html {
    let Props { route, session, live, .. } = props;
    let health = use_health(session, live);
    // The drawings name the same states as the node table.
    live.snapshot.model.borrow_mut().failures = health.failures();
    live.snapshot.model.borrow_mut().live_regions = health.regions();
    let verdict = verdict(props, &health);
    let (on_failure, late_failures) = use_late_failures();
    let is_signed_in = props.prompt.is_none();
    let page = if is_signed_in { page_name(route) } else { "Sign in" };
    use_effect_with(title(verdict.as_ref(), page, props.cluster_name.as_deref()), |title| {
        gloo::utils::document().set_title(title);
    });
    // All pages scroll in the same element.
    let main = use_node_ref();
    use_effect_with((route.clone(), main.clone()), |(_, main)| {
        if let Some(main) = main.cast::<Element>() {
            main.set_scroll_top(0);
        }
    });
    let responds = is_signed_in && matches!(live.contact, Contact::Connected | Contact::Polling);
    let on_shortcut: Callback<Shortcut> = props.controls.on_shortcut.clone();
    html! {
        <div class="dashboard" data-state={live.contact.label().to_lowercase()}>
            <Header route={is_signed_in.then(|| route.clone())} cluster_name={props.cluster_name.clone()}
                node={live.served_by.clone().filter(|_| responds)} {verdict} rights={session.rights.clone()}
                on_sign_out={&props.on_sign_out} {on_shortcut} />
            <div role="status">if is_signed_in { {props.banner.clone()}{late_failures} }</div>
            if let Some(prompt) = props.prompt { <SignIn {prompt} on_token={&props.on_token} /> }
            // The page stays mounted behind the sign-in form, so that an unsaved edit survives a renewed token.
            <main class="page" ref={main} hidden={!is_signed_in}>
                <h1 class="spoken">{page_name(route)}</h1>
                if live.served_by.is_some() { {content(props, health, on_failure)} }
            </main>
        </div>
    }
}

/// Returns the verdict to show. Without contact, the last one may no longer be true.
fn verdict(props: &Props, health: &Health) -> Option<Verdict> {
    match props.live.contact {
        _ if props.prompt.is_some() => None,
        Contact::Connecting => Some(Verdict { level: Level::Unknown, label: "Connecting".into() }),
        Contact::Stranded => Some(Verdict { level: Level::Unknown, label: "Unknown".into() }),
        Contact::Disconnected => Some(Verdict { level: Level::Critical, label: "No contact".into() }),
        _ if props.session.rights.is_limited() => None,
        Contact::Connected | Contact::Polling => Some(health.verdict()),
    }
}

/// Returns the tab's title. The verdict comes first, because a tab shows only the beginning.
fn title(verdict: Option<&Verdict>, page: &str, cluster_name: Option<&str>) -> String {
    let verdict = verdict.map(|verdict| format!("{} {}", verdict.level.symbol(), verdict.label));
    let parts = [verdict.as_deref(), cluster_name, Some(page), Some("Quorate")];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" · ")
}

fn content(props: &Props, health: Health, on_failure: Callback<LateFailure>) -> Html {
    let session = props.session.clone();
    let live = props.live.clone();
    match props.route.clone() {
        Route::Keys(route) => html! {
            <ContextProvider<Failures> context={health.failures()}>
                <KeysPage {session} {route} {on_failure} />
            </ContextProvider<Failures>>
        },
        Route::Unknown => html! {
            <section class="panel message">
                <h2>{"There is no page at this address"}</h2>
                <p><a href="#/">{"Go to the overview"}</a></p>
            </section>
        },
        _ if session.rights.is_limited() => notice::limited(&session.rights),
        Route::Overview => html! { <OverviewPage {session} {health} /> },
        Route::Nodes(node) => html! { <NodesPage {session} {health} {node} /> },
        route @ (Route::Stage(_) | Route::Trace(_)) => {
            html! { <DrawingsPage {session} {live} {route} controls={props.controls.clone()} /> }
        }
    }
}
