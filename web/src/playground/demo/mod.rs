//! Guided demos: one drawing and one sentence per step. `file` reads them, `presenter` drives the simulator through
//! their steps, `page` shows them, `handout` prints them, and `rehearsal` and `guidelines` check them without a
//! browser. The drawings are in `views`.

pub(crate) mod address;
pub mod catalog;
pub mod control;
pub mod file;
#[cfg(not(target_arch = "wasm32"))]
pub mod guidelines;
pub(crate) mod handout;
mod instruction;
pub mod page;
pub mod presenter;
mod question;
#[cfg(not(target_arch = "wasm32"))]
pub mod rehearsal;
pub mod sentence;
pub mod session;
pub mod source;
pub mod url;
