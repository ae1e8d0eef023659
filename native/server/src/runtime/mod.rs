//! The runtime that drives the core's state machines, with their clock, store and peer connections. The shards and the
//! strong keys run on the event loops that serve the connections, and the control plane on one of its own. The runtime
//! executes their outputs, and makes no protocol decisions.

mod announcements;
mod applications;
mod arrival;
mod callers;
mod clock;
mod cluster_ids;
mod control;
mod driver;
mod early;
mod evaluators;
mod event_sink;
mod fatal;
mod first_start;
mod inbox;
mod input;
mod interval;
mod liveness;
mod machine;
mod outbox;
mod pauses;
mod peer_spans;
mod replication;
pub(crate) mod restart;
mod shard;
mod startup;
mod strong;
mod syncer;
mod turn;
mod waiters;
mod workers;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::{join, join_all};
use hyper::Request as HttpRequest;
use quorate_core::broadcast::{EventTimestamp, QueryRequest, QueryResult, UserEvent};
use quorate_core::error::RequestError;
use quorate_core::event::OperationKind;
use quorate_core::hash::{Position, Slice};
use quorate_core::id::{Address, EventName, NodeId};
use quorate_core::layout::{ChangeError, ChangeSet, LayoutId, PlanError};
use quorate_core::limits;
use quorate_core::listing::{ListError, ListPage, ListRequest, WalkPage, WalkRequest};
use quorate_core::node::{BroadcastSendError, Invitee, JoinError, LayoutRequest, Node, StartError};
use quorate_core::prefetch::{POLL_INTERVAL, Prefetch};
use quorate_core::raft::Index;
use quorate_core::rng::Rng;
use quorate_core::shard::{Reply, Request, Shard};
use quorate_core::storage::StorageError;
use quorate_core::strong::{Strong, StrongStatus};
use quorate_core::time::Time;
use quorate_core::transaction::{Execution, Snapshot, StrongError, StrongReply, StrongRequest};
use quorate_core::view::RaftMemberView;
use quorate_redis::Task;
use quorate_storage::Store;
use tokio::sync::{Notify, broadcast, mpsc, oneshot, watch as shared};
use tokio::time::{sleep, timeout};

use self::announcements::Announcements;
use self::applications::Applications;
use self::callers::Caller;
pub(crate) use self::callers::{ReplyBudget, TimedReply};
use self::clock::Clock;
use self::control::ControlMachine;
use self::driver::Driver;
use self::evaluators::Evaluators;
use self::event_sink::EventSink;
use self::first_start::FirstStart;
use self::inbox::Inbox;
pub(crate) use self::input::Regions;
use self::input::{ControlInput, ShardInput, StrongInput};
use self::interval::Interval;
use self::liveness::Pulse;
use self::machine::Inspection;
use self::outbox::Outbox;
use self::pauses::Pauses;
use self::shard::ShardMachine;
use self::startup::StateMachines;
use self::strong::StrongMachine;
pub(crate) use self::waiters::Waiter;
use self::waiters::Waiters;
use crate::config::Settings;
use crate::discovery::{self, Registry};
use crate::loops::{self, Loops};
use crate::memory::Account;
use crate::observability::leaders::LeaderLog;
use crate::observability::metrics::Metrics;
use crate::observability::spans::{self, Tracer};
use crate::observability::watch::{Place, Viewer, Watch};
use crate::peer::{self, Lane, PeerCredentials, PeerIdentity, Peers};
use crate::security::tls::Tls;

