//! Decides what a node with nothing to lose does next: join, bootstrap or wait.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use super::{SeedReport, Seeds};
use crate::id::{Address, NodeId};
use crate::node::context::Context;
use crate::node::discovery::Service;
use crate::storage::Storage;

/// The time before a node bootstraps, in which a cluster that still counts on it makes contact.
const BOOTSTRAP_DELAY: Duration = Duration::from_secs(3);
/// The time after which several initial nodes take a silent seed for a stale entry.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// The next step of a node with nothing to lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::node) enum Plan {
    Wait,
    /// Try these nodes in turn.
    Join(Vec<Address>),
    Bootstrap,
    /// No better cluster is known. Silent seeds may still have one, because earlier releases ignore polls.
    TrySilentSeeds,
}

impl Seeds {
    /// `was_refused` is true once a node has rejected this one, so that other clusters are tried too.
    pub(in crate::node) fn plan(&self, context: &Context<impl Storage>, was_refused: bool) -> Plan {
        let is_awaiting = self.is_awaiting_responses(context.now());
        let established = self.established();
        if let Some(first) = established.first() {
            let chosen = established.iter().filter(|report| was_refused || report.cluster == first.cluster);
            let chosen: Vec<Address> = chosen.map(|report| report.address.clone()).collect();
            let may_change = 2 * chosen.len() <= self.all.len() && is_awaiting;
            return if may_change { Plan::Wait } else { Plan::Join(chosen) };
        }
        let has_one_seed = self.all.len() == 1 && !self.has_discovery;
        match self.superior(context) {
            None if has_one_seed && !context.has_cluster() && !self.have_all_responded() => Plan::TrySilentSeeds,
            _ if is_awaiting && !self.has_bootstrapped => Plan::Wait,
            Some(best) if best.cluster.is_some() => Plan::Join(Vec::from([best.address.clone()])),
            _ if self.offers_cluster(context) => Plan::TrySilentSeeds,
            _ if self.obstacle(context).is_none() => Plan::Bootstrap,
            _ if self.has_discovery => Plan::Wait,
            _ => Plan::TrySilentSeeds,
        }
    }

    /// Returns the established nodes, first those of the cluster with the most seeds, and then in the order of the
    /// seeds.
    fn established(&self) -> Vec<&SeedReport> {
        let all = || self.reports.values().map(|(_, report)| report).filter(|report| report.is_established);
        let mut sorted: Vec<&SeedReport> = all().collect();
        sorted.sort_by_cached_key(|one| {
            let position = self.all.iter().position(|seed| *seed == one.polled).unwrap_or(usize::MAX);
            (Reverse(all().filter(|other| other.cluster == one.cluster).count()), position)
        });
        sorted
    }

    /// Returns the highest-ranking node, unless that is this one.
    fn superior(&self, context: &Context<impl Storage>) -> Option<&SeedReport> {
        // While a seed is silent, a node that only polls this one must not draw it away from that seed's cluster.
        let is_complete = self.have_all_responded();
        let is_eligible =
            |report: &&SeedReport| is_complete || report.is_response || self.all.contains(&report.address);
        let eligible = self.reports.values().map(|(_, report)| report).filter(is_eligible);
        let own = (false, self.offers_cluster(context), self.has_discovery, Reverse(context.me()));
        eligible.max_by_key(|report| report.rank()).filter(|best| best.rank() > own)
    }

    /// Returns the reason why this node must not bootstrap now, if there is one.
    pub(in crate::node) fn obstacle(&self, context: &Context<impl Storage>) -> Option<String> {
        let now = context.now();
        if let Some(doubt) = self.lookups.doubt() {
            return Some(doubt.into());
        }
        if self.is_contacted(now) {
            return Some("a running cluster contacts this node; name one of its nodes as a seed".into());
        }
        if let Some(reason) = self.lacks_mandate(context) {
            return Some(reason);
        }
        let Some(first_poll_at) = self.first_poll_at else { return Some("it has not polled its seeds yet".into()) };
        let polled_for = now.since(first_poll_at.max(self.listed_at));
        // A silent seed may be a member of the cluster that this node was in before it lost its disk. Several initial
        // nodes rarely lose their disks together.
        let is_stale = context.start.discovery.initial_nodes.len() > 1 && polled_for >= STALE_AFTER;
        match self.silent().next() {
            Some(silent) if !is_stale && context.start.discovery.service.is_some() => Some(format!(
                "{silent} is listed, but has not responded; start it, or remove its entry if it is permanently gone"
            )),
            Some(silent) if !is_stale => Some(format!("{silent} has not responded, and a new cluster needs all seeds")),
            _ if polled_for < BOOTSTRAP_DELAY => Some("it bootstraps one unless a cluster makes contact first".into()),
            _ => None,
        }
    }

    /// Returns the reason why it is not for this node to bootstrap, if there is one.
    fn lacks_mandate(&self, context: &Context<impl Storage>) -> Option<String> {
        let discovery = &context.start.discovery;
        let Some((first, others)) = discovery.initial_nodes.split_first() else {
            if discovery.service == Some(Service::Registry) {
                let remedy = "start the cluster's nodes, or check --discovery-service. Only to bootstrap a new \
                              cluster, set --initial-nodes";
                return Some(remedy.into());
            }
            return self.superior(context).map(|best| format!("{} is to bootstrap one", best.node));
        };
        if first != context.me() {
            return Some(format!("{first} is to bootstrap one, once all of --initial-nodes are up"));
        }
        // A node that a cluster contacts still polls, but does not respond.
        let has_responded =
            |node: &NodeId| self.reports.values().any(|(_, report)| report.node == *node && report.is_response);
        let awaited: Vec<&str> =
            others.iter().filter(|node| *node != first && !has_responded(node)).map(NodeId::as_str).collect();
        (!awaited.is_empty()).then(|| format!("it bootstraps one once {} have responded", awaited.join(", ")))
    }
}
