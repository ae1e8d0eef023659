//! The list of the keys with a prefix, one page at a time. A new prefix or range replaces it, which cancels its scan.
//!
//! Eventual keys are sorted. Ring order is the fallback: it needs no key index, and can skip unavailable keys.

use std::rc::Rc;

use gloo::timers::callback::Interval;
use quorate_core::listing::parse_key_cursor;
use yew::prelude::*;

use super::follow::{Follow, Update};
use super::listing::{self, Batch, Listing, PAGE_KEYS};
use super::rows;
use crate::dashboard::http::Error;
use crate::dashboard::keys::model::clock::{now_ms, time_text};
use crate::dashboard::keys::model::name::Name;
use crate::dashboard::keys::model::snapshot::Snapshot;
use crate::dashboard::live::is_hidden;
use crate::dashboard::route::{KeysRoute, Keyspace, Range, Route};
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;
use crate::text::format;

/// The number of requests after which a scan pauses. A rare prefix would otherwise read the whole store unasked.
const SCAN_REQUESTS_MAX: u32 = 25;
/// The interval at which the remaining TTLs are updated.
const TICK_MS: u32 = 5_000;

/// The list's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The keyspace, the prefix, the page and the open key.
    pub(crate) route: KeysRoute,
    /// The range of the listed keys.
    pub(crate) range: Range,
    /// The latest read of an open key, which is newer than its row.
    pub(crate) latest: Option<(Name, Rc<Snapshot>)>,
    /// True while eventual keys follow the change feed.
    pub(crate) follows: UseStateHandle<bool>,
}

/// A message to the list.
pub(crate) enum Msg {
    /// List the current page again.
    Refresh,
    /// Go to the next page.
    Next,
    /// Go to the previous page.
    Previous,
    /// Resume a scan that has paused or failed.
    Resume,
    /// Resume it, and skip the ranges of the ring that lack a quorum.
    SkipUnavailable,
    /// A response arrived.
    Listed(Result<Batch, Error>),
    /// The change feed has responded.
    Followed(Update),
    /// Time has passed.
    Tick,
}

/// The list.
#[derive(Default)]
pub(crate) struct List {
    listing: Listing,
    scan: Option<Task>,
    requests_left: u32,
    error: Option<Error>,
    is_ring_order: bool,
    skips_unavailable: bool,
    has_skipped: bool,
    listed_at_ms: f64,
    ticks: Option<Interval>,
}

impl Component for List {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let mut list = Self::default();
        let link = context.link().clone();
        list.ticks = Some(Interval::new(TICK_MS, move || link.send_message(Msg::Tick)));
        list.load_page(context);
        list
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        let Props { session, route, latest, .. } = context.props();
        if session.rights != old.session.rights || route.pages != old.route.pages {
            self.load_page(context);
        } else if *session != old.session && (self.scan.is_some() || self.error.is_some()) {
            self.resume(context);
        }
        if let Some((name, snapshot)) = latest.as_ref().filter(|_| *latest != old.latest)
            && name.keyspace == route.keyspace
        {
            self.update_row(context.props(), &name.key, snapshot);
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Refresh | Msg::Followed(Update::Restart) => self.load_page(context),
            Msg::Next | Msg::Previous => {
                let mut route = context.props().route.clone();
                if matches!(msg, Msg::Next) {
                    route.pages.extend(self.listing.cursor.clone());
                } else {
                    route.pages.pop();
                }
                Route::Keys(route).go();
            }
            Msg::Resume => self.resume(context),
            Msg::SkipUnavailable => {
                self.skips_unavailable = true;
                self.resume(context);
            }
            Msg::Listed(result) => self.on_response(context, result),
            Msg::Followed(Update::Keys(keys)) => {
                keys.iter().for_each(|(key, snapshot)| self.update_row(context.props(), key, snapshot));
                self.listed_at_ms = now_ms();
                if !keys.is_empty() && !self.is_ring_order && !self.listing.is_finished && !self.listing.is_full() {
                    self.resume(context);
                }
            }
            Msg::Tick => {
                return !is_hidden() && self.listing.rows.iter().any(|row| row.summary.ttl_s.is_some());
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { session, route, follows, .. } = context.props();
        let link = context.link();
        let button = |label: &'static str, msg: fn() -> Msg, is_enabled: bool| {
            html! {
                <button class="button quiet" disabled={!is_enabled} onclick={link.callback(move |_| msg())}>
                    {label}
                </button>
            }
        };
        let Listing { cursor, is_finished, .. } = &self.listing;
        let is_idle = self.scan.is_none();
        let has_next = self.listing.is_full() && cursor.is_some();
        html! {<>
            {rows::view(&self.listing.rows, route)}
            <div class="key-scan" aria-busy={(!is_idle).to_string()}>
                if let Some(error) = &self.error {
                    <p class="callout warning" role="alert">{format!("The list is incomplete: {error}.")}</p>
                } else if self.has_skipped {
                    <p class="callout warning">
                        {"The list is incomplete: ranges of the ring without a read quorum were skipped."}
                    </p>
                }
                if self.is_ring_order && !is_finished {
                    <progress max="100" value={self.listing.percent().to_string()}
                        aria-label="Share of the ring scanned" />
                }
                <p role="status">{self.status(context.props())}</p>
                <div class="key-buttons">
                    if has_next || !route.pages.is_empty() {
                        {button("Previous", || Msg::Previous, !route.pages.is_empty())}
                        {button("Next", || Msg::Next, has_next)}
                    }
                    if is_idle && !is_finished && !has_next {
                        {button(if self.error.is_some() { "Retry" } else { "Scan further" }, || Msg::Resume, true)}
                    }
                    if self.error.as_ref().and_then(skip_cursor).is_some() {
                        {button("Skip unavailable keys", || Msg::SkipUnavailable, true)}
                    }
                    {button("Refresh", || Msg::Refresh, true)}
                    <span class="muted">{format!("as of {}", time_text(self.listed_at_ms))}</span>
                </div>
                if route.keyspace == Keyspace::Eventual {
                    <Follow session={session.clone()} prefix={route.prefix.clone()} is_on={follows.clone()}
                        is_paused={!is_idle} on_update={link.callback(Msg::Followed)} />
                }
            </div>
        </>}
    }
}

