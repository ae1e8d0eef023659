//! Renders the open key: its heading, notices, value and buttons.

use quorate_api::CrdtType;
use yew::prelude::*;

use super::crdt::CrdtEditor;
use super::fields::Editor;
use super::large_collection::LargeCollection;
use super::siblings::{Siblings, facts};
use super::{files, prompts};
use crate::dashboard::keys::inspector::compare::{Compare, Side};
use crate::dashboard::keys::model::clock::{now_ms, time_text};
use crate::dashboard::keys::model::draft::Draft;
use crate::dashboard::keys::model::snapshot::{Precondition, Snapshot, ttl_text};
use crate::dashboard::keys::model::value::visible;
use crate::dashboard::keys::requests::write::Change;
use crate::dashboard::keys::state::action::{Action, Prompt};
use crate::dashboard::keys::state::unsaved;
use crate::dashboard::keys::state::{State, Status};
use crate::dashboard::notice;
use crate::dashboard::rights::Role;
use crate::dashboard::route::{KeysRoute, Keyspace, Route};
use crate::dashboard::session::Session;

/// What the pane is rendered from.
pub(crate) struct Pane<'a> {
    /// The state of the key.
    pub(crate) state: &'a State,
    /// The session.
    pub(crate) session: &'a Session,
    /// The list beside it.
    pub(crate) list: &'a KeysRoute,
    /// The callback for the user's actions.
    pub(crate) dispatch: &'a Callback<Action>,
}

