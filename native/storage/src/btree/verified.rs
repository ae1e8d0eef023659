//! A database file that verifies checksums on reads. redb stores checksums but does not verify them, so a flipped bit
//! in a key would silently hide a row, and one in an offset would cause a panic.
//!
//! A page is reachable only through its parent, which holds its checksum. So checksums are collected as pages are read
//! and written, and startup need not read the whole file. They take 8 bytes of memory per 4 KiB of the file.

use std::io;
use std::sync::{Arc, Mutex};

use redb::StorageBackend;
use xxhash_rust::xxh3::xxh3_64;

use super::super::bits::{correct_one, wide};
use super::super::engine::is_media_error;
use super::super::locked;
use super::super::volume::Volume;
use super::page::{self, HEADER_BYTES, PAGE_BYTES, Page, Pointer, Widths};
use super::salvage::FILE;
use super::walk::{Found, walk};

/// The checksum expected at a multiple of [`PAGE_BYTES`]. The two lowest bits encode its kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Expected(u64);

impl Expected {
    const KIND: u64 = 0b11;
    const UNKNOWN: Self = Self(0);
    const OF_PARENT: u64 = 1;
    const OF_PART: u64 = 2;

    /// Wraps redb's checksum of the whole page that begins here, taken from its parent.
    fn of_parent(checksum: u128) -> Self {
        Self(u64::try_from(checksum >> u64::BITS).expect("64 bits are left") & !Self::KIND | Self::OF_PARENT)
    }

    /// Computes the checksum of [`PAGE_BYTES`] that this process has written or verified.
    fn of_part(part: &[u8]) -> Self {
        Self(xxh3_64(part) & !Self::KIND | Self::OF_PART)
    }

    fn matches(self, bytes: &[u8]) -> bool {
        match self.0 & Self::KIND {
            Self::OF_PARENT => page::checksum(bytes, Widths::default()).map(Self::of_parent) == Some(self),
            Self::OF_PART => Self::of_part(bytes) == self,
            _ => true,
        }
    }
}

/// A file and the known checksums of its pages.
#[derive(Debug)]
pub(super) struct Verified<B> {
    file: B,
    expected: Mutex<Vec<Expected>>,
    volume: Arc<Volume>,
}

impl<B: StorageBackend> Verified<B> {
    /// Verifies the header and redb's system tables, and records the roots of the other tables. The file may be empty.
    pub(super) fn open(file: B, volume: Arc<Volume>) -> io::Result<Self> {
        let verified = Self { file, expected: Mutex::default(), volume };
        if verified.file.len()? == 0 {
            return Ok(verified);
        }
        let mut header = [0; HEADER_BYTES];
        verified.file.read(0, &mut header)?;
        let stored = header;
        let ([Some(slot), _], true) = (page::slots(&mut header), page::has_usual_geometry(&stored)) else {
            return Err(verified.corrupt(0));
        };
        if header != stored {
            verified.write_back(0, &header)?;
        }
        for table in verified.check_tree((slot.system_tables, Widths::default()))? {
            verified.check_tree(page::table(&table))?;
        }
        let tables = verified.check_tree((slot.tables, Widths::default()))?;
        verified.expect(tables.iter().filter_map(|table| page::table(table).0));
        Ok(verified)
    }

    /// Verifies all pages of a small tree and returns its values.
    fn check_tree(&self, tree: (Option<Pointer>, Widths)) -> io::Result<Vec<Vec<u8>>> {
        let mut values = Vec::new();
        walk(&self.file, tree, &mut |found| {
            match found {
                Found::Page { offset, content, is_corrected } => {
                    if is_corrected {
                        self.write_back(offset, content)?;
                    }
                    self.remember(offset, content);
                }
                Found::Row(_, value) => values.push(value.into()),
                Found::CorruptRow(_) | Found::Gap(..) => return Err(self.corrupt(tree.0.map_or(0, |root| root.offset))),
            }
            Ok(())
        })?;
        Ok(values)
    }

    /// Records the checksums of pages, except those that this process has written.
    fn expect(&self, pages: impl Iterator<Item = Pointer>) {
        let expected = &mut locked(&self.expected);
        for page in pages {
            let entry = entry(expected, index(page.offset));
            if *entry == Expected::UNKNOWN {
                *entry = Expected::of_parent(page.checksum);
            }
        }
    }

    fn remember(&self, offset: u64, content: &[u8]) {
        for (index, part) in (index(offset)..).zip(content.chunks(PAGE_BYTES)) {
            let checksum = Expected::of_part(part);
            *entry(&mut locked(&self.expected), index) = checksum;
        }
    }

    fn expected(&self, index: usize) -> Expected {
        locked(&self.expected).get(index).copied().unwrap_or_default()
    }

    /// Verifies a page against its checksum, and corrects a flipped bit.
    fn verify(&self, offset: u64, page: &mut [u8]) -> io::Result<()> {
        let is_of_parent = self.expected(index(offset)).0 & Expected::KIND == Expected::OF_PARENT;
        let part_bytes = if is_of_parent { page.len() } else { PAGE_BYTES };
        for first in (0..page.len()).step_by(part_bytes) {
            let at = offset + wide(first);
            let expected = self.expected(index(at));
            if expected.matches(&page[first..first + part_bytes]) {
                continue;
            }
            if page::has_corrupt_objects(page) {
                return Ok(());
            }
            let part = &mut page[first..first + part_bytes];
            correct_one(part, |part| expected.matches(part)).ok_or_else(|| self.corrupt(at))?;
            self.write_back(at, part)?;
        }
        if is_of_parent && let Some(Page::Branch(children)) = Page::read(page, Widths::default()) {
            self.expect(children.into_iter().map(|(child, _)| child));
        }
        Ok(())
    }

    fn write_back(&self, offset: u64, corrected: &[u8]) -> io::Result<()> {
        self.volume.corrected(format_args!("the page at offset {offset} of {FILE}"));
        self.file.write(offset, corrected)
    }

    fn corrupt(&self, offset: u64) -> io::Error {
        let reason = format!("the page at offset {offset} of {FILE} is unreadable");
        self.volume.corrupt(&reason);
        io::Error::new(io::ErrorKind::InvalidData, reason)
    }
}

fn index(offset: u64) -> usize {
    usize::try_from(offset / wide(PAGE_BYTES)).expect("the number of a page fits memory")
}

fn entry(expected: &mut Vec<Expected>, index: usize) -> &mut Expected {
    if expected.len() <= index {
        expected.resize(index + 1, Expected::UNKNOWN);
    }
    &mut expected[index]
}

/// Returns true for whole pages and false for the header.
fn is_page(offset: u64, bytes: &[u8]) -> bool {
    offset > 0 && offset.is_multiple_of(wide(PAGE_BYTES)) && !bytes.is_empty() && bytes.len().is_multiple_of(PAGE_BYTES)
}

impl<B: StorageBackend> StorageBackend for Verified<B> {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        match self.file.read(offset, out) {
            Err(error) if is_media_error(&error) || error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(self.corrupt(offset))
            }
            Ok(()) if is_page(offset, out) => self.verify(offset, out),
            read => read,
        }
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        locked(&self.expected).truncate(index(length));
        self.file.set_len(length)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if is_page(offset, data) {
            self.remember(offset, data);
        }
        self.file.write(offset, data)
    }

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }
}
