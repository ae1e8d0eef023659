//! `Watch`, the channel from a node's state machines and connections to dashboard viewers, by way of the gatherer
//! (`crate::dashboard`). Usually there are no viewers, and the state machines produce no events for them. It only
//! observes.

pub(crate) mod tap;

use std::sync::{Arc, Weak};

use axum::extract::ws::Utf8Bytes;
use bytes::Bytes;
use quorate_core::event::Event;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::WatchView;
use tokio::sync::{broadcast, mpsc, oneshot};

use self::tap::Tap;

/// The capacity of the gatherer's queue. When it is full, frames from peers are dropped; the next report makes up for
/// them.
const INPUTS_MAX: usize = 1_024;

/// A viewer's position in the stream: the last message that it received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The id of the stream, which changes when the process restarts.
    pub(crate) stream: u32,
    /// The sequence number of the message.
    pub(crate) seq: u64,
}

/// An input to the gatherer.
pub(crate) enum Input {
    /// A frame from a peer.
    Frame { from: NodeId, frame: Bytes, at: Time },
    /// A viewer connects or resumes.
    Join { last: Option<Place>, joined: oneshot::Sender<Viewer> },
    /// A viewer requests additional detail.
    Wants { viewer: u64, wanted: WatchView },
}

/// A connected viewer. Dropping it disconnects the viewer.
pub(crate) struct Viewer {
    id: u64,
    /// The initial messages: those that the viewer missed, or the full state.
    pub(crate) first: Vec<Utf8Bytes>,
    /// All later messages. A viewer that falls too far behind gets a lag error.
    pub(crate) live: broadcast::Receiver<Utf8Bytes>,
    inputs: mpsc::Sender<Input>,
    _alive: Arc<()>,
}

impl Viewer {
    /// Requests detail beyond what all viewers receive.
    pub(crate) async fn wants(&self, wanted: WatchView) {
        // Sending fails only if the node is shutting down.
        let _ = self.inputs.send(Input::Wants { viewer: self.id, wanted }).await;
    }
}

/// The handle through which state machines and connections publish to viewers. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Watch {
    tap: Arc<Tap>,
    inputs: mpsc::Sender<Input>,
}

impl Watch {
    /// Creates the handle, and the receiver for the gatherer.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Input>) {
        let (inputs, outlet) = mpsc::channel(INPUTS_MAX);
        (Self { tap: Arc::default(), inputs }, outlet)
    }

    /// Records an event of one of this node's state machines.
    pub(crate) fn note(&self, event: Event) {
        self.tap.note(event);
    }

    /// Queues a frame from a peer. Never blocks, because the dashboard must not delay other work.
    pub(crate) fn observe(&self, from: &NodeId, frame: Bytes, at: Time) {
        let _ = self.inputs.try_send(Input::Frame { from: from.clone(), frame, at });
    }

    /// Returns the event buffer of this node's state machines.
    pub(crate) fn tap(&self) -> &Tap {
        &self.tap
    }

    /// Creates a viewer from its id, its initial messages and its subscription. The weak reference expires when the
    /// viewer is dropped.
    pub(crate) fn viewer(
        &self,
        id: u64,
        first: Vec<Utf8Bytes>,
        live: broadcast::Receiver<Utf8Bytes>,
    ) -> (Viewer, Weak<()>) {
        let alive = Arc::new(());
        let reference = Arc::downgrade(&alive);
        (Viewer { id, first, live, inputs: self.inputs.clone(), _alive: alive }, reference)
    }

    /// Connects a viewer, resuming after `last` if given. Returns `None` if there are too many viewers or the node is
    /// shutting down.
    pub(crate) async fn join(&self, last: Option<Place>) -> Option<Viewer> {
        let (joined, viewer) = oneshot::channel();
        self.inputs.send(Input::Join { last, joined }).await.ok()?;
        viewer.await.ok()
    }
}
