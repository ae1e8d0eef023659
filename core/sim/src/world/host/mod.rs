//! One simulated host: a process with a control plane and shards, the disks that outlive it, and a wall clock. The host
//! routes events between the parts of its process and passes all other outputs to the simulator. It never decides what
//! fails.

mod clock;
mod drive;
mod io;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU16;
use core::time::Duration;

use quorate_core::causality::Dot;
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::config::{ClusterConfig, Config, Trace};
use quorate_core::hash::Slice;
use quorate_core::id::{Address, GroupId, NodeId, RaftMemberId, Region, Token};
use quorate_core::layout::{ChangeSet, Layout, LayoutId};
use quorate_core::listing::WalkRequest;
use quorate_core::membership::Member;
use quorate_core::message::{Envelope, Message};
use quorate_core::node::discovery::{Discovery, Listing};
use quorate_core::node::{self, Node};
use quorate_core::raft::{Entry, Index, RaftSettings};
use quorate_core::rng::Rng;
use quorate_core::shard::{self, Request, Shard};
use quorate_core::storage::{MemoryStore, Seq, Space};
use quorate_core::strong::{self, Strong};
use quorate_core::time::{Time, WallTime};
use quorate_core::transaction::{Evaluated, StrongRequest};
use quorate_core::view::ProcessState;

pub(crate) use self::clock::true_wall;
use self::clock::{WALL_INTERVAL, WallClock};
use self::drive::Drive;
pub(crate) use self::io::{HostOutput, REPLICATION_CHANGE};
use self::io::{ProcessInput, from_node_output, from_shard_output, from_strong_output};
use super::disk::{SimStore, StepCost};
use super::evaluator::Evaluator;
use crate::Setting;

/// Long enough for the members that a restarted node can reach to respond.
const EXERCISE_CONFIRM_TIMEOUT: Duration = Duration::from_millis(50);
/// The number of shards per process: more than one, to exercise routing between them.
const SHARDS: u32 = 2;

/// Returns the name of the node with an index: `A` to `Z`, then `A1` to `Z1`, and so on.
///
/// # Panics
/// Never: every such name is a node id.
#[must_use]
pub fn node_name(index: u8) -> NodeId {
    name_of(index.into())
}

/// Like [`node_name`], for clusters too large to draw.
pub(crate) fn name_of(index: u16) -> NodeId {
    let letter = char::from(b'A' + u8::try_from(index % 26).expect("below 26"));
    let name = if index < 26 { format!("{letter}") } else { format!("{letter}{}", index / 26) };
    NodeId::new(&name).expect("a letter and a number are a node id")
}

/// Returns the address of a node, which is its name: the simulated network has no name resolution.
pub(crate) fn address_of(node: &NodeId) -> Address {
    Address::new(node.as_str()).expect("a node id is an address")
}

/// The index of a state machine in a process: the control plane is [`CONTROL`], and the shards follow.
pub(crate) type Part = u32;
/// The control plane, which tracks membership and the layout.
pub(crate) const CONTROL: Part = 0;
/// The state machine of the strong keys.
const STRONG: Part = SHARDS + 1;

#[derive(Clone, Debug)]
struct Process {
    node: Node<SimStore>,
    shards: Vec<Shard<SimStore>>,
    /// The state machine of the strong keys, if they are enabled.
    strong: Option<Box<Strong<SimStore>>>,
    /// Applied Raft log entries that the checker has not compared yet.
    applied: Vec<(GroupId, Index, Entry)>,
    /// The queued inputs of the state machines.
    inputs: VecDeque<ProcessInput>,
    /// The time at which each shard last got the wall-clock time.
    wall_sent_at: Vec<Time>,
    /// The layout that the shards route by.
    routed: LayoutId,
}

/// A release that a host can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// The previous release, 0.3.0.
    Older,
    /// The current release.
    Newest,
}

