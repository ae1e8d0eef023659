//! The content of the open key's dialogs.

use web_sys::Element;
use yew::prelude::*;

use super::dialog::Dialog;
use super::siblings::facts;
use crate::dashboard::keys::model::clock::now_ms;
use crate::dashboard::keys::model::curl::Curl;
use crate::dashboard::keys::model::snapshot::Snapshot;
use crate::dashboard::keys::model::value::visible;
use crate::dashboard::keys::requests::write::Change;
use crate::dashboard::keys::state::action::Prompt;
use crate::dashboard::keys::state::{State, unsaved};
use crate::dashboard::session::Session;
use crate::platform::browser::copy_contents;

/// Renders the open dialog.
pub(crate) fn view(state: &State, session: &Session, on_close: Callback<bool>) -> Html {
    let Some(prompt) = &state.prompt else { return Html::default() };
    let name = html! { <p class="mono key-subject">{visible(&state.name.key)}</p> };
    let (title, confirm, content) = match prompt {
        Prompt::Confirm(Change::Delete(base)) => (
            format!("Delete this {} key?", state.name.keyspace.name()),
            Some("Delete"),
            html! {<>
                {name}{values(base, None)}
                <p>
                    if unsaved::get(&state.name).is_some() { {"Your unsaved edit is discarded too. "} }
                    {"This cannot be undone."}
                </p>
            </>},
        ),
        Prompt::Confirm(Change::Save(draft)) => (
            format!("Keep only sibling {}?", draft.source + 1),
            Some("Keep it"),
            html! {
                <>
                    {name}
                    <p>{"It keeps its content type and expiry time. This discards:"}</p>
                    {values(&draft.base, Some(draft.source))}
                </>
            },
        ),
        Prompt::InvalidJson(draft, error) => (
            "This is not valid JSON".into(),
            Some(if draft.value.any_text().is_some() { "Save as text" } else { "Save as bytes" }),
            html! {<>
                <p class="warn">{format!("Invalid JSON: {error}.")}</p>
                <p>{"Saving it changes the content type to "}<code>{&draft.value.content_type}</code>
                    {". Applications that expect JSON may fail to read it."}</p>
            </>},
        ),
        Prompt::Discard(None) => ("Discard your unsaved edit?".into(), Some("Discard"), name),
        Prompt::Discard(Some(_)) => ("Replace your unsaved edit with the file?".into(), Some("Replace"), name),
        Prompt::Curl => ("Copy as curl".into(), None, commands(state, session)),
    };
    html! { <Dialog {title} confirm={confirm.map(AttrValue::Static)} is_destructive=true {on_close}>{content}</Dialog> }
}

/// Lists the values of a read, except one.
fn values(snapshot: &Snapshot, except: Option<usize>) -> Html {
    let item = |index: usize| {
        let preview = snapshot.versions[index].value.preview();
        html! { <li><span class="mono">{preview}</span><span class="key-facts">{facts(snapshot, index)}</span></li> }
    };
    html! {
        <ul class="key-values">{for (0..snapshot.versions.len()).filter(|index| Some(*index) != except).map(item)}</ul>
    }
}

fn commands(state: &State, session: &Session) -> Html {
    let curl = Curl { base: &session.base, name: &state.name, needs_token: session.rights.role.is_some() };
    let write = state
        .draft()
        .and_then(|draft| curl.write(&draft.value, draft.ttl_s(&draft.base, now_ms()).ok()?, &draft.base.precondition));
    let block = |purpose: &'static str, command: String| {
        let copy = |event: MouseEvent| {
            let text = event.target_dyn_into::<Element>().and_then(|button| button.next_element_sibling());
            text.inspect(|text| _ = copy_contents(text));
        };
        html! {
            <div class="key-command">
                <h3>{purpose}</h3>
                <button type="button" class="button quiet" aria-label={format!("Copy: {purpose}")} onclick={copy}>{"Copy"}</button>
                <pre class="key-preview mono" tabindex="0" role="group" aria-label={purpose}>{command}</pre>
            </div>
        }
    };
    html! {<>
        {block("Read the key", curl.read())}
        {write.map(|command| block("Write the editor's value over the version that was read", command))}
        if curl.needs_token { <p class="key-note">{"Set QUORATE_TOKEN to your token first."}</p> }
    </>}
}