/// The capacity of a state machine's input queue. When it is full, peers wait and clients are rejected.
const QUEUE_MAX: usize = 4_096;
/// The timeout for inspecting a state machine. One that takes longer is hung or overloaded.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of events buffered per subscriber. One that lags further is disconnected.
const EVENTS_WAITING_MAX: usize = 1_024;
/// The timeout for sending the shutdown announcement.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for transferring Raft leadership at shutdown.
const LEADERSHIP_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// An error while starting the state machines. The store is unchanged, except for its boot counter.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The core refused to start.
    #[error(transparent)]
    Core(#[from] StartError),
    /// A thread could not be spawned, or no randomness is available.
    #[error("operating system error: {0}")]
    System(#[from] io::Error),
}

/// A state machine did not respond in time.
#[derive(Debug, thiserror::Error)]
#[error("a thread of this node has not responded for {} s", INSPECTION_TIMEOUT.as_secs())]
pub(crate) struct NoResponse;

/// A user event that this node has received.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedEvent {
    /// The event.
    pub(crate) event: Arc<UserEvent>,
    /// True if the event arrived through a state sync with another node, and may therefore be old.
    pub(crate) is_late: bool,
}

/// A running node.
pub(crate) struct Runtime {
    pub(crate) cluster_ids: cluster_ids::ClusterIds,
    pub(crate) replication: replication::SharedReplication,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) tls: Option<Tls>,
    clock: Clock,
    store: Store,
    peers: Peers<Inbox>,
    control: mpsc::Sender<ControlInput>,
    shards: Vec<mpsc::Sender<ShardInput>>,
    strong: mpsc::Sender<StrongInput>,
    evaluators: Arc<Evaluators>,
    /// The liveness probes of the threads.
    pulses: Vec<Pulse>,
    /// The channel to subscribers of user events.
    events: broadcast::Sender<ReceivedEvent>,
    /// True once the node has left its cluster permanently.
    left: shared::Receiver<bool>,
    /// True if the process keeps running after the node has left.
    stays_when_left: bool,
    watch: Watch,
    instance: u64,
    node_id: NodeId,
    pub(crate) first_start: Arc<FirstStart>,
    /// The background fsync thread.
    _interval: Option<Interval>,
}

impl Runtime {
    /// Starts a node's state machines, one shard on each of the loops.
    pub(crate) fn start(
        settings: &Settings,
        loops: &Loops,
        (credentials, tls): (PeerCredentials, Option<Tls>),
        registry: Option<Arc<Registry>>,
        store: Store,
        metrics: &Arc<Metrics>,
        watch: Watch,
    ) -> Result<Arc<Self>, RuntimeError> {
        let clock = Clock::start();
        let mut rng = seeded_rng()?;
        let identity = peer_identity(settings, rng.u64());
        let mut loaded = StateMachines::load(settings, &store, clock, rng)?;
        let (control, control_inputs) = mpsc::channel(QUEUE_MAX);
        let (shards, shard_inputs): (Vec<_>, Vec<_>) = (0..settings.shards).map(|_| mpsc::channel(QUEUE_MAX)).unzip();
        let (strong, strong_inputs) = mpsc::channel(QUEUE_MAX);
        let instance = identity.instance;
        let sink = EventSink { metrics: metrics.clone(), watch: watch.clone() };
        let inbox = Inbox::new(control.clone(), shards.clone(), strong.clone(), watch.clone(), clock);
        let peers = Peers::new(identity, credentials, inbox, loops);
        peers.set_compression(settings.peer_compression);
        let mut pulses = Vec::new();
        let pauses = Pauses::start(clock, loops.clone())?;
        for (index, (shard, inputs)) in loaded.shards.into_iter().zip(shard_inputs).enumerate() {
            let event_loop = &loops.handles()[index];
            let outbox = Outbox::new(peers.on_loop(index));
            let waiters = Waiters::new(pauses.clone());
            let machine = ShardMachine::new(shard, clock, outbox, control.clone(), waiters, sink.clone());
            pulses.extend(Driver::spawn(&format!("shard-{index}"), event_loop, clock, store.clone(), machine, inputs)?);
        }
        // The first loop has the node's other tasks.
        let last = loops.handles().len() - 1;
        let evaluators = Arc::new(Evaluators::new(strong.downgrade()));
        let outbox = Outbox::new(peers.on_loop(last));
        let waiters = Waiters::new(pauses);
        let log = LeaderLog::new(settings.raft.election_timeout);
        let machine =
            StrongMachine::new(loaded.strong, outbox, control.clone(), evaluators.clone(), waiters, sink.clone(), log);
        pulses.extend(Driver::spawn("strong", &loops.handles()[last], clock, store.clone(), machine, strong_inputs)?);
        let (left_sender, left) = shared::channel(false);
        let (events, _) = broadcast::channel(EVENTS_WAITING_MAX);
        let first_start = Arc::new(FirstStart::new(settings, &mut loaded.node, clock.now()));
        let applications = Applications::new(settings, events.clone(), control.downgrade());
        let machine = ControlMachine::new(
            loaded.node,
            peers.clone(),
            first_start.clone(),
            Announcements::new(shards.clone(), strong.clone()),
            applications,
            sink,
            left_sender,
        );
        serve_lookups(settings, registry, machine.lookups.clone(), control.downgrade());
        let (cluster_ids, replication) = (machine.cluster_ids.clone(), machine.replication.clone());
        // Its steps may wait for the disk, and its probes must not wait for clients.
        let control_loop = loops::start("control")?;
        pulses.extend(Driver::spawn("control", &control_loop, clock, store.clone(), machine, control_inputs)?);
        let interval = Interval::start(store.clone())?;
        Ok(Arc::new(Self {
            cluster_ids,
            first_start,
            replication,
            tracer: Tracer::start(settings, metrics),
            tls,
            clock,
            store,
            peers,
            control,
            shards,
            strong,
            evaluators,
            pulses,
            events,
            left,
            stays_when_left: settings.stay_when_left,
            watch,
            instance,
            node_id: settings.node_id.clone(),
            _interval: interval,
        }))
    }

