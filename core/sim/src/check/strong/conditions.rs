//! The conditions under which the manual guarantees progress: which nodes can reach each other, the time of the last
//! fault, and the time for which the group's clock may have stalled.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::RaftMemberId;
use quorate_core::raft::RaftConfiguration;
use quorate_core::storage::SpaceClass;
use quorate_core::strong::Strong;
use quorate_core::time::Time;
use quorate_core::transaction::{Program, StrongKey, StrongQuery};

use super::log::Log;
use crate::world::{Cluster, Host, HostIndex};

/// The highest fsync latency at which a leader must still be elected.
const SYNC_MAX: Duration = Duration::from_millis(600);
/// The highest extra link latency at which requests must still succeed: half of a 300 ms round trip.
const LINK_LATENCY_MAX: Duration = Duration::from_millis(150);
/// The time after a fault within which requests must succeed again, on fast disks and links.
const RECOVERS_WITHIN: Duration = Duration::from_secs(5);
/// The number of election timeouts that are allowed instead, if they take longer.
const RECOVERY_ELECTION_TIMEOUTS: u32 = 5;
/// The extra hops allowed for recovery. Several elections fail before the election timeout has adapted to a slow disk.
const RECOVERY_HOPS: u32 = 40;
/// The time that the Raft group's clock may lose in a restart.
const CLOCK_INTERVAL: Duration = Duration::from_millis(500);
/// The longest hop at which requests that wait for each other's keys must still succeed. Each may take a round trip.
const QUEUED_HOP_MAX: Duration = Duration::from_millis(50);
/// The time for which a program may delay other requests for its keys, including its retries.
const QUEUED_FOR: Duration = Duration::from_secs(30);

/// The history of the conditions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Conditions {
    /// The last time at which a process, a disk or a link failed or recovered.
    pub(super) disturbed_at: Time,
    /// The last change of the layout or of the Raft configuration.
    pub(crate) reconfigured_at: Time,
    /// True if a majority is running, and no link, disk or running process is impaired.
    pub(super) is_smooth: bool,
    leader: Option<HostIndex>,
    /// The total time for which the group's clock may have stalled, up to `counted_at`.
    stalled: Duration,
    counted_at: Time,
    /// True if the group's clock must keep up even without a leader.
    counts_outages: bool,
    /// True once all nodes have known that the cluster version lets TTLs run through an outage.
    is_upgraded: bool,
    /// The nodes whose wall clocks have been wrong.
    wrong_clocks: BTreeSet<HostIndex>,
    /// True from a start without a leader until the cluster has recovered.
    has_restarted: bool,
    /// The last time at which a leader may have trusted a majority of wrong clocks.
    misled_at: Option<Time>,
    /// The nodes that have lost a disk. A member that learns of their stores in the wrong order mistakes the new one
    /// for an old backup, which must then drop its replica.
    lost_disks: BTreeSet<HostIndex>,
    /// Replicas that were corrupted or restored from an old backup. Their nodes may drop them.
    pub(super) doubtful: BTreeSet<RaftMemberId>,
    /// The last time at which a client began a program with each key.
    program_keys: BTreeMap<StrongKey, Time>,
}

impl Conditions {
    /// Returns the total time for which the group's clock may have stalled so far.
    pub(super) fn stalled(&self, now: Time) -> Duration {
        let is_led = self.is_smooth && self.leader.is_some();
        self.stalled + if is_led || self.counts_outages { Duration::ZERO } else { now.since(self.counted_at) }
    }

    /// Returns true if the wall clocks of most voters may have set the group's clock forward since a time.
    pub(super) fn may_have_jumped(&self, since: Time) -> bool {
        self.misled_at.is_some_and(|at| at >= since)
    }

    fn set(&mut self, now: Time, is_smooth: bool, leader: Option<HostIndex>) {
        (self.stalled, self.counted_at) = (self.stalled(now), now);
        (self.is_smooth, self.leader) = (is_smooth, leader);
    }

    /// Records that a process, a disk or a link has failed or recovered.
    pub(crate) fn note_disturbance(&mut self, cluster: &Cluster, log: &Log) {
        if cluster.setting.strong {
            self.disturbed_at = cluster.now;
            self.note_conditions(cluster, log);
        }
    }

    /// Records the start of a process.
    pub(crate) fn note_start(&mut self, cluster: &Cluster, log: &Log) {
        if !self.is_smooth || self.leader.is_none() {
            self.stalled += CLOCK_INTERVAL;
            self.has_restarted = true;
        }
        self.note_disturbance(cluster, log);
    }

