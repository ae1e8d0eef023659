//! The cluster at one moment: its hosts, their network, the newest layout, and how long it has been free of faults.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::causality::{Dot, SiblingSet};
use quorate_core::config::{Replication, Strategy};
use quorate_core::hash::{Position, Slice};
use quorate_core::id::{ActorId, Key, NodeId, Region};
use quorate_core::layout::{RegionId, Rings};
use quorate_core::node::Node;
use quorate_core::storage::StorageError;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::host::{Host, Release, name_of};
use super::network::{HostIndex, Network};
use crate::Setting;

/// The hosts and their network, at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    pub(crate) setting: Setting,
    pub(crate) now: Time,
    pub(crate) hosts: Vec<Host>,
    names: BTreeMap<NodeId, HostIndex>,
    pub(crate) network: Network,
    /// The prefixes for which an operator has requested last-writer-wins.
    pub(crate) lww_prefixes: Vec<String>,
    /// The newest layout that any node has routed by.
    layout: Option<Arc<Rings>>,
    /// The last layout with a different ring since the initial nodes joined, and when it was replaced. For display
    /// only.
    previous_layout: Option<(Arc<Rings>, Time)>,
    /// The start of the current period without any fault; `None` during a fault.
    pub(crate) well_since: Option<Time>,
    /// The start of the current period with no faults except slow disks and paused processes, if any.
    pub(crate) quick_since: Option<Time>,
    /// The start of the current period without a paused process, if any.
    pub(crate) moving_since: Option<Time>,
    /// The start of the current period with no faults except nodes that are down, if any.
    pub(crate) quiet_since: Option<Time>,
    /// The start of the current period in which all links and running processes are healthy, if any.
    pub(crate) steady_since: Option<Time>,
}

impl Cluster {
    /// Returns true if a node may have resolved the key by last-writer-wins so far.
    pub(crate) fn may_be_lww(&self, key: &Key) -> bool {
        self.setting.strategies.of(key) == Strategy::Lww
            || self.lww_prefixes.iter().any(|prefix| key.as_str().starts_with(prefix))
    }

    /// Creates a cluster without hosts.
    pub(crate) fn new(setting: &Setting) -> Self {
        Self {
            setting: setting.clone(),
            now: Time::ZERO,
            hosts: Vec::new(),
            names: BTreeMap::new(),
            network: Network::new(setting.network, setting.seed),
            lww_prefixes: Vec::new(),
            layout: None,
            previous_layout: None,
            well_since: None,
            quick_since: None,
            moving_since: None,
            quiet_since: None,
            steady_since: None,
        }
    }

    /// Returns true if the process with this number is running on a host.
    pub(crate) fn runs(&self, host: HostIndex, boot: u64) -> bool {
        self.hosts[host].boot == boot && self.hosts[host].is_running()
    }

    /// Returns true if all other nodes are healthy and reachable.
    pub(crate) fn others_are_reachable(&self, host: HostIndex) -> bool {
        let others = self.hosts.iter().enumerate().filter(|(other, _)| *other != host);
        self.network.is_healed() && others.into_iter().all(|(_, other)| other.is_well() || other.left)
    }

    /// Adds a host, without starting its process.
    pub(crate) fn new_host(&mut self, recording: bool) -> HostIndex {
        let node = name_of(u16::try_from(self.hosts.len()).expect("at most 65,536 nodes"));
        let host = self.hosts.len();
        self.network.connect(&node);
        let mut added = Host::new(node.clone(), &self.setting, recording);
        added.installed = Release::of(host < usize::from(self.setting.older));
        if let Some(name) = self.first_region().filter(|name| *name != Region::default()) {
            added.set_region(&name);
        }
        self.hosts.push(added);
        self.names.insert(node, host);
        host
    }

    /// Returns the present name of the region in which the cluster began, unless that was removed.
    pub(crate) fn first_region(&self) -> Option<Region> {
        self.rings()?.layout().region_name(RegionId::FIRST)
    }

    /// Returns N, R and W of the newest layout.
    pub(crate) fn replication(&self) -> Replication {
        self.layout.as_ref().map_or(self.setting.replication, |rings| rings.replication())
    }

