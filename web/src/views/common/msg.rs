//! `ViewMsg`, by which views and the inspector report user actions to the page that shows them.

use std::collections::BTreeSet;

use quorate_core::causality::Dot;
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::TreePair;
use quorate_sim::Action;
use yew::{Callback, MouseEvent};

use crate::model::annotations::Edit;
use crate::model::camera::Change;
use crate::model::{Selection, StageView};

/// A user action in a view. A page ignores those that its cluster does not support.
pub enum ViewMsg {
    /// The new selection, which the inspector shows.
    Select(Selection),
    /// Selects something and opens the inspector.
    Inspect(Selection),
    /// Toggles a node's mark for the next fault.
    ToggleMark(NodeId),
    /// Replaces all marks with these nodes.
    Mark(Vec<NodeId>),
    /// The client that sends the next request.
    Asker(&'static str),
    /// Actions on the cluster.
    Do(Vec<Action>),
    /// Selects something and seeks to this time.
    Look(Selection, Time),
    /// The view to show on the stage.
    Show(StageView),
    /// The names of the layers of its drawing to show.
    Layers(BTreeSet<String>),
    /// A change of its annotations.
    Annotate(Edit),
    /// The Merkle trees to show.
    Trees(TreePair),
    /// The two versions of a key to compare; `None` for the newest.
    Versions(Option<(Key, [Dot; 2])>),
    /// The example that compares eventual with strong keys.
    Compare,
    /// A change of the camera of the space-time diagram.
    Diagram(Change),
    /// Opens the form for the cluster's settings.
    Settings,
    /// Stops simulated time (true) or releases it, without changing whether the run is playing.
    Hold(bool),
}

/// The callback by which views report user actions.
pub(crate) type Dispatch = Callback<ViewMsg>;

/// Holds simulated time until it is dropped.
pub(crate) struct Hold(Dispatch);

impl Hold {
    pub(crate) fn new(dispatch: &Dispatch) -> Self {
        dispatch.emit(ViewMsg::Hold(true));
        Self(dispatch.clone())
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.emit(ViewMsg::Hold(false));
    }
}

/// Returns a click handler that selects `selection`.
pub(crate) fn select(dispatch: &Dispatch, selection: Selection) -> Callback<MouseEvent> {
    dispatch.reform(move |_| ViewMsg::Select(selection.clone()))
}

/// Returns an event handler that emits the message that `to_msg` returns, if any.
pub(crate) fn filter_map<E, M: 'static>(
    dispatch: &Callback<M>,
    to_msg: impl Fn(E) -> Option<M> + 'static,
) -> Callback<E> {
    let dispatch = dispatch.clone();
    Callback::from(move |event| to_msg(event).into_iter().for_each(|msg| dispatch.emit(msg)))
}
