//! The data plane: the objects of some slices of the ring at one node, and the requests that this node coordinates for
//! them. It routes by the picture that the control plane shows it, and never decides who is alive or who owns what.
//!
//! ```text
//! requests/   coordinates what clients ask        replica   answers what peers ask
//! listing/    lists keys, page by page
//! upkeep/     background jobs, one file each      report, counting   show people what is here
//! store/      the one door to stored objects, and what all rooms share
//! ```
//!
//! `requests` and `upkeep` never call each other. One leaves a `Task` where the other has to go on; [`Shard::step`] does
//! the input, then the tasks until none is left, then the timers.

mod clocks;
mod counting;
mod interface;
mod listing;
mod replica;
mod report;
mod requests;
mod store;
mod task;
#[cfg(test)]
mod tests;
mod upkeep;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::time::Duration;

pub use self::interface::{Input, Output, Start};
use self::listing::Listings;
use self::replica::{Asked, Copy};
pub use self::report::SharedParts;
use self::requests::Requests;
use self::store::Context;
use self::store::barrier::Then;
#[cfg(feature = "sim")]
pub(crate) use self::store::hints::hinted;
pub use self::store::rows::seal;
#[cfg(feature = "sim")]
pub(crate) use self::store::rows::{floor_of, load as held, object_key, placed_at, was_synced_under};
use self::task::Task;
use self::upkeep::{NewPicture, Upkeep};
use crate::causality::{Floor, SiblingSet};
use crate::effects::Outputs;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, RequestId};
use crate::message::{Answer, Envelope, Message, Refusal, ShardMessage};
use crate::node::{Picture, StartError, ToShard};
pub use crate::request::{Operation, Quorum, Reply, Request, Success};
use crate::storage::{Seq, Storage, StorageError};
use crate::time::Time;
use crate::view::{AntiEntropyView, CollectionView};

/// A shard. Give it inputs with [`Shard::step`], drain the outputs, carry them out.
#[derive(Clone, Debug)]
pub struct Shard<S> {
    context: Context<S>,
    requests: Requests,
    listings: Listings,
    upkeep: Upkeep,
}

impl<S: Storage> Shard<S> {
    /// Reads the rows that the store has of the slices.
    ///
    /// # Errors
    /// [`StartError`] when the store cannot be read. Nothing was changed then.
    pub fn start(now: Time, start: Start, storage: S) -> Result<Self, StartError> {
        let context = Context::new(now, start, storage)?;
        let upkeep = Upkeep::new(&context);
        Ok(Self { context, requests: Requests::default(), listings: Listings::default(), upkeep })
    }

    /// Takes one input. Carry out the outputs in their order before the next step.
    ///
    /// # Panics
    /// When the outputs of the step before were not drained, or time goes back.
    pub fn step(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.context.effects.begin(now);
        match input {
            Input::Message { from, envelope } => self.on_message(&from, envelope),
            Input::Request { token, request } => self.requests.on_request(&mut self.context, token, request),
            Input::List { token, request } => self.listings.begin(&mut self.context, token, request),
            Input::Timer => {}
            Input::Durable { upto } => self.on_durable(upto),
            Input::Wall(wall) => self.context.set_wall(wall),
            Input::Control(event) => self.on_control(event.0),
        }
        self.do_tasks();
        self.context.effects.act_alone();
        self.requests.on_time(&mut self.context);
        self.listings.on_time(&mut self.context);
        let mut upkeep_due = self.upkeep.due(&self.context);
        // Most steps are those of requests, and leave the jobs nothing to do.
        if upkeep_due.is_some_and(|due| due <= now) || !self.context.tasks.is_empty() {
            self.upkeep.on_time(&mut self.context);
            self.do_tasks();
            upkeep_due = self.upkeep.due(&self.context);
        }
        self.ask_to_be_woken(upkeep_due);
        self.context.effects.outputs()
    }

