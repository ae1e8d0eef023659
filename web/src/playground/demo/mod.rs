//! Guided demos: one drawing and one sentence per step. `file` reads them, `presenter` drives the simulator through
//! their steps, `page` shows them, `handout` prints them, and `rehearsal` and `guidelines` check them without a
//! browser. The drawings are in `views`.

pub(crate) mod address;
pub(crate) mod catalog;
pub(crate) mod control;
pub mod file;
#[cfg(not(target_arch = "wasm32"))]
pub mod guidelines;
pub(crate) mod handout;
mod instruction;
pub(crate) mod page;
pub(crate) mod presenter;
mod question;
#[cfg(not(target_arch = "wasm32"))]
pub mod rehearsal;
pub(crate) mod sentence;
pub(crate) mod session;
pub(crate) mod source;
#[cfg(test)]
mod thumbnails;
pub(crate) mod url;
