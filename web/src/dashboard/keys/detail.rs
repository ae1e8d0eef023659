//! The open key: runs its reads and writes, and turns the user's actions into changes of its `State`. Each key gets
//! its own instance.

use std::rc::Rc;
use std::time::Duration;

use gloo::timers::callback::Interval;
use quorate_api::{ReplicasResponse, VectorClock};
use yew::platform::time::sleep;
use yew::prelude::*;

use super::editor::files;
use super::editor::pane::Pane;
use super::inspector::history::History;
use super::inspector::replicas::Replicas;
use super::model::clock::now_ms;
use super::model::draft::Draft;
use super::model::json;
use super::model::name::Name;
use super::model::snapshot::Snapshot;
use super::model::value::{Value, visible};
use super::requests::change::Edit;
use super::requests::read::read;
use super::requests::write::{Change, Outcome, Write, send_change};
use super::state::action::{Action, Prompt};
use super::state::unsaved;
use super::state::{State, Status, clear_saved};
use crate::dashboard::http::Error;
use crate::dashboard::late_failures::LateFailure;
use crate::dashboard::live::is_hidden;
use crate::dashboard::route::{KeysRoute, Keyspace, Route};
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;
use crate::platform::browser::{focus_on, media_matches};

/// The pause between two reads of a key that keeps changing.
const READ_PAUSE: Duration = Duration::from_millis(300);
/// The interval at which the remaining TTL is updated, and a failed read is retried.
const TICK_MS: u32 = 2_000;

/// The properties of the open key.
#[derive(PartialEq, Properties)]
pub(super) struct Props {
    /// The session.
    pub(super) session: Session,
    /// The key.
    pub(super) name: Name,
    /// The list beside it.
    pub(super) list: KeysRoute,
    /// A number that changes when the user asks to create this key; 0 if they have not.
    pub(super) creation: u32,
    /// Called with each new read.
    pub(super) on_read: Callback<(Name, Rc<Snapshot>)>,
    /// Called when the key gains or loses an unsaved edit.
    pub(super) on_unsaved: Callback<()>,
    /// Called if a write fails after the user has left the key.
    pub(super) on_failure: Callback<LateFailure>,
}

/// A message to the open key.
pub(super) enum Msg {
    /// The user did something.
    Action(Action),
    /// A read completed.
    Read(Result<Snapshot, Error>),
    /// A read of the same name in the other keyspace completed; true if that key exists.
    Elsewhere(Result<bool, String>),
    /// The replicas reported their versions.
    Replicas(Rc<ReplicasResponse>),
    /// A write completed.
    Written(Write, Outcome),
    /// A change completed.
    Changed(Edit, Outcome),
    /// An uploaded file was read.
    Uploaded(Result<Value, String>),
    /// Time has passed.
    Tick,
}

/// The open key.
pub(super) struct Detail {
    state: State,
    /// True until a read has decided whether the requested new key can be created.
    is_creating: bool,
    /// The replicas' version vectors in the last report.
    vectors: Vec<VectorClock<'static>>,
    reading: Option<Task>,
    /// True if the key may have changed since the current read began.
    is_outdated: bool,
    reading_elsewhere: Option<Task>,
    dispatch: Callback<Action>,
    _ticks: Interval,
}

