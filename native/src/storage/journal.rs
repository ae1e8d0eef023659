//! A journal: an ordered sequence of records that survive a crash. It has two files, which are written in turn. Each is
//! overwritten from its start, because an fsync of existing blocks costs half as much as one of new blocks. It never
//! looks into a record, and never decides when one can be dropped.
//!
//! A file begins with a head: the number of its turn, the salt of its checksums, and the end of the file before it.
//! Records follow without a gap. The first incomplete one is where a crash ended them. Checksums depend on the salt and
//! on the offset. So neither the remains of an earlier turn nor data chosen by a client can pass for a record.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, Mutex};

use quorate_core::storage::StorageError;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::locked;

/// The size of the head, which is one sector: a disk writes it completely or not at all.
const HEAD_BYTES: usize = 512;
/// The size of the checksum and the length before each record.
const PREFIX_BYTES: usize = 12;
/// A file grows by this many bytes at once, filled with zeros, because an fsync of new blocks costs more than one of
/// old blocks.
const STEP_BYTES: usize = 256 * 1_024;
/// The size that few records exceed.
const USUAL_RECORD_BYTES: usize = 128 * 1_024;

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
        let mut content = vec![0; usize::try_from(self.metadata()?.len()).map_err(io::Error::other)?];
        self.read_exact_at(&mut content, 0)?;
        Ok(content)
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

/// A record that is being built, with room for its checksum and length.
pub(super) struct Record(Vec<u8>);

impl Default for Record {
    fn default() -> Self {
        Self(vec![0; PREFIX_BYTES])
    }
}

impl Record {
    /// Lets `add` append to its bytes.
    pub(super) fn add(&mut self, add: impl FnOnce(Vec<u8>) -> Vec<u8>) {
        self.0 = add(std::mem::take(&mut self.0));
    }

    /// The number of bytes so far.
    pub(super) fn len(&self) -> usize {
        self.0.len() - PREFIX_BYTES
    }

    /// Empties the record. It keeps the memory of a usual one.
    ///
    /// A larger one is dropped, not shrunk. Shrinking allocates on the thread that syncs, and a writer frees that later.
    /// mimalloc takes such memory back only as its first thread allocates more, which that one hardly does.
    pub(super) fn clear(&mut self) {
        if self.0.capacity() > USUAL_RECORD_BYTES {
            *self = Self::default();
        }
        self.0.truncate(PREFIX_BYTES);
    }

