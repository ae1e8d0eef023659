//! `quorate status`: one node's status, and its diagnosis of the cluster.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use quorate_api::{
    AffectedKeys, AffectedShare, ClusterHealthResponse, ClusterSummary, FeedStatus, LayoutReplication, MemberHealth,
    NodeState, RebalancingStatus, RegionStatus, ReplicationStatus, StatusResponse, StrongKeysSummary,
};
use quorate_client::transport::Call;
use quorate_core::id::Region;

use super::alerts;
use super::ownership::{replication_text, retention_text, waiting_text};
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, parsed, print_json};
use crate::cli::remote::table;

const MINORITY: &str = "this node reaches no majority: the others may be serving requests beyond a partition";

/// Fetches the status, and writes it to `out`.
pub(super) async fn run(client: &ClientArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let response = accepted(client.send(Call::get("/api/v1/status")).await?)?;
    if client.json {
        return print_json(&response.body, out);
    }
    let mut status: StatusResponse = parsed(&response)?;
    let health = if status.affected.is_some() { Some(health(client).await?) } else { health(client).await.ok() };
    status.affected = health.as_ref().and_then(|health| health.affected.clone());
    Ok(out.write_all(status_text(status, health.as_ref(), client).as_bytes())?)
}

/// Fetches the cluster's health, as the dashboard shows it.
pub(super) async fn health(client: &ClientArguments) -> Result<ClusterHealthResponse, ClientError> {
    let response = accepted(client.send(Call::get("/api/v1/cluster/health")).await?)?;
    let mut health: ClusterHealthResponse = parsed(&response)?;
    health.take_removed();
    Ok(health)
}

fn status_text(status: StatusResponse, health: Option<&ClusterHealthResponse>, client: &ClientArguments) -> String {
    let StatusResponse { cluster, storage, key_index_percent, region, regions, feed, warnings, .. } = status;
    let ReplicationStatus { n, r, w, in_effect, quorum_available } = status.replication;
    let configured = LayoutReplication::new(n, r, w);
    let replication = match in_effect.filter(|in_effect| *in_effect != configured) {
        Some(lower) => {
            format!("{} in effect ({} with enough owners)", replication_text(lower), replication_text(configured))
        }
        None => replication_text(configured),
    };
    let diagnosis = health.and_then(|health| health.diagnosis.as_ref());
    let quorum = match (quorum_available, &status.affected) {
        (false, _) => "not available",
        (true, Some(_)) => "of owners missing for some keys",
        (true, None) => "available",
    };
    let members = members_text(&cluster, health);
    let rows = [
        ("node", status.node_id),
        ("version", format!("{} ({})", status.version, status.commit)),
        ("up", format!("{} s", status.uptime_s)),
        ("ready", status.not_ready_reason.unwrap_or_else(|| "yes".into())),
        ("cluster", format!("{} ({})", cluster.name, cluster.id.unwrap_or_default())),
        ("members", members),
        ("replication", format!("{replication}, quorum {quorum}")),
        ("layout", status.ring.layout_version.to_string()),
        ("cluster version", cluster.level.to_string()),
        ("keys", storage.keys.to_string()),
        ("storage", format!("{}, {} bytes", storage.engine, storage.bytes)),
        ("durability", storage.durability.unwrap_or_default()),
    ];
    let indexing = key_index_percent.filter(|percent| *percent < 100.0);
    let rows = rows.into_iter().chain(indexing.map(|percent| ("key index", format!("building, {percent:.1}% done"))));
    let strong = [("strong keys", strong_text(status.strong_keys, health))];
    let RebalancingStatus { waits_for, remedy } = status.rebalancing;
    let rebalancing = waiting_text(&waits_for, remedy.as_deref(), client).map(|waiting| ("rebalancing", waiting));
    let affected = status.affected.iter().flat_map(affected_texts).map(|text| ("affected", text));
    let headline = diagnosis.map(|diagnosis| ("health", alerts::plain(&diagnosis.headline)));
    let note = diagnosis.filter(|diagnosis| diagnosis.may_be_minority).map(|_| ("note", MINORITY.to_owned()));
    let regions = region_texts(&region, &regions).into_iter().map(|text| ("region", text));
    let feed = (feed.retention_s > 0).then(|| ("change feed", feed_text(feed)));
    let rows = rows
        .chain(feed)
        .chain(regions)
        .chain(strong)
        .chain(rebalancing)
        .chain(affected)
        .chain(headline)
        .chain(note)
        .chain(alerts::lines(diagnosis, &warnings, client));
    let rows: Vec<_> = rows.map(|(name, value)| vec![name.into(), value]).collect();
    table::render(&["WHAT", "VALUE"], &rows)
}

