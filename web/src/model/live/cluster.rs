//! The state of a real cluster, built from `/ws` messages and exposed as the frames that the UI draws. Pure.
//!
//! Times are wall-clock times in the viewer's time zone, as nanoseconds since the Unix epoch.

use std::collections::BTreeMap;

use quorate_core::event::{Event, EventKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::{
    ClusterView, KeyView, LiveKind, LiveMessage, MerkleView, NodeView, Order, ReportView, RingView, ServerView,
    StrongView, TreePair, TreePairView,
};
use quorate_sim::player::{Frame, Playback, Speed};

use super::requests::Requests;
use super::sampling::Sampling;
use crate::model::node_status::is_reporting;
use crate::model::parts;

/// Nanoseconds in a millisecond.
const NS_PER_MS: u64 = 1_000_000;
/// The maximum number of conflicting keys tracked.
const CONFLICTS_MAX: usize = 20;

/// The known state of a real cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    /// The node that serves the stream.
    pub(crate) server: Option<ServerView>,
    /// The share of requests that are traced.
    pub(crate) sampling: Sampling,
    /// The keys known to have siblings, with their sibling counts.
    pub(crate) conflicts: BTreeMap<Key, u32>,
    /// The Raft group for strong keys, as of the last poll.
    pub(crate) strong: Option<StrongView>,
    /// Two Merkle trees, as of the last poll.
    pub(crate) trees: Option<TreePairView>,
    /// The stream id and sequence number of the last message received.
    pub(crate) last: Option<(u32, u64)>,
    /// The local time zone's offset from UTC, in milliseconds.
    zone_ms: i64,
    /// The offset from the serving node's time to local wall-clock time.
    shift_ns: u64,
    reports: BTreeMap<NodeId, ReportView>,
    ring: RingView,
    keys: BTreeMap<Key, KeyView>,
    order: Order,
    requests: Requests,
    skipped: u64,
    now: Time,
}

impl Cluster {
    /// Creates an empty state. `zone_ms` is the local time zone's offset from UTC.
    #[must_use]
    pub(crate) fn new(zone_ms: i64) -> Self {
        Self { zone_ms, ..Self::default() }
    }

    /// Applies a message and returns its events in causal order.
    pub(crate) fn apply(&mut self, message: LiveMessage) -> Vec<Event> {
        if let Some(server) = &message.server {
            self.shift_ns = server.epoch_ms.saturating_add_signed(self.zone_ms).saturating_mul(NS_PER_MS);
            self.server = Some(server.clone());
        }
        if message.kind == LiveKind::Hello {
            self.reports.clear();
            self.keys.clear();
        }
        self.last = self.server.as_ref().map(|server| (server.stream, message.seq));
        self.now = self.moment(message.now).max(self.now);
        for report in message.nodes {
            self.learn(report);
        }
        for node in message.gone {
            self.reports.remove(&node);
            self.sampling.forget(&node);
        }
        self.ring = message.ring.unwrap_or_else(|| std::mem::take(&mut self.ring));
        for view in message.keys {
            self.see_key(&view);
            self.keys.insert(view.key.clone(), view);
        }
        self.skipped += message.events_skipped;
        let shifted = |event: Event| Event { at: self.moment(event.at), ..event };
        let events: Vec<Event> = message.events.into_iter().map(shifted).collect();
        let events = self.order.sort(events, self.now);
        events.iter().for_each(|event| self.see(event));
        events
    }

    /// Returns the events still waiting for an unknown cause. Call this when the stream has ended.
    pub(crate) fn flush(&mut self) -> Vec<Event> {
        self.order.flush()
    }

    /// Returns the time up to which the state is complete.
    #[must_use]
    pub(crate) const fn now(&self) -> Time {
        self.now
    }

    /// Converts a time of the serving node to local wall-clock time.
    fn moment(&self, at: Time) -> Time {
        Time(at.0.saturating_add(self.shift_ns))
    }

    fn learn(&mut self, mut report: ReportView) {
        report.at = self.moment(report.at);
        // The serving node repeats the last report of a silent node, which is no longer true.
        if let Some(view) = report.view.as_mut().filter(|view| !is_reporting(view)) {
            view.members.clear();
            view.hints.clear();
        }
        for member in report.view.iter_mut().flat_map(|view| &mut view.members) {
            member.last_seen = member.last_seen.map(|at| self.moment(at));
        }
        if let Some(load) = &report.load {
            self.sampling.record(&report.node, load);
        }
        match self.reports.get_mut(&report.node) {
            Some(known) => known.learn(report),
            None => _ = self.reports.insert(report.node.clone(), report),
        }
    }

