//! Deduplication of requests forwarded by other nodes. The sender retries them, and the network may duplicate them.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::transaction::StrongError;

/// The sender of a request, and its request id on that node.
pub(super) type Origin = (NodeId, RequestId);

/// The forwarded requests in flight, and the most recently completed writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Forwarded {
    pub(super) in_flight: BTreeSet<Origin>,
    /// Rejected writes. The client may have seen the rejection, so a duplicate is rejected as well.
    pub(super) rejected: Recent<StrongError>,
    /// Proposed writes. They may have been applied, so rejecting a duplicate proves nothing.
    pub(super) proposed: Recent<()>,
}

/// A bounded map that evicts its oldest entries.
#[derive(Clone, Debug)]
pub(super) struct Recent<T> {
    entries: BTreeMap<Origin, T>,
    order: VecDeque<Origin>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), order: VecDeque::new() }
    }
}

impl<T> Recent<T> {
    pub(super) fn get(&self, origin: &Origin) -> Option<&T> {
        self.entries.get(origin)
    }

    pub(super) fn insert(&mut self, origin: &Origin, value: T) {
        if self.entries.insert(origin.clone(), value).is_some() {
            return;
        }
        // Evict first: one entry beyond the limit would double the queue's capacity.
        if self.order.len() == limits::STRONG_FORWARDED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.entries.remove(&oldest);
        }
        self.order.push_back(origin.clone());
    }
}
