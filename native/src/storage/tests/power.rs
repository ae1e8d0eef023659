//! A power cut at any moment, also in the middle of an fsync: of what was written to a file since the disk was last made to
//! have all of it, each sector is there or not.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::StorageBackend;

use super::super::btree::Btree;
use super::super::journal::Medium;
use super::super::journaled::Journaled;
use super::super::table::{Table, Write};
use super::super::values::{Folder, Values};
use super::*;

/// What a disk writes whole or not at all, in bytes.
const SECTOR: usize = 512;

/// What somebody asks of a file.
#[derive(Clone, Debug)]
enum Request {
    Write { at: usize, bytes: Vec<u8> },
    Length(usize),
    Sync,
    Remove,
}

/// Three files: two of the journal, and one of the engine. Those of large rows have the numbers after them.
const FILES: [usize; 3] = [0, 1, 2];

/// The content of the files, and all requests to them, with the number of the file.
#[derive(Debug, Default)]
struct Disk {
    contents: BTreeMap<usize, Vec<u8>>,
    asked: Vec<(usize, Request)>,
}

/// A file of such a disk.
#[derive(Clone, Debug)]
struct File {
    number: usize,
    disk: Arc<Mutex<Disk>>,
}

impl File {
    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ask(&self, request: Request) {
        let disk = &mut *self.disk();
        carry_out(&mut disk.contents, self.number, &request);
        disk.asked.push((self.number, request));
    }

    fn content(&self) -> Vec<u8> {
        self.disk().contents.get(&self.number).cloned().unwrap_or_default()
    }

    fn ask_to_write(&self, mut at: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (sector, rest) = bytes.split_at(bytes.len().min(SECTOR - at % SECTOR));
            self.ask(Request::Write { at, bytes: sector.into() });
            (at, bytes) = (at + sector.len(), rest);
        }
    }
}

fn files(disk: &Arc<Mutex<Disk>>) -> [File; FILES.len()] {
    FILES.map(|number| File { number, disk: disk.clone() })
}

fn carry_out(contents: &mut BTreeMap<usize, Vec<u8>>, file: usize, request: &Request) {
    let content = contents.entry(file).or_default();
    match request {
        Request::Write { at, bytes } => {
            let end = at + bytes.len();
            if content.len() < end {
                content.resize(end, 0);
            }
            content[*at..end].copy_from_slice(bytes);
        }
        Request::Length(length) => {
            // `resize` fills byte after byte in a program that is built for tests.
            let mut other = vec![0; *length];
            let kept = content.len().min(*length);
            other[..kept].copy_from_slice(&content[..kept]);
            *content = other;
        }
        Request::Sync => {}
        Request::Remove => drop(contents.remove(&file)),
    }
}

impl Disk {
    /// The disk after the power went when so much had been asked of it: all that an fsync of a file covers, and of the rest what
    /// the draws say.
    fn after_power_cut(&self, at: usize, draws: &[bool]) -> Self {
        let mut contents = BTreeMap::new();
        for file in self.asked[..at].iter().map(|(file, _)| *file).collect::<std::collections::BTreeSet<_>>() {
            let asked: Vec<_> =
                self.asked[..at].iter().filter(|(of, _)| *of == file).map(|(_, request)| request).collect();
            let covered = asked.iter().rposition(|request| matches!(request, Request::Sync)).unwrap_or(0);
            asked[..covered].iter().for_each(|request| carry_out(&mut contents, file, request));
            let lucky = asked[covered..].iter().zip(draws.iter().cycle()).filter(|(_, drawn)| **drawn);
            lucky.for_each(|(request, _)| carry_out(&mut contents, file, request));
        }
        Self { contents, asked: Vec::new() }
    }
}

fn narrow(offset: u64) -> usize {
    usize::try_from(offset).expect("it fits memory")
}

impl StorageBackend for File {
    fn len(&self) -> io::Result<u64> {
        Ok(u64::try_from(self.content().len()).expect("it fits 64 bits"))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        Medium::read(self, narrow(offset), out)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.ask(Request::Length(narrow(length)));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.ask(Request::Sync);
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.ask_to_write(narrow(offset), bytes);
        Ok(())
    }
}

impl Medium for File {
    fn content(&self) -> io::Result<Vec<u8>> {
        Ok(self.content())
    }

