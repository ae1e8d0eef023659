//! Walks the trees of a database file without redb, and compares the checksum of every page.

use std::io;

use redb::StorageBackend;

use super::super::bits::correct_one;
use super::super::engine::is_damage;
use super::page::{self, Page, Pointer, Widths};

/// A step of a walk.
pub(super) enum Found<'a> {
    /// A page that was read, and whether a flipped bit in it was corrected.
    Page { offset: u64, content: &'a [u8], is_corrected: bool },
    /// A key and its value.
    Row(&'a [u8], &'a [u8]),
    /// An unreadable subtree, with the bounds of its keys.
    Gap(&'a [u8], Option<&'a [u8]>),
}

/// Shows `visit` the pages and rows of a tree, in order.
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
        Err(error) if is_damage(&error) || error.kind() == io::ErrorKind::UnexpectedEof => content.fill(0),
        read => read?,
    }
    let is_intact = |content: &[u8]| page::checksum(content, widths) == Some(pointer.checksum);
    let is_usable = is_intact(&content) || page::has_corrupt_objects(&content);
    let is_corrected = !is_usable && correct_one(&mut content, is_intact).is_some();
    let Some(page) = Page::read(&content, widths).filter(|_| is_usable || is_corrected) else {
        return visit(Found::Gap(from, to));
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
