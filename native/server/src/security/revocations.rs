//! Tells the open peer connections that a credential may have been revoked. They authenticate only once.

use tokio::sync::watch;

/// The channel of revocations. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Revocations(watch::Sender<Authorities>);

/// Identifies a set of trusted certificate authorities. It changes when one of them is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Authorities(u64);

impl Revocations {
    /// Makes every connection check whether its secret and its token are still valid.
    pub(crate) fn announce(&self) {
        self.0.send_modify(|_| {});
    }

    /// Ends every connection, because none knows which authority has signed its peer's certificate.
    pub(crate) fn announce_authority(&self) {
        self.0.send_modify(|authorities| authorities.0 += 1);
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Authorities> {
        self.0.subscribe()
    }

    pub(crate) fn authorities(&self) -> Authorities {
        *self.0.borrow()
    }
}
