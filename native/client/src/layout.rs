//! The client's cached layout. It only saves a hop: every node forwards requests for keys that it does not own.

use std::time::Duration;

use bytes::Bytes;
use hyper::Request;

use crate::api::RingResponse;
use crate::error::Error;
use crate::names::position;
use crate::transport::{Connection, ConnectionError, Endpoint};

/// The path and query for fetching the ring.
const TARGET: &str = "/api/v1/ring?replicas=true";

/// The ring, as reported by a node.
#[derive(Debug, Default)]
pub struct Layout {
    pub(crate) version: u64,
    /// The addresses of the nodes.
    pub(crate) nodes: Vec<(String, Endpoint)>,
    /// The tokens, sorted by hash. Each lists the owners of the range that ends at it.
    tokens: Vec<(u32, Vec<Endpoint>)>,
}

impl Layout {
    /// Fetches the layout from a node. The outer error is a transport failure, the inner one an error response or a
    /// malformed ring.
    pub async fn fetch(connection: &mut Connection, limit: Duration) -> Result<Result<Self, Error>, ConnectionError> {
        let response = connection.send(Request::builder().uri(TARGET), Bytes::new(), limit).await?;
        if !response.status.is_success() {
            return Ok(Err(Error::of_response(&response)));
        }
        let message = |error| format!("{} returned a malformed ring: {error}", connection.endpoint());
        Ok(serde_json::from_slice(&response.body).map(Self::of).map_err(|error| Error::not_understood(message(error))))
    }

    fn of(ring: RingResponse) -> Self {
        let RingResponse { layout_version: version, nodes, mut tokens, .. } = ring;
        let known: Vec<(String, Endpoint)> =
            nodes.into_iter().filter_map(|node| Some((node.node_id, node.address?.parse().ok()?))).collect();
        let endpoint = |node: &String| known.iter().find(|(id, _)| id == node).map(|(_, endpoint)| endpoint.clone());
        tokens.sort_by_key(|token| token.hash);
        let tokens =
            tokens.iter().map(|token| (token.hash, token.replicas.iter().flatten().filter_map(endpoint).collect()));
        Self { version, tokens: tokens.collect(), nodes: known }
    }

    /// Returns the address of a node.
    pub(crate) fn endpoint_of(&self, node: &str) -> Option<&Endpoint> {
        self.nodes.iter().find(|(id, _)| id == node).map(|(_, endpoint)| endpoint)
    }

    /// Returns the addresses of all nodes.
    pub fn endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        self.nodes.iter().map(|(_, endpoint)| endpoint)
    }

    /// Forgets an address.
    pub fn remove(&mut self, address: &Endpoint) {
        self.nodes.retain(|(_, endpoint)| endpoint != address);
        self.tokens.iter_mut().for_each(|(_, owners)| owners.retain(|owner| owner != address));
    }

    /// Returns the owners of a key, in preference order.
    #[must_use]
    pub fn replicas_of(&self, key: &str) -> &[Endpoint] {
        let at = position(key);
        let next = self.tokens.partition_point(|(hash, _)| *hash < at);
        self.tokens.get(next).or_else(|| self.tokens.first()).map_or(&[], |(_, replicas)| replicas)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{RingOwner, RingToken};

    #[test]
    fn a_key_belongs_to_the_next_token_and_the_ring_wraps_around() {
        let key = "cart";
        let at = position(key);
        let owner = |id: &str, address: Option<&str>| RingOwner {
            node_id: id.into(),
            address: address.map(Into::into),
            ..RingOwner::default()
        };
        let token = |hash, replicas: [&str; 2]| RingToken {
            hash,
            replicas: Some(replicas.map(Into::into).into()),
            ..RingToken::default()
        };
        let ring = |hashes: [u32; 2]| {
            let nodes = vec![owner("a", Some("a:1")), owner("b", Some("b:1")), owner("c", None)];
            let tokens = vec![token(hashes[0], ["a", "c"]), token(hashes[1], ["b", "a"])];
            Layout::of(RingResponse { nodes, tokens, ..RingResponse::default() })
        };
        for (hashes, expected) in [
            ([at - 1, at + 1], vec!["b:1", "a:1"]),
            ([at, at + 1], vec!["a:1"]),
            ([at - 2, at - 1], vec!["a:1"]),
            ([at + 2, at + 1], vec!["b:1", "a:1"]),
        ] {
            let layout = ring(hashes);
            let found: Vec<&str> = layout.replicas_of(key).iter().map(AsRef::as_ref).collect();
            assert_eq!(found, expected, "{hashes:?}");
        }
        assert!(Layout::default().replicas_of(key).is_empty());
    }
}
