//! The recent history of a strong key: earlier revisions come from historical reads, and later ones from a watch.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use gloo::events::EventListener;
use yew::platform::time::sleep;
use yew::prelude::*;

use super::compare::{Compare, Side};
use crate::dashboard::http::Error;
use crate::dashboard::keys::model::value::Value;
use crate::dashboard::keys::requests::read::{self, StrongRead};
use crate::dashboard::keys::requests::watch::{Revision, watch};
use crate::dashboard::live::is_hidden;
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;

/// The number of earlier revisions that are read at a time.
const BATCH: usize = 8;
/// The most revisions that are listed.
const ROWS_MAX: usize = 64;
/// The pause before a watch reconnects.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The properties of the history.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The key.
    pub(crate) name: AttrValue,
    /// The value that earlier revisions are compared with.
    pub(crate) current: Side,
    /// Called when the key may have changed.
    pub(crate) on_change: Callback<()>,
}

/// A message to the history.
pub(crate) enum Msg {
    /// The tab was shown or hidden.
    Visibility,
    /// A new watch starts at this revision.
    Started(u64),
    /// The watch reported a change, or only progress.
    Event(Option<Revision>),
    /// The watch ended, for this reason.
    Disconnected(String),
    /// Read more earlier revisions.
    LoadOlder,
    /// A read of an earlier revision completed.
    Older(Result<StrongRead, Error>),
    /// Compare this revision with the current value, or close its comparison.
    Toggle(u64),
    /// The value of a revision arrived.
    Loaded(u64, Result<Value, String>),
}

/// The history.
#[derive(Default)]
pub(crate) struct History {
    /// The changes without gaps, newest first.
    rows: Vec<Revision>,
    /// The revision at which the next earlier change can be read.
    older: Option<u64>,
    /// Why no earlier change is listed.
    end: Option<String>,
    reads_left: usize,
    /// The revision up to which the watch has reported; 0 to start again.
    since: Rc<Cell<u64>>,
    /// The state of the watch; `None` while it first connects.
    connection: Option<Result<(), String>>,
    compared: Option<(u64, Result<Value, String>)>,
    watching: Option<Task>,
    reading: Option<Task>,
    loading: Option<Task>,
    visibility: Option<EventListener>,
}

impl Component for History {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let mut history = Self::default();
        let link = context.link().clone();
        let on_visibility = move |_: &Event| link.send_message(Msg::Visibility);
        history.visibility = Some(EventListener::new(&gloo::utils::document(), "visibilitychange", on_visibility));
        history.connect(context);
        history
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        if context.props().session != old.session {
            self.connect(context);
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Visibility => self.connect(context),
            Msg::Started(revision) => {
                self.rows = Vec::new();
                self.older = Some(revision);
                context.link().send_message(Msg::LoadOlder);
                context.props().on_change.emit(());
            }
            Msg::Event(change) => {
                self.connection = Some(Ok(()));
                if let Some(change) = change {
                    self.add(change);
                    context.props().on_change.emit(());
                }
            }
            Msg::Disconnected(reason) => {
                // Without the watch, only a read can show whether the value is still current.
                if !matches!(self.connection.replace(Err(reason)), Some(Err(_))) {
                    context.props().on_change.emit(());
                }
            }
            Msg::LoadOlder => {
                self.reads_left = BATCH;
                self.end = None;
                self.read_older(context);
            }
            Msg::Older(result) => {
                self.add_older(result);
                self.read_older(context);
            }
            Msg::Toggle(number) => self.toggle(context, number),
            Msg::Loaded(number, value) => self.compared = Some((number, value)),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let connection = match &self.connection {
            None => html! { <span class="muted">{"connecting…"}</span> },
            Some(Ok(())) => html! { <span class="key-live">{"live"}</span> },
            Some(Err(reason)) => html! { <span class="warn">{format!("not live, reconnecting: {reason}")}</span> },
        };
        html! {
            <section class="key-history">
                <h3>{"History "}<span role="status">{connection}</span></h3>
                <ol>{for self.rows.iter().map(|row| self.row(context, row))}</ol>
                if let Some(end) = &self.end { <p class="key-note">{end}</p> }
                if self.older.is_some() && self.reading.is_none() {
                    if self.rows.len() < ROWS_MAX {
                        <button class="button quiet" onclick={context.link().callback(|_| Msg::LoadOlder)}>
                            {"Load older"}
                        </button>
                    } else {
                        <p class="key-note">{format!("Only the last {ROWS_MAX} changes are listed.")}</p>
                    }
                }
            </section>
        }
    }
}

