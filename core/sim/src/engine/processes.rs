//! Starts and ends processes, and executes their outputs.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::event::{EventKind, LossReason};
use quorate_core::id::{Address, NodeId, Region};
use quorate_core::node::discovery::Discovery;
use quorate_core::strong::Strong;
use quorate_core::time::Time;
use quorate_core::view::ProcessState;

use super::World;
use super::queue::Item;
use crate::world::{HostIndex, HostOutput, REPLICATION_CHANGE, Release, address_of};
use crate::{Fault, Invariant, Schedule};

/// The delay after which the supervisor restarts a failed process.
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// The time that the registry takes to respond.
const LOOKUP_TIME: Duration = Duration::from_millis(5);

impl World {
    /// Ends the process of a node. A prefix of its unsynced batches may survive.
    pub(super) fn end_process(&mut self, host: HostIndex, state: ProcessState) {
        self.observe_raft_exit(host);
        if self.cluster.hosts[host].crash(self.cluster.now, state, self.cluster.setting.is_exercise) {
            self.checker.note(Fault::TornBatch);
        }
        for item in self.waiting.remove(&host).unwrap_or_default() {
            if let Item::Message(flight) = item {
                self.lose(&flight, LossReason::Down);
            }
        }
        for token in self.clients.open_at(host) {
            self.fail(token, "the connection closed without a response: a write may still take effect");
        }
        self.fail_pages_of(host);
        self.fail_strong_requests_of(host);
        self.strong_checker.conditions.note_disturbance(&self.cluster, &self.strong_checker.log);
    }

    /// Starts the process of a node. One that cannot read its disk exits immediately, and is restarted after a delay.
    /// One whose disk was restored from an old backup starts only while all other nodes are reachable, so that they can
    /// detect the rollback.
    pub(super) fn start(&mut self, host: HostIndex) {
        let restored = self.cluster.hosts[host].restored;
        if !self.cluster.hosts[host].can_start() || (restored && !self.cluster.others_are_reachable(host)) {
            let boot = self.cluster.hosts[host].boot;
            return self.put(self.cluster.now + RESTART_AFTER, Item::Supervise { host, boot });
        }
        if self.cluster.hosts[host].refuses_disks() {
            // The process reports the error, and the operator reinstalls the newer release.
            self.cluster.hosts[host].installed = Release::Newest;
        }
        if self.cluster.hosts[host].unreadable_rows() {
            let node = self.cluster.host_name(host);
            let detail = alloc::format!("the older release was restarted on {node}, with rows it cannot decode");
            self.checker.breaks(Invariant::OldProgramsRead, self.cluster.now, detail);
        }
        self.note_release(host);
        let others = self.cluster.hosts.iter().enumerate().filter(|(other, of)| *other != host && !of.left);
        // The initial nodes join through the first.
        let others = others.take(if self.cluster.now == Time::ZERO { 1 } else { usize::MAX });
        let seeds: Vec<Address> = others.map(|(_, other)| address_of(&other.node)).collect();
        let (seeds, discovery) = match self.cluster.discovery() {
            Some(discovery) => (Vec::new(), discovery),
            None => (seeds, Discovery::default()),
        };
        let outputs = self.cluster.hosts[host].start(self.cluster.now, seeds, discovery);
        self.execute_outputs(host, outputs);
        self.strong_checker.conditions.note_start(&self.cluster, &self.strong_checker.log);
    }

    /// Counts an upgrade or downgrade if the starting process runs a different release than the previous one.
    fn note_release(&mut self, host: HostIndex) {
        let (before, after) = (self.cluster.hosts[host].max_cluster_version(), self.cluster.hosts[host].installed);
        match after {
            _ if self.cluster.hosts[host].boot == 0 => {}
            Release::Newest if before < ClusterVersion::NEWEST => self.checker.note(Fault::Upgrade),
            Release::Older if before >= ClusterVersion::NEWEST => self.checker.note(Fault::Downgrade),
            Release::Newest | Release::Older => {}
        }
    }

    /// Adds a node that joins through any running one, unless the node limit is reached.
    pub(super) fn add(&mut self) {
        if self.cluster.hosts.len() < usize::from(Schedule::NODES_MAX) {
            self.grow();
        }
    }

    /// Like [`Self::add`], without the limit. For benchmarks of clusters too large to draw.
    pub(crate) fn grow(&mut self) {
        let host = self.cluster.new_host(self.recording);
        self.start(host);
    }

