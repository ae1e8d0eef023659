//! The dashboard's backend. It gathers reports from all members, including this one, and streams them to the viewers
//! connected to this node. It also sends this node's updates to subscribed peers. It is idle while there are no viewers
//! or subscribers.
//!
//! `GET /ws` is a stream of numbered `LiveMessage`s, each encoded once for all viewers; a recording has one per line.
//! The serving node renews its subscription with the others every second. All requests are counted, and a few per
//! second are traced step by step, through a cause ID that travels with each message (`Trace::Followed`). Without a
//! viewer, steps produce no events.

mod frame;
mod report;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::event::Event;
use quorate_core::hash::Slice;
use quorate_core::id::{Key, NodeId};
use quorate_core::layout::Rings;
use quorate_core::membership::{Member, State};
use quorate_core::time::Time;
use quorate_core::view::{
    KeyView, LiveKind, LiveMessage, NodeView, ProcessState, ReplicaView, ReportView, RingView, ServerView, WatchView,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::MissedTickBehavior;

use self::frame::{ClockOffset, Frame, Subscription, Update};
use self::report::{Control, Reporter};
use self::stream::{Stream, text};
use crate::config::Settings;
use crate::epoch;
use crate::limits::VIEWERS_MAX;
use crate::observability::metrics::Metrics;
use crate::observability::watch::tap::{self, Tap};
use crate::observability::watch::{Input, Place, Viewer, Watch};
use crate::runtime::{NoResponse, Runtime};

/// The polling interval. An event of another node waits half of it on each of the two nodes before a viewer sees it.
const TICK_INTERVAL: Duration = Duration::from_millis(25);
/// The interval between reports of this node, unless a viewer is inspecting a key or a Merkle tree.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// The interval between reports while a viewer is inspecting a key or a Merkle tree.
const INSPECTION_INTERVAL: Duration = Duration::from_millis(75);
/// The interval at which subscriptions to peers are renewed.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// A subscription expires if it is not renewed within this time.
const LEASE: Duration = Duration::from_secs(4);
/// The maximum interval between messages of a stream, each of which carries the current time.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum time that the first viewer waits for the peers' reports, so that it starts with the whole cluster.
const GATHERING_MAX: Duration = Duration::from_millis(400);
/// A member that is declared dead and has not reported for this long is shown as down.
const REPORT_AGE_MAX: Duration = Duration::from_secs(3);
/// The cluster-wide rate at which requests, and control-plane messages, are traced.
const TRACED_PER_SECOND: u32 = 20;
/// The cluster-wide number of outcomes of untraced requests that are reported per tick.
const OUTCOMES_PER_TICK: usize = 5;
/// The maximum number of past events kept to show a new viewer how the current state came about.
const PAST_MAX: usize = 512;
/// The maximum number of keys, and of slices, inspected at once.
const INSPECTED_MAX: usize = 16;

/// The state of a connected viewer.
struct ViewerState {
    wanted: WatchView,
    alive: Weak<()>,
}

/// The subscription of a peer that has viewers.
struct Lease {
    until: Instant,
    wanted: Subscription,
    /// True until the peer has been sent its first update.
    is_new: bool,
}

/// The latest known state of a member.
struct MemberState {
    report: ReportView,
    ahead: ClockOffset,
    received_at: Option<Instant>,
}

/// A viewer that is waiting for its initial state.
struct Joining {
    last: Option<Place>,
    joined: oneshot::Sender<Viewer>,
    since: Instant,
}

/// The task that gathers reports and serves viewers and subscribers.
pub(crate) struct Gatherer {
    runtime: Weak<Runtime>,
    metrics: Arc<Metrics>,
    settings: Settings,
    watch: Watch,
    viewers: BTreeMap<u64, ViewerState>,
    next_viewer: u64,
    joining: Vec<Joining>,
    leases: BTreeMap<NodeId, Lease>,
    known: BTreeMap<NodeId, MemberState>,
    rings: Option<Arc<Rings>>,
    keys: BTreeMap<Key, KeyView>,
    past: Vec<Event>,
    stream: Stream,
    /// The next message to send.
    message: LiveMessage,
    sent_at: Instant,
    reporter: Reporter,
    reported_at: Option<Instant>,
    renewed_at: Option<Instant>,
    /// The tracing interval last sent to the state machines; `None` if not all of them received it.
    pace: Option<Option<Duration>>,
    /// The members that have been announced to current or earlier viewers.
    announced: BTreeSet<NodeId>,
    /// The number of resets of the gathered state.
    session: u32,
}

impl Gatherer {
    /// Spawns the task, which is idle until a viewer or subscriber arrives. Must be called inside a tokio runtime.
    pub(crate) fn start(
        runtime: &Arc<Runtime>,
        metrics: &Arc<Metrics>,
        settings: &Settings,
        watch: Watch,
        inputs: mpsc::Receiver<Input>,
    ) {
        // Half of the instance id is enough to distinguish restarts.
        let stream = u32::try_from(runtime.instance() >> 32).expect("half of 64 bits");
        let gatherer = Self {
            runtime: Arc::downgrade(runtime),
            metrics: metrics.clone(),
            settings: settings.clone(),
            watch,
            viewers: BTreeMap::new(),
            next_viewer: 0,
            joining: Vec::new(),
            leases: BTreeMap::new(),
            known: BTreeMap::new(),
            rings: None,
            keys: BTreeMap::new(),
            past: Vec::new(),
            stream: Stream::new(stream),
            message: empty(),
            sent_at: Instant::now(),
            reporter: Reporter::default(),
            reported_at: None,
            renewed_at: None,
            pace: Some(None),
            announced: BTreeSet::new(),
            session: 0,
        };
        tokio::spawn(gatherer.run(inputs));
    }

    async fn run(mut self, mut inputs: mpsc::Receiver<Input>) {
        loop {
            let Some(first) = inputs.recv().await else { return };
            self.take(first);
            if self.is_watched() && self.serve(&mut inputs).await.is_none() {
                return;
            }
        }
    }

    /// Runs until no viewers or subscribers remain. Returns `None` if the node has shut down.
    async fn serve(&mut self, inputs: &mut mpsc::Receiver<Input>) -> Option<()> {
        self.tap().open(true);
        let mut ticks = tokio::time::interval(TICK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.is_watched() {
            tokio::select! {
                input = inputs.recv() => self.take(input?),
                _ = ticks.tick() => {
                    let runtime = self.runtime.upgrade()?;
                    if let Err(error) = self.on_tick(&runtime).await {
                        tracing::debug!("cannot update the dashboard: {error}");
                    }
                }
            }
        }
        self.tap().open(false);
        self.follow(&*self.runtime.upgrade()?, None);
        self.reset();
        Some(())
    }

    /// Discards the gathered state, which would be stale by the time the next viewer connects.
    fn reset(&mut self) {
        (self.rings, self.reported_at, self.renewed_at) = (None, None, None);
        self.known.clear();
        self.keys.clear();
        self.past.clear();
        self.message = empty();
        self.reporter.request_full_report();
        self.session = self.session.wrapping_add(1);
    }

    fn tap(&self) -> &Tap {
        self.watch.tap()
    }

    fn is_watched(&mut self) -> bool {
        let now = Instant::now();
        self.viewers.retain(|_, viewer| viewer.alive.strong_count() > 0);
        self.leases.retain(|_, lease| lease.until > now);
        !self.viewers.is_empty() || !self.leases.is_empty() || !self.joining.is_empty()
    }

    fn has_viewers(&self) -> bool {
        !self.viewers.is_empty() || !self.joining.is_empty()
    }

    fn take(&mut self, input: Input) {
        match input {
            // Too many viewers. Dropping the sender rejects this one.
            Input::Join { .. } if self.viewers.len() + self.joining.len() >= VIEWERS_MAX => {}
            Input::Join { last, joined } => self.joining.push(Joining { last, joined, since: Instant::now() }),
            Input::Wants { viewer, wanted } => {
                if let Some(viewer) = self.viewers.get_mut(&viewer) {
                    viewer.wanted = wanted;
                }
            }
            Input::Frame { from, frame, at } => match Frame::decode(&frame) {
                Some(Frame::Watch(wanted)) => self.grant_lease(from, wanted),
                // The last viewer has just left, and the subscriptions have not expired yet.
                Some(Frame::Update(_)) if !self.has_viewers() => {}
                Some(Frame::Update(update)) => {
                    if let Some(known) = self.known.get_mut(&from) {
                        let ahead = known.ahead.observe(update.now, at);
                        known.received_at = Some(Instant::now());
                        self.learn(&from, update.shifted(ahead));
                    }
                }
                None => tracing::debug!("cannot decode a dashboard frame from {from}"),
            },
        }
    }

    fn grant_lease(&mut self, from: NodeId, mut wanted: Subscription) {
        wanted.keys.truncate(INSPECTED_MAX);
        wanted.slices.truncate(INSPECTED_MAX);
        let is_new = self.leases.get(&from).is_none_or(|lease| lease.is_new || lease.wanted.session != wanted.session);
        self.leases.insert(from, Lease { until: Instant::now() + LEASE, wanted, is_new });
    }

    /// Returns the subscription that this node's viewers need from every member.
    fn wanted(&self) -> Subscription {
        let members = u32::try_from(self.known.len().max(1)).unwrap_or(u32::MAX);
        let interval = Duration::from_secs(1).saturating_mul(members) / TRACED_PER_SECOND;
        let keys: BTreeSet<Key> = self.viewers.values().flat_map(|viewer| viewer.wanted.keys.iter().cloned()).collect();
        let slices: BTreeSet<u8> = self.viewers.values().filter_map(|viewer| viewer.wanted.slice).collect();
        Subscription {
            session: self.session,
            interval,
            keys: keys.into_iter().take(INSPECTED_MAX).collect(),
            slices: slices.into_iter().filter(|slice| Slice::try_from(*slice).is_ok()).take(INSPECTED_MAX).collect(),
        }
    }

    /// Returns the union of all subscriptions to this node, from local viewers and from peers.
    fn wanted_here(&self) -> Subscription {
        let own = self.has_viewers().then(|| self.wanted());
        let mut all = own.into_iter().chain(self.leases.values().map(|lease| lease.wanted.clone()));
        let mut wanted = all.next().unwrap_or_default();
        for other in all {
            wanted.interval = wanted.interval.min(other.interval);
            wanted.keys.extend(other.keys);
            wanted.slices.extend(other.slices);
        }
        wanted.slices.sort_unstable();
        wanted.slices.dedup();
        wanted.keys.sort_unstable();
        wanted.keys.dedup();
        wanted
    }

    async fn on_tick(&mut self, runtime: &Runtime) -> Result<(), NoResponse> {
        let now = Instant::now();
        let begins = self.has_viewers() && self.known.is_empty();
        if begins || !self.has_viewers() && !self.known.is_empty() {
            self.reset();
        }
        let past_is_wanted = begins || self.leases.values().any(|lease| lease.is_new);
        let past = if past_is_wanted { self.tap().past() } else { Vec::new() };
        let taken = self.tap().take((OUTCOMES_PER_TICK / self.known.len().max(1)).max(1));
        let report = self.report(runtime, now, taken.followed).await?;
        let update = Update { now: runtime.now(), report, events: taken.events, events_skipped: taken.skipped };
        self.update_subscribers(runtime, &update, &past);
        if !self.has_viewers() {
            return Ok(());
        }
        let own = self.settings.node_id.clone();
        if begins {
            let missed = past.into_iter().filter(|event| !update.events.contains(event)).collect();
            self.learn(&own, Update { now: update.now, report: None, events: missed, events_skipped: 0 });
        }
        if let Some(known) = self.known.get_mut(&own) {
            known.received_at = Some(now);
        }
        self.learn(&own, update);
        self.update_keys();
        self.admit_viewers(runtime, now);
        if !self.message.is_empty() || now - self.sent_at >= HEARTBEAT_INTERVAL {
            let message = std::mem::replace(&mut self.message, empty());
            self.stream.send(LiveMessage { now: runtime.now(), ..message });
            self.sent_at = now;
        }
        Ok(())
    }

    /// Returns this node's report, if one is due and something has changed.
    async fn report(
        &mut self,
        runtime: &Runtime,
        now: Instant,
        followed: u64,
    ) -> Result<Option<ReportView>, NoResponse> {
        let wanted = self.wanted_here();
        let is_inspecting = !wanted.keys.is_empty() || !wanted.slices.is_empty();
        let interval = if is_inspecting { INSPECTION_INTERVAL } else { REPORT_INTERVAL };
        if self.reported_at.is_some_and(|at| now.saturating_duration_since(at) < interval) {
            return Ok(None);
        }
        self.reported_at = Some(now);
        let control = Control::of(runtime).await?;
        if self.has_viewers() {
            self.update_members(runtime, &control, now);
            self.renew(runtime, now);
        }
        self.follow(runtime, Some(wanted.interval));
        let report = self.reporter.report(runtime, &self.metrics, &control, &wanted, followed).await?;
        // A slow report keeps the state machines from their work, so delay the next one by ten times its duration.
        self.reported_at = Some(now + (now.elapsed() * 10).min(RENEWAL_INTERVAL));
        Ok((!report.is_empty()).then_some(report))
    }

    fn follow(&mut self, runtime: &Runtime, pace: Option<Duration>) {
        if self.pace != Some(pace) {
            self.pace = runtime.set_trace_interval(pace).then_some(pace);
        }
    }

    fn update_subscribers(&mut self, runtime: &Runtime, update: &Update, past: &[Event]) {
        let has_changes = update.report.is_some() || !update.events.is_empty() || update.events_skipped > 0;
        let frame = has_changes.then(|| Bytes::from(Frame::Update(update.clone().into()).encode()));
        let mut needs_full_report = false;
        for (node, lease) in &mut self.leases {
            if std::mem::take(&mut lease.is_new) {
                // The next report is a full one, for all subscribers.
                needs_full_report = true;
                let fresh = update.events.iter().filter(|event| !past.contains(event)).cloned();
                let events = past.iter().cloned().chain(fresh).collect();
                runtime.send_view_update(
                    node,
                    Frame::Update(Box::new(Update { events, ..update.clone() })).encode().into(),
                );
            } else if let Some(frame) = &frame {
                runtime.send_view_update(node, frame.clone());
            }
        }
        if needs_full_report {
            self.reporter.request_full_report();
            self.reported_at = None;
        }
    }

    /// Updates the set of members. A member that sends no reports is shown as this node's membership sees it.
    fn update_members(&mut self, runtime: &Runtime, control: &Control, now: Instant) {
        let members = control.members.iter().filter(|member| member.state != State::Left);
        let listed: BTreeMap<&NodeId, &Member> = members.map(|member| (&member.node, &**member)).collect();
        let gone: Vec<NodeId> = self.announced.extract_if(.., |node| !listed.contains_key(node)).collect();
        self.announced.extend(listed.keys().map(|node| (*node).clone()));
        for node in gone {
            self.known.remove(&node);
            self.message.nodes.retain(|report| report.node != node);
            self.message.gone.push(node);
        }
        for (node, member) in listed {
            let known = self.known.entry(node.clone()).or_insert_with(|| MemberState {
                report: ReportView::new(node.clone(), Time::ZERO),
                ahead: ClockOffset::default(),
                received_at: None,
            });
            let is_silent = known.received_at.is_none_or(|at| now - at >= REPORT_AGE_MAX);
            let seen = view_from_membership(member, known.report.view.as_ref());
            if is_silent && *node != self.settings.node_id && known.report.view.as_ref() != Some(&seen) {
                let report = ReportView { view: Some(seen), ..ReportView::new(node.clone(), known.report.at) };
                known.report.learn(report.clone());
                add(&mut self.message, report);
            }
        }
        if self.rings.as_ref().is_none_or(|rings| rings.id != control.rings.id) {
            if self.rings.as_ref().is_some_and(|rings| rings.replication() != control.rings.replication()) {
                self.message.server = Some(self.server_view(runtime));
            }
            self.message.ring = Some(RingView::of(&control.rings));
            self.rings = Some(control.rings.clone());
        }
    }

    /// Renews the subscriptions to all peers.
    fn renew(&mut self, runtime: &Runtime, now: Instant) {
        let is_inspecting = self.viewers.values().any(|viewer| viewer.wanted != WatchView::default());
        let interval = if is_inspecting { RENEWAL_INTERVAL / 4 } else { RENEWAL_INTERVAL };
        if self.renewed_at.is_some_and(|at| now - at < interval) {
            return;
        }
        self.renewed_at = Some(now);
        let frame = Bytes::from(Frame::Watch(self.wanted()).encode());
        for node in self.known.keys().filter(|node| **node != self.settings.node_id) {
            runtime.send_view_update(node, frame.clone());
        }
    }

    /// Applies a member's update, whose times are already converted to the local clock.
    fn learn(&mut self, from: &NodeId, update: Update) {
        if let (Some(report), Some(known)) = (update.report, self.known.get_mut(from)) {
            if report.node != *from {
                return;
            }
            known.report.learn(report.clone());
            add(&mut self.message, report);
        }
        self.past.extend(update.events.iter().filter(|event| tap::lasts(&event.kind)).cloned());
        let excess = self.past.len().saturating_sub(PAST_MAX);
        self.past.drain(..excess);
        self.message.events.extend(update.events);
        self.message.events_skipped += update.events_skipped;
    }

    /// Assembles the replicas of each inspected key.
    fn update_keys(&mut self) {
        let Some(rings) = self.rings.clone().filter(|rings| !rings.layout().is_empty()) else { return };
        let wanted = self.wanted().keys;
        self.keys.retain(|key, _| wanted.contains(key));
        for key in wanted {
            let replica = |known: &MemberState| {
                let versions = known.report.held.as_ref()?.get(&key).filter(|versions| !versions.is_empty())?.clone();
                Some(ReplicaView { node: known.report.node.clone(), versions })
            };
            let view = KeyView::of(&key, &rings, self.known.values().filter_map(replica).collect());
            if self.keys.get(&key) != Some(&view) {
                self.message.keys.push(view.clone());
                self.keys.insert(key, view);
            }
        }
    }

    /// Admits waiting viewers once all members have reported, or after `GATHERING_MAX`.
    fn admit_viewers(&mut self, runtime: &Runtime, now: Instant) {
        let has_reported = |known: &MemberState| {
            let is_down = known.report.view.as_ref().is_some_and(|view| view.process != ProcessState::Running);
            is_down || known.report.load.is_some()
        };
        let is_complete = self.known.values().all(has_reported);
        let is_due = |joining: &mut Joining| is_complete || now - joining.since >= GATHERING_MAX;
        let due: Vec<Joining> = self.joining.extract_if(.., is_due).collect();
        if due.is_empty() {
            return;
        }
        // Flush first: new viewers get the full state, which already includes the pending changes.
        if !self.message.is_empty() {
            let message = std::mem::replace(&mut self.message, empty());
            self.stream.send(LiveMessage { now: runtime.now(), ..message });
            self.sent_at = now;
        }
        let hello = text(&self.hello(runtime));
        for Joining { last, joined, .. } in due {
            let first = last.and_then(|last| self.stream.since(last)).unwrap_or_else(|| vec![hello.clone()]);
            let id = self.next_viewer;
            self.next_viewer += 1;
            let (viewer, alive) = self.watch.viewer(id, first, self.stream.listen());
            self.viewers.insert(id, ViewerState { wanted: WatchView::default(), alive });
            // A viewer that has disconnected meanwhile is removed on the next tick.
            let _ = joined.send(viewer);
        }
    }

    fn server_view(&self, runtime: &Runtime) -> ServerView {
        let began = epoch::now().saturating_sub(runtime.uptime());
        ServerView {
            node: self.settings.node_id.clone(),
            stream: self.stream.id(),
            epoch_ms: u64::try_from(began.as_millis()).unwrap_or(u64::MAX),
            name: self.settings.core.cluster.name.clone(),
            replication: runtime.replication.newest(),
            may_write: self.settings.pages.may_write(),
        }
    }

    fn hello(&self, runtime: &Runtime) -> LiveMessage {
        let mut events = self.past.clone();
        events.sort_by_key(|event| event.at);
        LiveMessage {
            server: Some(self.server_view(runtime)),
            nodes: self.known.values().map(|known| known.report.clone()).collect(),
            ring: self.rings.as_deref().map(RingView::of),
            keys: self.keys.values().cloned().collect(),
            events,
            ..LiveMessage::new(LiveKind::Hello, self.stream.seq(), runtime.now())
        }
    }
}

fn empty() -> LiveMessage {
    LiveMessage::new(LiveKind::View, 0, Time::ZERO)
}

/// Merges a member's report into the pending message.
fn add(message: &mut LiveMessage, report: ReportView) {
    match message.nodes.iter_mut().find(|waiting| waiting.node == report.node) {
        Some(waiting) => waiting.learn(report),
        None => message.nodes.push(report),
    }
}

/// Returns the view of a member that sends no reports, based on its last report if there is one.
fn view_from_membership(member: &Member, last: Option<&NodeView>) -> NodeView {
    let process = match member.state {
        State::Dead if member.stopped => ProcessState::Stopped,
        State::Dead | State::Left => ProcessState::Crashed,
        State::Alive | State::Suspect => ProcessState::Running,
    };
    let not_ready = Some("it sends no reports".into());
    match last {
        Some(last) => NodeView { process, not_ready, ..last.clone() },
        None => NodeView {
            node: member.node.clone(),
            address: member.address.clone(),
            zone: member.zone.clone(),
            process,
            not_ready,
            incarnation: member.incarnation,
            boot: member.boot,
            actor: member.actor,
            layout_version: 0,
            keys: 0,
            hints: BTreeMap::new(),
            members: Vec::new(),
        },
    }
}
