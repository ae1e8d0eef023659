//! A human-readable summary of a version vector, with one counter per node. Only for display: ordering uses contexts.

use std::collections::BTreeMap;

use quorate_api::VectorClock;
use quorate_core::causality::VersionVector;
use quorate_core::id::{ActorId, NodeId};
use serde::{Deserialize, Serialize};

/// The sum of each node's actor counters. An actor whose node is unknown appears under its own id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clocks {
    #[serde(with = "as_map")]
    clocks: Vec<(NodeId, u64)>,
}

impl Clocks {
    /// Summarises a version vector. `issuers` maps actors to their nodes.
    #[must_use]
    pub(crate) fn of(vector: &VersionVector, issuers: &BTreeMap<ActorId, NodeId>) -> Self {
        let mut clocks = Self { clocks: Vec::with_capacity(vector.len()) };
        let mut ranges = vector.iter().peekable();
        // The dot ranges of one actor are adjacent, in ascending order.
        while let Some(range) = ranges.next() {
            if ranges.peek().is_some_and(|next| next.actor == range.actor) {
                continue;
            }
            let name = issuers.get(&range.actor).cloned();
            let name = name.unwrap_or_else(|| range.actor.to_string().parse().expect("hexadecimal digits make a name"));
            let sum = clocks.of_node(name);
            *sum = sum.saturating_add(range.upto);
        }
        clocks
    }

    /// Returns a node's counter, inserting 0 if it has none.
    fn of_node(&mut self, node: NodeId) -> &mut u64 {
        let index = self.clocks.binary_search_by(|(other, _)| other.cmp(&node)).unwrap_or_else(|index| {
            self.clocks.insert(index, (node, 0));
            index
        });
        &mut self.clocks[index].1
    }

    /// Iterates over the counters, ordered by node name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, u64)> {
        self.clocks.iter().map(|(node, count)| (node, *count))
    }

    /// Returns the sum of all counters, which grows with every write that the vector has seen.
    #[must_use]
    pub(crate) fn total(&self) -> u64 {
        self.iter().fold(0, |total, (_, count)| total.saturating_add(count))
    }
}

impl FromIterator<(NodeId, u64)> for Clocks {
    fn from_iter<I: IntoIterator<Item = (NodeId, u64)>>(numbers: I) -> Self {
        let mut clocks = Self::default();
        numbers.into_iter().for_each(|(node, count)| *clocks.of_node(node) = count);
        clocks
    }
}

impl<'a> From<&'a Clocks> for VectorClock<'a> {
    fn from(clocks: &'a Clocks) -> Self {
        Self { clocks: clocks.iter().map(|(node, count)| (node.as_str().into(), count)).collect() }
    }
}

impl From<Clocks> for VectorClock<'static> {
    fn from(clocks: Clocks) -> Self {
        Self { clocks: clocks.iter().map(|(node, count)| (node.to_string().into(), count)).collect() }
    }
}

/// Serialises the counters as a map from node names.
mod as_map {
    use std::collections::BTreeMap;

    use quorate_core::id::NodeId;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(clocks: &[(NodeId, u64)], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(clocks.iter().map(|(node, count)| (node, count)))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(NodeId, u64)>, D::Error> {
        BTreeMap::deserialize(deserializer).map(|clocks| clocks.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::causality::Dot;

    use super::*;

    fn node(name: &str) -> NodeId {
        name.parse().expect("a good name")
    }

    #[test]
    fn actors_are_summed_per_node_and_unknown_ones_keep_their_ids() {
        let mut vector = VersionVector::new();
        for (actor, counter) in [(1, 5), (1, 7), (2, 3), (9, 4)] {
            vector.insert(Dot { actor: ActorId(actor), counter });
        }
        let issuers = [(ActorId(1), node("a")), (ActorId(2), node("a"))].into();
        let clocks = Clocks::of(&vector, &issuers);
        let stranger = ActorId(9).to_string();
        assert_eq!(clocks, [(node("a"), 10), (node(&stranger), 4)].into_iter().collect());
        assert_eq!(clocks.total(), 14);
    }

    #[test]
    fn clocks_serialise_as_a_map() {
        let clocks: Clocks = [(node("b"), 5), (node("a"), 1)].into_iter().collect();
        let text = serde_json::to_string(&VectorClock::from(clocks)).expect("plain data");
        assert_eq!(text, r#"{"clocks":{"a":1,"b":5}}"#);
    }
}
