//! The discrete-event engine. [`World`] owns the cluster, the clients, the checkers and one queue of future events in
//! time order. The files here move requests and messages between these parts; what the parts hold and decide belongs in
//! `world`, `clients` and `check`.

mod anti_entropy_log;
#[cfg(test)]
mod corruption_tests;
mod dispatch;
pub(super) mod distribution;
mod faults;
mod feed;
mod final_checks;
mod findings;
pub(super) mod key_on_disk;
mod layout_changes;
mod listing;
mod liveness;
mod merkle_view;
mod messages;
mod processes;
mod queue;
mod raft_activity;
mod raft_trace;
mod regions;
mod requests;
mod run;
mod strong;
mod strong_view;
pub(crate) mod synced;
mod trace;
mod view;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::event::{Event, MessageKind};
use quorate_core::hash::StableHasher;
use quorate_core::id::NodeId;
use quorate_core::layout::Layout;
use quorate_core::node::Node;
use quorate_core::time::Time;
use quorate_core::view::AntiEntropyView;

use self::anti_entropy_log::AntiEntropyLog;
use self::queue::Item;
use self::raft_activity::RaftActivity;
use self::raft_trace::RaftTrace;
use crate::check::{Checker, HealedCore, StrongChecker};
use crate::clients::{Clients, Consumer, KeptResponses, Listings, StrongClients, WorkloadDriver};
use crate::world::{Cluster, HostIndex};
use crate::{Response, Schedule, Setting, Tally, Verdict, Violation};

/// The delay of a held message: longer than any run.
pub const HELD_FOR: Duration = Duration::from_hours(48);

/// The simulator: a cluster on a virtual clock. A clone continues from the same state, independently of the original.
#[derive(Clone, Debug)]
#[doc(alias("Simulator", "Simulation"))]
pub struct World {
    pub(super) cluster: Cluster,
    /// A sequence number that orders simultaneous events and identifies messages.
    counter: u64,
    queue: BTreeMap<(Time, u64), Item>,
    /// The inputs queued for each paused process.
    waiting: BTreeMap<HostIndex, VecDeque<Item>>,
    pub(super) clients: Clients,
    listings: Listings,
    consumers: Vec<Consumer>,
    strong: StrongClients,
    responses: KeptResponses,
    /// The owners whose removal an operator has requested, and when.
    removals: BTreeMap<NodeId, Time>,
    /// The generator of the background workload.
    driver: Option<WorkloadDriver>,
    /// The number of workloads so far.
    workloads: u64,
    checker: Checker,
    strong_checker: StrongChecker,
    /// The permanently healed nodes.
    core: Option<HealedCore>,
    /// The kind of message that a process is currently handling.
    handling: Option<MessageKind>,
    /// The time of the last timer, and the number of timers fired at that time.
    wakes: (Time, u32),
    next_check: Time,
    recording: bool,
    events: Vec<Event>,
    own_events: u32,
    raft_trace: RaftTrace,
    raft_activity: RaftActivity,
    anti_entropy_log: AntiEntropyLog,
    hasher: StableHasher,
}

impl World {
    /// Creates a simulation whose nodes all start at once. The first bootstraps the cluster, and the others join
    /// through it.
    #[must_use]
    pub fn new(setting: &Setting) -> Self {
        Self::of(setting, true)
    }

    /// Like [`Self::new`], but records neither events nor operation views. They are needed for display, not for
    /// checking.
    #[must_use]
    pub fn unrecorded(setting: &Setting) -> Self {
        Self::of(setting, false)
    }

    /// Like [`Self::new`], for a simulation that runs for hours: its checker prunes long-superseded writes.
    #[must_use]
    pub(super) fn lasting(setting: &Setting) -> Self {
        let mut world = Self::new(setting);
        world.checker.settles = true;
        world
    }