impl Release {
    pub(crate) const fn of(older: bool) -> Self {
        if older { Self::Older } else { Self::Newest }
    }
}

/// The minimum cluster versions that a release must support.
#[derive(Clone, Copy, Debug)]
struct RequiredVersions {
    /// The version required by this host's disks. It outlives the process.
    stored: ClusterVersion,
    /// The version required of peers.
    peers: ClusterVersion,
}

/// A simulated computer.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    has_slow_reads: bool,
    pub(crate) raft_settings: RaftSettings,
    pub(crate) node: NodeId,
    pub(crate) state: ProcessState,
    /// The number of processes started here. Events for an earlier process are dropped.
    pub(crate) boot: u64,
    /// The time at which it entered its current state.
    pub(crate) since: Time,
    /// True if the process is paused.
    pub(crate) paused: bool,
    /// The start of the latest pause.
    pub(crate) paused_at: Time,
    /// The delay of the process's inputs.
    pub(crate) slow_by: Duration,
    /// The delay of the control plane's inputs, if that is longer.
    pub(crate) slow_control_by: Duration,
    /// True if it has left its cluster and has not been started since.
    pub(crate) left: bool,
    /// True if it has ever left.
    pub(crate) has_left: bool,
    /// True if its process is shutting down.
    pub(crate) ending: bool,
    /// True if the disk was restored from an old backup since the last process exited.
    pub(crate) restored: bool,
    /// True if its stores may have lost their own writes by corruption or read errors.
    pub(crate) forgot_writes: bool,
    /// The highest cost of a step since the last check.
    cost: StepCost,
    /// The release that the next process will run.
    pub(crate) installed: Release,
    needs: RequiredVersions,
    /// The cluster versions that peers have announced.
    peer_versions: BTreeMap<NodeId, ClusterVersion>,
    /// True if its store was lost or rolled back and no layout has named it since, so it may not vote.
    pub(crate) forgot_votes: bool,
    /// The current wake-up time of each state machine. Other queued wake-ups are stale.
    wakes: Vec<Option<Time>>,
    process: Option<Process>,
    /// An empty output buffer, kept for its allocation.
    spare: Vec<HostOutput>,
    /// The disks while no process runs, the control plane's first.
    disks: Vec<SimStore>,
    drive: Drive,
    pub(crate) evaluator: Evaluator,
    clock: WallClock,
    /// The latest clock reading at its last adjustment, or used by a shard. A shard takes up to a second to notice that
    /// the clock was set back.
    latest_wall: WallTime,
    config: Config,
    /// True if its Raft member assumes that it is still the leader until it sees a higher term.
    has_blind_leaders: bool,
    sync_max: Duration,
    rng: Rng,
}

impl Host {
    pub(crate) fn new(node: NodeId, setting: &Setting, recording: bool) -> Self {
        let cluster = ClusterConfig {
            replication: setting.replication,
            placement: setting.placement,
            strategies: setting.strategies.clone(),
            ..ClusterConfig::default()
        };
        let trace = match (setting.trace, recording) {
            (false, _) => Trace::Off,
            (true, false) => Trace::Outcomes,
            (true, true) => Trace::Steps,
        };
        let config = Config {
            cluster,
            weight: NonZeroU16::MIN,
            timing: setting.timing,
            repair: setting.repair,
            trace,
            evict_after: setting.evict_after,
            raise_after: setting.raise_after,
            strong_keys: setting.strong,
            busy_from: setting.busy_from,
            optimistic_writes: setting.optimistic_writes,
            confirm_timeout: if setting.is_exercise {
                EXERCISE_CONFIRM_TIMEOUT
            } else {
                Config::default().confirm_timeout
            },
            #[cfg(feature = "planted")]
            planted: setting.planted,
            ..Config::default()
        };
        let stream = |part: &str| Rng::labelled(setting.seed, &format!("{part} of {node}"));
        let drive = Drive::new(stream("disk"), setting.sync_max);
        Self {
            state: ProcessState::Crashed,
            boot: 0,
            has_slow_reads: setting.environment.slow_reads,
            raft_settings: super::raft_settings::of_node(&node, setting),
            since: Time::ZERO,
            paused: false,
            paused_at: Time::ZERO,
            slow_by: Duration::ZERO,
            slow_control_by: Duration::ZERO,
            left: false,
            has_left: false,
            ending: false,
            restored: false,
            forgot_writes: false,
            cost: StepCost::default(),
            installed: Release::Newest,
            needs: RequiredVersions { stored: ClusterVersion::OLDEST, peers: ClusterVersion::OLDEST },
            peer_versions: BTreeMap::new(),
            forgot_votes: false,
            wakes: Vec::new(),
            process: None,
            spare: Vec::new(),
            disks: (0..parts(setting.strong)).map(|_| SimStore::default()).collect(),
            clock: WallClock::default(),
            latest_wall: WallTime::default(),
            config,
            has_blind_leaders: setting.blind_leaders,
            sync_max: setting.sync_max,
            rng: stream("process"),
            evaluator: Evaluator::new(stream("evaluator"), setting.environment.key_discovery),
            drive,
            node,
        }
    }

