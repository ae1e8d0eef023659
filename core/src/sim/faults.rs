//! What somebody does to the world: every action carried out, and counted where it disturbed anything. A fault that would
//! break more than the protocol claims to survive is not carried out (`losses`).

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::action::{Action, DiskFate, DiskFault, LayoutChange, LeaderFault};
use super::disk::Corruption;
use super::host::{Host, Program};
use super::losses::Scope;
use super::network::{HostIndex, Link};
use super::verdict::Fault;
use super::walks::Manner;
use super::world::{Item, World};
use crate::causality::Dot;
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key, NodeId};
use crate::layout::{Change, Farewell};
use crate::level::Level;
use crate::node::{Node, Wish};
use crate::shard;
use crate::sorted::SortedSet;
use crate::storage::Space;
use crate::time::Time;
use crate::view::ProcessState;

/// A store says every few seconds how far it has come; within so long somebody has heard it who will remember.
const HEARD_WITHIN: Duration = Duration::from_secs(20);
/// The time between the goodbye of a process and its end.
const GOODBYE: Duration = Duration::from_millis(200);
/// The time within which an owner that was told to go has gone, or stays.
const GOES_WITHIN: Duration = Duration::from_secs(20);
/// So few owners are never made fewer: of two, each would be needed for every decision.
const OWNERS_MIN: usize = 3;

impl World {
    /// Somebody does something to the world, now.
    pub fn apply(&mut self, action: &Action) {
        let at = |world: &Self, node: &NodeId| world.index(node);
        match action {
            Action::Client { client, node, operation, options } => {
                if let Some(host) = at(self, node) {
                    self.client_asks(client, host, operation, options);
                }
            }
            Action::List { from, nodes, rows_max, values } => {
                let manner = Manner { from: *from, nodes: nodes.clone(), rows_max: *rows_max, values: *values };
                self.begin_walk(manner);
            }
            Action::Strong { client, node, operation, retry } => {
                if let Some(host) = at(self, node) {
                    self.strong_client_asks(client, host, operation, retry);
                }
            }
            Action::Leader { fault } => self.fail_leader(fault),
            Action::Clients { workload } => self.let_work(*workload),
            Action::Add => self.add(),
            Action::AddApart => self.add_apart(),
            Action::Layout { node, change } => {
                if let Some(host) = at(self, node) {
                    self.change_layout(host, change);
                }
            }
            Action::Partition { groups } => self.partition(groups),
            Action::Link { from, to, cut, loss_per_million, latency } => {
                let link = Link { cut: *cut, loss_per_million: *loss_per_million, latency: *latency };
                if let (Some(from), Some(to)) = (at(self, from), at(self, to))
                    && from != to
                {
                    self.set_link(from, to, link);
                }
            }
            Action::Message { sending, fate } => self.meddle(*sending, *fate),
            Action::Heal => self.network.heal(),
            Action::PowerFailure => self.fail_power(),
            Action::HealCore { core } => self.heal_core(core),
            Action::Install { node, older } => {
                if let Some(host) = at(self, node) {
                    self.hosts[host].installed = Program::of(*older);
                }
            }
            Action::Crash { node, .. }
            | Action::Stop { node }
            | Action::Restart { node }
            | Action::Pause { node }
            | Action::Resume { node }
            | Action::Slow { node, .. }
            | Action::SlowControl { node, .. }
            | Action::Clock { node, .. }
            | Action::Disk { node, .. }
            | Action::Elect { node } => {
                if let Some(host) = at(self, node) {
                    self.apply_to(host, action);
                }
            }
        }
        self.note_health();
        if !matches!(
            action,
            Action::Client { .. }
                | Action::List { .. }
                | Action::Strong { .. }
                | Action::Layout { .. }
                | Action::Clock { .. }
        ) {
            self.note_disturbance();
        }
    }

    fn fail_leader(&mut self, fault: &LeaderFault) {
        let leads = |(host, machine): (HostIndex, &Host)| {
            let (term, leads) = machine.strong()?.leadership()?;
            leads.then_some((term, host))
        };
        let Some((_, host)) = self.hosts.iter().enumerate().filter_map(leads).max() else { return };
        match fault {
            LeaderFault::Restart { after } => {
                self.crash(host, DiskFate::Kept);
                self.put(self.now + *after, Item::Supervise { host, life: self.hosts[host].life });
            }
            LeaderFault::CutOff { with } => {
                let side = with.iter().chain([&self.hosts[host].node]).cloned().collect();
                self.network.heal();
                self.partition(&[side]);
            }
        }
    }

