//! Read-only routes that report this node's view of the cluster: status, ring, probes and recent operations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use hyper::{HeaderMap, Uri};
use quorate_api::{
    AntiEntropyStatus, ClusterSummary, CollectionBlocker, CollectionStatus, HintCounts, LivenessResponse,
    MessageCounts, NodeWarning, OperationLogEntries, OperationLogEntry, ReadinessResponse, ReplicationStatus,
    RequestCounts, RingOwner, RingResponse, RingSummary, RingToken, StatusResponse, StorageStatus, StrongKeysSummary,
    VectorClock, VectorClockResponse,
};
use quorate_core::hash::Position;
use quorate_core::id::NodeId;
use quorate_core::layout::Rings;
use quorate_core::membership::{MemberEntry, State as MemberState};
use quorate_core::node::Node;
use quorate_core::ring::{Owner, Token};
use quorate_core::shard::Shard;
use quorate_core::storage::Storage as _;
use quorate_core::time::{Time, WallTime};
use quorate_core::view::{AntiEntropyView, TombstoneGcView};
use quorate_storage::Store;

use super::rebalancing;
use crate::diagnosis::{self, quorum, redundancy, regions, roster};
use crate::epoch;
use crate::http::common::convert::{percent, strings};
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::eventual::conflicts;
use crate::http::middleware::access::check_key;
use crate::http::{App, strong};
use crate::observability::trace::operation_text;
use crate::operations::Entry;

/// Returns the status of this node and the cluster.
pub(crate) async fn status(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    Ok(response::json(&status_of(&app).await?))
}

/// Collects this node's status.
pub(crate) async fn status_of(app: &App) -> Result<StatusResponse, ApiError> {
    let (id, counts, rings, has_quorum) = app
        .runtime
        .node(|node| (node.cluster(), roster::counts(node), node.rings().clone(), quorum::missing(node).is_none()))
        .await?;
    let not_ready = diagnosis::not_ready(&app.runtime).await?;
    let handed_over = app.runtime.node(Node::slices_handed_over).await?;
    let coordinated = app.runtime.shards(Shard::requests_in_flight).await?.into_iter().sum();
    let replication = rings.replication();
    let n = replication.n.get();
    let r = replication.r.get();
    let w = replication.w.get();
    let in_effect = (!rings.layout().is_empty()).then(|| redundancy::in_effect(rings.newest()));
    let [sent, dropped, received, malformed] = app.runtime.message_counts();
    let store = app.runtime.store();
    let corrupt_at = app.history().corrupt_at();
    let last_minute = app.history().last_minute();
    let given = app.given.get().cloned().unwrap_or_default();
    Ok(StatusResponse {
        node_id: app.settings.node_id.to_string(),
        version: crate::build::RELEASE.into(),
        commit: app.build.commit.into(),
        uptime_s: app.runtime.uptime().as_secs(),
        ready: not_ready.is_none(),
        not_ready_reason: not_ready,
        leaving: handed_over.is_some(),
        slices_handed_over: handed_over,
        cluster: ClusterSummary {
            id: id.map(|id| id.to_string()),
            name: app.settings.core.cluster.name.to_string(),
            level: rings.layout().cluster_version().number(),
            size: counts.alive + counts.suspect + counts.dead,
            alive: counts.alive,
            suspected: counts.suspect,
            dead: counts.dead,
        },
        replication: ReplicationStatus { n, r, w, in_effect, quorum_available: id.is_some() && has_quorum },
        affected: app.served().await?.affected_keys(),
        under_replicated: app.under_replicated().await?,
        unreachable: app.runtime.node(unreachable_members).await?,
        siblings: conflicts::summary(&app.runtime).await?,
        storage: StorageStatus {
            keys: store.keys(),
            bytes: store.disk_bytes(),
            engine: store.engine_name().into(),
            durability: store.durability().map(|durability| durability.to_string()),
            free_bytes: store.free_bytes(),
            full: !store.has_space(),
            corruption_s_ago: corrupt_at.map(|at| at.elapsed().as_secs()),
        },
        ring: RingSummary { layout_version: rings.id.version, virtual_nodes: rings.ring().tokens().len() },
        rebalancing: rebalancing::status(&app.runtime.node(Node::layout_snapshot).await?),
        strong_keys: strong_keys(app).await?,
        hints: hints(app).await?,
        anti_entropy: anti_entropy(app).await?,
        collection: collection(app).await?,
        requests: RequestCounts { http: app.requests_in_flight(), coordinated },
        last_minute,
        messages: MessageCounts { sent, dropped, received, malformed },
        // Rounded down, so that 100 means complete.
        key_index_percent: Some(percent(diagnosis::indexed_ppm(&app.runtime).await? / 1_000 * 1_000)),
        region: app.runtime.node(regions::own).await?.into(),
        regions: regions::statuses(&app.runtime).await?,
        feed: app.feed_status().await?,
        warnings: diagnosis::warnings(&app.runtime, given).await?,
    })
}

