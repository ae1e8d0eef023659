//! The conditions under which the manual promises progress: which nodes can reach each other, since when nothing was
//! disturbed, and for how long there was no leader.

use alloc::vec::Vec;
use core::time::Duration;

use super::World;
use crate::raft::Seats;
use crate::sim::host::Host;
use crate::sim::network::HostIndex;
use crate::storage::Room;
use crate::strong::Strong;
use crate::time::Time;
use crate::view::ProcessState;

/// The slowest fsync with which a leader must be elected.
const SYNC_MAX: Duration = Duration::from_millis(600);
/// The longest added latency of a link over which requests must succeed: half of a round trip of 300 ms.
const LINK_LATENCY_MAX: Duration = Duration::from_millis(150);
/// The time after a disturbance within which requests succeed again, on fast disks and links.
const RECOVERS_WITHIN: Duration = Duration::from_secs(5);
/// The hops that recovery may take in addition. Several elections fail before their timeout fits a slow disk.
const RECOVERY_HOPS: u32 = 40;
/// The interval at which the group's clock is written. A restarted leader cannot know the time since the last write.
const CLOCK_INTERVAL: Duration = Duration::from_millis(500);

/// The history of the conditions.
#[derive(Clone, Debug, Default)]
pub(super) struct Conditions {
    /// The last time at which a process, a disk or a link failed or recovered.
    pub(super) disturbed_at: Time,
    /// The last change of the layout or of the Raft configuration.
    pub(super) reconfigured_at: Time,
    /// True if a majority runs, and no link, disk or running process is impaired.
    pub(super) is_smooth: bool,
    leader: Option<HostIndex>,
    /// The total time without a leader, up to `counted_at`. All time that is not smooth counts.
    leaderless: Duration,
    counted_at: Time,
}

impl Conditions {
    /// The total time without a leader so far.
    pub(super) fn leaderless(&self, now: Time) -> Duration {
        let is_led = self.is_smooth && self.leader.is_some();
        self.leaderless + if is_led { Duration::ZERO } else { now.since(self.counted_at) }
    }

    fn set(&mut self, now: Time, is_smooth: bool, leader: Option<HostIndex>) {
        (self.leaderless, self.counted_at) = (self.leaderless(now), now);
        (self.is_smooth, self.leader) = (is_smooth, leader);
    }
}

fn is_running(host: &Host) -> bool {
    host.state == ProcessState::Running
}

/// True if the process takes its inputs at once, and its disks are no worse than the manual allows.
fn is_responsive(host: &Host) -> bool {
    let is_prompt = !host.paused && !host.ending && host.slow_by.is_zero() && host.slow_control_by.is_zero();
    is_prompt && host.longest_sync() <= SYNC_MAX && host.disk_accepts(Room::Tombstones)
}

impl World {
    /// A process, a disk or a link has failed or recovered.
    pub(in crate::sim) fn note_disturbance(&mut self) {
        if self.setting.strong {
            self.strong.conditions.disturbed_at = self.now;
            self.note_conditions();
        }
    }

    /// A process starts.
    pub(in crate::sim) fn note_start(&mut self) {
        let conditions = &mut self.strong.conditions;
        if !conditions.is_smooth || conditions.leader.is_none() {
            conditions.leaderless += CLOCK_INTERVAL;
        }
        self.note_disturbance();
    }

    pub(super) fn note_conditions(&mut self) {
        let running: Vec<HostIndex> = (0..self.hosts.len()).filter(|host| is_running(&self.hosts[*host])).collect();
        let is_fast = |host: &Host| is_responsive(host) && host.longest_sync() <= self.setting.sync_max;
        let is_smooth = self.network.is_reliable()
            && self.network.is_healed()
            && running.iter().all(|host| is_fast(&self.hosts[*host]))
            && self.is_majority(&running, Room::Tombstones);
        let leader = self.strong.conditions.leader.filter(|host| is_running(&self.hosts[*host]));
        self.strong.conditions.set(self.now, is_smooth, leader);
    }