    /// Somebody does something to one node.
    fn apply_to(&mut self, host: HostIndex, action: &Action) {
        let running = self.hosts[host].state == ProcessState::Running;
        let paused = self.hosts[host].paused;
        match action {
            Action::Crash { disk, .. } if running => self.crash(host, *disk),
            Action::Stop { .. } if running && !paused => self.stop(host),
            Action::Restart { .. } if !running => self.start(host),
            Action::Elect { .. } if running && !paused => {
                let wishes = self.hosts[host].elect(self.now);
                self.fulfil(host, wishes);
            }
            Action::Pause { .. } if running && !paused => {
                self.hosts[host].paused = true;
                self.checker.note(Fault::Pause);
                self.own_event(host, None, EventKind::Paused { paused: true });
            }
            Action::Resume { .. } if paused => {
                self.own_event(host, None, EventKind::Paused { paused: false });
                self.go_on(host);
            }
            Action::Slow { by, .. } if running => {
                self.hosts[host].slow_by = *by;
                if !by.is_zero() {
                    self.checker.note(Fault::SlowProcess);
                }
            }
            Action::SlowControl { by, .. } if running => {
                self.hosts[host].slow_control_by = *by;
                if !by.is_zero() {
                    self.checker.note(Fault::SlowControl);
                }
            }
            Action::Clock { jump_ms, drift_ppm, .. } => self.set_clock(host, *jump_ms, *drift_ppm),
            Action::Disk { fault, .. } => self.disk(host, *fault),
            _ => {}
        }
    }

    fn crash(&mut self, host: HostIndex, disk: DiskFate) {
        if disk != DiskFate::Kept && !self.may_lose_disk(host, disk) {
            return;
        }
        self.checker.note(Fault::Crash);
        self.own_event(host, None, EventKind::Crashed);
        self.end_process(host, ProcessState::Crashed);
        let (fault, what) = match disk {
            DiskFate::Kept => return,
            DiskFate::Lost => {
                self.hosts[host].lose_disks();
                self.note_lost_disk(host);
                (Fault::DiskLost, "the disk is lost")
            }
            DiskFate::RolledBack => {
                self.hosts[host].roll_back();
                self.excuse_replica(host);
                (Fault::DiskRolledBack, "an old copy of the disk was put back")
            }
        };
        self.note_disk(host, fault, what.into());
    }

    /// Whether the disk may be lost or replaced by an old copy. That a store is old can only be known by those who have
    /// heard that it went on since then.
    fn may_lose_disk(&mut self, host: HostIndex, disk: DiskFate) -> bool {
        if self.setting.unsparing {
            return disk != DiskFate::RolledBack || self.hosts[host].copied_at().is_some();
        }
        if self.setting.strong && !self.strong_may_lose(host) {
            return false;
        }
        if disk == DiskFate::RolledBack && !self.went_on_since_copied(host) {
            return false;
        }
        if self.checker.losses.is_awaited() && self.has_few_copies() {
            return false;
        }
        let name = self.hosts[host].node.clone();
        self.can_decide(|owner| *owner == name, |_| false) && self.may_lose(host, &Scope::Store)
    }

    /// True if a write may be acknowledged that fewer owners have than a write quorum, because there were no more of them.
    fn has_few_copies(&self) -> bool {
        let needed = usize::from(self.setting.replication.w.get());
        let rings = self.checker.rings();
        rings.is_some_and(|rings| Slice::all().any(|slice| rings.reading(slice).layout.len() < needed))
    }

    /// Whether a majority of the owners would remember what they promised, if these had lost their disks and those were no
    /// owners any more. Without one nothing is ever decided again, for nobody can tell what was; only an override helps.
    fn can_decide(&mut self, loses: impl Fn(&NodeId) -> bool, goes: impl Fn(&NodeId) -> bool) -> bool {
        let Some(rings) = self.checker.rings().cloned() else { return true };
        self.hosts.iter_mut().for_each(|host| host.note_votes(rings.layout()));
        let owners: Vec<&NodeId> = rings.layout().owners().filter(|owner| !goes(owner)).collect();
        let remembers = |owner: &&&NodeId| {
            let host = self.index(owner).map(|index| &self.hosts[index]);
            !loses(owner) && host.is_some_and(|host| !host.forgot_votes)
        };
        2 * owners.iter().filter(remembers).count() > owners.len()
    }

