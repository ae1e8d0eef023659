//! Builds the view state of a simulation: the cluster as an outside observer sees it. Read-only.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use quorate_core::config::Replication;
use quorate_core::hash::Position;
use quorate_core::id::{ActorId, Key, NodeId, Region, Zone};
use quorate_core::layout::Rings;
use quorate_core::node::Node;
use quorate_core::outage::{ByAvailability, Outage};
use quorate_core::shard::Shard;
use quorate_core::storage::Space;
use quorate_core::time::Time;
use quorate_core::view::{
    ClusterView, HostView, KeyView, MemberView, NodeView, ProcessState, RebalancingView, RegionView, ReplicaView,
    RingView, VersionView,
};

use super::World;
use crate::world::{Host, address_of, true_wall};

impl World {
    /// Returns N, R and W of the newest layout.
    #[must_use]
    pub fn replication(&self) -> Replication {
        self.cluster.replication()
    }

    /// Returns the current view of the whole cluster.
    #[must_use]
    pub fn view(&self) -> ClusterView {
        ClusterView {
            now: self.now(),
            wall_ms: true_wall(self.now()).0,
            nodes: self.cluster.hosts().map(node_view).collect(),
            ring: self.running_rings().map(|rings| RingView::of(&rings)).unwrap_or_default(),
            messages: self.in_flight(),
            links: self.cluster.broken_links(),
            machines: self.cluster.hosts().filter_map(|host| machine_view(host, self.now())).collect(),
            handover: self.rebalancing_view(),
            repair_bytes: self.cluster.network.repair_bytes(),
            operations: self.clients.operations().cloned().collect(),
            strong: self.strong_view(),
            raft_activity: self.raft_activity_view(),
        }
    }

    /// Returns a key's placement and every node's replica of it. `None` until there is a ring.
    #[must_use]
    pub fn key_view(&self, key: &Key) -> Option<KeyView> {
        let replicas = self.cluster.hosts().filter_map(|host| self.replica_view(host, key)).collect();
        Some(KeyView::of(key, &*self.running_rings()?, replicas))
    }

    /// Like [`Self::key_view`], with the placement in a region instead of the home region.
    #[must_use]
    pub fn key_view_in(&self, region: &Region, key: &Key) -> Option<KeyView> {
        Some(KeyView::of(key, &*self.running_rings()?.of_region(region)?, self.key_view(key)?.replicas))
    }

    /// Returns the regions of the newest layout, with the backlogs of all running nodes.
    #[must_use]
    pub fn regions(&self) -> Vec<RegionView> {
        let backlogs: Vec<_> = self.cluster.hosts().flat_map(Host::shards).flat_map(Shard::backlogs).collect();
        self.running_rings().map(|rings| RegionView::all_of(&rings, &backlogs)).unwrap_or_default()
    }

    /// Returns the region of a node: that of the layout for an owner, and otherwise the one in which it was started.
    #[must_use]
    pub fn region_of(&self, node: &NodeId) -> Option<Region> {
        let host = &self.cluster.hosts[self.cluster.index(node)?];
        self.layout().and_then(|layout| layout.region_of(node)).or_else(|| Some(host.announced_region()))
    }

    /// Returns the ranges of the ring that one node considers degraded, and the keys that all nodes count in them.
    /// `None` if the node is not running.
    #[must_use]
    pub fn outage_seen_by(&self, node: &NodeId) -> Option<(Outage, ByAvailability)> {
        let control = self.cluster.hosts().find(|host| host.node == *node).and_then(Host::control)?;
        let is_down =
            |owner: &NodeId| control.membership().member(owner).is_some_and(|known| !known.member.state.is_present());
        let outage = Outage::with_blocked_pulls(control.rings(), &control.layout_snapshot(), is_down);
        let shards = self.cluster.hosts().flat_map(Host::shards);
        let keys = shards
            .filter_map(|shard| shard.keys_by_availability(&outage).ok())
            .fold(ByAvailability::default(), ByAvailability::with);
        Some((outage, keys))
    }

    /// Returns the progress of a rebalancing, as seen by a node with the newest layout.
    fn rebalancing_view(&self) -> Option<RebalancingView> {
        let newest = self.cluster.hosts().filter_map(Host::control).max_by_key(|node| node.rings().id)?;
        let progress = newest.progress();
        let is_in_progress = progress.active.len() > 1;
        is_in_progress.then(|| RebalancingView {
            layout_version: newest.rings().id.version,
            passed: progress.passed,
            synced: progress.synced,
        })
    }

