//! A rolling upgrade under load. The nodes are restarted one by one with the newer binary, then the older, then the
//! newer again; finally the cluster version is raised. No other faults are injected, so a client's request may fail
//! once, but its next one on a node that is ready must succeed. Only earlier releases may abandon a forwarded write.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use hyper::Method;
use tokio::time::{Instant, sleep};

use crate::faults::{Kind, Nemesis, Tally};
use crate::history::{Action, Operation, Outcome};
use crate::http::Session;
use crate::nodes::Nodes;

/// The timeout for a restarted node to become ready.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// The timeout for finishing the upgrade, for which the nodes must learn each other's releases.
const FINISHED_WITHIN: Duration = Duration::from_secs(60);
/// The delay between two nodes, in which an operator would check the cluster's health.
const PAUSE: Duration = Duration::from_secs(1);
/// The timeout for the older binary to reject an upgraded data directory.
const REFUSED_WITHIN: Duration = Duration::from_secs(10);

impl Nemesis {
    /// Upgrades all nodes and returns them.
    pub(crate) async fn upgrade(self, mut nodes: Nodes, older: &Path, newer: &Path) -> Nodes {
        if let Err(anomaly) = self.try_upgrade(&mut nodes, older, newer).await {
            self.note(|tally| tally.anomalies.push(anomaly));
        }
        nodes
    }

    async fn try_upgrade(&self, nodes: &mut Nodes, older: &Path, newer: &Path) -> Result<(), String> {
        let older_version = cluster_version(nodes).await?;
        for (kind, executable) in [(Kind::Upgrade, newer), (Kind::Downgrade, older), (Kind::Upgrade, newer)] {
            for node in 0..nodes.all.len() {
                self.restart_with(kind, executable, node, nodes).await?;
            }
        }
        self.note(|tally| tally.mixed_until = (older != newer).then(Instant::now));
        finish(nodes).await?;
        if older_version.is_none() || cluster_version(nodes).await? != older_version {
            // A downgrade is no longer possible: the older binary must refuse to start.
            let stopped = Instant::now();
            nodes.stop(0)?;
            nodes.binary = older.to_owned();
            nodes.start(0).map_err(|error| error.to_string())?;
            nodes.wait_for_exit(0, REFUSED_WITHIN)?;
            nodes.binary = newer.to_owned();
            nodes.start(0).map_err(|error| error.to_string())?;
            nodes.wait_ready(&[0], READY_WITHIN).await?;
            self.note_restart(&nodes.all[0].name, stopped);
        }
        // Clients continue under the new cluster version, which may be the first with strong keys.
        for node in 0..nodes.all.len() {
            self.restart_with(Kind::Upgrade, newer, node, nodes).await?;
        }
        Ok(())
    }

    async fn restart_with(&self, kind: Kind, executable: &Path, node: usize, nodes: &mut Nodes) -> Result<(), String> {
        let stopped = Instant::now();
        nodes.stop(node)?;
        nodes.binary = executable.to_owned();
        let began = Instant::now();
        nodes.start(node).map_err(|error| error.to_string())?;
        nodes.wait_ready(&[node], READY_WITHIN).await.map_err(|wrong| format!("after {kind}: {wrong}"))?;
        self.note(|tally| {
            *tally.counts.entry(kind).or_default() += 1;
            tally.recoveries.entry(kind).or_default().push(began.elapsed());
        });
        self.note_restart(&nodes.all[node].name, stopped);
        sleep(PAUSE).await;
        Ok(())
    }

    fn note_restart(&self, node: &str, stopped: Instant) {
        self.note(|tally| tally.restarts.push((node.to_owned(), stopped..Instant::now())));
    }
}

/// Returns `None` for the first release, which does not report its cluster version.
async fn cluster_version(nodes: &Nodes) -> Result<Option<u64>, String> {
    let response =
        Session::new(nodes.all[0].address, READY_WITHIN).send(Method::GET, "/api/v1/upgrade", None, None).await;
    Ok(response.map_err(|failure| format!("no cluster version: {failure:?}"))?.body["level"].as_u64())
}

