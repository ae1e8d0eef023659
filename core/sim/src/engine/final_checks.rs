//! The liveness checks at the end of a run. First the healed core must make progress, whatever faults persist
//! elsewhere. Then all faults are healed, and each guarantee of a healthy cluster must hold within its bound of
//! simulated time.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::{Key, NodeId};
use quorate_core::layout::{Group, Layout};
use quorate_core::limits;
use quorate_core::view::ProcessState;

use super::World;
use crate::check::{
    corrupt_replica, corrupt_strong_replica, diverged_replicas, hints_left, layout_disagreement,
    membership_disagreement, misindexed_store, not_ready, outbox_left, wrong_number_of_voters,
};
use crate::world::{HostIndex, Release, true_wall};
use crate::{ClientOperation, Invariant, RequestOptions, StrongOperation, Verdict};

/// The interval at which conditions are polled.
const STRIDE: Duration = Duration::from_millis(500);
/// The time limit for one request of the checker, including retries.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for rediscovering a Raft group that a forced layout did not know.
const REDISCOVERED_WITHIN: Duration = Duration::from_secs(20);
/// The time limit for a healed cluster to agree on membership and layout, with every node serving.
pub(super) const STABLE_WITHIN: Duration = Duration::from_secs(300);
/// The time limit for handing off the remaining hints, in addition to a few handoff intervals.
const HINTS_WITHIN: Duration = Duration::from_secs(120);
/// The time limit for replicas to converge, in addition to a few anti-entropy intervals.
const CONVERGES_WITHIN: Duration = Duration::from_secs(120);
/// The number of repair intervals that must suffice.
const INTERVALS: u32 = 6;
/// The number of GC intervals that must suffice once all clocks are well past an expiry time.
const GC_INTERVALS: u32 = 8;
/// The end of a run does not wait for expiry times further away than this.
const WAITED_FOR: Duration = Duration::from_secs(120);

impl World {
    /// Ends the run and returns its verdict. Requires progress from the healed core, heals all faults, waits for the
    /// cluster to settle, and checks the remaining invariants.
    pub fn conclude(&mut self) -> Verdict {
        self.require_progress();
        self.heal_everything();
        if self.cluster.setting.strong {
            // Raft members cannot leave until there is a leader to remove them.
            self.recover_strong_keys();
        }
        let is_calm = self.wait_until_stable();
        if is_calm && self.cluster.setting.strong {
            self.require_strong_responses();
        }
        // Most runs with strong keys have no eventual keys.
        if is_calm && self.checker.oracle.keys().next().is_some() {
            let hints = HINTS_WITHIN + self.cluster.setting.repair.hint_interval * INTERVALS;
            self.wait_for(Invariant::HintsAreDrained, hints, |world| hints_left(&world.cluster));
            let intervals = INTERVALS + 2 * self.remote_turns();
            let equal = CONVERGES_WITHIN + self.cluster.setting.repair.exchange_interval * intervals;
            let corrupt = |world: &Self| corrupt_replica(&world.cluster, &world.checker);
            let diverged = |world: &Self| diverged_replicas(&world.cluster, &world.checker);
            // Before any read: anti-entropy must find divergence, and the scrub corruption.
            self.wait_for(Invariant::CorruptionIsRepaired, equal, corrupt);
            self.wait_for(Invariant::OutboxesAreDrained, hints, |world| outbox_left(&world.cluster));
            self.wait_for(Invariant::ReplicasConverge, equal, diverged);
            self.read_everything();
            self.wait_for(Invariant::ReplicasConverge, equal, diverged);
            self.stay_quiet();
            self.checker.check_final_state(&self.cluster);
            self.check_feeds();
            self.check_expired_are_collected();
            self.wait_for(Invariant::IndexesMatchKeys, equal, |world| misindexed_store(&world.cluster));
            self.check_regions();
        }
        self.verdict()
    }

