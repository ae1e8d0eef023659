//! The views of a key's other versions.

pub(super) mod compare;
pub(super) mod history;
pub(super) mod replicas;
