//! The entries of the command palette and their actions.

use quorate_sim::Action;

use crate::components::shortcuts::Shortcut;
use crate::model::Selection;

/// The action of a palette entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Taken {
    /// Triggers a shortcut.
    Shortcut(Shortcut),
    /// Selects something for the inspector.
    Select(Selection),
    /// Leaves for the built-in demo with this id.
    Demo(&'static str),
    /// Applies actions to the cluster.
    Do(Vec<Action>),
}

/// A palette entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    /// The title.
    pub(crate) title: String,
    /// The keys of the equivalent shortcut.
    pub(crate) keys: &'static str,
    /// The action.
    pub(crate) taken: Taken,
}
