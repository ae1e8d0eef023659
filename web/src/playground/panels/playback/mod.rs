//! The controls of simulated time: the playback buttons, the scrubber and the branches of a run.

pub(crate) mod branches;
pub(crate) mod buttons;
pub(crate) mod scrubber;
pub(crate) mod timeline;