    /// Notes whether a node leads, after each of its steps.
    pub(super) fn note_leadership(&mut self, host: HostIndex) {
        let leads = self.hosts[host].strong().and_then(Strong::leadership).is_some_and(|(_, leads)| leads);
        let conditions = &mut self.strong.conditions;
        if leads != (conditions.leader == Some(host)) {
            conditions.set(self.now, conditions.is_smooth, leads.then_some(host));
        }
    }

    /// The longest time of one hop: a message, and the fsync at its receiver.
    pub(super) fn hop(&self) -> Duration {
        let sync = self.hosts.iter().map(Host::longest_sync).max().unwrap_or_default();
        sync + self.setting.network.latency_max + self.network.longest_latency()
    }

    /// The running nodes on this one's side of all network partitions. `None` if one of them is impaired, or a link is neither
    /// intact nor cut in both directions: nothing is promised then.
    pub(super) fn side_of(&self, host: HostIndex) -> Option<Vec<HostIndex>> {
        let running = (0..self.hosts.len()).filter(|other| is_running(&self.hosts[*other]));
        let (side, others): (Vec<_>, Vec<_>) = running.partition(|other| !self.network.is_cut(host, *other));
        let is_intact = |from: HostIndex, to: HostIndex| {
            self.network.delivers_within(from, to, LINK_LATENCY_MAX) && self.hosts[from].talks_to(&self.hosts[to])
        };
        let is_apart = |one, other| self.network.is_cut(one, other) && self.network.is_cut(other, one);
        let is_clear = |one: &HostIndex| {
            is_responsive(&self.hosts[*one])
                && side.iter().all(|other| is_intact(*one, *other))
                && others.iter().all(|other| is_apart(*one, *other))
        };
        (self.network.is_reliable() && side.contains(&host) && side.iter().all(is_clear)).then_some(side)
    }

    /// For the committed configuration, and that of each of these nodes: true if their voters are a majority of it.
    fn majorities(&self, hosts: &[HostIndex], room: Room) -> Vec<bool> {
        let hosts = || hosts.iter().map(|host| &self.hosts[*host]);
        let members: Vec<_> =
            hosts().filter(|host| host.disk_accepts(room)).filter_map(|host| host.strong()?.seats()).collect();
        let decides =
            |seats: &Seats| !seats.is_empty() && seats.decides(|id| members.iter().any(|(own, _)| *own == id));
        let own = hosts().filter_map(|host| host.strong()?.seats()).map(|(_, seats)| seats);
        own.chain([&self.strong.seats]).map(decides).collect()
    }

    /// True if these nodes are a majority by every account, and none has a replica that was corrupted.
    fn is_majority(&self, hosts: &[HostIndex], room: Room) -> bool {
        !self.majorities(hosts, room).contains(&false) && !hosts.iter().any(|host| self.has_doubtful_replica(*host))
    }

    /// True if a node has been without any chance of a leader since the last disturbance or reconfiguration.
    pub(super) fn is_in_minority(&self, host: HostIndex) -> bool {
        let side = self.side_of(host).filter(|_| !self.strong.seats.is_empty());
        side.is_some_and(|side| !self.majorities(&side, Room::None).contains(&true))
    }

    /// True if a request that a node got at some time, and that needs so much free space, must succeed.
    pub(super) fn must_serve(&self, host: HostIndex, sent_at: Time, room: Room) -> bool {
        let Conditions { disturbed_at, reconfigured_at, .. } = self.strong.conditions;
        let has_recovered = disturbed_at.max(reconfigured_at) + RECOVERS_WITHIN + self.hop() * RECOVERY_HOPS <= sent_at;
        let is_member = |host: &HostIndex| {
            let Some((control, newest)) = self.hosts[*host].control().zip(self.checker.rings()) else { return false };
            let group = newest.layout().group().filter(|group| group.is_open).map(|group| group.id);
            control.rings().id == newest.id
                && newest.layout().is_owner(self.host_name(*host))
                && group == self.strong.group
        };
        has_recovered
            && self.side_of(host).is_some_and(|side| side.iter().all(is_member) && self.is_majority(&side, room))
    }
}
