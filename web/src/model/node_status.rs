//! Aggregates each node's status from the membership views of the others. This takes a single pass, because a thousand
//! nodes hold a million entries.

use std::collections::{BTreeMap, HashMap};

use quorate_api::NodeState;
use quorate_core::id::NodeId;
use quorate_core::membership::State;
use quorate_core::view::{ClusterView, NodeView, ProcessState};

/// The status of a node, as the majority of the other running nodes see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeStatus {
    /// Crashed.
    Crashed,
    /// Shut down gracefully.
    Stopped,
    /// Running, and considered alive.
    Alive,
    /// Running, but suspected.
    Suspected,
    /// Running, but declared dead.
    Dead,
    /// Running, and known to be leaving permanently.
    Leaving,
    /// Running, but not ready: it is starting, lacks a quorum, or sends no reports.
    NotReady,
}

/// The `not_ready` reason with which the serving node marks a member whose view it has filled in from gossip.
const NO_REPORTS: &str = "it sends no reports";

/// Returns true if the view comes from the node itself. Otherwise its keys, hints and members are unknown.
#[must_use]
pub(crate) fn is_reporting(node: &NodeView) -> bool {
    node.process == ProcessState::Running && node.not_ready.as_deref() != Some(NO_REPORTS)
}

/// The failed nodes of a real cluster, by name, with the states that its health gives them.
pub(crate) type Failures = BTreeMap<String, NodeState>;

/// Each node's status, and the nodes that do not consider it alive.
pub(super) type Standings = BTreeMap<NodeId, (NodeStatus, Vec<NodeId>)>;

/// The other running nodes' views of one node.
#[derive(Clone, Default)]
struct Opinions {
    /// The number of nodes that know it.
    observers: usize,
    /// The nodes that do not consider it alive.
    suspecters: Vec<NodeId>,
    /// The number of nodes that have declared it dead.
    dead: usize,
    /// The number of nodes that have marked it as left.
    left: usize,
}

/// Returns the status of every node in a cluster view.
pub(super) fn of(view: &ClusterView) -> Standings {
    let standing = |(node, opinions): (&NodeView, Opinions)| {
        let standing = classify(node, &opinions);
        (node.node.clone(), (standing, opinions.suspecters))
    };
    view.nodes.iter().zip(opinions(&view.nodes)).map(standing).collect()
}

fn opinions(nodes: &[NodeView]) -> Vec<Opinions> {
    let places: HashMap<_, _> = nodes.iter().enumerate().map(|(place, node)| (node.node.as_str(), place)).collect();
    let mut all = vec![Opinions::default(); nodes.len()];
    let runs = |node: &NodeView| node.process == ProcessState::Running;
    // A member list this long contains every node.
    let knows_all = |node: &NodeView| runs(node) && node.members.len() >= nodes.len();
    let knowing_all = nodes.iter().filter(|node| knows_all(node)).count();
    for (own, observer) in nodes.iter().enumerate().filter(|(_, node)| runs(node)) {
        let knows_all = knows_all(observer);
        for (at, member) in observer.members.iter().enumerate() {
            if knows_all && member.state == State::Alive {
                continue;
            }
            // Fast path: a member usually has the same index as its node.
            let name = member.node.as_str();
            let is_here = nodes.get(at).is_some_and(|node| node.node.as_str() == name);
            let place = if is_here { Some(at) } else { places.get(name).copied() };
            let Some(of) = place.filter(|place| *place != own).and_then(|place| all.get_mut(place)) else { continue };
            of.observers += usize::from(!knows_all);
            of.dead += usize::from(member.state == State::Dead);
            of.left += usize::from(member.state == State::Left);
            if member.state != State::Alive {
                of.suspecters.push(observer.node.clone());
            }
        }
    }
    for (node, of) in nodes.iter().zip(&mut all) {
        // A node does not count as its own observer.
        of.observers += knowing_all - usize::from(knows_all(node));
    }
    all
}

fn classify(node: &NodeView, Opinions { observers, suspecters, dead, left }: &Opinions) -> NodeStatus {
    match node.process {
        ProcessState::Crashed => NodeStatus::Crashed,
        ProcessState::Stopped => NodeStatus::Stopped,
        ProcessState::Running if left * 2 > *observers => NodeStatus::Leaving,
        ProcessState::Running if (dead + left) * 2 > *observers => NodeStatus::Dead,
        ProcessState::Running if suspecters.len() * 2 > *observers => NodeStatus::Suspected,
        ProcessState::Running if node.not_ready.is_some() => NodeStatus::NotReady,
        ProcessState::Running => NodeStatus::Alive,
    }
}
