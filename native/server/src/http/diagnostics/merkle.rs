//! Diagnostic routes that show this node's Merkle trees and compare them with another node's. They repair nothing:
//! anti-entropy does that, and `anti_entropy` in the status counts its repairs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use hyper::{HeaderMap, Uri};
use quorate_api::{MerkleCompareResponse, MerkleRange, MerkleTree, MerkleTreeNode, MerkleTreeResponse};
use quorate_core::error::RequestError;
use quorate_core::hash::{Position, SLICES, Slice};
use quorate_core::id::{Address, Key, NodeId};
use quorate_core::merkle::{ARITY, DEPTH, TreeNode};
use quorate_core::shard::Shard;
use quorate_core::storage::StorageError;
use quorate_core::view::{MerkleNodeView, MerkleView};
use tokio::time::sleep;

use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::cluster_id::authorization;

/// The default number of levels shown below the roots.
const DEPTH_DEFAULT: u64 = 1;
/// The level at which two nodes are compared first, just above the leaves: 256 parts per slice, 16,384 in the ring.
const COMPARED_LEVEL: u8 = DEPTH - 1;
/// The most parts to inspect and keys to list. Beyond that, the result is marked incomplete.
const PARTS_MAX: usize = 256;
const KEYS_MAX: usize = 1_000;
/// The number of parts that a shard reads between two client requests.
const PARTS_PER_READ: usize = 16;
/// The delay before rechecking a key. It exceeds the replication time, so a write in flight is not reported as a
/// difference.
const RECHECK_DELAY: Duration = Duration::from_millis(500);
/// The path prefix of the comparison route.
const COMPARE: &str = "/api/v1/merkle-tree/compare/";

/// A part of a slice, `SLICE.NUMBER`: a tree node at the compared level.
type Part = (u8, u16);
/// Digests by part or by key.
type Digests<K> = BTreeMap<K, String>;
/// The response to a request with `shared_with`.
type SharedDigests = MerkleTreeResponse<Digests<Key>>;

/// Returns the Merkle trees down to a given depth.
pub(crate) async fn tree(State(app): State<Arc<App>>, uri: Uri, headers: HeaderMap) -> Result<Response, ApiError> {
    let query = Query::of(&uri)?;
    let depth = query.number("depth")?.unwrap_or(DEPTH_DEFAULT);
    let depth = u8::try_from(depth).ok().filter(|depth| *depth <= DEPTH);
    let depth = depth.ok_or_else(|| ApiError::invalid(format!("depth must be 0 to {DEPTH}")))?;
    let prefix = query.get("prefix").unwrap_or_default();
    let (first, last) = positions(prefix)?;
    let with = query.get("shared_with").map(NodeId::new).transpose()?;
    let slice = query.number("slice")?.map(parse_slice).transpose()?;
    let below = query.get("below").map(parse_parts).transpose()?;
    if slice.is_some() && (with.is_none() || below.is_some()) {
        return Err(ApiError::invalid("slice requires shared_with, and cannot be combined with below"));
    }
    let relayed = app.relay_with_texts(&uri, &headers, &["depth", "slice"], &["prefix", "shared_with", "below"]);
    if let Some(response) = relayed.await? {
        return Ok(response);
    }
    match (with, slice) {
        (Some(with), Some(slice)) => shared_tree(&app, with, slice, depth).await,
        (Some(with), None) => shared(&app, &with, below).await,
        (None, _) => own_trees(&app, prefix, (first, last), depth).await,
    }
}

