//! The route table: the path, access level, handler and description of every route. Both the router and the OpenAPI
//! document are generated from it.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post, put};
use hyper::{Method, Uri};
use quorate_api as api;
use schemars::JsonSchema;

use super::cluster::{events, gossip, layout, limits, members, status, upgrade};
use super::common::error::ApiError;
use super::common::query::Query;
use super::diagnostics::{health, merkle, metrics, metrics_history, profile, replicas};
use super::eventual::{batch, changes, copy, kv, list, mirrors, single_key};
use super::middleware::access::{self, Gate};
use super::middleware::relay::NODE;
use super::spec::route::{Access, Kind, Parameter, Route, TIMEOUT, Tag, deletes, posts, puts, reads};
use super::spec::{openapi, schema};
use super::transport::server::RequestHandler;
use super::ui::{assets, websocket, whoami};
use super::{App, strong};
use crate::peer;

const DATA: &str = "/api/v1/data/{*key}";
const STRONG_DATA: &str = "/api/v1/strong/data/{*key}";
const STRONG_COLLECTION: &str = "/api/v1/strong/collection/{*key}";

const KEY: Parameter = Parameter("key", Kind::Needed, "the key");
const R: Parameter =
    Parameter("r", Kind::Quorum, "read quorum: replicas that must respond; defaults to the cluster's R");
const PR: Parameter = Parameter("pr", Kind::Quorum, "primary read quorum: owners that must respond");
const W: Parameter =
    Parameter("w", Kind::Quorum, "write quorum: replicas that must store the write; defaults to the cluster's W");
const WRITE_R: Parameter = Parameter(
    "r",
    Kind::Quorum,
    "replicas that the read before the write needs; at most the cluster's R, and at most w",
);
const PW: Parameter = Parameter("pw", Kind::Quorum, "primary write quorum: owners that must store the write");
const SLOPPY: Parameter = Parameter("sloppy", Kind::Flag, "false: strict quorum, which excludes fallback nodes");
const REGIONS: Parameter =
    Parameter("regions", Kind::Text, "all: a strict quorum in every region; defaults to local, this node's region");
const CONTEXT: Parameter =
    Parameter("X-Quorate-Context", Kind::Text, "causal context from a read; the write replaces the values it covers");
const MERGED: Parameter = Parameter(
    "merged",
    Kind::Flag,
    "true: the value merges the siblings that the context covers; a put that replaces several needs it",
);
const IDEMPOTENCY: Parameter = Parameter(
    "Idempotency-Key",
    Kind::Text,
    "makes retries safe: equal writes with the same idempotency key are applied once",
);

const TTL: Parameter = Parameter("ttl_s", Kind::Whole, "TTL in seconds; by default the value never expires");
const TTL_UNIT: Parameter =
    Parameter("ttl_unit", Kind::Text, "ms: every ttl_s in the request is in milliseconds; defaults to s");

const RAW: Parameter = Parameter("raw", Kind::Flag, "true: return the stored bytes, with their content type");
const CONTENT_TYPE: Parameter = Parameter(
    "content_type",
    Kind::Text,
    "store the body as it is, with this content type, whatever the Content-Type header says",
);

const READ: &[Parameter] = &[RAW, R, PR, SLOPPY, REGIONS, TIMEOUT];
const SET: &[Parameter] = &[WRITE_R, W, PW, SLOPPY, REGIONS, TIMEOUT, TTL, MERGED, CONTEXT, IDEMPOTENCY];
const PUT: &[Parameter] = &[WRITE_R, W, PW, SLOPPY, REGIONS, TIMEOUT, TTL, MERGED, CONTENT_TYPE, CONTEXT, IDEMPOTENCY];
const CHANGE: &[Parameter] = &[
    WRITE_R,
    W,
    PW,
    SLOPPY,
    REGIONS,
    TIMEOUT,
    Parameter("ttl_s", Kind::Whole, "the key's new TTL in seconds; by default the TTL is kept"),
    Parameter(
        "Idempotency-Key",
        Kind::Text,
        "a retry with the same key is not applied if its quorum saw the first attempt",
    ),
];
const WRITE: &[Parameter] = &[WRITE_R, W, PW, SLOPPY, REGIONS, TIMEOUT, MERGED, CONTEXT, IDEMPOTENCY];
const DELETE_BY_KEY: &[Parameter] = &[
    Parameter("key", Kind::Text, "the key, unless it is in the body"),
    WRITE_R,
    W,
    PW,
    SLOPPY,
    REGIONS,
    TIMEOUT,
    MERGED,
    CONTEXT,
    IDEMPOTENCY,
];

