//! The visualisations of a cluster. Each reads the `Model`, and none depends on the playground or the dashboard.
//!
//! A view has a pure part, which computes a draw list or a table and is tested natively, and a `pane`, the component
//! that shows it and reports user actions as a `ViewMsg`. All drawings share `stage` instead, whose spots open a `menu`.
//! To add a view, add a `StageView` variant; compiler errors point to the remaining places.

pub(crate) mod catalog;
mod causality;
mod cluster;
pub mod common;
pub mod gossip;
pub(crate) mod history;
mod linearization;
pub(crate) mod menu;
pub(crate) mod merkle;
pub(crate) mod metrics;
pub(crate) mod quorum;
pub(crate) mod raft;
pub mod ring;
pub mod spacetime;
pub(crate) mod stage;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod versions;
pub(crate) mod with_controls;
