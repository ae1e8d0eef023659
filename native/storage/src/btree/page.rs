//! The on-disk format of redb's header and pages (file format 3). Each page pointer includes that page's checksum.

use std::ops::Range;

use quorate_core::hash::Position;
use quorate_core::shard::seal;
use xxhash_rust::xxh3::xxh3_128;

use super::super::bits::{correct_one, u64_at, u128_at, usize_at, wide};

/// The size of the smallest page. The header occupies the first page.
pub(super) const PAGE_BYTES: usize = 4_096;
/// The size of the header.
pub(super) const HEADER_BYTES: usize = 320;
/// The byte of the header whose lowest bit is the index of the current commit slot.
const FLAGS_AT: usize = 9;
/// The offsets and expected values of three header fields: page size, header pages per region, data pages per region.
const GEOMETRY: [(usize, usize); 3] = [(12, PAGE_BYTES), (16, 0), (20, 1 << REGION_BITS)];
const REGION_BITS: u32 = 20;
const SLOTS: [Range<usize>; 2] = [64..192, 192..320];
const CHECKSUM_BYTES: usize = 16;
const NUMBER_BYTES: usize = 8;
const OFFSET_BYTES: usize = 4;
/// The first byte of a leaf, and of a branch.
const LEAF: u8 = 1;
const BRANCH: u8 = 2;

/// A pointer to a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pointer {
    pub(super) offset: u64,
    pub(super) bytes: usize,
    pub(super) checksum: u128,
}

impl Pointer {
    fn read(bytes: &[u8], number_at: usize, checksum_at: usize) -> Option<Self> {
        let (number, mask) = (u64_at(bytes, number_at)?, (1 << REGION_BITS) - 1);
        let order = number >> 59;
        let page = 1 + (((number >> REGION_BITS) & mask) << REGION_BITS) + ((number & (mask >> order)) << order);
        Some(Self {
            offset: page * wide(PAGE_BYTES),
            bytes: PAGE_BYTES << order,
            checksum: u128_at(bytes, checksum_at)?,
        })
    }

    /// Reads the root of a tree, if the preceding flag marks it as present.
    fn root(bytes: &[u8], flag_at: usize, at: usize) -> Option<Self> {
        Self::read(bytes, at, at + NUMBER_BYTES).filter(|_| bytes[flag_at] != 0)
    }
}

/// A commit slot: the roots of the two trees that list the tables.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) tables: Option<Pointer>,
    pub(super) system_tables: Option<Pointer>,
}

/// Reads the current and the previous commit slot, correcting flipped bits. A corrupt slot is `None`.
pub(super) fn slots(header: &mut [u8; HEADER_BYTES]) -> [Option<Slot>; 2] {
    let current = usize::from(header[FLAGS_AT] & 1);
    [current, 1 - current].map(|index| {
        let slot = &mut header[SLOTS[index].clone()];
        let end = slot.len() - CHECKSUM_BYTES;
        let is_intact = |slot: &[u8]| u128_at(slot, end) == Some(xxh3_128(&slot[..end]));
        (is_intact(slot) || correct_one(slot, is_intact).is_some())
            .then(|| Slot { tables: Pointer::root(slot, 1, 8), system_tables: Pointer::root(slot, 2, 40) })
    })
}

/// Returns whether the header has the geometry that every database is created with. These fields have no checksum.
pub(super) fn has_usual_geometry(header: &[u8]) -> bool {
    GEOMETRY.iter().all(|(at, value)| usize_at(header, *at) == Some(*value))
}

/// The fixed widths of a tree's keys and values; `None` where they vary.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Widths([Option<usize>; 2]);

/// Reads a table definition: its root and its widths.
pub(super) fn table(definition: &[u8]) -> (Option<Pointer>, Widths) {
    let width = |flag_at: usize| usize_at(definition, flag_at + 1).filter(|_| definition[flag_at] != 0);
    (Pointer::root(definition, 9, 10), Widths([width(42), width(47)]))
}

