//! A log file that tolerates being moved or deleted, and a full disk. Lines that cannot be written go to a bounded
//! buffer, so that no thread blocks on the file.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::process::reload::Reload;

/// The capacity of the buffer, in bytes. Further lines are dropped and counted.
const WAITING_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// The minimum interval between reports of a lasting failure.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The log file cannot be opened. Nothing was started.
#[derive(Debug, thiserror::Error)]
#[error("the log file {} cannot be opened: {source}", path.display())]
pub struct LogFileError {
    path: PathBuf,
    source: io::Error,
}

/// A log file.
#[derive(Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    /// Reports unwritten lines. It must not write to this file.
    report: fn(&str),
    state: Mutex<State>,
}

/// The numbers of lines that are not in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unwritten {
    pub(crate) buffered: usize,
    /// Dropped since the process started.
    pub(crate) lost: u64,
}

#[derive(Debug, Default)]
struct State {
    /// `None` while no file can be opened.
    file: Option<File>,
    waiting: VecDeque<Vec<u8>>,
    waiting_bytes: usize,
    /// Bytes of the first buffered event that are already in the file.
    written: usize,
    /// True if an earlier process has left the file's last line incomplete.
    is_torn: bool,
    lost: u64,
    /// The value of `lost` when the last failure ended.
    lost_before: u64,
    /// The last report of the current failure.
    reported: Option<(Instant, Unwritten)>,
    /// True once the process is exiting, so that a buffered line would be lost.
    is_closed: bool,
}

impl LogFile {
    /// Opens a file for appending, and creates missing directories.
    ///
    /// # Errors
    /// [`LogFileError`], except for a full disk, which may be temporary.
    pub(super) fn open(path: &Path, report: fn(&str)) -> Result<Self, LogFileError> {
        let failed = |source| LogFileError { path: path.into(), source };
        let path = std::path::absolute(path).map_err(failed)?;
        let file = match open(&path) {
            Ok(file) => Some(file),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => None,
            Err(error) => return Err(failed(error)),
        };
        let state = Mutex::new(State { file, is_torn: is_torn(&path), ..State::default() });
        Ok(Self { path, report, state })
    }

    /// Writes an event, or buffers it until it can be written.
    pub(crate) fn write(&self, event: &[u8]) {
        let mut state = self.state();
        if state.waiting_bytes + event.len() > WAITING_BYTES_MAX {
            state.lost += 1;
        } else {
            state.waiting_bytes += event.len();
            state.waiting.push_back(event.to_vec());
        }
        self.flush(state);
    }

    /// Makes a last attempt to write the buffered lines, and reports the rest as lost.
    pub(super) fn close(&self) {
        let mut state = self.state();
        state.is_closed = true;
        if self.flush(state) {
            self.recover();
        }
    }

    pub(crate) fn unwritten(&self) -> Unwritten {
        self.state().unwritten()
    }

    /// Writes the buffered lines and returns true, or reports the failure.
    fn flush(&self, mut state: MutexGuard<'_, State>) -> bool {
        // Anything written to a deleted file would be lost.
        let must_open = state.file.as_ref().is_none_or(is_deleted);
        let opened = if must_open { state.begin(open(&self.path)) } else { Ok(()) };
        let path = self.path.display();
        let Err(error) = opened.and_then(|()| state.drain()) else { return true };
        if let Some(Unwritten { buffered, lost }) = state.note_failure() {
            drop(state);
            (self.report)(&format!(
                "cannot write the log file {path}: {error}; {lost} lines are lost, and {buffered} are buffered"
            ));
        }
        false
    }

