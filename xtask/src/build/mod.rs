//! Builds the server, the web UI and the JavaScript package.

pub(super) mod bindings;
pub(super) mod js_package;
pub(super) mod page;
#[cfg(unix)]
pub(super) mod server;
pub(super) mod small_std;
pub(super) mod wasm;
pub(super) mod wasm_opt;
