//! Routing of a connection's operations. By default they go to one endpoint until it fails, then to the next. Direct
//! routing works as in `quorate::Client`: operations go to an owner of the key, and strong writes to the Raft leader.

use futures_util::future::join_all;
use quorate_api::{DATA, STRONG_DATA};
use quorate_client::Error;
use quorate_client::raw::{Group, Layout, TRY_MAX};
use quorate_client::transport::{Access, Connection, ConnectionError, Endpoint};
use quorate_server::config;

use super::link::Link;
use super::{BenchError, REQUEST_TIMEOUT};
use crate::cli::console;

/// The nodes under load.
#[derive(Debug)]
pub(super) struct Nodes {
    endpoints: Vec<Endpoint>,
    access: Access,
    /// True if the load is for strong keys.
    is_strong: bool,
    /// The layout, for direct routing.
    layout: Option<Layout>,
    /// The Raft leader, for direct routing of strong writes.
    leader: Option<Endpoint>,
}

impl Nodes {
    pub(super) fn new(endpoints: &[config::Endpoint], access: Access, is_strong: bool) -> Self {
        let endpoints = endpoints.iter().flat_map(|endpoint| endpoint.as_ref().parse()).collect();
        Self { endpoints, access, is_strong, layout: None, leader: None }
    }

    /// Returns the path prefix for keys.
    pub(super) const fn directory(&self) -> &'static str {
        if self.is_strong { STRONG_DATA } else { DATA }
    }

    /// Fetches the layout to enable direct routing.
    ///
    /// # Errors
    /// Returns the last endpoint's error if all of them fail.
    pub(super) async fn fetch_layout(mut self) -> Result<Self, BenchError> {
        let mut failure = String::from("there is no endpoint");
        for endpoint in &self.endpoints {
            match self.fetch_from(endpoint).await {
                Ok(Ok((layout, leader))) => {
                    (self.layout, self.leader) = (Some(layout), leader);
                    return Ok(self);
                }
                Ok(Err(error)) => failure = error.to_string(),
                Err(error) => failure = error.to_string(),
            }
        }
        Err(BenchError::Layout(failure))
    }

    async fn fetch_from(
        &self,
        endpoint: &Endpoint,
    ) -> Result<Result<(Layout, Option<Endpoint>), Error>, ConnectionError> {
        let mut connection = Connection::new(endpoint, self.access.clone());
        let layout = match Layout::fetch(&mut connection, REQUEST_TIMEOUT).await? {
            Ok(layout) => self.confirmed(layout).await,
            Err(error) => return Ok(Err(error)),
        };
        if !self.is_strong {
            return Ok(Ok((layout, None)));
        }
        let group = Group::fetch(&mut connection, &layout, REQUEST_TIMEOUT).await?;
        Ok(group.map(|group| (layout, group.leader)))
    }

    /// Removes the advertised addresses at which the cluster does not respond.
    async fn confirmed(&self, mut layout: Layout) -> Layout {
        let probe = |address: Endpoint| async move {
            Connection::new(&address, self.access.clone()).open(TRY_MAX).await.err().map(|error| (address, error))
        };
        let probes: Vec<_> = layout.endpoints().cloned().map(probe).collect();
        for (address, error) in join_all(probes).await.into_iter().flatten() {
            console::note(format_args!("quorate: warning: {error}; skipping it"));
            layout.remove(&address);
        }
        layout
    }

    /// Returns the candidate nodes for a key. Strong writes go to the leader until a failure suggests that it may have
    /// changed.
    fn nodes_for(&self, key: &str, is_read: bool, has_failed: bool) -> &[Endpoint] {
        if self.is_strong {
            let leader = self.leader.as_ref().filter(|_| !is_read && !has_failed);
            return leader.map_or(&self.endpoints, std::slice::from_ref);
        }
        let holders = self.layout.as_ref().map_or(&[][..], |layout| layout.replicas_of(key));
        if holders.is_empty() { &self.endpoints } else { holders }
    }
}

/// The routing state of one connection.
pub(super) struct Route {
    /// The round-robin index into the candidate nodes.
    turn: usize,
    /// True after a failure.
    has_failed: bool,
    /// One link to each node used so far.
    links: Vec<Link>,
}

impl Route {
    /// Connections with different values of `turn` start at different nodes.
    pub(super) const fn new(turn: usize) -> Self {
        Self { turn, has_failed: false, links: Vec::new() }
    }

    /// Returns the link to the node that should handle a key.
    pub(super) fn link(&mut self, nodes: &Nodes, key: &str, is_read: bool) -> &mut Link {
        let choice = nodes.nodes_for(key, is_read, self.has_failed);
        let endpoint = &choice[self.turn % choice.len()];
        let known = self.links.iter().position(|link| link.endpoint() == endpoint);
        let index = known.unwrap_or_else(|| {
            self.links.push(Link::new(endpoint.clone(), nodes.access.clone()));
            self.links.len() - 1
        });
        &mut self.links[index]
    }

    /// Fails over to the next node.
    pub(super) fn fail_over(&mut self) {
        (self.turn, self.has_failed) = (self.turn + 1, true);
        self.links.clear();
    }
}