    /// Ends a failure, and reports its losses if it had any.
    fn recover(&self) {
        let mut state = self.state();
        let lost = state.lost - state.lost_before;
        state.reported = None;
        state.lost_before = state.lost;
        drop(state);
        if lost > 0 {
            (self.report)(&format!("{lost} log lines were lost while {} could not be written", self.path.display()));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reload for LogFile {
    fn reload(&self) -> Result<Option<String>, String> {
        let own = self.state().file.as_ref().and_then(|file| file_id(file.metadata()));
        let has_moved = own.is_none() || own != file_id(fs::metadata(&self.path));
        // Open without holding the lock, which every logging thread needs.
        let opened = has_moved.then(|| open(&self.path));
        let mut state = self.state();
        let is_new = opened.is_some_and(|opened| state.begin(opened).is_ok());
        if !self.flush(state) {
            return Ok(None);
        }
        self.recover();
        let opened =
            || format!("opened a new log file at {} because the old one was moved or deleted", self.path.display());
        Ok(is_new.then(opened))
    }
}

impl State {
    fn unwritten(&self) -> Unwritten {
        Unwritten { buffered: self.waiting.len(), lost: self.lost }
    }

    /// Records a failed write. Returns the unwritten lines if a report is due.
    fn note_failure(&mut self) -> Option<Unwritten> {
        if self.is_closed {
            self.lost += std::mem::take(&mut self.waiting).len() as u64;
            self.is_torn |= self.written > 0;
            (self.waiting_bytes, self.written) = (0, 0);
        }
        let now = self.unwritten();
        let is_due = |(at, last): (Instant, _)| last != now && (self.is_closed || at.elapsed() >= REPORT_INTERVAL);
        self.reported.is_none_or(is_due).then(|| self.reported.insert((Instant::now(), now)).1)
    }

    /// Switches to the new file if it could be opened. Otherwise keeps the old one, unless that was deleted.
    fn begin(&mut self, opened: io::Result<File>) -> io::Result<()> {
        match opened {
            // Restart a partly written event, so that one file has all of it.
            Ok(file) => (self.file, self.written, self.is_torn) = (Some(file), 0, false),
            Err(error) => {
                self.file.take_if(|file| is_deleted(file));
                return Err(error);
            }
        }
        Ok(())
    }

    /// Writes the buffered events.
    fn drain(&mut self) -> io::Result<()> {
        while let Some(event) = self.waiting.front() {
            let Some(file) = &mut self.file else { return Err(io::ErrorKind::NotFound.into()) };
            if self.is_torn {
                file.write_all(b"\n")?;
                self.is_torn = false;
            }
            match file.write(&event[self.written..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            if self.written == event.len() {
                (self.waiting_bytes, self.written) = (self.waiting_bytes - event.len(), 0);
                self.waiting.pop_front();
            }
        }
        Ok(())
    }
}

/// Only its owner may read a new file, because every log can name keys.
fn open(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    // A pipe without a reader must not block.
    let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    OpenOptions::new().create(true).append(true).mode(0o600).custom_flags(flags).open(path)
}

pub(super) fn to_stderr(report: &str) {
    // Standard error may be closed too; then the failure goes unreported.
    let _ = writeln!(io::stderr(), "quorate: {report}");
}

/// Returns whether a regular file ends within a line.
fn is_torn(path: &Path) -> bool {
    let last = fs::metadata(path).ok().filter(fs::Metadata::is_file).and_then(|file| file.len().checked_sub(1));
    let mut byte = [0];
    last.is_some_and(|last| File::open(path).and_then(|file| file.read_exact_at(&mut byte, last)).is_ok())
        && byte != *b"\n"
}

fn is_deleted(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

/// Returns a file's device and inode, which a rename does not change.
fn file_id(metadata: io::Result<fs::Metadata>) -> Option<(u64, u64)> {
    metadata.ok().map(|metadata| (metadata.dev(), metadata.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &Path) -> String {
        fs::read_to_string(path).expect("reads")
    }

    #[test]
    fn no_line_is_lost_when_the_file_is_moved_truncated_or_deleted_with_its_directory() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("logs/quorate.log");
        let log = LogFile::open(&path, to_stderr).expect("it makes the directory");
        log.write(b"one\n");
        let moved = root.path().join("quorate.log.1");
        fs::rename(&path, &moved).expect("moves");
        log.write(b"two\n");
        assert!(log.reload().is_ok_and(|change| change.is_some()));
        assert_eq!(log.reload(), Ok(None));
        log.write(b"three\n");
        assert_eq!((read(&moved), read(&path)), ("one\ntwo\n".into(), "three\n".into()));

        File::create(&path).expect("cuts");
        log.write(b"four\n");
        assert_eq!(read(&path), "four\n");

        fs::remove_dir_all(root.path().join("logs")).expect("deletes");
        log.write(b"five\n");
        assert_eq!(read(&path), "five\n");
    }

    #[test]
    fn lines_are_buffered_up_to_a_limit_while_the_file_is_unwritable() {
        static REPORT: Mutex<String> = Mutex::new(String::new());
        let root = tempfile::tempdir().expect("a directory");
        let (directory, path) = (root.path().join("logs"), root.path().join("logs/quorate.log"));
        let log = LogFile::open(&path, |report| *REPORT.lock().expect("free") = report.into()).expect("opens");
        fs::remove_dir_all(&directory).expect("deletes");
        fs::write(&directory, "a file in its place").expect("writes");
        let line = [b'x'; 1_024];
        for _ in 0..WAITING_BYTES_MAX / line.len() + 3 {
            log.write(&line);
        }
        assert_eq!(log.reload(), Ok(None));
        assert_eq!(log.unwritten(), Unwritten { buffered: WAITING_BYTES_MAX / line.len(), lost: 3 });
        fs::remove_file(&directory).expect("deletes");
        log.reload().expect("good");
        let report = REPORT.lock().expect("free").clone();
        assert!(report.starts_with("3 log lines were lost"), "{report}");
        assert_eq!(read(&path).len(), WAITING_BYTES_MAX);
    }

    #[test]
    fn a_partly_written_event_is_complete_in_the_next_file() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("quorate.log");
        let full = OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
        let mut state = State { file: Some(full), written: 2, ..State::default() };
        state.waiting.push_back(b"one\n".to_vec());
        state.waiting_bytes = 4;
        assert_eq!(state.drain().expect_err("it is full").kind(), io::ErrorKind::StorageFull);
        state.begin(open(&path)).expect("opens");
        state.drain().expect("writes");
        assert_eq!((read(&path).as_str(), state.waiting_bytes), ("one\n", 0));
    }

    #[test]
    fn a_line_that_an_earlier_process_has_torn_does_not_corrupt_the_next() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("quorate.log");
        for (before, after) in [("", "two\n"), ("on", "on\ntwo\n"), ("one\n", "one\ntwo\n")] {
            fs::write(&path, before).expect("writes");
            LogFile::open(&path, to_stderr).expect("opens").write(b"two\n");
            assert_eq!(read(&path), after);
        }
    }

    #[test]
    fn a_path_that_cannot_be_a_file_is_refused_at_the_start() {
        let root = tempfile::tempdir().expect("a directory");
        let message = LogFile::open(root.path(), to_stderr).expect_err("it is a directory").to_string();
        assert!(message.contains(root.path().to_str().expect("text")), "{message}");
    }
}