impl Component for Detail {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let link = context.link().clone();
        let mut detail = Self {
            state: State::new(context.props().name.clone()),
            is_creating: context.props().creation > 0,
            vectors: Vec::new(),
            reading: None,
            is_outdated: false,
            reading_elsewhere: None,
            dispatch: link.callback(Msg::Action),
            _ticks: Interval::new(TICK_MS, move || link.send_message(Msg::Tick)),
        };
        detail.read(context, Duration::ZERO);
        // A narrow window has just hidden the list, and the focus with it.
        if media_matches("(max-width: 899px)") {
            focus_on("#key-title");
        }
        detail
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        let props = context.props();
        self.is_creating |= props.creation > old.creation;
        if props.session != old.session || self.is_creating {
            self.read(context, Duration::ZERO);
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let previous = self.state.current.clone();
        let had_edit = unsaved::get(&self.state.name).is_some();
        match msg {
            Msg::Action(action) => self.act(context, action),
            Msg::Read(result) => self.on_read(context, result),
            Msg::Elsewhere(exists) => self.state.exists_elsewhere = Some(exists),
            Msg::Replicas(report) => self.on_replicas(context, &report),
            Msg::Written(write, outcome) => {
                self.after_write(context, &outcome);
                self.state.on_outcome(write, outcome);
            }
            Msg::Changed(edit, outcome) => {
                self.after_write(context, &outcome);
                self.state.on_change(&edit, outcome);
            }
            Msg::Uploaded(result) => self.on_upload(result),
            Msg::Tick => return !is_hidden() && self.on_tick(context),
        }
        if let Some(current) = self.state.current.clone().filter(|current| previous.as_ref() != Some(current)) {
            if current.versions.is_empty() {
                self.read_elsewhere(context);
            }
            context.props().on_read.emit((self.state.name.clone(), current));
        }
        if had_edit != unsaved::get(&self.state.name).is_some() {
            context.props().on_unsaved.emit(());
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { session, name, list, .. } = context.props();
        let pane = Pane { state: &self.state, session, list, dispatch: &self.dispatch };
        let session = session.clone();
        let key = AttrValue::from(name.key.clone());
        html! {
            <section class="panel key-detail" aria-labelledby="key-title">
                {pane.view()}
                if !pane.is_denied() {
                    if name.keyspace == Keyspace::Strong {
                        <History {session} name={key} current={pane.stored_side(0)}
                            on_change={self.dispatch.reform(|()| Action::Reload)} />
                    } else {
                        <Replicas {session} name={key} writes={self.state.writes}
                            on_report={context.link().callback(Msg::Replicas)} />
                    }
                }
            </section>
        }
    }
}

impl Detail {
    fn act(&mut self, context: &Context<Self>, action: Action) {
        match action {
            Action::Type(text) => self.state.edit(|draft| draft.type_text(&text)),
            Action::Element(edit) => self.state.edit(|draft| draft.edit_element(edit)),
            Action::ContentType(content_type) => {
                self.state.edit(|draft| draft.set_value(Value { content_type, bytes: draft.value.bytes.clone() }));
            }
            Action::Ttl(ttl) => self.state.edit(|draft| draft.ttl = ttl),
            Action::Format => self.state.edit(|draft| {
                if let Some(text) = draft.text().and_then(json::formatted) {
                    draft.value.bytes = text.as_bytes().into();
                    draft.is_typed = true;
                }
            }),
            Action::Upload(file) => context.link().send_future(async move { Msg::Uploaded(files::read(&file).await) }),
            Action::Edit(draft) => {
                self.state.set_draft(Some(draft));
                focus_on("#key-value, .key-elements textarea");
            }
            Action::NewCrdt(kind) => {
                self.state.set_draft(None);
                self.state.new_type = Some(kind);
                focus_on(".key-crdt input");
            }
            Action::Change(Ok(edit)) => self.change(context, edit),
            Action::Change(Err(reason)) => self.state.status = Some(Status::Warning(format!("Not changed: {reason}."))),
            Action::Save => self.save(context),
            Action::Overwrite => {
                if let Some(current) = self.state.current.clone() {
                    self.state.edit(|draft| draft.rebase(current, now_ms()));
                    self.save(context);
                }
            }
            Action::Retry => {
                if let Some((write, _)) = self.state.unknown.clone() {
                    self.write(context, write);
                }
            }
            Action::Reload => self.refresh(context),
            Action::ToggleComparison => self.state.is_comparing ^= true,
            Action::Prompt(prompt) => self.state.prompt = Some(prompt),
            Action::Close(is_confirmed) => match self.state.prompt.take().filter(|_| is_confirmed) {
                Some(Prompt::Confirm(change)) => self.write(context, self.new_write(change)),
                Some(Prompt::InvalidJson(draft, _)) => {
                    self.state.set_draft(Some(draft.clone()));
                    self.write(context, self.new_write(Change::Save(draft)));
                }
                Some(Prompt::Discard(replacement)) => self.state.set_draft(replacement),
                Some(Prompt::Curl) | None => {}
            },
        }
    }

