//! Listing in key order. Neighbouring keys lie in different slices, so a response is built in two steps:
//!
//! 1. A quorum of the owners of each slice scans a short *run* of its key index. The runs are merged into candidates.
//!    **Only those before the end of every unfinished run are complete**: beyond it, a slice may have more keys.
//! 2. The next candidates are looked up by a quorum, like a page in ring order. That decides which of them
//!    have a value.
//!
//! Runs overshoot the response, so they hold only keys: no value is read for a key that is far from its turn.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::request::{IndexRun, ReadBudget, Scope, WalkPage, WalkRequest};
use super::{Detail, KeyRange, ListPage, ListRequest, ListedKey};
use crate::hash::{SLICES, Slice};
use crate::id::Key;
use crate::limits;
use crate::time::Time;

/// A key that some owner has an object for.
#[derive(Clone, Debug)]
enum Candidate {
    Unread,
    /// It is deleted or expired.
    Absent,
    Found(ListedKey),
}

/// A scan in key order that collects the keys of one client response, as many as the limits allow.
#[derive(Clone, Debug)]
pub struct SortedWalk {
    /// The template for page requests.
    request: ListRequest,
    /// The rest of each unfinished run.
    runs: BTreeMap<Slice, KeyRange>,
    /// The scanned keys after `after`.
    candidates: BTreeMap<Key, Candidate>,
    /// The last key that is decided, along with all before it.
    after: Option<Key>,
    found: Vec<ListedKey>,
    keys_max: usize,
    pages_max: usize,
    budget: ReadBudget,
    absent: usize,
    until: Time,
}

impl SortedWalk {
    /// Starts a scan of a range. Of `request`, only the detail, the row limit and the timeout apply.
    #[must_use]
    pub fn new(request: &ListRequest, range: &KeyRange, keys_max: usize, now: Time) -> Self {
        let ListRequest { detail, rows_max, timeout, .. } = *request;
        Self {
            request: ListRequest { detail, rows_max, timeout, ..ListRequest::all() },
            runs: Slice::all().filter(|_| !range.is_empty()).map(|slice| (slice, range.clone())).collect(),
            candidates: BTreeMap::new(),
            after: None,
            found: Vec::new(),
            keys_max,
            pages_max: SLICES.into(),
            budget: ReadBudget::default(),
            absent: 0,
            until: now + limits::SORTED_TIME_MAX,
        }
    }

    /// Limits the pages with values that are read at a time, which bounds their memory.
    #[must_use]
    pub fn with_value_pages_max(self, pages: usize) -> Self {
        if self.request.detail == Detail::Values { Self { pages_max: pages.max(1), ..self } } else { self }
    }

    /// Returns the requests to make concurrently, or none if the response is complete. Wait for all of them before the
    /// next call.
    #[must_use]
    pub fn next(&self, now: Time) -> Vec<WalkRequest> {
        let is_spent = self.budget.is_spent() || now >= self.until;
        if self.found.len() >= self.keys_max || self.after.is_some() && is_spent {
            return Vec::new();
        }
        let reads = self.reads();
        if reads.is_empty() { self.scans() } else { reads }
    }

    /// Returns the number of further candidates that the response probably needs. It doubles while they are absent.
    fn wanted(&self) -> usize {
        (self.keys_max - self.found.len()).max(self.absent)
    }

    /// Returns a condition for the keys that no unfinished run can precede.
    fn is_complete(runs: &BTreeMap<Slice, KeyRange>) -> impl Fn(&Key) -> bool {
        let end = runs.values().map(|rest| rest.bounds().0).min();
        move |key| end.is_none_or(|end| key.as_str() < end)
    }

    /// Returns the requests that read the next complete candidates.
    fn reads(&self) -> Vec<WalkRequest> {
        let (is_complete, count) = (Self::is_complete(&self.runs), self.wanted().min(self.budget.affordable()));
        let next = self.candidates.iter().take_while(|(key, _)| is_complete(key)).take(count);
        let unread = next.filter(|(_, state)| matches!(state, Candidate::Unread)).map(|(key, _)| key);
        WalkRequest::of_keys(&self.request, unread, self.pages_max, &Arc::default())
    }

    /// Returns the requests that continue the runs which end too early for the response.
    fn scans(&self) -> Vec<WalkRequest> {
        let last = self.candidates.keys().nth(self.wanted());
        let share = u32::try_from(self.wanted().div_ceil(SLICES.into())).unwrap_or(u32::MAX);
        let rows_max = share.saturating_add(share / 2).min(limits::INDEX_RUN_ROWS_MAX).min(self.request.rows_max);
        let short = self.runs.iter().filter(|(_, rest)| last.is_none_or(|last| rest.bounds().0 <= last.as_str()));
        let scan = |(slice, rest): (&Slice, &KeyRange)| {
            let request = ListRequest { from: slice.first(), detail: Detail::Keys, rows_max, ..self.request.clone() };
            WalkRequest::Keys(request, Scope::Index(rest.clone()))
        };
        short.map(scan).collect()
    }

    /// Adds the page that a request has returned. A request that has failed is part of the next call of [`Self::next`].
    pub fn take(&mut self, request: &WalkRequest, page: WalkPage) {
        match (request, page) {
            (WalkRequest::Keys(_, Scope::Index(range)), WalkPage::Index(run)) => {
                self.take_run(request.slice(), range, run);
            }
            (WalkRequest::Keys(_, Scope::Keys(keys, _)), WalkPage::Keys(page)) => self.take_objects(keys, page),
            _ => {}
        }
        let is_complete = Self::is_complete(&self.runs);
        while self.found.len() < self.keys_max
            && let Some(first) = self.candidates.first_entry()
            && is_complete(first.key())
            && !matches!(first.get(), Candidate::Unread)
        {
            let (key, state) = first.remove_entry();
            match state {
                Candidate::Found(found) => self.found.push(found),
                Candidate::Absent | Candidate::Unread => self.absent += 1,
            }
            self.after = Some(key);
        }
    }

    fn take_run(&mut self, slice: Slice, range: &KeyRange, run: IndexRun) {
        let last = if run.is_finished { None } else { run.keys.last() };
        match last.map(|last| range.clone().after(last)).filter(|rest| !rest.is_empty()) {
            Some(rest) => self.runs.insert(slice, rest),
            None => self.runs.remove(&slice),
        };
        for key in run.keys {
            self.candidates.insert(key, Candidate::Unread);
        }
    }

    fn take_objects(&mut self, keys: &[Key], page: ListPage) {
        let read = self.budget.spend(keys, &page);
        let mut found: BTreeMap<Key, ListedKey> = page.found.into_iter().map(|one| (one.key.clone(), one)).collect();
        for key in read {
            if let Some(state @ Candidate::Unread) = self.candidates.get_mut(key) {
                *state = found.remove(key).map_or(Candidate::Absent, Candidate::Found);
            }
        }
    }

    /// Returns `true` once the response advances the cursor.
    #[must_use]
    pub const fn has_progressed(&self) -> bool {
        self.after.is_some()
    }

    /// Returns the collected keys, and the key after which to continue unless the range is exhausted. Call it only
    /// after progress, or once [`Self::next`] returns no request.
    #[must_use]
    pub fn finish(self) -> (Vec<ListedKey>, Option<Key>) {
        let has_more =
            !self.runs.is_empty() || self.candidates.values().any(|state| !matches!(state, Candidate::Absent));
        (self.found, self.after.filter(|_| has_more))
    }
}
