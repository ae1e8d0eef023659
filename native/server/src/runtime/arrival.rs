//! Encoded peer messages on their way to a state machine. Its turn decodes them, so that their parts are allocated,
//! used and freed by one thread.

use bytes::Bytes;
use quorate_core::id::NodeId;
use quorate_core::message::Envelope;
use tokio::sync::OwnedSemaphorePermit;

use crate::peer::Objection;

/// Messages that a peer sent together.
pub(super) struct Arrival {
    pub(super) from: NodeId,
    pub(super) frames: Vec<Bytes>,
    pub(super) objection: Objection,
    /// The frames' share of the inbox's byte budget.
    pub(super) _permit: OwnedSemaphorePermit,
}

impl Arrival {
    /// Decodes the messages in order. Stops at the first malformed one, and closes the connection.
    pub(super) fn envelopes(&self) -> impl Iterator<Item = Envelope> {
        let decode = |frame: &Bytes| Envelope::decode(frame).map_err(|error| self.objection.raise(&error)).ok();
        self.frames.iter().map_while(decode)
    }
}