impl Pane<'_> {
    /// Renders the pane.
    pub(crate) fn view(&self) -> Html {
        let state = self.state;
        let list = Route::Keys(KeysRoute { key: None, ..self.list.clone() });
        let draft = state.draft().filter(|draft| !self.is_denied() && draft.value.large_collection().is_none());
        let is_crdt = state.current.as_ref().is_some_and(|current| current.crdt_type().is_some());
        html! {<>
            <a class="key-back" href={list.href()}>{"← All keys"}</a>
            <div class="key-heading">
                <h2 id="key-title" class="mono" tabindex="-1">{visible(&state.name.key)}</h2>
                <p class="key-facts">{self.facts()}</p>
            </div>
            {self.read_notice()}
            if !self.is_denied() {
                {self.stored(draft.is_some())}
                {draft.as_ref().map_or_else(|| self.large_collection().or_else(|| self.crdt_editor()), |draft| Some(self.editor(draft)))}
                {self.buttons(draft.as_ref())}
                <div class="key-outcome" tabindex="-1">
                    {self.write_notice()}
                    {draft.as_ref().map(|draft| self.comparison(draft))}
                </div>
                {notice::read_only(&self.session.rights, Role::Write)}
                if state.is_lww == Some(true) && !is_crdt && self.session.rights.can_write() {
                    <p class="key-note">
                        {"This key uses last-writer-wins. Save and Delete check for a newer version first, but a \
                          write in the moment after that check can be lost without leaving a sibling."}
                    </p>
                }
            }
            {prompts::view(state, self.session, self.dispatch.reform(Action::Close))}
        </>}
    }

    /// Returns true if the node rejects the key or the token, so that nothing of the key may be shown.
    pub(crate) fn is_denied(&self) -> bool {
        !self.session.rights.allows(&self.state.name.key)
            || self.state.read_error.as_ref().is_some_and(|error| matches!(error.status(), Some(400 | 403)))
    }

    /// Returns a stored value as one side of a comparison.
    pub(crate) fn stored_side(&self, index: usize) -> Side {
        let Some(current) = &self.state.current else {
            return Side { title: "Current value unknown".into(), value: None };
        };
        let title =
            if current.versions.len() > 1 { format!("Stored sibling {}", index + 1) } else { "Stored now".into() };
        side(&title, current, index)
    }

    fn is_locked(&self) -> bool {
        !self.session.rights.can_write() || self.state.is_writing
    }

    fn button(
        &self,
        label: &'static str,
        class: &'static str,
        is_enabled: bool,
        action: impl Fn() -> Action + 'static,
    ) -> Html {
        let onclick = self.dispatch.reform(move |_| action());
        html! { <button class={classes!("button", class)} disabled={!is_enabled} {onclick}>{label}</button> }
    }

    fn facts(&self) -> String {
        let mut parts = vec![format!("{} key", self.state.name.keyspace.name())];
        if let Some(current) = self.state.current.as_ref().filter(|_| !self.is_denied()) {
            if let Precondition::Revision(revision @ 1..) = current.precondition {
                parts.push(format!("revision {revision}"));
            }
            parts.extend((current.versions.len() == 1).then(|| facts(current, 0)));
        }
        parts.join(" · ")
    }

    fn read_notice(&self) -> Html {
        let text = match (&self.state.read_error, self.state.current.as_ref().filter(|_| !self.is_denied())) {
            (Some(error), Some(current)) => {
                format!("Stale: this is the key as of {}. Cannot read it now: {error}.", time_text(current.read_at_ms))
            }
            (Some(error), None) => format!("Cannot read this key: {error}."),
            (None, Some(current)) if current.is_sloppy => {
                "A fallback node took part in this read (sloppy quorum), so the result may be stale.".into()
            }
            (None, Some(_)) => return Html::default(),
            (None, None) => return html! { <p class="key-note">{"Reading…"}</p> },
        };
        html! {
            <div class="callout warning key-banner" role="alert">
                <p>{text}</p>{self.button("Read again", "quiet", true, || Action::Reload)}
            </div>
        }
    }

    /// Renders what the editor cannot show: that the key is absent, or its siblings.
    fn stored(&self, is_editing: bool) -> Html {
        let Some(current) = self.state.current.clone() else { return Html::default() };
        match current.versions.len() {
            0 => self.absence(Draft::new(current, 0), is_editing),
            1 => Html::default(),
            count => {
                let ttls: Vec<_> = (0..count).map(|index| current.ttl_s(index, now_ms())).collect();
                let name = self.state.name.key.clone();
                let is_locked = self.is_locked() || is_editing;
                html! { <Siblings {name} snapshot={current} {ttls} {is_locked} dispatch={self.dispatch.clone()} /> }
            }
        }
    }

    fn absence(&self, draft: Draft, is_editing: bool) -> Html {
        let own = self.state.name.keyspace.name();
        let other = self.state.name.in_other_keyspace();
        let article = if other.keyspace == Keyspace::Strong { "A" } else { "An" };
        let kind = other.keyspace.name();
        let elsewhere = match &self.state.exists_elsewhere {
            Some(Ok(true)) => html! {
                <p class="callout warning key-elsewhere">
                    <b>{format!("{article} {kind} key of this name exists. ")}</b>
                    {format!("Creating the {own} key would not change it. ")}
                    <a href={other.route(self.list).href()}>{format!("Open the {kind} key")}</a>
                </p>
            },
            Some(Err(reason)) => html! {
                <p class="callout warning key-elsewhere">
                    {format!("Unknown whether the {kind} key of this name exists: {reason}.")}
                </p>
            },
            None => html! { <p class="key-note">{format!("Checking the {kind} keys…")}</p> },
            Some(Ok(false)) => Html::default(),
        };
        html! {<>
            <div class="key-banner key-absent">
                <p>{format!("No {own} key has this name.")}</p>
                if !is_editing {
                    {self.button("Create it", "quiet", !self.is_locked(), move || Action::Edit(draft.clone()))}
                }
            </div>
            {elsewhere}
            if self.state.name.keyspace == Keyspace::Eventual { {self.crdt_choice()} }
        </>}
    }

    /// Offers to create a CRDT, unless that would discard a typed value.
    fn crdt_choice(&self) -> Html {
        let is_free =
            !self.is_locked() && unsaved::get(&self.state.name).is_none_or(|draft| draft.value.bytes.is_empty());
        let types = [(CrdtType::Counter, "New counter"), (CrdtType::Set, "New set"), (CrdtType::Map, "New map")];
        let choice = |(kind, label)| self.button(label, "quiet", is_free, move || Action::NewCrdt(kind));
        html! {
            <div class="key-buttons">
                {for types.into_iter().map(choice)}
                <span class="key-note">{"These CRDTs merge concurrent changes. The first change creates the key."}</span>
            </div>
        }
    }

    fn large_collection(&self) -> Option<Html> {
        let root = self.state.current.as_ref()?.versions.first()?.value.clone();
        let kind = root.large_collection()?;
        let name = self.state.name.key.clone();
        Some(
            html! { <LargeCollection key={name.clone()} session={self.session.clone()} name={name.clone()} {kind} {root} /> },
        )
    }

    /// Renders the editor of a CRDT, or of the TTL of siblings.
    fn crdt_editor(&self) -> Option<Html> {
        let current = self.state.current.as_ref()?;
        let value = current.versions.first().map(|newest| newest.value.clone());
        let kind = if value.is_some() { current.crdt_type() } else { Some(self.state.new_type?) };
        let has_ttl = current.versions.iter().any(|version| version.ttl_s.is_some());
        let is_read_only = !self.session.rights.can_write();
        let is_writing = self.state.is_writing;
        Some(html! { <CrdtEditor {kind} {value} {has_ttl} {is_read_only} {is_writing} dispatch={self.dispatch} /> })
    }

    fn editor(&self, draft: &Draft) -> Html {
        // A renewal changes the TTL of a strong key, but not its version.
        let latest = self.state.current.as_ref().filter(|_| !self.state.conflicts_with(draft)).unwrap_or(&draft.base);
        let ttl_s = latest.ttl_s(draft.source, now_ms());
        html! { <Editor draft={draft.clone()} {ttl_s} is_locked={self.is_locked()} dispatch={self.dispatch.clone()} /> }
    }

    fn buttons(&self, draft: Option<&Draft>) -> Html {
        let state = self.state;
        let is_free = !self.is_locked();
        let is_unsaved = unsaved::get(&state.name).is_some();
        let diff_label = if state.is_comparing { "Hide diff" } else { "Show diff" };
        let is_new = draft.is_some_and(|draft| draft.base.versions.is_empty());
        let is_conflict = draft.is_some_and(|draft| state.conflicts_with(draft));
        // Nothing is created before the user could see whether the other keyspace has this name.
        let can_save = is_free && is_unsaved && (!is_new || state.exists_elsewhere.is_some() || is_conflict);
        let download = draft.map(|draft| {
            let key = state.name.key.clone();
            let value = draft.value.clone();
            html! {
                <button class="button quiet" onclick={move |_: MouseEvent| files::download(&key, &value)}>
                    {"Download"}
                </button>
            }
        });
        let base = draft.map(|draft| draft.base.clone()).or_else(|| state.current.clone());
        let delete = base.filter(|base| !base.versions.is_empty()).map(|base| {
            self.button("Delete…", "quiet key-delete", is_free, move || {
                Action::Prompt(Prompt::Confirm(Change::Delete(base.clone())))
            })
        });
        let status = match &state.status {
            _ if state.is_writing => "Writing…",
            Some(Status::Info(text)) => text,
            _ if is_unsaved => "Unsaved edit",
            _ => "",
        };
        html! {
            <div class="key-buttons key-actions">
                {draft.map(|_| self.button(if is_new { "Create" } else { "Save" }, "", can_save, || Action::Save))}
                if is_unsaved {
                    {self.button("Discard…", "quiet", !state.is_writing, || Action::Prompt(Prompt::Discard(None)))}
                    if !is_new && !is_conflict { {self.button(diff_label, "quiet", true, || Action::ToggleComparison)} }
                }
                {download}
                {self.button("Copy as curl", "quiet", true, || Action::Prompt(Prompt::Curl))}
                <span class="key-status" role="status">{status}</span>
                {delete}
            </div>
        }
    }

    fn write_notice(&self) -> Html {
        let status = match &self.state.status {
            Some(Status::Warning(text)) => html! { <p class="callout warning" role="alert">{text}</p> },
            Some(Status::DeleteConflict(base)) => html! {<>
                <p class="callout warning" role="alert">{"Not deleted: the key changed after you read it."}</p>
                <Compare old={side("What you read", base, 0)} new={self.stored_side(0)} />
            </>},
            Some(Status::UnknownChange(reason)) => html! {
                <p class="callout warning" role="alert">
                    <b>{"Outcome unknown. "}</b>
                    {format!("The change may still take effect: {reason}. It is not retried, because an increment \
                              could count twice.")}
                </p>
            },
            Some(Status::Info(_) | Status::SaveConflict) | None => Html::default(),
        };
        let unknown = self.state.unknown.as_ref().map(|(write, reason)| {
            let what = if matches!(write.change, Change::Save(_)) { "save" } else { "delete" };
            html! {
                <div class="callout warning key-banner" role="alert">
                    <p>
                        <b>{"Outcome unknown. "}</b>
                        {format!("The {what} may still take effect: {reason}. A retry applies it at most once.")}
                    </p>
                    {self.button("Retry", "", !self.is_locked(), || Action::Retry)}
                </div>
            }
        });
        html! { <>{status}{unknown}</> }
    }

    fn comparison(&self, draft: &Draft) -> Html {
        let is_conflict = self.state.conflicts_with(draft) && !self.state.is_writing;
        let ttl = draft.ttl_s(&draft.base, now_ms()).map_or_else(|_| "invalid TTL".into(), ttl_text);
        let edit = Side { title: format!("Your edit · {ttl}"), value: Some(draft.value.clone()) };
        let count = self.state.current.as_ref().map_or(0, |current| current.versions.len()).max(1);
        let is_shown = is_conflict || self.state.is_comparing && !draft.is_unchanged();
        html! {<>
            if is_conflict {
                <div class="callout warning key-banner key-conflict" role="alert">
                    <p>
                        <b>
                            {if self.state.status == Some(Status::SaveConflict) { "Not saved. " } else { "Conflict. " }}
                        </b>
                        {"The key changed after your edit began."}
                    </p>
                    {self.button("Overwrite with my edit", "quiet key-delete", !self.is_locked(), || Action::Overwrite)}
                </div>
            }
            if is_shown {
                {for (0..count).map(|index| html! { <Compare old={self.stored_side(index)} new={edit.clone()} /> })}
            }
        </>}
    }
}

fn side(title: &str, snapshot: &Snapshot, index: usize) -> Side {
    match snapshot.versions.get(index) {
        Some(version) => Side {
            title: format!("{title} · {}", ttl_text(snapshot.ttl_s(index, now_ms()))),
            value: Some(version.value.clone()),
        },
        None => Side { title: title.into(), value: None },
    }
}
