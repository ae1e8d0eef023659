//! The replicas of a key, and the quorums of its requests.

/// The drawing of quorums.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |_, _, _| crate::views::common::sheet::Sheet::default(),
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: None,
};
