//! What a salvage has lost, in terms of keys: the corrupt rows of the new store, and the ranges of the old one that
//! could not be read.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::hash::Position;
use quorate_core::salvage::LOG_ROWS;
use quorate_core::shard::seal;
use quorate_core::storage::StorageError;

use super::compression::decompress;
use super::table::Table;
use super::target::{Gap, Target};
use super::values::{Directory, Values};

/// The key of a strong row is a generation, one byte for its kind, and a name. These are the kinds of current values,
/// and of the expiry index, whose rows are empty.
const STRONG_VALUE: u8 = 0;
const STRONG_EXPIRY: u8 = 3;

/// The rows of a store that fail when they are read.
#[derive(Debug, Default)]
pub(super) struct CorruptRows {
    eventual: BTreeSet<Vec<u8>>,
    strong: BTreeSet<Vec<u8>>,
    /// Objects whose key is corrupt too.
    unnamed: usize,
    hints: usize,
    /// Rows of the Raft log and of the history of the strong keys.
    history: usize,
    /// Rows in the value log that were not read.
    pub(super) unchecked: usize,
}

impl CorruptRows {
    /// Verifies every row of a new store as a read would; those in the value log only if `reads_values`.
    pub(super) fn find(
        target: &mut Target<'_>,
        values: &Values<Directory>,
        reads_values: bool,
    ) -> Result<Self, StorageError> {
        let mut found = Self::default();
        for table in [Table::Objects, Table::Hints] {
            target.visit(table, &[], |_, key, row| {
                if !reads_values && values.pointer(table, &row).is_some() {
                    found.unchecked += 1;
                } else if !resolve(values, table, row)?.is_some_and(|row| is_sealed(key, &decompress(row))) {
                    found.add(table, key);
                }
                Ok(true)
            })?;
        }
        for (table, prefix) in [(Table::Strong, &[][..]), (Table::Meta, LOG_ROWS)] {
            target.visit(table, prefix, |_, key, row| {
                if key.starts_with(prefix) && decompress(row).is_empty() {
                    found.add(table, key);
                }
                Ok(key.starts_with(prefix))
            })?;
        }
        Ok(found)
    }

    fn add(&mut self, table: Table, key: &[u8]) {
        match (table, split(key)) {
            (Table::Objects, Some((at, name))) if Position::of_bytes(name).0 == at => {
                self.eventual.insert(name.into());
            }
            (Table::Objects, _) => self.unnamed += 1,
            (Table::Hints, _) => self.hints += 1,
            (Table::Strong, Some((_, [STRONG_VALUE, name @ ..]))) => _ = self.strong.insert(name.into()),
            (Table::Strong, Some((_, [STRONG_EXPIRY, ..]))) => {}
            _ => self.history += 1,
        }
    }

    /// Returns the number of rows of each kind, as text. It is empty if there are none.
    pub(super) fn counts(&self) -> String {
        let counts = [
            (self.eventual.len(), "eventual key"),
            (self.unnamed, "unidentifiable eventual key"),
            (self.strong.len(), "strong key"),
            (self.hints, "hint"),
            (self.history, "Raft log or history row"),
        ];
        let text = |(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        counts.into_iter().filter(|(count, _)| *count > 0).map(text).collect::<Vec<_>>().join(", ")
    }

    /// Returns whether any of the rows belong to the strong keys.
    pub(super) fn has_strong(&self) -> bool {
        self.strong.len() + self.history > 0
    }

    /// Names each key.
    pub(super) fn keys(&self) -> impl Iterator<Item = String> {
        let eventual = self.eventual.iter().map(|name| format!("eventual key {}", quoted(name)));
        eventual.chain(self.strong.iter().map(|name| format!("strong key {}", quoted(name))))
    }
}

/// Follows a row into the value log if it is a pointer. Returns `None` if the value is unreadable.
fn resolve(values: &Values<Directory>, table: Table, row: Bytes) -> Result<Option<Bytes>, StorageError> {
    let Some(pointer) = values.pointer(table, &row) else { return Ok(Some(row)) };
    match values.get(pointer) {
        Err(StorageError::Corrupt(_)) => Ok(values.correct(pointer)),
        read => read,
    }
}

fn is_sealed(key: &[u8], row: &[u8]) -> bool {
    row.split_last_chunk::<8>().is_some_and(|(content, _)| seal(key, content.into()) == row)
}

/// Splits the ring position off the key of an object, or the generation off that of a strong row.
fn split(key: &[u8]) -> Option<(u64, &[u8])> {
    key.split_first_chunk().map(|(number, rest)| (u64::from_be_bytes(*number), rest))
}

fn quoted(name: &[u8]) -> String {
    str::from_utf8(name).map_or_else(|_| format!("\"{}\"", name.escape_ascii()), |name| format!("{name:?}"))
}

/// Describes the data that a gap may have held.
pub(super) fn describe(gap: &Gap) -> String {
    let (from, to) = (split(&gap.from), gap.to.as_deref().and_then(split));
    match gap.table {
        Table::Objects => {
            let (from, to) = (from.map_or(0, |(at, _)| at), to.map_or(u64::MAX, |(at, _)| at));
            let share = to.saturating_sub(from).div_ceil(u64::MAX / 10_000 + 1);
            let percent = format!("{}.{:02} %", share / 100, share % 100);
            format!("eventual keys at ring positions {from:016x} to {to:016x} ({percent} of the ring)")
        }
        Table::Strong => match from.zip(to).filter(|(from, to)| from.0 == to.0).map(|(from, to)| (from.1, to.1)) {
            Some(([STRONG_VALUE, from @ ..], [STRONG_VALUE, to @ ..])) => {
                format!("strong keys from {} to {}", quoted(from), quoted(to))
            }
            Some(([STRONG_VALUE, from @ ..], _)) => {
                format!("strong keys from {} on, and the history, expiry and idempotency keys of any", quoted(from))
            }
            Some(([_, ..], _)) => "the history, expiry and idempotency keys of strong keys".into(),
            _ => "any strong key".into(),
        },
        Table::Meta => "the node's metadata and Raft log".into(),
        Table::Hints => "hints for other nodes".into(),
        Table::Tree => "Merkle trees and the key index, which the node rebuilds".into(),
        Table::Operations => "entries of the operation log".into(),
    }
}
