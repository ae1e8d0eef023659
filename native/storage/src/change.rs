//! An in-memory row and its key, in one allocation of their exact size. A row from the core is often a slice of a
//! larger buffer, which it would otherwise keep alive.

use std::iter;
use std::sync::Arc;

use bytes::Bytes;

/// The bytes before the key: its length, and a byte that is 1 if a row follows the key.
const PREFIX_BYTES: usize = 5;
/// The minimum size at which a row is shared with its reader. Copying a smaller one is faster.
const SHARED_BYTES: usize = 1_024;

/// A key with its new row, or without a row if it was removed. Clones share the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change(Arc<[u8]>);

impl Change {
    pub(super) fn new(key: &[u8], row: Option<&[u8]>) -> Self {
        let key_bytes = u32::try_from(key.len()).expect("a key is short").to_le_bytes();
        let parts = [&key_bytes[..], &[row.is_some().into()], key, row.unwrap_or_default()];
        let mut bytes: Arc<[u8]> = iter::repeat_n(0, parts.iter().map(|part| part.len()).sum()).collect();
        let mut rest = Arc::get_mut(&mut bytes).expect("not shared yet");
        for part in parts {
            rest.split_off_mut(..part.len()).expect("the buffer fits all parts").copy_from_slice(part);
        }
        Self(bytes)
    }

    fn key_end(&self) -> usize {
        let key_bytes = u32::from_le_bytes(*self.0.first_chunk().expect("the prefix"));
        PREFIX_BYTES + usize::try_from(key_bytes).expect("32 bits fit")
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.0[PREFIX_BYTES..self.key_end()]
    }

    pub(super) fn row(&self) -> Option<&[u8]> {
        (self.0[PREFIX_BYTES - 1] == 1).then(|| &self.0[self.key_end()..])
    }

    /// Returns the row as owned bytes.
    pub(super) fn to_row(&self) -> Option<Bytes> {
        self.row().map(|row| match row.len() {
            ..SHARED_BYTES => Bytes::copy_from_slice(row),
            _ => Bytes::from_owner(Arc::clone(&self.0)).slice(self.key_end()..),
        })
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_and_row_round_trip_and_an_empty_row_is_not_a_removal() {
        for key in [&b""[..], b"\x01", &[7; 70_000][..]] {
            for row in [None, Some(&b""[..]), Some(b"row"), Some(&[9; SHARED_BYTES])] {
                let change = Change::new(key, row);
                assert_eq!((change.key(), change.row(), change.to_row().as_deref()), (key, row, row));
            }
        }
    }
}
