//! The state of a real cluster, live or recorded. Node reports are converted to the simulator's frames, so both share
//! all views. Network access belongs in `dashboard`.

pub(crate) mod cluster;
pub(crate) mod recording;
pub(crate) mod requests;
pub(crate) mod sampling;
