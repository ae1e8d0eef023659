//! The routes that show which version of an eventual key each owner holds. Unlike a read, they repair nothing and
//! transfer no plain values.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::future::join_all;
use quorate_api::{DotRange, LocalReplicaResponse, MergedValue, Replica, ReplicasResponse, encoded};
use quorate_core::causality::{self, SiblingSet};
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::limits::CRDT_BYTES_MAX;
use quorate_core::node::RoutingSnapshot;
use quorate_core::shard::Shard;
use quorate_core::time::WallTime;
use quorate_storage::Store;

use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::query::Query;
use crate::http::common::response;
use crate::http::middleware::access::check_key;
use crate::http::middleware::cluster_id::authorization;
use crate::memory::{Account, READ_COPIES};
use crate::observability::clocks::Clocks;

/// The path at which a node reports its own replica.
pub(crate) const LOCAL: &str = "/api/v1/replicas/local";

/// A node's report, or why there is none.
type Report = Result<LocalReplicaResponse, String>;

/// Returns this node's replica of a key.
pub(crate) async fn local(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let key = Query::of(request.uri())?.key("key")?;
    check_key(request.extensions(), &key)?;
    reserve(1).await?;
    Ok(response::json(&app.local_replica(&key).await?))
}

/// Returns the replica of each owner of a key.
pub(crate) async fn gathered(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let key = Query::of(request.uri())?.key("key")?;
    check_key(request.extensions(), &key)?;
    let token = authorization(request.headers());
    let routing = app.routing().await?;
    let at = Position::of(&key);
    let preference = routing.rings.reading(at.slice()).ring.preference_list(at);
    let owners: Vec<&NodeId> = routing.rings.owners_by_region(at).flatten().collect();
    reserve(owners.len()).await?;
    let report = |node| app.replica_report(node, &key, token.as_deref());
    let reports = join_all(owners.iter().copied().map(report).collect::<Vec<_>>()).await;
    let states: Vec<&str> = reports.iter().map(|report| state(report, &reports)).collect();
    // Hints matter only for an owner that is behind.
    let behind = states.iter().filter(|state| **state != "up_to_date").count();
    let fallbacks = preference.fallbacks().filter(|node| !routing.down.contains(*node)).take(behind);
    let fallback_reports = join_all(fallbacks.map(report).collect::<Vec<_>>()).await;
    let replica = |((owner, report), state): ((&NodeId, &Report), &str)| {
        let holders = reports.iter().chain(&fallback_reports).flatten();
        let hints = holders.filter_map(|holder| Some((holder.node_id.clone(), *holder.hints.get(owner.as_str())?)));
        Replica {
            node_id: owner.to_string(),
            state: state.into(),
            error: report.as_ref().err().cloned(),
            vector_clock: report.as_ref().ok().map(|report| report.vector_clock.clone()),
            values: report.as_ref().ok().map(|report| report.values),
            crdt_type: report.as_ref().ok().and_then(|report| report.crdt_type),
            value: report.as_ref().ok().and_then(|report| report.value.clone()),
            hints: hints.filter(|(_, count)| *count > 0).collect(),
        }
    };
    let replicas = owners.into_iter().zip(&reports).zip(states).map(replica).collect();
    Ok(response::json(&ReplicasResponse { strategy: routing.config.strategies.of(&key).as_str().into(), replicas }))
}

/// Compares one replica with all that reported.
fn state(report: &Report, all: &[Report]) -> &'static str {
    let Ok(own) = report else { return "unknown" };
    let has_seen = |dot: &DotRange| {
        own.seen.iter().any(|seen| seen.actor == dot.actor && (seen.first..=seen.last).contains(&dot.first))
    };
    if own.live.is_empty() {
        // Replicas collect a tombstone at different times, so lacking only that is not being behind.
        if all.iter().flatten().any(|other| other.values > 0) { "missing" } else { "up_to_date" }
    } else if all.iter().flatten().flat_map(|other| &other.live).all(has_seen) {
        "up_to_date"
    } else {
        "stale"
    }
}

fn dot_range(range: causality::DotRange) -> DotRange {
    DotRange { actor: range.actor.to_string(), first: range.after + 1, last: range.upto }
}

