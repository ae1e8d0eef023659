//! Discovery for cluster clients: `CLUSTER` and its subcommands.
//!
//! Every node serves every key, so the cluster is described as one shard: one live node has all slots, and the others are
//! its replicas. Clients send `SCAN`, `KEYS` and `DBSIZE` to each primary and combine the results, so several primaries
//! would multiply them. The primary is chosen by rendezvous hashing of the client's address: hosts spread over the
//! nodes, and all nodes give one host the same response. Only phpredis gets further primaries: see `standby`.
//!
//! A node that has lost its quorum cannot know which nodes work. It refuses discovery, so that clients ask the next one.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write as _;

use bytes::Bytes;
use quorate_core::membership::{Member, State};
use quorate_redis::{Error, Protocol, Reply};
use sha2::{Digest as _, Sha256};
use xxhash_rust::xxh3::xxh3_64;

use super::command::{Call, ServerCommand};
use super::subcommand;
use crate::redis::port::Port;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

pub(crate) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::asynchronous("cluster", -2, |call| Box::pin(cluster(call))),
    // A replica serves every command, with the same guarantees as the primary.
    ServerCommand::sync("readonly", 1, |_| Ok(Reply::OK)),
    ServerCommand::sync("readwrite", 1, |_| Ok(Reply::OK)),
];

const SUBCOMMANDS: &[(&str, i8)] =
    &[("info", 2), ("keyslot", 3), ("myid", 2), ("nodes", 2), ("shards", 2), ("slots", 2)];
/// The number of hash slots in Redis Cluster.
const SLOTS: u16 = 16_384;
/// The most standby ports of replicas that a client gets.
const STANDBYS_MAX: usize = 2;

/// A node that has the client's kind of port.
struct Endpoint {
    id: String,
    host: String,
    port: u16,
    /// The port on which it talks to other nodes.
    peer_port: u16,
    standby_port: Option<u16>,
    is_up: bool,
}

async fn cluster(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let own_id = node_id(service.settings.node_id.as_str());
    let name = subcommand::find("cluster", SUBCOMMANDS, args)?;
    match name {
        "keyslot" => return Ok(Reply::Integer(key_slot(&args[2]).into())),
        "myid" => return Ok(Reply::text(own_id)),
        _ => {}
    }
    let endpoints = endpoints(service, session).await?;
    let quorum = service.check_quorum(session.port).await;
    if name == "info" {
        return Ok(info(endpoints.len(), quorum.is_ok()));
    }
    quorum?;
    let primary = endpoints.first().ok_or(Error::fixed("CLUSTERDOWN this node is stopping"))?;
    Ok(match name {
        "slots" => slots(&endpoints, may_be_phpredis(session, args)),
        "shards" => shards(&endpoints, service.settings.tls.is_some()),
        _ => nodes(&endpoints, &primary.id, &own_id),
    })
}

/// Unlike phpredis, most clients name themselves or write commands in lower case. They are spared the standby ports,
/// which a firewall may block and which would split their pipelines. Either response is valid for any client.
fn may_be_phpredis(session: &Session, args: &[Bytes]) -> bool {
    let details = session.client.details();
    args[0] == "CLUSTER"
        && session.protocol == Protocol::Resp2
        && details.name.is_empty()
        && details.library_name.is_empty()
}

/// Returns the one slot of a node's standby port.
fn standby_slot(id: &str) -> u16 {
    key_slot(id.as_bytes())
}

/// Redirects a key that this node's standby port does not serve. The client must know the target as a replica. It knows
/// this node and the one whose standby has the slot, and the one with the lower rank is not its primary.
pub(crate) async fn check_standby_slot(service: &Service, session: &Session, key: &[u8]) -> Result<(), Error> {
    let (slot, own_id) = (key_slot(key), node_id(service.settings.node_id.as_str()));
    if slot == standby_slot(&own_id) {
        return Ok(());
    }
    let members =
        service.runtime.node(|node| node.membership().members().map(|known| known.member.clone()).collect::<Vec<_>>());
    let members = members.await.map_err(|error| Error(format!("TRYAGAIN {error}").into()))?;
    let all = members.iter().filter_map(|member| endpoint(member, session.port, true));
    let target =
        all.filter(|one| one.id == own_id || standby_slot(&one.id) == slot).min_by_key(|one| rank(session, one));
    target.map_or(Ok(()), |Endpoint { host, port, .. }| Err(Error(format!("MOVED {slot} {host}:{port}").into())))
}

/// The live node with the highest rank is the client's primary.
fn rank(session: &Session, endpoint: &Endpoint) -> u64 {
    xxh3_64(format!("{} {}", session.client.address.ip().to_canonical(), endpoint.id).as_bytes())
}

