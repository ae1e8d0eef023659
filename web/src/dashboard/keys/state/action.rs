//! What the user can do with an open key.

use quorate_api::CrdtType;
use yew::{Callback, KeyboardEvent};

use crate::dashboard::keys::model::draft::{Draft, Ttl};
use crate::dashboard::keys::model::elements::ElementEdit;
use crate::dashboard::keys::requests::change::Edit;
use crate::dashboard::keys::requests::write::Change;
use crate::views::common::msg::filter_map;

/// A request by the user.
pub(crate) enum Action {
    /// The text area has this content.
    Type(String),
    /// Change an element of a Redis collection.
    Element(ElementEdit),
    /// Set the content type.
    ContentType(String),
    /// Set the TTL.
    Ttl(Ttl),
    /// Indent the JSON.
    Format,
    /// Replace the value with a file.
    Upload(web_sys::File),
    /// Start this edit.
    Edit(Draft),
    /// Show the editor of a new counter, set or map.
    NewCrdt(CrdtType),
    /// Send a change, or report why the input is not one.
    Change(Result<Edit, String>),
    /// Save the edit.
    Save,
    /// Save the edit over the newer version that the page shows.
    Overwrite,
    /// Retry the write whose outcome is unknown.
    Retry,
    /// Read the key again.
    Reload,
    /// Show or hide the comparison of the edit with the stored value.
    ToggleComparison,
    /// Open a dialog.
    Prompt(Prompt),
    /// Close the dialog; true if the user confirmed.
    Close(bool),
}

impl Action {
    /// Returns a key listener that saves on Ctrl+Enter.
    pub(crate) fn save_shortcut(dispatch: &Callback<Self>) -> Callback<KeyboardEvent> {
        filter_map(dispatch, |event: KeyboardEvent| {
            (event.key() == "Enter" && (event.ctrl_key() || event.meta_key())).then_some(Self::Save)
        })
    }
}

/// A dialog. It holds what it applies to, so that a live update cannot change that while it is open.
#[derive(Clone, PartialEq)]
pub(crate) enum Prompt {
    /// Confirm a delete, or a save that discards siblings.
    Confirm(Change),
    /// Confirm saving invalid JSON under another content type. Holds the syntax error.
    InvalidJson(Draft, String),
    /// Confirm discarding the unsaved edit, or replacing it with another.
    Discard(Option<Draft>),
    /// Show the curl commands.
    Curl,
}