async fn finish(nodes: &Nodes) -> Result<(), String> {
    let mut session = Session::new(nodes.all[0].address, FINISHED_WITHIN);
    let deadline = Instant::now() + FINISHED_WITHIN;
    loop {
        let response = session.send(Method::POST, "/api/v1/upgrade/finish", None, None).await;
        match response {
            Ok(response) if response.status == 200 && response.body["finished"] == true => return Ok(()),
            Ok(response) if Instant::now() > deadline => {
                return Err(format!("the upgrade does not finish: {} {}", response.status, response.body));
            }
            Err(failure) if Instant::now() > deadline => {
                return Err(format!("the upgrade does not finish: {failure:?}"));
            }
            _ => sleep(PAUSE).await,
        }
    }
}

/// Returns a message for each client that failed twice or more in a row, listing those failures. A retry that the
/// restarting node itself rejects does not count: the manual says to retry on a node that is ready. Nor does a write
/// with an unknown outcome during a restart, while some node runs the older release.
pub(crate) fn failed_again(operations: &[Operation], began: Instant, tally: &Tally) -> Vec<String> {
    let restarts_during = |operation: &Operation| {
        let [invoked, returned] =
            [operation.invoked_us, operation.returned_us].map(|us| began + Duration::from_micros(us));
        tally.restarts.iter().filter(move |(_, down)| down.start <= returned && invoked < down.end)
    };
    let is_restarting = |operation: &Operation| restarts_during(operation).any(|(node, _)| *node == operation.node);
    let is_abandoned = |operation: &Operation| {
        !matches!(operation.action, Action::Get { .. })
            && restarts_during(operation).any(|(_, down)| Some(down.start) < tally.mixed_until)
    };
    let mut failures: BTreeMap<u64, Vec<&Operation>> = BTreeMap::new();
    let mut worst = BTreeMap::new();
    for operation in operations {
        let row = failures.entry(operation.client).or_default();
        match &operation.outcome {
            Outcome::Acknowledged { .. } | Outcome::Shown { .. } => row.clear(),
            Outcome::Failed(_) if !row.is_empty() && is_restarting(operation) => {}
            Outcome::Unknown(_) if !row.is_empty() && is_abandoned(operation) => {}
            Outcome::Failed(_) | Outcome::Unknown(_) => row.push(operation),
        }
        if row.len() > 1 {
            let tries: Vec<String> = row.iter().map(|one| format!("{} {:?}", one.node, one.outcome)).collect();
            worst.insert(operation.client, tries);
        }
    }
    worst
        .into_iter()
        .map(|(client, tries)| format!("client {client} failed again: {}", tries.join(", then ")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_failure_is_excused_only_at_the_restarting_node_or_beside_the_older_release() {
        let began = Instant::now();
        let restarts = vec![("a".to_owned(), began + Duration::from_secs(1)..began + Duration::from_secs(3))];
        let mut tally = Tally { restarts, ..Tally::default() };
        let failure = |(node, second): (&str, u64)| Operation {
            client: 0,
            node: node.into(),
            key: "key".into(),
            invoked_us: second * 1_000_000,
            returned_us: second * 1_000_000 + 1,
            action: Action::Get { strict: false },
            outcome: Outcome::Failed("503".into()),
        };
        let table: [(&[(&str, u64)], bool); 5] = [
            (&[("b", 1), ("a", 2)], false),
            (&[("b", 1), ("a", 4)], true),
            (&[("b", 1), ("c", 2)], true),
            (&[("a", 1), ("b", 2)], true),
            (&[("b", 1), ("a", 2), ("c", 2)], true),
        ];
        for (failures, is_violation) in table {
            let operations: Vec<_> = failures.iter().copied().map(failure).collect();
            assert_eq!(!failed_again(&operations, began, &tally).is_empty(), is_violation, "{failures:?}");
        }
        for (second, mixed_until, is_violation) in
            [(2, Some(9), false), (4, Some(9), true), (2, Some(0), true), (2, None, true)]
        {
            let (action, outcome) = (Action::Delete { context: String::new() }, Outcome::Unknown("504".into()));
            let operations = [failure(("a", 1)), Operation { action, outcome, ..failure(("b", second)) }];
            tally.mixed_until = mixed_until.map(|second| began + Duration::from_secs(second));
            assert_eq!(!failed_again(&operations, began, &tally).is_empty(), is_violation, "{second} {mixed_until:?}");
        }
    }
}
