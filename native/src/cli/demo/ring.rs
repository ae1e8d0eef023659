//! Computes the owners of keys from the ring, to count the replicas that a layout change moves.

use std::collections::BTreeSet;

use quorate_api::RingResponse;
use quorate_core::hash::Position;
use quorate_core::id::Key;

/// The replication factor of the demo's nodes. A key has fewer replicas only if there are fewer nodes.
const REPLICAS: usize = 3;

/// Returns the owners of a key: the next nodes clockwise.
fn owners<'a>(ring: &'a RingResponse, key: &Key) -> BTreeSet<&'a str> {
    let at = Position::of(key).short();
    let first = ring.tokens.partition_point(|token| token.hash < at);
    let mut owners = BTreeSet::new();
    for token in ring.tokens.iter().cycle().skip(first).take(ring.tokens.len()) {
        if owners.len() < REPLICAS {
            owners.insert(token.node_id.as_str());
        }
    }
    owners
}

/// Counts the replicas of `keys`, and those of them that have a new owner in `after`.
pub(super) fn moved(before: &RingResponse, after: &RingResponse, keys: impl Iterator<Item = Key>) -> Moved {
    keys.fold(Moved::default(), |sum, key| {
        let (before, after) = (owners(before, &key), owners(after, &key));
        Moved { replicas: sum.replicas + after.len(), moved: sum.moved + after.difference(&before).count() }
    })
}

/// The data movement caused by a layout change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Moved {
    /// The total number of replicas.
    pub(super) replicas: usize,
    /// The number of replicas that moved to a new owner.
    pub(super) moved: usize,
}

#[cfg(test)]
mod tests {
    use quorate_api::RingToken;

    use super::*;

    fn ring(tokens: &[(u32, &str)]) -> RingResponse {
        let token = |&(hash, node): &(u32, &str)| RingToken { hash, node_id: node.into(), replicas: None };
        RingResponse { tokens: tokens.iter().map(token).collect(), ..RingResponse::default() }
    }

    #[test]
    fn replicas_with_a_new_owner_count_as_moved() {
        let quarter = 1 << 30;
        let before = ring(&[(0, "a"), (quarter, "b"), (2 * quarter, "c"), (3 * quarter, "d")]);
        let without = ring(&[(0, "a"), (quarter, "b"), (3 * quarter, "d")]);
        let keys: Vec<Key> = (0..400).map(|number| Key::new(&format!("k-{number}")).expect("a good key")).collect();
        let of_c = keys.iter().filter(|key| owners(&before, key).contains("c")).count();
        assert!((250..350).contains(&of_c), "{of_c}");
        let none = moved(&before, &before, keys.iter().cloned());
        assert_eq!(none, Moved { replicas: 1_200, moved: 0 });
        assert_eq!(moved(&before, &without, keys.iter().cloned()), Moved { replicas: 1_200, moved: of_c });
        assert_eq!(moved(&without, &before, keys.iter().cloned()).moved, of_c);
        let last = ring(&[(0, "a")]);
        assert!(keys.iter().all(|key| owners(&last, key) == BTreeSet::from(["a"])));
    }
}
