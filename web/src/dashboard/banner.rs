//! The line under the header, which warns that the data is stale and reports a failover or a recording.

use yew::prelude::*;

use super::connection::Connection;
use super::failover::Contact;
use super::notice::allow_origin;
use crate::platform::browser::now_ms;

/// The time for which a reconnection goes unmentioned, in milliseconds.
const GRACE_MS: f64 = 2_000.0;

/// Renders the warning about stale data. Empty while the data is current.
pub(crate) fn contact(connection: &Connection) -> Html {
    let rights = &connection.session.rights;
    let silent_ms = connection.received_ms.map(|received_ms| now_ms() - received_ms);
    match (connection.contact, silent_ms) {
        (Contact::Disconnected, None) => {
            html! { <p class="banner critical">{"The node is not responding. Retrying …"}</p> }
        }
        (Contact::Disconnected | Contact::Connecting, Some(silent_ms)) if silent_ms > GRACE_MS => {
            let since = js_sys::Date::new(&(js_sys::Date::now() - silent_ms).into());
            html! {
                <p class="banner critical">
                    <span>
                        <b>{"No contact with the cluster. "}</b>
                        {format!(
                            "This page shows the state at {:02}:{:02}, and may be stale. ",
                            since.get_hours(),
                            since.get_minutes(),
                        )}
                        {"Retrying …"}
                    </span>
                </p>
            }
        }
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

/// Renders a message with one button.
pub(crate) fn notice(text: &str, action: &'static str, on_action: &Callback<()>) -> Html {
    let onclick = on_action.reform(|_: MouseEvent| ());
    html! { <p class="banner"><span>{text}</span><button class="button quiet" {onclick}>{action}</button></p> }
}
