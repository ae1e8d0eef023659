//! The share of a real cluster's requests that were traced, from the nodes' counters. Pure.

use std::collections::BTreeMap;

use quorate_core::id::NodeId;
use quorate_core::view::LoadView;

/// The requests since each node's first report.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sampling {
    /// Each node's last counters: its requests, and those that were traced.
    last: BTreeMap<NodeId, (u64, u64)>,
    requests: u64,
    traced: u64,
}

impl Sampling {
    /// Records a node's counters. They start again at zero when it restarts.
    pub(crate) fn record(&mut self, node: &NodeId, load: &LoadView) {
        let requests = load.succeeded.iter().sum::<u64>() + load.failed;
        if let Some((requests_before, traced_before)) = self.last.insert(node.clone(), (requests, load.followed)) {
            self.requests += requests.saturating_sub(requests_before);
            self.traced += load.followed.saturating_sub(traced_before);
        }
    }

    /// Forgets a node that has left.
    pub(crate) fn forget(&mut self, node: &NodeId) {
        self.last.remove(node);
    }

    /// Returns the number of requests per traced request; `None` if none was traced.
    #[must_use]
    pub(crate) fn ratio(&self) -> Option<f64> {
        (self.traced > 0).then(|| (self.requests as f64 / self.traced as f64).max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::node;

    #[test]
    fn the_ratio_covers_all_nodes_and_survives_a_restart() {
        let mut sampling = Sampling::default();
        assert_eq!(sampling.ratio(), None);
        for (name, gets, followed) in [("A", 500, 0), ("A", 560, 2), ("B", 0, 0), ("B", 20, 6), ("A", 0, 0)] {
            sampling.record(&node(name), &LoadView { succeeded: [gets, 0, 0], followed, ..LoadView::default() });
        }
        assert_eq!(sampling.ratio(), Some(10.0));
    }
}