    /// Updates requests and conflicts from an event.
    pub(crate) fn see(&mut self, event: &Event) {
        self.requests.see(event);
        if let EventKind::Conflict { key, siblings } = &event.kind {
            self.note_conflict(key, *siblings);
        }
    }

    fn note_conflict(&mut self, key: &Key, siblings: u32) {
        self.conflicts.insert(key.clone(), siblings);
        if self.conflicts.len() > CONFLICTS_MAX {
            self.conflicts.pop_first();
        }
    }

    /// Marks a key as conflicting if an owner holds siblings, and clears the mark once no owner does.
    fn see_key(&mut self, view: &KeyView) {
        let owners = view.replicas.iter().filter(|replica| view.primaries.contains(&replica.node));
        let most = owners.map(|replica| parts::sibling_count(&replica.versions)).max().unwrap_or(0);
        match most {
            0 => {}
            1 => _ = self.conflicts.remove(&view.key),
            _ => self.note_conflict(&view.key, u32::try_from(most).unwrap_or(u32::MAX)),
        }
    }

    /// Builds a frame from the state, the events since the last frame, and the watched key and Merkle trees.
    #[must_use]
    pub(crate) fn frame(&mut self, events: Vec<Event>, key: Option<&Key>, trees: Option<&TreePair>) -> Frame {
        Frame {
            playback: Playback {
                run: 1,
                now: self.now,
                playing: true,
                speed: Speed::Real,
                begin: Time::ZERO,
                end: self.now,
                ..Playback::default()
            },
            view: ClusterView {
                now: self.now,
                wall_ms: self.now.as_ms().saturating_add_signed(-self.zone_ms),
                nodes: self.nodes().cloned().collect(),
                ring: self.ring.clone(),
                operations: self.requests.views(),
                strong: self.strong.clone(),
                ..ClusterView::default()
            },
            key: key.and_then(|key| self.reported_key(key)),
            key_on_disk: None,
            trees: trees.map(|pair| self.reported_trees(pair)),
            events,
            distribution: quorate_sim::Distribution::default(),
            events_skipped: std::mem::take(&mut self.skipped),
            retells: false,
            outages: Vec::new(),
            record: None,
            violations: Vec::new(),
            findings: Vec::new(),
            beside: None,
            lesson: None,
            script: None,
        }
    }

