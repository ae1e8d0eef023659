//! Wrappers around browser APIs: focus, storage, URLs, clocks and Web Workers. Nothing here knows about clusters.

pub mod browser;
pub(crate) mod text_file;
pub(crate) mod worker;
pub mod worker_scope;
