//! The unsaved edits of this tab. They outlive the components, so that neither navigation nor a failover loses one, and
//! the browser asks before it closes the tab. They are never written to the browser's storage.

use std::cell::{Cell, RefCell};

use gloo::events::{EventListener, EventListenerOptions};

use crate::dashboard::keys::model::draft::Draft;
use crate::dashboard::keys::model::name::Name;
use crate::text::format;

thread_local! {
    static DRAFTS: RefCell<Vec<(Name, Draft)>> = const { RefCell::new(Vec::new()) };
    static UNLOAD_GUARD: Cell<Option<EventListener>> = const { Cell::new(None) };
}

/// Returns the unsaved edit of a key.
pub(crate) fn get(name: &Name) -> Option<Draft> {
    DRAFTS.with_borrow(|drafts| drafts.iter().find(|(of, _)| of == name).map(|(_, draft)| draft.clone()))
}

/// Returns the keys with unsaved edits.
pub(crate) fn names() -> Vec<Name> {
    DRAFTS.with_borrow(|drafts| drafts.iter().map(|(name, _)| name.clone()).collect())
}

/// Discards all edits, after a confirmation. Returns false if the user wants to keep them.
#[must_use]
pub(crate) fn confirm_discard() -> bool {
    let names = names();
    let question = format!("Discard {}?", format::count(names.len(), "unsaved edit"));
    let is_confirmed = names.is_empty() || gloo::utils::window().confirm_with_message(&question).unwrap_or(false);
    if is_confirmed {
        discard();
    }
    is_confirmed
}

/// Discards all edits.
pub(crate) fn discard() {
    DRAFTS.take();
    UNLOAD_GUARD.take();
}

/// Stores or removes the edit of a key.
pub(crate) fn set(name: &Name, draft: Option<Draft>) {
    let has_any = DRAFTS.with_borrow_mut(|drafts| {
        drafts.retain(|(of, _)| of != name);
        drafts.extend(draft.map(|draft| (name.clone(), draft)));
        !drafts.is_empty()
    });
    UNLOAD_GUARD.set(has_any.then(|| {
        let options = EventListenerOptions::enable_prevent_default();
        EventListener::new_with_options(
            &gloo::utils::window(),
            "beforeunload",
            options,
            web_sys::Event::prevent_default,
        )
    }));
}
