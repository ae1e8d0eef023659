//! Logs the node's readiness, warnings and indexing as they change.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeWarning;
use quorate_core::node::Node;
use tokio::time::sleep;

use crate::config::Options;
use crate::diagnosis;
use crate::runtime::Runtime;

/// The interval between checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval once the node has been ready for this long.
const STEADY_INTERVAL: Duration = Duration::from_secs(5);
/// The number of failed readiness checks between log lines. A normal start finishes before the first one.
const CHECKS_PER_LINE: u64 = 5;

/// Polls until cancelled. A check that gets no response is skipped.
pub(super) async fn run(runtime: Arc<Runtime>, given: Arc<Options>) {
    given.without_effect().for_each(|warning| tracing::warn!("{warning}"));
    if given.initial_nodes.is_some() && matches!(runtime.node(Node::is_established).await, Ok(true)) {
        tracing::info!("--initial-nodes applies only while a node is empty and alone; this node already has a cluster");
    }
    let mut logged = Logged::default();
    let mut ready_for = Duration::ZERO;
    loop {
        if let Ok(reason) = diagnosis::not_ready(&runtime).await {
            let is_leaving = matches!(runtime.node(Node::slices_handed_over).await, Ok(Some(_)));
            logged.update_readiness(reason, is_leaving);
        }
        if let Ok(warnings) = diagnosis::warnings(&runtime, given.clone()).await {
            logged.update_warnings(warnings);
        }
        if let Ok(ppm) = diagnosis::indexed_ppm(&runtime).await {
            logged.update_indexing(ppm < 1_000_000);
        }
        ready_for = if logged.failed_checks == 0 { ready_for + INTERVAL } else { Duration::ZERO };
        sleep(if ready_for > STEADY_INTERVAL { STEADY_INTERVAL } else { INTERVAL }).await;
    }
}

/// The state that the log shows.
#[derive(Default)]
struct Logged {
    readiness: String,
    failed_checks: u64,
    was_ready: bool,
    warnings: Vec<NodeWarning>,
    is_indexing: bool,
}

impl Logged {
    fn update_readiness(&mut self, reason: Option<String>, is_leaving: bool) {
        self.failed_checks = if reason.is_some() { self.failed_checks + 1 } else { 0 };
        self.was_ready |= reason.is_none();
        let line = match &reason {
            Some(reason) if self.was_ready => format!("no longer ready to serve: {reason}"),
            Some(reason) => format!("not ready to serve yet: {reason}"),
            None => "ready to serve".to_owned(),
        };
        if !self.failed_checks.is_multiple_of(CHECKS_PER_LINE) || self.readiness == line {
            return;
        }
        if reason.is_some() && self.was_ready && !is_leaving {
            tracing::warn!("{line}");
        } else {
            tracing::info!("{line}");
        }
        self.readiness = line;
    }

    fn update_indexing(&mut self, is_indexing: bool) {
        match (std::mem::replace(&mut self.is_indexing, is_indexing), is_indexing) {
            (false, true) => tracing::info!("building the key index; `quorate status` shows the progress"),
            (true, false) => tracing::info!("the key index is complete"),
            _ => {}
        }
    }

    fn update_warnings(&mut self, warnings: Vec<NodeWarning>) {
        for warning in warnings.iter().filter(|warning| !self.warnings.iter().any(|logged| is_same(logged, warning))) {
            if warning.is_failure() {
                tracing::error!("{}", warning.message);
            } else {
                tracing::warn!("{}", warning.message);
            }
        }
        for ended in self.warnings.iter().filter(|logged| warnings.iter().all(|warning| warning.code != logged.code)) {
            tracing::info!("the warning {} has ended", ended.code);
        }
        self.warnings = warnings;
    }
}

/// Returns true if two warnings differ at most in their figures, which may change at every check.
fn is_same(one: &NodeWarning, other: &NodeWarning) -> bool {
    let words = |warning: &NodeWarning| warning.message.replace(|letter: char| letter.is_ascii_digit(), "");
    one.code == other.code && words(one) == words(other)
}
