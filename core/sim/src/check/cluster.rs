//! Checks the trace events and layouts of the nodes, and inspects their queues, step costs and member lists.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::causality::{Dot, Version};
use quorate_core::event::{Event, EventKind, MessageKind};
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::layout::{Active, LayoutId, Rings, Role};
use quorate_core::limits;
use quorate_core::membership::{Change, ChangeCause, ChangeKind, State};
use quorate_core::shard::{self, Shard};
use quorate_core::storage::Space;

use super::checker::Checker;
use super::invariant::Invariant;
use super::preference_lists;
use super::verdict::CoverageMark;
use crate::world::{Cluster, Host, HostIndex, StepCost};

/// The maximum number of rows that the scans of one step may return.
const STEP_ROWS_MAX: usize = 1_024;
/// The maximum stack usage of one step: a small fraction of a thread's stack.
const STEP_STACK_BYTES_MAX: usize = 256 * 1_024;
/// The fault-free time after which declaring a live node dead is a violation.
const STABLE_AFTER: Duration = Duration::from_secs(30);
/// The number of probe intervals within which a resumed process has refuted all suspicions.
const REFUTED_WITHIN_PROBES: u32 = 2;
/// The time within which a dead member must be detected, at any simulated cluster size.
const DEAD_DETECTED_WITHIN: Duration = Duration::from_secs(90);

impl Checker {
    /// Checks and counts a trace event. `handling` is the kind of message that caused it, if any.
    fn observe(&mut self, cluster: &Cluster, event: &Event, handling: Option<MessageKind>) {
        let exchange = matches!(handling, Some(MessageKind::Exchange | MessageKind::ExchangeResponse));
        if matches!(event.kind, EventKind::Started { .. }) {
            self.oracle.abandon_proposals(&event.node);
        }
        let mark = match &event.kind {
            EventKind::Minted { key, dot, replaces, request } => {
                request.iter().for_each(|request| self.crdts.mint(key, *request, *dot, replaces));
                let found = self.oracle.mint(cluster.now, key, *dot, replaces, *request);
                self.report(found);
                None
            }
            EventKind::Proposed { key, dot, replaces } => {
                let found = self.oracle.propose(cluster.now, &event.node, key, *dot, replaces);
                self.report(found);
                None
            }
            EventKind::MemberChanged { change } if is_false_positive(cluster, change) => {
                let detail = format!("{} declared {} dead: {:?}", event.node, change.node, change.why);
                self.breaks(Invariant::LiveAreNotBuried, cluster.now, detail);
                None
            }
            EventKind::TombstoneCollected { .. } => Some(CoverageMark::TombstoneCollected),
            EventKind::ActorMinted { .. } => Some(CoverageMark::ActorMinted),
            EventKind::Repaired { .. } => {
                self.repairs += 1;
                Some(if exchange { CoverageMark::ExchangeRepaired } else { CoverageMark::ReadRepaired })
            }
            EventKind::HintStored { .. } => Some(CoverageMark::HintStored),
            EventKind::HintRefused { .. } => Some(CoverageMark::HintRefused),
            EventKind::HintDelivered { .. } => Some(CoverageMark::HintDelivered),
            EventKind::DotRefused { key } => {
                self.crdts.refuse(key);
                Some(CoverageMark::DotRefused)
            }
            EventKind::Conflict { .. } => Some(CoverageMark::Conflict),
            EventKind::TreeRebuilt { .. } => Some(CoverageMark::TreeRebuilt),
            EventKind::Healed { .. } => Some(CoverageMark::Healed),
            EventKind::Synced { .. } => Some(CoverageMark::Synced),
            EventKind::Hedged { .. } => Some(CoverageMark::Hedged),
            EventKind::SlicePassed { .. } => Some(CoverageMark::SlicePassed),
            EventKind::LeftoverDropped { .. } => Some(CoverageMark::LeftoverDropped),
            EventKind::Left => Some(CoverageMark::Left),
            _ => None,
        };
        if let Some(mark) = mark {
            self.mark(mark);
        }
    }