/// Returns the trees over all keys between two positions, which `prefix` has selected.
async fn own_trees(
    app: &App,
    prefix: &str,
    (first, last): (Position, Position),
    depth: u8,
) -> Result<Response, ApiError> {
    let slices = first.slice().number()..=last.slice().number();
    let wanted: Vec<Slice> = Slice::all().filter(|slice| slices.contains(&slice.number())).collect();
    let look = move |shard: &Shard<_>| {
        wanted.iter().filter_map(|slice| shard.merkle_view(*slice, depth)).collect::<Vec<MerkleView>>()
    };
    let mut trees: Vec<MerkleView> = app.runtime.shards(look).await?.into_iter().flatten().collect();
    trees.sort_by_key(|tree| tree.slice);
    for tree in &mut trees {
        let slice = Slice::try_from(tree.slice).expect("a valid slice");
        tree.nodes.retain(|node| {
            let range = TreeNode::try_from((node.level, node.index)).expect("a valid tree node").range(slice);
            range.first <= last && range.last >= first
        });
    }
    // Omit empty trees.
    trees.retain(|tree| !tree.whole || tree.nodes.iter().any(|node| node.keys > 0));
    let roots = || trees.iter().filter_map(|tree| tree.nodes.first().filter(|node| node.level == 0));
    Ok(response::json(&MerkleTreeResponse {
        node_id: app.settings.node_id.to_string(),
        depth: Some(depth),
        prefix: Some(prefix.into()),
        keys: Some(roots().map(|root| root.keys).sum::<u64>()),
        digest: Some(format!("{:032x}", roots().map(hash_of).fold(0, u128::wrapping_add))),
        trees: Some(trees.into_iter().map(merkle_tree).collect()),
        ..MerkleTreeResponse::default()
    }))
}

fn merkle_tree(MerkleView { slice, whole, nodes }: MerkleView) -> MerkleTree {
    let node = |MerkleNodeView { level, index, digest, keys }| MerkleTreeNode { level, index, digest, keys };
    MerkleTree { slice, whole, nodes: nodes.into_iter().map(node).collect() }
}

/// Parses a tree node's digest. Digests are sums of hashes, so they can be added up.
fn hash_of(node: &MerkleNodeView) -> u128 {
    u128::from_str_radix(&node.digest, 16).expect("digests are hexadecimal")
}

/// Returns the first and last position with a hexadecimal prefix.
fn positions(prefix: &str) -> Result<(Position, Position), ApiError> {
    if prefix.len() > 16 || !prefix.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(ApiError::invalid(format!("prefix must be up to 16 hexadecimal digits, not {prefix:?}")));
    }
    let end = |digit: char| {
        let digits = format!("{prefix}{}", digit.to_string().repeat(16 - prefix.len()));
        Position(u64::from_str_radix(&digits, 16).expect("16 digits"))
    };
    Ok((end('0'), end('f')))
}

/// Returns the tree of one slice over the ranges that both nodes own, which is what anti-entropy compares.
async fn shared_tree(app: &App, with: NodeId, slice: Slice, depth: u8) -> Result<Response, ApiError> {
    let shared_with = Some(with.to_string());
    let trees = app.runtime.shards(move |shard| shard.shared_merkle_view(&with, slice)).await?;
    let tree = trees.into_iter().flatten().next();
    let mut tree = tree.ok_or_else(|| ApiError::not_ready(format!("cannot read slice {}", slice.number())))?;
    tree.nodes.retain(|node| node.level <= depth);
    Ok(response::json(&SharedDigests {
        node_id: app.settings.node_id.to_string(),
        depth: Some(depth),
        trees: Some(vec![merkle_tree(tree)]),
        shared_with,
        ..SharedDigests::default()
    }))
}

/// Returns the digests that another node requests for a comparison.
async fn shared(app: &App, with: &NodeId, below: Option<BTreeSet<Part>>) -> Result<Response, ApiError> {
    let node_id = app.settings.node_id.to_string();
    let shared_with = Some(with.to_string());
    let shared = SharedDigests { node_id, shared_with, ..SharedDigests::default() };
    let Some(parts) = below else {
        let parts = app.shared_parts(with).await?.into_iter().map(|(part, digest)| (part_text(part), digest));
        return Ok(response::json(&SharedDigests { parts: Some(parts.collect()), ..shared }));
    };
    Ok(response::json(&SharedDigests { keys: Some(app.shared_keys(with, parts).await?), ..shared }))
}