    fn read(&self, at: usize, into: &mut [u8]) -> io::Result<()> {
        let disk = self.disk();
        let content = disk.contents.get(&self.number).ok_or(io::ErrorKind::NotFound)?;
        into.copy_from_slice(content.get(at..at + into.len()).ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.ask_to_write(at, bytes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.ask(Request::Sync);
        Ok(())
    }
}

/// The files of large rows on such a disk.
struct LargeFiles(Arc<Mutex<Disk>>);

impl LargeFiles {
    fn file(&self, number: u32) -> File {
        File { number: FILES.len() + usize::try_from(number).expect("it fits memory"), disk: self.0.clone() }
    }
}

impl Folder for LargeFiles {
    type File = File;

    fn files(&self) -> io::Result<Vec<(u32, u64)>> {
        let disk = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let files = disk.contents.range(FILES.len()..);
        let numbered = files.map(|(number, content)| {
            let number = u32::try_from(number - FILES.len()).expect("there are few");
            (number, u64::try_from(content.len()).expect("it fits 64 bits"))
        });
        Ok(numbered.collect())
    }

    fn create(&self, number: u32) -> io::Result<File> {
        let file = self.file(number);
        file.ask(Request::Length(0));
        file.ask(Request::Sync);
        Ok(file)
    }

    fn open(&self, number: u32) -> io::Result<File> {
        let file = self.file(number);
        let is_there = file.disk().contents.contains_key(&file.number);
        if is_there { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn remove(&self, number: u32) -> io::Result<()> {
        self.file(number).ask(Request::Remove);
        Ok(())
    }
}

/// An engine that has its own way of surviving a power cut, behind a journal that gives it something every few batches.
fn start(disk: &Arc<Mutex<Disk>>) -> Journaled<LargeFiles> {
    const JOURNAL_BYTES: usize = 700;
    let [one, other, rows] = files(disk);
    let engine = Btree::in_file(rows, &Volume::unbounded()).expect("the engine opens");
    let values = Values::open(LargeFiles(disk.clone())).expect("the files open");
    values.turn_on();
    Journaled::open(Arc::new(engine), [one, other], JOURNAL_BYTES, values, Volume::unbounded())
        .expect("the journal opens")
}

fn rows_of(store: &Journaled<LargeFiles>) -> Vec<Vec<(Bytes, Bytes)>> {
    let all = PageLimit { rows: u32::MAX, bytes: u32::MAX };
    Space::ALL.map(|space| store.scan(space.into(), &[], None, all).expect("scans").rows).into()
}

fn writes(rows: &[Row]) -> Vec<Write> {
    let write = |(space, key, row): &Row| Write {
        table: Table::from(*space),
        key: key.clone().into(),
        row: row.clone().map(Bytes::from),
    };
    rows.iter().map(write).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn a_power_cut_leaves_what_was_synced_and_a_beginning_of_the_rest(
        groups in vec((vec(rows(), 1..4), 0_u8..5), 1..30),
        cuts in vec((any::<prop::sample::Index>(), vec(any::<bool>(), 1..60)), 8),
    ) {
        let disk = Arc::default();
        let store = start(&disk);
        let asked = || disk.lock().unwrap_or_else(PoisonError::into_inner).asked.len();
        let mut exact = MemoryStore::default();
        let mut past = vec![everything(&exact)];
        // How much had been asked of the disk when a sync returned, and how many batches that made durable.
        let mut synced = vec![(asked(), 0)];
        for (group, then) in groups {
            for rows in group {
                store.write(writes(&rows)).expect("writes");
                exact.apply(batch(&rows)).expect("applies");
                past.push(everything(&exact));
            }
            match then {
                0 | 1 => store.sync().expect("syncs"),
                2 => store.sweep_for(0).expect("sweeps"),
                _ => store.flush().expect("flushes"),
            }
            if then < 2 {
                synced.push((asked(), past.len() - 1));
            }
            prop_assert_eq!(&rows_of(&store), past.last().expect("there is one"));
        }
        // The process ends and starts again before the power goes: what it finds may not be on the disk yet.
        store.flush().expect("flushes");
        drop(store);
        let (first, started_again) = (synced[0].0, asked());
        drop(start(&disk));
        synced.push((asked(), past.len() - 1));
        let last = asked();
        for (at, draws) in cuts {
            let from = if draws[0] { first } else { started_again };
            let at = from + at.index(last - from + 1);
            let (_, durable) = *synced.iter().rfind(|(asked, _)| *asked <= at).expect("the first one");
            let left = disk.lock().unwrap_or_else(PoisonError::into_inner).after_power_cut(at, &draws);
            let found = rows_of(&start(&Arc::new(Mutex::new(left))));
            prop_assert!(past[durable..].contains(&found), "{found:?} is none of {:?}", &past[durable..]);
        }
    }
}