const IF_MATCH: Parameter =
    Parameter("If-Match", Kind::Text, "the key's expected revision (its ETag); * if it must exist, 0 if it must not");
const IF_NONE_MATCH: Parameter = Parameter("If-None-Match", Kind::Text, "*: the key must not exist");
const IDEMPOTENCY_NUMBER: Parameter = Parameter(
    "Idempotency-Number",
    Kind::Whole,
    "sequence number for consecutive requests that share an Idempotency-Key; only the latest is deduplicated",
);
const STRONG_READ: &[Parameter] = &[
    RAW,
    Parameter("at", Kind::Whole, "read as of this revision"),
    Parameter("stale", Kind::Flag, "true: read from this node's replica alone, which may be stale"),
    TIMEOUT,
    IF_MATCH,
    Parameter("If-None-Match", Kind::Text, "an ETag: the response is 304 if the key still has this revision"),
];
const STRONG_PUT: &[Parameter] =
    &[TTL, CONTENT_TYPE, TIMEOUT, IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY, IDEMPOTENCY_NUMBER];
const STRONG_DELETE: &[Parameter] = &[TIMEOUT, IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY, IDEMPOTENCY_NUMBER];

/// The rights of a prefix-limited token on routes that take a key, or a prefix.
const OWN_KEYS: &str = "only keys under the token's prefixes";
const OWN_PREFIX: &str = "only with a prefix that the token allows";

const BATCH: &[Parameter] = &[R, PR, W, PW, SLOPPY, REGIONS, TIMEOUT, IDEMPOTENCY, TTL_UNIT];
const COPY: &[Parameter] =
    &[Parameter("replace", Kind::Flag, "true: also overwrite the keys that exist"), W, PW, SLOPPY, REGIONS, TIMEOUT];
const MIRRORS: &[Parameter] = &[Parameter("prefix", Kind::Text, "the prefix of the mirrored keys"), TIMEOUT];

const NEXT_CONTEXT: Parameter = Parameter("X-Quorate-Context", Kind::Text, "the causal context for the next write");
const LAYOUT: Parameter =
    Parameter("X-Quorate-Layout", Kind::Whole, "the node's layout version, if this header of the request had another");
const FALLBACK: Parameter =
    Parameter("X-Quorate-Fallback", Kind::Text, "the fallback nodes that counted towards the quorum, comma-separated");
const TTL_LEFT: Parameter =
    Parameter("X-Quorate-Ttl-S", Kind::Whole, "the remaining TTL in seconds, if the raw value was requested");
const ETAG: Parameter = Parameter("ETag", Kind::Text, "the key's revision in quotes, for If-Match and If-None-Match");

impl Route {
    /// Describes a route that reads one eventual key.
    const fn eventual_read(self, parameters: &'static [Parameter]) -> Self {
        let route = self.with(parameters).limited(OWN_KEYS);
        route.returns::<api::ReadResponse<'_>>().or_bytes().sets(&[NEXT_CONTEXT, LAYOUT, FALLBACK, TTL_LEFT])
    }

    /// Describes a route that writes or deletes one eventual key, with a body of type `T`.
    const fn eventual_write<T: JsonSchema>(self, parameters: &'static [Parameter]) -> Self {
        let route = self.with(parameters).limited(OWN_KEYS).body::<T>().writes_keys();
        route.returns::<api::WriteResponse<'_>>().sets(&[NEXT_CONTEXT, LAYOUT, FALLBACK])
    }
}