async fn strong_keys(app: &App) -> Result<StrongKeysSummary, ApiError> {
    let strong = app.runtime.strong_status().await?;
    let members = strong.members.iter().map(|member| strong::member(member, &strong)).collect();
    Ok(StrongKeysSummary {
        term: strong.term.0,
        members,
        corruption: strong.corruption,
        open: strong.is_open,
        leader: strong.leader.map(String::from),
        revision: strong.member_id.map(|_| strong.revision.0),
        votes: strong.member_id.map(|_| strong.votes),
    })
}

async fn anti_entropy(app: &App) -> Result<AntiEntropyStatus, ApiError> {
    let shards = app.runtime.shards(Shard::anti_entropy).await?;
    let AntiEntropyView { last_exchange, exchanges, keys_repaired, trees_built, objects_healed } =
        shards.into_iter().fold(AntiEntropyView::default(), AntiEntropyView::with);
    let ago = |at: Time| app.runtime.uptime().saturating_sub(Duration::from_nanos(at.0)).as_secs();
    let last_exchange_s_ago = last_exchange.map(ago);
    Ok(AntiEntropyStatus { last_exchange_s_ago, exchanges, keys_repaired, trees_built, objects_healed })
}

/// Reports the expired values that await garbage collection, and what blocks it.
async fn collection(app: &App) -> Result<CollectionStatus, ApiError> {
    let shards = app.runtime.shards(|shard| (shard.tombstone_gc(), shard.clock_skew_ms())).await?;
    let clock_off_ms = shards.iter().map(|(_, off)| *off).max_by_key(|off| off.abs()).unwrap_or(0);
    let views = shards.into_iter().map(|(view, _)| view);
    let TombstoneGcView { ended_keys: expired_keys, ended_bytes: expired_bytes, held_up } =
        views.fold(TombstoneGcView::default(), TombstoneGcView::with);
    let held_up = held_up.map(|held| CollectionBlocker { by: held.by.into(), for_s: seconds_since(held.since) });
    Ok(CollectionStatus { ended_keys: expired_keys, ended_bytes: expired_bytes, held_up, clock_off_ms })
}

/// Returns the seconds since a wall-clock time, by the local clock.
pub(crate) fn seconds_since(at: WallTime) -> u64 {
    epoch::now_ms().saturating_sub(at.0) / 1_000
}

/// Returns the number of hints that this node holds for each target.
async fn hints(app: &App) -> Result<HintCounts, ApiError> {
    let mut hints = HintCounts::default();
    for (target, count) in app.runtime.shards(Shard::hints).await?.into_iter().flatten() {
        *hints.targets.entry(target.into()).or_default() += count;
        hints.total += count;
    }
    Ok(hints)
}

fn unreachable_members(node: &Node<Store>) -> Vec<String> {
    let members = roster::members(node).map(|known| known.member);
    members.filter(|member| member.state != MemberState::Alive).map(|member| member.node.to_string()).collect()
}

