//! The data plane: a node's objects for some slices of the ring, and the requests that it coordinates for them. A shard
//! routes by the snapshot that the control plane publishes, and never decides liveness or ownership itself.
//!
//! ```text
//! requests/   coordinates client requests         replica   serves peer requests
//! listing/    lists keys, page by page            feed      reads the change logs
//! jobs/       background jobs, by subject         report, counting   read-only views
//! store/      all access to stored objects, and the state that the modules share
//! ```
//!
//! `requests` and `jobs` never call each other; they queue a `Task` instead. [`Shard::step`] handles the input, then
//! drains the task queue, then runs the timers.

mod clocks;
mod counting;
mod feed;
mod interface;
mod jobs;
mod listing;
mod load_queue;
mod page_queue;
mod replica;
mod report;
mod requests;
mod store;
mod task;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::feed::LogPolls;
pub use self::interface::{Input, Output, Start};
use self::jobs::{Jobs, RoutingChange};
use self::listing::Listings;
use self::load_queue::{LoadQueue, Waiter};
use self::page_queue::{PageQuery, PageQueue};
use self::replica::{ReplicaWrite, RequestHeader};

use self::requests::{ForwardHeader, Reach, Requests};
pub use self::store::Conflict;
use self::store::Context;
use self::store::barrier::Deferred;
pub use self::store::regions::outbox::is_queued;
#[cfg(feature = "inspection")]
pub use self::store::rows::hint_rows::hinted;
#[cfg(any(test, feature = "inspection"))]
pub use self::store::rows::key_index_rows::misindexed_key;
#[cfg(feature = "inspection")]
pub use self::store::rows::{had_caught_up_under, was_synced_under, watermark_of};
pub use self::store::rows::{load, object_key, placed_at, seal};
use self::task::Task;
use crate::causality::{GcWatermark, SiblingSet};
use crate::effects::Outputs;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, Region, RequestId};
use crate::listing::WalkRequest;
use crate::message::{Envelope, FeedMessage, ListMessage, Message, Rejection, ReplicaResponse, ShardMessage};
use crate::node::{RoutingSnapshot, StartError, ToShard};
use crate::prefetch::{POLL_INTERVAL, Prefetch, Prefetcher};
pub use crate::request::{Operation, Quorum, Reply, Request, Success};
use crate::storage::{Seq, Storage, StorageError};
use crate::time::Time;
use crate::view::{AntiEntropyView, BacklogView, TombstoneGcView};

/// A shard's state machine. Feed it inputs with [`Shard::step`], then drain and execute the outputs.
#[derive(Clone, Debug)]
pub struct Shard<S> {
    context: Context<S>,
    requests: Requests,
    listings: Listings,
    polls: LogPolls,
    pages: PageQueue,
    jobs: Jobs,
}

impl<S: Storage> Shard<S> {
    /// Starts a shard from the stored state of its slices.
    ///
    /// # Errors
    /// [`StartError`] if the store cannot be read. No state is changed in that case.
    pub fn start(now: Time, start: Start, storage: S) -> Result<Self, StartError> {
        let context = Context::new(now, start, storage)?;
        let jobs = Jobs::new(&context);
        Ok(Self {
            context,
            requests: Requests::default(),
            listings: Listings::default(),
            polls: LogPolls::default(),
            pages: PageQueue::default(),
            jobs,
        })
    }

    /// Returns true if the store holds objects. After a start, pass that on with [`crate::node::Node::note_data`].
    #[must_use]
    pub const fn holds_data(&self) -> bool {
        self.context.holds_data()
    }

    /// Makes work wait for its rows, instead of blocking a step. Deliver [`Input::Timer`] when rows have been loaded.
    pub fn enable_prefetch(&mut self)
    where
        S: Prefetch,
    {
        self.context.prefetcher = Prefetcher::enabled();
    }

    /// Handles one input. Execute the outputs in order before the next step.
    ///
    /// # Panics
    /// If the outputs of the previous step were not drained, or time goes backwards.
    pub fn step(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.handle(now, input);
        self.run_timers(now);
        self.context.effects.outputs()
    }

    /// Like [`Self::step`], but leaves the timers to the next call of that, which must follow without waiting. It saves
    /// work when many inputs arrive together.
    pub fn step_in_turn(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.handle(now, input);
        self.context.effects.outputs()
    }