    /// Checks a layout that a node routes by.
    pub(crate) fn check_layout(&mut self, cluster: &Cluster, rings: &Arc<Rings>) {
        if !self.layouts.insert(rings.id) {
            return;
        }
        let LayoutId { epoch, version, hash } = rings.id;
        if *self.contents.entry((epoch, version)).or_insert(hash) != hash {
            self.breaks(Invariant::OneContent, cluster.now, format!("two different layouts have version {version}"));
        }
        self.mark(CoverageMark::LayoutDecided);
        if cluster.rings().is_none_or(|newest| newest.id < rings.id) {
            self.note_regions(cluster, rings);
        }
        self.note_replication(rings);
        self.cursor_hazards.note_layout(rings);
        let regional = rings.regional(rings.newest());
        if let Some(detail) = regional.rings().find_map(|(_, active)| preference_lists::departure(&active.ring)) {
            self.breaks(Invariant::ListsFollowTokens, cluster.now, detail);
        }
        let only_joins = |before: &&Arc<Rings>| {
            let stays = |(node, role): (&NodeId, &Role)| {
                rings.layout().role(node).is_some_and(|now| Role { store: role.store, ..now.clone() } == *role)
            };
            before.id.version + 1 == version
                && before.ring().n() == rings.ring().n()
                && before.layout().roles().all(stays)
        };
        let before = cluster.rings().filter(only_joins);
        let mut regions = before.into_iter().flat_map(|before| before.regional(before.newest()).rings());
        let gain = |(region, old): (_, &Active)| preference_lists::gain(&old.ring, rings.in_region(region).ring());
        if let Some(detail) = regions.find_map(gain) {
            self.breaks(Invariant::JoinsMoveToJoiner, cluster.now, detail);
        }
    }

    /// Checks the cost of a node's most expensive step.
    pub(crate) fn check_step(&mut self, cluster: &Cluster, host: HostIndex, cost: StepCost) {
        if cost.rows > STEP_ROWS_MAX || cost.stack_bytes > STEP_STACK_BYTES_MAX {
            let (node, StepCost { rows, stack_bytes, .. }) = (cluster.host_name(host), cost);
            let detail = format!("a step of {node} read {rows} rows with {stack_bytes} bytes of stack");
            self.breaks(Invariant::StepsAreBounded, cluster.now, detail);
        }
    }

    /// Checks an event of a node or of the simulator itself.
    pub(crate) fn check_event(
        &mut self,
        cluster: &Cluster,
        host: HostIndex,
        event: &Event,
        handling: Option<MessageKind>,
    ) {
        if let EventKind::LeftoverDropped { key } = &event.kind {
            self.check_handoff(cluster, host, key);
            self.losses.hand_over(host, Some(key), |key| cluster.heirs_of(key, host));
        }
        self.observe(cluster, event, handling);
        match &event.kind {
            EventKind::Minted { key, dot, replaces, request } => {
                let version = self.check_mint(cluster, host, key, *dot, request.is_some());
                self.check_replaced_versions(cluster, key, *dot, replaces, version.as_ref());
            }
            EventKind::MemberChanged { change } => self.outages.note(&event.node, change, cluster.now),
            EventKind::LeftoverDropped { key } => self.growth.note_handoff(&event.node, key),
            EventKind::FloorRaised { slice } => self.note_missed_seals(cluster, host, *slice),
            EventKind::TombstoneCollected { key } => self.check_collection(cluster, host, key),
            _ => {}
        }
    }

    /// Records the writers that took no part in a new watermark. If one rejoins, it mistakes the closed gaps between
    /// its dots for writes that it has lost.
    fn note_missed_seals(&mut self, cluster: &Cluster, host: HostIndex, slice: u8) {
        let Some(control) = cluster.hosts[host].control() else { return };
        for (actor, writer) in &self.writers {
            if !control.rings().layout().is_owner(&cluster.hosts[*writer].node) {
                self.growth.note_missed_seal(*actor, slice);
            }
        }
    }

    /// Checks a write that got its dot on this node. The store has it by now, unless it rejected it or no longer owns
    /// the key. Returns its version if it is live there.
    fn check_mint(
        &mut self,
        cluster: &Cluster,
        host: HostIndex,
        key: &Key,
        dot: Dot,
        is_named: bool,
    ) -> Option<Version> {
        self.writers.insert(dot.actor, host);
        self.note_unknown_regions(&cluster.hosts[host], key, dot);
        let stored = shard::load(cluster.hosts[host].store_of(Position::of(key).slice()).memory(), key);
        let Some(set) = stored.ok().filter(|set| set.context().covers(dot)) else {
            self.growth.note_unstored(key, dot);
            return None;
        };
        let grown =
            self.growth.check((&self.oracle, &mut self.excuses), cluster.now, &cluster.hosts[host], key, dot, &set);
        self.report(grown);
        self.check_rejections(cluster.now, key, &set);
        let written = set.live().find(|(live, _)| *live == dot);
        written.into_iter().for_each(|(_, version)| self.oracle.know_version(key, dot, version));
        // Under last-writer-wins a write supersedes all existing versions, whenever it was sent.
        let is_judged = !is_named && !cluster.may_be_lww(key);
        let effect = written
            .filter(|_| is_judged)
            .and_then(|(_, version)| self.oracle.check_effect(cluster.now, key, dot, version.value.value()));
        self.report(effect);
        written.map(|(_, version)| version.clone())
    }