    /// Returns true if a process is running, even if it is paused.
    pub(crate) fn is_running(&self) -> bool {
        self.state == ProcessState::Running
    }

    /// Returns true if the process is running, not paused or delayed, and has a healthy disk.
    pub(crate) fn is_well(&self) -> bool {
        self.is_quick() && !self.paused && self.longest_sync() == self.sync_max
    }

    /// Returns true if the process is running and its inputs are not delayed. It may be paused or have a slow disk.
    pub(crate) fn is_quick(&self) -> bool {
        let has_disk = !self.drive.unreadable && !self.drive.full && !self.drive.has_corrupt_block;
        self.is_running() && self.slow_by.is_zero() && self.slow_control_by.is_zero() && has_disk
    }

    /// Returns true if a process can start. One that cannot read its disk exits immediately.
    pub(crate) const fn can_start(&self) -> bool {
        !self.drive.unreadable
    }

    /// Returns the highest cluster version that the running release supports.
    pub(crate) const fn max_cluster_version(&self) -> ClusterVersion {
        self.config.max_version
    }

    const fn installed_version(&self) -> ClusterVersion {
        match self.installed {
            Release::Older => ClusterVersion::OLDEST,
            Release::Newest => ClusterVersion::NEWEST,
        }
    }

    /// Makes the next process announce a region.
    pub(crate) fn set_region(&mut self, region: &Region) {
        self.config.tags.insert(Member::REGION_TAG.into(), region.as_str().into());
    }

    /// Returns true unless the host waits for an operator to add its region to a layout.
    pub(crate) fn has_region_in(&self, layout: &Layout) -> bool {
        layout.is_owner(&self.node) || layout.region_id(&self.announced_region()).is_some()
    }

    pub(crate) fn announced_region(&self) -> Region {
        self.config.tags.get(Member::REGION_TAG).and_then(|name| Region::new(name).ok()).unwrap_or_default()
    }

    /// Returns true if the releases on the two hosts are compatible.
    pub(crate) fn talks_to(&self, other: &Self) -> bool {
        self.max_cluster_version() >= other.needs.peers && other.max_cluster_version() >= self.needs.peers
    }

    /// Returns true if the installed release refuses to start on these disks.
    pub(crate) fn refuses_disks(&self) -> bool {
        self.installed_version() < self.needs.stored
    }

    /// Returns true if the installed release would accept the disks but could not decode some control-plane rows.
    pub(crate) fn unreadable_rows(&self) -> bool {
        self.installed == Release::Older
            && node::version_required_by_rows(self.disks[0].memory()) > self.installed_version()
    }