    fn on_message(&mut self, from: &NodeId, envelope: Envelope) {
        let context = &mut self.context;
        let kind = envelope.message.kind();
        context.effects.arrive(envelope.cause, || EventKind::Delivered { from: from.clone(), message: kind });
        let Some(picture) = &context.picture else {
            return context.reject(from, "this node is not a member of a cluster yet");
        };
        if envelope.cluster != Some(picture.cluster) {
            return context.reject(from, "it belongs to another cluster");
        }
        let Message::Shard(slice, message) = envelope.message else {
            return context.reject(from, "a message for the control plane came to a shard");
        };
        if !context.has_slice(slice) {
            return context.reject(from, "a message for a slice of another shard");
        }
        match message {
            ShardMessage::Read { request, layout, under, key } => {
                context.serve_read(Asked { from, request, layout }, under, &key);
            }
            ShardMessage::Write { request, layout, key, set, fresh } => {
                context.serve_write(Asked { from, request, layout }, Copy { key: &key, set: &set, fresh }, None);
            }
            ShardMessage::Answer { request, result } => self.on_answer(from, request, result),
            ShardMessage::Repair { layout, key, set } => context.serve_repair(from, layout, &key, &set),
            ShardMessage::Hint { request, layout, target, key, set, fresh } => {
                context.serve_hint(Asked { from, request, layout }, &target, Copy { key: &key, set: &set, fresh });
            }
            ShardMessage::HandOff { request, layout, key, set } => {
                context.serve_hand_off(Asked { from, request, layout }, &key, &set);
            }
            ShardMessage::Forward { request, hops, body } => {
                self.requests.on_forward(context, from, request, hops, body);
            }
            ShardMessage::ForwardAnswer { request, reply } => {
                self.requests.on_forward_answer(context, from, request, *reply);
            }
            ShardMessage::List(message) => self.listings.on_message(context, from, slice, message),
            message => self.upkeep.on_message(context, from, slice, message),
        }
    }

    /// An answer of a replica, this node included: to a request, else to a background job.
    fn on_answer(&mut self, from: &NodeId, request: RequestId, result: Result<Answer, Refusal>) {
        if let Some(result) = self.requests.on_answer(&mut self.context, from, request, result) {
            self.upkeep.on_answer(&mut self.context, from, request, &result);
        }
    }

    fn on_control(&mut self, event: ToShard) {
        match event {
            ToShard::Picture(picture) => self.on_picture(picture),
            ToShard::Founded(layout) => self.context.begin_whole(layout),
            ToShard::Entered => {
                self.requests.end_all(&mut self.context);
                self.listings.end_all(&mut self.context);
                self.context.enter_cluster();
                self.upkeep.on_task(&mut self.context, &Task::Entered);
            }
            ToShard::Reborn { actor, boot, .. } => {
                self.context.begin_life(actor, boot);
                self.requests.mint_again(&mut self.context, |_| true);
                self.upkeep.on_task(&mut self.context, &Task::Reborn);
            }
        }
    }

    fn on_picture(&mut self, picture: Arc<Picture>) {
        let before = self.context.picture.replace(picture.clone());
        if before.is_none() {
            self.context.tell_what_is_held();
        }
        let news = NewPicture::of(before.as_deref(), &picture);
        if !picture.rings.layout().is_empty() {
            self.requests.begin_forwarding(self.context.effects.now);
        }
        if !news.slices.is_empty() {
            self.requests.restart_rounds(&mut self.context, &news.slices);
        } else if !news.nodes.is_empty() {
            self.requests.review_rounds(&mut self.context, &news.nodes);
        }
        self.listings.on_picture(&mut self.context, &news.slices, &news.nodes);
        self.upkeep.on_picture(&mut self.context, &news);
    }

    fn on_durable(&mut self, upto: Seq) {
        self.context.durable(upto);
        while let Some((cause, then)) = self.context.next_durable() {
            self.context.effects.cause = cause;
            match then {
                Then::Send { to, slice, message: ShardMessage::Collection(message) } => {
                    self.context.post(&to, slice, message);
                }
                Then::Send { to, slice, message: ShardMessage::List(message) } => {
                    self.context.hand(&to, slice, message);
                }
                Then::Send { to, slice, message } => self.context.send(to, slice, message),
                Then::Answer { request, result } => self.on_own_answer(request, result),
                Then::Leased { slice, upto } => {
                    self.context.extend_lease(slice, upto);
                    self.requests.mint_again(&mut self.context, |of| of == slice);
                }
                Then::Synced { slice, whole, objects } => {
                    self.context.on_synced(slice, whole, objects);
                    self.upkeep.on_task(&mut self.context, &Task::Synced(slice));
                }
            }
        }
        self.context.effects.cause = None;
    }

