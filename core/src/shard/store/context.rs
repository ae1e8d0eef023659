//! The state shared by a shard's modules: its store, routing snapshot, outputs and task queue. Only the `store` module
//! reads or writes rows; the others go through it for objects, hints, marks and dots. State that only jobs use belongs
//! to those jobs.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::string::ToString;
use alloc::sync::Arc;

use super::barrier::{Barrier, Deferred};
use super::rows::hint_rows::Hints;
use super::rows::horizon_rows;
use super::state::feed_state::FeedState;
use super::state::long_keys::LongKeys;
use super::state::parts::{Dots, Gc, Objects, Peers, Regions};
use super::state::start::Rows;
use crate::causality::SiblingSet;
use crate::effects::Effects;
use crate::event::{EventId, EventKind};
use crate::hash::{Slice, StableHasher};
use crate::id::{NodeId, RequestId, TraceId};
use crate::message::{Envelope, Message, ShardMessage, TombstoneGcMessage};
use crate::node::{FromShard, NodeEvent, RoutingSnapshot, StartError};
use crate::planted::{Planted, planted};
use crate::prefetch::Prefetcher;
use crate::ring::Ring;
use crate::shard::clocks::Clocks;
use crate::shard::interface::{Output, Start};
use crate::shard::load_queue::LoadQueue;
use crate::shard::task::Task;
use crate::storage::{Batch, Seq, Storage, StorageError};
use crate::time::{Time, WallTime};

/// The shared state of a shard.
#[derive(Clone, Debug)]
pub(in crate::shard) struct Context<S> {
    pub(in crate::shard) start: Start,
    pub(in crate::shard) effects: Effects<Output>,
    /// The tasks queued in this step, each with the event that caused it.
    pub(in crate::shard) tasks: VecDeque<(Option<EventId>, Task)>,
    /// The routing snapshot from the control plane; `None` until the node is a member of a cluster.
    pub(in crate::shard) routing: Option<Arc<RoutingSnapshot>>,
    /// The reason why this node's clients get no keys.
    pub(in crate::shard) closed: Option<String>,
    pub(in crate::shard) clocks: Clocks,
    /// The owners that have failed to send the values of a listing in time, and when.
    pub(in crate::shard) late_leads: BTreeMap<NodeId, Time>,
    next_request: u64,
    pub(in crate::shard) storage: S,
    pub(in crate::shard) prefetcher: Prefetcher<S>,
    pub(in crate::shard) loading: LoadQueue,
    pub(super) barrier: Barrier,

    // What is known of the rows, by subject. Only `store` sees these parts, so they change only together with the rows.
    pub(super) objects: Objects,
    pub(super) dots: Dots,
    pub(super) gc: Gc,
    pub(super) peers: Peers,
    pub(super) regions: Regions,
    pub(super) feed: FeedState,
}

impl<S: Storage> Context<S> {
    /// Loads the stored state of the shard's slices. An error changes nothing.
    pub(in crate::shard) fn new(now: Time, start: Start, mut storage: S) -> Result<Self, StartError> {
        let rows = Rows::read(&storage, &start, now)?;
        let hints = Hints::read(&storage, &start.slices)?;
        let horizons = horizon_rows::read(&mut storage, &start.slices, &rows.marks)?;
        let part = 1 + u64::from(start.index);
        let mut effects = Effects::new(start.node.clone(), start.boot, part, start.config.trace);
        effects.begin(now);
        Ok(Self {
            effects,
            tasks: VecDeque::new(),
            routing: None,
            closed: None,
            clocks: Clocks::new(now),
            late_leads: BTreeMap::new(),
            next_request: first_request(&start),
            prefetcher: Prefetcher::DISABLED,
            loading: LoadQueue::default(),
            barrier: Barrier::default(),
            objects: Objects::new(rows.trees, rows.key_indexes, rows.holds_data),
            dots: Dots::new(rows.issuers, (start.boot > 1).then_some(now)),
            gc: Gc { marks: rows.marks, horizons, long_keys: LongKeys::default() },
            peers: Peers { synced: rows.synced, hints, probes: BTreeMap::new() },
            regions: Regions::default(),
            feed: FeedState::read(&storage, &start, now)?,
            start,
            storage,
        })
    }

