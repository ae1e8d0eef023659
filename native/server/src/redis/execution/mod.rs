//! The `executor` runs the commands of a connection, one `group` at a time, on strong or eventual keys.

pub(super) mod eventual;
pub(super) mod executor;
pub(super) mod group;
pub(super) mod outcomes;
pub(super) mod parts;
pub(super) mod strong;
