//! The log: entries in order, and who votes on them. Keeps the last entries in memory; the caller writes them to its disk.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Seats;

/// The number of an election. At most one leader has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(pub u64);

/// The number of an entry. The first one is 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Index(pub u64);

impl Index {
    /// The next index.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The index before; 0 has none.
    #[must_use]
    pub const fn before(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An entry, named by its term and index. Two logs that have a point in common are equal up to there. The greater of two
/// last points belongs to the more up-to-date log (section 5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Point {
    /// The term of the leader that made the entry.
    pub term: Term,
    /// Its index.
    pub index: Index,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that made it.
    pub term: Term,
    /// Its content.
    pub content: Payload,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing: the first entry of every leader. Once it is committed, so are all entries before it.
    Empty,
    /// The seats from here on.
    Seats(Seats),
    /// A command for the state machine of the caller.
    Command(Bytes),
}

impl Entry {
    /// About its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match &self.content {
            Payload::Empty => 8,
            Payload::Seats(seats) => 64 * seats.len(),
            Payload::Command(command) => 8 + command.len(),
        }
    }
}

/// The changes that the disk does not have yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsaved {
    /// The first entry that is new or was replaced.
    pub from: Index,
    /// The last entry that the disk had. Those after the end of the log must be removed there.
    pub upto: Index,
}

/// The entries after some point.
#[derive(Clone, Debug)]
pub struct Log {
    /// The last entry that is not here any more. It is committed.
    start: Point,
    entries: VecDeque<Entry>,
    /// For each entry, the bytes of all entries before it, dropped ones included.
    offsets: VecDeque<u64>,
    /// The offset of the next entry.
    end: u64,
    /// The seats as of `start`, and those of each entry that changed them.
    seats: Vec<(Index, Seats)>,
    unsaved: Option<Index>,
    /// The last entry that the disk has.
    saved: Index,
}

impl Log {
    /// A log as the disk has it.
    #[must_use]
    pub fn new(start: Point, seats: Seats, entries: Vec<Entry>) -> Self {
        let seats = Vec::from([(start.index, seats)]);
        let offsets = VecDeque::new();
        let mut log =
            Self { start, entries: VecDeque::new(), offsets, end: 0, seats, unsaved: None, saved: start.index };
        entries.into_iter().for_each(|entry| log.push(entry));
        (log.unsaved, log.saved) = (None, log.last().index);
        log
    }

    /// The last entry that was dropped.
    #[must_use]
    pub const fn start(&self) -> Point {
        self.start
    }

    /// The last entry.
    #[must_use]
    pub fn last(&self) -> Point {
        let length = u64::try_from(self.entries.len()).expect("a length fits 64 bits");
        let term = self.entries.back().map_or(self.start.term, |entry| entry.term);
        Point { term, index: Index(self.start.index.0 + length) }
    }

    /// The bytes of all entries, about.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes_after(self.start.index)
    }

    /// The bytes of the entries after an index, about.
    #[must_use]
    pub fn bytes_after(&self, index: Index) -> usize {
        let first = self.place(index.max(self.start.index).next()).and_then(|place| self.offsets.get(place));
        first.map_or(0, |offset| usize::try_from(self.end - offset).unwrap_or(usize::MAX))
    }

    /// The first index after which the entries have at most so many bytes.
    #[must_use]
    pub fn start_of_last(&self, bytes: usize) -> Index {
        let before = self.offsets.partition_point(|offset| self.end - offset > bytes as u64);
        Index(self.start.index.0 + before as u64)
    }

    fn place(&self, index: Index) -> Option<usize> {
        usize::try_from(index.0.checked_sub(self.start.index.0 + 1)?).ok()
    }

    /// An entry, if it is here.
    #[must_use]
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.place(index)?)
    }

    /// The term of an entry that is here, or of the last one that was dropped.
    #[must_use]
    pub fn term(&self, index: Index) -> Option<Term> {
        if index == self.start.index { Some(self.start.term) } else { self.get(index).map(|entry| entry.term) }
    }

    /// True if the log has this entry, or had it.
    #[must_use]
    pub fn has(&self, point: Point) -> bool {
        point.index < self.start.index || self.term(point.index) == Some(point.term)
    }

    /// The entries from an index on, with their indices.
    pub fn from(&self, index: Index) -> impl Iterator<Item = (Index, &Entry)> {
        let first = index.max(self.start.index.next());
        let place = self.place(first).unwrap_or(0).min(self.entries.len());
        (first.0..).map(Index).zip(self.entries.range(place..))
    }

    /// Adds an entry at the end.
    pub(super) fn push(&mut self, entry: Entry) {
        let index = self.last().index.next();
        if let Payload::Seats(seats) = &entry.content {
            self.seats.push((index, seats.clone()));
        }
        self.offsets.push_back(self.end);
        self.end += entry.bytes() as u64;
        self.entries.push_back(entry);
        self.unsaved = Some(self.unsaved.map_or(index, |from| from.min(index)));
    }

    /// Removes all entries from an index on, with the seats that they named.
    pub(super) fn cut(&mut self, from: Index) {
        let place = self.place(from).expect("dropped entries are committed, and never cut");
        self.entries.truncate(place);
        self.end = self.offsets.drain(place..).next().unwrap_or(self.end);
        self.seats.retain(|(index, _)| *index < from);
        self.unsaved = Some(self.unsaved.map_or(from, |known| known.min(from)));
    }

    /// Drops the entries up to an index, which is included.
    pub(super) fn drop_upto(&mut self, upto: Index) {
        while self.start.index < upto
            && let Some(entry) = self.entries.pop_front()
        {
            self.offsets.pop_front();
            self.start = Point { term: entry.term, index: self.start.index.next() };
        }
        while self.seats.get(1).is_some_and(|(index, _)| *index <= self.start.index) {
            self.seats.remove(0);
        }
        self.seats[0].0 = self.start.index;
    }

    /// The seats that count: those of the last entry that names any, committed or not (section 6).
    #[must_use]
    pub fn seats(&self) -> &Seats {
        &self.seats.last().expect("those as of the start").1
    }

    /// The entry that named the seats that count.
    #[must_use]
    pub fn seats_since(&self) -> Index {
        self.seats.last().expect("those as of the start").0
    }

    /// The seats as of an entry.
    #[must_use]
    pub fn seats_at(&self, index: Index) -> &Seats {
        let (first, later) = self.seats.split_first().expect("those as of the start");
        later.iter().rfind(|(since, _)| *since <= index).map_or(&first.1, |(_, seats)| seats)
    }

    /// The seats as of an entry, and those that later entries name.
    pub fn seats_from(&self, index: Index) -> impl Iterator<Item = &Seats> {
        let later = self.seats.iter().filter(move |(since, _)| *since > index).map(|(_, seats)| seats);
        core::iter::once(self.seats_at(index)).chain(later)
    }

    /// The changes since the last call. The caller is about to write them.
    pub fn take_unsaved(&mut self) -> Option<Unsaved> {
        let from = self.unsaved.take()?;
        let last = self.last().index;
        let upto = core::mem::replace(&mut self.saved, last);
        Some(Unsaved { from, upto })
    }

    /// True if there are such changes.
    #[must_use]
    pub const fn is_unsaved(&self) -> bool {
        self.unsaved.is_some()
    }
}
