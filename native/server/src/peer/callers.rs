//! The processes connected to this node, by node name. While one is connected, a second process with the same name is
//! rejected: it was started from a copied command line or directory, and would displace a healthy node.

use std::collections::HashMap;
use std::sync::Mutex;

use quorate_core::id::{Address, NodeId};

use super::handshake::{Hello, Lane};
use super::locked;

/// The connected processes.
#[derive(Debug, Default)]
pub(super) struct Callers(Mutex<HashMap<NodeId, Caller>>);

/// A peer process and its number of open connections.
#[derive(Debug)]
struct Caller {
    instance: u64,
    address: Address,
    connections: usize,
    /// The number of those on the membership lane, which carries keepalives.
    monitored: usize,
    /// True if the last of these has timed out. The other connections may stay open for longer.
    is_silent: bool,
}

/// A guard that counts a connection until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionGuard<'a> {
    callers: &'a Callers,
    node: NodeId,
    instance: u64,
    is_monitored: bool,
}

impl Callers {
    /// Returns the address of another connected process with the same name. A process at the same address does not
    /// count: it must be a predecessor whose connections have not closed yet.
    pub(super) fn duplicate(&self, hello: &Hello) -> Option<Address> {
        let callers = locked(&self.0);
        let caller = callers.get(&hello.node).filter(|caller| !caller.is_silent)?;
        let is_another = caller.instance != hello.instance && caller.address != hello.address;
        is_another.then(|| caller.address.clone())
    }

    /// Returns true if a node has an open connection.
    pub(super) fn contains(&self, node: &NodeId) -> bool {
        locked(&self.0).get(node).is_some_and(|caller| !caller.is_silent)
    }

    pub(super) fn is_empty(&self) -> bool {
        locked(&self.0).is_empty()
    }

    /// Handles the timeout of a connection that is no longer registered. Unless another one still receives keepalives,
    /// the process loses its name until it connects again.
    pub(super) fn note_silence(&self, hello: &Hello) {
        if let Some(caller) = locked(&self.0).get_mut(&hello.node).filter(|caller| caller.instance == hello.instance) {
            caller.is_silent = caller.monitored == 0;
        }
    }

    /// Registers a connection.
    pub(super) fn enter(&self, hello: &Hello) -> ConnectionGuard<'_> {
        let Hello { node, instance, address, .. } = hello;
        let mut callers = locked(&self.0);
        let new =
            || Caller { instance: *instance, address: address.clone(), connections: 0, monitored: 0, is_silent: false };
        let caller = callers.entry(node.clone()).or_insert_with(new);
        if caller.instance != *instance {
            *caller = new();
        }
        let is_monitored = hello.lane == Lane::Membership;
        caller.connections += 1;
        caller.monitored += usize::from(is_monitored);
        caller.is_silent = false;
        ConnectionGuard { callers: self, node: node.clone(), instance: *instance, is_monitored }
    }
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        let mut callers = locked(&self.callers.0);
        let Some(caller) = callers.get_mut(&self.node).filter(|caller| caller.instance == self.instance) else {
            return;
        };
        caller.connections -= 1;
        caller.monitored = caller.monitored.saturating_sub(self.is_monitored.into());
        if caller.connections == 0 {
            callers.remove(&self.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_loses_its_name_when_its_keepalives_stop() {
        for (open_lane, holds_name) in [(Lane::Data, false), (Lane::Membership, true)] {
            let (callers, hello) = (Callers::default(), Hello { lane: open_lane, ..Hello::example("a", 1, "h:1") });
            let _open = callers.enter(&hello);
            callers.note_silence(&hello);
            assert_eq!(callers.duplicate(&Hello::example("a", 2, "h:2")).is_some(), holds_name);
            assert_eq!(callers.contains(&hello.node), holds_name);
        }
    }

    #[test]
    fn a_connected_process_holds_its_name_until_it_disconnects() {
        let callers = Callers::default();
        let hello = |instance, address| Hello::example("a", instance, address);
        let (first, copy, restarted) = (hello(1, "h:1"), hello(2, "h:2"), hello(3, "h:1"));
        assert_eq!(callers.duplicate(&copy), None);
        let connections = [callers.enter(&first), callers.enter(&first)];
        assert_eq!(callers.duplicate(&copy), Some(first.address.clone()));
        assert_eq!((callers.duplicate(&first), callers.duplicate(&restarted)), (None, None));
        let [one, other] = connections;
        drop(one);
        assert!(callers.duplicate(&copy).is_some(), "one connection is left");
        let restarted = callers.enter(&restarted);
        drop(other);
        assert!(callers.duplicate(&copy).is_some(), "the restarted process is still connected");
        drop(restarted);
        assert_eq!(callers.duplicate(&copy), None);
    }
}
