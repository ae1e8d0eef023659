//! This node's reports to the dashboard. They contain only changes, and data that changes constantly is rate-limited.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_core::hash::Slice;
use quorate_core::id::{ActorId, Key, NodeId};
use quorate_core::layout::Rings;
use quorate_core::membership::Member;
use quorate_core::merkle::DEPTH;
use quorate_core::node::Node;
use quorate_core::shard::Shard;
use quorate_core::view::{LoadView, MemberView, MerkleView, NodeView, ProcessState, ReportView, VersionView};
use quorate_storage::Store;

use super::frame::Subscription;
use crate::diagnosis::{self, roster};
use crate::observability::metrics::Metrics;
use crate::runtime::{NoResponse, Runtime};

/// The interval between reports of a node's counters.
const COUNTS_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between reports in which only the last-seen times of members have changed.
const LAST_SEEN_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of Merkle tree nodes in a report. A larger tree is sent without its leaves.
const TREE_NODES_MAX: usize = 1_000;

/// A snapshot of the control plane.
pub(super) struct Control {
    view: NodeView,
    /// The node of each store. It includes removed nodes, because their versions remain.
    issuers: Arc<BTreeMap<ActorId, NodeId>>,
    pub(super) members: Vec<Arc<Member>>,
    pub(super) rings: Arc<Rings>,
}

impl Control {
    pub(super) async fn of(runtime: &Runtime) -> Result<Self, NoResponse> {
        let not_ready = diagnosis::not_ready(runtime).await?;
        runtime.node(|node| Self::capture(node, not_ready)).await
    }

    fn capture(node: &Node<Store>, not_ready: Option<String>) -> Self {
        let (membership, rings) = (node.membership(), node.rings().clone());
        let me = membership.me();
        let view = NodeView {
            node: me.node.clone(),
            address: me.address.clone(),
            zone: roster::zone(node, me).clone(),
            process: ProcessState::Running,
            not_ready,
            incarnation: me.incarnation,
            boot: me.boot,
            actor: me.actor,
            layout_version: rings.id.version,
            keys: 0,
            hints: BTreeMap::new(),
            members: roster::members(node).map(|known| MemberView::of(&known)).collect(),
        };
        let issuers = membership.members().map(|known| (known.member.actor, known.member.node.clone())).collect();
        Self {
            view,
            issuers: Arc::new(issuers),
            members: roster::members(node).map(|known| known.member).collect(),
            rings,
        }
    }
}

/// One shard's part of the requested data.
struct ShardReport {
    hints: BTreeMap<NodeId, u64>,
    trees: Vec<MerkleView>,
    keys: BTreeMap<Key, Vec<VersionView>>,
}

impl ShardReport {
    fn capture(shard: &Shard<Store>, wanted: &Subscription, issuers: &BTreeMap<ActorId, NodeId>) -> Self {
        let slices = wanted.slices.iter().filter_map(|slice| Slice::try_from(*slice).ok());
        let versions = |key: &Key| {
            // Each key is read only by the shard that owns its slice, between requests.
            if !shard.has_slice_of(key) {
                return None;
            }
            let set = shard.peek(key).ok()?;
            Some((key.clone(), VersionView::all_of(&set, |actor| issuers.get(&actor).cloned())))
        };
        Self {
            hints: shard.hints(),
            trees: slices.filter_map(|slice| tree(shard, slice)).collect(),
            keys: wanted.keys.iter().filter_map(versions).collect(),
        }
    }
}

fn tree(shard: &Shard<Store>, slice: Slice) -> Option<MerkleView> {
    let whole = shard.merkle_view(slice, DEPTH)?;
    if whole.nodes.len() <= TREE_NODES_MAX { Some(whole) } else { shard.merkle_view(slice, DEPTH - 1) }
}

/// The state last reported, from which changes are computed.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    view: Option<(NodeView, Instant)>,
    counted_at: Option<Instant>,
    trees: Vec<MerkleView>,
    held: BTreeMap<Key, Vec<VersionView>>,
}

impl Reporter {
    /// Makes the next report a full one.
    pub(super) fn request_full_report(&mut self) {
        *self = Self::default();
    }

