//! The siblings of a key: each with its own type and TTL, a comparison of any two, and the ways to resolve them.

use std::rc::Rc;

use yew::prelude::*;

use super::fields::preview;
use super::files::download;
use super::merge_form::MergeForm;
use crate::dashboard::keys::inspector::compare::{Compare, Side};
use crate::dashboard::keys::model::clock::{now_ms, timestamp_text};
use crate::dashboard::keys::model::draft::Draft;
use crate::dashboard::keys::model::merge::Merge;
use crate::dashboard::keys::model::snapshot::{Snapshot, ttl_text};
use crate::dashboard::keys::requests::write::Change;
use crate::dashboard::keys::state::action::{Action, Prompt};
use crate::platform::browser::focus_on;

/// The properties of the siblings.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The key, as the name of downloads.
    pub(crate) name: AttrValue,
    /// The read.
    pub(crate) snapshot: Rc<Snapshot>,
    /// The remaining TTL of each sibling.
    pub(crate) ttls: Vec<Option<u64>>,
    /// True if they cannot be resolved here now.
    pub(crate) is_locked: bool,
    /// The callback for the user's actions.
    pub(crate) dispatch: Callback<Action>,
}

/// Renders the siblings.
#[component]
pub(crate) fn Siblings(props: &Props) -> Html {
    let Props { snapshot, is_locked, dispatch, .. } = props;
    let count = snapshot.versions.len();
    // The two most recently selected siblings are compared.
    let selected = use_state(|| (0, 1));
    let (left, right) = if selected.0.max(selected.1) < count { *selected } else { (0, 1) };
    let merge = use_memo(snapshot.clone(), |snapshot| Merge::of(snapshot).map(Rc::new));
    let merge = (*merge).clone().filter(|_| !is_locked);
    // The form closes if the siblings change, because its choices would hide that.
    let opened = use_state(|| None::<Rc<Merge>>);
    let open = merge.clone().filter(|_| merge == *opened);
    let side = |index: usize| Side { title: title(index), value: Some(snapshot.versions[index].value.clone()) };
    let card = |index: usize| {
        let selected = selected.clone();
        let onclick = move |_: MouseEvent| selected.set((right, index));
        let compare = html! {
            <button class="button quiet" disabled={index == left || index == right} {onclick}>{"Compare"}</button>
        };
        sibling(props, index, (count > 2).then_some(compare))
    };
    let on_close = {
        let snapshot = snapshot.clone();
        let dispatch = dispatch.clone();
        let opened = opened.setter();
        Callback::from(move |text: Option<String>| {
            opened.set(None);
            if let Some(text) = text {
                dispatch.emit(Action::Edit(Draft::merged(snapshot.clone(), &text)));
            }
        })
    };
    let start = merge.filter(|_| open.is_none()).map(|merge| {
        let opened = opened.setter();
        let onclick = move |_: MouseEvent| {
            opened.set(Some(merge.clone()));
            focus_on(".key-merge");
        };
        html! { <button class="button" {onclick}>{"Edit a merge"}</button> }
    });
    let has_crdt = snapshot.versions.iter().any(|version| version.value.crdt_type().is_some());
    let cause = has_crdt.then_some(" of different types, which do not merge");
    html! {
        <section class="key-siblings">
            <div class="callout warning key-banner">
                <p>
                    <b>{format!("{count} siblings")}</b>{" from concurrent writes"}{cause}
                    {". Saving one value replaces them all."}
                </p>
                {start}
            </div>
            if let Some(merge) = open { <MergeForm {merge} {on_close} /> }
            <ul>{for (0..count).map(card)}</ul>
            <Compare old={side(left)} new={side(right)} />
        </section>
    }
}

fn title(index: usize) -> String {
    format!("Sibling {}", index + 1)
}

fn sibling(Props { name, snapshot, is_locked, dispatch, .. }: &Props, index: usize, compare: Option<Html>) -> Html {
    let draft = Draft::new(snapshot.clone(), index);
    let kept = draft.clone();
    let edited = draft.clone();
    let value = draft.value.clone();
    let name = name.clone();
    let keep = dispatch.reform(move |_| Action::Prompt(Prompt::Confirm(Change::Save(kept.clone()))));
    html! {
        <li>
            <h3>{title(index)}</h3>
            <p class="key-facts">{facts(snapshot, index)}</p>
            {preview(&draft.value)}
            <div class="key-buttons">
                if let Some(kind) = draft.value.crdt_type() {
                    <p class="key-note">
                        {format!("To keep only this {}, delete the key and create it again.", kind.name())}
                    </p>
                } else {
                    <button class="button quiet" disabled={*is_locked} onclick={keep}>{"Keep this…"}</button>
                    <button class="button quiet" disabled={*is_locked}
                        onclick={dispatch.reform(move |_| Action::Edit(edited.clone()))}>
                        {"Edit"}
                    </button>
                }
                <button class="button quiet" onclick={move |_: MouseEvent| download(&name, &value)}>
                    {"Download"}
                </button>
                {compare}
            </div>
        </li>
    }
}

/// Describes one value of a key: its content type, size, TTL and the time of its write.
pub(crate) fn facts(snapshot: &Snapshot, index: usize) -> String {
    let version = &snapshot.versions[index];
    let written = version.written_s.map_or_else(String::new, |at_s| format!(" · written {}", timestamp_text(at_s)));
    let ttl = ttl_text(snapshot.ttl_s(index, now_ms()));
    let plain = version.value.collection().map_or(version.value.content_type.as_str(), |kind| kind.name());
    let kind = version.value.crdt_type().map_or(plain, |kind| kind.name());
    format!("{kind} · {} · {ttl}{written}", version.value.size())
}
