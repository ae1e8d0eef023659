//! Polls the seeds, which changes nothing at either side. A node with nothing to lose learns whom to join, and any
//! other node whether its seeds belong to another cluster.
//!
//! All nodes rank each other alike, and a node accepts its first member only while it knows of none that outranks it. A
//! poll informs both sides, so of two nodes at most one does. Reports name further nodes, so the seed lists may differ.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::context::Context;
use super::{Output, Start, rows};
use crate::broadcast::{BroadcastMessage, Reply};
use crate::id::{Address, ClusterId, NodeId};
use crate::limits;
use crate::membership::{Membership, State};
use crate::message::{Envelope, Message, NodeMessage, SEED_POLL};
use crate::storage::Storage;
use crate::time::Time;

/// The first polling interval of a node with nothing to lose.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);
/// The polling interval of any other node.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// The time for which a node waits for all seeds before it chooses among those that have responded.
const GRACE: Duration = Duration::from_millis(1_500);
/// The time before a node bootstraps, in which a cluster that still counts on it makes contact.
const BOOTSTRAP_DELAY: Duration = Duration::from_secs(3);
/// The time for which a report is valid.
const REPORT_TTL: Duration = Duration::from_secs(7);
/// The number of highest-ranking nodes that a report names besides the seeds.
const REPORT_PEERS_MAX: usize = 3;

/// Returns the interval between the attempts to reach a seed, which may be overloaded by many new nodes.
pub(super) fn backoff(tried_for: Duration) -> Duration {
    (tried_for / 2).clamp(SEARCH_INTERVAL, WATCH_INTERVAL)
}

/// What a node knows about itself when it polls or is polled.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalStatus {
    pub(super) nonce: u64,
    /// True if it has data or other members.
    pub(super) is_established: bool,
}

/// A poll or its response. Later releases may append fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Report {
    is_response: bool,
    /// The address to which the poll was sent.
    polled: Address,
    node: NodeId,
    address: Address,
    nonce: u64,
    cluster: Option<ClusterId>,
    is_established: bool,
    has_seeds: bool,
    /// Further nodes to poll.
    others: Vec<Address>,
}

impl Report {
    /// A node without seeds joins no one, so the others must join it.
    const fn rank(&self) -> (bool, bool, bool, Reverse<&NodeId>) {
        (self.is_established, self.cluster.is_some(), !self.has_seeds, Reverse(&self.node))
    }
}

/// The next step of a node with nothing to lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Plan {
    Wait,
    /// Try these nodes in turn.
    Join(Vec<Address>),
    /// No known node has a cluster, and this one ranks highest.
    Bootstrap,
    /// No better cluster is known. Silent seeds may still have one, because earlier releases ignore polls.
    TrySilentSeeds,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Seeds {
    configured: Vec<Address>,
    /// The last report of each node, by its advertised address.
    reports: BTreeMap<Address, (Time, Report)>,
    /// The time of the last response from each polled address.
    responded: BTreeMap<Address, Time>,
    /// The time at which each seed last showed that it belongs to another cluster.
    foreign: BTreeMap<Address, Time>,
    /// The seeds that have responded as members.
    members: BTreeMap<Address, NodeId>,
    /// The last time at which an established cluster contacted this node, which may be a member that has lost its disk.
    contacted_at: Option<Time>,
    first_poll_at: Option<Time>,
    poll_due: Option<Time>,
    /// True if the runtime decides who bootstraps.
    pub(super) is_bootstrap_external: bool,
}

impl Seeds {
    pub(super) fn new(start: &Start, has_cluster: bool, now: Time) -> Self {
        let configured: Vec<Address> = start.seeds.iter().filter(|seed| **seed != start.address).cloned().collect();
        // With one seed there is no choice, and a join request usually suffices.
        let delay = if configured.len() == 1 && !has_cluster { SEARCH_INTERVAL } else { Duration::ZERO };
        Self { poll_due: (!configured.is_empty()).then_some(now + delay), configured, ..Self::default() }
    }

    pub(super) fn configured(&self) -> &[Address] {
        &self.configured
    }

    pub(super) fn has_responded(&self, seed: &Address) -> bool {
        self.responded.contains_key(seed)
    }

    /// Returns true if the first poll is so recent that responses may still come.
    pub(super) fn is_awaiting_responses(&self, now: Time) -> bool {
        self.poll_due.is_some()
            && self.first_poll_at.is_none_or(|at| now.since(at) < GRACE)
            && !self.have_all_responded()
    }

