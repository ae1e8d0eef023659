//! The state of a real cluster, live or recorded. Node reports are converted to the simulator's frames, so both share
//! all views. Network access belongs in `dashboard`.

pub mod cluster;
pub mod recording;
pub mod requests;
pub mod sampling;