    /// Whether everybody runs and has had time to hear that the node went on since its copy was made.
    fn went_on_since_copied(&self, host: HostIndex) -> bool {
        let long_ago = |since: Option<Time>| since.is_some_and(|since| since + HEARD_WITHIN <= self.now);
        long_ago(self.steady_since)
            && long_ago(self.hosts[host].copied_at())
            && self
                .hosts
                .iter()
                .all(|host| host.left || (host.state == ProcessState::Running && long_ago(Some(host.since))))
    }

    /// Whether so much may be lost at a node; if so it is noted that it is.
    fn may_lose(&mut self, host: HostIndex, scope: &Scope) -> bool {
        if self.setting.unsparing {
            return true;
        }
        for store in self.checker.losses.pulling().collect::<Vec<_>>() {
            if self.hosts[store].control().is_some_and(|control| control.not_ready().is_none()) {
                self.checker.losses.is_whole(store);
            }
        }
        let mut losses = self.checker.losses.clone();
        losses.keep_damaged(|store, key| {
            let store = self.hosts[store].store_of(Position::of(key).slice());
            shard::held(store.memory(), key).is_err()
        });
        let may = losses.lose(host, scope, |key, dot| self.owners_that_have(key, dot));
        self.checker.losses = losses;
        may
    }

    /// The owners of a key, if all of them have a write on their disks, or know that it was replaced.
    fn owners_that_have(&self, key: &Key, dot: Dot) -> Option<SortedSet<HostIndex>> {
        let at = Position::of(key);
        let owners = self.checker.rings()?.ring().preference_list(at).primaries();
        let indexes: SortedSet<HostIndex> = owners.iter().filter_map(|owner| self.index(owner)).collect();
        let has = |host: &HostIndex| {
            let store = self.hosts[*host].store_of(at.slice());
            self.hosts[*host].has_forgotten(at.slice(), dot)
                || store.memory().is_durable(Space::Objects, &shard::object_key(key))
                    && shard::held(store.memory(), key).is_ok_and(|set| set.context().covers(dot))
        };
        indexes.iter().all(has).then_some(indexes)
    }

    fn fail_power(&mut self) {
        let running = |host: &HostIndex| self.hosts[*host].state == ProcessState::Running;
        let running: Vec<HostIndex> = (0..self.hosts.len()).filter(running).collect();
        if running.is_empty() {
            return;
        }
        self.checker.note(Fault::PowerFailure);
        for host in running {
            self.own_event(host, None, EventKind::Crashed);
            self.end_process(host, ProcessState::Crashed);
        }
    }

    fn stop(&mut self, host: HostIndex) {
        self.checker.note(Fault::Stop);
        let (wishes, life) = (self.hosts[host].say_goodbye(self.now), self.hosts[host].life);
        self.fulfil(host, wishes);
        self.end_soon(host, life);
    }

    /// Ends a process that has said goodbye, once its last messages are out.
    pub(super) fn end_soon(&mut self, host: HostIndex, life: u64) {
        self.hosts[host].ending = true;
        self.put(self.now + GOODBYE, Item::End { host, life });
    }

