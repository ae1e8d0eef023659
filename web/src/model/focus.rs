//! `Focus`: what a demo, a lesson or the user has asked a drawing to concentrate on.

use std::collections::BTreeSet;

use quorate_core::id::NodeId;
use quorate_core::time::Time;

/// An optional part of a drawing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layer {
    /// Its name in demo and lesson files.
    pub name: &'static str,
    /// Its label in the sandbox's menu; `None` if only files can choose it.
    pub label: Option<&'static str>,
    /// True if it is shown unless other layers are chosen.
    pub is_default: bool,
}

/// The subject of the drawing on the stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Focus {
    /// The names of the layers to show; `None` shows the drawing's defaults.
    pub layers: Option<BTreeSet<String>>,
    /// The nodes that the drawing is about; empty leaves the choice to the drawing.
    pub nodes: Vec<NodeId>,
    /// The start of the demo step on display; `None` outside demos.
    pub step_start: Option<Time>,
}

impl Focus {
    /// Returns true if the layer is to be drawn.
    #[must_use]
    pub fn shows(&self, layer: &Layer) -> bool {
        self.layers.as_ref().map_or(layer.is_default, |names| names.contains(layer.name))
    }
}