fn feed_text(feed: FeedStatus) -> String {
    let text = format!("{}, {} bytes", retention_text(feed.retention_s), feed.log_bytes);
    match feed.oldest_entry_s {
        Some(age) => format!("{text}, oldest entry {} old", humantime::format_duration(Duration::from_secs(age))),
        None => text,
    }
}

/// Describes this node's region first, then the others. Returns nothing for a cluster that has never used regions.
fn region_texts(own: &str, regions: &[RegionStatus]) -> Vec<String> {
    if regions.len() <= 1 && own == Region::default().as_str() {
        return Vec::new();
    }
    let owners = |region: &RegionStatus| format!("{} of {} owners alive", region.alive, region.owners);
    let local = regions.iter().find(|region| region.name == own).map_or_else(|| "not in the layout".into(), owners);
    let others = regions.iter().filter(|region| region.name != own).map(|region| {
        let lag = Duration::from_millis(region.lag_ms).as_secs_f64();
        format!("{}: {}, {} keys pending, lag {lag:.1} s", region.name, owners(region), region.pending_keys)
    });
    [format!("{own} (this node's): {local}")].into_iter().chain(others).collect()
}

/// Counts the members by state. Only the cluster's health can confirm that one is dead.
fn members_text(cluster: &ClusterSummary, health: Option<&ClusterHealthResponse>) -> String {
    let Some(health) = health else {
        let state = if cluster.dead == 0 { NodeState::Dead } else { NodeState::Unreachable };
        return format!("{} alive, {} suspected, {} {}", cluster.alive, cluster.suspected, cluster.dead, state.label());
    };
    let mut counts = BTreeMap::from([(NodeState::Suspected, 0_usize)]);
    for state in health.nodes.values().map(MemberHealth::known_state) {
        *counts.entry(if state.has_failed() { state } else { NodeState::Alive }).or_default() += 1;
    }
    if !counts.keys().any(|state| state.is_down()) {
        counts.insert(NodeState::Dead, 0);
    }
    counts.iter().rev().map(|(state, count)| format!("{count} {}", state.label())).collect::<Vec<_>>().join(", ")
}

fn strong_text(strong: StrongKeysSummary, health: Option<&ClusterHealthResponse>) -> String {
    // A node may remember a leader that has since failed or stepped down.
    let still_leads = |leader: &String| {
        let own_view = |health: &ClusterHealthResponse| health.nodes.get(leader)?.strong_keys.as_ref()?.leader.clone();
        health.is_none_or(|health| own_view(health).as_ref() == Some(leader))
    };
    let revision = strong.revision.map_or_else(String::new, |revision| format!(", revision {revision}"));
    let vote = if strong.votes == Some(false) { ", this node has no vote yet" } else { "" };
    match strong.leader.filter(still_leads) {
        _ if !strong.open && strong.revision > Some(0) => format!("not served by this node{revision}"),
        _ if !strong.open => "none yet: `quorate strong status` shows why".into(),
        Some(leader) => format!("led by {leader}{revision}{vote}"),
        None => format!("no leader is known{revision}{vote}"),
    }
}

/// Describes the keys affected by owners that are down, one line per consequence.
pub(super) fn affected_texts(affected: &AffectedKeys) -> Vec<String> {
    let ways = [
        (affected.reads_refused, "cannot be read"),
        (affected.writes_refused, "cannot be written"),
        (affected.reads_only_newer, "cannot be read until enough owners return, unless written during the outage"),
        (affected.writes_only_sloppy, "can be written only with a sloppy quorum"),
    ];
    let line = |(AffectedShare { ring_percent: percent, keys }, consequence)| {
        let counted = affected.keys_counted;
        match keys {
            _ if percent == 0.0 => None,
            // Keys whose owners are all down are not counted.
            0 => Some(format!("keys on {percent:.1}% of the ring {consequence}")),
            _ => Some(format!("{keys} of {counted} keys ({percent:.1}% of the ring) {consequence}")),
        }
    };
    ways.into_iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affected_keys_are_reported_by_consequence() {
        let affected = AffectedKeys {
            keys_counted: 100,
            reads_only_newer: AffectedShare { ring_percent: 30.12, keys: 33 },
            writes_refused: AffectedShare { ring_percent: 9.0, keys: 0 },
            ..AffectedKeys::default()
        };
        assert_eq!(
            affected_texts(&affected),
            [
                "keys on 9.0% of the ring cannot be written",
                "33 of 100 keys (30.1% of the ring) cannot be read until enough owners return, unless written \
                 during the outage",
            ]
        );
        assert!(affected_texts(&AffectedKeys::default()).is_empty());
    }
}
