//! The interface of the data plane's background jobs. A job keeps its own state, runs when it is due, and handles its
//! own messages and responses. It passes work to other jobs by queueing a task.

use crate::hash::Slice;
use crate::id::{NodeId, RequestId};
use crate::message::{Rejection, ReplicaResponse, ShardMessage};
use crate::node::RoutingSnapshot;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::Time;

/// A background job.
pub(super) trait Job: Sized {
    fn new<S: Storage>(context: &Context<S>) -> Self;

    /// Returns when the job is next due, or `None` if it is idle.
    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time>;

    /// Returns the time of the last progress, if the job has data to transfer.
    fn waiting_since<S: Storage>(&self, _: &Context<S>) -> Option<Time> {
        None
    }

    /// Does all work that is due. A job cannot rely on being called before the time that `due` returns.
    fn on_time<S: Storage>(&mut self, context: &mut Context<S>);

    /// Prefetches what handling a message or a response reads, if it belongs to this job.
    fn prefetch<S: Storage>(&self, _context: &Context<S>, _from: &NodeId, _slice: Slice, _message: &ShardMessage) {}

    /// Handles a peer's message if it belongs to this job, and otherwise returns it.
    fn on_message<S: Storage>(
        &mut self,
        _context: &mut Context<S>,
        _from: &NodeId,
        _slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        Some(message)
    }

    /// Handles a response to one of this job's requests. Returns false if the request id is not this job's.
    fn on_response<S: Storage>(
        &mut self,
        _context: &mut Context<S>,
        _from: &NodeId,
        _request: RequestId,
        _result: &Result<ReplicaResponse, Rejection>,
    ) -> bool {
        false
    }

    /// Handles this job's part of a task. Every job sees every task.
    fn on_task<S: Storage>(&mut self, _: &mut Context<S>, _: &Task) {}

    /// Handles a new routing snapshot, which is already in effect.
    fn on_routing_change<S: Storage>(&mut self, _: &mut Context<S>, _: &RoutingChange) {}
}

/// The differences between a routing snapshot and the previous one.
#[derive(Clone, Debug)]
pub(in crate::shard) struct RoutingChange {
    /// True if the newest layout has changed.
    pub(in crate::shard) has_layout: bool,
    /// Slices whose routing has changed.
    pub(in crate::shard) slices: SortedSet<Slice>,
    /// Nodes that went down or came back.
    pub(in crate::shard) nodes: SortedSet<NodeId>,
}

impl RoutingChange {
    pub(in crate::shard) fn of(before: Option<&RoutingSnapshot>, routing: &RoutingSnapshot) -> Self {
        let differs = |slice: &Slice| before.is_none_or(|before| before.rings.differs(&routing.rings, *slice));
        let changed = |before: &RoutingSnapshot| before.down.symmetric_difference(&routing.down).cloned().collect();
        Self {
            has_layout: before.is_none_or(|before| before.rings.id != routing.rings.id),
            slices: Slice::all().filter(differs).collect(),
            nodes: before.map(changed).unwrap_or_default(),
        }
    }
}