fn parse_slice(number: u64) -> Result<Slice, ApiError> {
    let slice = u8::try_from(number).ok().and_then(|number| Slice::try_from(number).ok());
    slice.ok_or_else(|| ApiError::invalid(format!("slice must be 0 to {}", SLICES - 1)))
}

fn parse_parts(below: &str) -> Result<BTreeSet<Part>, ApiError> {
    let malformed =
        || ApiError::invalid(format!("below must be a comma-separated list of SLICE.NUMBER, not {below:?}"));
    let parts: BTreeSet<Part> = below.split(',').map(parse_part).collect::<Option<_>>().ok_or_else(malformed)?;
    if parts.len() > PARTS_MAX {
        return Err(ApiError::invalid(format!("below must list at most {PARTS_MAX} parts")));
    }
    Ok(parts)
}

fn part_text((slice, number): Part) -> String {
    format!("{slice}.{number}")
}

fn parse_part(text: &str) -> Option<Part> {
    let (slice, number) = text.split_once('.')?;
    let part = (slice.parse().ok()?, number.parse().ok()?);
    place_of(part).map(|_| part)
}

fn place_of((slice, number): Part) -> Option<(Slice, TreeNode)> {
    Some((Slice::try_from(slice).ok()?, TreeNode::try_from((COMPARED_LEVEL, number)).ok()?))
}

/// Compares the ranges that this node shares with another, down to the keys.
pub(crate) async fn compare(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let name = request.uri().path().strip_prefix(COMPARE).unwrap_or_default();
    let other = NodeId::new(name)?;
    if other == app.settings.node_id {
        return Err(ApiError::invalid(format!("{other} is this node: specify another node to compare with")));
    }
    let wanted = other.clone();
    let found = app.runtime.node(move |node| {
        let known = node.membership().member(&wanted).map(|known| known.member.address.clone());
        (known, node.rings().id.version)
    });
    let (address, layout_version) = found.await?;
    let address = address.ok_or_else(|| ApiError::not_found(format!("{other} is not a member of this cluster")))?;
    let token = authorization(request.headers());
    let mut peer = Peer { app: &app, node: &other, address, authorization: token.as_deref(), bytes: 0 };
    let ours = app.shared_parts(&other).await?;
    let theirs = peer.parts().await?;
    let parts = differing(&ours, &theirs);
    let looked: BTreeSet<Part> = parts.iter().copied().take(PARTS_MAX).collect();
    let mut keys = BTreeSet::new();
    if !looked.is_empty() {
        let first = peer.differing_keys(&looked).await?;
        sleep(RECHECK_DELAY).await;
        keys = peer.differing_keys(&looked).await?;
        keys.retain(|key| first.contains(key));
    }
    let still: BTreeSet<Part> = keys.iter().map(part_of).collect();
    let is_complete = parts.len() <= PARTS_MAX && keys.len() <= KEYS_MAX;
    Ok(response::json(&MerkleCompareResponse {
        node_id: app.settings.node_id.to_string(),
        compared_with: other.to_string(),
        layout_version,
        identical: still.is_empty() && is_complete,
        differing_ranges: still.into_iter().map(range_of).collect(),
        differing_keys: keys.iter().take(KEYS_MAX).map(|key| key.as_str().into()).collect(),
        complete: is_complete,
        bytes_exchanged: peer.bytes,
    }))
}

fn part_of(key: &Key) -> Part {
    let at = Position::of(key);
    (at.slice().number(), TreeNode::leaf_at(at).index() / ARITY)
}

fn range_of(part: Part) -> MerkleRange {
    let (slice, node) = place_of(part).expect("a valid part");
    let range = node.range(slice);
    MerkleRange { first: format!("{:016x}", range.first.0), last: format!("{:016x}", range.last.0) }
}

/// Returns the entries that differ, or that only one side has.
fn differing<K: Ord + Clone>(ours: &Digests<K>, theirs: &Digests<K>) -> BTreeSet<K> {
    let both = ours.keys().chain(theirs.keys());
    both.filter(|of| ours.get(of) != theirs.get(of)).cloned().collect()
}

