//! Guided demos: one drawing and one sentence per step. `file` reads them, `presenter` drives the simulator through
//! their steps, `page` shows them, and `rehearsal` checks them without a browser. The drawings are in `views`.

pub mod catalog;
pub mod control;
pub mod file;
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
