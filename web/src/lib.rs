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
//! There are four binaries, so that a visitor loads only what the page needs: the playground (`main.rs`), its Web
//! Workers for the simulator and for files, and the dashboard, which a node selects in the HTML that it serves. They are
//! one package, so that the core is compiled once. The UI exchanges postcard messages with its workers.

pub mod components;
pub mod dashboard;
#[cfg(test)]
mod fixture;
pub mod model;
pub mod platform;
pub mod playground;
pub mod render;
pub mod text;
pub mod views;

// Aliases for programs that use the flat module paths.
#[doc(hidden)]
pub use self::{
    components::{self as panel, key_listener as keyboard, shortcuts as keys},
    dashboard as live,
    model::{clock, event_log as log, explain as why, fault_tools as tools, faults, freshness},
    model::{metrics, raft_log as raft, trace, ttl as term},
    platform::{browser, worker},
    playground::files::{protocol as files, worker as clerk},
    playground::{app, command, export as portrait, lesson, msg, palette, panels::playback::timeline},
    playground::{recovery as breakdown, share},
    render::{draw_list as mark, image as picture, painter as paint, svg},
    text::{describe as say, diff as difference, format as words, story},
    views::raft::comparison as compare,
    views::{common::canvas, history::intervals as history, ring as stage, spacetime},
};
