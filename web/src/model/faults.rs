//! The list of active faults, derived from the view state. Each is listed once: cut links that split the cluster are
//! one partition, not forty link faults.

use quorate_core::membership::State;
use std::time::Duration;

use std::collections::BTreeSet;

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{ClusterView, HostView, LinkView, NodeView, ProcessState};
use quorate_sim::Action;

use crate::text::format;

/// An ongoing fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A process that is down.
    Down {
        /// The node.
        node: NodeId,
        /// True after a graceful shutdown.
        stopped: bool,
    },
    /// A faulty host.
    Machine {
        /// The node on the host.
        node: NodeId,
        /// The kind of fault.
        ailment: HostFault,
    },
    /// A network partition: no messages pass between the groups.
    Partition {
        /// The groups, each sorted by name.
        groups: Vec<Vec<NodeId>>,
        /// The start time.
        since: Time,
    },
    /// A faulty link.
    Link {
        /// The sending node.
        from: NodeId,
        /// The receiving node.
        to: NodeId,
        /// True if the reverse direction has the same fault.
        both_ways: bool,
        /// True if all messages are dropped.
        cut: bool,
        /// The loss rate of a link that is not cut. Zero means that the link is only slow.
        loss_per_million: u32,
        /// The start time.
        since: Time,
    },
}

/// A fault of a host whose process is not down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostFault {
    /// The process is paused.
    Paused,
    /// The process handles every input with this delay.
    Slow(Duration),
    /// The clock skew in milliseconds, positive if the clock is ahead.
    Clock(i64),
}

impl HostFault {
    /// Returns the faults of a host.
    pub(crate) fn of(machine: &HostView) -> impl Iterator<Item = Self> {
        let paused = machine.paused.then_some(Self::Paused);
        let slow = (!machine.slow_by.is_zero()).then_some(Self::Slow(machine.slow_by));
        let clock = (machine.clock_ahead_ms != 0).then_some(Self::Clock(machine.clock_ahead_ms));
        [paused, slow, clock].into_iter().flatten()
    }

    /// Returns a short label.
    #[must_use]
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::Slow(_) => "slow",
            Self::Clock(..0) => "clock behind",
            Self::Clock(_) => "clock ahead",
        }
    }

    /// Returns the size of the delay or skew, or an empty string for a pause.
    #[must_use]
    pub(crate) fn extent(self) -> String {
        match self {
            Self::Paused => String::new(),
            Self::Slow(by) => format!("by {}", format::duration(by)),
            Self::Clock(ahead_ms) => format!("by {}", format::duration(Duration::from_millis(ahead_ms.unsigned_abs()))),
        }
    }

    fn fix(self, node: NodeId) -> Action {
        match self {
            Self::Paused => Action::Resume { node },
            Self::Slow(_) => Action::Slow { node, by: Duration::ZERO },
            Self::Clock(ahead_ms) => Action::Clock { node, jump_ms: -ahead_ms, drift_ppm: 0 },
        }
    }
}

impl Fault {
    /// Returns a short description.
    #[must_use]
    pub(crate) fn title(&self) -> String {
        match self {
            Self::Down { node, stopped: true } => format!("{node} stopped"),
            Self::Down { node, stopped: false } => format!("{node} crashed"),
            Self::Machine { node, ailment } => {
                format!("{node} {} {}", ailment.title(), ailment.extent()).trim_end().to_owned()
            }
            Self::Partition { groups, .. } => {
                let sides: Vec<_> = groups.iter().map(|group| side(group)).collect();
                format!("split {}", sides.join(" | "))
            }
            Self::Link { from, to, both_ways, cut, loss_per_million, .. } => {
                let arrow = if *both_ways { "↔" } else { "→" };
                match (*cut, loss_per_million / 10_000) {
                    (true, _) => format!("{from} {arrow} {to} cut"),
                    (false, 0) => format!("{from} {arrow} {to} slow"),
                    (false, percent) => format!("{from} {arrow} {to} loses {percent} %"),
                }
            }
        }
    }

    /// Returns the start time, if the view state has it.
    #[must_use]
    pub(crate) const fn since(&self) -> Option<Time> {
        match self {
            Self::Down { .. } | Self::Machine { .. } => None,
            Self::Partition { since, .. } | Self::Link { since, .. } => Some(*since),
        }
    }

