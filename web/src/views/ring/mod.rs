//! The Ring view: the hash ring with its keys, the nodes that own it and the messages between them. `draw` computes the
//! whole picture from its `layers`; `pane` lays buttons over it for the pointer and the keyboard.

mod band;
mod center;
mod charts;
mod draw;
mod facts;
mod keys;
mod labels;
pub mod large_cluster;
mod layers;
pub mod layout;
mod links;
mod messages;
mod modulo;
pub mod node_style;
mod nodes;
mod owner_style;
pub mod ownership;
pub mod positions;
pub mod rebalancing;
#[cfg(test)]
mod tests;
pub mod traffic;
mod walk;

pub use draw::canvas_content;

#[doc(hidden)]
pub use crate::aliases::views_ring::*;
use crate::views::common::drawing::Drawing;
use crate::views::common::sheet::Sheet;

/// The drawing of the ring.
pub const DRAWING: Drawing = Drawing {
    draw: |model, size, now| Sheet {
        list: canvas_content(model, size, now).list,
        spots: Vec::new(),
        words: facts::words(model),
    },
    is_animated: true,
    layers: &layers::ALL,
    facts: facts::of,
    controls: None,
};
