//! The identity of a key: its keyspace and its name.

use crate::dashboard::route::{KeysRoute, Keyspace, Route};

/// A key in one of the two keyspaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    /// The keyspace.
    pub(crate) keyspace: Keyspace,
    /// The key.
    pub(crate) key: String,
}

impl Name {
    /// Returns the unrelated key of the same name in the other keyspace.
    pub(crate) fn in_other_keyspace(&self) -> Self {
        let keyspace = if self.keyspace == Keyspace::Strong { Keyspace::Eventual } else { Keyspace::Strong };
        Self { keyspace, key: self.key.clone() }
    }

    /// Returns the page of this key, beside a list. The other keyspace has other pages.
    pub(crate) fn route(&self, list: &KeysRoute) -> Route {
        let list = if list.keyspace == self.keyspace { list.clone() } else { list.first_page() };
        Route::Keys(KeysRoute { keyspace: self.keyspace, key: Some(self.key.clone()), ..list })
    }
}
