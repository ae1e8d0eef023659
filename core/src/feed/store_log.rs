//! What one response has read of one store's log. The log is spread over the store's shards, whose number only their
//! pages reveal. A round reads a page of each.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::change_log::{LogPage, LogPosition};
use crate::hash::{SLICES, Slice};
use crate::id::Key;

/// The pages that have arrived in a round.
#[derive(Clone, Debug)]
struct Round {
    /// The slices that they cover, one bit each.
    slices: u64,
    rows: BTreeMap<LogPosition, Option<Key>>,
    /// No unread row of any shard precedes this position.
    complete_to: LogPosition,
    has_more: bool,
    is_trimmed: bool,
    is_lost: bool,
}

impl Round {
    const NEW: Self = Self {
        slices: 0,
        rows: BTreeMap::new(),
        complete_to: LogPosition::MAX,
        has_more: false,
        is_trimmed: false,
        is_lost: false,
    };
}

/// How a store has dropped rows that the reader had not passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    /// The rows are permanently gone.
    Trimmed,
    /// The reader's position was in a log that the store no longer has. Its writes are logged again when repaired.
    Lost,
}

#[derive(Clone, Debug)]
pub(super) struct StoreLog {
    /// The last row that has arrived, or `None` if only the newest position is wanted.
    pub(super) after: Option<LogPosition>,
    round: Option<Round>,
    slices_per_shard: u32,
    /// The last row before the first wanted key.
    start: LogPosition,
    /// The wanted keys in the order of their first rows, each with the last row before the next of them.
    keys: Vec<(Key, LogPosition)>,
    seen: BTreeSet<Key>,
    /// True once all shards have responded in a round.
    pub(super) is_reached: bool,
    /// True if the last round has left rows unread, or the store is about to log more.
    pub(super) has_more: bool,
    /// True if the last round has brought rows.
    pub(super) has_advanced: bool,
    pub(super) gap: Option<Gap>,
}

impl StoreLog {
    pub(super) fn new(after: Option<LogPosition>) -> Self {
        Self {
            after,
            round: None,
            slices_per_shard: SLICES.into(),
            start: after.unwrap_or_default(),
            keys: Vec::new(),
            seen: BTreeSet::new(),
            is_reached: false,
            has_more: false,
            has_advanced: false,
            gap: None,
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.round = Some(Round::NEW);
        self.has_advanced = false;
    }

    /// Returns a slice of each shard that has yet to respond in this round, as far as the shards are known.
    pub(super) fn missing_shards(&self) -> Vec<Slice> {
        let Some(round) = &self.round else { return Vec::new() };
        let shards = round.slices.count_zeros().div_ceil(self.slices_per_shard) as usize;
        // Shards take the slices in turn, so the next few belong to different ones.
        Slice::all().filter(|slice| round.slices & 1 << slice.number() == 0).take(shards).collect()
    }

    /// Adds the response to the query for a slice. A failure ends the round.
    pub(super) fn take(&mut self, slice: Slice, page: Option<LogPage>, prefix: &str) {
        let Some(mut round) = self.round.take() else { return };
        let Some(page) = page.filter(|page| page.slices & 1 << slice.number() != 0) else { return };
        self.slices_per_shard = page.slices.count_ones();
        round.slices |= page.slices;
        round.rows.extend(page.rows);
        round.complete_to = round.complete_to.min(page.complete_to);
        round.has_more |= page.has_more;
        round.is_trimmed |= page.is_trimmed;
        round.is_lost |= page.is_lost;
        if round.slices == u64::MAX {
            self.end_round(round, prefix);
        } else {
            self.round = Some(round);
        }
    }

    fn end_round(&mut self, round: Round, prefix: &str) {
        if round.is_lost {
            // Positions in the former log say nothing about this one, so it is read from its start.
            let from_start = Self::new(Some(LogPosition::default()));
            *self = Self { is_reached: true, has_more: true, has_advanced: true, gap: Some(Gap::Lost), ..from_start };
            return;
        }
        self.is_reached = true;
        self.has_more = round.has_more;
        if round.is_trimmed {
            self.gap.get_or_insert(Gap::Trimmed);
        }
        // A consumer that starts now lists the keys next, and so needs no earlier row.
        let end = if self.after.is_some() { round.complete_to } else { LogPosition::MAX };
        for (position, key) in round.rows.into_iter().take_while(|(position, _)| *position <= end) {
            self.add_row(position, key.filter(|key| key.as_str().starts_with(prefix)));
        }
    }

    fn add_row(&mut self, position: LogPosition, wanted: Option<Key>) {
        self.after = Some(position);
        self.has_advanced = true;
        match (wanted, self.keys.last_mut()) {
            (Some(key), _) if self.seen.insert(key.clone()) => self.keys.push((key, position)),
            (_, Some((_, last))) => *last = position,
            (_, None) => self.start = position,
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.iter().map(|(key, _)| key)
    }

    /// Returns the last row that a cursor may pass once some keys are done, and `true` if a row that has arrived follows.
    pub(super) fn passable(&self, done: &BTreeSet<Key>) -> (LogPosition, bool) {
        let mut last = self.start;
        for (key, position) in &self.keys {
            if !done.contains(key) {
                return (last, true);
            }
            last = *position;
        }
        (last, false)
    }
}