/// The route table.
pub(crate) const ROUTES: &[Route] = &[
    reads(DATA, Access::Read, || get(single_key::get), "Read an eventual key.")
        .named(Tag::Eventual, "get_key")
        .eventual_read(READ),
    puts(DATA, Access::Write, || put(single_key::put), "Write an eventual key.")
        .named(Tag::Eventual, "put_key")
        .eventual_write::<api::PutRequest<'_>>(PUT)
        .takes_responses()
        .or_bytes(),
    posts(
        DATA,
        Access::Write,
        || post(single_key::post),
        "Change a counter, set or map, or the TTL of an eventual key.",
    )
    .named(Tag::Eventual, "change_key")
    .eventual_write::<api::ChangeRequest<'_>>(CHANGE),
    deletes(DATA, Access::Write, || delete(single_key::delete), "Delete an eventual key, if it exists.")
        .named(Tag::Eventual, "delete_key")
        .eventual_write::<api::DeleteRequest>(WRITE)
        .takes_responses(),
    posts(
        "/api/v1/batch",
        Access::Read,
        || post(batch::execute),
        "Read, write, change and delete up to 1,000 eventual keys in one batch; writes need the write role.",
    )
    .named(Tag::Eventual, "run_batch")
    .with(BATCH)
    .limited("only keys under the token's prefixes; operations on other keys fail individually")
    .body::<api::BatchRequest<'_>>()
    .writes_keys()
    .returns::<api::BatchResponse<'_>>()
    .sets(&[LAYOUT]),
    posts(
        api::COPY,
        Access::Write,
        || post(copy::execute),
        "Write up to 1,000 whole eventual keys, with their siblings and expiry times.",
    )
    .named(Tag::Copies, "copy_keys")
    .with(COPY)
    .limited("only keys under the token's prefixes; operations on other keys fail individually")
    .body::<api::CopyRequest<'_>>()
    .writes_keys()
    .returns::<api::CopyResponse>()
    .sets(&[LAYOUT]),
    reads(api::MIRRORS, Access::Read, || get(mirrors::list), "List the clusters that are mirrored into a prefix.")
        .named(Tag::Copies, "list_mirrors")
        .with(MIRRORS)
        .limited(OWN_PREFIX)
        .returns::<api::MirrorsResponse>(),
    posts(api::MIRRORS, Access::Write, || post(mirrors::claim), "Claim a prefix on this node for a mirror, for 5 s.")
        .named(Tag::Copies, "claim_mirror")
        .with(MIRRORS)
        .limited(OWN_PREFIX)
        .body::<api::MirrorClaim>()
        .returns::<api::MirrorClaimResponse>(),
    reads("/api/v1/keys", Access::Read, || get(list::list), "List eventual keys, in ring order or sorted.")
        .named(Tag::Eventual, "list_keys")
        .with(list::LIST)
        .limited(OWN_PREFIX)
        .returns::<api::ListResponse<api::ListItem<'_>>>(),
    deletes(
        "/api/v1/keys",
        Access::Admin,
        || delete(list::delete),
        "Delete one page of eventual keys by prefix; repeat with the returned cursor until it is null.",
    )
    .named(Tag::Eventual, "delete_keys")
    .with(list::DELETE)
    .returns::<api::DeletePrefixResponse>(),
    reads(
        "/api/v1/changes",
        Access::Read,
        || get(changes::changes),
        "Get the eventual keys that have changed since a cursor.",
    )
    .named(Tag::Eventual, "get_changes")
    .with(changes::PARAMETERS)
    .limited(OWN_PREFIX)
    .returns::<api::FeedResponse<api::FeedEntry<'_>>>(),
    reads(
        "/api/v1/replicas",
        Access::Read,
        || get(replicas::gathered),
        "Get the version of an eventual key that each of its owners holds.",
    )
    .named(Tag::Diagnostics, "get_replicas")
    .with(&[KEY])
    .limited(OWN_KEYS)
    .returns::<api::ReplicasResponse>(),
    reads(replicas::LOCAL, Access::Read, || get(replicas::local), "Get the version of an eventual key on this node.")
        .named(Tag::Diagnostics, "get_local_replica")
        .with(&[KEY])
        .limited(OWN_KEYS)
        .returns::<api::LocalReplicaResponse>(),
    posts("/kv/set", Access::Write, || post(kv::set), "Write the eventual key given in the body.")
        .eventual_write::<api::KvSetRequest<'_>>(SET)
        .takes_responses(),
    reads("/kv/get", Access::Read, || get(kv::get), "Read the eventual key given in the query.")
        .eventual_read(&[KEY, RAW, R, PR, SLOPPY, REGIONS, TIMEOUT]),
    posts("/kv/delete", Access::Write, || post(kv::delete), "Delete the eventual key given in the query or body.")
        .eventual_write::<api::KvDeleteRequest>(DELETE_BY_KEY)
        .takes_responses(),
    deletes("/kv/delete", Access::Write, || delete(kv::delete), "Delete the eventual key given in the query or body.")
        .eventual_write::<api::KvDeleteRequest>(DELETE_BY_KEY)
        .takes_responses(),
    reads("/kv/stats", Access::Read, || get(kv::stats), "Get this node's storage statistics.")
        .returns::<api::KvStatsResponse>(),
    reads(STRONG_DATA, Access::Read, || get(strong::get), "Read a strong key.")
        .named(Tag::Strong, "get_strong_key")
        .with(STRONG_READ)
        .limited(OWN_KEYS)
        .returns::<api::StrongEntry<'_>>()
        .or_bytes()
        .sets(&[ETAG, TTL_LEFT]),
    puts(STRONG_DATA, Access::Write, || put(strong::put), "Write a strong key.")
        .named(Tag::Strong, "put_strong_key")
        .with(STRONG_PUT)
        .limited(OWN_KEYS)
        .body::<api::StrongPutRequest<'_>>()
        .writes_keys()
        .or_bytes()
        .returns::<api::StrongPutResponse<'_>>()
        .sets(&[ETAG]),
    deletes(STRONG_DATA, Access::Write, || delete(strong::delete), "Delete a strong key.")
        .named(Tag::Strong, "delete_strong_key")
        .with(STRONG_DELETE)
        .limited(OWN_KEYS)
        .returns::<api::StrongDeleteResponse<'_>>(),
    reads(STRONG_COLLECTION, Access::Read, || get(strong::read_part), "Read a part of a Redis collection of any size.")
        .named(Tag::Copies, "read_collection")
        .with(strong::READ_PART)
        .limited(OWN_KEYS)
        .returns::<api::CollectionPart>(),
    posts(
        STRONG_COLLECTION,
        Access::Write,
        || post(strong::upload),
        "Upload pages of a large Redis collection, as a restore does.",
    )
    .named(Tag::Copies, "upload_collection")
    .with(&[TIMEOUT])
    .limited(OWN_KEYS)
    .body::<api::CollectionUpload>()
    .writes_keys()
    .returns::<api::CollectionUploadResponse>(),
    reads("/api/v1/strong/list", Access::Read, || get(strong::list), "List strong keys and their values in key order.")
        .named(Tag::Strong, "list_strong_keys")
        .with(strong::LIST)
        .limited(OWN_PREFIX)
        .returns::<api::StrongListResponse<api::StrongEntry<'_>>>(),
    reads(
        "/api/v1/strong/keys",
        Access::Read,
        || get(strong::summary),
        "List strong keys in key order, with the content type, size and TTL of each.",
    )
    .named(Tag::Strong, "summarize_strong_keys")
    .with(strong::LIST)
    .limited(OWN_PREFIX)
    .returns::<api::StrongListResponse<api::KeySummary>>(),
    deletes(
        "/api/v1/strong/keys",
        Access::Write,
        || delete(strong::delete_all),
        "Delete one page of strong keys by prefix; repeat until `next` is null.",
    )
    .named(Tag::Strong, "delete_strong_keys")
    .with(strong::DELETE_ALL)
    .limited(OWN_PREFIX)
    .returns::<api::StrongDeletePrefixResponse>(),
    posts(
        "/api/v1/strong/transaction",
        Access::Read,
        || post(strong::transact),
        "Compare, read and write strong keys in one atomic transaction; writes need the write role.",
    )
    .named(Tag::Strong, "run_transaction")
    .with(&[TIMEOUT, IDEMPOTENCY, IDEMPOTENCY_NUMBER, TTL_UNIT])
    .limited(OWN_KEYS)
    .body::<api::TransactionRequest<'_>>()
    .writes_keys()
    .returns::<api::TransactionResponse<Option<api::TransactionResult<'_>>>>(),
    reads(
        "/api/v1/strong/watch",
        Access::Read,
        || get(strong::watch),
        "Watch strong keys for changes, as server-sent events.",
    )
    .named(Tag::Strong, "watch_strong_keys")
    .with(strong::WATCH)
    .limited(OWN_PREFIX)
    .content_type("text/event-stream")
    .returns::<api::WatchEvent<'_>>(),
    reads(
        "/api/v1/strong/status",
        Access::Read,
        || get(strong::status),
        "Get the status of the Raft group: its leader, its members and their replication lag.",
    )
    .named(Tag::Status, "get_strong_status")
    .with(&[NODE, TIMEOUT])
    .returns::<api::StrongStatusResponse>(),
    reads(
        "/api/v1/strong/log",
        Access::Read,
        || get(strong::log),
        "Get the latest entries of this node's Raft log, and the progress of each.",
    )
    .named(Tag::Diagnostics, "get_raft_log")
    .with(&[
        Parameter("from", Kind::Whole, "the index of the first entry; defaults to the latest entries"),
        NODE,
        TIMEOUT,
    ])
    .returns::<api::StrongLogResponse<serde_json::Value>>(),
    posts(
        "/api/v1/strong/force",
        Access::Admin,
        || post(strong::force),
        "Recover the strong keys after a permanent loss of quorum; may lose recent writes.",
    )
    .named(Tag::Cluster, "recover_strong_keys")
    .body::<api::StrongForceRequest>()
    .returns::<api::StrongForceResponse>(),
    posts(
        "/api/v1/strong/advance",
        Access::Admin,
        || post(strong::advance),
        "Advance the revision of the strong keys and compact their history, as a restore does.",
    )
    .named(Tag::Copies, "advance_revision")
    .with(strong::ADVANCE)
    .returns::<api::StrongAdvanceResponse>(),
    reads("/api/v1/status", Access::Read, || get(status::status), "Get the status of this node and the cluster.")
        .named(Tag::Status, "get_status")
        .returns::<api::StatusResponse>(),
    reads("/status", Access::Read, || get(status::status), "Get the node and cluster status; alias of /api/v1/status.")
        .returns::<api::StatusResponse>(),
    reads("/api/v1/ring", Access::Read, || get(status::ring), "Get the hash ring, and optionally a key's owners.")
        .named(Tag::Diagnostics, "get_ring")
        .with(&[
            Parameter("key", Kind::Text, "also return the owners and fallback nodes of this key"),
            Parameter("replicas", Kind::Flag, "true: also return the owners of each token's range"),
        ])
        .limited("the whole ring, but only keys under the token's prefixes")
        .returns::<api::RingResponse>(),
    reads(
        "/api/v1/vector-clock",
        Access::Read,
        || get(status::vector_clock),
        "List recent operations through this node, with their vector clocks.",
    )
    .named(Tag::Diagnostics, "list_operations")
    .with(&[Parameter("since", Kind::Whole, "return only the events after this event id"), NODE])
    .returns::<api::VectorClockResponse>(),
    reads("/api/v1/whoami", Access::Read, || get(whoami::get), "Get the caller's token name, role and key prefixes.")
        .named(Tag::Status, "get_caller")
        .with(&[
            Parameter("origin", Kind::Text, "the origin of the calling page; defaults to the Origin header"),
            TIMEOUT,
        ])
        .limited("allowed")
        .returns::<api::WhoamiResponse>(),
    reads(
        "/api/v1/limits",
        Access::Read,
        || get(limits::get),
        "Get this node's limit for the size of a value, and its time.",
    )
    .named(Tag::Status, "get_limits")
    .with(&[TIMEOUT])
    .limited("allowed")
    .returns::<api::LimitsResponse>(),
    reads("/api/v1/merkle-tree", Access::Read, || get(merkle::tree), "Get this node's Merkle trees.")
        .named(Tag::Diagnostics, "get_merkle_tree")
        .with(&[
            Parameter("depth", Kind::Whole, "tree levels to return below the roots, 0 to 3; defaults to 1"),
            Parameter("prefix", Kind::Text, "return only ring positions with this hexadecimal prefix"),
            Parameter("shared_with", Kind::Text, "a node id: return only digests of the ranges that both nodes own"),
            Parameter(
                "below",
                Kind::Text,
                "with shared_with: return the keys in these subtrees, a comma-separated list of SLICE.NUMBER",
            ),
            Parameter("slice", Kind::Whole, "with shared_with: return the tree of this slice, 0 to 63, instead"),
            NODE,
        ])
        .returns::<api::MerkleTreeResponse>(),
    reads(
        "/api/v1/merkle-tree/compare/{node}",
        Access::Read,
        || get(merkle::compare),
        "Compare Merkle trees with another node, and list the keys on which their replicas differ.",
    )
    .named(Tag::Diagnostics, "compare_merkle_trees")
    .returns::<api::MerkleCompareResponse>(),
    reads(
        "/api/v1/cluster/health",
        Access::Read,
        || get(health::gathered),
        "Get the health of every member, and where their views of the cluster disagree.",
    )
    .named(Tag::Status, "get_cluster_health")
    .returns::<api::ClusterHealthResponse>(),
    reads(
        "/api/v1/cluster/history",
        Access::Read,
        || get(metrics_history::gathered),
        "Get the requests, errors, latency and hints of the last 15 minutes, summed over the members.",
    )
    .named(Tag::Status, "get_history")
    .with(metrics_history::PARAMETERS)
    .returns::<api::HistoryResponse>(),
    reads("/api/v1/cluster/members", Access::Read, || get(members::list), "List the members and their ring ownership.")
        .named(Tag::Cluster, "list_members")
        .returns::<api::ClusterMembersResponse>(),
    posts("/api/v1/cluster/members", Access::Admin, || post(members::change), "Add, remove or replace a node.")
        .named(Tag::Cluster, "change_member")
        .body::<api::MemberChangeRequest>()
        .returns::<api::MemberChangeResponse>(),
    reads(
        "/api/v1/layout",
        Access::Read,
        || get(layout::show),
        "Get the layout: its owners, and the progress of rebalancing.",
    )
    .named(Tag::Cluster, "get_layout")
    .returns::<api::LayoutResponse>(),
    // A plan changes nothing.
    posts(
        "/api/v1/layout/plan",
        Access::Read,
        || post(layout::plan),
        "Preview the data movement that layout changes would cause (dry run).",
    )
    .named(Tag::Cluster, "plan_layout")
    .body::<api::LayoutChanges>()
    .returns::<api::PlanResponse>(),
    posts("/api/v1/layout/apply", Access::Admin, || post(layout::apply), "Apply layout changes as one new version.")
        .named(Tag::Cluster, "apply_layout")
        .body::<api::LayoutChanges>()
        .returns::<api::LayoutVersionResponse>(),
    posts("/api/v1/layout/revert", Access::Admin, || post(layout::revert), "Revert all layout changes in progress.")
        .named(Tag::Cluster, "revert_layout")
        .returns::<api::LayoutVersionResponse>(),
    posts(
        "/api/v1/layout/force",
        Access::Admin,
        || post(layout::force),
        "Force permanently lost nodes out of the layout, without the owners' agreement; may lose data.",
    )
    .named(Tag::Cluster, "force_layout")
    .body::<api::LayoutForceRequest>()
    .returns::<api::LayoutVersionResponse>(),
    reads(
        "/api/v1/upgrade",
        Access::Read,
        || get(upgrade::status),
        "Get the cluster version, and the nodes that still run an older release.",
    )
    .named(Tag::Cluster, "get_upgrade")
    .returns::<api::UpgradeResponse>(),
    posts(
        "/api/v1/upgrade/finish",
        Access::Admin,
        || post(upgrade::finish),
        "Finish a rolling upgrade by raising the cluster version; nodes cannot be downgraded afterwards.",
    )
    .named(Tag::Cluster, "finish_upgrade")
    .returns::<api::UpgradeResponse>(),
    reads(
        "/gossip/status",
        Access::Read,
        || get(gossip::status),
        "Get the member counts by state, and the gossip timing settings.",
    )
    .named(Tag::Diagnostics, "get_gossip_status")
    .returns::<api::GossipStatusResponse>(),
    reads(
        "/gossip/members",
        Access::Read,
        || get(gossip::members),
        "List the members and their states, as seen by this node.",
    )
    .named(Tag::Diagnostics, "list_gossip_members")
    .returns::<api::GossipMembersResponse>(),
    reads("/gossip/rumors", Access::Read, || get(gossip::rumors), "List the membership updates being gossiped.")
        .named(Tag::Diagnostics, "list_rumors")
        .returns::<api::GossipRumorsResponse>(),
    posts("/gossip/join", Access::Admin, || post(gossip::join), "Join another node to the cluster.")
        .named(Tag::Cluster, "join_node")
        .body::<api::JoinRequest>()
        .returns::<api::JoinResponse>(),
    posts(
        "/gossip/leave",
        Access::Admin,
        || post(members::leave),
        "Decommission this node: hand off its data and leave the cluster.",
    )
    .named(Tag::Cluster, "leave_cluster")
    .with(&[
        Parameter("node_id", Kind::Text, "fail unless this is the node that receives the request"),
        Parameter("base", Kind::Whole, "fail unless this is the current layout version"),
    ])
    .status(202)
    .returns::<api::LeaveResponse>(),
    posts("/gossip/event", Access::Write, || post(events::fire), "Broadcast a user event to all members.")
        .named(Tag::Events, "send_event")
        .body::<api::UserEventRequest>()
        .status(202)
        .returns::<api::UserEventResponse>(),
    reads("/gossip/events", Access::Read, || get(events::listen), "Stream user events, as server-sent events.")
        .named(Tag::Events, "watch_events")
        .with(&[
            Parameter("name", Kind::Text, "return only events with this name"),
            Parameter("follow", Kind::Flag, "false: return the node's recent events, then end the stream"),
        ])
        .content_type("text/event-stream")
        .returns::<api::UserEventMessage>(),
    posts(
        "/gossip/query",
        Access::Write,
        || post(events::send_query),
        "Broadcast a query and collect the members' responses.",
    )
    .named(Tag::Events, "send_query")
    .body::<api::QueryRequest>()
    .returns::<api::QueryResponse>(),
    reads(
        "/health",
        Access::Anyone,
        || get(status::health),
        "Liveness probe: succeeds while all of the node's threads make progress.",
    )
    .named(Tag::Status, "check_liveness")
    .returns::<api::LivenessResponse>(),
    reads(
        "/ready",
        Access::Anyone,
        || get(status::ready),
        "Readiness probe: succeeds if the node serves requests and the next node may be stopped.",
    )
    .named(Tag::Status, "check_readiness")
    .returns::<api::ReadinessResponse>(),
    reads("/metrics", Access::Read, || get(metrics::metrics), "Get this node's metrics in the Prometheus text format.")
        .named(Tag::Status, "get_metrics")
        .content_type("text/plain"),
    reads("/debug/pprof", Access::Admin, || get(profile::index), "List the available profiles.")
        .named(Tag::Diagnostics, "list_profiles")
        .content_type("text/plain"),
    reads("/debug/pprof/profile", Access::Admin, || get(profile::profile), "Record a CPU profile for `go tool pprof`.")
        .named(Tag::Diagnostics, "record_cpu_profile")
        .with(&[Parameter("seconds", Kind::Whole, "profile duration in seconds, 1 to 60; defaults to 10")])
        .content_type("application/octet-stream"),
    reads("/ws", Access::Read, || get(websocket::watch), "Stream live events from the whole cluster over a WebSocket.")
        .with(&[
            Parameter("stream", Kind::Whole, "with since: the stream id of the last message received"),
            Parameter("since", Kind::Whole, "resume after this sequence number, if the node still can"),
        ])
        .status(101),
    reads("/openapi.json", Access::Public, || get(document), "Get the OpenAPI description of the HTTP API.")
        .with(&[Parameter("all", Kind::Flag, "true: also describe aliases, pages and internal routes")]),
    reads("/", Access::Public, || get(assets::dashboard), "Open the cluster dashboard.").content_type("text/html"),
    reads(
        "/playground",
        Access::Public,
        || get(assets::document),
        "Open the playground, a cluster simulated in the browser.",
    )
    .content_type("text/html"),
    reads(
        peer::PATH,
        Access::Anyone,
        || get(super::peers),
        "Open a connection between nodes (internal; not for clients).",
    )
    .status(101),
];