    pub(super) fn note_conditions(&mut self, cluster: &Cluster, log: &Log) {
        let running: Vec<HostIndex> =
            (0..cluster.hosts.len()).filter(|host| cluster.hosts[*host].is_running()).collect();
        let is_fast = |host: &Host| is_responsive(host) && host.longest_sync() <= cluster.setting.sync_max;
        let is_prompt = cluster.network.is_reliable() && running.iter().all(|host| is_fast(&cluster.hosts[*host]));
        let is_smooth = is_prompt
            && cluster.network.is_healed()
            && self.is_majority(cluster, log, &running, SpaceClass::Tombstones);
        let leader = self.leader.filter(|host| cluster.hosts[*host].is_running());
        self.set(cluster.now, is_smooth, leader);
        self.note_clocks(cluster, log);
        let is_upgraded = |host: &HostIndex| {
            let control = cluster.hosts[*host].control();
            control.is_some_and(|control| control.rings().layout().cluster_version() >= ClusterVersion::KEPT_WRITES)
        };
        self.is_upgraded |= self.is_smooth && self.leader.is_some() && running.iter().all(is_upgraded);
        self.counts_outages = is_prompt && self.is_upgraded && self.wrong_clocks.is_empty() && self.doubtful.is_empty();
    }

    fn note_clocks(&mut self, cluster: &Cluster, log: &Log) {
        let is_wrong = |host: &HostIndex| cluster.hosts[*host].clock_ahead_ms(cluster.now) != 0;
        self.wrong_clocks.extend((0..cluster.hosts.len()).filter(is_wrong));
        let has_wrong_clock = |id| self.wrong_clocks.iter().any(|host| cluster.hosts[*host].member_id() == Some(id));
        if self.has_restarted && !self.wrong_clocks.is_empty() && log.configuration.has_quorum(has_wrong_clock) {
            self.misled_at = Some(cluster.now);
        }
        if self.is_smooth && self.leader.is_some() && self.disturbed_at + recovers_within(cluster) <= cluster.now {
            self.has_restarted = false;
        }
    }

    /// Records whether a node is the leader. Called after each of its steps.
    pub(super) fn note_leadership(&mut self, cluster: &Cluster, host: HostIndex) {
        let leads = cluster.hosts[host].strong().and_then(Strong::leadership).is_some_and(|(_, leads)| leads);
        if leads != (self.leader == Some(host)) {
            self.set(cluster.now, self.is_smooth, leads.then_some(host));
        }
    }

    /// Returns the running nodes on this node's side of all network partitions. `None` if one of them is impaired, or a
    /// link is neither intact nor cut in both directions: nothing is guaranteed then.
    pub(super) fn side_of(&self, cluster: &Cluster, host: HostIndex) -> Option<Vec<HostIndex>> {
        let running = (0..cluster.hosts.len()).filter(|other| cluster.hosts[*other].is_running());
        let (side, others): (Vec<_>, Vec<_>) = running.partition(|other| !cluster.network.is_cut(host, *other));
        let is_intact = |from: HostIndex, to: HostIndex| {
            cluster.network.delivers_within(from, to, LINK_LATENCY_MAX)
                && cluster.hosts[from].talks_to(&cluster.hosts[to])
        };
        let is_apart = |one, other| cluster.network.is_cut(one, other) && cluster.network.is_cut(other, one);
        let is_clear = |one: &HostIndex| {
            is_responsive(&cluster.hosts[*one])
                && side.iter().all(|other| is_intact(*one, *other))
                && others.iter().all(|other| is_apart(*one, *other))
        };
        (cluster.network.is_reliable() && side.contains(&host) && side.iter().all(is_clear)).then_some(side)
    }

    /// Returns, for the committed configuration and that of each of these nodes, whether their voters are a majority of
    /// it.
    fn majorities(&self, cluster: &Cluster, log: &Log, hosts: &[HostIndex], space_class: SpaceClass) -> Vec<bool> {
        let hosts = || hosts.iter().map(|host| &cluster.hosts[*host]);
        let members: Vec<_> = hosts()
            .filter(|host| host.disk_accepts(space_class))
            .filter_map(|host| host.strong()?.configuration())
            .collect();
        let decides = |configuration: &RaftConfiguration| {
            !configuration.is_empty() && configuration.has_quorum(|id| members.iter().any(|(own, _)| *own == id))
        };
        let own = hosts().filter_map(|host| host.strong()?.configuration()).map(|(_, configuration)| configuration);
        own.chain([&log.configuration]).map(decides).collect()
    }

    /// Returns true if these nodes are a majority of every such configuration, and none has a replica that was
    /// corrupted.
    fn is_majority(&self, cluster: &Cluster, log: &Log, hosts: &[HostIndex], space_class: SpaceClass) -> bool {
        !self.majorities(cluster, log, hosts, space_class).contains(&false)
            && !hosts.iter().any(|host| self.has_suspect_replica(cluster, *host))
    }

