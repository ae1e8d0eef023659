//! The layout changes of a schedule.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU16;

use quorate_core::change_log::{pack, unpack};
use quorate_core::config::{Replication, Strategy};
use quorate_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::feed::FeedAction;
use super::regions::RegionAction;

/// [`LayoutChange`] cannot gain a variant without breaking programs that match on it. So in memory, a change of the
/// replication is a strategy for this reserved prefix, followed by N, R and W.
const REPLICATION_PREFIX: &str = "\0replication ";
/// The same for a [`RegionAction`], followed by its description.
const REGION_PREFIX: &str = "\0region ";
/// The same for a [`FeedAction`], followed by its encoding.
const FEED_PREFIX: &str = "\0feed ";

/// A layout change requested by an operator. [`Self::replication`], [`Self::region`] and [`Self::feed`] create further
/// kinds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub enum LayoutChange {
    /// Decommission the node that receives the request: it hands off its data and leaves permanently.
    Leave,
    /// Remove another node from the layout.
    Remove {
        /// The node to remove.
        node: NodeId,
    },
    /// Replace one node with another.
    Replace {
        /// The outgoing node.
        old: NodeId,
        /// Its replacement.
        new: NodeId,
    },
    /// Change a node's weight.
    Weigh {
        /// The node.
        node: NodeId,
        /// Its weight, relative to the other nodes.
        weight: NonZeroU16,
    },
    /// Revert the change in progress.
    Revert,
    /// Force a new layout after the permanent loss of a majority of the owners.
    Force {
        /// The lost nodes.
        lost: Vec<NodeId>,
    },
    /// Raise the cluster version: all nodes run the newer release, and none will be downgraded.
    Raise,
    /// Change the conflict resolution strategy for a key prefix.
    Strategy {
        /// The key prefix.
        prefix: String,
        /// The new strategy.
        strategy: Strategy,
    },
}

impl LayoutChange {
    /// Creates a change of N, R and W.
    #[must_use]
    pub fn replication(Replication { n, r, w }: Replication) -> Self {
        Self::Strategy { prefix: format!("{REPLICATION_PREFIX}{n} {r} {w}"), strategy: Strategy::default() }
    }

    /// Creates an action that concerns regions.
    #[must_use]
    pub fn region(action: &RegionAction) -> Self {
        Self::Strategy { prefix: format!("{REGION_PREFIX}{action}"), strategy: Strategy::default() }
    }

    /// Creates an action that concerns the change feed.
    #[must_use]
    pub fn feed(action: &FeedAction) -> Self {
        Self::Strategy { prefix: format!("{FEED_PREFIX}{}", pack(action)), strategy: Strategy::default() }
    }

    /// Returns the action, if this one concerns the change feed. Call it before matching on the variants.
    #[must_use]
    pub fn as_feed(&self) -> Option<FeedAction> {
        let Self::Strategy { prefix, .. } = self else { return None };
        unpack(prefix.strip_prefix(FEED_PREFIX)?)
    }

    /// Returns the action, if this one concerns regions. Call it before matching on the variants.
    #[must_use]
    pub fn as_region(&self) -> Option<RegionAction> {
        let Self::Strategy { prefix, .. } = self else { return None };
        RegionAction::parse(prefix.strip_prefix(REGION_PREFIX)?)
    }

    /// Returns the new N, R and W, if this is such a change. Call it before matching on the variants.
    #[must_use]
    pub fn as_replication(&self) -> Option<Replication> {
        let Self::Strategy { prefix, .. } = self else { return None };
        let mut numbers = prefix.strip_prefix(REPLICATION_PREFIX)?.split(' ').map(|number| number.parse().ok());
        Some(Replication { n: numbers.next()??, r: numbers.next()??, w: numbers.next()?? })
    }
}

/// The form of a change in files and URLs. Append new variants: URLs encode them by index.
#[derive(Serialize, Deserialize)]
#[serde(rename = "LayoutChange", rename_all = "snake_case")]
enum Stored {
    Leave,
    Remove { node: NodeId },
    Replace { old: NodeId, new: NodeId },
    Weigh { node: NodeId, weight: NonZeroU16 },
    Revert,
    Force { lost: Vec<NodeId> },
    Raise,
    Strategy { prefix: String, strategy: Strategy },
    Replication(Replication),
    Region(RegionAction),
    Feed(FeedAction),
}

impl From<Stored> for LayoutChange {
    fn from(stored: Stored) -> Self {
        match stored {
            Stored::Leave => Self::Leave,
            Stored::Remove { node } => Self::Remove { node },
            Stored::Replace { old, new } => Self::Replace { old, new },
            Stored::Weigh { node, weight } => Self::Weigh { node, weight },
            Stored::Revert => Self::Revert,
            Stored::Force { lost } => Self::Force { lost },
            Stored::Raise => Self::Raise,
            Stored::Strategy { prefix, strategy } => Self::Strategy { prefix, strategy },
            Stored::Replication(replication) => Self::replication(replication),
            Stored::Region(action) => Self::region(&action),
            Stored::Feed(action) => Self::feed(&action),
        }
    }
}

impl From<LayoutChange> for Stored {
    fn from(change: LayoutChange) -> Self {
        match change {
            _ if let Some(replication) = change.as_replication() => Self::Replication(replication),
            _ if let Some(action) = change.as_region() => Self::Region(action),
            _ if let Some(action) = change.as_feed() => Self::Feed(action),
            LayoutChange::Leave => Self::Leave,
            LayoutChange::Remove { node } => Self::Remove { node },
            LayoutChange::Replace { old, new } => Self::Replace { old, new },
            LayoutChange::Weigh { node, weight } => Self::Weigh { node, weight },
            LayoutChange::Revert => Self::Revert,
            LayoutChange::Force { lost } => Self::Force { lost },
            LayoutChange::Raise => Self::Raise,
            LayoutChange::Strategy { prefix, strategy } => Self::Strategy { prefix, strategy },
        }
    }
}
