//! Looks up the addresses of nodes in DNS or a registry. The core decides when, and what follows from them.

mod registry;

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_core::id::{Address, NodeId};
use quorate_core::node::discovery::{Entry, Listing};
use tokio::net::lookup_host;

pub(crate) use self::registry::Registry;
use crate::config::{Settings, is_self};
use crate::outbound::FailureLog;

/// A service that lists nodes.
pub(crate) enum Service {
    Dns(Box<Dns>),
    Registry(Arc<Registry>),
}

impl Service {
    pub(crate) fn of(settings: &Settings, registry: Option<Arc<Registry>>) -> Option<Self> {
        match registry {
            Some(registry) => Some(Self::Registry(registry)),
            None => Dns::of(settings).map(Box::new).map(Self::Dns),
        }
    }

    pub(crate) async fn list(&self) -> Listing {
        match self {
            Self::Dns(dns) => dns.list().await,
            Self::Registry(registry) => registry.list().await,
        }
    }
}

/// A DNS name of the nodes, such as that of a Kubernetes headless service.
pub(crate) struct Dns {
    name: Address,
    node: NodeId,
    advertise: Address,
    listen: SocketAddr,
    failures: FailureLog,
}

impl Dns {
    fn of(settings: &Settings) -> Option<Self> {
        Some(Self {
            name: settings.discovery.as_ref()?.dns_address()?.clone(),
            node: settings.node_id.clone(),
            advertise: settings.advertise.clone(),
            listen: settings.listen,
            failures: FailureLog::default(),
        })
    }

    async fn list(&self) -> Listing {
        let resolved = lookup_host(self.name.as_str()).await.map_err(|error| error.to_string());
        let entries = match self.failures.note(format_args!("resolve {} in DNS", self.name), resolved) {
            Some(addresses) => addresses.filter_map(|address| self.entry(address)).collect(),
            None => Vec::new(),
        };
        Listing { entries, error: self.failures.current() }
    }

    fn entry(&self, resolved: SocketAddr) -> Option<Entry> {
        let address = Address::new(&resolved.to_string()).ok()?;
        // DNS holds no node IDs, so this node can recognise only itself.
        let node = if is_self(&address, &self.advertise, self.listen) { Some(self.node.clone()) } else { None };
        Some(Entry { node, address })
    }
}
