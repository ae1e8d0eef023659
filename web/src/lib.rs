//! Quorate's web UI: the playground, where users inspect, query and break a simulated cluster, and the dashboard of a
//! real one. Everything drawn is computed from the cluster's view state by pure functions that are tested natively.
//! This crate contains no protocol logic.
//!
//! Each module uses only those below it:
//!
//! ```text
//! playground   dashboard
//!       components
//!         views
//!   model       render
//!   text        platform
//! ```
//!
//! There are several binaries, so that a visitor loads only what the page needs: the playground (`main.rs`), its Web
//! Workers for the simulator, for exercises and for files, the labs with their engine, and the dashboard, which a node
//! selects in the HTML that it serves. They are one package, so that the core is compiled once. The UI and its workers
//! exchange postcard messages.

pub mod components;
pub mod dashboard;
#[cfg(test)]
mod fixture;
pub mod model;
pub mod platform;
pub mod playground;
pub mod render;
mod text;
pub mod views;
