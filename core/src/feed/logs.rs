//! One round of reading the logs of a region. A store's log is spread over its shards, whose number only the responses
//! reveal.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::cursor::Cursor;
use crate::change_log::{LogPage, LogPosition, LogQuery};
use crate::hash::Slice;
use crate::id::{Key, NodeId};
use crate::limits;
use crate::listing::{ListError, SortedRequest};
use crate::node::RoutingSnapshot;

/// The time to wait for a store, unless the others are too few for a quorum.
const PATIENCE: Duration = Duration::from_millis(300);
/// The same if missing a store brings a cursor closer to [`FeedError::Gaps`](super::FeedError::Gaps).
const LONG_PATIENCE: Duration = Duration::from_millis(1_500);

/// What the shards of one store have returned.
#[derive(Clone, Debug)]
pub(super) struct StoreLog {
    after: Option<LogPosition>,
    /// The slices that are covered, and the number in one shard.
    slices: u64,
    per_shard: u32,
    has_failed: bool,
    rows: BTreeMap<LogPosition, Option<Key>>,
    complete_to: LogPosition,
    pub(super) has_more: bool,
    pub(super) is_trimmed: bool,
    pub(super) is_lost: bool,
}

impl StoreLog {
    /// Yields the rows that no unread row of another shard can precede.
    pub(super) fn rows(&self) -> impl Iterator<Item = (LogPosition, Option<&Key>)> {
        // A consumer that starts now lists the keys next, and so needs no earlier row.
        let end = if self.after.is_some() { self.complete_to } else { LogPosition::MAX };
        self.rows.range(..=end).map(|(position, key)| (*position, key.as_ref())).filter(|_| !self.is_lost)
    }
}

/// The logs of all owners in a region.
#[derive(Clone, Debug)]
pub(super) struct Logs {
    stores: BTreeMap<NodeId, StoreLog>,
    rows_max: u32,
    patience: Duration,
    is_patient: bool,
}

impl Logs {
    /// Starts a round after a cursor, or for the newest positions. About `rows` are wanted from each shard.
    pub(super) fn new(routing: &RoutingSnapshot, cursor: Option<&Cursor>, rows: usize) -> Self {
        let log = |node: &NodeId| StoreLog {
            after: cursor.map(|cursor| cursor.entry(node).position),
            slices: 0,
            per_shard: u64::BITS,
            has_failed: routing.down.contains(node),
            rows: BTreeMap::new(),
            complete_to: LogPosition::MAX,
            has_more: false,
            is_trimmed: false,
            is_lost: false,
        };
        let owners = routing.rings.ring().owners();
        let rows_max = rows.min(limits::FEED_ROUND_ROWS / owners.len().max(1)).max(limits::FEED_PAGE_ROWS_MIN) as u32;
        Self {
            stores: owners.iter().map(|owner| (owner.node.clone(), log(&owner.node))).collect(),
            rows_max,
            patience: if cursor.is_none_or(|cursor| cursor.has_gaps(routing)) { LONG_PATIENCE } else { PATIENCE },
            is_patient: false,
        }
    }

    /// Returns the next requests, or none if the round is complete.
    pub(super) fn next(
        &mut self,
        routing: &RoutingSnapshot,
        timeout: Duration,
    ) -> Result<Vec<SortedRequest>, ListError> {
        let requests = self.requests(if self.is_patient { timeout } else { self.patience.min(timeout) });
        let Some(error) = requests.is_empty().then(|| self.missed_quorum(routing)).flatten() else {
            return Ok(requests);
        };
        if core::mem::replace(&mut self.is_patient, true) {
            return Err(error);
        }
        self.stores.iter_mut().for_each(|(node, log)| log.has_failed = routing.down.contains(node));
        self.next(routing, timeout)
    }

    fn requests(&self, timeout: Duration) -> Vec<SortedRequest> {
        let mut requests = Vec::new();
        for (node, log) in self.stores.iter().filter(|(_, log)| !log.has_failed) {
            // Shards take the slices in turn, so the next few belong to different ones.
            let shards = log.slices.count_zeros().div_ceil(log.per_shard) as usize;
            let slices = Slice::all().filter(|slice| log.slices & 1 << slice.number() == 0).take(shards);
            let query = LogQuery { after: log.after, rows_max: self.rows_max };
            requests.extend(slices.map(|slice| SortedRequest::of_log(node.clone(), slice, query, timeout)));
        }
        requests
    }

    /// Adds a node's response to the query for a slice, or its failure.
    pub(super) fn take(&mut self, node: &NodeId, slice: Slice, page: Option<LogPage>) {
        let Some(log) = self.stores.get_mut(node) else { return };
        let Some(page) = page.filter(|page| page.slices & 1 << slice.number() != 0) else {
            log.has_failed = true;
            return;
        };
        (log.slices, log.per_shard) = (log.slices | page.slices, page.slices.count_ones());
        log.rows.extend(page.rows);
        log.complete_to = log.complete_to.min(page.complete_to);
        log.has_more |= page.has_more;
        log.is_trimmed |= page.is_trimmed;
        log.is_lost |= page.is_lost;
    }

    /// Yields the stores all of whose shards have responded.
    pub(super) fn reached(&self) -> impl Iterator<Item = (&NodeId, &StoreLog)> {
        self.stores.iter().filter(|(_, log)| log.slices == u64::MAX)
    }

    pub(super) fn has_reached_all(&self) -> bool {
        self.reached().count() == self.stores.len()
    }

    /// Returns the error for the first arc of which fewer than R owners have responded.
    fn missed_quorum(&self, routing: &RoutingSnapshot) -> Option<ListError> {
        if self.has_reached_all() {
            return None;
        }
        let ring = routing.rings.ring();
        Slice::all().flat_map(|slice| ring.arcs_of(slice)).find_map(|(_, owners)| {
            let is_missing = |node: &&NodeId| self.stores.get(*node).is_none_or(|log| log.slices != u64::MAX);
            let able = (owners.len() - owners.iter().filter(is_missing).count()) as u8;
            let needed = ring.replication().among(owners.len()).r.get();
            (able < needed).then(|| ListError::QuorumNotMet {
                able,
                needed,
                missing: owners.iter().filter(is_missing).cloned().collect(),
            })
        })
    }

    /// Returns up to `count` different keys with a prefix. The stores take turns, so that none falls behind.
    pub(super) fn keys(&self, prefix: &str, count: usize) -> Vec<Key> {
        let mut logs: Vec<_> = self.reached().map(|(_, log)| log.rows().filter_map(|(_, key)| key)).collect();
        let (mut keys, mut seen) = (Vec::new(), BTreeSet::new());
        while !logs.is_empty() && keys.len() < count {
            logs.retain_mut(|log| {
                let key = log.find(|key| key.as_str().starts_with(prefix) && seen.insert(*key));
                key.map(|key| keys.push(key.clone())).is_some()
            });
        }
        keys.truncate(count);
        keys
    }
}
