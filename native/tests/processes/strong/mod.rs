//! Strong keys.

pub(super) mod applications;
pub(super) mod delete_prefix;
pub(super) mod isolation;
pub(super) mod lock_queue;
pub(super) mod requests;
pub(super) mod settings;
pub(super) mod watch;
