//! The tables of an engine, and writes to them.

use bytes::Bytes;
use quorate_core::salvage::KEY_INDEX_ROWS;
use quorate_core::storage::{Space, StorageError};
use serde::{Deserialize, Serialize};

/// A table of an engine. The journal stores variant indexes, so their order must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Table {
    Meta,
    Objects,
    Hints,
    Tree,
    /// The operation log, which does not belong to the core.
    Operations,
    Strong,
}

impl Table {
    pub(super) const ALL: [Self; 6] =
        [Self::Meta, Self::Objects, Self::Hints, Self::Tree, Self::Operations, Self::Strong];

    /// Returns the table of a row, or of the scan that starts at it. The key index shares the table of the Merkle trees:
    /// both can be rebuilt, so their corruption must not take the node's metadata with it.
    pub(super) fn of(space: Space, key: &[u8]) -> Self {
        if space == Space::Meta && key.starts_with(KEY_INDEX_ROWS) { Self::Tree } else { space.into() }
    }

    /// Returns the index in [`Self::ALL`].
    pub(super) const fn number(self) -> usize {
        self as usize
    }

    /// Returns the on-disk name.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Objects => "objects",
            Self::Hints => "hints",
            Self::Tree => "tree",
            Self::Operations => "operations",
            Self::Strong => "strong",
        }
    }
}

impl From<Space> for Table {
    fn from(space: Space) -> Self {
        match space {
            Space::Meta => Self::Meta,
            Space::Objects => Self::Objects,
            Space::Hints => Self::Hints,
            Space::Tree => Self::Tree,
            Space::Strong => Self::Strong,
        }
    }
}

/// A write: a row to set, or a key to remove if there is no row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Write {
    pub(super) table: Table,
    pub(super) key: Bytes,
    pub(super) row: Option<Bytes>,
}

impl Write {
    /// Decodes the writes of a journal record.
    pub(super) fn all_in(mut record: &[u8]) -> Result<Vec<Self>, StorageError> {
        let mut writes = Vec::new();
        while !record.is_empty() {
            let (write, rest) = postcard::take_from_bytes(record)
                .map_err(|error| StorageError::Corrupt(format!("cannot decode a journal record: {error}")))?;
            writes.push(write);
            record = rest;
        }
        Ok(writes)
    }
}

/// A request for the last `count` keys from `from` (inclusive) to `to` (exclusive).
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Tail {
    pub(super) table: Table,
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    pub(super) count: usize,
}

impl Tail {
    pub(super) fn new(table: Table, from: &[u8], to: &[u8], count: usize) -> Self {
        Self { table, from: Bytes::copy_from_slice(from), to: Bytes::copy_from_slice(to), count }
    }
}