    /// Like [`Self::request`], but charges the values read to `account`. A read that exceeds it fails as overloaded.
    pub(crate) async fn charged_request(
        &self,
        request: Request,
        regions: Regions,
        account: Option<Arc<Account>>,
    ) -> Reply {
        let slice = Position::of(&request.key).slice();
        let shard = &self.shards[shard_of(slice, self.shards.len())];
        let (reply, receiver) = oneshot::channel();
        let caller =
            Caller { reply, account, read: (request.kind() == OperationKind::Get).then(|| request.key.clone()) };
        let waiter = if caller.read.is_some() { Waiter::Node } else { Waiter::current() };
        let input = ShardInput::Request { request, regions, caller, waiter, recording: spans::current() };
        shard.try_send(input).map_err(|_| RequestError::Overloaded)?;
        receiver.await.map_or_else(|_| Err(self.unknown_outcome()), |reply| *reply)
    }

    /// Executes one client's requests concurrently. Returns the replies in request order, each with its latency. Reads
    /// beyond the budget fail as overloaded.
    pub(crate) async fn batch(
        &self,
        requests: Vec<Request>,
        regions: Regions,
        budget: &ReplyBudget,
    ) -> Vec<TimedReply> {
        let mut parts: Vec<(Vec<usize>, Vec<Request>)> = self.shards.iter().map(|_| Default::default()).collect();
        let mut all: Vec<Option<TimedReply>> = requests.iter().map(|_| None).collect();
        for (index, request) in requests.into_iter().enumerate() {
            let (indices, part) = &mut parts[shard_of(Position::of(&request.key).slice(), self.shards.len())];
            indices.push(index);
            part.push(request);
        }
        let dispatch = |(shard, (indices, requests)): (&mpsc::Sender<ShardInput>, (Vec<usize>, Vec<Request>))| {
            let (replies, receiver) = oneshot::channel();
            let (budget, recording) = (budget.clone(), spans::current());
            let waiter = Waiter::current();
            let sent = requests.is_empty()
                || shard.try_send(ShardInput::Batch { requests, regions, budget, waiter, replies, recording }).is_ok();
            (indices, sent, receiver)
        };
        let dispatched: Vec<_> = self.shards.iter().zip(parts).map(dispatch).collect();
        for (indices, sent, receiver) in dispatched {
            // An empty part was not sent, and gets no reply.
            let replies = if indices.is_empty() { Vec::new() } else { receiver.await.unwrap_or_default() };
            let mut replies = replies.into_iter();
            for index in indices {
                let missing = || if sent { self.unknown_outcome() } else { RequestError::Overloaded };
                all[index] = Some(replies.next().unwrap_or_else(|| (Box::new(Err(missing())), Duration::ZERO)));
            }
        }
        all.into_iter().flatten().collect()
    }

