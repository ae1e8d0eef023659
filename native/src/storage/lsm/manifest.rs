//! The manifests of a database, which list its table files. fjall trusts them without comparing their checksums, and
//! deletes the files that they do not list. So they are checked before it opens them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_128;

use super::super::bits::{correct_one, u64_at, u128_at, wide};
use super::super::volume::Volume;

/// The file of a keyspace with the number of its manifest, and the checksum of that.
const CURRENT: &str = "current";
/// The directory of a keyspace with its table files.
pub(super) const TABLES: &str = "tables";
/// The size of the trailer of a table file, and the offsets in it of the checksum and the place of its table of contents.
const TRAILER_BYTES: usize = 38;
const TOC_CHECKSUM_AT: usize = 6;
const TOC_PLACE_AT: usize = 22;
/// More than the table of contents of any table file takes.
const TAIL_BYTES: u64 = 4_096;

/// The entries of a directory whose names are numbers, by rising number.
pub(super) fn numbered(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        entries.extend(entry.file_name().to_str().and_then(|name| name.parse().ok()).map(|id| (id, entry.path())));
    }
    entries.sort_unstable();
    Ok(entries)
}

/// The directories of the keyspaces, in the order of their creation. The first one is fjall's own.
pub(super) fn keyspaces(store: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(numbered(&store.join("keyspaces"))?.into_iter().map(|(_, path)| path).collect())
}

/// Checks what fjall reads unchecked when it opens a database.
pub(super) fn check(store: &Path, volume: &Volume) -> io::Result<()> {
    for keyspace in keyspaces(store)? {
        // Without files nothing can be lost, and the creation of the keyspace may have been interrupted.
        if keyspace.join(CURRENT).exists() || numbered(&keyspace.join(TABLES)).is_ok_and(|files| !files.is_empty()) {
            table_files(&keyspace, volume)?.iter().try_for_each(|file| check_contents(file))?;
        }
    }
    Ok(())
}

/// Checks the table of contents of a table file: a wrong count in it would make fjall allocate any amount of memory.
pub(super) fn check_contents(path: &Path) -> io::Result<()> {
    let file =
        File::open(path).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    let length = file.metadata()?.len();
    let first = length.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; usize::try_from(length - first).expect("it is short")];
    file.read_exact_at(&mut tail, first)?;
    let is_intact = tail.split_last_chunk::<TRAILER_BYTES>().and_then(|(before, trailer)| {
        let at = usize::try_from(u64_at(trailer, TOC_PLACE_AT)?.checked_sub(first)?).ok()?;
        Some(xxh3_128(before.get(at..)?) == u128_at(trailer, TOC_CHECKSUM_AT)?)
    });
    if is_intact == Some(true) { Ok(()) } else { Err(corrupt(path)) }
}

/// The table files of a keyspace. Of two rows with one key, the newer one is in the earlier file.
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

/// Returns the path of a keyspace's manifest, after correcting a flipped bit in it or in the file that names it.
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