    /// Retries an operation on one node, with a strict quorum, until it succeeds or times out.
    pub(super) fn retry_until_success(&mut self, at: HostIndex, operation: &ClientOperation) -> Result<(), String> {
        let options = RequestOptions { strict: true, ..RequestOptions::default() };
        let until = self.cluster.now + RESPONSE_TIMEOUT;
        let mut reason = String::from("no response");
        while self.cluster.now < until {
            let token = self.send_client_request("checker", at, operation, &options);
            while self.clients.open(token).is_some() && self.next_at().is_some_and(|next| next <= until) {
                self.step();
            }
            if self.clients.last_success() == Some(token) {
                return Ok(());
            }
            reason = format!("the last attempt ended at {}", self.cluster.now);
            self.run_until(self.cluster.now + STRIDE);
        }
        Err(reason)
    }

    /// Checks that every node serves the strong keys, and that all their replicas are equal.
    fn require_strong_responses(&mut self) {
        if self.cluster.present().all(|host| host.control().is_none()) {
            return;
        }
        for host in self.present_hosts() {
            let until = self.cluster.now + RESPONSE_TIMEOUT;
            let (key, value) = (String::from("end"), format!("{}", self.cluster.now.0));
            let put = StrongOperation::Put { key, value, informed: false, ttl_ms: None };
            let mut has_response = false;
            while !has_response && self.cluster.now < until {
                let token = self.send_strong_client_request("checker", host, &put, &[]);
                while self.strong.open.contains_key(&token) && self.next_at().is_some_and(|next| next <= until) {
                    self.step();
                }
                has_response = self.strong.last_success == Some(token);
                if !has_response {
                    self.run_until(self.cluster.now + STRIDE);
                }
            }
            if !has_response && !self.cluster.hosts[host].left {
                let node = self.cluster.host_name(host);
                let detail = format!("{node} failed to write a strong key within {RESPONSE_TIMEOUT:?}");
                return self.checker.breaks(Invariant::StrongKeysAvailable, self.cluster.now, detail);
            }
        }
        self.wait_for(Invariant::StrongVotersAreEnough, RESPONSE_TIMEOUT, |world| {
            wrong_number_of_voters(&world.cluster)
        });
        self.wait_for(Invariant::HealedCoreProgresses, RESPONSE_TIMEOUT, |world| {
            let unready = world.cluster.admissible().find(|host| !world.is_ready(&host.node))?;
            Some(format!("{} is not ready", unready.node))
        });
        let scrubbed = CONVERGES_WITHIN + self.cluster.setting.repair.exchange_interval * INTERVALS;
        self.wait_for(Invariant::CorruptionIsRepaired, scrubbed, |world| corrupt_strong_replica(&world.cluster));
        // The last entries reach the followers with the next heartbeat.
        self.run_until(self.cluster.now + STRIDE * 4);
        self.strong_checker.responses.check_rejections(&self.cluster, &mut self.checker, &self.strong_checker.log);
        if let Some(detail) = self.strong_checker.log.diverged_strong_replica(&self.cluster) {
            self.checker.breaks(Invariant::StrongOrderIsOne, self.cluster.now, detail);
        }
    }

    /// Recovers the strong keys as an operator would if a forced layout has lost track of the Raft group and does not
    /// rediscover it.
    fn recover_strong_keys(&mut self) {
        let is_unknown = |world: &Self| {
            let layout = world.cluster.rings().map(|rings| rings.layout());
            layout.and_then(Layout::group).is_some_and(Group::is_unknown)
        };
        let until = self.cluster.now + REDISCOVERED_WITHIN;
        while is_unknown(self) && self.cluster.now < until {
            self.run_until(self.cluster.now + STRIDE);
        }
        let rings = self.cluster.rings().cloned();
        let is_owner = |node: &&NodeId| rings.as_ref().is_some_and(|rings| rings.layout().is_owner(node));
        let nodes: Vec<NodeId> = self.cluster.present().map(|host| &host.node).filter(is_owner).cloned().collect();
        let first = nodes.first().and_then(|node| self.cluster.index(node)).filter(|_| is_unknown(self));
        if let Some(host) = first {
            let operation = StrongOperation::Recover { nodes };
            let token = self.send_strong_client_request("operator", host, &operation, &[]);
            while self.strong.open.contains_key(&token) && self.next_at().is_some() {
                self.step();
            }
        }
    }

