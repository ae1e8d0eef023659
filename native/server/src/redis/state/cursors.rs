//! The cursors of `SCAN` on the strong port. A cursor is a number but a position is a key, so each node keeps a bounded
//! table, which all its connections share.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::redis::limits::CURSORS_MAX;

pub(crate) struct Cursors(Mutex<Table>);

struct Table {
    last: u64,
    /// The positions at which iterations will continue.
    open: BTreeMap<u64, Bytes>,
    /// Those that were used, and are kept for retries. They are evicted first, so a fast iteration displaces no slow one.
    used: BTreeMap<u64, Bytes>,
}

impl Cursors {
    /// Creates a table whose numbers start at random, so that those of other processes are unknown here. They stay below
    /// 2^53, because some clients parse them as doubles.
    pub(crate) fn new(random: u64) -> Self {
        let last = random >> (u64::BITS - f64::MANTISSA_DIGITS + 1);
        Self(Mutex::new(Table { last, open: BTreeMap::new(), used: BTreeMap::new() }))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a new cursor for a position.
    pub(crate) fn add(&self, position: &[u8]) -> u64 {
        let table = &mut *self.table();
        if table.open.len() + table.used.len() >= CURSORS_MAX {
            table.used.pop_first().or_else(|| table.open.pop_first());
        }
        table.last += 1;
        table.open.insert(table.last, Bytes::copy_from_slice(position));
        table.last
    }

    /// Returns the position of a cursor, unless it is unknown.
    pub(crate) fn find(&self, cursor: u64) -> Option<Bytes> {
        let table = &mut *self.table();
        table.used.extend(table.open.remove_entry(&cursor));
        table.used.get(&cursor).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_iteration_evicts_only_its_own_cursors() {
        let cursors = Cursors::new(u64::MAX);
        let (slow, first) = (cursors.add(b"slow"), cursors.add(b"fast"));
        let mut fast = first;
        for _ in 0..2 * CURSORS_MAX {
            assert_eq!([cursors.find(fast), cursors.find(fast)], [Some("fast".into()), Some("fast".into())]);
            fast = cursors.add(b"fast");
        }
        assert!(fast < 1 << 53);
        assert_eq!((cursors.find(first), cursors.find(slow)), (None, Some("slow".into())));
    }

    #[test]
    fn abandoned_cursors_are_evicted_oldest_first() {
        let cursors = Cursors::new(0);
        let all: Vec<u64> = (0..=CURSORS_MAX).map(|_| cursors.add(b"k")).collect();
        assert_eq!((cursors.find(all[0]), cursors.find(all[1])), (None, Some("k".into())));
    }
}
