//! The properties that views take.

use yew::prelude::*;

use crate::model::Snapshot;
use crate::views::common::msg::Dispatch;

/// The properties of the stage, of each of its views and of the space-time diagram.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct StageProps {
    /// The model to show.
    pub(crate) snapshot: Snapshot,
    /// The callback for user actions.
    pub(crate) tell: Dispatch,
    /// The number of theme changes so far.
    pub(crate) theme: u32,
    /// True if the user prefers reduced motion.
    pub(crate) reduced_motion: bool,
    /// The error to show if the simulator has failed.
    #[prop_or_default]
    pub(crate) failure: Option<String>,
}
