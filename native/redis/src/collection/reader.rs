//! Finds the pages that a batch needs, as `discovery` finds the keys of scripts. A page that has not been read looks
//! empty, and the batch goes on, so that one attempt finds many. Its result is discarded, and the next attempt reads them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::limits::{PROGRAM_KEYS_MAX, TRANSACTION_READ_BYTES_MAX};
use quorate_core::transaction::{Snapshot, StrongKey};

use crate::budget::{Budget, Excess};
use crate::error::Error;

/// The work that a missing page is charged. It soon ends an attempt whose script waits for an effect in a loop.
const MISS_WORK: usize = 50_000;

pub(crate) const DAMAGED: Error =
    Error::fixed("ERR a page of the collection is missing or malformed: delete the key, or restore it from a backup");

/// The pages that an attempt has used.
#[derive(Debug, Default)]
pub(crate) struct UsedPages {
    pub(crate) keys: BTreeSet<StrongKey>,
    /// Their approximate size.
    pub(crate) bytes: usize,
    /// True if the attempt must be repeated, because some had not been read.
    pub(crate) is_incomplete: bool,
}

/// The pages of one attempt. It may use those that other programs of the evaluation have read: they hold its roots too.
pub(crate) struct PageReader<'a> {
    snapshot: &'a Snapshot,
    pub(super) budget: &'a Budget,
    /// The pages that were read for the attempt, in order.
    read: &'a [StrongKey],
    /// The most pages that fit into its program, beside its named keys.
    pages_max: usize,
    used: RefCell<UsedPages>,
    has_missed: Cell<bool>,
}

impl<'a> PageReader<'a> {
    /// `keys` are those that were read for the snapshot, in order.
    pub(crate) fn new(snapshot: &'a Snapshot, keys: &'a [StrongKey], budget: &'a Budget) -> Self {
        let (others, read) = keys.split_at(keys.partition_point(|key| !key.is_reserved()));
        let pages_max = PROGRAM_KEYS_MAX.saturating_sub(others.len());
        Self { snapshot, budget, read, pages_max, used: RefCell::default(), has_missed: Cell::new(false) }
    }

    /// Returns a page of about `bytes`, or `None` if it does not exist.
    ///
    /// # Errors
    /// The attempt will be discarded, because the page has not been read or exceeds a limit.
    pub(super) fn find(&self, key: StrongKey, bytes: usize) -> Result<Option<&'a Bytes>, ()> {
        let page = self.snapshot.items.get(&key).map(|item| &item.value.bytes);
        let is_known = page.is_some() || self.read.binary_search(&key).is_ok();
        let mut used = self.used.borrow_mut();
        if used.keys.insert(key) {
            used.bytes += bytes;
        }
        if used.keys.len() > self.pages_max || used.bytes > TRANSACTION_READ_BYTES_MAX {
            self.budget.exceed(Excess::ReadBytes);
            return Err(());
        }
        if !is_known {
            self.has_missed.set(true);
            let _ = self.budget.charge(MISS_WORK);
            return Err(());
        }
        Ok(page)
    }

    pub(super) fn is_in_snapshot(&self, key: &StrongKey) -> bool {
        self.snapshot.items.contains_key(key)
    }

    /// Discards the batch: a command may already have acted on an empty page.
    pub(super) fn report_damage(&self) {
        self.budget.exceed(Excess::Damaged);
    }

    /// Ends the attempt.
    pub(crate) fn finish(&self) -> UsedPages {
        let is_incomplete = self.has_missed.get() && self.budget.excess() != Some(&Excess::ReadBytes);
        UsedPages { is_incomplete, ..self.used.take() }
    }
}