    fn seal(&mut self, salt: u64, at: usize) -> io::Result<&[u8]> {
        let length = u32::try_from(self.len()).map_err(|_| io::Error::other("a record of more than 4 GiB"))?;
        self.0[8..PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
        let sum = checksum(&self.0[8..], salt, at);
        self.0[..8].copy_from_slice(&sum.to_le_bytes());
        Ok(&self.0)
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

/// An open journal.
#[derive(Debug)]
pub(super) struct Journal<M> {
    files: [Arc<Synced<M>>; 2],
    /// The length of each file.
    lengths: [usize; 2],
    head: Head,
    /// The offset of the next record.
    end: usize,
    /// The size at which a file is full. The limit of each turn is drawn between half of it and all of it.
    file_bytes: usize,
}

/// The head of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Head {
    /// The number of the turn. Its lowest bit is the index of the file.
    turn: u64,
    salt: u64,
    /// The end of the last record of the turn before; 0 if none of its records is needed.
    end_before: usize,
}

impl<M: Medium> Journal<M> {
    /// Opens a journal in two files, which may be empty. Gives their records to `keep`, which must make them durable
    /// elsewhere. Then the files are overwritten.
    ///
    /// # Errors
    /// The error of `keep`. `Corrupt` if records are missing although an fsync had covered them; that shows only if the
    /// other file had its turn after them.
    pub(super) fn open(
        files: [M; 2],
        file_bytes: usize,
        keep: impl FnOnce(&mut dyn Iterator<Item = &[u8]>) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let contents = [files[0].content().map_err(failed)?, files[1].content().map_err(failed)?];
        let heads = contents.each_ref().map(|content| Head::read(content));
        let head = heads.into_iter().flatten().max_by_key(|head| head.turn).unwrap_or_default();
        let last = Records::of(&contents[head.file()], head);
        let before = heads[1 - head.file()].filter(|before| before.turn + 1 == head.turn && head.end_before > 0);
        let before = before.map(|before| Records::of(&contents[before.file()], before));
        if before.as_ref().is_some_and(|records| records.clone().end() != head.end_before) {
            return Err(StorageError::Corrupt("the journal has lost records that were on the disk".into()));
        }
        // The records may exist only in the system's page cache. After a power cut, the engine would then have rows
        // that the journal has lost, and the next start would overwrite them with older ones. An fsync alone does not
        // help: after a failed one, the pages count as written.
        for (file, content) in files.iter().zip(&contents) {
            file.write(0, content).and_then(|()| file.sync()).map_err(failed)?;
        }
        keep(&mut before.into_iter().flatten().chain(last))?;
        let (lengths, files) = (contents.each_ref().map(Vec::len), files.map(|file| Arc::new(Synced::new(file))));
        let mut journal = Self { files, lengths, head, end: 0, file_bytes };
        journal.turn()?;
        Ok(journal)
    }

    /// Appends a record.
    pub(super) fn append(&mut self, record: &mut Record) -> Result<(), StorageError> {
        let file = self.head.file();
        let bytes = record.seal(self.head.salt, self.end).map_err(failed)?;
        self.files[file].file.write(self.end, bytes).map_err(failed)?;
        self.end += bytes.len();
        if self.end > self.lengths[file] {
            let length = self.end.next_multiple_of(STEP_BYTES);
            self.files[file].file.write(self.end, &vec![0; length - self.end]).map_err(failed)?;
            self.lengths[file] = length;
        }
        Ok(())
    }

    /// The file that must be synced to make all records so far durable. More records may be written meanwhile.
    pub(super) fn unsynced(&self) -> Unsynced<M> {
        Unsynced(Arc::clone(&self.files[self.head.file()]))
    }

    /// Continues in the other file. The records in that file, from before the last turn, must be durable elsewhere.
    pub(super) fn turn(&mut self) -> Result<(), StorageError> {
        self.unsynced().sync()?;
        let salt = getrandom::u64().map_err(|error| StorageError::Io(error.to_string()))?;
        self.head = Head { turn: self.head.turn + 1, salt, end_before: self.end };
        self.files[self.head.file()].file.write(0, &self.head.to_bytes()).map_err(failed)?;
        self.end = HEAD_BYTES;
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
pub(super) struct Unsynced<M>(Arc<Synced<M>>);

impl<M: Medium> Unsynced<M> {
    /// Returns once the disk has them.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.0.sync()
    }
}

impl Head {
    const fn file(self) -> usize {
        if self.turn.is_multiple_of(2) { 0 } else { 1 }
    }

    fn to_bytes(self) -> Vec<u8> {
        let end_before = u64::try_from(self.end_before).expect("an offset fits 64 bits");
        let fields = [self.turn, self.salt, end_before].map(u64::to_le_bytes).concat();
        [&checksum(&fields, 0, 0).to_le_bytes(), &fields[..]].concat()
    }

    /// Reads the head of a file; `None` if it has none.
    fn read(content: &[u8]) -> Option<Self> {
        let field = |number: usize| Some(u64::from_le_bytes(*content.get(8 * number..)?.first_chunk()?));
        let head = Self { turn: field(1)?, salt: field(2)?, end_before: usize::try_from(field(3)?).ok()? };
        (field(0)? == checksum(content.get(8..32)?, 0, 0)).then_some(head)
    }
}

/// The records of a file, up to the first incomplete one.
#[derive(Clone)]
struct Records<'a> {
    content: &'a [u8],
    salt: u64,
    at: usize,
}

impl<'a> Records<'a> {
    const fn of(content: &'a [u8], head: Head) -> Self {
        Self { content, salt: head.salt, at: HEAD_BYTES }
    }

    /// The end of the last record.
    fn end(mut self) -> usize {
        self.by_ref().for_each(drop);
        self.at
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<Self::Item> {
        let rest = self.content.get(self.at..)?;
        let sum = u64::from_le_bytes(*rest.first_chunk()?);
        let length = u32::from_le_bytes(*rest.get(8..)?.first_chunk()?);
        let end = PREFIX_BYTES.checked_add(usize::try_from(length).ok()?)?;
        if checksum(rest.get(8..end)?, self.salt, self.at) != sum {
            return None;
        }
        self.at += end;
        Some(&rest[PREFIX_BYTES..end])
    }
}

fn checksum(bytes: &[u8], salt: u64, at: usize) -> u64 {
    xxh3_64_with_seed(bytes, salt.wrapping_add(u64::try_from(at).expect("an offset fits 64 bits")))
}

fn failed(error: io::Error) -> StorageError {
    if error.kind() == io::ErrorKind::StorageFull { StorageError::Full } else { StorageError::Io(error.to_string()) }
}

#[cfg(test)]
mod tests {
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
            let journal = Journal::open([self.open("0"), self.open("1")], 0, |records| {
                found.extend(records.map(|record| String::from_utf8(record.into()).expect("a text")));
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

    #[test]
    fn a_lost_record_is_noticed_after_the_next_turn() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let mut journal = files.journal().0.expect("opens");
        append(&mut journal, "a");
        append(&mut journal, "b");
        journal.turn().expect("turns");
        append(&mut journal, "c");
        let last = HEAD_BYTES + PREFIX_BYTES + 1;
        // The first turn writes to the second file.
        files.open("1").write(last, &[0; 8]).expect("writes");
        let (refused, found) = files.journal();
        assert!(matches!(refused, Err(StorageError::Corrupt(_))), "{refused:?}");
        assert!(found.is_empty());
    }
}
