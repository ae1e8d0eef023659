//! The one diagnosis: the node's readiness and warnings, and in `cluster` the verdict on the reports of all members. The
//! routes, the metrics, the log, systemd, the command line and the dashboard only present it, so they agree.

pub(crate) mod certificates;
pub(crate) mod clocks;
pub(crate) mod cluster;
mod disk;
mod join;
pub(crate) mod quorum;
mod readmission;
pub(crate) mod redundancy;
pub(crate) mod regions;
pub(crate) mod roster;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeWarning;
use quorate_core::node::Node;
use quorate_core::shard::Shard;
use quorate_core::strong::Strong;
use quorate_storage::Store;

use crate::config::Options;
use crate::runtime::{NoResponse, Runtime};

/// The time without progress after which a transfer is reported, as in the alert `QuorateTransferStalled`.
const STALLED_AFTER: Duration = Duration::from_secs(300);
const AWAITS_READMISSION: &str = "it is waiting for a majority of the owners to readmit its new store";

/// Returns why the node is not ready, or `None` if it serves requests and the next node may be stopped.
pub(crate) async fn not_ready(runtime: &Runtime) -> Result<Option<String>, NoResponse> {
    if let Some(fault) = certificates::lapse(runtime).or_else(|| disk::hang(runtime)) {
        return Ok(Some(fault));
    }
    let of_node = |node: &Node<Store>| {
        let readmission = || node.awaits_readmission().then(|| describe_readmission(node));
        node.not_ready().or_else(readmission).or_else(|| quorum::missing(node))
    };
    match join::explain(runtime, runtime.node(of_node).await?).await? {
        None => Ok(runtime.inspect_strong(Strong::not_ready).await?.map(String::from)),
        reason => Ok(reason),
    }
}

fn describe_readmission(node: &Node<Store>) -> String {
    match readmission::blocked(node) {
        Some(warning) => format!("{AWAITS_READMISSION}, but {warning}"),
        None => AWAITS_READMISSION.into(),
    }
}

/// Returns the longest time for which any of the node's transfers has made no progress.
pub(crate) async fn transfer_stalled_for(runtime: &Runtime) -> Result<Duration, NoResponse> {
    let snapshot = runtime.inspect_strong(Strong::transfer_stalled_for).await?;
    Ok(runtime.shards(Shard::transfer_stalled_for).await?.into_iter().fold(snapshot, Duration::max))
}

/// Returns the share of the store that is in the key index, in millionths.
pub(crate) async fn indexed_ppm(runtime: &Runtime) -> Result<u64, NoResponse> {
    let unindexed: u32 = runtime.shards(Shard::unindexed_ppm).await?.into_iter().sum();
    Ok(1_000_000_u64.saturating_sub(unindexed.into()))
}

/// Returns the conditions that need an operator. `given` has the options that were set explicitly.
pub(crate) async fn warnings(runtime: &Runtime, given: Arc<Options>) -> Result<Vec<NodeWarning>, NoResponse> {
    let stalled_for = transfer_stalled_for(runtime).await?;
    let lagging = regions::describe_lag(&regions::statuses(runtime).await?);
    let skewed = clocks::describe(&clocks::region_skews_ms(runtime).await?);
    let clock = clocks::describe_own(runtime).await?;
    let unavailable = quorum::describe_outage(runtime).await?;
    let disk = disk::warning(runtime).map(|(code, message)| (code, Some(message)));
    let certificates = certificates::warnings(runtime);
    let join_failure = join::warning(runtime).await?;
    let collect = move |node: &Node<Store>| {
        let faults = [
            (NodeWarning::DUPLICATE_NODE, node.duplicate_warning()),
            (NodeWarning::FOREIGN_SEEDS, node.foreign_seeds_warning()),
            (NodeWarning::JOIN_FAILED, join_failure),
            (NodeWarning::READMISSION_BLOCKED, readmission::blocked(node)),
            (NodeWarning::TRANSFER_STALLED, node.blocked_pull_warning().or_else(|| describe_stall(stalled_for))),
            (NodeWarning::REGION_LAGGING, lagging),
            (NodeWarning::CATCHING_UP, node.catch_up_warning()),
            (NodeWarning::REGION_CLOCK_SKEW, skewed),
            (NodeWarning::CLOCK_SKEW, clock),
            (NodeWarning::REDUNDANCY_LOST, redundancy::describe_loss(node.rings())),
            (NodeWarning::KEYS_UNAVAILABLE, unavailable),
        ];
        let settings = settings::not_applied(node, &given).map(|message| (NodeWarning::SETTING_NOT_APPLIED, message));
        let all = disk.into_iter().chain(certificates).chain(faults).chain(settings);
        all.filter_map(|(code, message)| Some(NodeWarning::new(node.id().as_str(), code, message?))).collect()
    };
    runtime.node(collect).await
}

fn describe_stall(stalled_for: Duration) -> Option<String> {
    (stalled_for >= STALLED_AFTER).then(|| {
        format!(
            "a rebalancing, hinted handoff or Raft snapshot has made no progress for {} minutes. Find the other node \
             with `quorate layout show` or `quorate strong status`, and check its disk and the link to it",
            stalled_for.as_secs() / 60
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_reported_from_five_minutes() {
        assert_eq!(describe_stall(Duration::from_secs(299)), None);
        assert!(describe_stall(Duration::from_secs(300)).is_some_and(|message| message.contains("for 5 minutes")));
    }
}