    /// Returns the label of the button that clears the fault.
    #[must_use]
    pub(crate) const fn remedy(&self) -> &'static str {
        match self {
            Self::Down { .. } => "Restart",
            Self::Machine { ailment: HostFault::Paused, .. } => "Resume",
            Self::Machine { .. } => "Fix",
            Self::Partition { .. } | Self::Link { .. } => "Heal",
        }
    }

    /// Returns the actions that clear the fault.
    #[must_use]
    pub(crate) fn remedies(&self) -> Vec<Action> {
        match self {
            Self::Down { node, .. } => vec![Action::Restart { node: node.clone() }],
            Self::Machine { node, ailment } => vec![ailment.fix(node.clone())],
            Self::Partition { groups, .. } => {
                let mut actions = Vec::new();
                for (index, group) in groups.iter().enumerate() {
                    for other in groups.iter().skip(index + 1).flatten() {
                        actions.extend(group.iter().flat_map(|node| heal_both_ways(node, other)));
                    }
                }
                actions
            }
            Self::Link { from, to, both_ways: true, .. } => heal_both_ways(from, to).to_vec(),
            Self::Link { from, to, both_ways: false, .. } => vec![link(from, to, false, 0)],
        }
    }
}

/// Builds the action that configures one direction of a link.
#[must_use]
pub(crate) fn link(from: &NodeId, to: &NodeId, cut: bool, loss_per_million: u32) -> Action {
    Action::Link { from: from.clone(), to: to.clone(), cut, loss_per_million, latency: Duration::ZERO }
}

fn heal_both_ways(a: &NodeId, b: &NodeId) -> [Action; 2] {
    [link(a, b, false, 0), link(b, a, false, 0)]
}

fn side(group: &[NodeId]) -> String {
    if group.len() > 4 {
        return format::count(group.len(), "node");
    }
    group.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" ")
}

/// Returns true if a node has handed over its data and stopped. That is no fault, and it no longer counts as a node.
pub(crate) fn has_left(view: &ClusterView, node: &NodeView) -> bool {
    let mut opinions = view.nodes.iter().flat_map(|other| &other.members).filter(|member| member.node == node.node);
    node.process == ProcessState::Stopped && opinions.any(|member| member.state == State::Left)
}

/// Returns all active faults: processes first, then hosts, then the network.
#[must_use]
pub(crate) fn active(view: &ClusterView) -> Vec<Fault> {
    let down = view.nodes.iter().filter(|node| node.process != ProcessState::Running && !has_left(view, node));
    let mut faults: Vec<_> = down
        .map(|node| Fault::Down { node: node.node.clone(), stopped: node.process == ProcessState::Stopped })
        .collect();
    for host in &view.machines {
        faults.extend(HostFault::of(host).map(|ailment| Fault::Machine { node: host.node.clone(), ailment }));
    }
    // Chaos may draw the same node for both ends of a link, which has no effect.
    let links: Vec<_> = view.links.iter().filter(|link| link.from != link.to).cloned().collect();
    faults.extend(of_links(&view.nodes, &links));
    faults
}

/// Returns the network faults among these nodes.
#[must_use]
pub(crate) fn of_links(nodes: &[NodeView], broken: &[LinkView]) -> Vec<Fault> {
    let Some((groups, since)) = partition(nodes, broken) else {
        return links(&broken.iter().collect::<Vec<_>>());
    };
    let group_of = |node: &NodeId| groups.iter().position(|group| group.contains(node));
    let inside = broken.iter().filter(|link| group_of(&link.from) == group_of(&link.to));
    let links = links(&inside.collect::<Vec<_>>());
    [Fault::Partition { groups, since }].into_iter().chain(links).collect()
}

