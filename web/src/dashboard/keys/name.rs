//! The identity of a key: its keyspace and its name.

use crate::dashboard::route::{KeysRoute, Keyspace, Route};

/// A key in one of the two keyspaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Name {
    /// The keyspace.
    pub(super) keyspace: Keyspace,
    /// The key.
    pub(super) key: String,
}

impl Name {
    /// Returns the unrelated key of the same name in the other keyspace.
    pub(super) fn in_other_keyspace(&self) -> Self {
        let keyspace = if self.keyspace == Keyspace::Strong { Keyspace::Eventual } else { Keyspace::Strong };
        Self { keyspace, key: self.key.clone() }
    }

    /// Returns the page of this key, beside the list of a prefix.
    pub(super) fn route(&self, prefix: &str) -> Route {
        Route::Keys(KeysRoute { keyspace: self.keyspace, key: Some(self.key.clone()), prefix: prefix.into() })
    }
}
