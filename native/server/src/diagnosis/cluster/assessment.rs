//! The verdict on the cluster's health, and its headline.

use quorate_api::wording::{percent, sentence};
use quorate_api::{AlertSeverity, Diagnosis, Finding, HealthVerdict, NodeState};

use super::availability::{RaftGroup, eventual_failures, eventual_unavailable, eventual_under_replicated};
use super::report::Report;
use super::{cluster_alerts, node_alerts};

pub(super) fn of(report: &Report) -> Diagnosis {
    let mut alerts = node_alerts::all(report);
    alerts.extend(cluster_alerts::all(report));
    alerts.sort_by_key(|alert| alert.severity);
    let raft = RaftGroup::of(report);
    let eventual = eventual_unavailable(report);
    let strong = raft.unavailable();
    let verdict = match alerts.first().map(|alert| alert.severity) {
        _ if [eventual.affected, strong.affected].contains(&Some(true)) => HealthVerdict::Unavailable,
        Some(AlertSeverity::Outage) => HealthVerdict::Unavailable,
        Some(AlertSeverity::Warning) => HealthVerdict::Degraded,
        Some(AlertSeverity::Notice) | None => HealthVerdict::Healthy,
    };
    Diagnosis {
        verdict,
        headline: format!("{}. {}.", nodes_sentence(report), keys_sentence(report, &eventual, &strong)),
        alerts,
        eventual_unavailable: eventual,
        eventual_under_replicated: eventual_under_replicated(report),
        strong_unavailable: strong,
        strong_under_replicated: raft.under_replicated(),
        may_be_minority: report.may_be_minority(),
    }
}

fn nodes_sentence(report: &Report) -> String {
    let others_may_run = !report.unconfirmed().is_empty() || !report.in_state(NodeState::Unreachable).is_empty();
    match (report.responded, report.members) {
        (1, 1) => "The only node is up".into(),
        (up, all) if up == all => format!("{up} of {all} nodes are up"),
        (1, _) if report.may_be_minority() => format!("{} reaches no other node", report.queried_through),
        (up, all) if others_may_run => {
            format!("{} reaches {up} of {all} nodes, including itself", report.queried_through)
        }
        (1, all) => format!("1 of {all} nodes is up"),
        (up, all) => format!("{up} of {all} nodes are up"),
    }
}

fn keys_sentence(report: &Report, eventual: &Finding, strong: &Finding) -> String {
    let side = report.side();
    let region = report.own_region().map(|region| report.in_region(region)).unwrap_or_default();
    let share = match eventual.amount.as_str() {
        "all" | "100\u{a0}%" => "all".to_owned(),
        share => format!("{share} of"),
    };
    let is_readable = eventual_failures(report).is_empty() && report.nodes.keys().any(|name| report.cannot_store(name));
    let state = if is_readable { "reject writes" } else { "are unavailable" };
    sentence(&match (eventual.affected, strong.affected) {
        (Some(true), Some(true)) if share == "all" => format!("All eventual and strong keys {state}{region}{side}"),
        (Some(true), Some(true)) => format!("All strong keys and {share} eventual keys {state}{region}{side}"),
        (Some(true), _) => format!("{share} eventual keys {state}{region}{side}"),
        (_, Some(true)) => format!("The strong keys are unavailable{side}"),
        (Some(false), Some(false)) => format!("All keys are available{region}{}", replication_clause(report)),
        _ => "Whether all keys are available is unknown".into(),
    })
}

fn replication_clause(report: &Report) -> String {
    match report.under_replicated.as_ref().zip(report.replicas()) {
        Some((found, replicas)) if found.ring_percent > 0.0 => {
            let left = if found.fewest_replicas + 1 == replicas {
                format!("{} of", found.fewest_replicas)
            } else {
                "fewer than".into()
            };
            format!("; {} of eventual keys have {left} {replicas} replicas", percent(found.ring_percent))
        }
        _ => String::new(),
    }
}