    fn handle(&mut self, now: Time, input: Input) {
        self.context.effects.begin(now);
        match input {
            Input::Message { from, envelope } => self.on_message(&from, envelope),
            Input::Request { token, request } => {
                self.requests.on_request(&mut self.context, token, request, Reach::Local);
            }
            Input::RequestInAllRegions { token, request } => {
                let request = Request { sloppy: false, ..request };
                self.requests.on_request(&mut self.context, token, request, Reach::AllRegions);
            }
            Input::Abandoned { token } => self.requests.on_abandoned(token),
            Input::List { token, request } => match request {
                WalkRequest::Keys(request, scope) => self.listings.begin(&mut self.context, token, request, scope),
                WalkRequest::Log(request) => self.polls.begin(&mut self.context, token, request),
            },
            Input::Timer => self.resume_loaded(),
            Input::Durable { upto } => self.on_durable(upto),
            Input::Wall(wall) => self.context.set_wall(wall),
            Input::Control(event) => self.on_control(event.0),
            Input::Stop => self.context.close_leases(),
        }
        self.run_tasks();
        self.serve_next_query();
    }

    fn run_timers(&mut self, now: Time) {
        self.context.effects.clear_cause();
        self.requests.on_time(&mut self.context);
        self.listings.on_time(&mut self.context);
        self.polls.on_time(&mut self.context);
        let mut jobs_due = self.jobs.due(&self.context);
        // Most steps serve requests and leave no work for the background jobs.
        if jobs_due.is_some_and(|due| due <= now) || !self.context.tasks.is_empty() {
            self.jobs.on_time(&mut self.context);
            self.run_tasks();
            jobs_due = self.jobs.due(&self.context);
        }
        self.schedule_wake(jobs_due);
    }

    fn on_message(&mut self, from: &NodeId, envelope: Envelope) {
        let context = &mut self.context;
        let kind = envelope.message.kind();
        context.effects.arrive(envelope.cause, || EventKind::Delivered { from: from.clone(), message: kind });
        let Some(routing) = &context.routing else {
            return context.reject(from, "this node is not a member of a cluster yet");
        };
        if envelope.cluster != Some(routing.cluster) {
            return context.reject(from, "it belongs to another cluster");
        }
        let Message::Shard(slice, message) = envelope.message else {
            return context.reject(from, "a control-plane message was sent to a shard");
        };
        if !context.has_slice(slice) {
            return context.reject(from, "a message for a slice of another shard");
        }
        self.serve_once_loaded(from, slice, message);
    }

    /// Retries what waits for rows, in order, until it has loaded as much as one step may.
    fn resume_loaded(&mut self) {
        let loaded_max = self.context.loaded_bytes() + crate::limits::STEP_LOADED_BYTES_MAX;
        let mut waiters = self.context.loading.take(self.context.effects.now);
        while self.context.loaded_bytes() < loaded_max
            && let Some((cause, waiter)) = waiters.pop_front()
        {
            self.context.effects.cause = cause;
            match waiter {
                Waiter::Message { from, slice, message } => self.serve_once_loaded(&from, slice, message),
                Waiter::Request { id, .. } => self.requests.resume_loaded(&mut self.context, id),
            }
            self.run_tasks();
        }
        self.context.loading.put_back(waiters);
    }

    fn serve_once_loaded(&mut self, from: &NodeId, slice: Slice, message: ShardMessage) {
        let is_page_query = matches!(
            message,
            ShardMessage::List(ListMessage::Request { .. } | ListMessage::Lookup { .. } | ListMessage::Scan { .. })
                | ShardMessage::Feed(FeedMessage::Query { .. })
        );
        if is_page_query || self.pages.precedes(from, slice, &message) {
            self.pages.push(PageQuery { cause: self.context.effects.cause, from: from.clone(), slice, message });
        } else {
            self.serve_or_wait(from, slice, message);
        }
    }

    /// Serves the oldest list or feed query whose rows are loaded.
    fn serve_next_query(&mut self) {
        while let Some(PageQuery { cause, from, slice, message }) = self.pages.pop() {
            self.context.effects.cause = cause;
            if self.serve_or_wait(&from, slice, message) {
                return self.run_tasks();
            }
        }
    }

