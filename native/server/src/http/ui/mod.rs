//! The routes of the web UI.

pub(super) mod assets;
pub(super) mod websocket;
pub(super) mod whoami;
