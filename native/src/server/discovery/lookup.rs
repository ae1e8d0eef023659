//! Sends join requests to the nodes that a registry lists. The registry is only a hint, since it may be empty or stale:
//! a member contacts only its own cluster's nodes, and only an initial node bootstraps.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use quorate_core::id::{Address, NodeId};
use quorate_core::membership::Membership;
use quorate_core::message::{Envelope, JoinRequest};
use tokio::runtime::Handle;

use super::Reach;
use super::registry::{Entry, Registry};
use crate::server::config::Settings;
use crate::server::locked;

/// The most nodes whose state is remembered.
const UNCLUSTERED_MAX: usize = 1_024;

pub(super) struct Lookup {
    shared: Arc<Shared>,
    /// The join request of the current step, and whether this node has data or peers.
    wanted: Option<(Reach, bool)>,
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
    /// What the log last said that this node waits for.
    logged: Mutex<String>,
}

impl Lookup {
    pub(super) fn new(settings: &Settings) -> Option<Self> {
        let (is_in_flight, bootstraps, unclustered, logged) = Default::default();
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
            logged,
        };
        Some(Self { shared: Arc::new(shared), wanted: None })
    }

    pub(super) fn allow_bootstrap(&self) {
        self.shared.bootstraps.store(true, Ordering::Relaxed);
    }

    /// Observes a join request. Returns false for this node's own, unless it is to bootstrap: a stale entry may lead here.
    pub(super) fn admit(&self, envelope: &Envelope, join: &JoinRequest) -> bool {
        let mut unclustered = locked(&self.shared.unclustered);
        if envelope.cluster.is_some() {
            unclustered.remove(&join.member.node);
        } else if unclustered.len() < UNCLUSTERED_MAX {
            unclustered.insert(join.member.node.clone());
        }
        join.member.address != self.shared.advertise || self.shared.bootstraps.load(Ordering::Relaxed)
    }

    pub(super) fn queue(&mut self, join: &JoinRequest, reach: Reach) {
        self.wanted = Some((reach, join.established));
    }

    /// Starts the lookup for a queued join request, unless one is in flight. The core repeats its requests.
    pub(super) fn start(&mut self, runtime: &Handle, membership: &Membership) {
        let Some((reach, is_established)) = self.wanted.take() else { return };
        let members: BTreeSet<NodeId> = membership.members().map(|known| known.member.node.clone()).collect();
        if is_established && members.len() <= 1 || self.shared.is_in_flight.swap(true, Ordering::Relaxed) {
            return;
        }
        let shared = self.shared.clone();
        runtime.spawn(async move {
            let entries = shared.registry.others().await;
            shared.is_in_flight.store(false, Ordering::Relaxed);
            let Some(mut entries) = entries else { return };
            if is_established {
                entries.retain(|entry| entry.node.as_ref().is_none_or(|node| members.contains(node)));
            } else if shared.decide_bootstrap(&entries) {
                return reach(shared.advertise.clone());
            }
            entries.into_iter().for_each(|entry| reach(entry.address));
        });
    }
}

impl Shared {
    /// The only initial node bootstraps once every listed node has reported that it has no cluster. A silent one may
    /// belong to the cluster that this node was part of before it lost its disk.
    fn decide_bootstrap(&self, entries: &[Entry]) -> bool {
        let unclustered = locked(&self.unclustered);
        let awaited = entries.iter().find(|entry| entry.node.as_ref().is_none_or(|node| !unclustered.contains(node)));
        let note = match awaited {
            None if self.is_only_initial_node => {
                self.bootstraps.store(true, Ordering::Relaxed);
                return true;
            }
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
