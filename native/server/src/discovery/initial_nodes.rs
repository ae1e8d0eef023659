//! Cluster bootstrap from a fixed list of initial nodes. The first node in the list bootstraps the cluster once all
//! others have sent a join request and none of them belongs to a cluster. So nodes that start together form exactly one
//! cluster, whatever DNS returns, and a node that has lost its disk does not bootstrap a second one.

use std::collections::BTreeSet;

use quorate_core::id::NodeId;
use quorate_core::message::Envelope;

use super::join_request;
use crate::config::Settings;

/// One node's view of the initial nodes that bootstrap a cluster.
#[derive(Debug)]
pub(crate) struct InitialNodes {
    me: NodeId,
    /// Always includes at least one other node.
    names: Vec<NodeId>,
    /// The initial nodes that have not yet reported that they have no cluster.
    awaited: BTreeSet<NodeId>,
    /// The size of `awaited` when it was last logged.
    logged: Option<usize>,
}

impl InitialNodes {
    /// Reads the initial nodes from the settings. Returns `None` if they name no other node: this node then bootstraps
    /// a cluster if it discovers no peers.
    pub(crate) fn new(settings: &Settings) -> Option<Self> {
        Self::of(settings.node_id.clone(), settings.initial_nodes.clone())
    }

    fn of(me: NodeId, names: Vec<NodeId>) -> Option<Self> {
        let awaited: BTreeSet<NodeId> = names.iter().filter(|name| **name != me).cloned().collect();
        (!awaited.is_empty()).then_some(Self { me, names, awaited, logged: None })
    }

    /// Observes an incoming message. A join request shows whether its sender belongs to a cluster.
    pub(crate) fn observe(&mut self, from: &NodeId, envelope: &Envelope) {
        if join_request(envelope).is_none() || *from == self.me || !self.names.contains(from) {
            return;
        }
        if envelope.cluster.is_none() {
            self.awaited.remove(from);
        } else {
            self.awaited.insert(from.clone());
        }
    }

    /// Returns whether this node should bootstrap the cluster instead of sending `envelope` to a seed.
    pub(crate) fn should_bootstrap(&mut self, envelope: &Envelope) -> bool {
        if envelope.cluster.is_some() || join_request(envelope).is_none() {
            return false;
        }
        self.log_awaited();
        self.names[0] == self.me && self.awaited.is_empty()
    }

    /// Logs what the bootstrap is waiting for, whenever that changes.
    fn log_awaited(&mut self) {
        let (is_first, count) = (self.names[0] == self.me, self.awaited.len());
        let logged = self.logged.replace(count);
        let names = |nodes: &mut dyn Iterator<Item = &NodeId>| nodes.map(NodeId::as_str).collect::<Vec<_>>().join(", ");
        if is_first && count > 0 && logged != Some(count) {
            let awaited = names(&mut self.awaited.iter());
            tracing::info!("if there is no cluster yet, this node bootstraps it once {awaited} have asked to join");
        } else if !is_first && logged.is_none() {
            let all = names(&mut self.names.iter());
            tracing::info!("if there is no cluster yet, {} bootstraps it once all of {all} are up", self.names[0]);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::config::{ClusterConfig, Config};
    use quorate_core::id::{ActorId, Address, ClusterId};
    use quorate_core::membership::{Member, State};
    use quorate_core::message::{JoinRequest, Message, NodeMessage};

    use super::*;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).expect("valid")
    }

    fn initial(me: &str, names: &[&str]) -> Option<InitialNodes> {
        InitialNodes::of(node(me), names.iter().map(|name| node(name)).collect())
    }

    /// Returns a join request.
    fn request(cluster: Option<ClusterId>) -> Envelope {
        let address = Address::new("a:1").expect("valid");
        let member = Member {
            node: node("a"),
            address: address.clone(),
            incarnation: 0,
            state: State::Alive,
            stopped: false,
            actor: ActorId(1),
            boot: 1,
            zone: Config::default().zone,
            weight: std::num::NonZeroU16::MIN,
            tags: Default::default(),
        };
        let join =
            JoinRequest { member, nonce: 1, sent_to: address, config: ClusterConfig::default(), established: false };
        Envelope { cluster, cause: None, trace: None, message: Message::Node(NodeMessage::Join(Box::new(join))) }
    }

    #[test]
    fn the_first_node_bootstraps_once_all_others_report_no_cluster() {
        let (none, some) = (request(None), request(Some(ClusterId(1))));
        let mut first = initial("a", &["a", "b", "c"]).expect("several");
        for (from, envelope, bootstraps) in [
            ("b", &none, false),
            ("d", &none, false),
            ("a", &none, false),
            ("c", &some, false),
            ("b", &none, false),
            ("c", &none, true),
            ("b", &some, false),
        ] {
            first.observe(&node(from), envelope);
            assert_eq!(first.should_bootstrap(&none), bootstraps, "after {from}");
        }
        first.observe(&node("b"), &none);
        assert!(!first.should_bootstrap(&some), "it has a cluster");
    }

    #[test]
    fn other_nodes_never_bootstrap_and_a_list_without_peers_is_ignored() {
        let mut second = initial("b", &["a", "b"]).expect("several");
        second.observe(&node("a"), &request(None));
        assert!(!second.should_bootstrap(&request(None)));
        assert!(initial("d", &["a", "b"]).is_some() && initial("a", &["a"]).is_none());
        assert!(initial("a", &[]).is_none());
    }
}
