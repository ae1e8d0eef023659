//! The settings that a node's data has fixed. The store decides them, but a second process cannot open it, so a running
//! node keeps a copy in a file for `quorate serve --check`.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::config::ClusterConfig;
use quorate_core::node::Node;
use quorate_storage::{DataDirectory, StorageKind, Store};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::config::Settings;
use crate::runtime::Runtime;

/// The interval between checks whether the copy is current.
const INTERVAL: Duration = Duration::from_secs(1);

/// The values of flags, by their names.
type Values = BTreeMap<String, String>;

/// Returns all settings that data can fix.
fn values(settings: &Settings) -> Values {
    let ClusterConfig { name, replication, placement, strategies } = &settings.core.cluster;
    let values = [
        ("node-id", settings.node_id.to_string()),
        ("cluster", name.to_string()),
        ("placement", placement.to_string()),
        ("replication-factor", replication.n.to_string()),
        ("read-quorum", replication.r.to_string()),
        ("write-quorum", replication.w.to_string()),
        ("strategy", strategies.to_string()),
    ];
    values.into_iter().map(|(flag, value)| (flag.into(), value)).collect()
}

/// Returns true if [`Node::start`] would reject another value of this flag.
fn is_fixed(flag: &str, node: &Node<Store>) -> bool {
    let layout = node.rings().layout();
    match flag {
        "node-id" => true,
        _ if node.cluster().is_none() => false,
        "replication-factor" | "read-quorum" | "write-quorum" => layout.bootstrap_replication().is_none(),
        "strategy" => layout.strategies().is_none(),
        _ => true,
    }
}

/// Returns a task that keeps the copy current until it is cancelled.
pub(super) fn record(runtime: Arc<Runtime>, settings: &Settings) -> impl Future<Output = ()> + use<> {
    let path = (settings.storage != StorageKind::Memory).then(|| DataDirectory::fixed_settings(&settings.data_dir));
    let all = values(settings);
    async move {
        let Some(path) = path else { return };
        let mut recorded = None;
        loop {
            let all = all.clone();
            let select = move |node: &Node<Store>| all.into_iter().filter(|(flag, _)| is_fixed(flag, node)).collect();
            if let Ok(fixed) = runtime.node::<Values>(select).await
                && recorded.as_ref() != Some(&fixed)
            {
                let path = path.clone();
                let text = serde_json::to_string_pretty(&fixed).expect("the keys are strings") + "\n";
                // The node needs no copy, so a full disk only postpones it.
                if matches!(spawn_blocking(move || fs::write(path, text)).await, Ok(Ok(()))) {
                    recorded = Some(fixed);
                }
            }
            sleep(INTERVAL).await;
        }
    }
}

/// Describes each setting that differs from the copy. Returns `None` if there is no readable copy.
pub(super) fn conflicts(settings: &Settings) -> Option<Vec<String>> {
    let text = fs::read(DataDirectory::fixed_settings(&settings.data_dir)).ok()?;
    let recorded: Values = serde_json::from_slice(&text).ok()?;
    let conflict = |(flag, given): (String, String)| {
        let fixed = recorded.get(&flag).filter(|fixed| **fixed != given)?;
        Some(format!("--{flag} {fixed}, not {given}"))
    };
    Some(values(settings).into_iter().filter_map(conflict).collect())
}
