//! Peer discovery: resolves a seed to node addresses. A seed may be a DNS name, such as that of a Kubernetes headless
//! service. Each attempt to contact it resolves the name again and contacts every address. The core decides the rest:
//! it bootstraps a cluster if a node reaches only itself. A seed may also be a registry; see `lookup`.

mod initial_nodes;
mod lookup;
mod registry;

use std::mem::take;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::id::{Address, NodeId};
use quorate_core::membership::Membership;
use quorate_core::message::{Envelope, JoinRequest, Message, NodeMessage};
use tokio::net::lookup_host;
use tokio::runtime::Handle;

use self::initial_nodes::InitialNodes;
use self::lookup::Lookup;
pub(crate) use self::registry::Registry;
use crate::config::{DiscoveryService, Settings, is_self};

/// The maximum number of messages that wait for a DNS query. The oldest is dropped first.
const WAITING_MAX: usize = 8;

/// Sends a message to an address.
type Reach = Box<dyn Fn(Address) + Send>;

/// Resolves seeds to the addresses of nodes.
pub(crate) struct Discovery {
    service: Option<DiscoveryService>,
    initial_nodes: Option<InitialNodes>,
    registry: Option<Lookup>,
    advertise: Address,
    listen: SocketAddr,
    runtime: Handle,
    /// The messages that wait for the DNS query in flight. Empty if there is none.
    waiting: Arc<Mutex<Vec<Reach>>>,
    /// True if the last query failed and the failure was logged.
    failure_logged: Arc<AtomicBool>,
}

impl Discovery {
    /// Must be called inside a tokio runtime.
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            service: settings.discovery.clone(),
            initial_nodes: InitialNodes::new(settings),
            registry: Lookup::new(settings),
            advertise: settings.advertise.clone(),
            listen: settings.listen,
            runtime: Handle::current(),
            waiting: Arc::default(),
            failure_logged: Arc::default(),
        }
    }

    /// Observes an incoming message. Returns false if the core must not get it.
    pub(crate) fn admit(&mut self, from: &NodeId, envelope: &Envelope) -> bool {
        if let Some(initial_nodes) = &mut self.initial_nodes {
            initial_nodes.observe(from, envelope);
        }
        self.registry.as_ref().zip(join_request(envelope)).is_none_or(|(registry, join)| registry.admit(envelope, join))
    }

    /// Starts the lookup in the registry that the last step needs, if any.
    pub(crate) fn look_up(&mut self, membership: &Membership) {
        self.registry.iter_mut().for_each(|registry| registry.start(&self.runtime, membership));
    }

    /// Resolves the seed `address` and calls `reach` for each node behind it, immediately or after a lookup.
    pub(crate) fn resolve(&mut self, address: Address, envelope: &Envelope, reach: impl Fn(Address) + Send + 'static) {
        let is_due = self.initial_nodes.as_mut().is_some_and(|initial_nodes| initial_nodes.should_bootstrap(envelope));
        if self.registry.as_ref().map_or(is_due, |registry| envelope.cluster.is_none() && registry.bootstraps()) {
            reach(self.advertise.clone());
        } else if self.service.as_ref().is_none_or(|service| *service.address() != address) {
            reach(address);
        } else if let Some(registry) = &mut self.registry {
            // No polls: a stale entry may lead to another cluster, which would then count as a foreign seed.
            if let Some(join) = join_request(envelope) {
                registry.queue(join, is_due, Box::new(reach));
            }
        } else {
            self.query_dns(address, Box::new(reach));
        }
    }

    /// Starts a DNS query in the background, or shares the one in flight.
    fn query_dns(&self, name: Address, reach: Reach) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.len() == WAITING_MAX {
            drop(waiting.remove(0));
        }
        waiting.push(reach);
        if waiting.len() > 1 {
            return;
        }
        let (waiting, failure_logged) = (self.waiting.clone(), self.failure_logged.clone());
        let (advertise, listen) = (self.advertise.clone(), self.listen);
        let may_be_alone = self.initial_nodes.is_none();
        self.runtime.spawn(async move {
            let resolved = lookup_host(name.as_str()).await;
            let waiting = take(&mut *waiting.lock().unwrap_or_else(PoisonError::into_inner));
            match resolved {
                Ok(resolved) => {
                    failure_logged.store(false, Ordering::Relaxed);
                    let is_self = |address: &Address| is_self(address, &advertise, listen);
                    let addresses = to_reach(resolved, may_be_alone, is_self);
                    for reach in waiting {
                        addresses.iter().cloned().for_each(reach);
                    }
                }
                Err(error) if !failure_logged.swap(true, Ordering::Relaxed) => {
                    tracing::warn!("cannot resolve {name} in DNS ({error}); retrying until it resolves");
                }
                Err(_) => {}
            }
        });
    }
}

fn join_request(envelope: &Envelope) -> Option<&JoinRequest> {
    if let Message::Node(NodeMessage::Join(join)) = &envelope.message { Some(join) } else { None }
}

/// Returns the resolved addresses other than this node's. If there are none and this node may bootstrap alone, returns
/// its own address: the core bootstraps a cluster when a node reaches itself.
fn to_reach(
    resolved: impl Iterator<Item = SocketAddr>,
    may_be_alone: bool,
    is_self: impl Fn(&Address) -> bool,
) -> Vec<Address> {
    let resolved = resolved.filter_map(|address| Address::new(&address.to_string()).ok());
    let (mut own, mut others): (Vec<Address>, Vec<Address>) = resolved.partition(is_self);
    if others.is_empty() {
        own.truncate(usize::from(may_be_alone));
        return own;
    }
    others.sort_unstable();
    others.dedup();
    others
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_messages_of_one_step_share_a_query() {
        let discovery = Discovery {
            service: None,
            initial_nodes: None,
            registry: None,
            advertise: "127.0.0.1:1".parse().expect("valid"),
            listen: "127.0.0.1:1".parse().expect("valid"),
            runtime: Handle::current(),
            waiting: Arc::default(),
            failure_logged: Arc::default(),
        };
        for _step in 0..2 {
            let (sender, mut sent) = tokio::sync::mpsc::channel(2);
            for (message, sender) in [("poll", sender.clone()), ("join", sender)] {
                let reach = move |_| sender.try_send(message).expect("it fits");
                discovery.query_dns("127.0.0.1:2".parse().expect("valid"), Box::new(reach));
            }
            assert_eq!([sent.recv().await, sent.recv().await], [Some("poll"), Some("join")]);
        }
    }

    #[test]
    fn a_node_contacts_itself_only_if_it_has_no_peers() {
        let resolved = |addresses: &[&str], may_be_alone: bool| -> Vec<String> {
            let parsed: Vec<SocketAddr> = addresses.iter().map(|text| text.parse().expect("valid")).collect();
            let is_self = |address: &Address| address.as_str() == "10.0.0.1:80";
            to_reach(parsed.into_iter(), may_be_alone, is_self).iter().map(ToString::to_string).collect()
        };
        assert_eq!(
            resolved(&["10.0.0.3:80", "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"], true),
            ["10.0.0.2:80", "10.0.0.3:80"]
        );
        assert_eq!(resolved(&["10.0.0.1:80", "10.0.0.1:80"], true), ["10.0.0.1:80"]);
        assert!(resolved(&["10.0.0.1:80"], false).is_empty(), "another node bootstraps the cluster");
        assert!(resolved(&[], true).is_empty());
    }
}
