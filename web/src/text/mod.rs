//! Turns the values and events of a cluster into text for people. Pure functions of `quorate_core` types: text that
//! needs the `Model` belongs in `model`, and HTML in `views` or `components`.

pub(crate) mod describe;
pub(crate) mod diff;
pub(crate) mod format;
pub(crate) mod mentions;
pub(crate) mod narration;
pub(crate) mod story;
