//! Discovery for cluster clients: `CLUSTER` and its subcommands.
//!
//! Every node serves every key, so the cluster is described as one shard: one live node has all slots, and the others are
//! its replicas. Clients send `SCAN`, `KEYS` and `DBSIZE` to each primary and combine the results, so several primaries
//! would multiply them. The primary is chosen by rendezvous hashing of the client's address: hosts spread over the
//! nodes, and all nodes give one host the same response.

use std::cmp::Reverse;
use std::fmt::Write as _;

use quorate_core::id::NodeId;
use quorate_core::membership::{Member, State};
use quorate_redis::{Error, Reply};
use sha2::{Digest as _, Sha256};
use xxhash_rust::xxh3::xxh3_64;

use super::command::{Call, ServerCommand};
use super::service::{Port, Service};
use super::session::Session;
use super::subcommand;
use crate::server::config::{REDIS_EVENTUAL_PORT_TAG, REDIS_PORT_TAG};

pub(super) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::asynchronous("cluster", -2, |call| Box::pin(cluster(call))),
    // A replica serves every command, with the same guarantees as the primary.
    ServerCommand::sync("readonly", 1, |_| Ok(Reply::OK)),
    ServerCommand::sync("readwrite", 1, |_| Ok(Reply::OK)),
];

const SUBCOMMANDS: &[(&str, i8)] =
    &[("info", 2), ("keyslot", 3), ("myid", 2), ("nodes", 2), ("shards", 2), ("slots", 2)];
/// The number of hash slots in Redis Cluster.
const SLOTS: u16 = 16_384;

/// A live node that has the client's kind of port.
struct Endpoint {
    id: String,
    host: String,
    port: u16,
    /// The port on which it talks to other nodes.
    peer_port: u16,
}

async fn cluster(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let own_id = node_id(&service.settings.node_id);
    let name = subcommand::find("cluster", SUBCOMMANDS, args)?;
    match name {
        "keyslot" => return Ok(Reply::Integer(key_slot(&args[2]).into())),
        "myid" => return Ok(Reply::text(own_id)),
        _ => {}
    }
    let endpoints = endpoints(service, session).await?;
    let primary = endpoints.first().ok_or(Error::fixed("CLUSTERDOWN this node is stopping"))?;
    Ok(match name {
        "slots" => slots(&endpoints),
        "shards" => shards(&endpoints, service.settings.tls.is_some()),
        "nodes" => nodes(&endpoints, &primary.id, &own_id),
        _ => info(endpoints.len()),
    })
}

/// Returns the live nodes, the client's primary first. Gossip needs seconds to suspect a crashed node, but its
/// connections break at once.
async fn endpoints(service: &Service, session: &Session) -> Result<Vec<Endpoint>, Error> {
    let members = service.runtime.node(|node| {
        let alive = node.membership().members().filter(|known| known.member.state == State::Alive);
        alive.map(|known| known.member.clone()).collect::<Vec<_>>()
    });
    let members = members.await.map_err(|error| Error(format!("TRYAGAIN {error}").into()))?;
    let is_up = |node: &NodeId| *node == service.settings.node_id || service.runtime.is_connected(node);
    let up = members.iter().filter(|member| is_up(&member.node));
    let mut endpoints: Vec<_> = up.filter_map(|member| endpoint(member, session.port)).collect();
    let client = session.client.address.ip().to_canonical();
    endpoints.sort_by_cached_key(|endpoint| Reverse(xxh3_64(format!("{client} {}", endpoint.id).as_bytes())));
    Ok(endpoints)
}

fn endpoint(member: &Member, port: Port) -> Option<Endpoint> {
    let tag = match port {
        Port::Strong => REDIS_PORT_TAG,
        Port::Eventual => REDIS_EVENTUAL_PORT_TAG,
    };
    let (host, peer_port) = member.address.as_str().rsplit_once(':')?;
    Some(Endpoint {
        id: node_id(&member.node),
        host: host.trim_matches(['[', ']']).into(),
        port: member.tags.get(tag)?.parse().ok()?,
        peer_port: peer_port.parse().ok()?,
    })
}