/// The handler of `/openapi.json`.
async fn document(uri: Uri) -> Result<Response, ApiError> {
    Ok(described(Query::of(&uri)?.flag("all")?.unwrap_or(false)))
}

/// Returns the OpenAPI document. An async function that refers to the table would make its type depend on itself.
fn described(has_all: bool) -> Response {
    openapi::document(ROUTES, has_all)
}

/// Creates the access check of a route.
fn gate(app: &Arc<App>, route: &'static Route) -> Gate {
    let method = Method::from_bytes(route.method.to_ascii_uppercase().as_bytes()).expect("a valid method");
    let usual = app.metrics.ok_responses(method.as_str(), route.path);
    Gate { app: app.clone(), route, method, fields: schema::fields(route.about.body), usual }
}

/// The router, with a fast path for the data routes: the router's layers cost as much as all other work on a small
/// request before it reaches the core.
#[derive(Clone)]
pub(crate) struct Routes {
    router: Router,
    /// The access checks of the single-key routes, eventual and strong.
    data: Arc<[Gate]>,
}

impl Routes {
    /// Creates the routes of a node.
    #[must_use]
    pub(crate) fn of(app: Arc<App>) -> Self {
        let data = ROUTES
            .iter()
            .filter(|route| matches!(route.path, DATA | STRONG_DATA))
            .map(|route| gate(&app, route))
            .collect();
        Self { router: router(app), data }
    }
}