    fn present_hosts(&self) -> Vec<HostIndex> {
        self.cluster.present().filter_map(|host| self.cluster.index(&host.node)).collect()
    }

    fn heal_everything(&mut self) {
        self.cluster.network.stop_message_faults();
        let stays = |host: &HostIndex| !self.cluster.hosts[*host].left || self.was_called_back(*host);
        let staying: Vec<HostIndex> = (0..self.cluster.hosts.len()).filter(stays).collect();
        staying.into_iter().for_each(|host| self.clear_faults(host));
        self.note_disturbance();
    }

    /// Returns true if an operator made a node an owner again while it was shutting down after leaving. An operator
    /// would restart such a node.
    fn was_called_back(&self, host: HostIndex) -> bool {
        self.cluster.rings().is_some_and(|rings| rings.layout().is_owner(self.cluster.host_name(host)))
    }

    /// Runs until `left` returns `None`. On timeout, records what it returned as a violation and returns false.
    pub(super) fn wait_for(
        &mut self,
        invariant: Invariant,
        within: Duration,
        left: impl Fn(&Self) -> Option<String>,
    ) -> bool {
        let result = self.wait(within, left);
        result.map_err(|detail| self.checker.breaks(invariant, self.cluster.now, detail)).is_ok()
    }

    /// Runs until `left` returns `None`. On timeout, fails with what it returned.
    pub(super) fn wait(&mut self, within: Duration, left: impl Fn(&Self) -> Option<String>) -> Result<(), String> {
        let until = self.cluster.now + within;
        while let Some(found) = left(self) {
            if self.cluster.now >= until {
                return Err(format!("{found}, even after waiting {within:?}"));
            }
            // Poll less often as the wait grows.
            let waited = within.saturating_sub(until.since(self.cluster.now));
            self.run_until(self.cluster.now + STRIDE.max(waited / 10));
        }
        Ok(())
    }

