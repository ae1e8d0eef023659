//! The search for bugs: generates schedules from seeds, minimizes one that violates an invariant, and explains the
//! violation. It uses a simulation only by running whole schedules.

pub(super) mod generate;
pub(super) mod minimize;
pub(super) mod related;
pub(super) mod story;

pub(super) use self::generate::{Disturbance, Kind};
pub mod slow_links;