impl RequestHandler for Routes {
    async fn handle(&mut self, request: Request) -> Response {
        let path = request.uri().path();
        let has_key = |prefix| path.strip_prefix(prefix).is_some_and(|key| !key.is_empty());
        let is_strong = has_key(strong::PREFIX);
        let route = if is_strong { STRONG_DATA } else { DATA };
        let is_data = is_strong || has_key(single_key::PREFIX);
        let fits = |gate: &&Gate| is_data && gate.route.path == route && gate.method == *request.method();
        let Some(gate) = self.data.iter().find(fits) else { return self.router.handle(request).await };
        let app = State(gate.app.clone());
        match gate.method {
            Method::GET if is_strong => {
                gate.admit(request, async |request| strong::get(app, request).await.into_response()).await
            }
            Method::PUT if is_strong => {
                gate.admit(request, async |request| strong::put(app, request).await.into_response()).await
            }
            Method::DELETE if is_strong => {
                gate.admit(request, async |request| strong::delete(app, request).await.into_response()).await
            }
            Method::GET => {
                gate.admit(request, async |request| single_key::get(app, request).await.into_response()).await
            }
            Method::PUT => {
                gate.admit(request, async |request| single_key::put(app, request).await.into_response()).await
            }
            Method::POST => {
                gate.admit(request, async |request| single_key::post(app, request).await.into_response()).await
            }
            Method::DELETE => {
                gate.admit(request, async |request| single_key::delete(app, request).await.into_response()).await
            }
            // The router handles all other methods.
            _ => self.router.handle(request).await,
        }
    }
}

/// Builds the router from the route table.
fn router(app: Arc<App>) -> Router {
    let add = |router: Router<Arc<App>>, route: &'static Route| {
        let admit = middleware::from_fn_with_state(gate(&app, route), access::admit);
        router.route(route.path, (route.handler)().route_layer(admit))
    };
    ROUTES
        .iter()
        .fold(Router::new(), add)
        // Go programs have their index at this spelling.
        .route("/debug/pprof/", get(async || axum::response::Redirect::permanent("../pprof")))
        .fallback(super::unrouted)
        .method_not_allowed_fallback(super::method_not_allowed)
        .with_state(app)
}
