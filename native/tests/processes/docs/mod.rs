//! The manual, its examples and the deployment files.

pub(super) mod deploy;
pub(super) mod examples;
pub(super) mod manual;
