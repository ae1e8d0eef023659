//! `StageView`, the single list of views used by tabs, shortcuts and URLs. `views` renders them.

use serde::{Deserialize, Serialize};

/// A view of the cluster on the stage. Append new variants: shared URLs encode them by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StageView {
    /// The nodes, the parts of the ring that they own, and the messages between them.
    #[default]
    Ring,
    /// The state of each member as each other member sees it.
    Gossip,
    /// The versions of a key: their vector clocks, and the nodes that hold them.
    Versions,
    /// The Merkle trees of two replicas.
    Merkle,
    /// The operations of each client.
    History,
    /// Metrics over time.
    Metrics,
    /// The logs of the Raft members.
    Raft,
    /// The replicas of a key, and the quorums of its requests.
    Quorum,
}

impl StageView {
    /// The views that have a tab, in the order of the tabs.
    pub const ALL: [Self; 8] = [
        Self::Ring,
        Self::Quorum,
        Self::Gossip,
        Self::Versions,
        Self::Merkle,
        Self::History,
        Self::Metrics,
        Self::Raft,
    ];

    /// Returns the views for a real or a simulated cluster. A real cluster has no `Metrics` view, because that counts
    /// only traced requests and could be mistaken for the total. The dashboard shows exact metrics instead.
    pub fn of(is_real: bool) -> impl DoubleEndedIterator<Item = Self> + Clone {
        Self::ALL.into_iter().filter(move |view| !is_real || *view != Self::Metrics)
    }

    /// Returns the tab's label.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Ring => "Ring",
            Self::Gossip => "Gossip",
            Self::Versions => "Vector clocks",
            Self::Merkle => "Merkle",
            Self::History => "History",
            Self::Metrics => "Metrics",
            Self::Raft => "Raft",
            Self::Quorum => "Quorums",
        }
    }

    /// Returns the tab's element id.
    #[must_use]
    pub fn tab_id(self) -> &'static str {
        self.tab_selector().trim_start_matches('#')
    }

    /// Returns the tab's CSS selector.
    #[must_use]
    pub const fn tab_selector(self) -> &'static str {
        match self {
            Self::Ring => "#tab-ring",
            Self::Gossip => "#tab-gossip",
            Self::Versions => "#tab-versions",
            Self::Merkle => "#tab-merkle",
            Self::History => "#tab-history",
            Self::Metrics => "#tab-metrics",
            Self::Raft => "#tab-raft",
            Self::Quorum => "#tab-quorum",
        }
    }

    /// Returns the view that a key press on this tab selects, following the usual tab list conventions.
    #[must_use]
    pub fn after(self, key: &str, is_real: bool) -> Option<Self> {
        let views = || Self::of(is_real);
        match key {
            "ArrowRight" => views().skip_while(|view| *view != self).nth(1).or_else(|| views().next()),
            "ArrowLeft" => views().take_while(|view| *view != self).last().or_else(|| views().next_back()),
            "Home" => views().next(),
            "End" => views().next_back(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrow_keys_cycle_through_the_tabs() {
        use StageView::{History, Metrics, Raft, Ring};
        for (key, from, is_real, to) in [
            ("ArrowRight", History, false, Some(Metrics)),
            ("ArrowRight", History, true, Some(Raft)),
            ("ArrowRight", Raft, true, Some(Ring)),
            ("ArrowLeft", Raft, false, Some(Metrics)),
            ("ArrowLeft", Raft, true, Some(History)),
            ("ArrowLeft", Ring, true, Some(Raft)),
            ("Home", Raft, false, Some(Ring)),
            ("End", Ring, false, Some(Raft)),
            ("x", Ring, false, None),
        ] {
            assert_eq!(from.after(key, is_real), to, "{key} from {from:?}");
        }
    }
}
