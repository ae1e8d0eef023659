//! The Raft view: the members and their logs, and a comparison of strong and eventual keys.

pub mod comparison;
mod comparison_pane;
pub mod pane;

/// The drawing of Raft.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |_, _, _| crate::views::common::sheet::Sheet::default(),
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: None,
};