    fn save(&mut self, context: &Context<Self>) {
        let Some(mut draft) = unsaved::get(&self.state.name) else { return };
        if draft.deletes_key() {
            self.state.prompt = Some(Prompt::Confirm(Change::Delete(draft.base)));
        } else if let Some(reason) = draft.ttl_s(&draft.base, now_ms()).err().or_else(|| draft.collection_error()) {
            self.state.status = Some(Status::Warning(format!("Not saved: {reason}.")));
        } else if let Some(error) = draft.json_error().filter(|_| draft.original() != Some(&draft.value)) {
            draft.value.content_type = draft.value.plain_type().into();
            self.state.prompt = Some(Prompt::InvalidJson(draft, error));
        } else {
            let change = Change::Save(draft);
            let retry = self.state.unknown.clone().map(|(write, _)| write).filter(|write| write.change == change);
            self.write(context, retry.unwrap_or_else(|| self.new_write(change)));
        }
    }

    fn new_write(&self, change: Change) -> Write {
        Write::new(change, unsaved::get(&self.state.name))
    }

    /// Starts a write. Unlike a read, it continues if the user leaves the page.
    fn write(&mut self, context: &Context<Self>, write: Write) {
        if std::mem::replace(&mut self.state.is_writing, true) {
            return;
        }
        self.state.status = None;
        let session = context.props().session.clone();
        let name = self.state.name.clone();
        // Last-writer-wins keeps no sibling of a write that a sloppy quorum has missed.
        let is_strict = self.state.is_lww != Some(false);
        let on_unsaved = context.props().on_unsaved.clone();
        let report = late_report(context);
        context.link().send_future(async move {
            let outcome = write.execute(&session, &name, is_strict).await;
            if matches!(outcome, Outcome::Applied(_)) {
                clear_saved(&name, &write);
                on_unsaved.emit(());
            }
            let action = if matches!(write.change, Change::Save(_)) { "save" } else { "delete" };
            // A failed retry says nothing about the attempts before it.
            let unknown = Outcome::Unknown("the retry has failed".into());
            let is_open = write.is_retry && !matches!(outcome, Outcome::Applied(_));
            report(if is_open { unknown.failure(action) } else { outcome.failure(action) });
            Msg::Written(write, outcome)
        });
    }

    /// Starts a change, which also continues if the user leaves the page.
    fn change(&mut self, context: &Context<Self>, edit: Edit) {
        if std::mem::replace(&mut self.state.is_writing, true) {
            return;
        }
        self.state.status = None;
        let session = context.props().session.clone();
        let name = self.state.name.clone();
        let report = late_report(context);
        context.link().send_future(async move {
            let outcome = send_change(&session, &name, &edit).await;
            report(outcome.failure("change"));
            Msg::Changed(edit, outcome)
        });
    }

    fn after_write(&mut self, context: &Context<Self>, outcome: &Outcome) {
        // A read in flight may predate the write.
        if self.reading.is_some() {
            self.read(context, Duration::ZERO);
        }
        if !matches!(outcome, Outcome::Applied(_)) {
            // Below a long value, the notice would be out of sight.
            focus_on(".key-outcome:has([role=alert])");
        }
    }

    fn refresh(&mut self, context: &Context<Self>) {
        if self.reading.is_some() {
            self.is_outdated = true;
        } else {
            self.read(context, Duration::ZERO);
        }
    }