    /// Returns true if all nodes that have not left are serving, consider each other alive and own the ring together,
    /// with no layout change in progress.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        [layout_disagreement(&self.cluster), not_ready(&self.cluster), membership_disagreement(&self.cluster)]
            .iter()
            .all(Option::is_none)
    }

    /// Returns true if a node is ready, so that a rollout may stop the next one.
    #[must_use]
    pub fn is_ready(&self, node: &NodeId) -> bool {
        self.cluster.index(node).map(|host| &self.cluster.hosts[host]).is_some_and(|host| {
            host.control().is_some_and(|node| node.not_ready().is_none() && !node.awaits_readmission())
                && host.strong().is_none_or(|strong| strong.not_ready().is_none())
        })
    }

    /// Returns true if no node has a key that another region has yet to confirm.
    #[must_use]
    pub fn are_outboxes_empty(&self) -> bool {
        outbox_left(&self.cluster).is_none()
    }

    /// Returns true if no hints are left, and all replicas of the eventual keys are equal.
    pub(crate) fn has_converged(&self) -> bool {
        hints_left(&self.cluster).is_none() && diverged_replicas(&self.cluster, &self.checker).is_none()
    }

    pub(super) fn wait_until_stable(&mut self) -> bool {
        let unless_rejected =
            |world: &Self| layout_disagreement(&world.cluster).filter(|_| world.rejected_hosts().is_empty());
        if !self.wait_for(Invariant::OneLayout, STABLE_WITHIN, unless_rejected) {
            return false;
        }
        for host in self.rejected_hosts() {
            self.cluster.hosts[host].installed = Release::Newest;
            self.end_process(host, ProcessState::Stopped);
            self.start(host);
        }
        self.wait_for(Invariant::OneLayout, STABLE_WITHIN, |world| layout_disagreement(&world.cluster))
            && self.wait_for(Invariant::HealedCoreProgresses, STABLE_WITHIN, |world| not_ready(&world.cluster))
            && self.wait_for(Invariant::OneMembership, STABLE_WITHIN, |world| membership_disagreement(&world.cluster))
    }

    /// Returns the nodes that their peers rightly reject until an operator restarts them on the newer release. They were
    /// not owners yet when the upgrade finished, or a pause has made them miss the restart that would end their rollback.
    fn rejected_hosts(&self) -> Vec<HostIndex> {
        let is_rejected = |index: &HostIndex| {
            let host = &self.cluster.hosts[*index];
            self.layout().is_some_and(|layout| {
                let awaits_operator = !layout.is_owner(&host.node) || host.installed == Release::Newest;
                awaits_operator && host.max_cluster_version() < layout.cluster_version()
            })
        };
        self.present_hosts().into_iter().filter(is_rejected).collect()
    }

    /// Returns the number of anti-entropy turns in which regions are compared once, or 0 if there is only one region.
    fn remote_turns(&self) -> u32 {
        if self.layout().is_some_and(Layout::has_several_regions) { limits::REMOTE_EXCHANGE_TURNS.into() } else { 0 }
    }

    /// Checks that an idle, converged cluster performs no repairs.
    fn stay_quiet(&mut self) {
        // Let repairs that were in flight at convergence finish first.
        self.run_until(self.cluster.now + self.cluster.setting.repair.exchange_interval);
        let before = self.checker.repairs;
        self.run_until(self.cluster.now + self.cluster.setting.repair.exchange_interval * self.remote_turns().max(2));
        let repairs = self.checker.repairs - before;
        if repairs > 0 {
            let detail = format!("{repairs} repairs, though all replicas were equal");
            self.checker.breaks(Invariant::IdleRepairsNothing, self.cluster.now, detail);
        }
    }

    /// Checks that every key can be read, rotating through the nodes. Each response is checked on arrival.
    fn read_everything(&mut self) {
        let keys: Vec<Key> = self.checker.oracle.keys().cloned().collect();
        for (number, key) in keys.into_iter().enumerate() {
            let get = ClientOperation::Get { key: key.clone() };
            let (at, result) = loop {
                let present = self.present_hosts();
                let at = present[number % present.len()];
                let result = self.retry_until_success(at, &get);
                // A removal that an operator requested at the very end of the run may complete only now.
                if result.is_ok() || !self.cluster.hosts[at].left {
                    break (at, result);
                }
            };
            if let Err(reason) = result {
                let detail = format!("{} fails to read {key:?}: {reason}", self.cluster.host_name(at));
                self.checker.breaks(Invariant::HealedCoreProgresses, self.cluster.now, detail);
            }
        }
    }

    /// Corrects all clocks, and checks that expired values are eventually garbage-collected.
    fn check_expired_are_collected(&mut self) {
        if !self.checker.oracle.has_deadlines() {
            return;
        }
        let now = self.cluster.now;
        self.checker.note_clocks(&self.cluster);
        self.cluster.hosts.iter_mut().for_each(|host| host.set_clock_right(now));
        self.checker.note_clocks(&self.cluster);
        let repair = self.cluster.setting.repair;
        let within = WAITED_FOR + repair.collect_after * 2 + repair.collect_interval * GC_INTERVALS;
        let by = true_wall(now).after(WAITED_FOR);
        self.wait_for(Invariant::EndedIsCollected, within, |world| world.checker.expired_left(&world.cluster, by));
    }
}