    /// Returns each node's view, reported by itself or by others, ordered by name.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeView> {
        self.reports.values().filter_map(|report| report.view.as_ref())
    }

    /// Returns true if a node is reporting, and has reported its versions of a watched key. Otherwise they are unknown.
    #[must_use]
    pub(crate) fn has_reported(&self, node: &NodeId, key: &Key) -> bool {
        let held = self.reports.get(node).and_then(|report| report.held.as_ref());
        self.is_reporting(node) && held.is_some_and(|held| held.contains_key(key))
    }

    fn is_reporting(&self, node: &NodeId) -> bool {
        self.reports.get(node).and_then(|report| report.view.as_ref()).is_some_and(is_reporting)
    }

    /// Returns a watched key once all its reporting owners have reported it. Until then they would seem to lack it.
    fn reported_key(&self, key: &Key) -> Option<KeyView> {
        let mut view = self.keys.get(key)?.clone();
        view.replicas.retain(|replica| self.is_reporting(&replica.node));
        view.primaries.iter().all(|owner| !self.is_reporting(owner) || self.has_reported(owner, key)).then_some(view)
    }

    /// Returns the polled trees, except that of a node which has fallen silent since.
    fn reported_trees(&self, pair: &TreePair) -> TreePairView {
        let polled = self.trees.as_ref().filter(|polled| polled.pair == *pair);
        let tree = |side: usize| -> Option<MerkleView> {
            polled.filter(|_| self.is_reporting(&pair.nodes[side]))?.trees[side].clone()
        };
        TreePairView { pair: pair.clone(), trees: [0, 1].map(tree), bytes: None, comparison: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cart, cluster, event, key, node, server};
    use quorate_core::view::ProcessState;

    fn hello() -> LiveMessage {
        let view = cluster(3).view;
        let report =
            |view: NodeView| ReportView { view: Some(view.clone()), ..ReportView::new(view.node, Time::from_ms(5)) };
        LiveMessage {
            server: Some(server(1_800_000_000_000)),
            nodes: view.nodes.into_iter().map(report).collect(),
            ring: Some(view.ring),
            ..LiveMessage::new(LiveKind::Hello, 3, Time::from_ms(10))
        }
    }

    fn update(seq: u64, events: Vec<Event>) -> LiveMessage {
        LiveMessage { events, ..LiveMessage::new(LiveKind::View, seq, Time::from_ms(10 + seq)) }
    }

    #[test]
    fn a_hello_is_a_full_snapshot_and_updates_change_it() {
        let mut known = Cluster::new(3_600_000);
        known.apply(hello());
        let frame = known.frame(vec![], None, None);
        assert_eq!((frame.view.nodes.len(), frame.view.ring.owners.len()), (3, 3));
        assert_eq!(frame.playback.now.as_ms(), 1_800_003_600_010, "local time is UTC+1");
        let mut down = cluster(3).view.nodes.remove(1);
        down.process = ProcessState::Crashed;
        let report = ReportView { view: Some(down.clone()), ..ReportView::new(node("B"), Time::from_ms(12)) };
        known.apply(LiveMessage { nodes: vec![report], gone: vec![node("C")], ..update(4, vec![]) });
        let nodes: Vec<_> = known.nodes().map(|node| (node.node.to_string(), node.process)).collect();
        assert_eq!(nodes.len(), 2);
        assert_eq!(nodes[1], ("B".into(), down.process));
        assert_eq!(known.last, Some((7, 4)));
    }

    #[test]
    fn a_key_is_drawn_once_its_running_owners_have_reported_it_and_without_dead_replicas() {
        let mut known = Cluster::new(0);
        known.apply(hello());
        let (view, name) = (cart(), key("cart"));
        let held = |owner: &str| ReportView {
            held: Some([(name.clone(), Vec::new())].into()),
            ..ReportView::new(node(owner), Time::from_ms(12))
        };
        known.apply(LiveMessage { nodes: vec![held("A")], keys: vec![view], ..update(4, vec![]) });
        assert_eq!(known.frame(vec![], Some(&name), None).key, None, "C has not reported yet");
        known.apply(LiveMessage { nodes: vec![held("C")], ..update(5, vec![]) });
        assert_eq!(known.frame(vec![], Some(&name), None).key.map(|key| key.replicas.len()), Some(2));
        let mut dead = cluster(3).view.nodes.remove(2);
        dead.process = ProcessState::Crashed;
        let report = ReportView { view: Some(dead), ..ReportView::new(node("C"), Time::from_ms(13)) };
        known.apply(LiveMessage { nodes: vec![report], ..update(6, vec![]) });
        let frame = known.frame(vec![], Some(&name), None);
        assert_eq!(frame.key.map(|key| key.replicas.len()), Some(1), "what a dead node holds is unknown");
        assert!(frame.view.nodes[2].members.is_empty(), "and so is its view of the others");
    }

    #[test]
    fn the_tree_of_a_silent_node_is_unknown() {
        let mut known = Cluster::new(0);
        known.apply(hello());
        let pair = TreePair { slice: 0, nodes: [node("A"), node("C")] };
        let tree = Some(MerkleView { slice: 0, whole: true, nodes: Vec::new() });
        let trees = [tree.clone(), tree.clone()];
        known.trees = Some(TreePairView { pair: pair.clone(), trees, bytes: None, comparison: None });
        let mut dead = cluster(3).view.nodes.remove(2);
        dead.process = ProcessState::Crashed;
        let report = ReportView { view: Some(dead), ..ReportView::new(node("C"), Time::from_ms(13)) };
        known.apply(LiveMessage { nodes: vec![report], ..update(4, vec![]) });
        assert_eq!(known.reported_trees(&pair).trees, [tree, None]);
        assert_eq!(known.reported_trees(&TreePair { slice: 1, ..pair }).trees, [None, None]);
    }

    #[test]
    fn a_conflict_lasts_until_the_owners_hold_one_value() {
        let mut known = Cluster::new(0);
        known.apply(hello());
        let conflict = EventKind::Conflict { key: key("cart"), siblings: 2 };
        known.apply(update(4, vec![event(1, None, 11, "A", conflict)]));
        assert_eq!(known.conflicts.get(&key("cart")), Some(&2));
        let mut view = cart();
        let one =
            view.replicas.first().and_then(|replica| replica.versions.first()).expect("the key has a version").clone();
        view.replicas.iter_mut().for_each(|replica| replica.versions = vec![one.clone(), one.clone()]);
        known.apply(LiveMessage { keys: vec![view.clone()], ..update(5, vec![]) });
        assert_eq!(known.conflicts.len(), 1);
        view.replicas.iter_mut().for_each(|replica| replica.versions.truncate(1));
        known.apply(LiveMessage { keys: vec![view], ..update(6, vec![]) });
        assert!(known.conflicts.is_empty());
        let mut late = Cluster::new(0);
        late.apply(hello());
        let mut view = cart();
        view.replicas.iter_mut().for_each(|replica| replica.versions = vec![one.clone(), one.clone()]);
        late.apply(LiveMessage { keys: vec![view], ..update(4, vec![]) });
        assert_eq!(late.conflicts.get(&key("cart")), Some(&2), "even if the conflict predates the stream");
    }
}
