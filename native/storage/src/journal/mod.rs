//! The journal, a write-ahead log (WAL): an ordered sequence of records that survive a crash. It alternates between two
//! files, and each rotation starts a new generation. A file is overwritten in place, because an fsync of existing
//! blocks costs half as much as one of new blocks. The journal does not interpret records or decide when they can be
//! dropped.
//!
//! A file begins with a header: its generation, the salt of its checksums, the end of the previous file, and its own
//! length. Records follow contiguously. Checksums depend on the salt and the offset, so neither the remains of an
//! earlier generation nor client-chosen data can pass for a record.

mod header;
mod record;
mod replay;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use quorate_core::storage::StorageError;

use super::locked;
use super::volume::{Volume, readable_content};
use header::{HEADER_BYTES, Header, LENGTH_AT, USED_BYTES, length_to_bytes};
pub(super) use record::Record;
pub(super) use replay::Replay;

/// A file grows in zero-filled steps of this size, because an fsync of new blocks costs more than one of existing
/// blocks.
const STEP_BYTES: usize = 256 * 1_024;
/// A file is preallocated beyond its records by its size limit divided by this. If another process fills the disk, that
/// is enough for a node to save its own state for hours.
const AHEAD_DIVISOR: usize = 32;

/// The file operations that the journal needs.
pub(super) trait Medium {
    /// Reads the whole file.
    fn content(&self) -> io::Result<Vec<u8>>;

    /// Fills `into` with the bytes at an offset.
    fn read(&self, at: usize, into: &mut [u8]) -> io::Result<()>;

    /// Writes at an offset, which may lie beyond the end.
    fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()>;

    /// Blocks until everything written before the call is durable.
    fn sync(&self) -> io::Result<()>;
}

impl Medium for File {
    fn content(&self) -> io::Result<Vec<u8>> {
        readable_content(self)
    }

    fn read(&self, at: usize, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, u64::try_from(at).expect("an offset fits 64 bits"))
    }

    fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, u64::try_from(at).expect("an offset fits 64 bits"))
    }

    fn sync(&self) -> io::Result<()> {
        #[cfg(feature = "planted")]
        super::stuck::wait();
        self.sync_data()
    }
}

/// Returns true if a file has no header, as before the first start. Where it is unreadable, [`Replay`] decides.
pub(super) fn is_blank(file: &File) -> bool {
    let mut header = [0; USED_BYTES];
    match file.read_exact_at(&mut header, 0) {
        Ok(()) => header == [0; USED_BYTES],
        Err(error) => error.kind() == io::ErrorKind::UnexpectedEof,
    }
}

/// A journal file that remembers a failed fsync. After a failure, the operating system reports success for the next
/// fsync even if data was lost. The lock prevents concurrent fsyncs.
#[derive(Debug)]
struct Synced<M> {
    file: M,
    has_failed: Mutex<bool>,
}

impl<M: Medium> Synced<M> {
    const fn new(file: M) -> Self {
        Self { file, has_failed: Mutex::new(false) }
    }

    fn sync(&self) -> Result<(), StorageError> {
        let mut has_failed = locked(&self.has_failed);
        if *has_failed {
            return Err(StorageError::Io("an earlier fsync of the journal has failed".into()));
        }
        self.file.sync().map_err(failed).inspect_err(|_| *has_failed = true)
    }
}

/// The part of the current generation's file that an fsync has covered.
#[derive(Debug, Default)]
struct Durable {
    /// The end of the records.
    end: AtomicUsize,
    /// The file length last written to the header.
    length: AtomicUsize,
}

/// An open journal.
#[derive(Debug)]
pub(super) struct Journal<M> {
    files: [Arc<Synced<M>>; 2],
    /// The length of each file.
    lengths: [usize; 2],
    head: Header,
    /// The offset of the next record.
    end: usize,
    durable: Arc<Durable>,
    /// The maximum size of a file. Each generation's limit is random, between half of this and all of it.
    file_bytes: usize,
}

impl<M: Medium> Journal<M> {
    /// Opens a journal in two files, which may be empty. Passes their records to `keep`, which must make them durable
    /// elsewhere, because the files are overwritten afterwards.
    ///
    /// # Errors
    /// The error of `keep`, or `Corrupt` if fsynced records are lost, in which case the files are left unchanged.
    pub(super) fn open(
        files: [M; 2],
        file_bytes: usize,
        volume: &Volume,
        keep: impl FnOnce(&[&[u8]]) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let mut contents = [files[0].content().map_err(failed)?, files[1].content().map_err(failed)?];
        let stored = contents.clone();
        let Replay { head, records, after_loss: None, .. } = Replay::read(&mut contents, volume) else {
            return Err(StorageError::Corrupt("the journal has lost records that were durable".into()));
        };
        // The records may exist only in the page cache. After a power failure, the engine would then have rows that the
        // journal has lost, and the next recovery would overwrite them with older ones. So rewrite the files. An fsync
        // alone is not enough: after a failed one, the pages are marked clean.
        for (file, content) in files.iter().zip(&stored) {
            file.write(0, content).and_then(|()| file.sync()).map_err(failed)?;
        }
        keep(&records)?;
        let (lengths, files) = (contents.each_ref().map(Vec::len), files.map(|file| Arc::new(Synced::new(file))));
        let mut journal = Self { files, lengths, head, end: 0, durable: Arc::default(), file_bytes };
        journal.rotate()?;
        // From generation 3 on, the header of either file proves that the other has one, which exposes a lost file.
        while journal.head.generation < 3 {
            journal.end = 0;
            journal.rotate()?;
        }
        Ok(journal)
    }