    /// Returns the changes since the last report. `followed` is the number of requests sampled for tracing.
    pub(super) async fn report(
        &mut self,
        runtime: &Runtime,
        metrics: &Metrics,
        control: &Control,
        wanted: &Subscription,
        followed: u64,
    ) -> Result<ReportView, NoResponse> {
        let (subscription, issuers) = (Arc::new(wanted.clone()), control.issuers.clone());
        let shards = runtime.shards(move |shard| ShardReport::capture(shard, &subscription, &issuers)).await?;
        let mut view = control.view.clone();
        let (mut trees, mut held) = (Vec::new(), BTreeMap::new());
        for shard in shards {
            shard.hints.into_iter().for_each(|(target, count)| *view.hints.entry(target).or_default() += count);
            trees.extend(shard.trees);
            held.extend(shard.keys);
        }
        let now = Instant::now();
        let mut report = ReportView::new(view.node.clone(), runtime.now());
        if self.counted_at.is_none_or(|at| now - at >= COUNTS_INTERVAL) {
            self.counted_at = Some(now);
            report.load = Some(load(runtime, metrics, followed));
        }
        view.keys = runtime.store().keys();
        report.view = self.view_if_new(view, now);
        report.trees = if_changed(&mut self.trees, trees);
        report.held = if_changed(&mut self.held, held);
        Ok(report)
    }

    fn view_if_new(&mut self, view: NodeView, now: Instant) -> Option<NodeView> {
        let is_due = self.view.as_ref().is_none_or(|(last, at)| {
            let interval = match difference(last, &view) {
                Difference::Other => Duration::ZERO,
                Difference::Counts => COUNTS_INTERVAL,
                Difference::LastSeen => LAST_SEEN_INTERVAL,
            };
            now - *at >= interval
        });
        is_due.then(|| {
            self.view = Some((view.clone(), now));
            view
        })
    }
}

/// Stores and returns `seen` if it differs from `known`.
fn if_changed<T: Clone + PartialEq>(known: &mut T, seen: T) -> Option<T> {
    (*known != seen).then(|| {
        known.clone_from(&seen);
        seen
    })
}

/// The most significant difference between two views of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    /// Only the last-seen times of members.
    LastSeen,
    /// The numbers of keys and hints.
    Counts,
    /// Anything else.
    Other,
}

fn difference(last: &NodeView, view: &NodeView) -> Difference {
    let (mut last, mut view) = (last.clone(), view.clone());
    for members in [&mut last.members, &mut view.members] {
        members.iter_mut().for_each(|member| member.last_seen = None);
    }
    if last == view {
        return Difference::LastSeen;
    }
    (last.keys, last.hints) = (view.keys, view.hints.clone());
    if last == view { Difference::Counts } else { Difference::Other }
}

fn load(runtime: &Runtime, metrics: &Metrics, followed: u64) -> LoadView {
    let store = runtime.store();
    LoadView { disk_used: store.disk_bytes(), disk_free: store.free_bytes(), followed, ..metrics.load() }
}

#[cfg(test)]
mod tests {
    use quorate_core::id::{Address, Zone};
    use quorate_core::membership::State;
    use quorate_core::time::Time;

    use super::*;

    fn view() -> NodeView {
        let node = NodeId::new("a").expect("valid");
        let member =
            MemberView { node: node.clone(), state: State::Alive, stopped: false, incarnation: 1, last_seen: None };
        NodeView {
            node,
            address: Address::new("a:1").expect("valid"),
            zone: Zone::new("default").expect("valid"),
            process: ProcessState::Running,
            not_ready: None,
            incarnation: 1,
            boot: 1,
            actor: ActorId(1),
            layout_version: 1,
            keys: 5,
            hints: BTreeMap::new(),
            members: vec![member],
        }
    }

    #[test]
    fn frequent_changes_are_rate_limited_and_others_are_reported_at_once() {
        let mut reporter = Reporter::default();
        let began = Instant::now();
        let mut reports = |after_ms: u64, change: fn(&mut NodeView)| {
            let mut view = view();
            change(&mut view);
            reporter.view_if_new(view, began + Duration::from_millis(after_ms)).is_some()
        };
        assert!(reports(0, |_| {}));
        assert!(!reports(500, |view| view.keys = 6));
        assert!(reports(1_000, |view| view.keys = 7));
        assert!(reports(1_001, |view| view.members[0].state = State::Suspect));
        let set_last_seen = |view: &mut NodeView| {
            (view.members[0].state, view.members[0].last_seen) = (State::Suspect, Some(Time::from_ms(1)));
        };
        assert!(!reports(9_000, set_last_seen));
        assert!(reports(11_001, set_last_seen));
    }
}
