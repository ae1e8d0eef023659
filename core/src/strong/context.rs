//! What all parts of the strong state machine share: the store, the random generator, the routing snapshot, and the
//! outputs of the current step.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::sync::Arc;

use super::interface::{Output, Start};
use super::state_machine::key_of;
use crate::cluster_version::ClusterVersion;
use crate::config::Config;
use crate::effects::Effects;
use crate::event::EventKind;
use crate::id::{GroupId, NodeId};
use crate::layout::{Group, Layout};
use crate::message::{Envelope, Message, StrongMessage};
use crate::node::{FromShard, NodeEvent, RoutingSnapshot};
use crate::planted::Planted;
use crate::prefetch::Prefetcher;
use crate::raft::RaftSettings;
use crate::rng::Rng;
use crate::storage::Seq;
use crate::time::{Time, WallTime};
use crate::transaction::ProgramLimits;

/// The environment of a step.
#[derive(Clone, Debug)]
pub(super) struct Context<S> {
    pub(super) storage: S,
    pub(super) prefetcher: Prefetcher<S>,
    /// True if some work has had to wait for rows since the last timer.
    pub(super) is_loading: bool,
    pub(super) rng: Rng,
    pub(super) effects: Effects<Output>,
    pub(super) wall: WallTime,
    pub(super) routing: Option<Arc<RoutingSnapshot>>,
    /// The reason why this node's clients get no keys.
    pub(super) closed: Option<String>,
    pub(super) settings: RaftSettings,
    start: Start,
    /// Messages that wait for their batch to become durable.
    held: VecDeque<(Seq, Output)>,
    durable: Seq,
    /// The last batch that messages may depend on.
    saved: Seq,
}

impl<S> Context<S> {
    pub(super) fn new(start: Start, settings: RaftSettings, storage: S, rng: Rng) -> Self {
        // The lower numbers belong to the shards.
        let effects = Effects::new(start.node.clone(), start.boot, u64::MAX, start.config.trace);
        let (wall, routing, held, durable, saved) = Default::default();
        Self {
            storage,
            prefetcher: Prefetcher::DISABLED,
            is_loading: false,
            rng,
            effects,
            wall,
            routing,
            closed: None,
            settings,
            start,
            held,
            durable,
            saved,
        }
    }

    /// Makes a dry run of reads; see [`crate::prefetch`]. After a miss, the next timer comes soon.
    pub(super) fn is_loaded<T>(&mut self, reads: impl Fn(&S) -> T) -> bool {
        let is_loaded = self.prefetcher.is_loaded(&self.storage, || reads(&self.storage));
        self.is_loading |= !is_loaded;
        is_loaded
    }

    pub(super) const fn now(&self) -> Time {
        self.effects.now
    }

    pub(super) const fn node(&self) -> &NodeId {
        &self.start.node
    }

    /// Returns true if this process began with an empty store.
    pub(super) const fn is_new_store(&self) -> bool {
        self.start.boot == 1
    }

    pub(super) const fn config(&self) -> &Config {
        &self.start.config
    }

    pub(super) const fn bugs(&self) -> Planted {
        self.start.config.planted_bug()
    }

    pub(super) fn layout(&self) -> Option<&Layout> {
        self.routing.as_ref().map(|routing| routing.rings.layout())
    }

    /// Returns true if this node is the only owner, and knows of no former one.
    pub(super) fn has_always_been_alone(&self) -> bool {
        self.layout().is_some_and(|layout| layout.is_owner(self.node()) && !layout.has_had_peers())
    }

    /// Returns the cluster version.
    pub(super) fn cluster_version(&self) -> ClusterVersion {
        self.layout().map_or(ClusterVersion::OLDEST, Layout::cluster_version)
    }

    pub(super) fn program_limits(&self) -> ProgramLimits {
        ProgramLimits::at(self.cluster_version())
    }

    /// Returns the Raft group that the layout names.
    pub(super) fn group(&self) -> Option<&Group> {
        self.layout()?.group()
    }

    /// Returns the group that serves clients, if there is one.
    pub(super) fn open_group(&self) -> Option<GroupId> {
        self.group().filter(|group| group.is_open).map(|group| group.id)
    }

    pub(super) fn notify_control(&mut self, event: FromShard) {
        self.effects.push(Output::Control(NodeEvent(event)));
    }

    pub(super) fn send(&mut self, to: NodeId, message: StrongMessage) {
        let output = self.envelope(to, message);
        self.effects.push(output);
    }

    /// Sends a message once the last batch passed to [`Self::sync`] is durable.
    pub(super) fn send_when_durable(&mut self, to: NodeId, message: StrongMessage) {
        let output = self.envelope(to, message);
        if self.saved > self.durable {
            self.held.push_back((self.saved, output));
        } else {
            self.effects.push(output);
        }
    }

    fn envelope(&mut self, to: NodeId, message: StrongMessage) -> Output {
        let message = Message::Strong(Box::new(message));
        let sent = || EventKind::Sent { to: to.clone(), message: message.kind(), key: key_of(&message) };
        let cause = self.effects.beginning(sent);
        let cluster = self.routing.as_ref().map(|routing| routing.cluster);
        Output::Send { to, envelope: Envelope { cause, ..Envelope::new(cluster, message) } }
    }

    /// Asks the runtime to make a batch durable.
    pub(super) fn sync(&mut self, seq: Seq) {
        self.saved = seq;
        self.effects.push(Output::Sync { upto: seq });
    }

    /// Releases the messages that were waiting for these batches.
    pub(super) fn on_durable(&mut self, upto: Seq) {
        self.durable = self.durable.max(upto);
        while let Some((_, output)) = self.held.pop_front_if(|(seq, _)| *seq <= upto) {
            self.effects.push(output);
        }
    }
}
