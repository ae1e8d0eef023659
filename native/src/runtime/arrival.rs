//! Messages of a peer on their way to a machine, still in their wire form. The machine's thread decodes them, so that their
//! parts are allocated, used and freed by one thread.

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
    /// Held for the bytes of the frames.
    pub(super) _room: OwnedSemaphorePermit,
}

impl Arrival {
    /// The messages in their order, up to the first malformed one. That one ends the connection.
    pub(super) fn envelopes(&self) -> impl Iterator<Item = Envelope> {
        let decode = |frame: &Bytes| Envelope::decode(frame).map_err(|error| self.objection.raise(&error)).ok();
        self.frames.iter().map_while(decode)
    }
}
