//! Log destinations: standard error, the systemd journal, or a file.

use std::env;
use std::io::{self, Write};
use std::sync::Arc;

use rustix::fs::fstat;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::file::LogFile;

/// The variable in which systemd passes the device and inode of the stream that is connected to the journal.
const JOURNAL_STREAM: &str = "JOURNAL_STREAM";

/// A destination for log lines.
#[derive(Clone, Debug)]
pub(super) enum Destination {
    Stderr,
    /// Standard error, read by systemd. Each line starts with its priority, and the journal adds the timestamp.
    Journal,
    File(Arc<LogFile>),
}

impl Destination {
    /// Returns `Journal` if standard error is connected to the journal, and `Stderr` otherwise.
    pub(super) fn of_stderr() -> Self {
        let Some(stream) = env::var(JOURNAL_STREAM).ok() else { return Self::Stderr };
        let is_journal =
            fstat(io::stderr()).is_ok_and(|stderr| stream == format!("{}:{}", stderr.st_dev, stderr.st_ino));
        if is_journal { Self::Journal } else { Self::Stderr }
    }
}

impl<'a> MakeWriter<'a> for Destination {
    type Writer = Event<'a>;

    fn make_writer(&'a self) -> Event<'a> {
        Event { destination: self, level: Level::INFO }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Event<'a> {
        Event { destination: self, level: *metadata.level() }
    }
}

/// The writer for one event, which arrives in a single write.
pub(super) struct Event<'a> {
    destination: &'a Destination,
    level: Level,
}

impl Write for Event<'_> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        match self.destination {
            Destination::Stderr => io::stderr().write_all(text)?,
            Destination::Journal => io::stderr().write_all(&marked(self.level, text))?,
            Destination::File(file) => file.write(text),
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prefixes each line with its priority, as specified in sd-daemon(3).
pub(super) fn marked(level: Level, text: &[u8]) -> Vec<u8> {
    let priority: &[u8] = match level {
        Level::ERROR => b"<3>",
        Level::WARN => b"<4>",
        Level::INFO => b"<6>",
        _ => b"<7>",
    };
    text.split_inclusive(|byte| *byte == b'\n').flat_map(|line| [priority, line].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_has_the_priority_of_its_event() {
        for (level, text, expected) in [
            (Level::ERROR, "one\n", "<3>one\n"),
            (Level::WARN, "one\ntwo\n", "<4>one\n<4>two\n"),
            (Level::INFO, "one", "<6>one"),
            (Level::TRACE, "", ""),
        ] {
            assert_eq!(marked(level, text.as_bytes()), expected.as_bytes(), "{text:?}");
        }
    }
}