    /// An operator asks a node for another layout. So many owners are left that every key has all its copies.
    fn change_layout(&mut self, host: HostIndex, change: &LayoutChange) {
        let n = usize::from(self.setting.replication.n.get());
        let owners = self.staying_owners();
        let shrinks =
            matches!(change, LayoutChange::Leave | LayoutChange::Remove { .. } | LayoutChange::Replace { .. });
        let moves = self.hosts[host].state == ProcessState::Running && !self.hosts[host].paused;
        if !moves {
            return self.spare(host, "its process does not run".into());
        }
        if shrinks && owners <= n.max(OWNERS_MIN) {
            let reason = if n < OWNERS_MIN {
                format!("there are only {owners} owners, and a majority of fewer would be all of them")
            } else {
                format!("each key has {n} copies, and there are only {owners} owners")
            };
            return self.spare(host, reason);
        }
        let own = self.hosts[host].node.clone();
        let goes = |owner: &NodeId| match change {
            LayoutChange::Leave => *owner == own,
            LayoutChange::Remove { node } | LayoutChange::Replace { old: node, .. } => owner == node,
            LayoutChange::Weigh { .. }
            | LayoutChange::Revert
            | LayoutChange::Force { .. }
            | LayoutChange::Raise
            | LayoutChange::Strategy { .. } => false,
        };
        if shrinks && !self.can_decide(|_| false, goes) {
            let reason = "of those who stay too few would remember what they promised";
            return self.spare(host, reason.into());
        }
        if shrinks {
            let gone = self.hosts.iter().map(|host| &host.node).filter(|node| goes(node)).cloned();
            self.going.extend(gone.map(|node| (node, self.now)).collect::<Vec<_>>());
        }
        let changes = |changes: Vec<Change>| Wish::Changes { base: None, changes };
        let (fault, wish) = match change {
            LayoutChange::Leave => {
                self.checker.note(Fault::Leave);
                let wishes = self.hosts[host].leave(self.now);
                return self.fulfil(host, wishes);
            }
            LayoutChange::Remove { node } => {
                let why = Farewell::Removed;
                (Fault::Remove, changes([Change::Remove { node: node.clone(), why }].into()))
            }
            LayoutChange::Replace { old, new } => {
                let Some(store) = self.store_id(new) else { return };
                let (old, new) = (old.clone(), new.clone());
                (Fault::Replace, changes([Change::Replace { old, new, store }].into()))
            }
            LayoutChange::Weigh { node, weight } => {
                let change = Change::Adjust { node: node.clone(), zone: None, weight: Some(*weight) };
                (Fault::Weigh, changes([change].into()))
            }
            LayoutChange::Raise => (Fault::Raise, changes([Change::Raise { level: Level::NEWEST }].into())),
            LayoutChange::Strategy { prefix, strategy } => {
                let change = Change::Strategy { prefix: prefix.clone(), strategy: *strategy };
                (Fault::Strategy, changes([change].into()))
            }
            LayoutChange::Revert => (Fault::Revert, Wish::Revert),
            LayoutChange::Force { lost } => {
                let why = Farewell::Removed;
                let remove = |node: &NodeId| Change::Remove { node: node.clone(), why };
                (Fault::Force, Wish::Force { changes: lost.iter().map(remove).collect() })
            }
        };
        self.checker.note(fault);
        let wishes = self.hosts[host].wish(self.now, wish);
        self.fulfil(host, wishes);
    }

    /// The number of owners that nobody has told to go a short time ago.
    fn staying_owners(&mut self) -> usize {
        let now = self.now;
        self.going.retain(|_, since| now.since(*since) < GOES_WITHIN);
        let stays = |owner: &&NodeId| !self.going.contains_key(*owner);
        self.checker.rings().map_or(0, |rings| rings.layout().owners().filter(stays).count())
    }

    /// Says why a change is not tried.
    fn spare(&mut self, host: HostIndex, reason: String) {
        self.own_event(host, None, EventKind::ChangeSpared { reason });
    }

    /// The store that a running node has now.
    fn store_id(&self, node: &NodeId) -> Option<ActorId> {
        self.hosts[self.index(node)?].control().map(Node::actor)
    }

    fn set_clock(&mut self, host: HostIndex, jump_ms: i64, drift_ppm: i32) {
        if jump_ms != 0 {
            self.checker.note(Fault::ClockJump);
        }
        if drift_ppm != 0 {
            self.checker.note(Fault::ClockDrift);
        }
        let offset_ms = self.hosts[host].set_clock(self.now, jump_ms, drift_ppm);
        self.own_event(host, None, EventKind::ClockSet { offset_ms });
    }

    fn disk(&mut self, host: HostIndex, fault: DiskFault) {
        match fault {
            DiskFault::Unreadable => {
                self.hosts[host].set_drive(true, false);
                self.note_disk(host, Fault::ReadError, "it cannot read".into());
            }
            DiskFault::Full => {
                self.hosts[host].set_drive(false, true);
                self.note_disk(host, Fault::DiskFull, "it is full".into());
            }
            DiskFault::Slow { sync_max } => {
                self.hosts[host].set_sync_max(sync_max);
                self.note_disk(host, Fault::SlowDisk, format!("it takes up to {sync_max:?} for a batch"));
            }
            DiskFault::AlwaysSlow { sync } => {
                self.hosts[host].set_sync(sync);
                self.note_disk(host, Fault::SlowDisk, format!("it takes {sync:?} for each batch"));
            }
            DiskFault::OnlyReserve => {
                self.hosts[host].leave_only_reserve();
                self.note_disk(host, Fault::DiskFull, "it is full but for its reserve".into());
            }
            DiskFault::Fills { free_bytes } => {
                self.hosts[host].limit_capacity(free_bytes.into());
                self.note_disk(host, Fault::DiskFull, format!("it has {free_bytes} free bytes"));
            }
            DiskFault::Rot => self.rot(host, None),
            DiskFault::CorruptBlock => self.rot(host, Some(Corruption::Block)),
            DiskFault::CorruptStrong => self.rot_strong(host),
            DiskFault::Copied => self.hosts[host].copy_disks(self.now),
            DiskFault::Healthy => self.hosts[host].mend_disks(),
        }
    }

