//! The manifests of a database, which list its table files. fjall does not verify their checksums and deletes any file
//! that they do not list, so they are verified here before fjall opens them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_128;

use super::super::bits::{correct_one, u64_at, u128_at, wide};
use super::super::volume::Volume;

/// The file in a keyspace that holds the number and checksum of its manifest.
const CURRENT: &str = "current";
/// The directory in a keyspace that holds its table files.
pub(super) const TABLES: &str = "tables";
/// The size of a table file's trailer, and the offsets in it of the checksum and position of the table of contents.
const TRAILER_BYTES: usize = 38;
const TOC_CHECKSUM_AT: usize = 6;
const TOC_POSITION_AT: usize = 22;
/// An upper bound for the size of a table of contents.
const TAIL_BYTES: u64 = 4_096;

/// Returns the entries of a directory that have numeric names, in ascending order.
pub(super) fn numbered(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        entries.extend(entry.file_name().to_str().and_then(|name| name.parse().ok()).map(|id| (id, entry.path())));
    }
    entries.sort_unstable();
    Ok(entries)
}

/// Returns the directories of the keyspaces, in order of creation. The first one is internal to fjall.
pub(super) fn keyspaces(store: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(numbered(&store.join("keyspaces"))?.into_iter().map(|(_, path)| path).collect())
}

/// Verifies the data that fjall reads without checking when it opens a database.
pub(super) fn check(store: &Path, volume: &Volume) -> io::Result<()> {
    for keyspace in keyspaces(store)? {
        // Without files nothing can be lost, and the creation of the keyspace may have been interrupted.
        if keyspace.join(CURRENT).exists() || numbered(&keyspace.join(TABLES)).is_ok_and(|files| !files.is_empty()) {
            table_files(&keyspace, volume)?.iter().try_for_each(|file| check_contents(file))?;
        }
    }
    Ok(())
}

/// Verifies a table file's table of contents. A corrupt count would make fjall allocate unbounded memory.
pub(super) fn check_contents(path: &Path) -> io::Result<()> {
    let file =
        File::open(path).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    let length = file.metadata()?.len();
    let first = length.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; usize::try_from(length - first).expect("it is short")];
    file.read_exact_at(&mut tail, first)?;
    let is_intact = tail.split_last_chunk::<TRAILER_BYTES>().and_then(|(before, trailer)| {
        let at = usize::try_from(u64_at(trailer, TOC_POSITION_AT)?.checked_sub(first)?).ok()?;
        Some(xxh3_128(before.get(at..)?) == u128_at(trailer, TOC_CHECKSUM_AT)?)
    });
    if is_intact == Some(true) { Ok(()) } else { Err(corrupt(path)) }
}

/// Returns the table files of a keyspace, newest first: of two rows with the same key, the earlier file has the newer.
pub(super) fn table_files(keyspace: &Path, volume: &Volume) -> io::Result<Vec<PathBuf>> {
    let path = checked_manifest(keyspace, volume)?;
    let archive = sfa::Reader::new(&path).map_err(|_| corrupt(&path))?;
    let mut section = archive.toc().section(b"tables").ok_or_else(|| corrupt(&path))?.buf_reader(&path)?;
    let mut files = Vec::new();
    let [levels] = take(&mut section)?;
    for _ in 0..levels {
        let [runs] = take(&mut section)?;
        for _ in 0..runs {
            for _ in 0..u32::from_le_bytes(take(&mut section)?) {
                files.push(keyspace.join(TABLES).join(u64::from_le_bytes(take(&mut section)?).to_string()));
                // The type of the file's checksum, the checksum, and a sequence number.
                take::<{ 1 + 16 + 8 }>(&mut section)?;
            }
        }
    }
    Ok(files)
}

fn take<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes).map(|()| bytes)
}

/// Returns the path of a keyspace's manifest, after correcting a flipped bit in it or in the file that points to it.
fn checked_manifest(keyspace: &Path, volume: &Volume) -> io::Result<PathBuf> {
    let pointer = keyspace.join(CURRENT);
    let named = |current: &[u8]| Some(keyspace.join(format!("v{}", u64_at(current, 0)?)));
    let matches = |current: &[u8], manifest: &[u8]| u128_at(current, 8) == Some(xxh3_128(manifest));
    let is_intact = |current: &[u8]| {
        named(current).and_then(|path| fs::read(path).ok()).is_some_and(|manifest| matches(current, &manifest))
    };
    let write_back = |path: &Path, content: &[u8], at: usize| {
        OpenOptions::new().write(true).open(path)?.write_all_at(&content[at..=at], wide(at))?;
        volume.corrected(path.display());
        io::Result::Ok(())
    };
    let mut current = fs::read(&pointer)?;
    if !is_intact(&current) {
        if let Some(at) = correct_one(&mut current, is_intact) {
            write_back(&pointer, &current, at)?;
        } else {
            let path = named(&current).ok_or_else(|| corrupt(&pointer))?;
            let mut manifest = fs::read(&path)?;
            let at =
                correct_one(&mut manifest, |manifest| matches(&current, manifest)).ok_or_else(|| corrupt(&path))?;
            write_back(&path, &manifest, at)?;
        }
    }
    named(&current).ok_or_else(|| corrupt(&pointer))
}

fn corrupt(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{} does not match its checksum", path.display()))
}
