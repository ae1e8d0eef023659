//! The switch that keeps the list of eventual keys up to date through the change feed.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use quorate_api::{FeedEntry, FeedResponse, FeedStatus, StatusResponse, encoded};
use yew::platform::time::sleep;
use yew::prelude::*;

use super::listing::PAGE_KEYS;
use crate::dashboard::http::{Error, Request};
use crate::dashboard::keys::model::snapshot::Snapshot;
use crate::dashboard::keys::requests::read;
use crate::dashboard::poll::use_poll;
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;
use crate::text::format;

/// The time for which a request waits. An abandoned one holds one of the browser's few connections that long.
const WAIT_MS: u32 = 2_000;
/// The pause between two requests, which bounds the work of a busy prefix.
const PAUSE: Duration = Duration::from_millis(200);
const RETRY_AFTER: Duration = Duration::from_secs(2);
const STATUS_INTERVAL_MS: u32 = 10_000;

/// What the feed tells the list.
pub(crate) enum Update {
    /// List the keys again: the feed has only the changes from now on.
    Restart,
    /// The current state of some keys.
    Keys(Vec<(String, Snapshot)>),
}

/// The switch's properties.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct Props {
    pub(crate) session: Session,
    pub(crate) prefix: String,
    pub(crate) is_on: UseStateHandle<bool>,
    /// True during a scan, whose older rows would replace those of the feed.
    pub(crate) is_paused: bool,
    pub(crate) on_update: Callback<Update>,
}

/// Renders the switch, with the retention and the size of the node's log.
#[component]
pub(crate) fn Follow(props: &Props) -> Html {
    let cursor = use_mut_ref(|| None);
    let error = use_state_eq(|| None);
    let status = use_state_eq(|| None::<FeedStatus>);
    let owned = props.clone();
    let set_error = error.setter();
    let is_on = *props.is_on;
    use_effect_with((props.session.clone(), is_on, props.is_paused), move |_| {
        if !is_on {
            cursor.take();
            set_error.set(None);
        }
        let task = (is_on && !owned.is_paused).then(|| Task::spawn(follow(owned, cursor, set_error)));
        move || drop(task)
    });
    let session = props.session.clone();
    let set_status = status.setter();
    use_poll((session.clone(), is_on), STATUS_INTERVAL_MS, move || {
        let session = session.clone();
        let set_status = set_status.clone();
        // A token with prefixes may not read the status.
        if !session.rights.is_limited() {
            wasm_bindgen_futures::spawn_local(async move {
                set_status.set(session.get::<StatusResponse>("/api/v1/status").await.ok().map(|it| it.feed));
            });
        }
    });
    let switch = props.is_on.setter();
    html! {<>
        <div class="key-buttons key-follow">
            <label>
                <input type="checkbox" checked={is_on} onchange={move |_: Event| switch.set(!is_on)} />
                {"Follow changes"}
            </label>
            if let Some(status) = *status { <span class="muted">{status_text(status)}</span> }
        </div>
        if let Some(error) = &*error {
            <p class="callout warning" role="alert">{format!("Changes are not shown: {error}.")}</p>
        }
    </>}
}

fn status_text(FeedStatus { retention_s, log_bytes, .. }: FeedStatus) -> String {
    if retention_s == 0 {
        return "the feed is disabled".into();
    }
    format!("retention {}, log {}", format::roughly(Duration::from_secs(retention_s)), format::bytes(log_bytes))
}

async fn follow(props: Props, cursor: Rc<RefCell<Option<String>>>, set_error: UseStateSetter<Option<String>>) {
    loop {
        let since = cursor.borrow().clone();
        match fetch(&props, since.as_deref()).await {
            Ok((keys, next)) => {
                cursor.replace(Some(next));
                set_error.set(None);
                props.on_update.emit(if since.is_some() { Update::Keys(keys) } else { Update::Restart });
            }
            // After a failover, the cursor may be that of another region.
            Err(error) if since.is_some() && matches!(error.status(), Some(400 | 410)) => drop(cursor.take()),
            Err(error) => {
                set_error.set(Some(error.to_string()));
                sleep(RETRY_AFTER).await;
            }
        }
        sleep(PAUSE).await;
    }
}

/// Returns the changed keys, and the next cursor.
async fn fetch(props: &Props, since: Option<&str>) -> Result<(Vec<(String, Snapshot)>, String), Error> {
    let prefix = encoded(&props.prefix);
    let since = since.unwrap_or("now");
    let path = format!("/api/v1/changes?prefix={prefix}&since={since}&limit={PAGE_KEYS}&wait_ms={WAIT_MS}");
    let response = props.session.send(Request::get(path).timeout_ms(read::VALUE_TIMEOUT_MS)).await?.success()?;
    let page: FeedResponse<FeedEntry<'_>> = response.json()?;
    let readable = page.changes.iter().filter(|entry| entry.deleted || !entry.values.is_empty());
    let keys = readable.map(|entry| Ok((entry.key.to_string(), read::of_entry(entry)?)));
    Ok((keys.collect::<Result<_, Error>>()?, page.cursor))
}
