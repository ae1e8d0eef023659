//! The Keys page: browses, edits and inspects eventual and strong keys.
//!
//! ```text
//! page                          the layout, and the dialog for a new key
//! search, list, listing, rows   the prefix field, and the paged list with its scan
//! detail, state, action         the open key: its requests, what is known of it, and what the user can do
//! pane, editor, crdt, siblings, prompts, compare, replicas, history   its views
//! read, write, change, watch    the requests for one key
//! draft, unsaved                an edit, and the edits of all keys in this tab
//! elements, element_table       the edit of a Redis collection, and its view
//! value, snapshot, json, escape, line_endings, curl   pure logic on exact bytes
//! ```

mod action;
mod change;
mod clock;
mod compare;
mod crdt;
mod curl;
mod detail;
mod dialog;
mod draft;
mod editor;
mod element_table;
mod elements;
mod escape;
mod files;
mod history;
mod json;
mod line_endings;
mod list;
mod listing;
mod name;
mod page;
mod pane;
mod prompts;
mod read;
mod replicas;
mod rows;
mod search;
mod siblings;
mod snapshot;
mod state;
mod task;
mod unsaved;
mod value;
mod watch;
mod write;

pub use self::page::KeysPage;
pub use self::unsaved::confirm_discard;