/// The other node of a comparison.
struct Peer<'a> {
    app: &'a App,
    node: &'a NodeId,
    address: Address,
    authorization: Option<&'a str>,
    /// The total bytes exchanged with it.
    bytes: usize,
}

impl Peer<'_> {
    async fn fetch(&mut self, more: &str) -> Result<SharedDigests, ApiError> {
        let target = format!("/api/v1/merkle-tree?shared_with={}{more}", self.app.settings.node_id);
        let fetched = self.app.query_member(&self.address, &target, self.authorization).await;
        let (digests, bytes) =
            fetched.map_err(|reason| ApiError::not_ready(format!("cannot compare with {}: {reason}", self.node)))?;
        self.bytes += target.len() + bytes;
        Ok(digests)
    }

    async fn parts(&mut self) -> Result<Digests<Part>, ApiError> {
        let parts = self.fetch("").await?.parts.into_iter().flatten();
        Ok(parts.filter_map(|(part, digest)| Some((parse_part(&part)?, digest))).collect())
    }

    async fn differing_keys(&mut self, parts: &BTreeSet<Part>) -> Result<BTreeSet<Key>, ApiError> {
        let named: Vec<String> = parts.iter().copied().map(part_text).collect();
        let theirs = self.fetch(&format!("&below={}", named.join(","))).await?.keys.unwrap_or_default();
        Ok(differing(&self.app.shared_keys(self.node, parts.clone()).await?, &theirs))
    }
}

impl App {
    async fn shared_parts(&self, with: &NodeId) -> Result<Digests<Part>, ApiError> {
        let with = with.clone();
        let parts = self.runtime.shards(move |shard| shard.shared_parts(&with, COMPARED_LEVEL)).await?;
        let mut digests = Digests::new();
        for part in parts {
            let named = part.map_err(RequestError::Storage)?.into_iter();
            digests.extend(named.map(|(slice, node, sum)| ((slice.number(), node.index()), digest(sum.digest().0))));
        }
        Ok(digests)
    }

    async fn shared_keys(&self, with: &NodeId, parts: BTreeSet<Part>) -> Result<Digests<Key>, ApiError> {
        let mut digests = Digests::new();
        let places: Vec<_> = parts.into_iter().filter_map(place_of).collect();
        // Read in small chunks: a shard reads a part's rows with all their values, and must serve requests in between.
        for some in places.chunks(PARTS_PER_READ) {
            let with = with.clone();
            let some = some.to_vec();
            let look = move |shard: &Shard<_>| {
                let keys = some.iter().map(|(slice, node)| shard.shared_keys(&with, *slice, *node));
                keys.collect::<Result<Vec<_>, StorageError>>()
            };
            for keys in self.runtime.shards(look).await? {
                let keys = keys.map_err(RequestError::Storage)?.into_iter().flatten();
                digests.extend(keys.map(|(key, found)| (key, digest(found.0))));
            }
        }
        Ok(digests)
    }
}

fn digest(number: u64) -> String {
    format!("{number:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_selects_a_range_of_the_ring() {
        assert_eq!(positions("").ok(), Some((Position::MIN, Position::MAX)));
        assert_eq!(positions("a").ok(), Some((Position(0xa << 60), Position((0xb << 60) - 1))));
        assert_eq!(positions("00000000000000Ff").ok(), Some((Position(255), Position(255))));
        assert!(positions("xyz").is_err() && positions("00000000000000000").is_err());
    }

    #[test]
    fn part_names_are_validated_and_every_key_lies_in_its_part() {
        for (text, expected) in
            [("0.0", Some((0, 0))), ("63.255", Some((63, 255))), ("64.0", None), ("0.256", None), ("1", None)]
        {
            assert_eq!(parse_part(text), expected, "{text}");
        }
        for name in ["a", "b", "cart", "user:7"] {
            let key = Key::new(name).expect("good");
            let (slice, node) = place_of(part_of(&key)).expect("a part");
            let (range, at) = (node.range(slice), Position::of(&key));
            assert!(range.first <= at && at <= range.last, "{name}");
        }
    }
}