/// Returns the live nodes of this region, the client's primary first. Gossip needs seconds to suspect a crashed node, but its
/// connections break at once. A minority also names the other owners, because clients forget the nodes that it omits.
async fn endpoints(service: &Service, session: &Session) -> Result<Vec<Endpoint>, Error> {
    let members = service.runtime.node(|node| {
        let remote = node.remote_members();
        let members = node.membership().members().map(|known| known.member.clone());
        members
            .filter(|member| !remote.contains(&member.node))
            .filter(|member| member.state == State::Alive || node.rings().layout().is_owner(&member.node))
            .collect::<Vec<_>>()
    });
    let members = members.await.map_err(|error| Error(format!("TRYAGAIN {error}").into()))?;
    let is_up = |Member { node, state, .. }: &Member| {
        *state == State::Alive && (*node == service.settings.node_id || service.runtime.is_connected(node))
    };
    let members: Vec<_> = members.iter().map(|member| (member, is_up(member))).collect();
    let is_minority = 2 * members.iter().filter(|(_, is_up)| *is_up).count() <= members.len();
    let named = members.into_iter().filter(|(_, is_up)| *is_up || is_minority);
    let mut endpoints: Vec<_> = named.filter_map(|(member, is_up)| endpoint(member, session.port, is_up)).collect();
    endpoints.sort_by_cached_key(|one| Reverse((one.is_up, rank(session, one))));
    Ok(endpoints)
}

fn endpoint(member: &Member, port: Port, is_up: bool) -> Option<Endpoint> {
    let (host, peer_port) = member.address.as_str().rsplit_once(':')?;
    let number = |tag: &str| member.tags.get(tag)?.parse().ok();
    Some(Endpoint {
        id: node_id(member.node.as_str()),
        host: host.trim_matches(['[', ']']).into(),
        port: number(port.tag())?,
        peer_port: peer_port.parse().ok()?,
        standby_port: number(port.standby_tag()),
        is_up,
    })
}

/// Returns a node's id in Redis's form: 40 hexadecimal digits.
fn node_id(name: &str) -> String {
    Sha256::digest(name).iter().take(20).fold(String::new(), |mut id, byte| {
        write!(id, "{byte:02x}").expect("a string grows");
        id
    })
}

fn slot_range(first: u16, last: u16) -> [Reply; 2] {
    [first, last].map(|slot| Reply::Integer(slot.into()))
}

/// Returns the standbys in the order in which the client should try them. The primary's own comes last: it makes the
/// client reload the slots when the others have failed.
fn standbys(endpoints: &[Endpoint]) -> Vec<(&Endpoint, u16)> {
    let all = endpoints.iter().map(|one| Some((one, one.standby_port.filter(|_| one.is_up)?)));
    let mut standbys: Vec<_> = all.clone().skip(1).flatten().take(STANDBYS_MAX).collect();
    if !standbys.is_empty() {
        standbys.extend(all.take(1).flatten());
    }
    standbys
}

fn slots(endpoints: &[Endpoint], has_standbys: bool) -> Reply {
    let node = |host: &str, port: u16, id: &str| {
        Reply::Array(vec![Reply::text(host), Reply::Integer(port.into()), Reply::text(id), Reply::Map(Vec::new())])
    };
    let nodes = || endpoints.iter().map(|one| node(&one.host, one.port, &one.id));
    let (mut ranges, mut taken, mut first) = (Vec::new(), BTreeSet::new(), 0);
    for (one, port) in standbys(endpoints) {
        let slot = standby_slot(&one.id);
        if has_standbys && taken.insert(slot) {
            let nodes = std::iter::once(node(&one.host, port, &node_id(&one.id))).chain(nodes().skip(1));
            ranges.push(Reply::Array(slot_range(slot, slot).into_iter().chain(nodes).collect()));
        }
    }
    for end in taken.into_iter().chain([SLOTS]) {
        if first < end {
            ranges.push(Reply::Array(slot_range(first, end - 1).into_iter().chain(nodes()).collect()));
        }
        first = end + 1;
    }
    Reply::Array(ranges)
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
    Reply::Array(vec![map(vec![("slots", Reply::Array(slot_range(0, SLOTS - 1).into())), ("nodes", nodes)])])
}

fn nodes(endpoints: &[Endpoint], primary_id: &str, own_id: &str) -> Reply {
    let line = |Endpoint { id, host, port, peer_port, .. }: &Endpoint| {
        let myself = if id == own_id { "myself," } else { "" };
        let role = match id == primary_id {
            true => format!("master - 0 0 1 connected 0-{}", SLOTS - 1),
            false => format!("slave {primary_id} 0 0 1 connected"),
        };
        format!("{id} {host}:{port}@{peer_port} {myself}{role}\n")
    };
    Reply::Verbatim(endpoints.iter().map(line).collect::<String>().into())
}

fn info(nodes: usize, has_quorum: bool) -> Reply {
    let (state, served, failed) = if has_quorum { ("ok", SLOTS, 0) } else { ("fail", 0, SLOTS) };
    let text = format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{served}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:{failed}\r\ncluster_known_nodes:{nodes}\r\ncluster_size:1\r\ncluster_current_epoch:1\r\n\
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