/// The content of a page.
#[derive(Debug)]
pub(super) enum Page<'a> {
    /// Keys and values.
    Leaf(Vec<(&'a [u8], &'a [u8])>),
    /// Children, each with the upper bound of its keys; the last one has none.
    Branch(Vec<(Pointer, Option<&'a [u8]>)>),
}

impl<'a> Page<'a> {
    /// Decodes a page without verifying its checksum. Returns `None` if its offsets are invalid.
    pub(super) fn read(page: &'a [u8], widths: Widths) -> Option<Self> {
        let shape = Shape::of(page, widths)?;
        let key = |index: usize| page.get(shape.key_end(index)?..shape.key_end(index + 1)?);
        if page[0] == LEAF {
            let value = |index: usize| page.get(shape.value_end(index)?..shape.value_end(index + 1)?);
            return (0..shape.keys).map(|index| key(index).zip(value(index))).collect::<Option<_>>().map(Self::Leaf);
        }
        let child = |index: usize| {
            let number_at = 8 + CHECKSUM_BYTES * (shape.keys + 1) + NUMBER_BYTES * index;
            let bound = if index < shape.keys { Some(key(index)?) } else { None };
            Some((Pointer::read(page, number_at, 8 + CHECKSUM_BYTES * index)?, bound))
        };
        (0..=shape.keys).map(child).collect::<Option<_>>().map(Self::Branch)
    }
}

/// Returns the checksum of the used part of a page.
pub(super) fn checksum(page: &[u8], widths: Widths) -> Option<u128> {
    let shape = Shape::of(page, widths)?;
    let end = if page[0] == LEAF { shape.value_end(shape.keys) } else { shape.key_end(shape.keys) };
    page.get(..end?).map(xxh3_128)
}

/// Returns whether this is a corrupt leaf of objects in which the core can detect the corruption itself and repair only
/// the affected objects. Every key must begin with its own hash, which proves it intact, and at least one value must
/// fail the core's checksum.
pub(super) fn has_corrupt_objects(page: &[u8]) -> bool {
    let Some(Page::Leaf(rows)) = Page::read(page, Widths::default()) else { return false };
    let is_object =
        |key: &[u8]| key.split_first_chunk().is_some_and(|(at, name)| Position::of_bytes(name).0.to_be_bytes() == *at);
    let is_corrupt = |(key, row): &(&[u8], &[u8])| {
        row.split_last_chunk::<8>().is_some_and(|(content, _)| seal(key, content.into()) != row)
    };
    rows.iter().all(|(key, _)| is_object(key)) && rows.iter().any(is_corrupt)
}

/// The positions of the keys and values in a page.
struct Shape<'a> {
    page: &'a [u8],
    widths: Widths,
    keys: usize,
    /// The offsets of the table of key ends, the table of value ends, and the first key.
    key_ends: usize,
    value_ends: usize,
    first_key: usize,
}

impl<'a> Shape<'a> {
    fn of(page: &'a [u8], widths: Widths) -> Option<Self> {
        let [kind, _, low, high] = *page.first_chunk()?;
        let keys = usize::from(u16::from_le_bytes([low, high]));
        let [key_table, value_table] = widths.0.map(|width| if width.is_none() { OFFSET_BYTES * keys } else { 0 });
        let (key_ends, value_table) = match kind {
            LEAF => (4, value_table),
            BRANCH => (8 + (CHECKSUM_BYTES + NUMBER_BYTES) * (keys + 1), 0),
            _ => return None,
        };
        let value_ends = key_ends + key_table;
        Some(Self { page, widths, keys, key_ends, value_ends, first_key: value_ends + value_table })
    }

    /// Returns the end offset of the first `count` keys.
    fn key_end(&self, count: usize) -> Option<usize> {
        self.end(count, self.first_key, self.widths.0[0], self.key_ends)
    }

    /// Returns the end offset of the first `count` values.
    fn value_end(&self, count: usize) -> Option<usize> {
        self.end(count, self.key_end(self.keys)?, self.widths.0[1], self.value_ends)
    }

    fn end(&self, count: usize, first: usize, width: Option<usize>, ends: usize) -> Option<usize> {
        match (width, count.checked_sub(1)) {
            (None, Some(last)) => usize_at(self.page, ends + OFFSET_BYTES * last),
            (width, _) => Some(first + width.unwrap_or(0) * count),
        }
    }
}