    fn have_all_responded(&self) -> bool {
        self.targets().into_iter().all(|address| self.has_responded(address))
    }

    /// Returns the seeds, and once they have all responded, the nodes that the reports name.
    fn targets(&self) -> BTreeSet<&Address> {
        let all_seeds_responded = self.configured.iter().all(|seed| self.has_responded(seed));
        let reports = self.reports.values().filter(|_| all_seeds_responded);
        let named = reports.flat_map(|(_, report)| &report.others).take(limits::SEED_REPORTS_MAX);
        self.configured.iter().chain(named).collect()
    }

    fn own_report(&self, context: &Context<impl Storage>, status: LocalStatus, polled: Address) -> Report {
        let mut known: Vec<&Report> = self.reports.values().map(|(_, report)| report).collect();
        known.sort_by_key(|report| Reverse(report.rank()));
        let others = known.into_iter().take(REPORT_PEERS_MAX).map(|report| &report.address).chain(&self.configured);
        Report {
            is_response: false,
            polled,
            node: context.me().clone(),
            address: context.start.address.clone(),
            nonce: status.nonce,
            cluster: context.cluster(),
            is_established: status.is_established,
            has_seeds: !self.configured.is_empty(),
            others: others.filter(|_| !status.is_established).take(limits::SEED_REPORTS_MAX).cloned().collect(),
        }
    }

    pub(super) const fn note_contact(&mut self, now: Time) {
        self.contacted_at = Some(now);
    }

    pub(super) fn is_contacted(&self, now: Time) -> bool {
        self.contacted_at.is_some_and(|at| now.since(at) < REPORT_TTL * 4)
    }

    /// Returns true if this node takes no part in a bootstrap, and only sends join requests.
    fn is_passive(&self, context: &Context<impl Storage>) -> bool {
        !context.has_cluster() && self.is_bootstrap_external
    }

    /// Returns true if this node may belong to a running cluster. It then ignores polls, so that no node bootstraps.
    fn blocks_bootstrap(&self, context: &Context<impl Storage>) -> bool {
        !context.has_cluster() && self.is_contacted(context.now())
    }

    /// Polls if that is due. It has no timer of its own, because every node wakes several times a second.
    pub(super) fn on_time(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        status: LocalStatus,
    ) {
        let now = context.now();
        if self.is_passive(context) || self.poll_due.is_none_or(|due| due > now) {
            return;
        }
        let searched = now.since(*self.first_poll_at.get_or_insert(now));
        self.poll_due = Some(now + if status.is_established { WATCH_INTERVAL } else { backoff(searched) });
        self.reports.retain(|_, (at, _)| now.since(*at) < REPORT_TTL && !status.is_established);
        self.responded.retain(|_, at| now.since(*at) < REPORT_TTL);
        self.foreign.retain(|_, at| now.since(*at) < REPORT_TTL);
        let is_live_member = |seed: &Address| {
            let mut live = membership.records().filter(|member| member.state != State::Dead);
            live.any(|member| member.address == *seed || self.members.get(seed) == Some(&member.node))
        };
        for address in self.targets().into_iter().filter(|seed| !status.is_established || !is_live_member(seed)) {
            send(context, address.clone(), &self.own_report(context, status, address.clone()));
        }
    }

    pub(super) fn on_message(&mut self, context: &mut Context<impl Storage>, status: LocalStatus, payload: &[u8]) {
        let Ok(mut report) = postcard::from_bytes::<Report>(payload) else { return };
        if report.is_established && !report.is_response {
            self.note_contact(context.now());
        }
        let (now, is_own) = (context.now(), report.nonce == status.nonce);
        if self.is_passive(context) || self.blocks_bootstrap(context) && !report.is_response && !is_own {
            return;
        }
        if !report.is_response && !is_own {
            let response = Report { is_response: true, ..self.own_report(context, status, report.polled.clone()) };
            send(context, report.address.clone(), &response);
        } else if self.targets().contains(&report.polled) {
            self.responded.insert(report.polled.clone(), now);
            if report.cluster == context.cluster() && status.is_established {
                self.members.insert(report.polled.clone(), report.node.clone());
                self.foreign.remove(&report.polled);
            } else if report.is_established && status.is_established {
                self.note_foreign(now, &report.polled);
            }
        }
        // A cluster that merely names this node as a seed is not one that it should join.
        if !is_own && !status.is_established && (report.is_response || !report.is_established) {
            report.others.retain(|address| *address != context.start.address);
            report.others.truncate(limits::SEED_REPORTS_MAX);
            self.store_report(now, report);
        }
    }