    /// Returns true if a node has had no chance of a leader since the last fault or reconfiguration.
    pub(super) fn is_in_minority(&self, cluster: &Cluster, log: &Log, host: HostIndex) -> bool {
        let side = self.side_of(cluster, host).filter(|_| !log.configuration.is_empty());
        side.is_some_and(|side| !self.majorities(cluster, log, &side, SpaceClass::None).contains(&true))
    }

    /// Returns true if the running nodes that this one can send to are a majority with enough free space.
    pub(super) fn reaches_majority(
        &self,
        cluster: &Cluster,
        log: &Log,
        host: HostIndex,
        space_class: SpaceClass,
    ) -> bool {
        let is_reached =
            |other: &HostIndex| cluster.hosts[*other].is_running() && !cluster.network.is_cut(host, *other);
        let side: Vec<HostIndex> = (0..cluster.hosts.len()).filter(is_reached).collect();
        !self.majorities(cluster, log, &side, space_class).contains(&false)
    }

    /// Returns true if a request must succeed, given its node, the time it was sent, and its space requirement.
    pub(super) fn must_serve(
        &self,
        cluster: &Cluster,
        log: &Log,
        host: HostIndex,
        sent_at: Time,
        space_class: SpaceClass,
    ) -> bool {
        let Self { disturbed_at, reconfigured_at, .. } = *self;
        let has_recovered =
            disturbed_at.max(reconfigured_at) + recovers_within(cluster) + cluster.hop() * RECOVERY_HOPS <= sent_at;
        let is_member = |host: &HostIndex| {
            let Some((control, newest)) = cluster.hosts[*host].control().zip(cluster.rings()) else { return false };
            let group = newest.layout().group().filter(|group| group.is_open).map(|group| group.id);
            control.rings().id == newest.id && newest.layout().is_owner(cluster.host_name(*host)) && group == log.group
        };
        has_recovered
            && self
                .side_of(cluster, host)
                .is_some_and(|side| side.iter().all(is_member) && self.is_majority(cluster, log, &side, space_class))
    }

    pub(super) fn note_program(&mut self, now: Time, program: &Program) {
        self.program_keys.extend(program.all_keys().into_iter().map(|key| (key, now)));
    }

    /// Returns true if a request may fail because it waits for programs, and an evaluator, a disk or a link is slow.
    pub(super) fn may_wait_too_long(&self, cluster: &Cluster, query: &StrongQuery, sent_at: Time) -> bool {
        let has_program = |key| self.program_keys.get(key).is_some_and(|at| sent_at < *at + QUEUED_FOR);
        let is_queued = match query {
            StrongQuery::Transact { transaction, .. } => transaction.ops().any(|op| has_program(op.key())),
            query => matches!(query, StrongQuery::Run { .. }),
        };
        let has_faulty_evaluator = cluster.hosts.iter().any(|host| sent_at < host.evaluator.faulty_until);
        is_queued && (has_faulty_evaluator || cluster.hop() > QUEUED_HOP_MAX)
    }

    /// Records that the replica on this node's disk is corrupt or rolled back.
    pub(crate) fn excuse_replica(&mut self, cluster: &Cluster, host: HostIndex) {
        self.doubtful.extend(cluster.hosts[host].member_id());
    }

    /// Records that this node has a new disk.
    pub(crate) fn note_lost_disk(&mut self, host: HostIndex) {
        self.lost_disks.insert(host);
    }

    /// Records that this node has a new store identity, as after detecting that its store is an old backup.
    pub(crate) fn note_new_actor(&mut self, cluster: &Cluster, host: HostIndex) {
        if self.lost_disks.contains(&host) {
            self.excuse_replica(cluster, host);
        }
    }

    pub(super) fn has_suspect_replica(&self, cluster: &Cluster, host: HostIndex) -> bool {
        let replica = cluster.hosts[host].strong().and_then(Strong::replica);
        replica.is_some_and(|(_, member_id)| self.doubtful.contains(&member_id))
    }
}

/// Returns the time after a fault within which requests must succeed again, on fast disks and links.
fn recovers_within(cluster: &Cluster) -> Duration {
    let timeouts = cluster.hosts.iter().map(|host| host.raft_settings.election_timeout * RECOVERY_ELECTION_TIMEOUTS);
    timeouts.fold(RECOVERS_WITHIN, Duration::max)
}

/// Returns true if the process handles its inputs without delay, and its disks are within the documented limits.
fn is_responsive(host: &Host) -> bool {
    let is_prompt = !host.paused && !host.ending && host.slow_by.is_zero() && host.slow_control_by.is_zero();
    is_prompt && host.longest_sync() <= SYNC_MAX && host.disk_accepts(SpaceClass::Tombstones)
}
