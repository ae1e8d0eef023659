//! The requests for one key.

pub(super) mod change;
pub(super) mod read;
pub(super) mod watch;
pub(super) mod write;
