//! The playground's own components. Each reads a snapshot of the model and reports user actions as a `Msg`; none
//! modifies the model.

mod checkbox;
pub mod controls;
pub mod dialogs;
pub mod header;
pub(crate) mod lesson;
pub(crate) mod playback;
pub mod props;
