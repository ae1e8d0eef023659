//! Sends join requests to the nodes that a registry lists. The registry is only a hint, since it may be empty or stale:
//! a member contacts only its own cluster's nodes, and only an initial node bootstraps.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_core::id::{Address, NodeId};
use quorate_core::membership::Membership;
use quorate_core::message::{Envelope, JoinRequest};
use quorate_storage::locked;
use tokio::runtime::Handle;

use super::Reach;
use super::registry::{Entry, Registry};
use crate::config::Settings;

/// The most nodes whose state is remembered.
const UNCLUSTERED_MAX: usize = 1_024;
/// The time in which a listed node that belongs to a cluster can respond before the initial nodes bootstrap another.
const GRACE: Duration = Duration::from_secs(5);

pub(super) struct Lookup {
    shared: Arc<Shared>,
    /// The join request of the current step, and whether this node has data or peers.
    wanted: Option<(Reach, bool)>,
    /// The time since which this node would bootstrap, as far as the other initial nodes are concerned.
    due_since: Option<Instant>,
}

struct Shared {
    registry: Registry,
    advertise: Address,
    has_initial_nodes: bool,
    is_only_initial_node: bool,
    is_in_flight: AtomicBool,
    /// True once this node has decided to bootstrap.
    bootstraps: AtomicBool,
    /// The nodes whose last join request showed that they have no cluster.
    unclustered: Mutex<BTreeSet<NodeId>>,
    /// The time of the first response of the registry.
    first_listed: Mutex<Option<Instant>>,
    /// What the log last said that this node waits for.
    logged: Mutex<String>,
}

impl Lookup {
    pub(super) fn new(settings: &Settings) -> Option<Self> {
        let (is_in_flight, bootstraps, unclustered, first_listed, logged) = Default::default();
        let has_initial_nodes = !settings.initial_nodes.is_empty();
        let shared = Shared {
            registry: Registry::of(settings)?,
            advertise: settings.advertise.clone(),
            has_initial_nodes,
            is_only_initial_node: has_initial_nodes
                && settings.initial_nodes.iter().all(|node| *node == settings.node_id),
            is_in_flight,
            bootstraps,
            unclustered,
            first_listed,
            logged,
        };
        Some(Self { shared: Arc::new(shared), wanted: None, due_since: None })
    }

    pub(super) fn bootstraps(&self) -> bool {
        self.shared.bootstraps.load(Ordering::Relaxed)
    }

    /// Observes a join request. Returns false for this node's own, unless it is to bootstrap: a stale entry may lead here.
    pub(super) fn admit(&self, envelope: &Envelope, join: &JoinRequest) -> bool {
        let mut unclustered = locked(&self.shared.unclustered);
        if envelope.cluster.is_some() {
            unclustered.remove(&join.member.node);
        } else if unclustered.len() < UNCLUSTERED_MAX {
            unclustered.insert(join.member.node.clone());
        }
        join.member.address != self.shared.advertise || self.bootstraps()
    }

    pub(super) fn queue(&mut self, join: &JoinRequest, is_due: bool, reach: Reach) {
        self.due_since = is_due.then(|| self.due_since.unwrap_or_else(Instant::now));
        self.wanted = Some((reach, join.established));
    }

    /// Starts the lookup for a queued join request, unless one is in flight. The core repeats its requests.
    pub(super) fn start(&mut self, runtime: &Handle, membership: &Membership) {
        let Some((reach, is_established)) = self.wanted.take() else { return };
        let members: BTreeSet<NodeId> = membership.members().map(|known| known.member.node.clone()).collect();
        if is_established && members.len() <= 1 || self.shared.is_in_flight.swap(true, Ordering::Relaxed) {
            return;
        }
        let (shared, due_since) = (self.shared.clone(), self.due_since);
        runtime.spawn(async move {
            let entries = shared.registry.others().await;
            shared.is_in_flight.store(false, Ordering::Relaxed);
            let Some(mut entries) = entries else { return };
            if is_established {
                entries.retain(|entry| entry.node.as_ref().is_none_or(|node| members.contains(node)));
            } else if shared.decide_bootstrap(&entries, due_since) {
                return reach(shared.advertise.clone());
            }
            entries.into_iter().for_each(|entry| reach(entry.address));
        });
    }
}

impl Shared {
    /// Bootstraps once every listed node has reported that it has no cluster. A silent one may belong to the cluster that
    /// the initial nodes were part of before they lost their disks, or its entry may be stale. Several nodes rarely lose
    /// their disks together, so they wait only for a while.
    fn decide_bootstrap(&self, entries: &[Entry], due_since: Option<Instant>) -> bool {
        let unclustered = locked(&self.unclustered);
        let awaited = entries.iter().find(|entry| entry.node.as_ref().is_none_or(|node| !unclustered.contains(node)));
        let contacted_for = locked(&self.first_listed).get_or_insert_with(Instant::now).elapsed();
        let has_waited = due_since.is_some_and(|since| since.elapsed().min(contacted_for) >= GRACE);
        if awaited.is_none() && (self.is_only_initial_node || due_since.is_some()) || has_waited {
            self.bootstraps.store(true, Ordering::Relaxed);
            return true;
        }
        let note = match awaited {
            Some(Entry { address, .. }) if self.is_only_initial_node => {
                format!("not bootstrapping while the registry lists {address}; if that node is gone, remove its entry")
            }
            None if !self.has_initial_nodes => {
                "the registry lists no member of a cluster; to bootstrap a new one, set --initial-nodes".into()
            }
            _ => return false,
        };
        if std::mem::replace(&mut *locked(&self.logged), note.clone()) != note {
            tracing::info!("{note}");
        }
        false
    }
}
