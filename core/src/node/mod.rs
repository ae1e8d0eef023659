//! The control plane of one node: its identity, its cluster, membership and the layout. It publishes the routing
//! snapshot that its shards use. It never touches objects, which belong to the shards.
//!
//! ```text
//! handlers/                  passes each input to the parts, and their results to each other
//! status                     read-only queries
//! copies                     keeps a copy of the data directory from harming its cluster
//! join, seeds, introductions joining a cluster, and letting others join
//! discovery                  the settings and results of DNS or a registry, whose entries are seeds
//! admission                  which members become owners, and in which region
//! local_store, peer_stores   store identities, which expose stale copies and clones
//! layouts, departure         the active layouts, rebalancing progress, and leaving
//! consensus                  Paxos on the next layout, for `layout_requests`, `reconciler`, `versions` and `group`
//! user_events, announce      user events and queries, and the cluster's own events
//! routing                    the routing snapshot
//! context, barrier, rows     settings, outputs and storage, shared by all parts
//! ```
//!
//! Each part keeps its state private. It may read other parts through its arguments, and returns what they must do.
//! Whatever the node advertises about itself (its incarnation, its acknowledged layout) is durable first.

mod admission;
mod announce;
mod barrier;
mod consensus;
mod context;
mod copies;
mod departure;
pub mod discovery;
mod group;
mod handlers;
mod interface;
mod introductions;
mod join;
mod layout_gossip;
mod layout_requests;
mod layouts;
pub(crate) mod left_members;
mod local_store;
mod peer_stores;
mod reconciler;
mod removal;
mod routing;
mod rows;
mod saved_members;
mod seeds;
mod status;
mod store_identities;
mod user_events;
mod versions;

use core::time::Duration;

use self::consensus::Consensus;
use self::context::Context;
use self::copies::CopyGuard;
pub use self::copies::fork;
use self::departure::Departure;
use self::group::GroupState;
pub use self::interface::ToShard;
pub use self::interface::{
    BroadcastSendError, Input, Invitee, JoinError, LayoutRequest, NodeEvent, Output, RoutingSnapshot, ShardEvent, Start,
};
pub(crate) use self::interface::{FromShard, Identity};
use self::join::Joining;
use self::layouts::Layouts;
use self::local_store::LocalStore;
use self::peer_stores::PeerStores;
use self::reconciler::Reconciler;
use self::routing::RoutingPublisher;
pub(crate) use self::rows::Renewal;
pub use self::rows::StartError;
#[cfg(feature = "inspection")]
pub use self::rows::version_required_by_rows;
use self::saved_members::SavedMembers;
use self::seeds::Seeds;
use self::user_events::UserEvents;
use self::versions::Versions;
use crate::broadcast::Broadcast;
use crate::effects::Outputs;
use crate::layout::{History, Layout};
use crate::membership::{Member, Membership, State};
use crate::raft::RaftSettings;
use crate::rng::Rng;
use crate::storage::Storage;
use crate::time::Time;

/// The control plane. Feed it inputs with [`Node::step`], then drain and execute the outputs.
#[derive(Clone, Debug)]
pub struct Node<S> {
    context: Context<S>,
    membership: Membership,
    saved_members: SavedMembers,
    joining: Joining,
    copy_guard: CopyGuard,
    local_store: LocalStore,
    peer_stores: PeerStores,
    layouts: Layouts,
    departure: Departure,
    consensus: Consensus,
    reconciler: Reconciler,
    versions: Versions,
    group: GroupState,
    user_events: UserEvents,
    routing: RoutingPublisher,
}