/// Detects a partition and returns its groups and start time. It takes at least three nodes and two groups, with every
/// link between groups cut in both directions.
fn partition(nodes: &[NodeView], broken: &[LinkView]) -> Option<(Vec<Vec<NodeId>>, Time)> {
    let cut: BTreeSet<_> = broken.iter().filter(|link| link.cut).map(|link| (&link.from, &link.to)).collect();
    // With two nodes a cut link is also a partition. Report the simpler fault.
    if nodes.len() < 3 || cut.is_empty() {
        return None;
    }
    let is_cut = |a: &NodeId, b: &NodeId| cut.contains(&(a, b)) && cut.contains(&(b, a));
    let mut groups: Vec<Vec<NodeId>> = Vec::new();
    for node in nodes.iter().map(|node| &node.node) {
        let reachable = |group: &Vec<NodeId>| group.iter().any(|other| !is_cut(node, other));
        let (mut joined, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(reachable);
        groups = others;
        let mut merged: Vec<_> = joined.drain(..).flatten().chain([node.clone()]).collect();
        merged.sort_by_key(|name| nodes.iter().position(|node| node.node == *name));
        groups.push(merged);
    }
    groups.sort_by_key(|group| nodes.iter().position(|node| Some(&node.node) == group.first()));
    let since = broken.iter().filter(|link| link.cut).map(|link| link.since).min()?;
    (groups.len() > 1).then_some((groups, since))
}

/// Lists link faults, merging identical faults in both directions into one.
fn links(broken: &[&LinkView]) -> Vec<Fault> {
    let same = |a: &LinkView, b: &LinkView| {
        a.from == b.to && a.to == b.from && a.cut == b.cut && a.loss_per_million == b.loss_per_million
    };
    let has_twin = |link: &LinkView| broken.iter().any(|other| same(link, other));
    let shown = broken.iter().filter(|link| !has_twin(link) || link.from < link.to);
    shown
        .map(|link| Fault::Link {
            from: link.from.clone(),
            to: link.to.clone(),
            both_ways: has_twin(link),
            cut: link.cut,
            loss_per_million: link.loss_per_million,
            since: link.since,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    fn titles(view: &ClusterView) -> Vec<String> {
        active(view).iter().map(Fault::title).collect()
    }

    #[test]
    fn each_kind_of_fault_is_listed_once() {
        for (cuts, said) in [
            (vec!["A>D"], vec!["A → D cut"]),
            (vec!["A>D", "D>A"], vec!["A ↔ D cut"]),
            (vec!["A>D", "B>C", "C>B"], vec!["A → D cut", "B ↔ C cut"]),
            (vec![], vec![]),
        ] {
            assert_eq!(titles(&fixture::cluster(5).cut(&cuts).view), said, "{cuts:?}");
        }
    }

    #[test]
    fn links_that_split_the_cluster_are_one_partition() {
        let split = fixture::cluster(5).split(&[&["A", "B"], &["C", "D", "E"]]).view;
        assert_eq!(titles(&split), ["split A B | C D E"]);
        let alone = fixture::cluster(3).split(&[&["B"], &["A", "C"]]).view;
        assert_eq!(titles(&alone), ["split A C | B"]);
        let and_more = fixture::cluster(5).split(&[&["A", "B"], &["C", "D", "E"]]).cut(&["D>E"]).view;
        assert_eq!(titles(&and_more), ["split A B | C D E", "D → E cut"]);
    }

    #[test]
    fn processes_that_are_down_come_first_with_their_remedy() {
        let view =
            fixture::cluster(3).down("B", ProcessState::Crashed).down("C", ProcessState::Stopped).cut(&["A>B"]).view;
        assert_eq!(titles(&view), ["B crashed", "C stopped", "A → B cut"]);
        let restart = Action::Restart { node: NodeId::new("B").expect("a name") };
        assert_eq!(active(&view).first().map(Fault::remedies), Some(vec![restart]));
    }

    #[test]
    fn host_faults_are_listed_with_their_remedies() {
        let by = Duration::from_millis(50);
        let view = fixture::cluster(3)
            .with_host_fault("B", |machine| {
                (machine.paused, machine.slow_by, machine.clock_ahead_ms) = (true, by, -300);
            })
            .view;
        assert_eq!(titles(&view), ["B paused", "B slow by 50.0 ms", "B clock behind by 300 ms"]);
        let node = || fixture::node("B");
        let cures: Vec<_> = active(&view).iter().flat_map(Fault::remedies).collect();
        assert_eq!(
            cures,
            [
                Action::Resume { node: node() },
                Action::Slow { node: node(), by: Duration::ZERO },
                Action::Clock { node: node(), jump_ms: 300, drift_ppm: 0 },
            ]
        );
    }

    #[test]
    fn healing_a_partition_restores_exactly_the_links_between_the_groups() {
        let view = fixture::cluster(5).split(&[&["A", "B"], &["C", "D", "E"]]).view;
        let healed: BTreeSet<_> = active(&view)
            .iter()
            .flat_map(Fault::remedies)
            .map(|action| match action {
                Action::Link { from, to, cut: false, loss_per_million: 0, .. } => (from, to),
                other => panic!("{other:?} is not a healed link"),
            })
            .collect();
        let cut: BTreeSet<_> = view.links.iter().map(|link| (link.from.clone(), link.to.clone())).collect();
        assert_eq!(healed, cut);
    }
}
