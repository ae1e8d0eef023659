//! The Ring view: the hash ring with its keys, the nodes that own it and the messages between them. `draw` computes the
//! whole picture from its `layers`.

mod band;
mod center;
mod charts;
mod draw;
mod facts;
mod keys;
mod large_cluster;
mod layers;
pub(crate) mod layout;
mod modulo;
pub(crate) mod node_style;
mod nodes;
mod owner_style;
pub(crate) mod ownership;
pub(crate) mod rebalancing;
pub(crate) mod region_link;
#[cfg(test)]
mod region_tests;
mod regions;
#[cfg(test)]
mod tests;
mod traffic;
mod walk;

use crate::views::common::drawing::Drawing;

/// The drawing of the ring.
pub const DRAWING: Drawing =
    Drawing { draw: draw::draw, is_animated: true, layers: &layers::ALL, facts: facts::of, controls: None };