    /// Appends a record.
    pub(super) fn append(&mut self, record: &mut Record) -> Result<(), StorageError> {
        let file = self.head.file();
        let bytes = record.seal(self.head.salt, self.end, self.durable.end.load(Ordering::Acquire)).map_err(failed)?;
        self.files[file].file.write(self.end, bytes).map_err(failed)?;
        self.end += bytes.len();
        self.lengths[file] = self.lengths[file].max(self.end);
        self.preallocate()
    }

    /// Writes zeros beyond the last record, if there is free space. [`Self::rotate`] does not, because recovery
    /// recognises a graceful shutdown by their absence.
    pub(super) fn preallocate(&mut self) -> Result<(), StorageError> {
        let file = self.head.file();
        let (length, wanted) = (self.lengths[file], self.end + self.file_bytes / AHEAD_DIVISOR);
        if wanted > length {
            let wanted = wanted.next_multiple_of(STEP_BYTES);
            match self.files[file].file.write(length, &vec![0; wanted - length]).map_err(failed) {
                Err(StorageError::Full) => {}
                written => self.lengths[file] = written.map(|()| wanted)?,
            }
        }
        Ok(())
    }

    /// Returns a handle that syncs all records appended so far. Appends may continue during the sync.
    pub(super) fn unsynced(&self) -> Unsynced<M> {
        let (file, length) = (Arc::clone(&self.files[self.head.file()]), self.lengths[self.head.file()]);
        Unsynced { file, end: self.end, length, durable: Arc::clone(&self.durable) }
    }

    /// Returns a handle that releases the previous generation's records. It must be used before the next rotation.
    pub(super) fn previous_generation(&self) -> PreviousGeneration<M> {
        PreviousGeneration { file: Arc::clone(&self.files[self.head.file()]), head: self.head }
    }

    /// Switches to the other file. The records in it, from the previous generation, must be durable elsewhere.
    pub(super) fn rotate(&mut self) -> Result<(), StorageError> {
        self.unsynced().sync()?;
        let salt = getrandom::u64().map_err(|error| StorageError::Io(error.to_string()))?;
        self.head = Header { generation: self.head.generation + 1, salt, end_before: self.end };
        self.files[self.head.file()].file.write(0, &self.head.to_bytes()).map_err(failed)?;
        (self.end, self.durable) = (HEADER_BYTES, Arc::default());
        self.lengths[self.head.file()] = self.lengths[self.head.file()].max(HEADER_BYTES);
        self.unsynced().sync()
    }

    /// Returns whether it is time to rotate. The limit has jitter; otherwise nodes that receive the same writes would
    /// all merge at the same moment.
    pub(super) fn is_full(&self) -> bool {
        let drawn = usize::from(self.head.salt.to_le_bytes()[0]);
        self.end > self.file_bytes - self.file_bytes / 2 * drawn / usize::from(u8::MAX)
    }

    /// Returns the size of both files in bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.lengths[0] + self.lengths[1]
    }
}

/// A handle to sync the file with the latest records.
pub(super) struct Unsynced<M> {
    file: Arc<Synced<M>>,
    end: usize,
    length: usize,
    durable: Arc<Durable>,
}