    /// Returns the error for a request that a shard took, and stopped before it replied. A write may have been stored.
    fn unknown_outcome(&self) -> RequestError {
        RequestError::Timeout { coordinator: self.node_id.clone() }
    }

    /// Reads a page of keys.
    pub(crate) async fn list(&self, request: ListRequest) -> Result<ListPage, ListError> {
        self.page(request.into()).await.map(WalkPage::into_keys)
    }

    /// Executes one request of a listing or of the feed.
    pub(crate) async fn page(&self, request: WalkRequest) -> Result<WalkPage, ListError> {
        let (page, listed) = oneshot::channel();
        let shard = &self.shards[shard_of(request.slice(), self.shards.len())];
        shard
            .try_send(ShardInput::List { request, page, recording: spans::current() })
            .map_err(|_| ListError::Overloaded)?;
        listed.await.unwrap_or_else(|_| Err(ListError::NotReady { reason: "it is stopping".into() }))
    }

    /// Executes a request for strong keys. Returns `None` if this node is stopping.
    pub(crate) async fn strong(&self, request: StrongRequest) -> Option<StrongReply> {
        self.strong_for(Waiter::current(), request).await
    }

    /// Like [`Self::strong`], for clients of other tasks.
    pub(crate) async fn strong_for(&self, waiter: Waiter, request: StrongRequest) -> Option<StrongReply> {
        let (reply, receiver) = oneshot::channel();
        // A queued write may be applied even if the state machine stops before it replies.
        let unknown = request.query.writes().then_some(Err(StrongError::NoMajority { write: true }));
        match self.strong.try_send(StrongInput::Request { request, reply, waiter, recording: spans::current() }) {
            Ok(()) => receiver.await.ok().or(unknown),
            Err(mpsc::error::TrySendError::Full(_)) => Some(Err(StrongError::Overloaded)),
            Err(mpsc::error::TrySendError::Closed(_)) => None,
        }
    }

    /// Evaluates Redis commands that write nothing on a worker thread. Returns the task if it needs other keys, and `None`
    /// if the workers are overloaded.
    pub(crate) async fn evaluate(&self, task: Task, snapshot: Snapshot) -> Option<Result<Execution, Box<Task>>> {
        self.evaluators.evaluate(task, snapshot).await.ok()
    }

    /// Returns the state of the strong keys, as this node sees it.
    ///
    /// # Errors
    /// [`NoResponse`] if the thread hangs.
    pub(crate) async fn strong_status(&self) -> Result<StrongStatus, NoResponse> {
        inspect(&self.strong, StrongInput::Inspect, Strong::status).await
    }