    /// Corrupts a row of the strong keys, if the group can do without this replica and all others are intact.
    fn rot_strong(&mut self, host: HostIndex) {
        let Some((disk, rotting)) = self.hosts[host].choose_strong_rot() else { return };
        if self.setting.unsparing || self.strong.seats.voters().count() >= 3 && self.strong_may_lose(host) {
            self.excuse_replica(host);
            self.hosts[host].rot(disk, &rotting);
            self.note_disk(host, Fault::BitRot, "a row of its strong keys is corrupt".into());
        }
    }

    fn rot(&mut self, host: HostIndex, corruption: Option<Corruption>) {
        let Some((disk, mut rotting)) = self.hosts[host].choose_rot() else { return };
        rotting.corruption = corruption.unwrap_or(rotting.corruption);
        let key = shard::placed_at(&rotting.key).map(|(_, key)| key);
        let scope = match rotting.space {
            Space::Objects => key.map(Scope::Key),
            Space::Hints => Some(Scope::Some),
            // A tree is built anew from the objects.
            Space::Meta | Space::Tree | Space::Strong => None,
        };
        if scope.is_none_or(|scope| self.may_lose(host, &scope)) {
            let what = format!("a row of its {:?} changed by itself", rotting.space);
            self.hosts[host].rot(disk, &rotting);
            self.note_disk(host, Fault::BitRot, what);
        }
    }

    fn note_disk(&mut self, host: HostIndex, fault: Fault, what: String) {
        self.checker.note(fault);
        self.own_event(host, None, EventKind::DiskFault { what });
    }

    /// Cuts every link between two groups. Nodes that are in none form one more.
    fn partition(&mut self, groups: &[Vec<NodeId>]) {
        let group = |host: HostIndex| groups.iter().position(|group| group.contains(self.host_name(host)));
        let groups: Vec<Option<usize>> = (0..self.hosts.len()).map(group).collect();
        let mut changed = false;
        for (from, one) in groups.iter().enumerate() {
            for (to, _) in groups.iter().enumerate().filter(|(_, other)| *other != one) {
                changed |= self.network.set_link(self.now, from, to, Link { cut: true, ..Link::default() });
            }
        }
        if changed {
            self.checker.note(Fault::Partition);
        }
    }

    fn set_link(&mut self, from: HostIndex, to: HostIndex, link: Link) {
        let changed = self.network.set_link(self.now, from, to, link);
        if changed && link.cut {
            self.checker.note(Fault::OneWayCut);
        }
        if changed && !link.latency.is_zero() {
            self.checker.note(Fault::SlowLink);
        }
    }

    /// Everything about a node is as it should be from now on, but for its links.
    pub(super) fn mend(&mut self, host: HostIndex) {
        self.hosts[host].mend_disks();
        self.hosts[host].hurry();
        if self.hosts[host].paused {
            self.go_on(host);
        }
        if self.hosts[host].ending {
            self.end_process(host, ProcessState::Stopped);
        }
        if self.hosts[host].state != ProcessState::Running {
            self.start(host);
        }
    }

    /// Notes whether everything is as it should be.
    pub(super) fn note_health(&mut self) {
        let since = |before: Option<Time>, well: bool| if well { before.or(Some(self.now)) } else { None };
        let calm = self.network.is_calm();
        let well_or_down = |host: &Host| host.state != ProcessState::Running || host.is_well();
        self.well_since = since(self.well_since, calm && self.hosts.iter().all(|host| host.is_well() || host.left));
        self.quick_since = since(self.quick_since, calm && self.hosts.iter().all(|host| host.is_quick() || host.left));
        self.moving_since = since(self.moving_since, !self.hosts.iter().any(|host| host.paused));
        let steady = self.hosts.iter().all(well_or_down);
        self.quiet_since = since(self.quiet_since, calm && steady);
        self.steady_since = since(self.steady_since, self.network.is_healed() && steady);
    }
}