    fn of(setting: &Setting, recording: bool) -> Self {
        let mut world = Self {
            cluster: Cluster::new(setting),
            counter: 0,
            queue: BTreeMap::new(),
            waiting: BTreeMap::new(),
            clients: Clients::new(recording, setting.strict),
            listings: Listings::default(),
            consumers: Vec::new(),
            strong: StrongClients::default(),
            responses: KeptResponses::default(),
            removals: BTreeMap::new(),
            driver: None,
            workloads: 0,
            checker: Checker::new(setting.replication, recording),
            strong_checker: StrongChecker::default(),
            core: None,
            handling: None,
            wakes: (Time::ZERO, 0),
            next_check: Time::ZERO,
            recording,
            events: Vec::new(),
            own_events: 0,
            raft_trace: RaftTrace::default(),
            raft_activity: RaftActivity::default(),
            anti_entropy_log: AntiEntropyLog::default(),
            hasher: StableHasher::new(),
        };
        for _ in 0..setting.nodes.clamp(1, Schedule::NODES_MAX) {
            world.add();
        }
        world.cluster.note_health();
        world
    }

    /// Returns the response to the request with this ID; `None` until it has reached the client.
    #[must_use]
    pub fn response(&self, id: u32) -> Option<&Response> {
        self.responses.get(id)
    }

    /// Returns the current virtual time.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.cluster.now
    }

    /// Returns the number of writes that the checker tracks.
    pub(super) const fn remembered_writes(&self) -> usize {
        self.checker.oracle.remembered()
    }

    /// Drops the history of keys that were gone by `before`, and of compacted revisions, so that a run of days is
    /// checked like a short one. All nodes must be running, and the strong keys must never be recovered by force.
    pub(super) fn prune(&mut self, before: Time) {
        self.checker.prune(&self.cluster, before).iter().for_each(|key| self.clients.forget(key));
        self.strong.prune(self.strong_checker.prune(&self.cluster, &mut self.checker, before));
    }

    /// Returns the number of revisions of the strong keys that the checker tracks.
    pub(super) fn remembered_revisions(&self) -> usize {
        self.strong_checker.log.model.maps.len()
    }

    /// Returns the invariant violations so far. A correct protocol has none.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.checker.violations
    }

    /// Returns the counters so far.
    #[must_use]
    pub(crate) const fn tally(&self) -> &Tally {
        &self.checker.tally
    }

    /// Returns the result of the run so far.
    #[must_use]
    pub(crate) fn verdict(&self) -> Verdict {
        Verdict {
            violations: self.violations().to_vec(),
            tally: self.tally().clone(),
            simulated: self.cluster.now.since(Time::ZERO),
            hash: self.hash(),
        }
    }

    /// Returns the disks of a host, the control plane's first, for corrupting them in ways that no action offers.
    pub fn disks_mut(&mut self, node: &NodeId) -> Vec<&mut quorate_core::storage::MemoryStore> {
        self.cluster.index(node).map(|host| self.cluster.hosts[host].memories_mut()).unwrap_or_default()
    }

    /// Returns the cluster version as a running node sees it.
    #[must_use]
    pub fn cluster_version(&self, node: &NodeId) -> Option<ClusterVersion> {
        self.cluster.hosts[self.cluster.index(node)?].control().map(Node::cluster_version)
    }

    /// Returns the newest layout that any node has routed by.
    #[must_use]
    pub fn layout(&self) -> Option<&Layout> {
        self.cluster.rings().map(|rings| rings.layout())
    }

    /// Returns the highest cluster version that a running node's release supports.
    #[must_use]
    pub fn max_cluster_version(&self, node: &NodeId) -> Option<ClusterVersion> {
        let host = &self.cluster.hosts[self.cluster.index(node)?];
        host.control().map(|_| host.max_cluster_version())
    }

    /// Returns the anti-entropy statistics of a running node.
    #[must_use]
    pub fn anti_entropy(&self, node: &NodeId) -> AntiEntropyView {
        let shards = self.cluster.index(node).map_or(&[][..], |host| self.cluster.hosts[host].shards());
        shards
            .iter()
            .map(quorate_core::shard::Shard::anti_entropy)
            .fold(AntiEntropyView::default(), AntiEntropyView::with)
    }

    /// Returns a hash of the whole run and of all disk contents. Equal runs have equal hashes, natively and in wasm.
    #[must_use]
    pub fn hash(&self) -> u64 {
        let mut hasher = self.hasher;
        hasher.u64(self.cluster.now.0);
        for host in self.cluster.hosts() {
            hasher.bytes(host.node.as_str().as_bytes());
            hasher.u64(host.boot);
            host.stores().into_iter().for_each(|store| store.memory().hash_into(&mut hasher));
        }
        hasher.finish()
    }
}
