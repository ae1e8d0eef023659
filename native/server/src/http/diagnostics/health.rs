//! Cluster health: requests the status of all members that have not left or died, concurrently, and has their
//! reports diagnosed. Read-only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::future::join_all;
use quorate_api::{
    AffectedKeys, ClusterHealthResponse, Disagreement, MemberHealth, MemberLag, MemberLoad, NodeWarning, RegionHealth,
    StatusResponse, UnderReplicatedKeys,
};
use quorate_client::transport::Call;
use quorate_core::id::{Address, NodeId};
use quorate_core::membership::State as MemberState;
use quorate_core::node::Node;
use quorate_storage::Store;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::affected_keys;
use super::local_health::LocalFacts;
use crate::config::Endpoint;
use crate::diagnosis::{cluster, regions, roster};
use crate::http::App;
use crate::http::cluster::status;
use crate::http::common::error::ApiError;
use crate::http::common::response;
use crate::http::eventual::conflicts;
use crate::http::middleware::cluster_id::authorization;
use crate::observability::trace::state_text;

/// The timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);

/// The error of a member that is not queried.
pub(crate) const NOT_QUERIED: &str = "not queried: declared dead";

/// A member, and its state, which determines whether it is queried.
pub(crate) struct Candidate {
    pub(crate) node: NodeId,
    pub(crate) address: Address,
    pub(crate) state: MemberState,
}

/// The result of querying one member.
struct View {
    candidate: Candidate,
    /// Its status, or the error.
    status: Result<StatusResponse, String>,
    /// True if it is in the region of this node, whose ring the counts of keys refer to.
    is_local: bool,
    took: Duration,
}

/// Returns every member's own view, and where the views differ.
pub(crate) async fn gathered(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let token = authorization(request.headers());
    let facts =
        |node: &Node<Store>| (candidates(node), LocalFacts::of(node), regions::of_layout(node), node.remote_members());
    let (candidates, local, regions, remote) = app.runtime.node(facts).await?;
    let now = app.runtime.now();
    let views =
        join_all(candidates.into_iter().map(|candidate| view(&app, candidate, &remote, token.as_deref()))).await;
    let mut health = summary(&app.settings.node_id, &views);
    health.siblings = conflicts::merged(statuses(&views).flat_map(|(_, status)| status.siblings.clone()));
    health.regions = regions.into_iter().map(|region| with_backlogs(region, &views)).collect();
    local.add_to(&mut health, now);
    cluster::diagnose(&mut health);
    Ok(response::json(&health))
}

fn with_backlogs(mut region: RegionHealth, views: &[View]) -> RegionHealth {
    for seen in statuses(views).flat_map(|(_, status)| &status.regions) {
        if seen.name == region.name {
            region.pending_keys += seen.pending_keys;
            region.lag_ms = region.lag_ms.max(seen.lag_ms);
        }
    }
    region
}

/// Lists the members that have not left.
pub(crate) fn candidates(node: &Node<Store>) -> Vec<Candidate> {
    roster::members(node)
        .map(|known| known.member)
        .filter(|member| member.state != MemberState::Left)
        .map(|member| Candidate { node: member.node.clone(), address: member.address.clone(), state: member.state })
        .collect()
}

async fn view(app: &App, candidate: Candidate, remote: &BTreeSet<NodeId>, authorization: Option<&str>) -> View {
    let begun = Instant::now();
    let status = if candidate.node == app.settings.node_id {
        status::status_of(app).await.map_err(|error| error.to_string())
    } else if candidate.state.is_present() {
        app.query_member(&candidate.address, "/api/v1/status", authorization).await.map(|(status, _)| status)
    } else {
        Err(NOT_QUERIED.into())
    };
    let is_local = !remote.contains(&candidate.node);
    View { candidate, status, is_local, took: begun.elapsed() }
}

impl App {
    /// Sends a GET to another member's HTTP API with the caller's credentials. Returns the JSON response and its size
    /// in bytes, or an error message.
    pub(crate) async fn query_member<T: DeserializeOwned>(
        &self,
        address: &Address,
        target: &str,
        authorization: Option<&str>,
    ) -> Result<(T, usize), String> {
        let endpoint = Endpoint(address.clone());
        let mut call = Call { pin: Some(self.cluster_pin()), ..Call::get(target) };
        call.headers.extend(authorization.map(|value| ("authorization", value.to_owned())));
        let response = timeout(MEMBER_TIMEOUT, call.send(&endpoint, self.trust.tls.as_ref())).await;
        let response = response.map_err(|_| format!("no response within {} s", MEMBER_TIMEOUT.as_secs()))?;
        let response = response.map_err(|error| error.to_string())?;
        if !response.status.is_success() {
            return Err(format!("responded with status {}", response.status.as_u16()));
        }
        let value = serde_json::from_slice(&response.body);
        Ok((value.map_err(|error| format!("invalid response: {error}"))?, response.body.len()))
    }
}