    /// Returns the hosts, sorted by name.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.names.values().map(|index| &self.hosts[*index])
    }

    /// Returns the host index of a node.
    pub(crate) fn index(&self, node: &NodeId) -> Option<HostIndex> {
        self.names.get(node).copied()
    }

    pub(crate) fn host_name(&self, host: HostIndex) -> &NodeId {
        &self.hosts[host].node
    }

    /// Returns the faulty links.
    pub(crate) fn broken_links(&self) -> Vec<LinkView> {
        self.network.views(|index| self.host_name(index).clone())
    }

    /// Returns the current store identity of a running node. One that has left has not announced its next store.
    pub(crate) fn store_id(&self, node: &NodeId) -> Option<ActorId> {
        let host = &self.hosts[self.index(node)?];
        host.control().filter(|_| !host.left).map(Node::actor)
    }

    /// Updates the times since which the cluster has been free of each kind of fault.
    pub(crate) fn note_health(&mut self) {
        let since = |before: Option<Time>, well: bool| if well { before.or(Some(self.now)) } else { None };
        let calm = self.network.is_fault_free();
        let well_or_down = |host: &Host| !host.is_running() || host.is_well();
        self.well_since = since(self.well_since, calm && self.hosts.iter().all(|host| host.is_well() || host.left));
        self.quick_since = since(self.quick_since, calm && self.hosts.iter().all(|host| host.is_quick() || host.left));
        self.moving_since = since(self.moving_since, !self.hosts.iter().any(|host| host.paused));
        let steady = self.hosts.iter().all(well_or_down);
        self.quiet_since = since(self.quiet_since, calm && steady);
        self.steady_since = since(self.steady_since, self.network.is_healed() && steady);
    }

    /// Returns the hosts that have not left the cluster.
    pub(crate) fn present(&self) -> impl Iterator<Item = &Host> {
        self.hosts().filter(|host| !host.left)
    }

    /// Returns the names of the nodes that have not left the cluster.
    pub(crate) fn present_nodes(&self) -> Vec<NodeId> {
        self.present().map(|host| host.node.clone()).collect()
    }

    /// Returns the replica of a key on each running owner.
    pub(crate) fn held(&self, key: &Key) -> Vec<(HostIndex, Result<SiblingSet, StorageError>)> {
        let slice = Position::of(key).slice();
        let peek = |host: HostIndex| {
            let shards = self.hosts[host].shards();
            let index = usize::from(slice.number()).checked_rem(shards.len())?;
            Some((host, shards[index].peek(key)))
        };
        self.owners_of(key).into_iter().filter_map(peek).collect()
    }

    /// Returns the newest layout observed, as its home region sees it.
    pub(crate) const fn rings(&self) -> Option<&Arc<Rings>> {
        self.layout.as_ref()
    }

    /// Records that a node routes by this layout.
    pub(crate) fn observe_layout(&mut self, rings: &Rings) {
        if self.layout.as_ref().is_none_or(|before| before.id < rings.id) {
            let rings = Arc::new(rings.in_region(rings.layout().home()).into_owned());
            let ring = rings.ring().hash();
            let replaced = self.layout.replace(rings).filter(|before| before.ring().hash() != ring);
            let is_bootstrapped = |before: &Arc<Rings>| {
                self.previous_layout.is_some() || before.layout().len() >= usize::from(self.setting.nodes)
            };
            if let Some(before) = replaced.filter(is_bootstrapped) {
                self.previous_layout = Some((before, self.now));
            }
        }
    }

    /// Returns the layout before the last change of the ring, and the time of that change.
    pub(crate) const fn previous_rings(&self) -> Option<&(Arc<Rings>, Time)> {
        self.previous_layout.as_ref()
    }

    /// Returns true if a period has begun, and has lasted for at least `duration`.
    pub(crate) fn has_lasted(&self, since: Option<Time>, duration: Duration) -> bool {
        since.is_some_and(|since| since + duration <= self.now)
    }

    /// Returns the owners of a key in all regions, under the newest observed layout.
    pub(crate) fn owners_of(&self, key: &Key) -> Vec<HostIndex> {
        let owners = self.rings().into_iter().flat_map(|rings| rings.owners_in_all_regions(Position::of(key)));
        owners.filter_map(|owner| self.index(owner)).collect()
    }

    /// Returns the owners to which a rebalancing copies a host's replica of a key: those of its own region, unless that
    /// was removed.
    pub(crate) fn heirs_of(&self, key: &Key, host: HostIndex) -> Vec<HostIndex> {
        let region_of = |host: HostIndex| self.region_of(self.host_name(host));
        let region = region_of(host);
        let mut owners = self.owners_of(key);
        if owners.iter().any(|owner| region_of(*owner) == region) {
            owners.retain(|owner| region_of(*owner) == region);
        }
        owners
    }

    /// Returns the region of a node.
    pub(crate) fn region_of(&self, node: &NodeId) -> RegionId {
        self.rings().map_or(RegionId::FIRST, |rings| rings.layout().region_id_of(node))
    }

    /// Returns the hosts that should become owners: all that have not left, unless their region has not been added.
    pub(crate) fn admissible(&self) -> impl Iterator<Item = &Host> {
        self.present().filter(|host| self.rings().is_none_or(|rings| host.has_region_in(rings.layout())))
    }

    /// Returns true if a write is below the GC watermark of any node, so that every owner has seen it.
    pub(crate) fn has_forgotten(&self, slice: Slice, dot: Dot) -> bool {
        self.hosts.iter().any(|host| host.has_forgotten(slice, dot))
    }

    /// Returns the maximum duration of one hop: a message, and the fsync at its receiver.
    pub(crate) fn hop(&self) -> Duration {
        let sync = self.hosts.iter().map(Host::longest_sync).max().unwrap_or_default();
        sync + self.setting.network.latency_max + self.network.longest_latency()
    }
}
