//! Where the operations of a connection go: to one endpoint until it fails, then to the next; or straight to a node that holds the
//! key, and writes of strong keys to their leader, as `quorate::Client` sends them. Never sends an operation.

use quorate_core::id::Key;

use super::link::Link;
use super::{BenchError, TRY_TIMEOUT};
use crate::client::{Access, DATA, Error, Group, Layout, STRONG_DATA, Session, TryError};
use crate::config::Endpoint;

/// The nodes under load.
#[derive(Debug)]
pub(super) struct Nodes {
    endpoints: Vec<Endpoint>,
    access: Access,
    /// True if the load is for strong keys.
    is_strong: bool,
    /// Who holds which key, where that matters.
    layout: Option<Layout>,
    /// The leader of the strong keys, where that matters.
    leader: Option<Endpoint>,
}

impl Nodes {
    pub(super) const fn new(endpoints: Vec<Endpoint>, access: Access, is_strong: bool) -> Self {
        Self { endpoints, access, is_strong, layout: None, leader: None }
    }

    /// The path that the names of keys follow.
    pub(super) const fn directory(&self) -> &'static str {
        if self.is_strong { STRONG_DATA } else { DATA }
    }

    /// Learns who holds which key, so that operations go straight there.
    ///
    /// # Errors
    /// Why the last endpoint did not say it.
    pub(super) async fn learn(mut self) -> Result<Self, BenchError> {
        let mut failure = String::from("there is no endpoint");
        for endpoint in &self.endpoints {
            match self.ask(endpoint).await {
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

    async fn ask(&self, endpoint: &Endpoint) -> Result<Result<(Layout, Option<Endpoint>), Error>, TryError> {
        let mut session = Session::with_access(endpoint.clone(), self.access.clone());
        let layout = match Layout::ask(&mut session, TRY_TIMEOUT).await? {
            Ok(layout) if self.is_strong => layout,
            told => return Ok(told.map(|layout| (layout, None))),
        };
        let group = Group::ask(&mut session, &layout, TRY_TIMEOUT).await?;
        Ok(group.map(|group| (layout, group.leader)))
    }

    /// The nodes that a connection asks about a key. Strong writes go to the leader, until a failure says that another node may lead.
    fn nodes_for(&self, key: &str, is_read: bool, has_failed: bool) -> &[Endpoint] {
        if self.is_strong {
            let leader = self.leader.as_ref().filter(|_| !is_read && !has_failed);
            return leader.map_or(&self.endpoints, std::slice::from_ref);
        }
        let holders =
            self.layout.as_ref().map_or(&[][..], |layout| layout.replicas_of(&Key::new(key).expect("a good key")));
        if holders.is_empty() { &self.endpoints } else { holders }
    }
}

/// The way of one connection.
pub(super) struct Route {
    /// Which of those who may be asked is, round and round.
    turn: usize,
    /// True after a failure.
    has_failed: bool,
    /// One to each node that was asked.
    links: Vec<Link>,
}

impl Route {
    /// Connections with other turns begin at other nodes.
    pub(super) const fn new(turn: usize) -> Self {
        Self { turn, has_failed: false, links: Vec::new() }
    }

    /// The connection to the node that is asked about a key.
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

    /// The one that was asked last has failed: the next one is asked.
    pub(super) fn go_on(&mut self) {
        (self.turn, self.has_failed) = (self.turn + 1, true);
        self.links.clear();
    }
}
