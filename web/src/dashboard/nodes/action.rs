//! A button for an administrative request that asks for confirmation first, and reports a failure.

use web_sys::HtmlDialogElement;
use yew::prelude::*;

use crate::dashboard::http::{Error, Request};
use crate::dashboard::session::Session;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) session: Session,
    /// The route to which it sends a POST.
    pub(super) path: &'static str,
    /// The action, as a verb phrase.
    pub(super) label: &'static str,
    /// What the action does.
    pub(super) consequence: AttrValue,
    /// Called after the request, whatever its result.
    pub(super) on_done: Callback<()>,
}

#[component]
pub(super) fn ConfirmedAction(props: &Props) -> Html {
    let dialog = use_node_ref();
    let (is_running, error) = (use_state_eq(|| false), use_state_eq(|| None::<String>));
    let show = |is_open: bool| {
        let dialog = dialog.clone();
        Callback::from(move |_: MouseEvent| match dialog.cast::<HtmlDialogElement>() {
            Some(dialog) if is_open => drop(dialog.show_modal()),
            Some(dialog) => dialog.close(),
            None => {}
        })
    };
    let confirm = {
        let (session, path, on_done) = (props.session.clone(), props.path, props.on_done.clone());
        let (close, is_running, error) = (show(false), is_running.clone(), error.clone());
        move |event: MouseEvent| {
            close.emit(event);
            is_running.set(true);
            let (session, on_done, is_running, error) =
                (session.clone(), on_done.clone(), is_running.clone(), error.clone());
            wasm_bindgen_futures::spawn_local(async move {
                let request = Request::post(path).json(&serde_json::json!({})).timeout_ms(CHANGE_TIMEOUT_MS);
                error.set(session.call::<serde_json::Value>(request).await.err().map(|error| failure(&error)));
                is_running.set(false);
                on_done.emit(());
            });
        }
    };
    html! {<>
        <button class="button quiet" onclick={show(true)} disabled={*is_running || !props.session.rights.can_admin()}>
            {props.label}{"…"}
        </button>
        if let Some(error) = &*error { <p class="callout critical" role="alert">{error}</p> }
        <dialog class="confirm-action" ref={dialog.clone()} aria-label={props.label}>
            <h2>{props.label}{"?"}</h2>
            <p>{&props.consequence}</p>
            <div class="button-row">
                <button class="button quiet" onclick={show(false)}>{"Cancel"}</button>
                <button class="button danger" onclick={confirm}>{props.label}</button>
            </div>
        </dialog>
    </>}
}

/// The timeout of a change, which waits for a majority of the owners.
pub(super) const CHANGE_TIMEOUT_MS: u32 = 30_000;

/// Describes a failed change. Without a response, it may have been applied.
pub(super) fn failure(error: &Error) -> String {
    match error {
        Error::Status(..) => format!("The request failed: {error}"),
        _ => format!("The change may or may not have been applied: {error}"),
    }
}