    /// Returns false if the message has to wait.
    fn serve_or_wait(&mut self, from: &NodeId, slice: Slice, message: ShardMessage) -> bool {
        let context = &self.context;
        let reads = || match &message {
            ShardMessage::Forward { .. }
            | ShardMessage::ForwardResponse { .. }
            | ShardMessage::ChangeResponse { .. }
            | ShardMessage::RenewLease(_)
            | ShardMessage::LeaseResponse { .. }
            | ShardMessage::Feed(FeedMessage::Page { .. }) => {}
            ShardMessage::Feed(FeedMessage::Query { query, .. }) => drop(context.peek_log(*query)),
            ShardMessage::List(message) => listing::prefetch(context, slice, message),
            message if let Some(key) = load_queue::key_of(message) => context.prefetch_for_replica(key, message),
            message => self.jobs.prefetch(context, from, slice, message),
        };
        if context.loading.precedes(from, slice, &message) || !context.is_loaded(reads) {
            if matches!(&message, ShardMessage::List(message) if listing::scans_ring(message)) {
                context.read_ahead(slice);
            }
            self.context.wait_for_rows(Waiter::Message { from: from.clone(), slice, message });
            return false;
        }
        self.serve(from, slice, message);
        true
    }

    fn serve(&mut self, from: &NodeId, slice: Slice, message: ShardMessage) {
        let context = &mut self.context;
        match message {
            ShardMessage::Read { request, layout, under, key } => {
                context.serve_read(RequestHeader { from, request, layout }, under, &key);
            }
            ShardMessage::Write { request, layout, key, set, fresh } => {
                let write = ReplicaWrite { key: &key, set: &set, fresh };
                context.serve_write(RequestHeader { from, request, layout }, write, None);
            }
            ShardMessage::Propose { request, layout, under, key, set, fresh, early } => {
                let write = ReplicaWrite { key: &key, set: &set, fresh };
                context.serve_proposal(RequestHeader { from, request, layout }, under, write, early);
            }
            ShardMessage::Response { request, result } => self.on_response(from, request, result),
            ShardMessage::Repair { layout, key, set } => context.serve_repair(from, layout, &key, &set),
            ShardMessage::Hint { request, layout, target, key, set, fresh } => {
                let write = ReplicaWrite { key: &key, set: &set, fresh };
                context.serve_hint(RequestHeader { from, request, layout }, &target, write);
            }
            ShardMessage::Forward { request, hops, body, is_retransmission, in_all_regions, grant } => {
                let grant = grant.map(|grant| *grant);
                let header = ForwardHeader { request, hops, is_retransmission, in_all_regions, grant };
                self.requests.on_forward(context, from, header, *body);
            }
            ShardMessage::RenewLease(renewal) => {
                let left = self.requests.renew_lease(renewal, context.effects.now);
                context.send(from.clone(), slice, ShardMessage::LeaseResponse { renewal, left });
            }
            ShardMessage::LeaseResponse { renewal, left } => {
                self.requests.on_lease_response(context, from, renewal, left);
            }
            ShardMessage::ForwardResponse { request, reply } => {
                self.requests.on_forward_response(context, from, request, *reply);
            }
            ShardMessage::ChangeResponse { request, success, changed } => {
                self.requests.on_forward_response(
                    context,
                    from,
                    request,
                    Ok(Success { changed: Some(changed), ..*success }),
                );
            }
            ShardMessage::List(message) => self.listings.on_message(context, from, slice, message),
            ShardMessage::Feed(message) => self.polls.on_message(context, from, slice, message),
            message => self.jobs.on_message(context, from, slice, message),
        }
    }

    /// Routes a response from a replica, possibly this node, to its request or else to a background job.
    fn on_response(&mut self, from: &NodeId, request: RequestId, result: Result<ReplicaResponse, Rejection>) {
        if let Some(result) = self.requests.on_response(&mut self.context, from, request, result) {
            self.jobs.on_response(&mut self.context, from, request, &result);
        }
    }

    fn on_control(&mut self, event: ToShard) {
        match event {
            ToShard::RoutingSnapshot(routing) => self.on_routing_change(routing),
            ToShard::Closed(reason) => self.context.closed = reason,
            ToShard::Bootstrapped(layout) => self.context.mark_all_synced(layout),
            ToShard::Entered => {
                self.requests.abort_all(&mut self.context);
                self.listings.end_all(&mut self.context);
                (self.context.loading, self.pages) = (LoadQueue::default(), PageQueue::default());
                self.context.enter_cluster();
                self.jobs.on_task(&mut self.context, &Task::Entered);
            }
            ToShard::FoundStale(_) => {}
            ToShard::Reborn { actor, boot } => {
                self.context.switch_identity(actor, boot);
                self.requests.resume_leasing(&mut self.context, |_| true);
                self.jobs.on_task(&mut self.context, &Task::Reborn);
            }
        }
    }

