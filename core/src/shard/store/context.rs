//! Everything that the rooms of a shard share: its store, the picture that it routes by, its outputs and its tasks. Only
//! this room reads or writes rows; the others ask it for objects, hints, marks and dots.

use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::sync::Arc;

use super::barrier::{Barrier, Then};
use super::by_slice::BySlice;
use super::fold::LongKeys;
use super::hints::Hints;
use super::horizons::{self, Horizons};
use super::marks::{Marks, Whole};
use super::start::Rows;
use super::trees::SliceTree;
use super::waiting::Waiting;
use crate::causality::{Dot, Issuer, SiblingSet};
use crate::effects::Effects;
use crate::event::{EventId, EventKind};
use crate::hash::{Slice, StableHasher};
use crate::id::{Key, NodeId, RequestId, TraceId};
use crate::message::{CollectionMessage, Envelope, Message, ShardMessage};
use crate::node::{FromShard, NodeEvent, Picture, StartError};
use crate::planted::PlantedBug;
use crate::shard::clocks::Clocks;
use crate::shard::interface::{Output, Start};
use crate::shard::task::Task;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Batch, Seq, Storage, StorageError};
use crate::time::{Time, WallTime};
use crate::view::AntiEntropyView;

/// The shared state of a shard.
#[derive(Clone, Debug)]
pub(in crate::shard) struct Context<S> {
    pub(in crate::shard) start: Start,
    pub(in crate::shard) effects: Effects<Output>,
    /// The tasks left to this step, each with the event that caused it.
    pub(in crate::shard) tasks: VecDeque<(Option<EventId>, Task)>,
    /// The routing snapshot of the control plane; `None` before the node is a member of a cluster.
    pub(in crate::shard) picture: Option<Arc<Picture>>,
    /// The repairs since the start, for people.
    pub(in crate::shard) numbers: AntiEntropyView,
    /// The ended values that wait for collection, for people.
    pub(in crate::shard) waiting: Waiting,
    pub(in crate::shard) clocks: Clocks,
    next_request: u64,
    pub(super) storage: S,
    pub(super) barrier: Barrier,
    /// The dots that this store issues, by slice.
    pub(super) issuers: BySlice<Issuer>,
    /// Leases of dots that are not durable yet, by slice.
    pub(super) leasing: SortedMap<Slice, u64>,
    /// The dot minted last, until this store holds its write.
    pub(super) unstored: Option<(Slice, Dot)>,
    /// The layouts under which this store holds everything, durably, by slice.
    pub(super) synced: BySlice<Whole>,
    pub(super) marks: BySlice<Marks>,
    pub(super) horizons: BySlice<Horizons>,
    pub(super) long_keys: LongKeys,
    pub(super) hints: Hints,
    pub(super) trees: BySlice<SliceTree>,
    /// Slices whose trees are being rebuilt.
    pub(super) broken: SortedSet<Slice>,
    pub(super) holds_data: bool,
    /// Damaged objects of which no other owner has a readable copy, each with the versions that are left of it.
    pub(super) lost: SortedMap<Key, SiblingSet>,
}

impl<S: Storage> Context<S> {
    /// Reads the rows of the slices.
    ///
    /// # Errors
    /// [`StartError`] when the store cannot be read. Nothing was changed then.
    pub(in crate::shard) fn new(now: Time, start: Start, mut storage: S) -> Result<Self, StartError> {
        let rows = Rows::read(&storage, &start, now)?;
        let hints = Hints::read(&storage, &start.slices)?;
        let horizons = horizons::read(&mut storage, &start.slices, &rows.marks)?;
        let part = 1 + u64::from(start.index);
        let mut effects = Effects::new(start.node.clone(), start.boot, part, start.config.trace);
        effects.begin(now);
        Ok(Self {
            effects,
            tasks: VecDeque::new(),
            picture: None,
            numbers: AntiEntropyView::default(),
            waiting: Waiting::default(),
            clocks: Clocks::new(now),
            next_request: first_request(&start),
            barrier: Barrier::default(),
            issuers: rows.issuers,
            leasing: SortedMap::new(),
            unstored: None,
            synced: rows.synced,
            marks: rows.marks,
            horizons,
            long_keys: LongKeys::default(),
            hints,
            broken: rows.trees.iter().filter(|(_, tree)| !tree.is_whole()).map(|(slice, _)| slice).collect(),
            trees: rows.trees,
            holds_data: rows.holds_data,
            lost: SortedMap::new(),
            start,
            storage,
        })
    }

    /// The picture, where a message or a request has been admitted: that takes one.
    pub(in crate::shard) fn routing(&self) -> &Arc<Picture> {
        self.picture.as_ref().expect("messages and requests come after the picture")
    }

    /// True if a slice belongs to this shard.
    pub(in crate::shard) fn has_slice(&self, slice: Slice) -> bool {
        self.issuers.contains(slice)
    }

    pub(in crate::shard) fn set_wall(&mut self, wall: WallTime) {
        if self.clocks.set(self.effects.now, wall) {
            self.later(Task::ClockJumped);
        }
    }

    /// The time of day now.
    pub(in crate::shard) fn wall_now(&self) -> WallTime {
        self.clocks.wall(self.effects.now)
    }

