//! Tests on clones of the simulation which crashes the cluster survives. Caches the results until the learner's next
//! action.

use alloc::vec::Vec;
use core::cell::RefCell;
use core::time::Duration;

use quorate_core::id::{Key, NodeId};
use quorate_core::view::OutcomeView;

use crate::{Action, ClientOperation, CrashEffect, RequestOptions, World};

/// The client name used in the clones.
const CLIENT: &str = "trial";
/// The value that it writes.
const VALUE: &str = "written after the deaths";
/// The time to wait for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval at which the response is polled.
const STRIDE: Duration = Duration::from_millis(10);

/// The cached results, by the number of crashed nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Forks(RefCell<Vec<(u8, Option<Vec<NodeId>>)>>);

impl Forks {
    /// The maximum cluster size for which crashes are tried.
    pub(super) const NODES_MAX: usize = 9;

    /// Returns the first set of `deaths` nodes whose crash stops reads or writes of a key.
    pub(super) fn stopped_by(&self, world: &World, key: &Key, deaths: u8) -> Option<Vec<NodeId>> {
        let known = self.0.borrow().iter().find(|(of, _)| *of == deaths).map(|(_, stopped)| stopped.clone());
        known.unwrap_or_else(|| {
            let stopped = sets(world, deaths).find(|dead| !survives(world, key, dead));
            self.0.borrow_mut().push((deaths, stopped.clone()));
            stopped
        })
    }

    /// Clears the cache, because the cluster has changed.
    pub(super) fn forget(&mut self) {
        self.0.get_mut().clear();
    }
}

/// Returns every set of `count` running nodes.
fn sets(world: &World, count: u8) -> impl Iterator<Item = Vec<NodeId>> {
    let running = world.cluster.hosts().filter(|host| host.is_running());
    let nodes: Vec<NodeId> = running.map(|host| host.node.clone()).take(Forks::NODES_MAX).collect();
    let chosen = (0..1_u32 << nodes.len()).filter(move |set| set.count_ones() == u32::from(count));
    chosen.map(move |set| {
        nodes.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1).map(|(_, node)| node.clone()).collect()
    })
}

/// Returns true if, with these nodes crashed, a value can be written through one remaining node and read through
/// another.
fn survives(world: &World, key: &Key, dead: &[NodeId]) -> bool {
    let mut fork = world.clone();
    for node in dead {
        fork.apply(&Action::Crash { node: node.clone(), disk: CrashEffect::Kept });
    }
    // Use owners: any other node would forward the request, possibly to a dead owner.
    let owners = fork.cluster.owners_of(key).into_iter().map(|owner| &fork.cluster.hosts[owner]);
    let live: Vec<NodeId> = owners.filter(|host| host.is_running()).map(|host| host.node.clone()).collect();
    let (Some(first), Some(last)) = (live.first(), live.last()) else { return false };
    let put = ClientOperation::Put { key: key.clone(), value: VALUE.into(), informed: false };
    let is_written = request(&mut fork, first, put) == Some(OutcomeView::Written);
    let mut found = || request(&mut fork, last, ClientOperation::Get { key: key.clone() });
    is_written && found() == Some(OutcomeView::Found([VALUE.into()].into()))
}

/// Sends a request and returns its outcome; `None` on timeout.
fn request(world: &mut World, node: &NodeId, operation: ClientOperation) -> Option<OutcomeView> {
    let options = RequestOptions::default();
    world.apply(&Action::Client { client: CLIENT.into(), node: node.clone(), operation, options });
    let until = world.now() + RESPONSE_TIMEOUT;
    while world.now() < until {
        world.run_until(world.now() + STRIDE);
        if let Some(outcome) = world.clients.operations().next_back()?.outcome.clone() {
            return Some(outcome);
        }
    }
    None
}
