//! The diagnosis of the whole cluster, from the reports of its members. It is pure. Its thresholds are those of
//! `deploy/prometheus/alerts.yml`.

mod alert;
mod assessment;
mod availability;
mod cluster_alerts;
mod node_alerts;
mod report;
#[cfg(test)]
mod tests;

use quorate_api::{ClusterHealthResponse, HealthVerdict};

use self::availability::RaftGroup;
use self::report::Report;

/// Completes the members' reports with what follows from them.
pub(crate) fn diagnose(health: &mut ClusterHealthResponse) {
    let report = Report::of(health.clone());
    let raft = RaftGroup::of(&report);
    for (name, member) in &mut health.nodes {
        member.state = Some(report.state(member));
        member.status_began_earlier = report.was_down_at_start(member);
        member.raft_role = raft.role(name);
    }
    let diagnosis = assessment::of(&report);
    // Scripts wait for `ok` after a change, so it also needs what takes a moment to spread.
    let is_at_rest = health.disagreements.is_empty() && health.nodes.values().all(|member| member.ready == Some(true));
    health.status = if diagnosis.verdict == HealthVerdict::Healthy && is_at_rest { "ok" } else { "degraded" }.into();
    health.diagnosis = Some(diagnosis);
}
