//! The work that a batch may still do, and the reason why it is discarded.

use std::cell::{Cell, OnceCell};

use crate::error::Error;

/// The result of a command in a batch that will be discarded.
const EXHAUSTED: Error = Error::fixed("ERR the request exceeds a limit");

/// The reason why a batch is discarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Excess {
    Work,
    /// The pages of large collections exceed the limit on reads.
    ReadBytes,
    WrittenBytes,
    ReplyBytes,
    /// A page is missing or malformed.
    Damaged,
    /// A transaction or script has met an error that Redis does not have.
    Rejected(Error),
}

/// Once a limit is exceeded, it stays so.
pub(crate) struct Budget {
    work_left: Cell<usize>,
    excess: OnceCell<Excess>,
    /// True within a transaction or a script.
    pub(crate) is_atomic: Cell<bool>,
}

impl Budget {
    pub(crate) const fn new(work: usize) -> Self {
        Self { work_left: Cell::new(work), excess: OnceCell::new(), is_atomic: Cell::new(false) }
    }

    pub(crate) fn charge(&self, work: usize) -> Result<(), Error> {
        match self.work_left().checked_sub(work) {
            Some(left) => self.work_left.set(left),
            None => self.exceed(Excess::Work),
        }
        if self.is_exhausted() { Err(EXHAUSTED) } else { Ok(()) }
    }

    pub(crate) const fn work_left(&self) -> usize {
        self.work_left.get()
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.excess.get().is_some()
    }

    pub(crate) fn exceed(&self, excess: Excess) {
        self.work_left.set(0);
        self.excess.get_or_init(|| excess);
    }

    /// Marks an error as one that Redis does not have, and returns it. Applications do not expect a transaction or
    /// script to stop halfway because of such an error, so it discards them.
    pub(crate) fn reject(&self, error: Error) -> Error {
        if self.is_atomic.get() {
            self.exceed(Excess::Rejected(error.clone()));
        }
        error
    }

    pub(crate) fn excess(&self) -> Option<&Excess> {
        self.excess.get()
    }
}
