//! Hints for a key that exists only as the other kind: eventual and strong keys have separate names.

use std::time::Duration;

use quorate_client::{Client, ReadOptions};
use tokio::time::timeout;

/// The time that a command spends looking for keys of the other kind. They may be unavailable.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Names the `command` for strong keys, if one has this name.
pub(super) async fn strong_hint(cluster: &Client, key: &str, command: &str) -> Option<String> {
    // A stale read needs no quorum.
    let response = timeout(CHECK_TIMEOUT, cluster.strong().read(key, "stale=true&")).await.ok()?.ok()?;
    response.status.is_success().then(|| format!("a strong key has this name: use `quorate strong {command}`"))
}

/// Names the `command` for eventual keys, if one has this name.
pub(super) async fn eventual_hint(cluster: &Client, key: &str, command: &str) -> Option<String> {
    let found = timeout(CHECK_TIMEOUT, cluster.get_with(key, ReadOptions::default())).await.ok()?.ok()?;
    (!found.values.is_empty()).then(|| format!("an eventual key has this name: use `quorate {command}`"))
}
