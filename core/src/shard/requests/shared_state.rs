//! State shared by all requests of a shard: timers, per-key write queues, round ids and peer latencies.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::coordination::{Coordination, Origin};
use super::forwarded_writes::ForwardedWrites;
use super::latency::Latency;
use super::peer_latencies::PeerLatencies;
use super::quorum::Reach;
use crate::causality::{ClientContext, HybridClock};
use crate::cluster_version::ClusterVersion;
use crate::error::RequestError;
use crate::event::{EventKind, OperationKind};
use crate::hash::Position;
use crate::id::{Key, NodeId, RequestId};
use crate::lease::Renewals;
use crate::limits;
use crate::message::ShardMessage;
use crate::queue_map::{QueueMap, QueueSet};
use crate::request::{Operation, Reply, Request};
use crate::shard::interface::Output;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::SortedMap;
use crate::storage::Storage;
use crate::time::Time;

/// The shared state of all requests.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedState {
    /// Requests that have been replied to and only wait for late responses.
    pub(super) replied: QueueSet<RequestId>,
    /// The value bytes held by all requests.
    pub(super) value_bytes: u64,
    pub(super) timers: QueueSet<(Time, RequestId)>,
    /// The number of reads started under load since one of them last queried all owners.
    pub(super) busy_reads: u8,
    /// The request of each round.
    pub(super) rounds: QueueMap<RequestId, RequestId>,
    /// The queue of serialised writes for each key. The head is the active one. Those for all regions have their own
    /// queues, so that no local write waits for another region.
    write_queues: [BTreeMap<Key, VecDeque<RequestId>>; 2],
    /// Writes that other nodes have forwarded to this one.
    pub(super) forwarded: ForwardedWrites,
    /// Changes that were combined with one that has just been forwarded, and must follow it.
    pub(super) to_forward: Vec<Coordination>,
    /// A change that has just been taken back from its first owner, and must be routed again.
    pub(super) to_route: Option<Box<Coordination>>,
    /// Owners from which a change was taken back, and until when they get no other.
    pub(super) passed_over_until: SortedMap<NodeId, Time>,
    pub(super) renewals: Renewals,
    /// Owners that did not respond to a request, and until when they are deprioritised.
    pub(super) unresponsive_until: SortedMap<NodeId, Time>,
    pub(super) replica_latency: Latency,
    pub(super) forward_latency: Latency,
    pub(super) read_latencies: PeerLatencies,
    pub(super) write_latencies: PeerLatencies,
    /// The clock that timestamps versions.
    pub(super) clock: HybridClock,
}

impl SharedState {
    /// Validates and admits a request. Returns the client's decoded context.
    pub(super) fn admit<S: Storage>(
        &self,
        context: &Context<S>,
        origin: &Origin,
        request: &Request,
        has_capacity: bool,
    ) -> Result<Option<ClientContext>, RequestError> {
        let Some(routing) = &context.routing else {
            let reason = String::from(
                "it is not a member of a cluster yet, or is waiting for other members to confirm its store identity",
            );
            return Err(RequestError::NotReady { reason });
        };
        if let (Some(reason), Origin::Client(_)) = (&context.closed, origin) {
            return Err(RequestError::NotReady { reason: reason.clone() });
        }
        // Once N can differ between nodes, a forwarded request or a primary quorum of "all" may rest on another one.
        let replicas = routing.rings.replication_max().n.get();
        let any =
            if routing.rings.layout().bootstrap_replication().is_some() { limits::REPLICATION_MAX } else { replicas };
        let votes = if matches!(origin, Origin::Peer { .. }) { any } else { replicas };
        request.validate(votes, any, context.start.config.value_bytes_max)?;
        if !has_capacity {
            return Err(RequestError::Overloaded);
        }
        check_supported(context, origin, request)?;
        let Operation::Write { context: Some(context), .. } = &request.operation else { return Ok(None) };
        let decoded = ClientContext::decode(&routing.secret, &request.key, context);
        decoded.map(Some).map_err(|error| RequestError::InvalidContext(error.to_string()))
    }