/// Returns a node's id in Redis's form: 40 hexadecimal digits.
fn node_id(node: &NodeId) -> String {
    Sha256::digest(node.as_str()).iter().take(20).fold(String::new(), |mut id, byte| {
        write!(id, "{byte:02x}").expect("a string grows");
        id
    })
}

fn slot_range() -> [Reply; 2] {
    [Reply::Integer(0), Reply::Integer((SLOTS - 1).into())]
}

fn slots(endpoints: &[Endpoint]) -> Reply {
    let node = |Endpoint { id, host, port, .. }: &Endpoint| {
        Reply::Array(vec![Reply::text(host), Reply::Integer((*port).into()), Reply::text(id), Reply::Map(Vec::new())])
    };
    Reply::Array(vec![Reply::Array(slot_range().into_iter().chain(endpoints.iter().map(node)).collect())])
}

fn shards(endpoints: &[Endpoint], has_tls: bool) -> Reply {
    let map = |fields: Vec<(&str, Reply)>| {
        Reply::Map(fields.into_iter().map(|(name, value)| (Reply::text(name), value)).collect())
    };
    let node = |(index, Endpoint { id, host, port, .. }): (usize, &Endpoint)| {
        map(vec![
            ("id", Reply::text(id)),
            (if has_tls { "tls-port" } else { "port" }, Reply::Integer((*port).into())),
            ("ip", Reply::text(host)),
            ("endpoint", Reply::text(host)),
            ("role", Reply::text(if index == 0 { "master" } else { "replica" })),
            ("replication-offset", Reply::Integer(0)),
            ("health", Reply::text("online")),
        ])
    };
    let nodes = Reply::Array(endpoints.iter().enumerate().map(node).collect());
    Reply::Array(vec![map(vec![("slots", Reply::Array(slot_range().into())), ("nodes", nodes)])])
}

fn nodes(endpoints: &[Endpoint], primary_id: &str, own_id: &str) -> Reply {
    let line = |Endpoint { id, host, port, peer_port }: &Endpoint| {
        let myself = if id == own_id { "myself," } else { "" };
        let role = match id == primary_id {
            true => format!("master - 0 0 1 connected 0-{}", SLOTS - 1),
            false => format!("slave {primary_id} 0 0 1 connected"),
        };
        format!("{id} {host}:{port}@{peer_port} {myself}{role}\n")
    };
    Reply::Verbatim(endpoints.iter().map(line).collect::<String>().into())
}

fn info(nodes: usize) -> Reply {
    let text = format!(
        "cluster_state:ok\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{SLOTS}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:0\r\ncluster_known_nodes:{nodes}\r\ncluster_size:1\r\ncluster_current_epoch:1\r\n\
         cluster_my_epoch:1\r\n"
    );
    Reply::Verbatim(text.into())
}

/// Returns the slot of a key: the CRC-16/XMODEM of its hash tag, or else of the whole key.
fn key_slot(key: &[u8]) -> u16 {
    let after_brace = key.splitn(2, |byte| *byte == b'{').nth(1);
    let tag = after_brace.and_then(|rest| rest.get(..rest.iter().position(|byte| *byte == b'}')?));
    let shift = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    let hashed = tag.filter(|tag| !tag.is_empty()).unwrap_or(key);
    hashed.iter().fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(*byte) << 8), shift)) % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_the_checksum_of_the_first_hash_tag() {
        assert_eq!(key_slot(b"123456789"), 0x31c3, "the check value of CRC-16/XMODEM");
        for (key, hashed) in [("a{b}c", "b"), ("{a}{b}", "a"), ("}{{a}}", "{a")] {
            assert_eq!(key_slot(key.as_bytes()), key_slot(hashed.as_bytes()), "{key}");
        }
        for key in ["{}{a}", "{a", "a}"] {
            assert!(![key_slot(b""), key_slot(b"a")].contains(&key_slot(key.as_bytes())), "{key}");
        }
    }
}
