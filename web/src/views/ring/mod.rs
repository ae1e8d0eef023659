//! The Ring view: the nodes, the ranges that they own and the messages between them. Anything that moves or comes in
//! thousands is in the draw list that `draw` computes; the nodes are buttons that `pane` lays over the canvas.

mod draw;
pub mod large_cluster;
pub mod layout;
mod messages;
mod navigation;
pub mod node_style;
pub mod ownership;
pub mod pane;
pub mod positions;
pub mod rebalancing;
pub mod traffic;

pub use draw::{layout_of, picture};

/// The drawing of the ring.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |model, size, now| crate::views::common::sheet::Sheet {
        list: picture(model, &layout_of(model, size.width, size.height), now).list,
        ..Default::default()
    },
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: None,
};
