//! The first step of a restore: advances the revision of the strong keys, so that revisions and fencing tokens do not repeat.

use quorate_client::Client;
use quorate_core::cluster_version::ClusterVersion;

use super::file::Head;
use super::requests;

/// A failure to advance the revision.
pub(super) struct NotAdvanced {
    pub(super) warning: String,
    /// True if the restore counts as failed: it has strong keys, and running it again can succeed.
    pub(super) is_failure: bool,
}

/// Advances the revision, and returns the new one. The cluster also advances it past the wall-clock time, which covers
/// revisions issued after the backup, and files that record no revision.
pub(super) async fn advance(cluster: &Client, head: &Head) -> Result<u64, NotAdvanced> {
    let beyond = head.revision.unwrap_or(0);
    let command = format!("`quorate strong advance --beyond {beyond}`");
    let (reason, fix, is_failure) = if requests::is_below(cluster, ClusterVersion::STRONG_BOUNDS).await == Some(true) {
        ("the cluster version is too old".into(), format!("Finish the upgrade, then run {command}"), false)
    } else {
        match cluster.strong().advance(beyond).await {
            Ok(revision) => return Ok(revision),
            Err(error) if error.is_retryable() => {
                (error.to_string(), format!("Run {command} once the strong keys are available"), head.has_strong())
            }
            Err(error) => (error.to_string(), format!("Have an administrator run {command}"), false),
        }
    };
    let warning = format!(
        "warning: the revision of the strong keys was not advanced: {reason}. Unless this is the cluster that was backed \
         up, revisions and fencing tokens may repeat. {fix}"
    );
    Err(NotAdvanced { warning, is_failure })
}