impl<M: Medium> Unsynced<M> {
    /// Blocks until the records are durable.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.file.sync()?;
        self.durable.end.fetch_max(self.end, Ordering::AcqRel);
        // Record the length only after the fsync: a power failure must not leave a file that is shorter than its header
        // says. The next fsync covers this write.
        if self.length > self.durable.length.fetch_max(self.length, Ordering::AcqRel).max(HEADER_BYTES) {
            match self.file.file.write(LENGTH_AT, &length_to_bytes(self.length)).map_err(failed) {
                Ok(()) | Err(StorageError::Full) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// The records of the previous generation.
pub(super) struct PreviousGeneration<M> {
    /// The file of the current generation.
    file: Arc<Synced<M>>,
    head: Header,
}

impl<M: Medium> PreviousGeneration<M> {
    /// Marks the records as durable elsewhere, so that recovery skips them. The next fsync covers the mark.
    pub(super) fn release(self) -> Result<(), StorageError> {
        self.file.file.write(0, &Header { end_before: 0, ..self.head }.to_bytes()).map_err(failed)
    }
}

fn failed(error: io::Error) -> StorageError {
    if error.kind() == io::ErrorKind::StorageFull { StorageError::Full } else { StorageError::Io(error.to_string()) }
}

#[cfg(test)]
mod tests {
    use super::record::{PREFIX_BYTES, TRAILER_BYTES};
    use super::*;

    /// Two files in a directory.
    struct Files(tempfile::TempDir);

    impl Files {
        fn open(&self, name: &str) -> File {
            let options = &mut File::options();
            options.create(true).truncate(false).read(true).write(true).open(self.0.path().join(name)).expect("opens")
        }

        /// Opens the journal, and also returns the replayed records.
        fn journal(&self) -> (Result<Journal<File>, StorageError>, Vec<String>) {
            let mut found = Vec::new();
            let journal =
                Journal::open([self.open("0"), self.open("1")], STEP_BYTES, &Volume::unbounded(), |records| {
                    found.extend(records.iter().map(|record| String::from_utf8(record.to_vec()).expect("a text")));
                    Ok(())
                });
            (journal, found)
        }
    }

    fn append(journal: &mut Journal<File>, text: &str) {
        let mut record = Record::default();
        record.add(text.as_bytes());
        journal.append(&mut record).expect("appends");
    }

    #[test]
    fn the_last_two_generations_are_replayed_once() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let (journal, found) = files.journal();
        assert!(found.is_empty());
        let mut journal = journal.expect("opens");
        for text in ["a", "b", "", "c", "d"] {
            if text.is_empty() {
                journal.rotate().expect("rotates");
            } else {
                append(&mut journal, text);
            }
        }
        assert_eq!(files.journal().1, ["a", "b", "c", "d"]);
        assert!(files.journal().1.is_empty());
    }

    #[test]
    fn older_generations_are_not_replayed() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let mut journal = files.journal().0.expect("opens");
        for text in ["old", "older", "oldest", "middle", "new"] {
            if text == "middle" || text == "new" {
                journal.rotate().expect("rotates");
            }
            append(&mut journal, text);
        }
        assert_eq!(files.journal().1, ["middle", "new"]);
    }

    /// Each script appends the records `a`, `b` and `c`, syncs at `.`, rotates at `|`, and releases the previous
    /// generation at `-`. Then `b` is overwritten.
    #[test]
    fn a_bad_record_is_a_torn_tail_unless_it_was_durable_and_is_needed() {
        for (script, replayed) in [
            ("a.b", Some("a")),
            ("a.bc", Some("a")),
            ("ab.c", None),
            ("a.b.c.", None),
            ("ab|c", None),
            ("ab|-c", Some("c")),
        ] {
            let files = Files(tempfile::tempdir().expect("a directory"));
            let mut journal = files.journal().0.expect("opens");
            for step in script.chars() {
                match step {
                    '.' => journal.unsynced().sync().expect("syncs"),
                    '|' => journal.rotate().expect("rotates"),
                    '-' => journal.previous_generation().release().expect("writes"),
                    record => append(&mut journal, &record.to_string()),
                }
            }
            // The first generation uses the second file.
            files.open("1").write(HEADER_BYTES + PREFIX_BYTES + 1 + TRAILER_BYTES, &[0; 13]).expect("writes");
            let (opened, found) = files.journal();
            assert_eq!(opened.as_ref().ok().map(|_| found.concat()).as_deref(), replayed, "{script}");
            assert!(matches!(opened, Ok(_) | Err(StorageError::Corrupt(_))), "{opened:?}");
        }
    }

    #[test]
    fn a_truncated_file_is_corrupt_unless_it_has_all_its_records() {
        let record = PREFIX_BYTES + 1 + TRAILER_BYTES;
        let end = HEADER_BYTES + 2 * record;
        for (length, replayed) in [
            (100, None),
            (HEADER_BYTES, None),
            (end - record, None),
            (end - 1, None),
            (end + PREFIX_BYTES, Some("ab")),
            (STEP_BYTES - 1, Some("ab")),
        ] {
            let files = Files(tempfile::tempdir().expect("a directory"));
            let mut journal = files.journal().0.expect("opens");
            for text in ["a", "b"] {
                append(&mut journal, text);
                journal.unsynced().sync().expect("syncs");
            }
            files.open("1").set_len(length as u64).expect("truncates");
            let (opened, found) = files.journal();
            assert_eq!(opened.ok().map(|_| found.concat()).as_deref(), replayed, "{length} bytes");
            assert_eq!(files.journal().0.is_ok(), replayed.is_some(), "{length} bytes, at the next start");
        }
    }

    #[test]
    fn a_flipped_bit_in_a_header_is_corrected_and_a_lost_header_is_corruption() {
        for file in ["0", "1"] {
            for (mask, replayed) in [(0x10, Some("ab")), (0xff, None)] {
                let files = Files(tempfile::tempdir().expect("a directory"));
                let mut journal = files.journal().0.expect("opens");
                append(&mut journal, "a");
                journal.rotate().expect("rotates");
                append(&mut journal, "b");
                let file = files.open(file);
                file.write(9, &[file.content().expect("reads")[9] ^ mask]).expect("writes");
                let (opened, found) = files.journal();
                assert_eq!(opened.ok().map(|_| found.concat()).as_deref(), replayed);
            }
        }
    }
}
