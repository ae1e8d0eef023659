//! Permissions of web pages in browsers (CORS and dashboard writes). They can change while the node runs.

use std::sync::{Arc, PoisonError, RwLock};

use super::units::Origin;

/// The permissions of web pages. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct PageRights(Arc<RwLock<Rights>>);

#[derive(Clone, Debug, Default)]
struct Rights {
    allowed: Vec<Origin>,
    may_write: bool,
}

impl PageRights {
    /// Gives the `allowed` origins the same access as other clients. `may_write` allows writes from pages served by
    /// members.
    #[must_use]
    pub(crate) fn new(allowed: Vec<Origin>, may_write: bool) -> Self {
        Self(Arc::new(RwLock::new(Rights { allowed, may_write })))
    }

    /// Returns true if pages of this origin have the same access as other clients.
    #[must_use]
    pub(crate) fn allow(&self, origin: &Origin) -> bool {
        self.read(|rights| rights.allowed.contains(origin))
    }

    /// Returns true if an allowed origin has this host.
    #[must_use]
    pub(crate) fn name(&self, host: &str) -> bool {
        self.read(|rights| rights.allowed.iter().any(|origin| origin.host == host))
    }

    /// Returns true if pages served by members may write.
    #[must_use]
    pub(crate) fn may_write(&self) -> bool {
        self.read(|rights| rights.may_write)
    }

    /// Replaces the permissions with those of `by`.
    pub(crate) fn replace(&self, by: &Self) {
        let rights = by.read(Clone::clone);
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = rights;
    }

    fn read<T>(&self, read: impl FnOnce(&Rights) -> T) -> T {
        read(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}