    /// Records that a node has left the cluster. The current owners take over responsibility for its data.
    pub(crate) fn note_departure(&mut self, cluster: &Cluster, host: HostIndex) {
        if cluster.rings().is_some() {
            self.losses.hand_over(host, None, |key| cluster.heirs_of(key, host));
        }
    }

    /// Checks the queue lengths of every node.
    pub(crate) fn check_queues(&mut self, cluster: &Cluster) {
        let longest = u64::from(cluster.network.longest_queue());
        let on_link = (longest, 1 + u64::from(cluster.setting.network.link_messages_max));
        let members = u64::try_from(cluster.hosts.len()).expect("a count fits 64 bits");
        for host in &cluster.hosts {
            let shards = u64::try_from(host.shards().len()).expect("few shards");
            let hints = u64::from(cluster.setting.repair.hints_max).saturating_mul(members * shards.max(1));
            let in_flight: usize = host.shards().iter().map(Shard::requests_in_flight).sum();
            let in_flight = u64::try_from(in_flight).expect("a count fits 64 bits");
            let requests_max = u64::try_from(limits::REQUESTS_MAX).expect("a count fits 64 bits") * shards;
            for (what, (found, max)) in [
                ("hints", (host.rows(Space::Hints), hints)),
                ("messages in flight on one link", on_link),
                ("requests in flight", (in_flight, requests_max)),
            ] {
                if found > max {
                    let detail = format!("{} has {found} {what}; at most {max} are allowed", host.node);
                    self.breaks(Invariant::QueuesAreBounded, cluster.now, detail);
                }
            }
        }
    }

    /// Checks that all running nodes consider a node dead that has been down for long while they were healthy.
    pub(crate) fn check_dead_are_detected(&mut self, cluster: &Cluster) {
        let long = |since| cluster.has_lasted(since, DEAD_DETECTED_WITHIN);
        if !long(cluster.quiet_since) || !cluster.hosts.iter().all(|host| long(Some(host.since))) {
            return;
        }
        let (up, down): (Vec<&Host>, Vec<&Host>) =
            cluster.hosts.iter().filter(|host| !host.left).partition(|host| host.is_running());
        let mut found = None;
        for dead in down {
            let believes = |host: &&&Host| {
                let member = host.control().and_then(|control| control.membership().member(&dead.node));
                member.is_some_and(|known| matches!(known.member.state, State::Alive | State::Suspect))
            };
            if let Some(host) = up.iter().find(believes) {
                found = Some(format!(
                    "{} has been down since {}, and {} has not detected it",
                    dead.node, dead.since, host.node
                ));
            }
        }
        if let Some(detail) = found {
            self.breaks(Invariant::DeadAreFound, cluster.now, detail);
        }
    }
}

/// Returns true if a running node was declared dead although it must have responded to probes: there have been no
/// faults for long, or only slow disks and pauses that have ended.
fn is_false_positive(cluster: &Cluster, change: &Change) -> bool {
    let is_awake =
        cluster.has_lasted(cluster.moving_since, cluster.setting.timing.probe_interval * REFUTED_WITHIN_PROBES);
    let is_responding = is_awake && cluster.has_lasted(cluster.quick_since, STABLE_AFTER);
    let is_calm = cluster.has_lasted(cluster.well_since, STABLE_AFTER);
    let is_running = |host: HostIndex| cluster.hosts[host].is_quick() && !cluster.hosts[host].paused;
    (is_calm || is_responding && matches!(change.why, ChangeCause::SuspicionTimeout { .. }))
        && change.kind == ChangeKind::Died
        && change.why != ChangeCause::Stopped
        && cluster.index(&change.node).is_some_and(is_running)
}
