//! `Live`, through which pages read what the event stream has reported.

use std::cell::RefCell;
use std::rc::Rc;

use super::failover::Contact;
use crate::model::Snapshot;
use crate::model::live::cluster::Cluster;
use crate::views::common::msg::Dispatch;

/// The stream's state at one revision.
#[derive(Clone)]
pub(crate) struct Live {
    /// The model that the drawings show.
    pub(crate) snapshot: Snapshot,
    /// The nodes' reports.
    pub(crate) cluster: Rc<RefCell<Cluster>>,
    /// The state of the connection. The reports are current only while it is `Connected`.
    pub(crate) contact: Contact,
    /// The node that serves the dashboard.
    pub(crate) served_by: Option<String>,
    /// The callback for user actions in the drawings and the inspector.
    pub(crate) dispatch: Dispatch,
}

impl PartialEq for Live {
    fn eq(&self, other: &Self) -> bool {
        self.snapshot == other.snapshot
    }
}

/// Returns true while the tab is in the background.
#[must_use]
pub(crate) fn is_hidden() -> bool {
    gloo::utils::document().hidden()
}