impl List {
    /// Replaces or removes the row of a key, or adds one if the key belongs on this page.
    fn update_row(&mut self, Props { route, range, .. }: &Props, key: &str, snapshot: &Snapshot) {
        let is_after = |cursor: &String| parse_key_cursor(cursor).map(|last| key > last.as_str());
        let has_begun = route.pages.last().is_none_or(|start| is_after(start) == Some(true));
        let has_not_ended = self.listing.is_finished || self.listing.cursor.as_ref().and_then(is_after) == Some(false);
        let is_listed = key.starts_with(&route.prefix) && range.contains(key);
        let is_sorted = route.keyspace == Keyspace::Eventual && !self.is_ring_order;
        self.listing.update(
            key,
            snapshot,
            is_listed && has_begun && has_not_ended && (is_sorted || !self.listing.is_full()),
        );
        if is_sorted {
            self.listing.truncate();
        }
    }

    fn load_page(&mut self, context: &Context<Self>) {
        let route = &context.props().route;
        let start = route.pages.last();
        self.listing = Listing { cursor: start.cloned(), ..Listing::default() };
        self.has_skipped &= start.is_some();
        self.is_ring_order =
            route.keyspace == Keyspace::Eventual && start.is_some_and(|start| parse_key_cursor(start).is_none());
        self.listed_at_ms = now_ms();
        self.resume(context);
    }

    fn resume(&mut self, context: &Context<Self>) {
        self.requests_left = SCAN_REQUESTS_MAX;
        self.error = None;
        self.request(context);
    }

    fn request(&mut self, context: &Context<Self>) {
        let session = context.props().session.clone();
        let route = context.props().route.clone();
        let link = context.link().clone();
        let cursor = self.listing.cursor.clone();
        let limit = PAGE_KEYS.saturating_sub(self.listing.rows.len()).max(1);
        let range = (!self.is_ring_order).then(|| context.props().range.clone());
        self.requests_left -= 1;
        self.scan = Some(Task::spawn(async move {
            let batch =
                listing::fetch(&session, route.keyspace, (&route.prefix, range.as_ref()), cursor.as_deref(), limit)
                    .await;
            link.send_message(Msg::Listed(batch));
        }));
    }

    fn on_response(&mut self, context: &Context<Self>, result: Result<Batch, Error>) {
        self.scan = None;
        match result {
            Ok(batch) => self.listing.extend(batch),
            Err(error) if self.may_fall_back(context.props(), &error) => {
                self.is_ring_order = true;
                self.requests_left = SCAN_REQUESTS_MAX;
            }
            Err(error) => {
                let Some(cursor) = skip_cursor(&error).filter(|_| self.skips_unavailable) else {
                    self.error = Some(error);
                    return;
                };
                // A skipped range costs the nodes no scan, and the ring has a bounded number of them.
                self.has_skipped = true;
                self.requests_left += 1;
                self.listing.cursor = Some(cursor);
            }
        }
        if !self.listing.is_finished && !self.listing.is_full() && self.requests_left > 0 {
            self.request(context);
        }
    }

    /// Returns true if a sorted listing could not start, and one in ring order might.
    fn may_fall_back(&self, Props { route, range, .. }: &Props, error: &Error) -> bool {
        let is_start = !self.is_ring_order && self.listing.cursor.is_none();
        let is_unsortable = matches!(error.code(), Some("not_ready" | "quorum_not_met"));
        route.keyspace == Keyspace::Eventual && range.is_open() && is_start && is_unsortable
    }

    fn status(&self, Props { route, range, .. }: &Props) -> String {
        let count = self.listing.rows.len();
        let page = route.pages.len() + 1;
        let keys = format::count(count, "key");
        let percent = self.listing.percent();
        let scanned = if self.is_ring_order { format!(", {percent} % of the ring scanned") } else { String::new() };
        let order = if self.is_ring_order { " Pages are in hash order, because sorting is unavailable." } else { "" };
        match (self.listing.is_finished, page) {
            (true, 1) if self.has_skipped => format!("{keys} in the available ranges."),
            (true, 1) if count == 0 && !range.is_open() => "No keys are in this range.".into(),
            (true, 1) if count == 0 && route.prefix.is_empty() => format!("No {} keys.", route.keyspace.name()),
            (true, 1) if count == 0 => format!("No {} keys have this prefix.", route.keyspace.name()),
            (true, 1) => format!("{keys}."),
            (true, _) => format!("Page {page}, the last: {keys}.{order}"),
            (false, _) if self.listing.is_full() => format!("Page {page}: {keys}{scanned}.{order}"),
            (false, _) if self.scan.is_some() => format!("Scanning: {keys} so far{scanned}."),
            (false, _) => format!("{keys} so far{scanned}. There may be more."),
        }
    }
}

/// Returns the cursor that skips an unavailable range.
fn skip_cursor(error: &Error) -> Option<String> {
    error.body()?.error.skip_to.clone()
}
