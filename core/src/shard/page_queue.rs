//! The list and feed queries that wait for their turn. Each may scan a page of rows, and clients decide how many there
//! are, so a step serves only the oldest.

use alloc::collections::VecDeque;

use super::load_queue::is_probe;
use crate::event::EventId;
use crate::hash::Slice;
use crate::id::NodeId;
use crate::limits;
use crate::message::ShardMessage;

#[derive(Clone, Debug)]
pub(super) struct PageQuery {
    pub(super) cause: Option<EventId>,
    pub(super) from: NodeId,
    pub(super) slice: Slice,
    pub(super) message: ShardMessage,
}

#[derive(Clone, Debug, Default)]
pub(super) struct PageQueue(VecDeque<PageQuery>);

impl PageQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if a probe must queue behind a query, which it would otherwise report as lost.
    pub(super) fn precedes(&self, from: &NodeId, slice: Slice, message: &ShardMessage) -> bool {
        is_probe(message) && self.0.iter().any(|query| query.slice == slice && query.from == *from)
    }

    /// Beyond the limit, the oldest query is dropped. Its sender retries.
    pub(super) fn push(&mut self, query: PageQuery) {
        if self.0.len() >= limits::LOADING_MAX {
            self.0.pop_front();
        }
        self.0.push_back(query);
    }

    pub(super) fn pop(&mut self) -> Option<PageQuery> {
        self.0.pop_front()
    }
}
