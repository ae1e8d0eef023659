//! The Gossip view: each node's view of the membership, and how fast an update spreads.

pub mod convergence;
pub mod matrix;

/// The drawing of gossip.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |model, size, _| matrix::sheet(model, size.width, size.height),
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: None,
};
