//! The line under the header, which warns that the data is stale and reports a failover or a recording.

use yew::prelude::*;

use super::connection::Connection;
use super::failover::{Contact, Endpoint, Endpoints, Obstacle};
use super::notice::allow_origin;
use crate::platform::browser::now_ms;
use crate::text::format;

/// The time for which a reconnection goes unmentioned, in milliseconds.
const GRACE_MS: f64 = 2_000.0;
/// The most links to other nodes.
const LINKS_MAX: usize = 5;

/// Renders the warning about stale data. Empty while the data is current.
pub(crate) fn contact(connection: &Connection) -> Html {
    let rights = &connection.session.rights;
    let silent_ms = connection.received_ms.map(|received_ms| now_ms() - received_ms);
    match (connection.contact, silent_ms) {
        (Contact::Disconnected, None) => {
            html! { <p class="banner critical">{"The node is not responding. Retrying …"}</p> }
        }
        (Contact::Stranded, Some(silent_ms)) => stranded(&connection.endpoints, silent_ms),
        (Contact::Disconnected, Some(silent_ms)) if silent_ms > GRACE_MS => html! {
            <p class="banner critical">
                <span><b>{"No contact with the cluster. "}</b>{staleness(silent_ms)}{" Retrying …"}</span>
            </p>
        },
        (Contact::Connecting, Some(silent_ms)) if silent_ms > GRACE_MS => html! {
            <p class="banner warning"><span><b>{"Reconnecting … "}</b>{staleness(silent_ms)}</span></p>
        },
        (Contact::Polling, _) if !rights.is_limited() => html! {
            <p class="banner warning">
                <span>
                    <b>{"No live events. "}</b>{"The pages Ring and Trace are not updated. "}
                    if rights.is_origin_rejected {
                        {"The node rejects WebSockets from this address: start it with "}{allow_origin()}{"."}
                    } else {
                        {"The node responds, but its WebSocket does not: check any proxy in between."}
                    }
                </span>
            </p>
        },
        _ => Html::default(),
    }
}

fn staleness(silent_ms: f64) -> String {
    let since = js_sys::Date::new(&(js_sys::Date::now() - silent_ms).into());
    format!("This page shows the state at {:02}:{:02}, and may be stale.", since.get_hours(), since.get_minutes())
}

/// Says that only the page's own node is known to be gone, and links to the same page on the others.
fn stranded(endpoints: &Endpoints, silent_ms: f64) -> Html {
    let mut others: Vec<&Endpoint> = endpoints.others().iter().collect();
    let responds = |other: &&Endpoint| other.obstacle == Some(Obstacle::Origin);
    let finding = if others.iter().any(responds) {
        others.retain(responds);
        others.truncate(LINKS_MAX);
        let names: Vec<&str> = others.iter().map(|other| other.name.as_str()).collect();
        let verb = if names.len() == 1 { "responds" } else { "respond" };
        format!("{} {verb}, but not to a page from this address. ", format::list(&names))
    } else {
        others.sort_by_key(|other| other.obstacle == Some(Obstacle::Silence));
        others.truncate(LINKS_MAX);
        "The other nodes may be running, but cannot be queried from here. ".into()
    };
    let fragment = gloo::utils::window().location().hash().unwrap_or_default();
    let link = |other: &&Endpoint| {
        html! { <a class="button quiet" href={format!("{}/{fragment}", other.url)}>{&other.name}</a> }
    };
    html! {
        <p class="banner warning stranded">
            <span>
                <b>{format!("No contact with {}, which served this page. ", endpoints.own().name)}</b>
                {finding}{staleness(silent_ms)}
            </span>
            <span class="banner-links">{"Continue on"}{for others.iter().map(link)}</span>
        </p>
    }
}

/// Renders a message with one button.
pub(crate) fn notice(text: &str, action: &'static str, on_action: &Callback<()>) -> Html {
    let onclick = on_action.reform(|_: MouseEvent| ());
    html! { <p class="banner"><span>{text}</span><button class="button quiet" {onclick}>{action}</button></p> }
}
