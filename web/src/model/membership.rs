//! The membership matrix: the state in which each node sees each other node.

use quorate_core::id::NodeId;
use quorate_core::membership::State;
use quorate_core::view::{MemberView, NodeView, ProcessState};

/// The state in which an observer sees a subject, ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SeenState {
    /// The observer is down and has no view.
    Down,
    /// The observer is the subject.
    Own,
    /// Alive.
    Alive,
    /// Alive, but at an older incarnation than other nodes know.
    Behind,
    /// Unknown to the observer.
    Unknown,
    /// Shut down gracefully, or left the cluster.
    Gone,
    /// Suspected after a failed probe.
    Suspect,
    /// Declared dead.
    Dead,
}

impl SeenState {
    /// Returns the state of a member entry, without comparing it to other observers.
    #[must_use]
    pub(crate) const fn of(known: &MemberView) -> Self {
        match known.state {
            _ if known.stopped => Self::Gone,
            State::Left => Self::Gone,
            State::Dead => Self::Dead,
            State::Suspect => Self::Suspect,
            State::Alive => Self::Alive,
        }
    }

    /// Returns its name.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Own => "the node itself",
            Self::Alive => "alive",
            Self::Behind => "alive (outdated incarnation)",
            Self::Unknown => "unknown",
            Self::Gone => "departed",
            Self::Suspect => "suspected",
            Self::Dead => "dead",
        }
    }
}

/// The whole matrix, stored sparsely: 1,000 nodes have a million cells, of which few are interesting.
#[derive(Clone, Debug)]
pub(crate) struct StateMatrix {
    /// The cells that are not plain `Alive`, sorted by the indices of observer and subject.
    pub(crate) notable: Vec<((usize, usize), SeenState)>,
}

impl StateMatrix {
    pub(super) fn of(nodes: &[NodeView]) -> Self {
        let mut notable = Vec::new();
        // The oldest and newest incarnation of each subject that any observer knows.
        let mut incarnations = vec![(u64::MAX, 0); nodes.len()];
        for (observer, viewer) in nodes.iter().enumerate() {
            let runs = viewer.process == ProcessState::Running;
            for (subject, (seen, (oldest, newest))) in nodes.iter().zip(&mut incarnations).enumerate() {
                let known = member(viewer, subject, &seen.node).filter(|_| runs);
                if let Some(known) = known {
                    *oldest = known.incarnation.min(*oldest);
                    *newest = known.incarnation.max(*newest);
                }
                let belief = match known {
                    _ if !runs => SeenState::Down,
                    _ if observer == subject => SeenState::Own,
                    Some(known) => SeenState::of(known),
                    None => SeenState::Unknown,
                };
                if belief != SeenState::Alive {
                    notable.push(((observer, subject), belief));
                }
            }
        }
        let mut matrix = Self { notable };
        let disputed = incarnations.iter().enumerate().filter(|(_, (oldest, newest))| oldest < newest);
        let behind: Vec<_> =
            disputed.flat_map(|(subject, (_, newest))| matrix.behind(nodes, subject, *newest)).collect();
        matrix.notable.extend(behind);
        matrix.notable.sort_unstable();
        matrix
    }

    /// Returns the observers that see a subject as alive at an incarnation older than `newest`.
    fn behind(
        &self,
        nodes: &[NodeView],
        subject: usize,
        newest: u64,
    ) -> impl Iterator<Item = ((usize, usize), SeenState)> {
        let is_behind = move |(observer, viewer): &(usize, &NodeView)| {
            member(viewer, subject, &nodes[subject].node).is_some_and(|known| known.incarnation < newest)
                && self.belief(*observer, subject) == SeenState::Alive
        };
        nodes.iter().enumerate().filter(is_behind).map(move |(observer, _)| ((observer, subject), SeenState::Behind))
    }

    /// Returns the state in which an observer sees a subject.
    #[must_use]
    pub(crate) fn belief(&self, observer: usize, subject: usize) -> SeenState {
        let found = self.notable.binary_search_by_key(&(observer, subject), |(of, _)| *of);
        found.map_or(SeenState::Alive, |at| self.notable[at].1)
    }
}

/// Returns the observer's entry for a member. `at` is the index where it usually is.
#[must_use]
pub(crate) fn member<'a>(observer: &'a NodeView, at: usize, subject: &NodeId) -> Option<&'a MemberView> {
    // Comparing `NodeId`s takes three times as long as comparing strings, and 1,000 nodes need a million comparisons.
    let expected = observer.members.get(at).filter(|member| member.node.as_str() == subject.as_str());
    expected.or_else(|| observer.members.iter().find(|member| member.node == *subject))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;

    #[test]
    fn an_older_incarnation_is_shown_as_behind() {
        let mut nodes = cluster(3).view.nodes;
        nodes[0].members[1].incarnation = 2;
        let matrix = StateMatrix::of(&nodes);
        assert_eq!((matrix.belief(0, 1), matrix.belief(2, 1)), (SeenState::Alive, SeenState::Behind));
    }
}
