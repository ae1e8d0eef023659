//! `Focus`: what a demo, a lesson or the user has asked a drawing to concentrate on.

use std::collections::BTreeSet;

use quorate_core::event::MessageKind;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_sim::Action;
use quorate_sim::lesson::{self, LessonTool, Traffic};

use super::annotations::Annotations;
use super::traffic;

/// An optional part of a drawing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Layer {
    /// Its name in demo and lesson files.
    pub(crate) name: &'static str,
    /// Its label in the sandbox's menu; `None` if only files can choose it.
    pub(crate) label: Option<&'static str>,
    /// True if it is shown unless other layers are chosen.
    pub(crate) is_default: bool,
}

/// The subject of the drawing on the stage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Focus {
    /// The names of the layers to show; `None` shows the drawing's defaults.
    pub(crate) layers: Option<BTreeSet<String>>,
    /// The nodes that the drawing is about; empty leaves the choice to the drawing.
    pub(crate) nodes: Vec<NodeId>,
    /// The nodes, clients and labels that the sentence of a demo's step is about.
    pub(crate) subject: Vec<String>,
    /// True in a demo, whose menus leave the rare faults to the sandbox.
    pub(crate) has_short_menus: bool,
    /// The start of the demo step on display; `None` outside demos.
    pub(crate) step_start: Option<Time>,
    /// The kinds of traffic that a lesson is about; `None` shows all.
    pub(crate) traffic: Option<Vec<Traffic>>,
    /// The tools of a lesson; `None` allows every action.
    pub(crate) tools: Option<Vec<LessonTool>>,
    /// True if messages may be dropped and delayed, whatever the tools.
    pub(crate) allows_messages: bool,
    /// True if a lesson's clients use strong keys.
    pub(crate) is_strong: bool,
    /// The picked events and the linearization points.
    pub(crate) annotations: Annotations,
}

impl Focus {
    /// Describes the first of these actions that the lesson does not allow. A control for them must not be offered.
    #[must_use]
    pub(crate) fn forbidden(&self, actions: &[Action]) -> Option<&'static str> {
        let needs_tool = |action: &&Action| !(self.allows_messages && matches!(action, Action::Message { .. }));
        actions.iter().filter(needs_tool).find_map(|action| lesson::forbidden(self.tools.as_ref()?, action))
    }

    /// Returns true if the layer is to be drawn.
    #[must_use]
    pub(crate) fn shows(&self, layer: &Layer) -> bool {
        self.layers.as_ref().map_or(layer.is_default, |names| names.contains(layer.name))
    }

    /// Returns true if messages of this kind are to be drawn.
    #[must_use]
    pub(crate) fn shows_message(&self, kind: MessageKind) -> bool {
        self.shows_traffic(Some(traffic::of_message(kind)))
    }

    /// Returns true if traffic of this kind is to be shown. What is not traffic is always shown.
    #[must_use]
    pub(crate) fn shows_traffic(&self, kind: Option<Traffic>) -> bool {
        self.traffic.as_ref().zip(kind).is_none_or(|(shown, kind)| shown.contains(&kind))
    }
}
