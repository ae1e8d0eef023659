//! The layout's replication, which request handlers read without waiting for the control plane.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use quorate_core::config::Replication;
use quorate_core::layout::Rings;

/// N, R and W of the newest layout, and the greatest active N, one byte each.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedReplication(Arc<AtomicU32>);

impl SharedReplication {
    pub(super) fn update(&self, rings: &Rings) {
        let Replication { n, r, w } = rings.replication();
        let packed = u32::from_be_bytes([n, r, w, rings.replication_max().n].map(u8::from));
        // Every request reads this cache line.
        if self.0.load(Ordering::Relaxed) != packed {
            self.0.store(packed, Ordering::Relaxed);
        }
    }

    pub(crate) fn newest(&self) -> Replication {
        let [n, r, w, _] = self.0.load(Ordering::Relaxed).to_be_bytes();
        Replication::new(n, r, w).unwrap_or_default()
    }

    /// Returns the greatest N of the active layouts, which bounds the quorums of a request.
    pub(crate) fn factor_max(&self) -> u8 {
        self.0.load(Ordering::Relaxed).to_be_bytes()[3]
    }
}
