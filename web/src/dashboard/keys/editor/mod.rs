//! The views that show and edit the open key.

pub(super) mod crdt;
pub(super) mod dialog;
pub(super) mod element_table;
pub(super) mod fields;
pub(super) mod files;
pub(super) mod large_collection;
pub(super) mod merge_form;
pub(super) mod pane;
pub(super) mod prompts;
pub(super) mod siblings;