    fn on_own_answer(&mut self, request: RequestId, result: Result<Answer, Refusal>) {
        let me = self.context.start.node.clone();
        self.on_answer(&me, request, result);
    }

    /// Does the tasks of this step, and those that follow from them.
    fn do_tasks(&mut self) {
        while let Some((cause, task)) = self.context.tasks.pop_front() {
            self.context.effects.cause = cause;
            match task {
                Task::Answer { request, result } => self.on_own_answer(request, result),
                Task::Advance(round) => self.requests.advance(&mut self.context, round),
                Task::Turn(request) => self.requests.begin_turn(&mut self.context, request),
                Task::ClockReported => self.requests.on_clock_report(&mut self.context),
                Task::Collect { slice, message } => {
                    let me = self.context.start.node.clone();
                    self.upkeep.on_message(&mut self.context, &me, slice, ShardMessage::Collection(message));
                }
                Task::List { slice, message } => {
                    let me = self.context.start.node.clone();
                    self.listings.on_message(&mut self.context, &me, slice, message);
                }
                task => self.upkeep.on_task(&mut self.context, &task),
            }
        }
    }

    fn ask_to_be_woken(&mut self, upkeep_due: Option<Time>) {
        let due = [self.requests.due(), self.listings.due(), upkeep_due].into_iter().flatten().min();
        if let Some(at) = due {
            let at = at.max(self.context.effects.now);
            self.context.effects.push(Output::Wake { at });
        }
    }

    /// Follows one request in each interval step by step, or none; for [`crate::config::Trace::Followed`].
    pub const fn follow_events(&mut self, interval: Option<Duration>) {
        self.context.effects.follow(interval);
    }

    /// True if this machine answers for the slice of a key.
    #[must_use]
    pub fn has_slice_of(&self, key: &Key) -> bool {
        self.context.has_slice(Position::of(key).slice())
    }

    /// The set that this store holds of a key, durable or not. For pictures only: nobody may act on it.
    ///
    /// # Errors
    /// [`StorageError`] when it cannot be read.
    pub fn peek(&self, key: &Key) -> Result<SiblingSet, StorageError> {
        self.context.peek(key)
    }

    /// The picture that it routes by; `None` before the node is a member of a cluster.
    #[must_use]
    pub const fn picture(&self) -> Option<&Arc<Picture>> {
        self.context.picture.as_ref()
    }

    /// The number of requests under way here, those that only wait for late answers included.
    #[must_use]
    pub fn requests_under_way(&self) -> usize {
        self.requests.len()
    }

    /// The number of hints that this store keeps for each node, those that are on their way included.
    #[must_use]
    pub fn hints(&self) -> BTreeMap<NodeId, u64> {
        self.context.hints().by_target().iter().map(|(node, count)| (node.clone(), *count)).collect()
    }

    /// The comparisons and repairs since the start.
    #[must_use]
    pub const fn anti_entropy(&self) -> AntiEntropyView {
        self.context.numbers
    }

    /// The ended values that wait for collection, and the node that holds collection up.
    #[must_use]
    pub fn collection(&self) -> CollectionView {
        self.context.waiting.view()
    }

    /// The difference of this node's clock from the median of the members' clocks, in milliseconds, as far as it is known. It
    /// is above zero if this clock is ahead.
    #[must_use]
    pub fn clock_off_ms(&self) -> i64 {
        self.context.clock_off_ms()
    }

    /// The time of day at the last step: the last one that was given, and the time since.
    #[cfg(feature = "sim")]
    pub(crate) fn wall_now(&self) -> crate::time::WallTime {
        self.context.wall_now()
    }

    /// The floor of a slice: this store has seen everything below it that was ever written.
    #[must_use]
    pub fn floor(&self, slice: Slice) -> Floor {
        self.context.floor(slice)
    }

    /// Its store.
    #[must_use]
    pub const fn storage(&self) -> &S {
        self.context.storage()
    }

    /// Its store, for a shell whose durability is a call on it.
    pub const fn storage_mut(&mut self) -> &mut S {
        self.context.storage_mut()
    }

    /// The store that a crash leaves.
    #[must_use]
    pub fn into_storage(self) -> S {
        self.context.into_storage()
    }
}
