//! How the stored keys are spread over the ring, and the ring before its last change. Only the simulator knows these:
//! a real node reports neither.

use alloc::vec::Vec;

use quorate_core::storage::Space;
use quorate_core::time::Time;
use quorate_core::view::RingView;
use serde::{Deserialize, Serialize};

use super::World;
use crate::world::Host;

/// The keys of a simulated cluster, and its previous ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Distribution {
    /// The first four bytes of the position of each eventual key on any disk, tombstones included, in ascending order.
    pub keys: Vec<u32>,
    /// The ring before its last change, and the time of that change; `None` if there has been none since the initial
    /// nodes joined.
    pub previous: Option<(RingView, Time)>,
}

impl World {
    /// Returns the positions of the stored keys, and the previous ring.
    #[must_use]
    pub(crate) fn distribution(&self) -> Distribution {
        let stores = self.cluster.present().flat_map(Host::stores);
        let rows = stores.flat_map(|store| store.memory().rows(Space::Objects));
        // The storage key of an object starts with its position.
        let mut keys: Vec<u32> =
            rows.filter_map(|(row, _)| row.first_chunk().copied().map(u32::from_be_bytes)).collect();
        keys.sort_unstable();
        keys.dedup();
        Distribution { keys, previous: self.cluster.previous_rings().map(|(rings, at)| (RingView::of(rings), *at)) }
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use quorate_core::hash::Position;
    use quorate_core::id::Key;

    use super::*;
    use crate::{Action, ClientOperation, RequestOptions, Setting, node_name};

    fn run_until(world: &mut World, condition: impl Fn(&World) -> bool) {
        let deadline = world.now() + Duration::from_secs(30);
        while !condition(world) {
            assert!(world.now() < deadline, "the condition did not become true in time");
            world.step();
        }
    }

    #[test]
    fn each_key_is_listed_once_and_only_a_change_after_bootstrap_leaves_a_previous_ring() {
        let mut world = World::new(&Setting { nodes: 3, ..Setting::default() });
        run_until(&mut world, World::is_settled);
        assert_eq!(world.distribution(), Distribution::default());

        let key = Key::new("cart").expect("a key");
        let operation = ClientOperation::Put { key: key.clone(), value: "milk".into(), informed: false };
        let options = RequestOptions::default();
        world.apply(&Action::Client { client: "alice".into(), node: node_name(0), operation, options });
        run_until(&mut world, |world| world.key_view(&key).is_some_and(|key| key.replicas.len() == 3));
        let before = world.view().ring;
        world.apply(&Action::Add);
        run_until(&mut world, |world| world.distribution().previous.is_some());
        assert_eq!(world.view().ring.owners.len(), 4);
        let Distribution { keys, previous } = world.distribution();
        assert_eq!(keys, [Position::of(&key).short()]);
        assert_eq!(previous.map(|(ring, _)| ring.tokens), Some(before.tokens));
    }
}