    fn read(&mut self, context: &Context<Self>, delay: Duration) {
        let session = context.props().session.clone();
        let name = self.state.name.clone();
        let link = context.link().clone();
        self.is_outdated = false;
        self.reading = Some(Task::spawn(async move {
            sleep(delay).await;
            link.send_message(Msg::Read(read(&session, &name, false).await));
        }));
    }

    fn read_elsewhere(&mut self, context: &Context<Self>) {
        let session = context.props().session.clone();
        let link = context.link().clone();
        let other = self.state.name.in_other_keyspace();
        self.reading_elsewhere = Some(Task::spawn(async move {
            let result = read(&session, &other, false).await;
            link.send_message(Msg::Elsewhere(
                result.map(|read| !read.versions.is_empty()).map_err(|error| error.to_string()),
            ));
        }));
    }

    fn on_read(&mut self, context: &Context<Self>, result: Result<Snapshot, Error>) {
        self.reading = None;
        self.state.on_read(result);
        if self.is_creating
            && let Some(current) = self.state.current.clone()
        {
            self.is_creating = false;
            if !current.versions.is_empty() {
                self.state.status = Some(Status::Warning("This key already exists, so it was opened instead.".into()));
            } else if unsaved::get(&self.state.name).is_none() {
                self.act(context, Action::Edit(Draft::new(current, 0)));
            }
        }
        if self.is_outdated {
            self.read(context, READ_PAUSE);
        }
    }

    fn on_replicas(&mut self, context: &Context<Self>, report: &ReplicasResponse) {
        self.state.is_lww = Some(report.strategy == "lww");
        let vectors: Vec<_> = report.replicas.iter().filter_map(|replica| replica.vector_clock.clone()).collect();
        if vectors != self.vectors {
            self.vectors = vectors;
            self.refresh(context);
        }
    }

    fn on_upload(&mut self, result: Result<Value, String>) {
        let Some(mut draft) = self.state.draft() else { return };
        let file = match result {
            Ok(file) => file,
            Err(reason) => return self.state.status = Some(Status::Warning(format!("Not uploaded: {reason}."))),
        };
        let has_edit =
            draft.original().map_or(!draft.value.bytes.is_empty(), |original| original.bytes != draft.value.bytes);
        // An existing key keeps its content type.
        draft.set_value(if draft.original().is_some() {
            Value { bytes: file.bytes, ..draft.value.clone() }
        } else {
            file
        });
        draft.is_typed = false;
        if has_edit {
            self.state.prompt = Some(Prompt::Discard(Some(draft)));
        } else {
            self.state.set_draft(Some(draft));
        }
    }

    /// Reads the key again after a failure or an expiry. Returns true if a TTL is counting down.
    fn on_tick(&mut self, context: &Context<Self>) -> bool {
        let ttls = |current: &Rc<Snapshot>| -> Vec<u64> {
            (0..current.versions.len()).filter_map(|index| current.ttl_s(index, now_ms())).collect()
        };
        let ttls = self.state.current.as_ref().map(ttls).unwrap_or_default();
        let may_recover =
            self.state.read_error.as_ref().is_some_and(|error| !matches!(error.status(), Some(400..=403)));
        if self.reading.is_none() && (may_recover || ttls.contains(&0)) {
            self.read(context, Duration::ZERO);
        }
        !ttls.is_empty()
    }
}

/// Returns a function that reports a failure to the frame, if the user has left the key by then.
fn late_report(context: &Context<Detail>) -> impl FnOnce(Option<String>) + use<> {
    let link = context.link().clone();
    let Props { name, on_failure, .. } = context.props();
    let on_failure = on_failure.clone();
    let key = visible(&name.key);
    let href = Route::key(name.keyspace, &name.key).href();
    move |failure| {
        if let Some(text) = failure.filter(|_| link.get_component().is_none()) {
            on_failure.emit(LateFailure { key, href, text });
        }
    }
}