/// Returns the members that responded, each with its status.
fn statuses(views: &[View]) -> impl Iterator<Item = (&NodeId, &StatusResponse)> {
    views.iter().filter_map(|view| Some((&view.candidate.node, view.status.as_ref().ok()?)))
}

fn summary(me: &NodeId, views: &[View]) -> ClusterHealthResponse {
    let disagreements = disagreements(views);
    let warnings: Vec<NodeWarning> = statuses(views).flat_map(|(_, status)| status.warnings.clone()).collect();
    ClusterHealthResponse {
        queried_through: me.to_string(),
        members: views.len(),
        responded: statuses(views).count(),
        nodes: views.iter().map(|view| (view.candidate.node.to_string(), member_health(view, views))).collect(),
        affected: affected_keys(me, views),
        disagreements,
        under_replicated: under_replicated(me, views),
        replication: own_status(me, views).map(|status| status.replication.clone()),
        last_minute: statuses(views)
            .filter_map(|(_, status)| status.last_minute.clone())
            .reduce(|sum, more| sum.with(&more)),
        warnings,
        ..ClusterHealthResponse::default()
    }
}

fn own_status<'a>(me: &NodeId, views: &'a [View]) -> Option<&'a StatusResponse> {
    statuses(views).find(|(node, _)| *node == me).map(|(_, status)| status)
}

/// Returns the under-replicated keys as this node sees them. Their number is known only if every member that is not dead
/// has counted its part, with the same owners down.
fn under_replicated(me: &NodeId, views: &[View]) -> Option<UnderReplicatedKeys> {
    let own = own_status(me, views)?;
    let count = |view: &View| match &view.status {
        Ok(status) if status.unreachable == own.unreachable => status.under_replicated.keys,
        _ => None,
    };
    let keys = views.iter().filter(|view| view.is_local && view.candidate.state.is_present()).map(count).sum();
    Some(UnderReplicatedKeys { keys, ..own.under_replicated })
}

/// Lists the members that consider `member` alive.
fn seen_alive_by(member: &NodeId, views: &[View]) -> Vec<String> {
    let sees = |status: &StatusResponse| !status.unreachable.iter().any(|node| node == member.as_str());
    statuses(views).filter(|(_, status)| sees(status)).map(|(node, _)| node.to_string()).collect()
}

/// Returns the affected ranges as this node sees them, with the key counts of all members.
fn affected_keys(me: &NodeId, views: &[View]) -> Option<AffectedKeys> {
    let own = own_status(me, views)?;
    let others = views.iter().filter(|view| view.is_local && view.candidate.node != *me);
    let others = others.filter_map(|view| view.status.as_ref().ok()?.affected.as_ref());
    Some(others.fold(own.affected.clone()?, affected_keys::add_counts))
}

fn member_health(view: &View, all: &[View]) -> MemberHealth {
    let Candidate { node, address, state } = &view.candidate;
    let hints_for_it = statuses(all).filter_map(|(_, status)| status.hints.targets.get(node.as_str())).sum();
    let newest = statuses(all).map(|(_, status)| status.ring.layout_version).max().unwrap_or(0);
    let layout_version = view.status.as_ref().ok().map(|status| status.ring.layout_version);
    let known = MemberHealth {
        address: address.to_string(),
        status: state_text(*state).into(),
        lag: MemberLag { hints_for_it, layout_versions: layout_version.map(|version| newest - version) },
        ..MemberHealth::default()
    };
    match view.status.clone() {
        Ok(status) => MemberHealth {
            ready: Some(status.ready),
            not_ready_reason: Some(status.not_ready_reason),
            leaving: Some(status.leaving),
            uptime_s: Some(status.uptime_s),
            load: Some(MemberLoad { requests: status.requests, storage: status.storage }),
            hints: Some(status.hints),
            collection: Some(status.collection),
            cluster: Some(status.cluster),
            layout_version,
            version: Some(status.version),
            commit: Some(status.commit),
            strong_keys: Some(status.strong_keys),
            responded_in_ms: Some(u64::try_from(view.took.as_millis()).unwrap_or(u64::MAX)),
            ..known
        },
        Err(reason) => MemberHealth { error: Some(reason), seen_alive_by: seen_alive_by(node, all), ..known },
    }
}

