//! The row keys of the strong keys. All rows of one replica are prefixed with its generation, so that a snapshot can be
//! received alongside the rows in use.
//!
//! | table | key | row |
//! | --- | --- | --- |
//! | now | key | [`crate::transaction::Stored`] |
//! | past | key, last revision + 1 | the stored value before that revision |
//! | changes | revision | the keys that it changed |
//! | ends | expiry time, key | nothing |
//! | names | id | the last transaction of that idempotency key |
//! | state | nothing | [`super::state::State`] |
//! | results | id | the results of that transaction, if they are large |
//! | catalog | Redis key | [`crate::transaction::KeySummary`] |
//! | samples | database, hash, Redis key | the database |
//!
//! Under the bounded rules (`migrate::is_bounded`), rows of `changes`, `names` and `state` have a suffix with further fields.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::rng::Rng;
use crate::storage::PageLimit;
use crate::transaction::{Revision, StrongKey};

/// The id of one set of replica rows. It is random, so that rows of an earlier replica are never mistaken for current
/// ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(in crate::strong) struct Generation(u64);

/// A table of the strong keys. Its number is stored in each row key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::strong) enum Table {
    Now = 0,
    Past = 1,
    Changes = 2,
    Ends = 3,
    Names = 4,
    State = 5,
    Results = 6,
    Catalog = 7,
    Samples = 8,
}

/// The length of the prefix of each row key: generation and table.
const PREFIX_BYTES: usize = size_of::<Generation>() + 1;

impl Generation {
    pub(in crate::strong) fn random(rng: &mut Rng) -> Self {
        // Keep the top bit clear: the end of the range is the generation plus one, which must not overflow.
        Self(rng.u64() >> 1)
    }

    /// Returns the exclusive end of this generation's rows.
    pub(in crate::strong) fn after(self) -> Vec<u8> {
        (self.0 + 1).to_be_bytes().into()
    }

    /// Returns the key of a row, concatenating `parts`.
    pub(in crate::strong) fn row(self, table: Table, parts: &[&[u8]]) -> Vec<u8> {
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        let mut key = Vec::with_capacity(PREFIX_BYTES + length);
        key.extend_from_slice(&self.0.to_be_bytes());
        key.push(table as u8);
        parts.iter().for_each(|part| key.extend_from_slice(part));
        key
    }

    /// Returns the exclusive end of a table.
    pub(in crate::strong) fn end(self, table: Table) -> Vec<u8> {
        let mut key = self.row(table, &[]);
        key[PREFIX_BYTES - 1] += 1;
        key
    }

    /// Returns the start of this generation's rows.
    pub(in crate::strong) fn first(self) -> Vec<u8> {
        self.0.to_be_bytes().into()
    }

    pub(in crate::strong) fn now(self, key: &StrongKey) -> Vec<u8> {
        self.row(Table::Now, &[key.as_bytes()])
    }

    /// Returns the key of the history row that holds a key's value before the revision `until`.
    pub(super) fn past(self, key: &StrongKey, until: Revision) -> Vec<u8> {
        self.row(Table::Past, &[&escaped(key.as_bytes()), &until.0.to_be_bytes()])
    }

    /// Returns the start of the history rows of `key` and all later keys.
    pub(super) fn first_past(self, key: &[u8]) -> Vec<u8> {
        self.row(Table::Past, &[&escaped(key)])
    }

    pub(super) fn changes(self, revision: Revision) -> Vec<u8> {
        self.row(Table::Changes, &[&revision.0.to_be_bytes()])
    }

    pub(super) fn ends(self, deadline_ms: u64, key: &StrongKey) -> Vec<u8> {
        self.row(Table::Ends, &[&deadline_ms.to_be_bytes(), key.as_bytes()])
    }

    pub(super) fn name(self, id: u128) -> Vec<u8> {
        self.row(Table::Names, &[&id.to_be_bytes()])
    }

    pub(super) fn results(self, id: u128) -> Vec<u8> {
        self.row(Table::Results, &[&id.to_be_bytes()])
    }

    pub(in crate::strong) fn state(self) -> Vec<u8> {
        self.row(Table::State, &[])
    }
}

/// Returns a row key without its generation and table.
pub(super) fn within_table(row: &Bytes) -> Bytes {
    row.slice(PREFIX_BYTES..)
}

/// Returns the smallest key that sorts after this one.
pub(in crate::strong) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns whether a row belongs to a table.
pub(super) fn is_in(table: Table, row: &[u8]) -> bool {
    row.get(PREFIX_BYTES - 1) == Some(&(table as u8))
}

/// Returns the strong key of a row of the table `now`.
pub(in crate::strong) fn key_of_now(row: &Bytes) -> Option<StrongKey> {
    is_in(Table::Now, row).then(|| StrongKey::new(within_table(row)).ok()).flatten()
}

/// Escapes and terminates a key, preserving order. Without the terminator, the rows of `a` and `ab` would interleave.
fn escaped(key: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(key.len() + 2);
    for byte in key {
        escaped.push(*byte);
        if *byte == 0 {
            escaped.push(0xff);
        }
    }
    escaped.extend([0, 0]);
    escaped
}

/// Returns the key and the revision of a row of the table `past`.
pub(super) fn read_past(row: &Bytes) -> Option<(StrongKey, Revision)> {
    let row = row.get(PREFIX_BYTES..)?;
    let (mut key, mut at) = (Vec::new(), 0);
    while let (byte, next) = (*row.get(at)?, *row.get(at + 1)?)
        && (byte, next) != (0, 0)
    {
        key.push(byte);
        at += if byte == 0 { 2 } else { 1 };
    }
    let until = row.get(at + 2..)?.try_into().ok()?;
    Some((StrongKey::new(key).ok()?, Revision(u64::from_be_bytes(until))))
}

/// Returns the big-endian number at the start of a key.
pub(super) fn number(key: &Bytes) -> u64 {
    key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Returns a page limit of `rows` rows of any size.
pub(super) const fn rows(rows: u32) -> PageLimit {
    PageLimit { rows, bytes: u32::MAX }
}