    /// Delivers the registry's response.
    pub(crate) fn on_listing(&mut self, now: Time, listing: Listing) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Node(node::Input::Listed(listing)))
    }

    /// Starts a process on the disks as they are.
    pub(crate) fn start(&mut self, now: Time, seeds: Vec<Address>, discovery: Discovery) -> Vec<HostOutput> {
        assert!(self.process.is_none(), "one process per host");
        self.boot += 1;
        self.config.max_version = self.installed_version();
        self.needs.peers = ClusterVersion::OLDEST;
        self.peer_versions.clear();
        (self.restored, self.left) = (false, false);
        self.enter(now, ProcessState::Running);
        let mut disks = core::mem::take(&mut self.disks).into_iter();
        let mut disk = || disks.next().expect("a disk for every part");
        let address = address_of(&self.node);
        let wall = self.clock.read(now);
        let start =
            node::Start { node: self.node.clone(), address, config: self.config.clone(), seeds, discovery, wall };
        let mut node = Node::start(now, start, disk(), self.rng.fork()).expect("a readable disk with intact rows");
        node.note_raft_settings(&self.raft_settings);
        let mut shards: Vec<_> = (0..SHARDS)
            .map(|index| {
                let start = shard::Start {
                    node: self.node.clone(),
                    actor: node.actor(),
                    boot: node.boot(),
                    index,
                    slices: Slice::all().filter(|slice| u32::from(slice.number()) % SHARDS == index).collect(),
                    config: self.config.clone(),
                };
                Shard::start(now, start, disk()).expect("a readable disk with intact rows")
            })
            .collect();
        let mut strong = self.config.strong_keys.then(|| {
            let (node_id, config) = (self.node.clone(), self.config.clone());
            let start = strong::Start { node: node_id, actor: node.actor(), boot: node.boot(), config };
            let strong = Strong::start_with(now, start, self.raft_settings, disk(), self.rng.fork());
            Box::new(strong.expect("a readable disk with intact rows"))
        });
        if self.has_slow_reads {
            for shard in &mut shards {
                shard.storage_mut().slow_reads.seed = self.rng.u64();
                shard.enable_prefetch();
            }
            if let Some(strong) = &mut strong {
                strong.storage_mut().slow_reads.seed = self.rng.u64();
                strong.enable_prefetch();
            }
        }
        self.wakes = (0..parts(strong.is_some())).map(|_| None).collect();
        let inputs = (0..SHARDS).map(|index| ProcessInput::Shard(index, shard::Input::Wall(wall.into()))).collect();
        let wall_sent_at = (0..SHARDS).map(|_| now).collect();
        self.process = Some(Process {
            node,
            shards,
            strong,
            applied: Vec::new(),
            inputs,
            wall_sent_at,
            routed: LayoutId::default(),
        });
        self.run(now, ProcessInput::Node(node::Input::Timer))
    }

    /// Crashes the process. A prefix of the unsynced batches may survive, unless `loses_unsynced`. Returns true if a
    /// batch was torn.
    pub(crate) fn crash(&mut self, now: Time, state: ProcessState, loses_unsynced: bool) -> bool {
        self.enter(now, state);
        let Some(process) = self.process.take() else { return false };
        let shards = process.shards.into_iter().map(Shard::into_storage);
        let strong = process.strong.map(|strong| strong.into_storage());
        self.disks = core::iter::once(process.node.into_storage()).chain(shards).chain(strong).collect();
        let mut torn = false;
        for disk in &mut self.disks {
            if loses_unsynced {
                disk.drop_unsynced();
            }
            torn |= disk.crash(&mut self.drive.rng);
        }
        torn
    }

    /// Removes all input delays.
    pub(crate) const fn clear_delays(&mut self) {
        (self.slow_by, self.slow_control_by) = (Duration::ZERO, Duration::ZERO);
    }

    fn enter(&mut self, now: Time, state: ProcessState) {
        self.state = state;
        self.since = now;
        (self.paused, self.ending) = (false, false);
        self.clear_delays();
    }

    /// Erases the disks of a host that is down.
    pub(crate) fn lose_disks(&mut self) {
        self.restored = false;
        self.needs.stored = ClusterVersion::OLDEST;
        self.replace_disks((0..parts(self.config.strong_keys)).map(|_| MemoryStore::default()).collect());
    }

    /// Restores the disks of a host that is down from their backup.
    pub(crate) fn roll_back(&mut self) {
        let (_, copy) = self.drive.copy.clone().expect("a backup exists");
        self.replace_disks(copy.to_vec());
        self.restored = true;
    }

    fn replace_disks(&mut self, memories: Vec<MemoryStore>) {
        self.forgot_votes = true;
        self.disks = memories.into_iter().map(SimStore::of).collect();
        self.disks.iter_mut().for_each(SimStore::repair_blocks);
        self.set_drive(self.drive.unreadable, self.drive.full);
    }

    /// Lets a ready node vote again once a layout names its store.
    pub(crate) fn note_votes(&mut self, layout: &Layout) {
        if let Some(node) = self.control()
            && node.not_ready().is_none()
            && layout.role(&self.node).is_some_and(|role| role.store == node.actor())
        {
            self.forgot_votes = false;
        }
    }

    /// Returns the time of the backup.
    pub(crate) fn backed_up_at(&self) -> Option<Time> {
        self.drive.copy.as_ref().map(|(at, _)| *at)
    }

    /// Backs up the durable contents of the disks.
    pub(crate) fn back_up_disks(&mut self, now: Time) {
        let copies = self.stores().into_iter().map(SimStore::durable_copy).collect();
        self.drive.copy = Some((now, Arc::new(copies)));
    }

    /// Records the wake-up time of a state machine. Returns true if it changed.
    pub(crate) fn wants_waking(&mut self, part: Part, at: Time) -> bool {
        let wake = &mut self.wakes[usize::try_from(part).expect("few parts")];
        wake.replace(at) != Some(at)
    }

    /// Returns true, and clears the wake-up, if it is the current one and not stale.
    pub(crate) fn is_waking(&mut self, part: Part, at: Time) -> bool {
        self.wakes[usize::try_from(part).expect("few parts")].take_if(|wake| *wake == at).is_some()
    }

    pub(crate) fn deliver(
        &mut self,
        now: Time,
        from: NodeId,
        max_cluster_version: ClusterVersion,
        envelope: Envelope,
    ) -> Vec<HostOutput> {
        if self.peer_versions.get(&from) != Some(&max_cluster_version)
            && let Some(process) = &mut self.process
        {
            self.peer_versions.insert(from.clone(), max_cluster_version);
            let max_version = node::Input::PeerVersion { node: from.clone(), level: max_cluster_version };
            process.inputs.push_back(ProcessInput::Node(max_version));
        }
        let input = match &envelope.message {
            Message::Node(_) => ProcessInput::Node(node::Input::Message { from, envelope }),
            Message::Shard(slice, _) => {
                ProcessInput::Shard(u32::from(slice.number()) % SHARDS, shard::Input::Message { from, envelope })
            }
            Message::Strong(_) => ProcessInput::Strong(strong::Input::Message { from, envelope }),
        };
        self.run(now, input)
    }

    /// Reports that the client of a write to this slice has given up.
    pub(crate) fn abandon(&mut self, now: Time, token: Token, slice: Slice) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Shard(u32::from(slice.number()) % SHARDS, shard::Input::Abandoned { token }))
    }

    pub(crate) fn request(&mut self, now: Time, token: Token, request: Request) -> Vec<HostOutput> {
        let slice = quorate_core::hash::Position::of(&request.key).slice();
        let index = u32::from(slice.number()) % SHARDS;
        self.run(now, ProcessInput::Shard(index, shard::Input::Request { token, request }))
    }

    pub(crate) fn request_in_all_regions(&mut self, now: Time, token: Token, request: Request) -> Vec<HostOutput> {
        let index = u32::from(quorate_core::hash::Position::of(&request.key).slice().number()) % SHARDS;
        self.run(now, ProcessInput::Shard(index, shard::Input::RequestInAllRegions { token, request }))
    }

    /// Submits a request for a page of a listing or of the feed.
    pub(crate) fn list(&mut self, now: Time, token: Token, request: WalkRequest) -> Vec<HostOutput> {
        let index = u32::from(request.slice().number()) % SHARDS;
        self.run(now, ProcessInput::Shard(index, shard::Input::List { token, request }))
    }

    /// With `blind_leaders`, makes the Raft member assume that it is still the leader.
    fn blind_leader(&mut self) {
        let strong = self.process.as_mut().and_then(|process| process.strong.as_mut());
        strong.filter(|_| self.has_blind_leaders).into_iter().for_each(|strong| strong.forge_quorum());
    }

    /// Makes the Raft member start an election immediately, as in a leadership transfer.
    pub(crate) fn elect(&mut self, now: Time) -> Vec<HostOutput> {
        let cluster = self.control().and_then(Node::cluster);
        let Some(message) = self.strong().and_then(Strong::run_out) else { return Vec::new() };
        let message = Message::Strong(Box::new(message));
        let envelope = Envelope::new(cluster, message);
        self.run(now, ProcessInput::Strong(strong::Input::Message { from: self.node.clone(), envelope }))
    }

    /// Submits a client's request for strong keys.
    pub(crate) fn strong_request(&mut self, now: Time, token: Token, request: StrongRequest) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Strong(strong::Input::Request { token, request }))
    }

    /// Delivers the result of an evaluation.
    pub(crate) fn evaluated(&mut self, now: Time, evaluated: Evaluated) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Strong(strong::Input::Evaluated(evaluated)))
    }

    pub(crate) fn wake(&mut self, now: Time, part: Part) -> Vec<HostOutput> {
        let input = match part.checked_sub(1) {
            None => ProcessInput::Node(node::Input::Timer),
            Some(SHARDS) => ProcessInput::Strong(strong::Input::Timer),
            Some(index) => ProcessInput::Shard(index, shard::Input::Timer),
        };
        self.run(now, input)
    }

    /// Submits an operator's layout change.
    pub(crate) fn request_layout_change(&mut self, now: Time, request: node::LayoutRequest) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Node(node::Input::ChangeLayout { token: Token(0), request }))
    }

    pub(crate) fn change_layout(&mut self, now: Time, changes: ChangeSet) -> Vec<HostOutput> {
        let request = node::LayoutRequest::Changes { base: None, changes };
        self.run(now, ProcessInput::Node(node::Input::ChangeLayout { token: REPLICATION_CHANGE, request }))
    }

    /// Submits an operator's request to leave the cluster.
    pub(crate) fn leave(&mut self, now: Time) -> Vec<HostOutput> {
        self.run(now, ProcessInput::Node(node::Input::Leave { token: Token(0) }))
    }

    pub(crate) fn shut_down(&mut self, now: Time) -> Vec<HostOutput> {
        if let Some(process) = self.process.as_mut().filter(|process| process.strong.is_some()) {
            process.inputs.push_back(ProcessInput::Strong(strong::Input::Stop));
        }
        if let Some(process) = &mut self.process {
            process.inputs.extend((0..SHARDS).map(|index| ProcessInput::Shard(index, shard::Input::Stop)));
        }
        self.run(now, ProcessInput::Node(node::Input::Stop))
    }

    /// Completes an fsync: all batches of a state machine up to `upto` become durable.
    pub(crate) fn durable(&mut self, now: Time, part: Part, upto: Seq) -> Vec<HostOutput> {
        let Some(process) = &mut self.process else { return Vec::new() };
        let input = match part.checked_sub(1) {
            None => ProcessInput::Node(node::Input::Durable { upto: process.node.storage_mut().sync(upto) }),
            Some(SHARDS) => {
                let Some(strong) = &mut process.strong else { return Vec::new() };
                ProcessInput::Strong(strong::Input::Durable { upto: strong.storage_mut().sync(upto) })
            }
            Some(index) => {
                let shard = &mut process.shards[usize::try_from(index).expect("few shards")];
                ProcessInput::Shard(index, shard::Input::Durable { upto: shard.storage_mut().sync(upto) })
            }
        };
        self.run(now, input)
    }

    /// Steps the state machines until no inputs are queued between them.
    fn run(&mut self, now: Time, last: ProcessInput) -> Vec<HostOutput> {
        self.blind_leader();
        let Some(Process { node, shards, strong, applied, inputs, wall_sent_at, routed }) = &mut self.process else {
            return Vec::new();
        };
        let mut out = core::mem::take(&mut self.spare);
        let (clock, cost, needs) = (self.clock, &mut self.cost, &mut self.needs);
        // The queue is nearly always empty, and then the input can bypass it.
        let mut first = Some(last);
        if !inputs.is_empty() {
            inputs.extend(first.take());
        }
        while let Some(next) = first.take().or_else(|| inputs.pop_front()) {
            match next {
                ProcessInput::Node(input) => {
                    node.storage_mut().begin_step();
                    for output in node.step(now, input) {
                        if let node::Output::Shards(event) = &output {
                            let to_all =
                                (0..SHARDS).map(|i| ProcessInput::Shard(i, shard::Input::Control(event.clone())));
                            inputs.extend(to_all);
                            let event = strong.is_some().then(|| strong::Input::Control(event.clone()));
                            inputs.extend(event.map(ProcessInput::Strong));
                        }
                        out.extend(from_node_output(output, routed, needs));
                    }
                    *cost = cost.or_greater(node.storage().step_cost());
                }
                ProcessInput::Strong(input) => {
                    let Some(strong) = strong else { continue };
                    strong.storage_mut().begin_step();
                    strong.storage_mut().slow_reads.now = now;
                    strong.set_wall_time(clock.read(now));
                    out.extend(strong.step(now, input).filter_map(|output| from_strong_output(output, inputs)));
                    applied.extend(strong.applied());
                    *cost = cost.or_greater(strong.storage().step_cost());
                }
                ProcessInput::Shard(index, input) => {
                    let part = index + 1;
                    let place = usize::try_from(index).expect("few shards");
                    let shard = &mut shards[place];
                    if now >= wall_sent_at[place] + WALL_INTERVAL {
                        wall_sent_at[place] = now;
                        inputs.push_front(ProcessInput::Shard(index, input));
                        inputs.push_front(ProcessInput::Shard(index, shard::Input::Wall(clock.read(now).into())));
                        continue;
                    }
                    shard.storage_mut().begin_step();
                    shard.storage_mut().slow_reads.now = now;
                    out.extend(shard.step(now, input).filter_map(|output| from_shard_output(part, output, inputs)));
                    *cost = cost.or_greater(shard.storage().step_cost());
                    self.latest_wall = self.latest_wall.max(shard.wall_now());
                }
            }
        }
        out
    }

    /// Returns the highest cost of a step since the last call.
    pub(crate) fn take_cost(&mut self) -> StepCost {
        core::mem::take(&mut self.cost)
    }

    /// Takes back the drained output buffer to reuse its allocation.
    pub(crate) fn take_back(&mut self, outputs: Vec<HostOutput>) {
        assert!(outputs.is_empty(), "every output was executed");
        self.spare = outputs;
    }

    /// Returns the control plane of the running process.
    pub(crate) fn control(&self) -> Option<&Node<SimStore>> {
        self.process.as_ref().map(|process| &process.node)
    }

    /// Returns the shards of the running process.
    pub(crate) fn shards(&self) -> &[Shard<SimStore>] {
        self.process.as_ref().map_or(&[], |process| &process.shards)
    }

    /// Returns the running shard that serves a slice.
    pub(crate) fn shard_of(&self, slice: Slice) -> Option<&Shard<SimStore>> {
        self.shards().get(usize::try_from(u32::from(slice.number()) % SHARDS).expect("few shards"))
    }

    /// Returns the strong-keys state machine of the running process.
    pub(crate) fn strong(&self) -> Option<&Strong<SimStore>> {
        self.process.as_ref()?.strong.as_deref()
    }

    /// Returns the entries applied since the last call.
    pub(crate) fn take_applied(&mut self) -> Vec<(GroupId, Index, Entry)> {
        self.process.as_mut().map_or_else(Vec::new, |process| core::mem::take(&mut process.applied))
    }

    /// Returns the Raft member id on the disks, whether or not a process is running.
    pub(crate) fn member_id(&self) -> Option<RaftMemberId> {
        strong::member_id_of(*self.stores().get(usize::try_from(STRONG).expect("few parts"))?)
    }

    /// Returns all disks, whether or not a process is running.
    pub(crate) fn stores(&self) -> Vec<&SimStore> {
        match &self.process {
            Some(process) => {
                let strong = process.strong.as_ref().map(|strong| strong.storage());
                let shards = process.shards.iter().map(Shard::storage);
                core::iter::once(process.node.storage()).chain(shards).chain(strong).collect()
            }
            None => self.disks.iter().collect(),
        }
    }

    /// Returns the number of hints in the running process, by target owner.
    pub(crate) fn hints(&self) -> BTreeMap<NodeId, u64> {
        let mut hints = BTreeMap::new();
        for (target, count) in self.shards().iter().flat_map(Shard::hints) {
            *hints.entry(target.clone()).or_default() += count;
        }
        hints
    }

    fn stores_mut(&mut self) -> Vec<&mut SimStore> {
        match &mut self.process {
            Some(Process { node, shards, strong, .. }) => {
                let strong = strong.as_mut().map(|strong| strong.storage_mut());
                let shards = shards.iter_mut().map(Shard::storage_mut);
                core::iter::once(node.storage_mut()).chain(shards).chain(strong).collect()
            }
            None => self.disks.iter_mut().collect(),
        }
    }

    /// Returns the rows of every disk mutably, for corrupting them directly.
    pub(crate) fn memories_mut(&mut self) -> Vec<&mut MemoryStore> {
        self.stores_mut().into_iter().map(SimStore::memory_mut).collect()
    }

    /// Returns true if a write is below this node's GC watermark: every owner has seen it, so the node need not
    /// remember it. Reads the watermark from disk while no process is running.
    pub(crate) fn has_forgotten(&self, slice: Slice, dot: Dot) -> bool {
        let shard = usize::try_from(u32::from(slice.number()) % SHARDS).expect("few shards");
        match self.shards().get(shard) {
            Some(shard) => shard.gc_watermark(slice).covers(dot),
            None => shard::watermark_of(self.store_of(slice).memory(), slice).covers(dot),
        }
    }

    /// Returns the store that holds a slice, whether or not a process is running.
    pub(crate) fn store_of(&self, slice: Slice) -> &SimStore {
        self.stores()[usize::try_from(1 + u32::from(slice.number()) % SHARDS).expect("few shards")]
    }

    /// Returns the number of rows in a space, over all disks.
    pub(crate) fn rows(&self, space: Space) -> u64 {
        let rows: usize = self.stores().into_iter().map(|store| store.memory().len(space)).sum();
        u64::try_from(rows).expect("a count fits 64 bits")
    }
}

/// Returns the number of state machines in a process.
const fn parts(has_strong_keys: bool) -> Part {
    if has_strong_keys { STRONG + 1 } else { STRONG }
}