    fn on_routing_change(&mut self, routing: Arc<RoutingSnapshot>) {
        let before = self.context.routing.replace(routing.clone());
        if before.is_none() {
            self.context.report_stored_state();
        }
        let change = RoutingChange::of(before.as_deref(), &routing);
        if !routing.rings.layout().is_empty() {
            self.requests.begin_forwarding(self.context.effects.now);
        }
        if !change.slices.is_empty() {
            self.requests.restart_rounds(&mut self.context, &change.slices);
        } else if !change.nodes.is_empty() {
            self.requests.on_liveness_change(&mut self.context, &change.nodes);
        }
        self.listings.on_routing_change(&mut self.context, &change.slices, &change.nodes);
        self.jobs.on_routing_change(&mut self.context, &change);
    }

    fn on_durable(&mut self, upto: Seq) {
        self.context.durable(upto);
        while let Some((cause, then)) = self.context.next_durable() {
            self.context.effects.cause = cause;
            match *then {
                Deferred::Send { to, slice, message } => self.context.send(to, slice, message),
                Deferred::OwnResponse { request, result } => self.on_own_response(request, result),
                Deferred::Leased { slice, upto } => {
                    self.context.extend_lease(slice, upto);
                    self.requests.resume_leasing(&mut self.context, |of| of == slice);
                }
                Deferred::Synced { slice, mark: whole, objects } => {
                    self.context.on_synced(slice, whole, objects);
                    self.jobs.on_task(&mut self.context, &Task::Synced(slice));
                }
            }
        }
        self.context.effects.cause = None;
    }

    fn on_own_response(&mut self, request: RequestId, result: Result<ReplicaResponse, Rejection>) {
        let me = self.context.start.node.clone();
        self.on_response(&me, request, result);
    }

    /// Runs the tasks of this step, including any that they queue.
    fn run_tasks(&mut self) {
        while let Some((cause, task)) = self.context.tasks.pop_front() {
            self.context.effects.cause = cause;
            match task {
                Task::OwnResponse { request, result } => self.on_own_response(request, result),
                Task::Advance(round) => self.requests.advance(&mut self.context, round),
                Task::Turn(request) => self.requests.start_queued(&mut self.context, request),
                Task::ClockReported => self.requests.on_clock_report(&mut self.context),
                Task::Collect { slice, message } => {
                    let me = self.context.start.node.clone();
                    self.serve_once_loaded(&me, slice, ShardMessage::Collection(message));
                }
                Task::List { slice, message } => {
                    let me = self.context.start.node.clone();
                    self.serve_once_loaded(&me, slice, ShardMessage::List(message));
                }
                Task::Feed { slice, message } => {
                    let me = self.context.start.node.clone();
                    self.serve_once_loaded(&me, slice, ShardMessage::Feed(message));
                }
                task => self.jobs.on_task(&mut self.context, &task),
            }
        }
    }

    fn schedule_wake(&mut self, jobs_due: Option<Time>) {
        let poll_due = (!self.context.loading.is_empty()).then(|| self.context.effects.now + POLL_INTERVAL);
        let page_due = (!self.pages.is_empty()).then_some(self.context.effects.now);
        let due = [self.requests.due(), self.listings.due(), self.polls.due(), jobs_due, poll_due, page_due]
            .into_iter()
            .flatten()
            .min();
        if let Some(at) = due {
            let at = at.max(self.context.effects.now);
            self.context.effects.push(Output::Wake { at });
        }
    }

    /// Samples one request per interval for detailed tracing, or none; see [`crate::config::Trace::Followed`].
    pub const fn follow_events(&mut self, interval: Option<Duration>) {
        self.context.effects.follow(interval);
    }

    /// Returns true if the key's slice belongs to this shard.
    #[must_use]
    pub fn has_slice_of(&self, key: &Key) -> bool {
        self.context.has_slice(Position::of(key).slice())
    }

