//! The prefix field and the paged list of keys.

mod follow;
pub(super) mod list;
pub(super) mod listing;
pub(super) mod range;
pub(super) mod rows;
pub(super) mod search;