/// Returns the ring, and the preference list of a key if one is given.
pub(crate) async fn ring(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let query = Query::of(request.uri())?;
    let key = query.get("key").map(|_| query.key("key")).transpose()?;
    key.iter().try_for_each(|key| check_key(request.extensions(), key))?;
    let with_replicas = query.flag("replicas")?.unwrap_or(false);
    let (rings, addresses) = app
        .runtime
        .node(|node| {
            let address = |known: &MemberEntry| (known.member.node.clone(), known.member.address.to_string());
            let addresses: BTreeMap<_, _> = node.membership().members().map(address).collect();
            (node.rings().clone(), addresses)
        })
        .await?;
    let ring = rings.ring();
    let token = |token: &Token| RingToken {
        hash: token.position.short(),
        node_id: ring.owners()[usize::from(token.owner)].node.to_string(),
        replicas: with_replicas.then(|| strings(ring.preference_list(token.position).primaries())),
    };
    let position = key.as_ref().map(Position::of);
    Ok(response::json(&RingResponse {
        layout_version: rings.id.version,
        virtual_nodes: ring.tokens().len(),
        nodes: owners(&rings, &addresses),
        tokens: ring.tokens().iter().map(token).collect(),
        key: key.map(|key| key.as_str().into()),
        hash: position.map(Position::short),
        replicas: position.map(|at| strings(ring.preference_list(at).primaries())),
        fallbacks: position.map(|at| strings(ring.preference_list(at).fallbacks())),
    }))
}

fn owners(rings: &Rings, addresses: &BTreeMap<NodeId, String>) -> Vec<RingOwner> {
    let mut counts = vec![0; rings.ring().owners().len()];
    for token in rings.ring().tokens() {
        counts[usize::from(token.owner)] += 1;
    }
    let owner = |(owner, tokens): (&Owner, usize)| RingOwner {
        node_id: owner.node.to_string(),
        address: addresses.get(&owner.node).cloned(),
        zone: owner.zone.to_string(),
        weight: owner.weight.get(),
        tokens,
    };
    rings.ring().owners().iter().zip(counts).map(owner).collect()
}

/// Liveness probe: succeeds while all of the node's threads make progress.
pub(crate) async fn health(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    app.runtime.check()?;
    Ok(response::json(&LivenessResponse { status: "ok".into(), node_id: app.settings.node_id.to_string() }))
}

/// Readiness probe: succeeds if the node serves requests and the next node may be stopped. It needs no token, so of
/// the warnings it shows only the one that bears on readiness.
pub(crate) async fn ready(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    if app.is_stopping() {
        return Err(ApiError::shutting_down());
    }
    let node_id = app.settings.node_id.to_string();
    match (diagnosis::not_ready(&app.runtime).await?, app.runtime.node(Node::foreign_seeds_warning).await?) {
        (Some(reason), Some(seeds)) if reason != seeds => Err(ApiError::not_ready(format!("{reason}; also, {seeds}"))),
        (Some(reason), _) => Err(ApiError::not_ready(reason)),
        (None, seeds) => {
            let warning = |message| NodeWarning::new(&node_id, NodeWarning::FOREIGN_SEEDS, message);
            let warnings = seeds.into_iter().map(warning).collect();
            Ok(response::json(&ReadinessResponse { ready: true, node_id, warnings }))
        }
    }
}

/// Returns the recent client operations through this node, and its keys that have siblings.
pub(crate) async fn vector_clock(
    State(app): State<Arc<App>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    if let Some(response) = app.relay(&uri, &headers, &["since"]).await? {
        return Ok(response);
    }
    let query = Query::of(&uri)?;
    let events = app.operations.since(query.number("since")?.unwrap_or(0)).into_iter().map(log_entry).collect();
    let log = app.operations.since(0);
    let conflicts = conflicts::listed(&app.runtime, &log).await?;
    let mut clocks = BTreeMap::new();
    for (node, count) in log.into_iter().flat_map(|entry| VectorClock::from(entry.vector_clock).clocks) {
        let highest = clocks.entry(node).or_insert(count);
        *highest = count.max(*highest);
    }
    Ok(response::json(&VectorClockResponse {
        node_id: app.settings.node_id.to_string(),
        vector_clock: VectorClock { clocks },
        event_log: OperationLogEntries { events },
        conflicts,
    }))
}

fn log_entry(entry: Entry) -> OperationLogEntry {
    let Entry { id, kind, key, value, vector_clock, causal_hash, timestamp, node_id, siblings } = entry;
    let kind = operation_text(kind).into();
    let key = key.to_string();
    let node_id = node_id.to_string();
    OperationLogEntry {
        id,
        kind,
        key,
        value,
        vector_clock: vector_clock.into(),
        causal_hash,
        timestamp,
        node_id,
        siblings,
    }
}