    /// Returns the home region's rings of the newest layout on any running node.
    fn running_rings(&self) -> Option<Cow<'_, Rings>> {
        let running = self.cluster.hosts().filter_map(Host::control).map(Node::rings);
        let newest = running.filter(|rings| !rings.layout().is_empty()).max_by_key(|rings| rings.id)?;
        Some(newest.in_region(newest.layout().home()))
    }

    fn replica_view(&self, host: &Host, key: &Key) -> Option<ReplicaView> {
        let slice = Position::of(key).slice();
        let index = usize::from(slice.number()) % host.shards().len().max(1);
        let set = host.shards().get(index)?.peek(key).ok()?;
        let versions = VersionView::all_of(&set, |actor| self.issuer(actor));
        (!versions.is_empty()).then(|| ReplicaView { node: host.node.clone(), versions })
    }

    fn issuer(&self, actor: ActorId) -> Option<NodeId> {
        let running = self.cluster.hosts().filter_map(Host::control);
        let mut members = running.flat_map(|node| node.membership().members());
        members.find(|known| known.member.actor == actor).map(|known| known.member.node.clone())
    }
}

fn node_view(host: &Host) -> NodeView {
    let control = host.control();
    let member = control.map(|node| node.membership().me());
    NodeView {
        node: host.node.clone(),
        address: address_of(&host.node),
        zone: member.map_or_else(|| Zone::new("default").expect("a valid name"), |member| member.zone.clone()),
        process: host.state,
        not_ready: match (host.state, control) {
            (ProcessState::Running, Some(node)) => node.not_ready(),
            _ => Some("its process is not running".into()),
        },
        incarnation: member.map_or(0, |member| member.incarnation),
        boot: member.map_or(0, |member| member.boot),
        actor: member.map_or(ActorId(0), |member| member.actor),
        layout_version: control.map_or(0, |node| node.rings().id.version),
        keys: host.rows(Space::Objects),
        hints: host.hints(),
        members: control.map(|node| node.membership().members().map(MemberView::of).collect()).unwrap_or_default(),
    }
}

/// Returns the faults of a host; `None` if it has none.
fn machine_view(host: &Host, now: Time) -> Option<HostView> {
    let (paused, slow_by, clock_ahead_ms) = (host.paused, host.slow_by, host.clock_ahead_ms(now));
    let is_well = !paused && slow_by.is_zero() && clock_ahead_ms == 0;
    (!is_well).then(|| HostView { node: host.node.clone(), paused, slow_by, clock_ahead_ms })
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use quorate_core::view::TreePair;

    use super::*;
    use crate::{Action, Setting, node_name};

    /// The time limit for a condition to become true.
    const SOON: Duration = Duration::from_secs(30);

    /// Returns a cluster in which every node is serving and rebalancing has finished.
    fn settled() -> World {
        let mut world = World::new(&Setting::default());
        run_until(&mut world, |view| view.handover.is_none() && view.nodes.iter().all(|node| node.not_ready.is_none()));
        world
    }

    fn run_until(world: &mut World, condition: impl Fn(&ClusterView) -> bool) {
        let deadline = world.now() + SOON;
        while !condition(&world.view()) {
            assert!(world.now() < deadline, "the condition did not become true in time");
            world.step();
        }
    }

    #[test]
    fn a_host_is_listed_while_it_has_a_fault() {
        let mut world = settled();
        let name = world.view().nodes.first().map(|node| node.node.clone()).expect("a node");
        let node = || name.clone();
        let well = HostView { node: node(), paused: false, slow_by: Duration::ZERO, clock_ahead_ms: 0 };
        let late = Duration::from_millis(50);
        for (fault, shown, remedy) in [
            (
                Action::Pause { node: node() },
                HostView { paused: true, ..well.clone() },
                Action::Resume { node: node() },
            ),
            (
                Action::Slow { node: node(), by: late },
                HostView { slow_by: late, ..well.clone() },
                Action::Slow { node: node(), by: Duration::ZERO },
            ),
            (
                Action::Clock { node: node(), jump_ms: -300, drift_ppm: 0 },
                HostView { clock_ahead_ms: -300, ..well },
                Action::Clock { node: node(), jump_ms: 300, drift_ppm: 0 },
            ),
        ] {
            world.apply(&fault);
            assert_eq!(world.view().machines, [shown]);
            world.apply(&remedy);
            assert_eq!(world.view().machines, []);
        }
    }

    #[test]
    fn the_view_shows_rebalancing_to_a_new_node_and_its_traffic() {
        let mut world = settled();
        let before = world.view();
        world.apply(&Action::Add);
        let newcomer = |view: &ClusterView| view.handover.as_ref()?.synced.get(&node_name(5)).copied();
        run_until(&mut world, |view| newcomer(view).is_some_and(|slices| (1..64).contains(&slices)));
        run_until(&mut world, |view| view.handover.is_none());
        let after = world.view();
        assert!(after.ring.layout_version > before.ring.layout_version);
        assert!(after.repair_bytes > before.repair_bytes);
        let nodes = [node_name(0), node_name(5)];
        let between = world.trees_view(&TreePair { slice: 0, nodes }).bytes.expect("it is counted here");
        assert!((1..after.repair_bytes).contains(&between), "the new node also pulled from others");
    }
}