    /// Like [`Self::add`], for a node in a region.
    pub(super) fn add_in(&mut self, region: &Region) {
        if self.cluster.hosts.len() < usize::from(Schedule::NODES_MAX) {
            let host = self.cluster.new_host(self.recording);
            self.cluster.hosts[host].set_region(region);
            if self.cluster.first_region().as_ref() != Some(region) {
                self.cluster.network.regions.insert(host, region.clone());
            }
            self.start(host);
        }
    }

    /// Adds a node without seeds.
    pub(super) fn add_apart(&mut self) {
        if self.cluster.hosts.len() < usize::from(Schedule::NODES_MAX) {
            let host = self.cluster.new_host(self.recording);
            let outputs = self.cluster.hosts[host].start(self.cluster.now, Vec::new(), Discovery::default());
            self.strong_checker.members.note_apart(&self.cluster, host);
            self.execute_outputs(host, outputs);
        }
    }

    /// Executes the outputs of a process.
    pub(super) fn execute_outputs(&mut self, host: HostIndex, mut outputs: Vec<HostOutput>) {
        let boot = self.cluster.hosts[host].boot;
        if self.recording {
            self.raft_trace.preview(&outputs);
        }
        for output in outputs.drain(..) {
            match output {
                HostOutput::Send { to, envelope } => self.send(host, &to, &envelope),
                HostOutput::Contact { address, envelope } => {
                    let to = NodeId::new(address.as_str()).expect("simulated addresses are node names");
                    self.send(host, &to, &envelope);
                }
                HostOutput::Reply { token, reply } => self.reply(host, token, reply),
                HostOutput::Listed { token, result } => self.send_page(host, token, *result),
                HostOutput::Rejected(error) => {
                    let reason = self.cluster.hosts[host]
                        .control()
                        .map(|node| node.explain(REPLICATION_CHANGE, (*error).clone()));
                    self.spare(host, reason.map_or_else(|| error.to_string(), |reason| reason.to_string()));
                }
                HostOutput::StrongReply { token, reply } => self.send_strong_reply(token, *reply),
                HostOutput::Sync { part, upto } => {
                    let at = self.cluster.now + self.cluster.hosts[host].sync_takes();
                    self.put(at, Item::Durable { host, boot, part, upto });
                }
                HostOutput::Wake { part, at } => {
                    if self.cluster.hosts[host].wants_waking(part, at) {
                        self.put(at, Item::Wake { host, boot, part, at });
                    }
                }
                HostOutput::Evaluate(evaluation) => {
                    let (result, delay) = self.cluster.hosts[host].evaluator.evaluate(self.cluster.now, *evaluation);
                    self.put(self.cluster.now + delay, Item::Evaluated { host, boot, result: Arc::new(result) });
                }
                HostOutput::LookUp => self.put(self.cluster.now + LOOKUP_TIME, Item::LookedUp { host, boot }),
                HostOutput::Event(event) => self.note(host, *event),
                HostOutput::Routed(rings) => {
                    if self.strong_checker.members.note_layout(&self.cluster, host, &rings) {
                        self.strong_checker.conditions.reconfigured_at = self.cluster.now;
                        self.checker.note_passed(&self.cluster);
                        self.checker.check_layout(&self.cluster, &rings);
                        self.cluster.observe_layout(&rings);
                    }
                }
                HostOutput::Left => {
                    (self.cluster.hosts[host].left, self.cluster.hosts[host].has_left) = (true, true);
                    self.strong_checker.log.check_voter_departure(&self.cluster, &mut self.checker, host);
                    self.checker.note_departure(&self.cluster, host);
                    self.end_soon(host, boot);
                }
                HostOutput::Failed(error) => {
                    self.own_event(host, None, EventKind::StorageFailed { reason: alloc::format!("{error}") });
                    if self.cluster.hosts[host].strong().is_some_and(Strong::has_torn_log) {
                        let detail = alloc::format!("{}: {error}", self.cluster.host_name(host));
                        self.checker.breaks(Invariant::StrongOrderIsOne, self.cluster.now, detail);
                    }
                    self.end_process(host, ProcessState::Crashed);
                    self.cluster.note_health();
                    return self.put(self.cluster.now + RESTART_AFTER, Item::Supervise { host, boot });
                }
            }
        }
        self.cluster.hosts[host].take_back(outputs);
        if self.cluster.setting.strong {
            let applied = self.cluster.hosts[host].take_applied();
            self.strong_checker.follow(&self.cluster, &mut self.checker, &mut self.strong, host, applied);
            if self.recording {
                self.trace_group(host);
                self.observe_raft_member(host);
            }
        }
    }
}
