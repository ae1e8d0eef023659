//! The result of a link's last connection attempt, which explains a failed join.

use std::sync::{Arc, Mutex};

use quorate_core::id::NodeId;
use tokio::time::Instant;

use super::locked;

/// The result of a connection attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DialOutcome {
    /// This node has accepted the connection.
    Connected(NodeId),
    /// The peer has rejected this node. The core gets the reason.
    Rejected,
    /// The attempt has failed with this error.
    Failed(String),
}

/// A series of attempts with the same result.
#[derive(Clone, Debug)]
pub(crate) struct Dial {
    pub(crate) outcome: DialOutcome,
    /// The time of the first one.
    pub(crate) since: Instant,
}

/// The last attempts of one link. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct LastDial(Arc<Mutex<Option<Dial>>>);

impl LastDial {
    pub(super) fn get(&self) -> Option<Dial> {
        locked(&self.0).clone()
    }

    /// Records an attempt. Returns true if its result differs from the previous one.
    pub(super) fn record(&self, outcome: DialOutcome) -> bool {
        let mut last = locked(&self.0);
        let is_new = last.as_ref().is_none_or(|last| outcome != last.outcome);
        if is_new {
            *last = Some(Dial { outcome, since: Instant::now() });
        }
        is_new
    }
}