    /// Registers a new request.
    pub(super) fn open(&mut self, operation: &Coordination) {
        self.timers.insert((operation.due, operation.id), ());
        self.value_bytes += operation.value_bytes;
    }

    /// Queues a write for its key. Returns its position, from 0, or fails if the queue is full.
    pub(super) fn queue(&mut self, id: RequestId, request: &Request, reach: Reach) -> Result<usize, RequestError> {
        let queue = self.write_queues[reach as usize].entry(request.key.clone()).or_default();
        // Changes are combined, so many more of them finish in time.
        let waiters_max = if request.change().is_some() { limits::KEY_CHANGES_MAX } else { limits::KEY_WAITERS_MAX };
        if queue.len() > waiters_max {
            return Err(RequestError::HotKey { max: u32::try_from(waiters_max).unwrap_or(u32::MAX) });
        }
        queue.push_back(id);
        Ok(queue.len() - 1)
    }

    /// Returns the write that waits directly behind the head of a queue.
    pub(super) fn second_in_queue(&self, head: &Coordination) -> Option<RequestId> {
        let queue = self.write_queues[head.reach as usize].get(&head.request.key)?;
        let is_head = queue.front() == Some(&head.id);
        if is_head { queue.get(1).copied() } else { None }
    }

    /// Forgets the second write in a key's queue, which the first one has taken over.
    pub(super) fn withdraw_second(&mut self, operation: &Coordination) {
        if let Some(queue) = self.write_queues[operation.reach as usize].get_mut(&operation.request.key) {
            queue.remove(1);
        }
        self.timers.remove(&(operation.due, operation.id));
    }

    /// Removes a write from its key's queue. If it was the head, schedules the next one.
    pub(super) fn dequeue<S: Storage>(&mut self, context: &mut Context<S>, id: RequestId, key: &Key) {
        // Its reach may have grown since it was queued.
        for queues in &mut self.write_queues {
            let Some(queue) = queues.get_mut(key) else { continue };
            let had_turn = queue.front() == Some(&id);
            queue.retain(|waiting| *waiting != id);
            match queue.front() {
                Some(next) if had_turn => context.queue_task(Task::Turn(*next)),
                Some(_) => {}
                None => _ = queues.remove(key),
            }
        }
    }

    /// Replies to the client, or to the node that forwarded the request.
    pub(super) fn reply<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        origin: &Origin,
        operation: OperationKind,
        key: &Key,
        reply: Reply,
    ) {
        match origin {
            Origin::Client(token) => {
                context.effects.detail(|| {
                    let error = reply.as_ref().err().map(|error| String::from(error.code()));
                    EventKind::Replied { operation, key: key.clone(), error }
                });
                context.effects.push(Output::Reply { token: *token, reply: Box::new(reply) });
            }
            Origin::Peer { node, request, .. } => {
                let is_upgraded = || context.routing().rings.layout().cluster_version() >= ClusterVersion::KEPT_WRITES;
                let reply = match reply {
                    // 0.3.0 cannot decode it.
                    Err(RequestError::HotKey { .. }) if !is_upgraded() => Err(RequestError::Overloaded),
                    reply => reply,
                };
                self.forwarded.complete(node, *request, &reply, context.effects.now);
                context.send(node.clone(), Position::of(key).slice(), ShardMessage::reply_to(*request, reply));
            }
        }
    }
}

/// Checks that the cluster version supports the request.
fn check_supported<S: Storage>(context: &Context<S>, origin: &Origin, request: &Request) -> Result<(), RequestError> {
    if request.change().is_none_or(|change| change.whole().is_none()) {
        return Ok(());
    }
    let needed = ClusterVersion::WHOLE_KEYS;
    let cluster_version = context.routing().rings.layout().cluster_version();
    match origin {
        _ if cluster_version >= needed => Ok(()),
        Origin::Client(_) => Err(RequestError::UpgradeUnfinished { level: cluster_version, needed }),
        // The forwarding node has a newer layout, which this node is about to receive.
        Origin::Peer { .. } => Err(RequestError::NotReady {
            reason: String::from("it has not yet learned that the cluster upgrade is finished"),
        }),
    }
}
