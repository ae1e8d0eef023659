//! Traverses the trees of a database file without redb, verifying the checksum of every page.

use std::io;
use std::ops::Range;

use redb::StorageBackend;

use super::super::bits::{correct_one, correct_one_around, is_large};
use super::super::engine::is_media_error;
use super::page::{self, Page, Pointer, Widths};

/// An item visited by the traversal.
pub(super) enum Found<'a> {
    /// A page that was read, and whether a flipped bit in it was corrected.
    Page { offset: u64, content: &'a [u8], is_corrected: bool },
    /// A key and its value.
    Row(&'a [u8], &'a [u8]),
    /// A key whose large value is corrupt.
    CorruptRow(&'a [u8]),
    /// An unreadable subtree, with the bounds of its keys.
    Gap(&'a [u8], Option<&'a [u8]>),
}

/// Calls `visit` for the pages and rows of a tree, in order.
pub(super) fn walk<E: From<io::Error>>(
    file: &impl StorageBackend,
    (root, widths): (Option<Pointer>, Widths),
    visit: &mut impl FnMut(Found<'_>) -> Result<(), E>,
) -> Result<(), E> {
    root.map_or(Ok(()), |root| walk_below(file, (root, widths), (&[], None), visit))
}

fn walk_below<E: From<io::Error>>(
    file: &impl StorageBackend,
    (pointer, widths): (Pointer, Widths),
    (mut from, to): (&[u8], Option<&[u8]>),
    visit: &mut impl FnMut(Found<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut content = vec![0; pointer.bytes];
    match file.read(pointer.offset, &mut content) {
        Err(error) if is_media_error(&error) || error.kind() == io::ErrorKind::UnexpectedEof => content.fill(0),
        read => read?,
    }
    let is_intact = |content: &[u8]| page::checksum(content, widths) == Some(pointer.checksum);
    let is_usable = is_intact(&content) || page::has_corrupt_objects(&content);
    let is_corrected = !is_usable && correct(&mut content, widths, is_intact);
    let page = match Page::read(&content, widths) {
        Some(page) if is_usable || is_corrected => page,
        // If no flipped bit around the large value explains the checksum, the value is corrupt.
        Some(Page::Leaf(rows)) if large_value(&content, widths).is_some() => {
            let found = |(key, value)| {
                if is_most_of(&content, value) { Found::CorruptRow(key) } else { Found::Row(key, value) }
            };
            return rows.into_iter().map(found).try_for_each(visit);
        }
        _ => return visit(Found::Gap(from, to)),
    };
    visit(Found::Page { offset: pointer.offset, content: &content, is_corrected })?;
    match page {
        Page::Leaf(rows) => rows.into_iter().try_for_each(|(key, value)| visit(Found::Row(key, value))),
        Page::Branch(children) => {
            for (child, bound) in children {
                walk_below(file, (child, widths), (from, bound.or(to)), visit)?;
                from = bound.unwrap_or(from);
            }
            Ok(())
        }
    }
}

/// Corrects a flipped bit in a page; in a large one, only outside its large value.
fn correct(content: &mut [u8], widths: Widths, is_intact: impl Fn(&[u8]) -> bool) -> bool {
    if !is_large(content) {
        return correct_one(content, is_intact).is_some();
    }
    // The checksum does not cover the bytes after the last value.
    let value = large_value(content, widths).map(|value| value.start..content.len());
    correct_one_around(content, value, is_intact).is_some()
}

/// Returns the range of the large value in a large leaf.
fn large_value(content: &[u8], widths: Widths) -> Option<Range<usize>> {
    let Page::Leaf(rows) = Page::read(content, widths).filter(|_| is_large(content))? else { return None };
    let (_, value) = rows.into_iter().find(|(_, value)| is_most_of(content, value))?;
    let start = value.as_ptr().addr() - content.as_ptr().addr();
    Some(start..start + value.len())
}

/// Returns whether `value` is the one that makes the page large. Page sizes are rounded up to a power of two.
const fn is_most_of(content: &[u8], value: &[u8]) -> bool {
    value.len() > content.len() / 4
}
