//! A journal: an ordered sequence of records that survive a crash. It has two files, which are written in turn. Each is
//! overwritten from its start, because an fsync of existing blocks costs half as much as one of new blocks. It never
//! looks into a record, and never decides when one can be dropped.
//!
//! A file begins with a head: the number of its turn, the salt of its checksums, the end of the file before it, and its
//! own length. Records follow without a gap. Checksums depend on the salt and on the offset. So neither the remains of an earlier
//! turn nor data chosen by a client can pass for a record.

mod head;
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
use head::{HEAD_BYTES, Head, LENGTH_AT, length_to_bytes};
pub(super) use record::Record;
pub(super) use replay::Replay;

/// A file grows by this many bytes at once, filled with zeros, because an fsync of new blocks costs more than one of
/// old blocks.
const STEP_BYTES: usize = 256 * 1_024;
/// A file is allocated ahead of its records by its size limit divided by this. If another program fills the disk, that
/// lasts a node for hours of saving its own state.
const AHEAD_DIVISOR: usize = 32;

/// The operations of a file that a journal needs.
pub(super) trait Medium {
    /// Reads the whole file.
    fn content(&self) -> io::Result<Vec<u8>>;

    /// Reads as many bytes as `into` has.
    fn read(&self, at: usize, into: &mut [u8]) -> io::Result<()>;

    /// Writes at an offset, which may lie beyond the end.
    fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()>;

    /// Returns once the disk has everything that was written before the call.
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

/// One of the two files, with a note if an fsync has failed. The system reports success for the fsync after a failed
/// one, even if data was lost. The lock keeps two callers from asking at the same time.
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

/// What an fsync has covered of the file of this turn.
#[derive(Debug, Default)]
struct Durable {
    /// The end of the records.
    end: AtomicUsize,
    /// The length of the file, as it was written to the head.
    length: AtomicUsize,
}

/// An open journal.
#[derive(Debug)]
pub(super) struct Journal<M> {
    files: [Arc<Synced<M>>; 2],
    /// The length of each file.
    lengths: [usize; 2],
    head: Head,
    /// The offset of the next record.
    end: usize,
    durable: Arc<Durable>,
    /// The size at which a file is full. The limit of each turn is drawn between half of it and all of it.
    file_bytes: usize,
}

impl<M: Medium> Journal<M> {
    /// Opens a journal in two files, which may be empty. Gives their records to `keep`, which must make them durable
    /// elsewhere. Then the files are overwritten.
    ///
    /// # Errors
    /// The error of `keep`. `Corrupt` if records are lost that an fsync had covered; the files are unchanged then.
    pub(super) fn open(
        files: [M; 2],
        file_bytes: usize,
        volume: &Volume,
        keep: impl FnOnce(&[&[u8]]) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let mut contents = [files[0].content().map_err(failed)?, files[1].content().map_err(failed)?];
        let stored = contents.clone();
        let Replay { head, records, after_loss: None } = Replay::read(&mut contents, volume) else {
            return Err(StorageError::Corrupt("the journal has lost records that were durable".into()));
        };
        // The records may exist only in the system's page cache. After a power cut, the engine would then have rows
        // that the journal has lost, and the next start would overwrite them with older ones. An fsync alone does not
        // help: after a failed one, the pages count as written.
        for (file, content) in files.iter().zip(&stored) {
            file.write(0, content).and_then(|()| file.sync()).map_err(failed)?;
        }
        keep(&records)?;
        let (lengths, files) = (contents.each_ref().map(Vec::len), files.map(|file| Arc::new(Synced::new(file))));
        let mut journal = Self { files, lengths, head, end: 0, durable: Arc::default(), file_bytes };
        journal.turn()?;
        Ok(journal)
    }

    /// Appends a record.
    pub(super) fn append(&mut self, record: &mut Record) -> Result<(), StorageError> {
        let file = self.head.file();
        let bytes = record.seal(self.head.salt, self.end, self.durable.end.load(Ordering::Acquire)).map_err(failed)?;
        self.files[file].file.write(self.end, bytes).map_err(failed)?;
        self.end += bytes.len();
        self.lengths[file] = self.lengths[file].max(self.end);
        self.allocate_ahead(file, self.end)
    }

    /// Extends a file with zeros behind an offset, if the disk has space for that.
    fn allocate_ahead(&mut self, file: usize, end: usize) -> Result<(), StorageError> {
        let (length, wanted) = (self.lengths[file], end + self.file_bytes / AHEAD_DIVISOR);
        if wanted > length {
            let wanted = wanted.next_multiple_of(STEP_BYTES);
            match self.files[file].file.write(length, &vec![0; wanted - length]).map_err(failed) {
                Err(StorageError::Full) => {}
                written => self.lengths[file] = written.map(|()| wanted)?,
            }
        }
        Ok(())
    }

    /// The file that must be synced to make all records so far durable. More records may be written meanwhile.
    pub(super) fn unsynced(&self) -> Unsynced<M> {
        let (file, length) = (Arc::clone(&self.files[self.head.file()]), self.lengths[self.head.file()]);
        Unsynced { file, end: self.end, length, durable: Arc::clone(&self.durable) }
    }

    /// The means to drop the records of the turn before this one. It must be used before the next turn.
    pub(super) fn turn_before(&self) -> TurnBefore<M> {
        TurnBefore { file: Arc::clone(&self.files[self.head.file()]), head: self.head }
    }

