//! Polls the seeds, which changes nothing at either side. A node with nothing to lose learns whom to join, and any
//! other node whether its seeds belong to another cluster.
//!
//! All nodes rank each other alike, and a node accepts its first member only while it knows of none that outranks it. A
//! poll informs both sides, so of two nodes at most one does. Reports name further nodes, so the seed lists may differ.
//! The entries of a discovery service are seeds like any other.

mod lookups;
mod plan;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use self::lookups::Lookups;
pub(super) use self::plan::Plan;
use super::context::Context;
use super::discovery::{Discovery, Listing};
use super::{Output, Start};
use crate::id::{Address, NodeId};
use crate::limits;
use crate::membership::{Membership, State};
use crate::message::{Envelope, Message, NodeMessage, SeedReport};
use crate::storage::Storage;
use crate::time::Time;

/// The first polling interval of a node with nothing to lose.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);
/// The polling interval of any other node.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// The time for which a node waits for all seeds before it chooses among those that have responded.
const GRACE: Duration = Duration::from_millis(1_500);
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

impl SeedReport {
    /// A node without seeds joins no one, so the others must join it. One with [`Discovery`] has a stricter rule.
    const fn rank(&self) -> (bool, bool, bool, Reverse<&NodeId>) {
        (self.is_established, self.cluster.is_some(), !self.defers, Reverse(&self.node))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Seeds {
    /// The seeds of the settings.
    given: Vec<Address>,
    lookups: Lookups,
    /// The given seeds, followed by the listed ones.
    all: Vec<Address>,
    /// The time at which the last new seed was listed.
    listed_at: Time,
    /// True if the node has initial nodes or a discovery service.
    has_discovery: bool,
    /// True once this process has decided to bootstrap.
    has_bootstrapped: bool,
    /// The last report of each node, by its advertised address.
    reports: BTreeMap<Address, (Time, SeedReport)>,
    /// The time of the last response from each polled address.
    responded: BTreeMap<Address, Time>,
    /// The time at which each seed last showed that it belongs to another cluster, and its name if that cluster has the
    /// name of this one.
    foreign: BTreeMap<Address, (Time, Option<NodeId>)>,
    /// The seeds that have responded as members.
    members: BTreeMap<Address, NodeId>,
    /// The last time at which an established cluster contacted this node, which may be a member that has lost its disk.
    contacted_at: Option<Time>,
    first_poll_at: Option<Time>,
    poll_due: Option<Time>,
}

impl Seeds {
    pub(super) fn new(start: &Start, has_cluster: bool, now: Time) -> Self {
        let given: Vec<Address> = start.seeds.iter().filter(|seed| **seed != start.address).cloned().collect();
        let has_discovery = match &start.discovery {
            Discovery { service: Some(_), .. } => true,
            Discovery { service: None, initial_nodes } => !initial_nodes.is_empty() && !given.is_empty(),
        };
        // With one seed there is no choice, and a join request usually suffices.
        let delay = if given.len() == 1 && !has_cluster && !has_discovery { SEARCH_INTERVAL } else { Duration::ZERO };
        Self {
            poll_due: (has_discovery || !given.is_empty()).then_some(now + delay),
            lookups: Lookups::new(start.discovery.service, now),
            all: given.clone(),
            given,
            has_discovery,
            ..Self::default()
        }
    }

    pub(super) fn given(&self) -> &[Address] {
        &self.given
    }

    pub(super) const fn has_discovery(&self) -> bool {
        self.has_discovery
    }

    /// Returns true while an empty cluster of this node alone counts for nothing. The node may have formed it before it
    /// got its settings, as a package's first start does.
    pub(super) const fn is_provisional(&self) -> bool {
        self.has_discovery && !self.has_bootstrapped
    }

    pub(super) const fn note_bootstrap(&mut self) {
        self.has_bootstrapped = true;
    }

    /// Returns true if a node with nothing to lose has a cluster that others may join.
    fn offers_cluster(&self, context: &Context<impl Storage>) -> bool {
        context.has_cluster() && !self.is_provisional()
    }

    /// Yields the listed addresses that may lead to other members. A join request would recruit any other empty node.
    pub(super) fn listed_members(&self, membership: &Membership) -> impl Iterator<Item = &Address> {
        let entries = self.lookups.others().iter();
        let members = entries.filter(|entry| entry.node.as_ref().is_none_or(|node| membership.member(node).is_some()));
        members.map(|entry| &entry.address)
    }

    pub(super) fn on_listing(&mut self, context: &Context<impl Storage>, is_established: bool, listing: Listing) {
        self.lookups.on_listing(context, listing);
        let listed = self.lookups.others().iter().map(|entry| &entry.address);
        let new: BTreeSet<&Address> = listed.filter(|address| !self.given.contains(address)).collect();
        let all: Vec<Address> = self.given.iter().chain(new).cloned().collect();
        if all.iter().any(|address| !self.all.contains(address)) {
            self.listed_at = context.now();
            self.poll_due = Some(context.now());
            if self.all.is_empty() && !is_established {
                self.first_poll_at = None;
            }
        }
        self.members.retain(|address, _| all.contains(address));
        self.all = all;
    }

    pub(super) fn has_responded(&self, seed: &Address) -> bool {
        self.responded.contains_key(seed)
    }

    /// Returns true if the first poll is so recent that responses may still come.
    pub(super) fn is_awaiting_responses(&self, now: Time) -> bool {
        self.poll_due.is_some()
            && self.first_poll_at.is_none_or(|at| now.since(at) < GRACE)
            && (self.lookups.is_pending() || !self.have_all_responded())
    }

    fn have_all_responded(&self) -> bool {
        self.silent().next().is_none()
    }

    /// Yields the polled addresses that have not responded.
    pub(super) fn silent(&self) -> impl Iterator<Item = &Address> {
        self.targets().into_iter().filter(|address| !self.has_responded(address))
    }

    /// Returns the seeds, and once they have all responded, the nodes that the reports name. A listing may be partial, so
    /// with discovery every node that has reported is polled too.
    fn targets(&self) -> BTreeSet<&Address> {
        let all_seeds_responded = self.all.iter().all(|seed| self.has_responded(seed));
        let reports = self.reports.values().filter(|_| all_seeds_responded);
        let named = reports.flat_map(|(_, report)| &report.others).take(limits::SEED_REPORTS_MAX);
        let reporting = self.reports.keys().filter(|_| self.has_discovery);
        self.all.iter().chain(named).chain(reporting).collect()
    }

    fn own_report(&self, context: &Context<impl Storage>, status: LocalStatus, polled: Address) -> SeedReport {
        let mut known: Vec<&SeedReport> = self.reports.values().map(|(_, report)| report).collect();
        known.sort_by_key(|report| Reverse(report.rank()));
        let others = known.into_iter().take(REPORT_PEERS_MAX).map(|report| &report.address).chain(&self.all);
        SeedReport {
            is_response: false,
            polled,
            node: context.me().clone(),
            address: context.start.address.clone(),
            nonce: status.nonce,
            cluster: context.cluster().filter(|_| status.is_established || self.offers_cluster(context)),
            is_established: status.is_established,
            defers: !self.given.is_empty() && !self.has_discovery,
            others: others.filter(|_| !status.is_established).take(limits::SEED_REPORTS_MAX).cloned().collect(),
        }
    }

    pub(super) const fn note_contact(&mut self, now: Time) {
        self.contacted_at = Some(now);
    }

    pub(super) fn is_contacted(&self, now: Time) -> bool {
        self.contacted_at.is_some_and(|at| now.since(at) < REPORT_TTL * 4)
    }

    /// Returns true if this node may belong to a running cluster. It then ignores polls, so that no node bootstraps.
    fn blocks_bootstrap(&self, context: &Context<impl Storage>) -> bool {
        !self.offers_cluster(context) && self.is_contacted(context.now())
    }

    /// Polls if that is due. It has no timer of its own, because every node wakes several times a second.
    pub(super) fn on_time(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        status: LocalStatus,
    ) {
        let now = context.now();
        self.lookups.on_time(context, status.is_established);
        if self.poll_due.is_none_or(|due| due > now) {
            return;
        }
        let searched = now.since(*self.first_poll_at.get_or_insert(now));
        self.poll_due = Some(now + if status.is_established { WATCH_INTERVAL } else { backoff(searched) });
        self.reports.retain(|_, (at, _)| now.since(*at) < REPORT_TTL && !status.is_established);
        self.responded.retain(|_, at| now.since(*at) < REPORT_TTL);
        self.foreign.retain(|_, (at, _)| now.since(*at) < REPORT_TTL);
        let is_live_member = |seed: &Address| {
            let mut live = membership.records().filter(|member| member.state != State::Dead);
            live.any(|member| member.address == *seed || self.members.get(seed) == Some(&member.node))
        };
        for address in self.targets().into_iter().filter(|seed| !status.is_established || !is_live_member(seed)) {
            send(context, address.clone(), self.own_report(context, status, address.clone()));
        }
    }

    pub(super) fn on_message(
        &mut self,
        context: &mut Context<impl Storage>,
        status: LocalStatus,
        mut report: SeedReport,
    ) {
        if report.is_established && !report.is_response {
            self.note_contact(context.now());
        }
        let (now, is_own) = (context.now(), report.nonce == status.nonce);
        if !status.is_established && self.blocks_bootstrap(context) && !report.is_response && !is_own {
            return;
        }
        if !report.is_response && !is_own {
            let response = SeedReport { is_response: true, ..self.own_report(context, status, report.polled.clone()) };
            send(context, report.address.clone(), response);
        } else if self.targets().contains(&report.polled) {
            self.responded.insert(report.polled.clone(), now);
            if report.cluster == context.cluster() && status.is_established {
                self.members.insert(report.polled.clone(), report.node.clone());
                self.foreign.remove(&report.polled);
            } else if report.is_established && status.is_established {
                self.note_foreign(now, &report.polled, &report.node, true);
            }
        }
        // A cluster that merely names this node as a seed is not one that it should join.
        if !is_own && !status.is_established && (report.is_response || !report.is_established) {
            report.others.retain(|address| *address != context.start.address);
            report.others.truncate(limits::SEED_REPORTS_MAX);
            self.store_report(now, report);
        }
    }

    fn store_report(&mut self, now: Time, mut report: SeedReport) {
        self.reports.retain(|_, (at, _)| now.since(*at) < REPORT_TTL);
        let earlier = self.reports.remove(&report.address);
        if earlier.is_none() {
            self.poll_due = self.poll_due.map(|due| due.min(now + SEARCH_INTERVAL));
        }
        report.is_response |= earlier.is_some_and(|(_, earlier)| earlier.is_response);
        if self.reports.len() < limits::SEED_REPORTS_MAX + self.all.len() * usize::from(report.is_response) {
            self.reports.insert(report.address.clone(), (now, report));
        }
    }

    /// Records that the node at an address belongs to another cluster. A stale entry that leads there is no seed of it.
    pub(super) fn note_foreign(&mut self, now: Time, address: &Address, node: &NodeId, is_namesake: bool) {
        let mut entries = self.lookups.others().iter().filter(|entry| entry.address == *address);
        if self.given.contains(address) || entries.any(|entry| entry.node.as_ref().is_none_or(|name| name == node)) {
            self.foreign.insert(address.clone(), (now, is_namesake.then(|| node.clone())));
        }
    }

    pub(super) fn foreign(&self) -> impl ExactSizeIterator<Item = &Address> {
        self.foreign.keys()
    }

    /// Returns the number of nodes behind the foreign seeds, which may spell one address in several ways. A cluster of
    /// another name does not count: it is separate on purpose.
    pub(super) fn foreign_nodes(&self) -> usize {
        self.foreign.values().filter_map(|(_, node)| node.as_ref()).collect::<BTreeSet<_>>().len()
    }

    pub(super) fn describe_foreign(&self) -> Option<String> {
        let seeds = self.foreign().map(Address::as_str).collect::<Vec<_>>().join(", ");
        (!seeds.is_empty()).then(|| {
            format!(
                "another cluster runs at its seeds {seeds}. If they are wrong, correct --seed-nodes or \
                 --discovery-service. If the two should be one, start one of them without these settings, back it up, \
                 restart its nodes with empty data directories, and restore the backup"
            )
        })
    }
}

fn send(context: &mut Context<impl Storage>, address: Address, report: SeedReport) {
    let envelope = Envelope::new(None, Message::Node(NodeMessage::SeedPoll(Box::new(report))));
    context.effects.push(Output::Contact { address, envelope });
}