    /// Inspects the state machine of the strong keys.
    pub(crate) async fn inspect_strong<T: Send + 'static>(
        &self,
        inspector: fn(&Strong<Store>) -> T,
    ) -> Result<T, NoResponse> {
        inspect(&self.strong, StrongInput::Inspect, inspector).await
    }

    /// Returns this node's state as a Raft member, with log entries: the last ones, or those starting at `from`.
    /// Returns `None` if it has no replica.
    ///
    /// # Errors
    /// [`NoResponse`] if the thread hangs.
    pub(crate) async fn raft_member(&self, from: Option<Index>) -> Result<Option<RaftMemberView>, NoResponse> {
        inspect(&self.strong, StrongInput::Inspect, move |strong| strong.member_view(from)).await
    }

    /// Transfers Raft leadership if this node is the leader. Returns once another node can lead, or after a timeout.
    pub(crate) async fn transfer_leadership(&self) {
        let _ = timeout(LEADERSHIP_TRANSFER_TIMEOUT, call(&self.strong, |notify| StrongInput::Stop { notify })).await;
    }

    /// Asks the node at an address for its name, which changes nothing.
    pub(crate) async fn identify(&self, address: Address) -> Result<Invitee, JoinError> {
        self.peers.identify(address).await
    }

    /// Adds a node to the cluster, and returns once it is a member.
    pub(crate) async fn introduce(&self, invitee: Invitee) -> Result<(), JoinError> {
        let decided = call(&self.control, |outcome| ControlInput::Introduce { invitee, outcome }).await;
        decided.unwrap_or(Err(JoinError::NotNow("this node is stopping")))
    }

    /// Proposes a layout change to the owners, and returns the layout that satisfies it.
    /// Returns `None` if this node is stopping.
    pub(crate) async fn request_layout_change(&self, request: LayoutRequest) -> Option<Result<LayoutId, ChangeError>> {
        call(&self.control, |outcome| ControlInput::LayoutRequest { request, outcome }).await
    }

    /// Like [`Self::request_layout_change`], for changes that were planned for version `base`.
    pub(crate) async fn change_layout(&self, base: u64, changes: ChangeSet) -> Option<Result<LayoutId, PlanError>> {
        call(&self.control, |outcome| ControlInput::ChangeLayout { base, changes, outcome }).await
    }

    /// Makes this node leave the cluster permanently. Returns once it starts to leave; [`Self::left`] waits for
    /// completion. Returns `None` if this node is stopping.
    pub(crate) async fn leave(&self) -> Option<Result<LayoutId, ChangeError>> {
        call(&self.control, |outcome| ControlInput::Leave { outcome }).await
    }

    /// Broadcasts a user event, and returns its timestamp. Returns `None` if this node is stopping.
    pub(crate) async fn fire(
        &self,
        name: EventName,
        payload: Bytes,
    ) -> Option<Result<EventTimestamp, BroadcastSendError>> {
        call(&self.control, |outcome| ControlInput::Fire { name, payload, outcome }).await
    }

    /// Sends a query to members, and waits for their responses. Returns `None` if this node is stopping.
    pub(crate) async fn send_query(&self, request: QueryRequest) -> Option<Result<QueryResult, BroadcastSendError>> {
        call(&self.control, |outcome| ControlInput::Query { request, outcome }).await
    }

    /// Ends the queries whose callers no longer wait.
    pub(crate) async fn cancel_abandoned_queries(&self) {
        // This fails only if the node is stopping.
        let _ = self.control.send(ControlInput::CancelAbandonedQueries).await;
    }

    /// Subscribes to user events. Returns the buffered events in timestamp order, and a receiver for new ones. An event
    /// that arrives concurrently may appear in both. A receiver that lags too far gets an error.
    ///
    /// # Errors
    /// [`NoResponse`] if the control plane's thread hangs.
    pub(crate) async fn listen(&self) -> Result<(Vec<Arc<UserEvent>>, broadcast::Receiver<ReceivedEvent>), NoResponse> {
        let events = self.events.clone();
        // Runs on the thread that receives events, so none is missed between the two calls.
        self.node(move |node| (node.events().cloned().map(Arc::new).collect(), events.subscribe())).await
    }

    /// Returns the number of event subscribers.
    #[must_use]
    pub(crate) fn listeners(&self) -> usize {
        self.events.receiver_count()
    }

    /// Returns the random id of this process.
    pub(crate) const fn instance(&self) -> u64 {
        self.instance
    }

    /// Subscribes to the live view of the cluster, resuming after `last` if given. Returns `None` if there are too many
    /// viewers.
    pub(crate) async fn watch(&self, last: Option<Place>) -> Option<Viewer> {
        self.watch.join(last).await
    }

    /// Sends a live view update to another node.
    pub(crate) fn send_view_update(&self, to: &NodeId, frame: Bytes) {
        self.peers.send(to, Lane::View, vec![frame]);
    }

    /// Sets the sampling interval for step-by-step tracing; `None` disables it. Returns false if a state machine's
    /// queue was full.
    pub(crate) fn set_trace_interval(&self, interval: Option<Duration>) -> bool {
        let shards = u32::try_from(self.shards.len()).unwrap_or(u32::MAX);
        let each = interval.map(|interval| interval.saturating_mul(shards));
        let notified = self.shards.iter().filter(|shard| shard.try_send(ShardInput::Follow(each)).is_ok());
        notified.count() == self.shards.len() && self.control.try_send(ControlInput::Follow(interval)).is_ok()
    }

    /// Returns the current time on the state machines' clock.
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// Waits until this process must exit because its node has left the cluster permanently.
    pub(crate) async fn left(&self) {
        self.until_left().await;
        if self.stays_when_left {
            tracing::info!("this node has left its cluster permanently; waiting for the process to be stopped");
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the node has left its cluster permanently.
    pub(crate) async fn until_left(&self) {
        if self.left.clone().wait_for(|has_left| *has_left).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    pub(crate) fn has_left(&self) -> bool {
        *self.left.borrow()
    }

    /// Checks that every thread is making progress, without waiting for any of them.
    ///
    /// # Errors
    /// [`NoResponse`] if a thread has spent too long in one turn.
    pub(crate) fn check(&self) -> Result<(), NoResponse> {
        let now = self.clock.now();
        let hangs = self.pulses.iter().any(|pulse| pulse.busy(now) > INSPECTION_TIMEOUT);
        if hangs { Err(NoResponse) } else { Ok(()) }
    }

    /// Inspects the control plane.
    ///
    /// # Errors
    /// [`NoResponse`] if its thread hangs.
    pub(crate) async fn node<T: Send + 'static>(
        &self,
        inspector: impl FnOnce(&Node<Store>) -> T + Send + 'static,
    ) -> Result<T, NoResponse> {
        inspect(&self.control, ControlInput::Inspect, inspector).await
    }

    /// Inspects each shard in turn.
    ///
    /// # Errors
    /// [`NoResponse`] if a thread hangs.
    pub(crate) async fn shards<T: Send + 'static>(
        &self,
        inspector: impl Fn(&Shard<Store>) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, NoResponse> {
        let mut all = Vec::with_capacity(self.shards.len());
        for shard in &self.shards {
            all.push(
                timeout(INSPECTION_TIMEOUT, inspect_once_loaded(shard, inspector.clone()))
                    .await
                    .map_err(|_| NoResponse)??,
            );
        }
        Ok(all)
    }

    /// Announces the shutdown to the cluster, finishes the requests that peers have forwarded, and syncs the store.
    /// The requests of this node's own clients must have finished.
    ///
    /// # Errors
    /// [`StorageError`] when the last writes could not be made durable; none of them was acknowledged.
    pub(crate) async fn stop(&self) -> Result<(), StorageError> {
        // A hung control plane must not block the exit.
        let _ = timeout(SHUTDOWN_TIMEOUT, call(&self.control, |notify| ControlInput::Stop { notify })).await;
        // Idle shards prove nothing: a request that a peer sent before the announcement may still be on its way.
        if self.peers.has_connections() {
            sleep(limits::SHUTDOWN_DRAIN_MAX).await;
        }
        let shards = self.shards.iter().map(|shard| call(shard, |notify| ShardInput::Stop { notify }));
        let _ = timeout(SHUTDOWN_TIMEOUT, join(self.peers.flushed(), join_all(shards))).await;
        self.store.sync()
    }

    /// Accepts a peer connection. Returns `None` if the request is not a peer upgrade. `permit` is held until the
    /// connection closes.
    pub(crate) fn accept_peer(&self, request: &mut HttpRequest<Body>, permit: impl Send + 'static) -> Option<Response> {
        peer::upgrade(&self.peers, request, permit)
    }

    /// Returns true if a node has an open connection to this one. That ends as soon as its process does.
    pub(crate) fn is_connected(&self, node: &NodeId) -> bool {
        self.peers.is_connected(node)
    }

    /// Returns the latest result of connecting to a peer's address.
    pub(crate) fn last_dial(&self, address: &Address) -> Option<peer::Dial> {
        self.peers.last_dial(address)
    }

    /// Returns this node's store.
    #[must_use]
    pub(crate) const fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the time since the node started.
    #[must_use]
    pub(crate) fn uptime(&self) -> Duration {
        self.clock.now().since(Time::ZERO)
    }

    /// Converts a time on the core's clock to wall-clock time.
    #[must_use]
    pub(crate) fn time_of_day(&self, at: Time) -> SystemTime {
        self.clock.time_of_day(at)
    }

    /// Returns the length of each thread's input queue.
    pub(crate) fn queue_lengths(&self) -> Vec<(String, usize)> {
        let control = ("control".to_owned(), queue_len(&self.control));
        let strong = ("strong".to_owned(), queue_len(&self.strong));
        let shards = self.shards.iter().enumerate();
        shards.map(|(index, shard)| (format!("shard-{index}"), queue_len(shard))).chain([strong, control]).collect()
    }

    /// Returns the numbers of sent, dropped, received and malformed messages since the start.
    #[must_use]
    pub(crate) fn message_counts(&self) -> [u64; 4] {
        let counters = self.peers.counters();
        [&counters.sent, &counters.dropped, &counters.received, &counters.malformed]
            .map(|counter| counter.load(Ordering::Relaxed))
    }
}

fn seeded_rng() -> io::Result<Rng> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(io::Error::other)?;
    Ok(Rng::from_seed(seed))
}

