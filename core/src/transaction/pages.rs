//! Values that are too large for one key. Such a value is a root under its own key, and pages under reserved keys.
//!
//! Every change of a page rewrites the root, so the root's lock and revision cover the pages. The core does not interpret
//! them. It only marks the pages of a root that is gone as garbage, which the server deletes.

use bytes::Bytes;

use super::range::RESERVED;
use super::{KeyRange, StrongKey};
use crate::value::Value;

/// The start of the content type of every root. Its value starts with its [`PagesId`].
pub const ROOT_TYPE_PREFIX: &str = "application/x-quorate-paged-";

/// The byte that follows [`RESERVED`] in a key.
const GARBAGE: u8 = b'g';
const PAGE: u8 = b'p';
const UPLOAD: u8 = b'u';

/// Identifies the pages of one root. It is never used again, so garbage stays garbage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PagesId(pub u128);

impl PagesId {
    /// Returns the id of a value that is a root.
    #[must_use]
    pub fn of_root(value: &Value) -> Option<Self> {
        if !value.content_type.as_str().starts_with(ROOT_TYPE_PREFIX) {
            return None;
        }
        Self::at_start_of(&value.bytes)
    }

    /// Returns the id in the key of a page.
    #[must_use]
    pub fn of_page(key: &StrongKey) -> Option<Self> {
        Self::at_start_of(key.as_bytes().strip_prefix(RESERVED)?.strip_prefix(&[PAGE])?)
    }

    /// Returns the id in the key of a garbage record.
    #[must_use]
    pub fn of_garbage(key: &StrongKey) -> Option<Self> {
        Self::at_start_of(key.as_bytes().strip_prefix(RESERVED)?.strip_prefix(&[GARBAGE])?)
    }

    fn at_start_of(bytes: &[u8]) -> Option<Self> {
        bytes.first_chunk().map(|id| Self(u128::from_be_bytes(*id)))
    }

    /// Returns the key of a page. Their numbers start at 1.
    #[must_use]
    pub fn page(self, number: u64) -> StrongKey {
        self.key(PAGE, number)
    }

    /// Returns the range of all its pages.
    #[must_use]
    pub fn pages(self) -> KeyRange {
        KeyRange { from: self.page(0).0, to: Some(self.page(u64::MAX).0) }
    }

    /// Returns the key of a garbage record. Its value lists page numbers, each in eight bytes, big-endian. The record
    /// with the number 0 is empty, and stands for all pages.
    #[must_use]
    pub fn garbage(self, number: u64) -> StrongKey {
        self.key(GARBAGE, number)
    }

    /// Returns the range of the garbage records of all ids.
    #[must_use]
    pub fn all_garbage() -> KeyRange {
        KeyRange::with_prefix([RESERVED, &[GARBAGE]].concat().into())
    }

    /// Returns the key that holds a root while a client uploads its pages.
    #[must_use]
    pub fn upload(self) -> StrongKey {
        self.key(UPLOAD, 0)
    }

    fn key(self, kind: u8, number: u64) -> StrongKey {
        StrongKey(Bytes::from([RESERVED, &[kind], &self.0.to_be_bytes(), &number.to_be_bytes()].concat()))
    }
}

impl StrongKey {
    /// Returns true for a key that belongs to a root. No listing or watch of a client includes it.
    #[must_use]
    pub fn is_reserved(&self) -> bool {
        self.0.starts_with(RESERVED)
    }
}
