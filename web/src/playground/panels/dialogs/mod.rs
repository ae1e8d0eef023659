//! The modal dialogs. `modal` is their frame, and each other file is the content of one.

pub(crate) mod lessons;
pub(crate) mod modal;
pub(crate) mod palette;
pub mod settings;
pub(crate) mod share;
