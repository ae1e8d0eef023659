//! The end of a run: first what was mended for good must make progress, whatever stays broken elsewhere; then everything is
//! healed, and what the cluster promises of a healed cluster must come true, each within its bound of simulated time.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::action::{ClientOperation, RequestOptions};
use super::host::Host;
use super::network::HostIndex;
use super::strong::StrongOperation;
use super::world::World;
use super::{Invariant, Verdict, Violation};
use crate::causality::{Dot, SiblingSet};
use crate::hash::Position;
use crate::id::{Key, NodeId};
use crate::layout::{Group, Layout};
use crate::level::Level;
use crate::membership::State;
use crate::node::Node;
use crate::storage::{Space, StorageError};

/// Between two looks at whether something has come true.
const STRIDE: Duration = Duration::from_millis(500);
/// How long one request of a checker may take, its retries included.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The time within which strong keys come back that a forced layout did not know.
const FOUND_WITHIN: Duration = Duration::from_secs(20);
/// How long a healed cluster may take until all agree on who lives and who owns what, and everybody serves.
pub(super) const CALM_WITHIN: Duration = Duration::from_secs(300);
/// How long it may take to hand over the hints that are left, beyond a few of the intervals at which it looks at them.
const HINTS_WITHIN: Duration = Duration::from_secs(120);
/// As that, for the replicas to become equal.
const EQUAL_WITHIN: Duration = Duration::from_secs(120);
/// Intervals of repair that must be enough.
const INTERVALS: u32 = 6;

impl World {
    /// Ends the run: demands progress of what was mended for good, heals everything, waits until it is calm, and holds
    /// what is found to every promise that is left. Gives what came of it all.
    pub fn conclude(&mut self) -> Verdict {
        self.demand_progress();
        self.heal_everything();
        if self.setting.strong {
            // Nodes with a seat cannot leave before there is a leader who lets them go.
            self.found_strong_keys_again();
        }
        let is_calm = self.wait_for_calm();
        if is_calm && self.setting.strong {
            self.demand_strong_answers();
        }
        // Most runs of strong keys have no others.
        if is_calm && self.checker.oracle.keys().next().is_some() {
            let hints = HINTS_WITHIN + self.setting.repair.hint_interval * INTERVALS;
            self.wait_for(Invariant::HintsAreDrained, hints, Self::hints_left);
            let equal = EQUAL_WITHIN + self.setting.repair.exchange_interval * INTERVALS;
            // Without a read: anti-entropy finds what differs, and the scrub what is corrupt.
            self.wait_for(Invariant::CorruptionIsRepaired, equal, Self::corrupt_replica);
            self.wait_for(Invariant::ReplicasConverge, equal, Self::replicas_that_differ);
            self.read_everything();
            self.wait_for(Invariant::ReplicasConverge, equal, Self::replicas_that_differ);
            self.stay_quiet();
            self.check_what_is_left();
            self.outlive_deadlines();
        }
        self.verdict()
    }

    /// Asks a node, again and again, until it succeeds or time is over. Only owners may answer.
    pub(super) fn insist(&mut self, at: HostIndex, operation: &ClientOperation) -> Result<(), String> {
        let options = RequestOptions { strict: true, ..RequestOptions::default() };
        let until = self.now + ANSWER_WITHIN;
        let mut reason = String::from("no answer");
        while self.now < until {
            let token = self.client_asks("checker", at, operation, &options);
            while self.clients.open(token).is_some() && self.next_at().is_some_and(|next| next <= until) {
                self.step();
            }
            if self.clients.last_success() == Some(token) {
                return Ok(());
            }
            reason = format!("the last try ended at {}", self.now);
            self.run_until(self.now + STRIDE);
        }
        Err(reason)
    }

    /// Every node answers for the strong keys, and all copies of them are equal.
    fn demand_strong_answers(&mut self) {
        let Some(level) = self.present().filter_map(|host| host.control()).map(Node::level).max() else { return };
        if level < Level::STRONG_KEYS {
            return;
        }
        let present: Vec<HostIndex> = self.present().filter_map(|host| self.index(&host.node)).collect();
        for host in present {
            let until = self.now + ANSWER_WITHIN;
            let (key, value) = (String::from("end"), format!("{}", self.now.0));
            let put = StrongOperation::Put { key, value, informed: false, ttl_ms: None };
            let mut is_answered = false;
            while !is_answered && self.now < until {
                let token = self.strong_client_asks("checker", host, &put, &[]);
                while self.strong_is_open(token) && self.next_at().is_some_and(|next| next <= until) {
                    self.step();
                }
                is_answered = self.last_strong_success() == Some(token);
                if !is_answered {
                    self.run_until(self.now + STRIDE);
                }
            }
            if !is_answered {
                let detail = format!("{} does not write a strong key within {ANSWER_WITHIN:?}", self.host_name(host));
                return self.checker.breaks(Invariant::StrongKeysAnswer, self.now, detail);
            }
        }
        self.wait_for(Invariant::StrongVotersAreEnough, ANSWER_WITHIN, Self::wrong_number_of_voters);
        let scrubbed = EQUAL_WITHIN + self.setting.repair.exchange_interval * INTERVALS;
        self.wait_for(Invariant::CorruptionIsRepaired, scrubbed, Self::corrupt_strong_replica);
        // The last entries reach the followers with the next heartbeat.
        self.run_until(self.now + STRIDE * 4);
        self.judge_rejections();
        if let Some(detail) = self.strong_copies_that_differ() {
            self.checker.breaks(Invariant::StrongOrderIsOne, self.now, detail);
        }
    }

