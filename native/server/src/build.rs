//! What a node knows about the build of its binary. The binary's own crate provides it, so that neither a commit nor a
//! change of the web UI recompiles the server.

use crate::page::Page;

/// The release, such as `0.3.0`.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The parts of a binary that its build script determines.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    /// The abbreviated commit, with `-dirty` if the source had changes; `unknown` outside a git repository.
    pub commit: &'static str,
    /// The web UI.
    pub page: Page,
}
