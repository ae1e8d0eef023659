//! Which stripe of the unflushed rows a key belongs to. Each slice of the ring has its own, so shards never wait for
//! each other's rows. Only speed depends on this choice: any key is correct in any stripe, as long as it has only one.

use bytes::Bytes;
use quorate_core::hash::SLICES;
use quorate_core::salvage::{DELETED_ROWS, EXPIRY_ROWS, FEED_ROWS, KEY_INDEX_ROWS};

use super::table::Table;

/// The number of stripes: one for each slice, and one for all other rows.
pub(super) const STRIPES: usize = SLICES as usize + 1;
pub(super) const OTHER_ROWS: usize = SLICES as usize;

/// Rows whose slice follows from the byte after a prefix.
struct Sliced {
    prefix: &'static [u8],
    /// The number of that byte's values that belong to each slice.
    width: u8,
}

/// The byte is the number of the slice.
const fn by_number(prefix: &'static [u8]) -> Sliced {
    Sliced { prefix, width: 1 }
}

/// The byte is the first of a position on the ring.
const fn by_position(prefix: &'static [u8]) -> Sliced {
    Sliced { prefix, width: u8::MAX / SLICES + 1 }
}

/// Returns the sliced rows of a table, in key order.
const fn sliced_rows(table: Table) -> &'static [Sliced] {
    match table {
        Table::Objects => const { &[by_position(b"")] },
        Table::Hints => const { &[by_number(b"")] },
        Table::Tree => const { &[by_number(b""), by_number(KEY_INDEX_ROWS)] },
        Table::Meta => const { &[by_position(DELETED_ROWS), by_number(EXPIRY_ROWS), by_number(FEED_ROWS)] },
        Table::Operations | Table::Strong => &[],
    }
}

impl Sliced {
    fn slice_of(&self, key: &[u8]) -> Option<u8> {
        let slice = key.strip_prefix(self.prefix)?.first()? / self.width;
        (slice < SLICES).then_some(slice)
    }

    /// Returns the first key of a slice. For the number after the last slice, that is the end of these rows.
    fn start_of(&self, slice: u8) -> Option<Bytes> {
        if let Some(byte) = slice.checked_mul(self.width) {
            return Some([self.prefix, &[byte]].concat().into());
        }
        let (last, before) = self.prefix.split_last()?;
        Some([before, &[last + 1]].concat().into())
    }
}

/// Returns the stripe of a key.
pub(super) fn stripe_of(table: Table, key: &[u8]) -> usize {
    sliced_rows(table).iter().find_map(|rows| rows.slice_of(key)).map_or(OTHER_ROWS, usize::from)
}

/// Returns the first key after `from` that is in another stripe, if there is one before `to` (`None` is unbounded).
pub(super) fn next_stripe(table: Table, from: &[u8], to: Option<&[u8]>) -> Option<Bytes> {
    let all = sliced_rows(table);
    let next = match all.iter().find_map(|rows| Some((rows, rows.slice_of(from)?))) {
        Some((rows, slice)) => rows.start_of(slice + 1),
        None => all.iter().filter_map(|rows| rows.start_of(0)).find(|start| from < start),
    };
    next.filter(|next| to.is_none_or(|to| &next[..] < to))
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::Position;
    use quorate_core::id::Key;

    use super::*;

    /// Returns keys on both sides of every boundary, in order.
    fn keys() -> Vec<Vec<u8>> {
        let prefixes = [&b""[..], KEY_INDEX_ROWS, DELETED_ROWS, EXPIRY_ROWS, FEED_ROWS, b"shard/deleted"];
        let mut keys = Vec::new();
        for prefix in prefixes {
            keys.push(prefix.to_vec());
            for byte in 0..=u8::MAX {
                keys.extend([[prefix, &[byte]].concat(), [prefix, &[byte, u8::MAX]].concat()]);
            }
        }
        keys.sort();
        keys.dedup();
        keys
    }

    #[test]
    fn the_next_stripe_starts_at_the_first_key_that_belongs_to_another() {
        let keys = keys();
        for table in Table::ALL {
            let mut expected: Option<&[u8]> = None;
            for pair in keys.windows(2).rev() {
                if stripe_of(table, &pair[0]) != stripe_of(table, &pair[1]) {
                    expected = Some(&pair[1]);
                }
                assert_eq!(next_stripe(table, &pair[0], None).as_deref(), expected, "{table:?} {:?}", pair[0]);
                assert_eq!(next_stripe(table, &pair[0], Some(&pair[1])), None);
            }
        }
    }

    #[test]
    fn an_object_is_in_the_stripe_of_its_slice() {
        for number in 0..500 {
            let key = Key::new(&format!("key-{number}")).expect("a key");
            let stripe = stripe_of(Table::Objects, &quorate_core::shard::object_key(&key));
            assert_eq!(stripe, usize::from(Position::of(&key).slice().number()));
        }
    }
}