    /// Does as operators do where a forced layout has lost sight of the strong keys, unless these come back by themselves.
    fn found_strong_keys_again(&mut self) {
        let is_unknown = |world: &Self| {
            let layout = world.checker.rings().map(|rings| rings.layout());
            layout.and_then(Layout::group).is_some_and(Group::is_unknown)
        };
        let until = self.now + FOUND_WITHIN;
        while is_unknown(self) && self.now < until {
            self.run_until(self.now + STRIDE);
        }
        let rings = self.checker.rings().cloned();
        let is_owner = |node: &&NodeId| rings.as_ref().is_some_and(|rings| rings.layout().is_owner(node));
        let nodes: Vec<NodeId> = self.present().map(|host| &host.node).filter(is_owner).cloned().collect();
        let first = nodes.first().and_then(|node| self.index(node)).filter(|_| is_unknown(self));
        if let Some(host) = first {
            let operation = StrongOperation::FoundAgain { nodes };
            let token = self.strong_client_asks("operator", host, &operation, &[]);
            while self.strong_is_open(token) && self.next_at().is_some() {
                self.step();
            }
        }
    }

    fn heal_everything(&mut self) {
        self.network.calm();
        let stays = |host: &HostIndex| !self.hosts[*host].left || self.was_called_back(*host);
        let staying: Vec<HostIndex> = (0..self.hosts.len()).filter(stays).collect();
        staying.into_iter().for_each(|host| self.mend(host));
        self.note_health();
        self.note_disturbance();
    }

    /// True if an operator made a node an owner again while its process was ending because it had left. Operators start such
    /// a node.
    fn was_called_back(&self, host: HostIndex) -> bool {
        self.checker.rings().is_some_and(|rings| rings.layout().is_owner(self.host_name(host)))
    }

    /// Runs until nothing is left of what should go away; says what is left otherwise.
    pub(super) fn wait_for(
        &mut self,
        invariant: Invariant,
        within: Duration,
        left: impl Fn(&Self) -> Option<String>,
    ) -> bool {
        let until = self.now + within;
        while let Some(found) = left(self) {
            if self.now >= until {
                self.checker.breaks(invariant, self.now, format!("{found}, {within:?} after that should have ended"));
                return false;
            }
            // What takes longer is looked at less often.
            let waited = within.saturating_sub(until.since(self.now));
            self.run_until(self.now + STRIDE.max(waited / 10));
        }
        true
    }