    /// Continues in the other file. The records in that file, from before the last turn, must be durable elsewhere.
    pub(super) fn turn(&mut self) -> Result<(), StorageError> {
        self.unsynced().sync()?;
        let salt = getrandom::u64().map_err(|error| StorageError::Io(error.to_string()))?;
        self.head = Head { turn: self.head.turn + 1, salt, end_before: self.end };
        self.files[self.head.file()].file.write(0, &self.head.to_bytes()).map_err(failed)?;
        (self.end, self.durable) = (HEAD_BYTES, Arc::default());
        self.lengths[self.head.file()] = self.lengths[self.head.file()].max(HEAD_BYTES);
        self.unsynced().sync()
    }

    /// True if it is time for the other file. The limit is partly random: otherwise nodes that receive the same writes
    /// would all merge at the same moment.
    pub(super) fn is_full(&self) -> bool {
        let drawn = usize::from(self.head.salt.to_le_bytes()[0]);
        self.end > self.file_bytes - self.file_bytes / 2 * drawn / usize::from(u8::MAX)
    }

    /// The size of both files in bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.lengths[0] + self.lengths[1]
    }
}

/// The file with the last records.
pub(super) struct Unsynced<M> {
    file: Arc<Synced<M>>,
    end: usize,
    length: usize,
    durable: Arc<Durable>,
}

impl<M: Medium> Unsynced<M> {
    /// Returns once the disk has them.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.file.sync()?;
        self.durable.end.fetch_max(self.end, Ordering::AcqRel);
        // Only now: a power cut must not leave a file that is shorter than its head says. The next fsync covers the note.
        if self.length > self.durable.length.fetch_max(self.length, Ordering::AcqRel).max(HEAD_BYTES) {
            match self.file.file.write(LENGTH_AT, &length_to_bytes(self.length)).map_err(failed) {
                Ok(()) | Err(StorageError::Full) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// The records of the turn before the current one.
pub(super) struct TurnBefore<M> {
    /// The file of the current turn.
    file: Arc<Synced<M>>,
    head: Head,
}

impl<M: Medium> TurnBefore<M> {
    /// Notes that they are durable elsewhere, so that a start does not read them. The next fsync covers the note.
    pub(super) fn release(self) -> Result<(), StorageError> {
        self.file.file.write(0, &Head { end_before: 0, ..self.head }.to_bytes()).map_err(failed)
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

        /// Opens the journal in the files. Also returns the records that it had.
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
        record.add(|bytes| [&bytes, text.as_bytes()].concat());
        journal.append(&mut record).expect("appends");
    }

    #[test]
    fn the_last_two_turns_are_replayed_once() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let (journal, found) = files.journal();
        assert!(found.is_empty());
        let mut journal = journal.expect("opens");
        for text in ["a", "b", "", "c", "d"] {
            if text.is_empty() {
                journal.turn().expect("turns");
            } else {
                append(&mut journal, text);
            }
        }
        assert_eq!(files.journal().1, ["a", "b", "c", "d"]);
        assert!(files.journal().1.is_empty());
    }

    #[test]
    fn older_turns_are_not_replayed() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let mut journal = files.journal().0.expect("opens");
        for text in ["old", "older", "oldest", "middle", "new"] {
            if text == "middle" || text == "new" {
                journal.turn().expect("turns");
            }
            append(&mut journal, text);
        }
        assert_eq!(files.journal().1, ["middle", "new"]);
    }

    /// Each script appends the records `a`, `b` and `c`, syncs at `.`, turns at `|`, and releases the turn before at `-`.
    /// Then `b` is overwritten.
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
                    '|' => journal.turn().expect("turns"),
                    '-' => journal.turn_before().release().expect("writes"),
                    record => append(&mut journal, &record.to_string()),
                }
            }
            // The first turn writes to the second file.
            files.open("1").write(HEAD_BYTES + PREFIX_BYTES + 1 + TRAILER_BYTES, &[0; 13]).expect("writes");
            let (opened, found) = files.journal();
            assert_eq!(opened.as_ref().ok().map(|_| found.concat()).as_deref(), replayed, "{script}");
            assert!(matches!(opened, Ok(_) | Err(StorageError::Corrupt(_))), "{opened:?}");
        }
    }

    #[test]
    fn a_truncated_file_is_corrupt_unless_it_has_all_its_records() {
        let record = PREFIX_BYTES + 1 + TRAILER_BYTES;
        let end = HEAD_BYTES + 2 * record;
        for (length, replayed) in [
            (100, None),
            (HEAD_BYTES, None),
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
    fn a_flipped_bit_in_a_head_is_corrected_and_a_lost_head_is_corruption() {
        for file in ["0", "1"] {
            for (mask, replayed) in [(0x10, Some("ab")), (0xff, None)] {
                let files = Files(tempfile::tempdir().expect("a directory"));
                let mut journal = files.journal().0.expect("opens");
                append(&mut journal, "a");
                journal.turn().expect("turns");
                append(&mut journal, "b");
                let file = files.open(file);
                file.write(9, &[file.content().expect("reads")[9] ^ mask]).expect("writes");
                let (opened, found) = files.journal();
                assert_eq!(opened.ok().map(|_| found.concat()).as_deref(), replayed);
            }
        }
    }
}