    fn store_report(&mut self, now: Time, mut report: Report) {
        self.reports.retain(|_, (at, _)| now.since(*at) < REPORT_TTL);
        let earlier = self.reports.remove(&report.address);
        if earlier.is_none() {
            self.poll_due = self.poll_due.map(|due| due.min(now + SEARCH_INTERVAL));
        }
        report.is_response |= earlier.is_some_and(|(_, earlier)| earlier.is_response);
        if self.reports.len() < limits::SEED_REPORTS_MAX + self.configured.len() * usize::from(report.is_response) {
            self.reports.insert(report.address.clone(), (now, report));
        }
    }

    /// Records that the node at an address belongs to another cluster.
    pub(super) fn note_foreign(&mut self, now: Time, address: &Address) {
        if self.configured.contains(address) {
            self.foreign.insert(address.clone(), now);
        }
    }

    pub(super) fn foreign(&self) -> impl ExactSizeIterator<Item = &Address> {
        self.foreign.keys()
    }

    pub(super) fn describe_foreign(&self) -> Option<String> {
        let seeds = self.foreign().map(Address::as_str).collect::<Vec<_>>().join(", ");
        (!seeds.is_empty()).then(|| {
            format!(
                "another cluster runs at its seeds {seeds}. If they are wrong, correct --seed-nodes. If the two should be \
                 one, back up one of them, restart its nodes with empty data directories, and restore the backup"
            )
        })
    }

    /// Returns the established nodes, first those of the cluster with the most seeds, and then in the order of the
    /// seeds.
    fn established(&self) -> Vec<&Report> {
        let all = || self.reports.values().map(|(_, report)| report).filter(|report| report.is_established);
        let mut sorted: Vec<&Report> = all().collect();
        sorted.sort_by_cached_key(|one| {
            let position = self.configured.iter().position(|seed| *seed == one.polled).unwrap_or(usize::MAX);
            (Reverse(all().filter(|other| other.cluster == one.cluster).count()), position)
        });
        sorted
    }

    /// `was_refused` is true once a node has rejected this one, so that other clusters are tried too.
    pub(super) fn plan(&self, context: &Context<impl Storage>, was_refused: bool) -> Plan {
        if self.is_passive(context) || self.configured.is_empty() {
            return Plan::TrySilentSeeds;
        }
        let (now, established) = (context.now(), self.established());
        if let Some(first) = established.first() {
            let chosen = established.iter().filter(|report| was_refused || report.cluster == first.cluster);
            let chosen: Vec<Address> = chosen.map(|report| report.address.clone()).collect();
            let may_change = 2 * chosen.len() <= self.configured.len() && self.is_awaiting_responses(now);
            return if may_change { Plan::Wait } else { Plan::Join(chosen) };
        }
        let has_waited = self.first_poll_at.is_some_and(|at| now.since(at) >= BOOTSTRAP_DELAY);
        // While a seed is silent, a node that only polls this one must not draw it away from that seed's cluster.
        let is_complete = self.have_all_responded();
        let is_eligible =
            |report: &&Report| is_complete || report.is_response || self.configured.contains(&report.address);
        let best =
            self.reports.values().map(|(_, report)| report).filter(is_eligible).max_by_key(|report| report.rank());
        let own = (false, context.has_cluster(), false, Reverse(context.me()));
        match best.filter(|best| best.rank() > own) {
            None if self.configured.len() == 1 && !context.has_cluster() && !is_complete => Plan::TrySilentSeeds,
            _ if self.is_awaiting_responses(context.now()) => Plan::Wait,
            Some(best) if best.cluster.is_some() => Plan::Join(Vec::from([best.address.clone()])),
            None if is_complete && has_waited && !context.has_cluster() && !self.blocks_bootstrap(context) => {
                Plan::Bootstrap
            }
            _ => Plan::TrySilentSeeds,
        }
    }
}

fn send(context: &mut Context<impl Storage>, address: Address, report: &Report) {
    let message = BroadcastMessage::Reply { id: SEED_POLL, reply: Reply::Answer(rows::encode(report).into()) };
    let message = Message::Node(NodeMessage::Broadcast(message));
    let envelope = Envelope { cluster: None, cause: None, trace: None, message };
    context.effects.push(Output::Contact { address, envelope });
}
