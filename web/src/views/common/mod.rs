//! The building blocks of views: their properties and messages, the canvas, and shared styles. Nothing here depends on
//! a particular view.

pub mod canvas;
pub(crate) mod distinct;
pub mod drawing;
pub mod guarantees;
pub mod icon;
pub mod message_style;
pub mod msg;
pub mod node_badge;
pub mod notable;
pub mod props;
pub mod sheet;
pub(crate) mod verdict;
