//! The optional parts of the drawing of vector clocks.

use crate::model::focus::Layer;

pub(super) const VECTORS: Layer = Layer { name: "vectors", label: None, is_default: true };
pub(super) const COMPARISON: Layer = Layer { name: "comparison", label: Some("Comparison"), is_default: true };
pub(super) const CONTEXTS: Layer = Layer { name: "contexts", label: Some("Causal contexts"), is_default: true };
pub(super) const CLUSTER: Layer = Layer { name: "cluster", label: None, is_default: false };
pub(super) const WALL_CLOCKS: Layer = Layer { name: "wall_clocks", label: None, is_default: false };
pub(super) const CONTENTS: Layer = Layer { name: "contents", label: None, is_default: false };
pub(super) const OUTCOMES: Layer = Layer { name: "outcomes", label: None, is_default: false };
