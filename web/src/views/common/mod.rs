//! The building blocks of views: their properties and messages, the canvas, and shared styles. Nothing here depends on
//! a particular view.

pub(crate) mod canvas;
pub(crate) mod distinct;
pub mod drawing;
pub(crate) mod guarantees;
pub(crate) mod icon;
pub(crate) mod message_style;
pub mod msg;
pub(crate) mod node_badge;
pub(crate) mod notable;
pub mod props;
pub(crate) mod sheet;
pub(crate) mod subject;
pub(crate) mod tint;
pub(crate) mod verdict;
