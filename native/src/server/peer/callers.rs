//! The processes connected to this node, by node name. While one is connected, a second process with the same name is
//! rejected: it was started from a copied command line or directory, and would displace a healthy node.

use std::collections::HashMap;
use std::sync::Mutex;

use quorate_core::id::{Address, NodeId};

use super::handshake::Hello;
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
}

/// A guard that counts a connection until it is dropped.
#[derive(Debug)]
pub(super) struct ConnectionGuard<'a> {
    callers: &'a Callers,
    node: NodeId,
    instance: u64,
}

impl Callers {
    /// Returns the address of another connected process with the same name. A process at the same address does not
    /// count: it must be a predecessor whose connections have not closed yet.
    pub(super) fn duplicate(&self, hello: &Hello) -> Option<Address> {
        let callers = locked(&self.0);
        let caller = callers.get(&hello.node)?;
        let is_another = caller.instance != hello.instance && caller.address != hello.address;
        is_another.then(|| caller.address.clone())
    }

    /// Returns true if a node has an open connection.
    pub(super) fn contains(&self, node: &NodeId) -> bool {
        locked(&self.0).contains_key(node)
    }

    /// Registers a connection.
    pub(super) fn enter(&self, hello: &Hello) -> ConnectionGuard<'_> {
        let Hello { node, instance, address, .. } = hello;
        let mut callers = locked(&self.0);
        match callers.get_mut(node).filter(|caller| caller.instance == *instance) {
            Some(caller) => caller.connections += 1,
            None => {
                let caller = Caller { instance: *instance, address: address.clone(), connections: 1 };
                callers.insert(node.clone(), caller);
            }
        }
        ConnectionGuard { callers: self, node: node.clone(), instance: *instance }
    }
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        let mut callers = locked(&self.callers.0);
        let Some(caller) = callers.get_mut(&self.node).filter(|caller| caller.instance == self.instance) else {
            return;
        };
        caller.connections -= 1;
        if caller.connections == 0 {
            callers.remove(&self.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
