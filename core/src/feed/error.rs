//! The errors of the change feed.

use crate::listing::ListError;

/// The reason why changes could not be read. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FeedError {
    /// The cluster has no feed.
    #[error("the change feed is disabled: enable it with `quorate layout apply --feed-retention 24h`")]
    Disabled,
    /// The text is not a cursor.
    #[error("the cursor is malformed or truncated: pass the \"cursor\" of the previous response unchanged, or now")]
    Malformed,
    /// Another cluster has issued the cursor.
    #[error("the cursor belongs to another cluster: check the address, or start over with since=now")]
    OtherCluster,
    /// Another region has issued the cursor.
    #[error("the cursor belongs to another region: send it to a node there, or start over with since=now")]
    OtherRegion,
    /// A layout change, or a restore of all nodes, has invalidated all cursors.
    #[error(
        "changes may be missing, because the feed was enabled again, the replication was changed, a layout was \
         forced, the cursor's region was removed or the cluster was restored. {START_OVER}"
    )]
    Invalidated,
    /// Too many stores have dropped rows that the cursor had not passed.
    #[error(
        "changes may be missing, because too many stores have dropped them unread: {trimmed} by retention or data \
         loss, and {retired} by leaving the cluster. {START_OVER}"
    )]
    Gaps {
        /// The stores that have trimmed or lost rows.
        trimmed: u32,
        /// The stores that have left the layout.
        retired: u32,
    },
    /// The logs or the keys cannot be read now.
    #[error(transparent)]
    Unavailable(#[from] ListError),
}

const START_OVER: &str = "Start over: get a cursor with since=now, list the keys, then follow that cursor";

impl FeedError {
    /// Returns `true` if the cursor will never work again, because changes may be missing.
    #[must_use]
    pub const fn is_compacted(&self) -> bool {
        matches!(self, Self::Invalidated | Self::Gaps { .. })
    }
}