    /// Returns the locally stored set of a key, durable or not. For display only: do not act on it.
    pub fn peek(&self, key: &Key) -> Result<SiblingSet, StorageError> {
        self.context.peek(key)
    }

    /// Returns the routing snapshot, or `None` until the node is a member of a cluster.
    #[must_use]
    pub const fn routing(&self) -> Option<&Arc<RoutingSnapshot>> {
        self.context.routing.as_ref()
    }

    /// Returns the number of in-flight requests, including those that only wait for late responses.
    #[must_use]
    pub fn requests_in_flight(&self) -> usize {
        self.requests.len()
    }

    /// Returns the number of stored hints per target node, including those being delivered.
    #[must_use]
    pub fn hints(&self) -> BTreeMap<NodeId, u64> {
        self.context.hints().by_target().iter().map(|(node, count)| (node.clone(), *count)).collect()
    }

    /// Returns the keys with siblings that were read or written last, in key order.
    #[must_use]
    pub fn conflicts(&self, now: Time) -> Vec<Conflict> {
        self.context.conflicts(now)
    }

    /// Returns the size and age of the outbox for each other region.
    #[must_use]
    pub fn backlogs(&self) -> Vec<BacklogView> {
        self.context.backlog_views()
    }

    /// Returns for how long a rebalancing, or a handoff to a live owner, has made no progress.
    #[must_use]
    pub fn transfer_stalled_for(&self) -> Duration {
        self.jobs.waiting_since().map_or(Duration::ZERO, |since| self.context.effects.now.since(since))
    }

    /// Returns the share of the ring whose objects this shard has yet to add to its key index, in millionths.
    #[must_use]
    pub fn unindexed_ppm(&self) -> u32 {
        self.context.unindexed_ppm()
    }

    /// Returns the size of this shard's change log in bytes.
    #[must_use]
    pub const fn feed_bytes(&self) -> u64 {
        self.context.log_bytes()
    }

    /// Returns the age of the oldest row in the change log at a time, if there is one.
    #[must_use]
    pub fn feed_age(&self, now: Time) -> Option<Duration> {
        self.context.log_age(now)
    }

    /// Returns the anti-entropy and repair counters since start-up.
    #[must_use]
    pub fn anti_entropy(&self) -> AntiEntropyView {
        self.jobs.repair_view(&self.context)
    }

    /// Returns the garbage collection status: the expired values awaiting it, and the node that blocks it.
    #[must_use]
    pub fn tombstone_gc(&self) -> TombstoneGcView {
        self.jobs.gc_view()
    }

    /// Returns the known clock skew from the median of its region's clocks in milliseconds, positive if this node is
    /// ahead.
    #[must_use]
    pub fn clock_skew_ms(&self) -> i64 {
        self.context.clock_off_ms()
    }

    /// Returns the other regions that have reported their time, each with the milliseconds by which it is ahead of this
    /// node's region.
    #[must_use]
    pub fn region_clock_skews_ms(&self) -> Vec<(Region, i64)> {
        let Some(routing) = &self.context.routing else { return Vec::new() };
        let skews = self.context.clocks.region_skews(self.context.effects.now);
        skews.filter_map(|(region, ahead_ms)| Some((routing.rings.layout().region_name(region)?, ahead_ms))).collect()
    }

    /// Returns the milliseconds that this shard adds to the local clock when it judges expiry: 0, unless that is far off.
    #[must_use]
    pub const fn clock_correction_ms(&self) -> i64 {
        self.context.clocks.correction_ms()
    }

    /// Returns the wall-clock time at the last step: the last reading plus the time elapsed since.
    #[cfg(feature = "inspection")]
    pub fn wall_now(&self) -> crate::time::WallTime {
        self.context.wall_now()
    }

    /// Returns the GC watermark of a slice. This store has seen every write below it.
    #[must_use]
    pub fn gc_watermark(&self, slice: Slice) -> GcWatermark {
        self.context.watermark(slice)
    }

    /// Returns the store.
    #[must_use]
    pub const fn storage(&self) -> &S {
        &self.context.storage
    }

    /// Returns the store mutably, for a runtime that makes writes durable by calling into it.
    pub const fn storage_mut(&mut self) -> &mut S {
        &mut self.context.storage
    }

    /// Consumes the shard and returns its store, as a crash would leave it.
    #[must_use]
    pub fn into_storage(self) -> S {
        self.context.storage
    }
}