impl<S: Storage> Node<S> {
    /// Loads or initialises the store, and then joins, rejoins or bootstraps a cluster. The resulting outputs are
    /// emitted by the first step, so step with [`Input::Timer`] immediately.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the store cannot be read or written, belongs to another node, or belongs to a
    /// cluster with another configuration. Nothing is changed in that case.
    pub fn start(now: Time, mut start: Start, storage: S, mut rng: Rng) -> Result<Self, StartError> {
        let rows = rows::Rows::read(&storage, &mut start, &mut rng)?;
        let me = Member {
            node: start.node.clone(),
            address: start.address.clone(),
            incarnation: rows.incarnation,
            state: State::Alive,
            stopped: false,
            actor: rows.actor,
            boot: rows.boot,
            zone: start.config.zone.clone(),
            weight: start.config.weight,
            tags: start.config.tags.clone(),
        };
        let local_store = LocalStore::new(&rows, rng.u64(), now, &start.config);
        let membership = Membership::new(me, start.config.timing, rng.fork(), rows.members);
        let broadcast = Broadcast::new(start.node.clone(), start.config.timing, rng.fork(), start.wall.0);
        let joining = Joining::new(Seeds::new(&start, rows.identity.is_some(), now), now);
        let history = rows.history.unwrap_or_else(|| History::begin(Layout::default(), &start.config.cluster));
        let layouts = Layouts::new(history, &start.node, now);
        let mut node = Self {
            context: Context::new(start, storage, rng, rows.boot, rows.identity),
            membership,
            saved_members: SavedMembers::default(),
            joining,
            copy_guard: CopyGuard::default(),
            local_store,
            peer_stores: PeerStores::new(rows.peer_stores),
            layouts,
            departure: Departure::default(),
            consensus: Consensus::new(rows.acceptor, now),
            reconciler: Reconciler::default(),
            versions: Versions::default(),
            group: GroupState::default(),
            user_events: UserEvents::new(broadcast),
            routing: RoutingPublisher::default(),
        };
        node.context.begin_step(now);
        rows.found_stale.into_iter().for_each(|actor| node.context.notify_shards(ToShard::FoundStale(actor)));
        node.on_start(rows.minted);
        node.context.end_startup()?;
        Ok(node)
    }

    /// Handles one input. Execute the outputs in order before the next step.
    ///
    /// # Panics
    /// Panics if the previous step's outputs were not drained, or if time goes backwards.
    pub fn step(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.context.begin_step(now);
        self.context.set_cluster_size(self.membership.counts().size());
        self.on_input(input);
        self.context.effects.clear_cause();
        self.on_time();
        self.report_cluster_version();
        let closed = self.second_cluster_risk().filter(|_| self.context.has_cluster());
        self.routing.publish_closed(&mut self.context, closed);
        if self.local_store.is_confirmed() {
            self.routing.publish(&mut self.context, &self.membership, &self.layouts, &self.peer_stores);
        }
        self.copy_guard.filter(&mut self.context, &self.membership, self.layouts.newest());
        self.context.end_step(self.next_wake());
        self.context.effects.outputs()
    }

    /// Records that a shard holds objects, so that this node joins no other cluster. Call it before the first step: the
    /// shard's own report may arrive after a seed's response.
    pub const fn note_data(&mut self) {
        self.joining.note_data();
    }

    /// Makes a node that [may be a lost member](Self::may_be_lost_member) accept no first member before `until`, by when
    /// its cluster would have made contact. Call it before the first step.
    pub const fn listen_until(&mut self, until: Time) {
        self.joining.listens_until = until;
    }

    /// Makes the node allow for elections under these settings. Call it before the first step.
    pub fn note_raft_settings(&mut self, settings: &RaftSettings) {
        self.group.election_time = settings.election_time();
    }

    /// Sets the sampling interval for [`crate::config::Trace::Followed`]: in each interval, one message without a prior
    /// cause is traced step by step. `None` disables sampling.
    pub const fn follow_events(&mut self, interval: Option<Duration>) {
        self.context.effects.follow(interval);
    }

    /// Returns the store.
    #[must_use]
    pub const fn storage(&self) -> &S {
        &self.context.storage
    }

    /// Returns the store mutably, for a runtime that syncs it by a direct call.
    pub const fn storage_mut(&mut self) -> &mut S {
        &mut self.context.storage
    }

    /// Consumes the node and returns its store, which is what survives a crash.
    #[must_use]
    pub fn into_storage(self) -> S {
        self.context.storage
    }
}
