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

use quorate_api::{ClusterHealthResponse, HealthVerdict, NodeWarning};

use self::availability::RaftGroup;
use self::report::Report;
use super::disk;

/// Completes the members' reports with what follows from them.
pub(crate) fn diagnose(health: &mut ClusterHealthResponse) {
    add_disk_warnings(health);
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

/// Adds the warnings that follow from the members' free space. A node of 0.3.0 reports only that.
fn add_disk_warnings(health: &mut ClusterHealthResponse) {
    let codes = [NodeWarning::DISK_HUNG, NodeWarning::DISK_FULL, NodeWarning::DISK_LOW];
    for (name, member) in &health.nodes {
        let has_warned = health.warnings.iter().any(|it| it.node_id == *name && codes.contains(&it.code.as_str()));
        if !has_warned
            && let Some((code, message)) = member.storage().and_then(|it| disk::of_space(it.free_bytes?, it.full))
        {
            health.warnings.push(NodeWarning::new(name, code, message));
        }
    }
}