impl History {
    /// Starts the watch, unless the tab is hidden: a browser has only six connections to a node.
    fn connect(&mut self, context: &Context<Self>) {
        let session = context.props().session.clone();
        let key = context.props().name.clone();
        let link = context.link().clone();
        let since = Rc::clone(&self.since);
        let follow = async move {
            loop {
                let attempt = async {
                    if since.get() == 0 {
                        since.set(read::strong(&session, &key, None).await?.revision);
                        link.send_message(Msg::Started(since.get()));
                    }
                    watch(&session, &key, &since, |change| link.send_message(Msg::Event(change))).await
                };
                let error = attempt.await.err();
                if matches!(error.as_ref().and_then(Error::code), Some("compacted" | "future_revision")) {
                    since.set(0);
                }
                let reason = error.map_or_else(|| "the watch ended".into(), |error| error.to_string());
                link.send_message(Msg::Disconnected(reason));
                sleep(RECONNECT_DELAY).await;
            }
        };
        self.watching = (!is_hidden()).then(|| Task::spawn(follow));
        self.connection = None;
    }

    fn add(&mut self, change: Revision) {
        self.rows.insert(0, change);
        if self.rows.len() > ROWS_MAX {
            self.rows.truncate(ROWS_MAX);
            self.older = self.rows.last().map(|last| last.number - 1);
            self.end = None;
            self.reading = None;
        }
    }

    fn read_older(&mut self, context: &Context<Self>) {
        let session = context.props().session.clone();
        let key = context.props().name.clone();
        let link = context.link().clone();
        self.reading = self.older.filter(|_| self.reads_left > 0 && self.rows.len() < ROWS_MAX).map(|at| {
            Task::spawn(async move { link.send_message(Msg::Older(read::strong(&session, &key, Some(at)).await)) })
        });
    }

    fn add_older(&mut self, result: Result<StrongRead, Error>) {
        self.reads_left = self.reads_left.saturating_sub(1);
        (self.older, self.end) = match result {
            Ok(StrongRead { entry: Some(entry), .. }) => {
                self.rows.push(Revision::put(entry.revision, entry.created_revision, &entry.version.value));
                ((entry.revision > entry.created_revision).then(|| entry.revision - 1), None)
            }
            Ok(StrongRead { revision, .. }) => {
                (None, Some(format!("No value can be read at revision {revision}, so earlier changes are not listed.")))
            }
            Err(error) if error.code() == Some("compacted") => (
                None,
                Some("Earlier revisions have been compacted: history is kept for ten minutes by default (--strong-history).".into()),
            ),
            Err(error) => {
                self.reads_left = 0;
                (self.older, Some(format!("Cannot read earlier revisions: {error}.")))
            }
        };
    }

    fn toggle(&mut self, context: &Context<Self>, number: u64) {
        let session = context.props().session.clone();
        let key = context.props().name.clone();
        let link = context.link().clone();
        let was_open = self.compared.take().is_some_and(|(open, _)| open == number);
        // The newest value stays readable after its own revision has been compacted.
        let is_newest = self.rows.first().is_some_and(|newest| newest.number == number);
        let at = if is_newest { self.since.get().max(number) } else { number };
        self.loading = (!was_open).then(|| {
            Task::spawn(async move {
                let entry = read::strong(&session, &key, Some(at)).await.map_err(|error| error.to_string());
                let entry = entry.and_then(|read| read.entry.ok_or_else(|| "its value has expired".to_owned()));
                link.send_message(Msg::Loaded(number, entry.map(|entry| entry.version.value)));
            })
        });
    }

    fn row(&self, context: &Context<Self>, row: &Revision) -> Html {
        let number = row.number;
        let compared = self.compared.as_ref().filter(|(open, _)| *open == number).map(|(_, value)| match value {
            Ok(value) => {
                let old = Side { title: format!("Revision {number}"), value: Some(value.clone()) };
                html! { <Compare {old} new={context.props().current.clone()} /> }
            }
            Err(reason) => html! {
                <p class="key-note warn" role="alert">{format!("Cannot read revision {number}: {reason}.")}</p>
            },
        });
        let (preview, size) = row.value.clone().unwrap_or_default();
        html! {
            <li key={number}>
                <button disabled={row.value.is_none()} aria-expanded={compared.is_some().to_string()}
                    title="Compare with the current value"
                    onclick={context.link().callback(move |_| Msg::Toggle(number))}>
                    <span>{format!("Revision {number}")}</span>
                    <span class="key-type">{row.kind}</span>
                    <span class="key-name mono">{preview}</span>
                    <span class="key-size">{size}</span>
                </button>
                {compared}
            </li>
        }
    }
}
