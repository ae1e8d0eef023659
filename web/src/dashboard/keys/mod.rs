//! The Keys page: browses, edits and inspects eventual and strong keys.
//!
//! ```text
//! page                  the layout, and the dialog for a new key
//! browser/              the prefix field, and the paged list with its scan
//! detail, state/        the open key: what is known of it, and what the user can do
//! editor/, inspector/   its views
//! requests/             its reads and writes
//! model/                keys, values and edits as exact bytes
//! ```

mod browser;
mod detail;
mod editor;
mod inspector;
mod model;
mod page;
mod requests;
mod state;

pub(crate) use self::page::KeysPage;
pub(crate) use self::state::unsaved::{confirm_discard, discard};