/// Returns the fields on which members disagree, each value with the members that report it.
fn disagreements(views: &[View]) -> Vec<Disagreement> {
    let compare = |about: &str, field: fn(&StatusResponse) -> String| {
        let mut seen: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (node, status) in statuses(views) {
            seen.entry(field(status)).or_default().push(node.to_string());
        }
        (seen.len() > 1).then(|| Disagreement { about: about.into(), views: seen })
    };
    let compared = [
        compare("cluster_id", |status| status.cluster.id.as_deref().unwrap_or("null").into()),
        compare("layout_version", |status| status.ring.layout_version.to_string()),
        compare("alive_members", |status| status.cluster.alive.to_string()),
        compare("suspected_members", |status| status.cluster.suspected.to_string()),
        compare("dead_members", |status| status.cluster.dead.to_string()),
        compare("replication", |status| status.replication.n.to_string()),
    ];
    compared.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use quorate_api::AffectedShare;
    use serde_json::json;

    use super::*;

    fn view(name: &str, layout: u64, alive: u64) -> View {
        let node = NodeId::new(name).expect("good");
        let address = Address::new("127.0.0.1:1").expect("good");
        let mut status = StatusResponse { ready: true, ..StatusResponse::default() };
        status.cluster.alive = alive;
        status.ring.layout_version = layout;
        status.hints.targets.insert("c".into(), 2);
        View {
            candidate: Candidate { node, address, state: MemberState::Alive },
            status: Ok(status),
            is_local: true,
            took: MEMBER_TIMEOUT,
        }
    }

    #[test]
    fn key_counts_are_summed_and_the_ring_share_comes_from_the_queried_node() {
        let affected = |name, keys_counted, ring_percent, keys| {
            let reads_only_newer = AffectedShare { ring_percent, keys };
            let affected = Some(AffectedKeys { keys_counted, reads_only_newer, ..AffectedKeys::default() });
            View { status: Ok(StatusResponse { affected, ..StatusResponse::default() }), ..view(name, 1, 3) }
        };
        let views = [affected("a", 40, 20.0, 12), affected("b", 60, 30.5, 21), view("c", 1, 3)];
        let sum = affected_keys(&views[1].candidate.node, &views).expect("b sees affected keys");
        assert_eq!((sum.keys_counted, sum.reads_only_newer.keys, sum.reads_only_newer.ring_percent), (100, 33, 30.5));
        assert!(affected_keys(&views[2].candidate.node, &views).is_none());
    }

    #[test]
    fn under_replicated_keys_are_counted_only_if_all_live_members_agree_on_who_is_down() {
        let counting = |name, keys, down: &[&str]| {
            let under_replicated = UnderReplicatedKeys { ring_percent: 60.0, keys: Some(keys), fewest_replicas: 2 };
            let unreachable = down.iter().map(ToString::to_string).collect();
            View {
                status: Ok(StatusResponse { under_replicated, unreachable, ..StatusResponse::default() }),
                ..view(name, 1, 2)
            }
        };
        let me = NodeId::new("a").expect("good");
        let keys = |other| under_replicated(&me, &[counting("a", 4, &["c"]), other]).expect("reported").keys;
        assert_eq!(keys(counting("b", 3, &["c"])), Some(7));
        assert_eq!(keys(counting("b", 0, &[])), None);
    }

    #[test]
    fn disagreements_between_members_are_reported() {
        let me = NodeId::new("a").expect("good");
        let same = json!(summary(&me, &[view("a", 4, 2), view("b", 4, 2)]));
        assert_eq!(same["disagreements"], json!([]));
        let mut gone = view("c", 0, 0);
        gone.status = Err("it is gone".into());
        let differ = json!(summary(&me, &[view("a", 4, 3), view("b", 3, 3), gone]));
        assert_eq!(
            differ["disagreements"],
            json!([{ "about": "layout_version", "views": { "3": ["b"], "4": ["a"] } }])
        );
        assert_eq!(differ["nodes"]["b"]["lag"], json!({ "hints_for_it": 0, "layout_versions": 1 }));
        assert_eq!(differ["nodes"]["c"]["lag"], json!({ "hints_for_it": 4 }));
        assert_eq!(differ["nodes"]["c"]["error"], "it is gone");
    }
}