/// Describes a stored set, without the hints.
fn summary(node: &NodeId, set: &SiblingSet, routing: &RoutingSnapshot) -> LocalReplicaResponse {
    // As of time zero, so that expired values are included.
    let resolved = set.clone().resolved(WallTime(0), false);
    let crdt = resolved.values().into_iter().find_map(|(_, version)| response::merged_value(version.value.value()?));
    LocalReplicaResponse {
        node_id: node.to_string(),
        vector_clock: Clocks::of(set.context(), &routing.issuers).into(),
        seen: set.context().iter().map(dot_range).collect(),
        live: set.live().map(|(dot, _)| dot_range(causality::DotRange::of(dot))).collect(),
        values: resolved.value_count(),
        crdt_type: crdt.map(|(kind, _)| kind),
        value: crdt.map(|(_, json)| MergedValue(json.to_owned())),
        hints: BTreeMap::new(),
    }
}

/// Reserves memory for the largest merged value of each of these replicas. Its size is unknown until it has been read.
async fn reserve(replicas: usize) -> Result<(), ApiError> {
    Ok(Account::current().spend(replicas * CRDT_BYTES_MAX * READ_COPIES).await?)
}

impl App {
    pub(crate) async fn routing(&self) -> Result<Arc<RoutingSnapshot>, ApiError> {
        let snapshots = self.runtime.shards(|shard| shard.routing().cloned()).await?;
        let routing = snapshots.into_iter().flatten().find(|routing| !routing.rings.layout().is_empty());
        routing.ok_or_else(|| ApiError::not_ready("it has not joined a cluster"))
    }

    async fn local_replica(&self, key: &Key) -> Result<LocalReplicaResponse, ApiError> {
        let routing = self.routing().await?;
        let key = key.clone();
        let node = self.settings.node_id.clone();
        // Only the summary leaves the shard: any number of these replies may be waiting for their tasks.
        let look = move |shard: &Shard<Store>| {
            let stored = shard.has_slice_of(&key).then(|| shard.peek(&key));
            (stored.map(|set| set.map(|set| summary(&node, &set, &routing))), shard.hints())
        };
        let mut stored = None;
        let mut hints = BTreeMap::new();
        for (replica, targets) in self.runtime.shards(look).await? {
            stored = stored.or(replica);
            for (target, count) in targets {
                *hints.entry(target.to_string()).or_default() += count;
            }
        }
        let replica = stored.ok_or_else(|| ApiError::internal("no shard holds the key's slice"))?;
        let replica = replica.map_err(|error| ApiError::internal(format!("cannot read the replica: {error}")))?;
        Ok(LocalReplicaResponse { hints, ..replica })
    }

    async fn replica_report(&self, node: &NodeId, key: &Key, authorization: Option<&str>) -> Report {
        if *node == self.settings.node_id {
            return self.local_replica(key).await.map_err(|error| error.to_string());
        }
        let id = node.clone();
        let member = self.runtime.node(move |node| {
            node.membership().members().find(|known| known.member.node == id).map(|known| known.member.clone())
        });
        let member = member.await.map_err(|error| error.to_string())?.ok_or("not a known member")?;
        if !member.state.is_present() {
            return Err("declared dead".into());
        }
        let target = format!("{LOCAL}?key={}", encoded(key.as_str()));
        match self.query_member::<LocalReplicaResponse>(&member.address, &target, authorization).await {
            Ok((report, _)) if report.node_id == node.as_str() => Ok(report),
            Ok((report, _)) => Err(format!("{} responded at its address", report.node_id)),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a replica whose live versions are the last writes of these actors.
    fn replica(writes: &[(&str, u64)], values: usize) -> LocalReplicaResponse {
        let range = |actor: &str, first, last| DotRange { actor: actor.into(), first, last };
        let seen = writes.iter().map(|(actor, last)| range(actor, 1, *last)).collect();
        let live = writes.iter().map(|(actor, last)| range(actor, *last, *last)).collect();
        LocalReplicaResponse { seen, live, values, ..LocalReplicaResponse::default() }
    }

    #[test]
    fn a_replica_is_compared_with_those_that_reported() {
        for (one, other, expected) in [
            (replica(&[("a", 2)], 1), replica(&[("a", 2)], 1), ["up_to_date", "up_to_date"]),
            (replica(&[("a", 2)], 1), replica(&[("a", 1)], 1), ["up_to_date", "stale"]),
            (replica(&[("a", 1)], 1), replica(&[("b", 1)], 1), ["stale", "stale"]),
            (replica(&[("a", 1)], 1), replica(&[], 0), ["up_to_date", "missing"]),
            (replica(&[("a", 2)], 0), replica(&[], 0), ["up_to_date", "up_to_date"]),
            (replica(&[("a", 2)], 0), replica(&[("a", 1)], 1), ["up_to_date", "stale"]),
        ] {
            let all = [Ok(one), Ok(other), Err("declared dead".into())];
            assert_eq!(all.each_ref().map(|report| state(report, &all)), [expected[0], expected[1], "unknown"]);
        }
    }
}