    /// Returns the routing snapshot, which always exists once a message or request has been admitted.
    pub(in crate::shard) fn routing(&self) -> &Arc<RoutingSnapshot> {
        self.routing.as_ref().expect("nothing is admitted without a routing snapshot")
    }

    /// Returns true if the store holds objects.
    pub(in crate::shard) const fn holds_data(&self) -> bool {
        self.objects.holds_data
    }

    /// Returns true if the slice belongs to this shard.
    pub(in crate::shard) fn has_slice(&self, slice: Slice) -> bool {
        self.dots.issuers.contains(slice)
    }

    pub(in crate::shard) fn set_wall(&mut self, since_epoch: core::time::Duration) {
        if self.clocks.set(self.effects.now, since_epoch) {
            self.queue_task(Task::ClockJumped);
        }
    }

    /// Returns the current wall-clock time.
    pub(in crate::shard) fn wall_now(&self) -> WallTime {
        self.clocks.wall(self.effects.now)
    }

    /// Returns this node's clock skew from the median of its region's clocks, in milliseconds.
    pub(in crate::shard) fn clock_off_ms(&self) -> i64 {
        self.clocks.off_ms(self.effects.now)
    }

    fn compares_clocks(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| routing.rings.layout().len() > 1)
    }

    /// Returns true if the cluster has other owners, but this node has no clock to compare its own with.
    pub(in crate::shard) fn lacks_other_clocks(&self) -> bool {
        self.compares_clocks() && self.clocks.is_only_clock(self.effects.now)
    }

    /// Returns true if other owners of this region are reachable, but too few of them have reported their clocks.
    pub(in crate::shard) fn is_clock_unchecked(&self) -> bool {
        let reachable = self.count_reachable([self.routing().rings.ring()].into_iter());
        planted!(self.bugs(), TrustOwnClock, return false);
        self.clocks.is_unchecked(self.effects.now, reachable)
    }

    /// Like [`Self::is_clock_unchecked`], but a node without another clock in its region needs those of the others.
    pub(in crate::shard) fn is_clock_unchecked_globally(&self) -> bool {
        let reachable = self.count_reachable(self.routing().rings.remote_rings().map(|(_, active)| &active.ring));
        planted!(self.bugs(), TrustOwnClock, return false);
        self.is_clock_unchecked() || self.clocks.is_unchecked_remotely(self.effects.now, reachable)
    }

    /// Counts the other owners that are not down, up to two.
    fn count_reachable<'a>(&self, rings: impl Iterator<Item = &'a Ring>) -> usize {
        let routing = self.routing();
        let is_reachable = |node: &&NodeId| **node != routing.me && !routing.down.contains(*node);
        rings.flat_map(Ring::owners).map(|owner| &owner.node).filter(is_reachable).take(2).count()
    }

    /// Returns true if the local clock has run for `collect_after` without a jump, and so may be used to destroy
    /// expired values. A clock that is corrected within that time destroys nothing, even if all clocks were wrong.
    pub(in crate::shard) fn is_clock_steady(&self) -> bool {
        self.clocks.steady_for(self.effects.now) >= self.start.config.repair.collect_after
    }

    /// Returns the time to use for destroying values and tombstones, or the epoch while the clock is not steady. It is
    /// that of the slowest region, so that a region whose clocks are ahead destroys nothing.
    pub(in crate::shard) fn trusted_time(&self) -> WallTime {
        if self.is_clock_steady() { self.clocks.earliest_region(self.effects.now) } else { WallTime::default() }
    }

    /// Drops a set's old idempotency keys. One wrong clock must have no effect, so their age is judged by the corrected
    /// time, and only once the clock has been compared.
    pub(in crate::shard) fn prune_idempotency_keys(&self, set: &mut SiblingSet) {
        if set.requests_remembered() == 0 {
            return;
        }
        let is_unchecked = self.compares_clocks() && self.is_clock_unchecked_globally();
        if self.lacks_other_clocks() || is_unchecked {
            set.limit_requests();
        } else {
            // Their dates are replicated. One from a region that is behind would make the others drop the key at once.
            let lead = self.clocks.lead_of_other_regions(self.effects.now);
            set.forget_requests(self.expiry_clock().after(lead), self.start.config.repair.request_memory + lead);
        }
    }

    /// Queues a task for this step, attributed to the current cause.
    pub(in crate::shard) fn queue_task(&mut self, task: Task) {
        self.tasks.push_back((self.effects.cause, task));
    }

    /// Sends a message to a member. Garbage collection, list and feed messages may also go to this node.
    pub(in crate::shard) fn send(&mut self, to: NodeId, slice: Slice, message: ShardMessage) {
        match message {
            ShardMessage::Collection(message) if to == self.start.node => {
                self.queue_task(Task::Collect { slice, message });
            }
            ShardMessage::List(message) if to == self.start.node => self.queue_task(Task::List { slice, message }),
            ShardMessage::Feed(message) if to == self.start.node => self.queue_task(Task::Feed { slice, message }),
            message => self.send_for(None, to, slice, message),
        }
    }

    /// Sends a message to another node, with the trace id of a client request.
    pub(in crate::shard) fn send_for(
        &mut self,
        trace: Option<TraceId>,
        to: NodeId,
        slice: Slice,
        message: ShardMessage,
    ) {
        let cluster = self.routing.as_ref().map(|routing| routing.cluster);
        let message = Message::Shard(slice, message);
        let sent = || EventKind::Sent { to: to.clone(), message: message.kind(), key: message.key().cloned() };
        let cause = self.effects.detail(sent);
        let cluster_version = self.routing.as_ref().map(|routing| routing.rings.layout().cluster_version());
        self.effects.push(Output::Send { to, envelope: Envelope { cluster, cause, trace, message, cluster_version } });
    }

    /// Sends a garbage collection message to a member, which may be this node.
    pub(in crate::shard) fn post(&mut self, to: &NodeId, slice: Slice, message: TombstoneGcMessage) {
        self.send(to.clone(), slice, ShardMessage::Collection(message));
    }

    pub(in crate::shard) fn notify_control_plane(&mut self, event: FromShard) {
        self.effects.push(Output::Control(NodeEvent(event)));
    }

    pub(in crate::shard) fn reject(&mut self, from: &NodeId, reason: &str) {
        self.effects.event(|| EventKind::Rejected { from: from.clone(), reason: reason.to_string() });
    }

    pub(in crate::shard) fn note_failure(&mut self, error: &StorageError) {
        self.effects.event(|| EventKind::StorageFailed { reason: error.to_string() });
    }

    pub(in crate::shard) const fn bugs(&self) -> Planted {
        self.start.config.planted_bug()
    }

    /// Returns a request id that is unique within this node.
    pub(in crate::shard) fn next_request_id(&mut self) -> RequestId {
        self.next_request = self.next_request.wrapping_add(1);
        RequestId(self.next_request)
    }

    /// Makes a batch visible, and asks the runtime to make it durable.
    pub(super) fn apply(&mut self, batch: Batch) -> Result<Seq, StorageError> {
        match self.storage.apply(batch) {
            Ok(seq) => {
                self.effects.push(Output::Sync { upto: seq });
                Ok(seq)
            }
            Err(error) => {
                self.note_failure(&error);
                Err(error)
            }
        }
    }

    /// Records that all batches up to `upto` are durable.
    pub(in crate::shard) fn durable(&mut self, upto: Seq) {
        self.barrier.on_durable(upto);
    }

    /// Pops the next deferred action whose batch has become durable.
    pub(in crate::shard) fn next_durable(&mut self) -> Option<(Option<EventId>, Box<Deferred>)> {
        self.barrier.pop_ready()
    }

    /// Restarts request ids from a new base, as every new store identity does.
    pub(super) fn reset_request_ids(&mut self) {
        self.next_request = first_request(&self.start);
    }
}

/// Returns the base of a shard's request ids. The node's other shards, boots and store identities start so far away
/// that ids never collide. The highest bit stays clear, for the use of the wire format.
fn first_request(start: &Start) -> u64 {
    let mut hasher = StableHasher::new();
    hasher.bytes(&start.actor.0.to_be_bytes());
    hasher.u64(start.boot);
    hasher.u32(start.index);
    hasher.finish() & (u64::MAX >> 1)
}