    /// Whether all nodes that have not left serve, believe each other alive, and own the ring together, with no change under
    /// way.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        [self.layouts_that_differ(), self.not_ready(), self.beliefs_that_differ()].iter().all(Option::is_none)
    }

    fn wait_for_calm(&mut self) -> bool {
        self.wait_for(Invariant::OneLayout, CALM_WITHIN, Self::layouts_that_differ)
            && self.wait_for(Invariant::HealedCoreProgresses, CALM_WITHIN, Self::not_ready)
            && self.wait_for(Invariant::OneMembership, CALM_WITHIN, Self::beliefs_that_differ)
    }

    fn layouts_that_differ(&self) -> Option<String> {
        let all: BTreeSet<&NodeId> = self.present().map(|host| &host.node).collect();
        let mut ids = BTreeSet::new();
        for host in self.present() {
            let Some(rings) = host.control().map(Node::rings) else {
                return Some(format!("{} does not run", host.node));
            };
            let owners: BTreeSet<&NodeId> = rings.layout().owners().collect();
            if owners != all {
                return Some(format!("{} knows the owners {owners:?} where there are {all:?}", host.node));
            }
            let store = host.control().map(Node::actor);
            if rings.layout().role(&host.node).map(|role| role.store) != store {
                return Some(format!("the store of {} may not vote yet", host.node));
            }
            if !rings.is_all_settled() {
                return Some(format!("{} is still on its way to layout {}", host.node, rings.id.version));
            }
            ids.insert(rings.id);
        }
        (ids.len() > 1).then(|| format!("there are {} layouts", ids.len()))
    }

    /// The machines that have not left for good.
    fn present(&self) -> impl Iterator<Item = &Host> {
        self.hosts().filter(|host| !host.left)
    }

    fn not_ready(&self) -> Option<String> {
        let reasons: Vec<String> = self
            .present()
            .filter_map(|host| match host.control() {
                Some(control) => control.not_ready().map(|reason| format!("{} cannot serve: {reason}", host.node)),
                None => Some(format!("{} does not run", host.node)),
            })
            .collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }

    fn beliefs_that_differ(&self) -> Option<String> {
        let all: Vec<&NodeId> = self.present().map(|host| &host.node).collect();
        self.present().find_map(|host| {
            let members = host.control()?.membership();
            let alive = |known: &&crate::membership::Known| known.member.state == State::Alive;
            let believed: Vec<&NodeId> = members.members().filter(alive).map(|known| &known.member.node).collect();
            (believed != all).then(|| format!("{} believes that {believed:?} live", host.node))
        })
    }

    fn hints_left(&self) -> Option<String> {
        let host = self.present().find(|host| host.rows(Space::Hints) > 0)?;
        Some(format!("{} keeps {} hints", host.node, host.rows(Space::Hints)))
    }

    /// What each owner of a key holds that runs.
    fn held(&self, key: &Key) -> Vec<(HostIndex, Result<SiblingSet, StorageError>)> {
        let slice = Position::of(key).slice();
        let peek = |host: HostIndex| {
            let shards = self.hosts[host].shards();
            let index = usize::from(slice.number()).checked_rem(shards.len())?;
            Some((host, shards[index].peek(key)))
        };
        self.owners_of(key).into_iter().filter_map(peek).collect()
    }

    /// The first key that an owner cannot read.
    fn corrupt_replica(&self) -> Option<String> {
        self.checker.oracle.keys().find_map(|key| {
            let (host, error) = self.held(key).into_iter().find_map(|(host, set)| Some((host, set.err()?)))?;
            Some(format!("{} cannot read {key:?}: {error}", self.host_name(host)))
        })
    }

    /// The first key of which two owners hold something else.
    fn replicas_that_differ(&self) -> Option<String> {
        // A process that met damage in what it cannot do without has ended, and starts again after a while.
        if let Some(host) = self.present().find(|host| host.control().is_none()) {
            return Some(format!("{} does not run", host.node));
        }
        let live = |set: &SiblingSet| set.live().map(|(dot, _)| dot).collect::<Vec<Dot>>();
        self.checker.oracle.keys().find_map(|key| {
            let held = self.held(key);
            let mut sets = BTreeSet::new();
            for (host, set) in &held {
                match set {
                    Ok(set) => _ = sets.insert(live(set)),
                    Err(error) => return Some(format!("{} cannot read {key:?}: {error}", self.host_name(*host))),
                }
            }
            (sets.len() > 1).then(|| format!("the owners of {key:?} hold {sets:?}"))
        })
    }

    /// Nobody writes any more: nothing is left to repair.
    fn stay_quiet(&mut self) {
        // What was under way when they became equal comes to its end first.
        self.run_until(self.now + self.setting.repair.exchange_interval);
        let before = self.checker.repairs;
        self.run_until(self.now + self.setting.repair.exchange_interval * 2);
        let repairs = self.checker.repairs - before;
        if repairs > 0 {
            let detail = format!("{repairs} repairs, though all replicas were equal");
            self.checker.breaks(Invariant::IdleRepairsNothing, self.now, detail);
        }
    }

    /// Every key can be read, through one node after the other; each answer is judged when it comes.
    fn read_everything(&mut self) {
        let keys: Vec<Key> = self.checker.oracle.keys().cloned().collect();
        let present: Vec<HostIndex> = self.present().filter_map(|host| self.index(&host.node)).collect();
        for (number, key) in keys.into_iter().enumerate() {
            let at = present[number % present.len()];
            let get = ClientOperation::Get { key: key.clone() };
            if let Err(reason) = self.insist(at, &get) {
                let detail = format!("{} does not answer for {key:?}: {reason}", self.host_name(at));
                self.checker.breaks(Invariant::HealedCoreProgresses, self.now, detail);
            }
        }
    }

    fn check_what_is_left(&mut self) {
        let keys: Vec<Key> = self.checker.oracle.keys().cloned().collect();
        for key in &keys {
            let sets = self.held(key).into_iter().filter_map(|(_, set)| set.ok());
            let found: Vec<Violation> = match sets.into_iter().next() {
                Some(set) => self.checker.oracle.check_end(self.now, key, &set),
                None => Vec::new(),
            };
            found.into_iter().for_each(|violation| self.checker.broken(violation));
        }
    }
}