/// Runs the lookups that the control plane requests, if the node has a discovery service.
fn serve_lookups(
    settings: &Settings,
    registry: Option<Arc<Registry>>,
    wanted: Arc<Notify>,
    control: mpsc::WeakSender<ControlInput>,
) {
    let Some(service) = discovery::Service::of(settings, registry) else { return };
    tokio::spawn(async move {
        loop {
            wanted.notified().await;
            let listing = service.list().await;
            let Some(control) = control.upgrade() else { return };
            // Fails only during shutdown.
            let _ = control.send(ControlInput::Listed(listing)).await;
        }
    });
}

fn peer_identity(settings: &Settings, instance: u64) -> PeerIdentity {
    PeerIdentity {
        node: settings.node_id.clone(),
        cluster: settings.core.cluster.name.clone(),
        address: settings.advertise.clone(),
        instance,
    }
}

/// Sends an input to a state machine, and waits for its reply. Returns `None` if the state machine sends none.
async fn call<I, T>(machine: &mpsc::Sender<I>, input: impl FnOnce(oneshot::Sender<T>) -> I) -> Option<T> {
    let (reply, receiver) = oneshot::channel();
    machine.send(input(reply)).await.ok()?;
    receiver.await.ok()
}

/// Runs `inspector` between two steps of a state machine.
async fn inspect<I, M: 'static, T: Send + 'static>(
    machine: &mpsc::Sender<I>,
    input: fn(Inspection<M>) -> I,
    inspector: impl FnOnce(&M) -> T + Send + 'static,
) -> Result<T, NoResponse> {
    let input = move |reply: oneshot::Sender<T>| input(Box::new(move |state| drop(reply.send(inspector(state)))));
    timeout(INSPECTION_TIMEOUT, call(machine, input)).await.ok().flatten().ok_or(NoResponse)
}

/// Runs `inspector` on a shard once the rows that it reads are loaded.
async fn inspect_once_loaded<T: Send + 'static>(
    shard: &mpsc::Sender<ShardInput>,
    inspector: impl Fn(&Shard<Store>) -> T + Clone + Send + 'static,
) -> Result<T, NoResponse> {
    let attempt =
        move |shard: &Shard<Store>| shard.storage().is_loaded(&mut || drop(inspector(shard))).then(|| inspector(shard));
    loop {
        let inspection = inspect(shard, ShardInput::Inspect, attempt.clone());
        if let Some(found) = inspection.await? {
            return Ok(found);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn queue_len<T>(queue: &mpsc::Sender<T>) -> usize {
    queue.max_capacity() - queue.capacity()
}

/// Returns the index of the shard that holds a slice. Nothing on disk depends on this mapping.
fn shard_of(slice: Slice, shards: usize) -> usize {
    usize::from(slice.number()) % shards
}
