//! The hash chain of the audit log. Each line starts with the SHA-256 of the line before it, without its line break, and
//! with its own number in the chain. They come first, so that a line that a crash has cut short still has them.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use sha2::{Digest as _, Sha256};

/// The bytes at the end of the log in which its last line is looked for first.
const TAIL_BYTES: u64 = 64 * 1_024;

/// A line's link to its predecessor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The hash of the previous line in hexadecimal; zeros at the start of a chain.
    pub previous: String,
    /// The line's number in the chain, from 1.
    pub number: u64,
}

impl Link {
    /// Returns the link of a chain's first line.
    pub fn first() -> Self {
        Self { previous: "0".repeat(64), number: 1 }
    }

    /// Returns the link of the line after `line`, which has this number.
    pub fn after(line: &[u8], number: u64) -> Self {
        let previous = Sha256::digest(line).iter().map(|byte| format!("{byte:02x}")).collect();
        Self { previous, number: number.saturating_add(1) }
    }

    /// Returns the text with which a line starts.
    fn prefix(&self) -> String {
        format!(r#"{{"prev":"{}","seq":{},"#, self.previous, self.number)
    }

    /// Returns true for a line that a crash has ended within this link.
    pub fn is_cut_short(&self, line: &[u8]) -> bool {
        !line.is_empty() && self.prefix().as_bytes().starts_with(line)
    }

    /// Parses the start of a line.
    pub fn of(line: &[u8]) -> Option<Self> {
        let (previous, rest) = line.strip_prefix(br#"{"prev":""#)?.split_at_checked(64)?;
        let rest = rest.strip_prefix(br#"","seq":"#)?;
        let number = str::from_utf8(&rest[..rest.iter().position(|byte| *byte == b',')?]).ok()?.parse().ok()?;
        previous
            .iter()
            .all(u8::is_ascii_hexdigit)
            .then(|| Self { previous: String::from_utf8_lossy(previous).into(), number })
    }
}

/// The end of a node's chain.
#[derive(Debug)]
pub(super) struct Chain {
    /// The link of the next line.
    pub(super) next: Link,
    /// A file beside the log with a copy of `next`, for a restart after the log was rotated or cut.
    saved: File,
}

impl Chain {
    /// Continues after the line that was last written to a log.
    pub(super) fn resume(log: &Path) -> io::Result<Self> {
        if !log.metadata().map_or(true, |file| file.is_file()) {
            return Err(io::Error::other("it must be a regular file"));
        }
        let path = log.with_file_name(format!(".{}.chain", log.file_name().unwrap_or_default().display()));
        let saved = File::options().write(true).create(true).truncate(false).mode(0o600).open(&path)?;
        let known = Link::of(&std::fs::read(&path)?).unwrap_or_else(Link::first);
        let next = match last_line(log)?.map(|line| (Link::of(&line), line)) {
            // After a crash the copy may be behind.
            Some((Some(link), line)) if link.number >= known.number => Link::after(&line, link.number),
            Some((None, line)) if known.is_cut_short(&line) => Link::after(&line, known.number),
            Some((None, line)) => Link::after(&line, known.number.saturating_sub(1)),
            // If lines were lost or removed since, the gap must show.
            Some((Some(_), _)) | None => known,
        };
        let chain = Self { next, saved };
        chain.save();
        Ok(chain)
    }

    /// Returns a JSON object with the link as its first fields, as a line with its line break.
    pub(super) fn append(&mut self, object: &[u8]) -> Vec<u8> {
        let mut line = [self.next.prefix().as_bytes(), &object[1..]].concat();
        self.next = Link::after(&line, self.next.number);
        line.push(b'\n');
        line
    }

    /// Call it once the appended line is written.
    pub(super) fn save(&self) {
        // On a full disk the log itself reports the failure.
        let _ = self.saved.write_all_at(self.next.prefix().as_bytes(), 0);
    }
}

fn last_line(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let (length, mut wanted) = (file.metadata()?.len(), TAIL_BYTES);
    loop {
        let start = length.saturating_sub(wanted);
        let mut tail = vec![0; usize::try_from(length - start).map_err(io::Error::other)?];
        file.read_exact_at(&mut tail, start)?;
        let tail = tail.strip_suffix(b"\n").unwrap_or(&tail);
        match tail.iter().rposition(|byte| *byte == b'\n') {
            Some(end) => return Ok(Some(tail[end + 1..].into())),
            None if start == 0 => return Ok((length > 0).then(|| tail.into())),
            None => wanted *= 2,
        }
    }
}
