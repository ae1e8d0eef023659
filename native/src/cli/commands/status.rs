//! `quorate status`: the cluster's status as one node sees it. While owners are down, all members count the affected
//! keys.

use std::io;

use quorate_client::api::{
    AffectedKeys, AffectedShare, ClusterHealthResponse, CollectionBlocker, NodeWarning, RebalancingStatus,
    ReplicationStatus, StatusResponse, StrongKeysSummary, WithWarnings,
};
use quorate_client::transport::Call;

use super::ownership::waiting_text;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, parsed, print_json};
use crate::cli::remote::table;

/// Fetches the status, and writes it to `out`.
pub(super) async fn run(client: &ClientArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let response = accepted(client.send(Call::get("/api/v1/status")).await?)?;
    if client.json {
        return print_json(&response.body, out);
    }
    let WithWarnings::<StatusResponse> { response: mut status, warnings, .. } = parsed(&response)?;
    if status.affected.is_some() {
        let health = accepted(client.send(Call::get("/api/v1/cluster/health")).await?)?;
        status.affected = parsed::<ClusterHealthResponse>(&health)?.affected;
    }
    Ok(out.write_all(status_text(status, warnings, client).as_bytes())?)
}

fn status_text(status: StatusResponse, warnings: Vec<NodeWarning>, client: &ClientArguments) -> String {
    let StatusResponse { cluster, storage, .. } = status;
    let ReplicationStatus { n, r, w, quorum_available } = status.replication;
    let quorum = if quorum_available { "available" } else { "not available" };
    let commit = status.commit.map(|commit| format!(" ({commit})")).unwrap_or_default();
    let rows = [
        ("node", status.node_id),
        ("version", status.version + &commit),
        ("up", format!("{} s", status.uptime_s)),
        ("ready", status.not_ready_reason.unwrap_or_else(|| "yes".into())),
        ("cluster", format!("{} ({})", cluster.name, cluster.id.unwrap_or_default())),
        ("members", format!("{} alive, {} suspected, {} dead", cluster.alive, cluster.suspected, cluster.dead)),
        ("replication", format!("n={n} r={r} w={w}, quorum {quorum}")),
        ("layout", status.ring.layout_version.to_string()),
        ("level", cluster.level.map(|cluster_version| cluster_version.to_string()).unwrap_or_default()),
        ("keys", storage.keys.to_string()),
        ("storage", format!("{}, {} bytes", storage.engine, storage.bytes)),
        ("durability", storage.durability.unwrap_or_default()),
    ];
    let strong = status.strong_keys.map(|strong| ("strong keys", strong_text(strong)));
    let RebalancingStatus { waits_for, remedy } = status.rebalancing;
    let rebalancing = waiting_text(&waits_for, remedy.as_deref(), client).map(|waiting| ("rebalancing", waiting));
    let affected = status.affected.iter().flat_map(affected_texts).map(|text| ("affected", text));
    let blocker = status.collection.and_then(|collection| collection.held_up);
    let blocked = blocker.and_then(blocked_text).map(|text| ("collection", text));
    let warnings = warnings.into_iter().map(|warning| ("warning", warning.message));
    let rows = rows.into_iter().chain(strong).chain(rebalancing).chain(affected).chain(blocked).chain(warnings);
    let rows: Vec<_> = rows.map(|(name, value)| vec![name.into(), value]).collect();
    table::render(&["WHAT", "VALUE"], &rows)
}

fn strong_text(strong: StrongKeysSummary) -> String {
    let revision = strong.revision.map_or_else(String::new, |revision| format!(", revision {revision}"));
    let vote = if strong.votes == Some(false) { ", this node has no vote yet" } else { "" };
    match strong.leader {
        _ if !strong.open => "none yet: `quorate strong status` shows why".into(),
        Some(leader) => format!("led by {leader}{revision}{vote}"),
        None => format!("no leader is known{revision}{vote}"),
    }
}

/// Describes a node that blocks tombstone garbage collection, once it has done so for an hour.
fn blocked_text(CollectionBlocker { by, for_s }: CollectionBlocker) -> Option<String> {
    let hours = for_s / 3_600;
    (hours > 0).then(|| format!("blocked for {hours} h by {by}, which is down or whose clock is behind"))
}

/// Describes the keys affected by owners that are down, one line per consequence.
pub(super) fn affected_texts(affected: &AffectedKeys) -> Vec<String> {
    let ways = [
        (affected.reads_refused, "cannot be read"),
        (affected.writes_refused, "cannot be written"),
        (affected.reads_only_newer, "cannot be read until they are written again"),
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
                "33 of 100 keys (30.1% of the ring) cannot be read until they are written again",
            ]
        );
        assert!(affected_texts(&AffectedKeys::default()).is_empty());
    }
}