    /// The difference of this node's clock from the median of the members' clocks, in milliseconds.
    pub(in crate::shard) fn clock_off_ms(&self) -> i64 {
        self.clocks.off_ms(self.effects.now)
    }

    /// True if other members can be reached, and too few of them have reported their clocks.
    pub(in crate::shard) fn is_clock_unchecked(&self) -> bool {
        let picture = self.routing();
        let is_reachable = |node: &&NodeId| **node != picture.me && !picture.down.contains(*node);
        let reachable = picture.rings.layout().owners().filter(is_reachable).take(2).count();
        self.clocks.is_unchecked(self.effects.now, reachable) && !self.has_bug(PlantedBug::TrustOwnClock)
    }

    /// True if expired values may be destroyed by this node's clock: it has run without a jump for `collect_after`. So a
    /// clock that is corrected within that time destroys nothing, even if all clocks were wrong.
    pub(in crate::shard) fn is_clock_steady(&self) -> bool {
        self.clocks.steady_for(self.effects.now) >= self.start.config.repair.collect_after
    }

    /// The time by which this node may destroy values and tombstones; the epoch while its clock is not steady.
    pub(in crate::shard) fn trusted_time(&self) -> WallTime {
        if self.is_clock_steady() { self.clocks.cautious(self.effects.now) } else { WallTime::default() }
    }

    /// Forgets the old idempotency keys of a set, by a time that one wrong clock does not decide.
    pub(in crate::shard) fn forget_requests(&self, set: &mut SiblingSet) {
        set.forget_requests(self.clocks.corrected(self.effects.now), self.start.config.repair.request_memory);
    }

    /// Leaves a task to this step, with the cause of what is being done.
    pub(in crate::shard) fn later(&mut self, task: Task) {
        self.tasks.push_back((self.effects.cause, task));
    }

    pub(in crate::shard) fn send(&mut self, to: NodeId, slice: Slice, message: ShardMessage) {
        self.send_for(None, to, slice, message);
    }

    /// As [`Self::send`], for a client's request.
    pub(in crate::shard) fn send_for(
        &mut self,
        trace: Option<TraceId>,
        to: NodeId,
        slice: Slice,
        message: ShardMessage,
    ) {
        let cluster = self.picture.as_ref().map(|picture| picture.cluster);
        let message = Message::Shard(slice, message);
        let sent = || EventKind::Sent { to: to.clone(), message: message.kind(), key: message.key().cloned() };
        let cause = self.effects.detail(sent);
        self.effects.push(Output::Send { to, envelope: Envelope { cluster, cause, trace, message } });
    }

    /// Sends a message about tombstones to a member, this node included.
    pub(in crate::shard) fn post(&mut self, to: &NodeId, slice: Slice, message: CollectionMessage) {
        if *to == self.start.node {
            self.later(Task::Collect { slice, message });
        } else {
            self.send(to.clone(), slice, ShardMessage::Collection(message));
        }
    }

    pub(in crate::shard) fn tell(&mut self, event: FromShard) {
        self.effects.push(Output::Control(NodeEvent(event)));
    }

    pub(in crate::shard) fn reject(&mut self, from: &NodeId, reason: &str) {
        self.effects.event(|| EventKind::Rejected { from: from.clone(), reason: reason.to_string() });
    }

    pub(in crate::shard) fn note_failure(&mut self, error: &StorageError) {
        self.effects.event(|| EventKind::StorageFailed { reason: error.to_string() });
    }

    /// True if this bug was put in on purpose.
    pub(in crate::shard) fn has_bug(&self, bug: PlantedBug) -> bool {
        self.start.config.has_bug(bug)
    }

    /// A name for a question that no other question of this node has.
    pub(in crate::shard) fn new_request(&mut self) -> RequestId {
        self.next_request = self.next_request.wrapping_add(1);
        RequestId(self.next_request)
    }

    /// Makes a batch visible, and asks the shell to make it durable.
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

    /// Notes that everything up to this batch is durable.
    pub(in crate::shard) fn durable(&mut self, upto: Seq) {
        self.barrier.durable(upto);
    }

    /// Takes the next action that waited for a batch which is durable now.
    pub(in crate::shard) fn next_durable(&mut self) -> Option<(Option<EventId>, Then)> {
        self.barrier.next_due()
    }

    /// Starts to name questions from somewhere else, as each life of a store does.
    pub(super) fn rename_requests(&mut self) {
        self.next_request = first_request(&self.start);
    }

    pub(in crate::shard) const fn storage(&self) -> &S {
        &self.storage
    }

    pub(in crate::shard) const fn storage_mut(&mut self) -> &mut S {
        &mut self.storage
    }

    pub(in crate::shard) fn into_storage(self) -> S {
        self.storage
    }
}

/// The number from which a shard counts its questions. Other shards of the node, and all its other lives, begin so far away
/// that no two questions of one node have one name.
fn first_request(start: &Start) -> u64 {
    let mut hasher = StableHasher::new();
    hasher.bytes(&start.actor.0.to_be_bytes());
    hasher.u64(start.boot);
    hasher.u32(start.index);
    hasher.finish()
}
