//! The History view: each client's operations over time, with their verdicts.

pub(crate) mod intervals;
pub(crate) mod pane;
