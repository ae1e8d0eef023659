//! `quorate health`: succeeds if an endpoint can reach a quorum. The check includes real quorum reads, because failure
//! detection takes seconds.

use std::{io, iter};

use clap::Args;
use hyper::StatusCode;
use quorate_api::{
    AffectedKeys, AffectedShare, ClusterHealthResponse, DATA, Diagnosis, HealthVerdict, NodeWarning, STRONG_DATA,
    StatusResponse,
};
use quorate_client::transport::{Call, Response, first_success};
use quorate_server::config::Endpoint;
use serde_json::json;

use super::alerts;
use super::status::affected_texts;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, parsed, print_json};

/// The key and the query of the quorum reads. The key need not exist.
const READ: &str = "quorate-health?timeout_ms=3000";

/// The arguments of `quorate health`.
#[derive(Args, Clone, Debug)]
pub(crate) struct HealthArguments {
    /// Check only the eventual keys, not the strong keys
    #[arg(long)]
    eventual: bool,
    /// The nodes to check.
    #[command(flatten)]
    client: ClientArguments,
}

/// What a node that passes the check knows to be wrong. That does not fail the check, which may decide whether the node
/// stays in service.
struct Passed {
    warnings: Vec<NodeWarning>,
    diagnosis: Option<Diagnosis>,
}

/// Checks the endpoints in order, until one is healthy.
pub(super) async fn run(arguments: &HealthArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let (client, endpoints) = (&arguments.client, arguments.client.endpoints());
    let check = async |endpoint: &Endpoint| {
        check(arguments, endpoint).await.map_err(|reason| format!("{} is unhealthy: {reason}", endpoint.0))
    };
    match first_success(endpoints.iter().map(check).collect()).await {
        Ok((index, Passed { warnings, diagnosis })) if client.json => {
            let mut verdict = json!({ "healthy": true, "endpoint": endpoints[index].0 });
            if !warnings.is_empty() {
                verdict["warnings"] = json!(warnings);
            }
            if let Some(diagnosis) = diagnosis {
                verdict["diagnosis"] = json!(diagnosis);
            }
            print_json(verdict.to_string().as_bytes(), out)
        }
        Ok((index, Passed { warnings, diagnosis })) => {
            let state = match diagnosis.as_ref().map(|diagnosis| diagnosis.verdict) {
                Some(HealthVerdict::Healthy) | None => "is healthy",
                Some(_) => "serves requests, but the cluster needs attention",
            };
            writeln!(out, "{} {state}", endpoints[index].0)?;
            let lines = alerts::lines(diagnosis.as_ref(), &warnings, client);
            Ok(lines.iter().try_for_each(|(severity, text)| writeln!(out, "{severity}: {text}"))?)
        }
        Err(reasons) => {
            if client.json {
                print_json(json!({ "healthy": false, "reasons": reasons }).to_string().as_bytes(), out)?;
            }
            Err(ClientError::Connection(reasons.join("; ")))
        }
    }
}

async fn check(arguments: &HealthArguments, endpoint: &Endpoint) -> Result<Passed, String> {
    let client = &arguments.client;
    let get = async |target: String| client.send_to(Call::get(target), endpoint).await;
    let status = get("/api/v1/status".into()).await.and_then(accepted).map_err(|error| error.to_string())?;
    let status: StatusResponse = serde_json::from_slice(&status.body).map_err(|_| "it is not a Quorate node")?;
    let read = async |kind: &str, path: &str| {
        get(format!("{path}{READ}")).await.and_then(reached_quorum).map_err(|error| format!("{kind} keys: {error}"))
    };
    let strong = async { if arguments.eventual { Ok(()) } else { read("strong", STRONG_DATA).await } };
    let failure = match unavailable(&status) {
        None => tokio::try_join!(read("eventual", DATA), strong).err(),
        reason => reason,
    };
    // After the reads, which wait for an election.
    let health = get("/api/v1/cluster/health".into()).await.and_then(accepted);
    let diagnosis = health.and_then(|it| parsed::<ClusterHealthResponse>(&it)).ok().and_then(|it| it.diagnosis);
    let Some(reason) = failure.or_else(|| unwritable(diagnosis.as_ref()?, arguments)) else {
        return Ok(Passed { warnings: status.warnings, diagnosis });
    };
    let causes = alerts::lines(diagnosis.as_ref(), &status.warnings, client);
    let causes = causes.into_iter().map(|(severity, text)| format!("{severity}: {text}"));
    Err(iter::once(reason).chain(causes).collect::<Vec<_>>().join("\n"))
}

/// Returns the keys that are unavailable although reads succeed, as they are if disks are full.
fn unwritable(diagnosis: &Diagnosis, arguments: &HealthArguments) -> Option<String> {
    let strong = (!arguments.eventual).then_some(("strong", &diagnosis.strong_unavailable));
    let mut findings = iter::once(("eventual", &diagnosis.eventual_unavailable)).chain(strong);
    let (kind, finding) = findings.find(|(_, finding)| finding.affected == Some(true))?;
    Some(alerts::plain(&format!("{kind} keys: {}", finding.detail)))
}

/// Returns the reason why a node with this status cannot serve every eventual key, if any.
fn unavailable(status: &StatusResponse) -> Option<String> {
    if !status.ready {
        return Some(format!("not ready: {}", status.not_ready_reason.as_deref().unwrap_or_default()));
    }
    // A sloppy quorum is a quorum.
    let affected = AffectedKeys { writes_only_sloppy: AffectedShare::default(), ..status.affected.clone()? };
    let lines = affected_texts(&affected);
    (!lines.is_empty()).then(|| lines.join(", "))
}

fn reached_quorum(response: Response) -> Result<(), ClientError> {
    if response.status == StatusCode::NOT_FOUND { Ok(()) } else { accepted(response).map(drop) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ready_node_is_unhealthy_while_some_keys_have_no_quorum() {
        let ready = |affected| StatusResponse { ready: true, affected, ..StatusResponse::default() };
        let share = AffectedShare { ring_percent: 9.0, keys: 0 };
        let sloppy = AffectedKeys { writes_only_sloppy: share, ..AffectedKeys::default() };
        let unreadable = AffectedKeys { reads_refused: share, ..AffectedKeys::default() };
        let leaving = StatusResponse { not_ready_reason: Some("it is leaving".into()), ..StatusResponse::default() };
        for (status, reason) in [
            (ready(None), None),
            (ready(Some(sloppy)), None),
            (ready(Some(unreadable)), Some("keys on 9.0% of the ring cannot be read")),
            (leaving, Some("not ready: it is leaving")),
        ] {
            assert_eq!(unavailable(&status).as_deref(), reason, "{status:?}");
        }
    }
}
