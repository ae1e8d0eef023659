//! Adapts the amount of data in flight to the link, so that no request times out in a queue behind the others.

use std::ops::RangeInclusive;
use std::time::Duration;

/// A window shrinks after a slower request, and may grow after one that took less than half as long.
const LATENCY_MAX: Duration = Duration::from_millis(1_200);

/// A congestion window, in bytes or keys. It starts at its minimum.
pub(crate) struct Window {
    pub(crate) size: usize,
    range: RangeInclusive<usize>,
}

impl Window {
    pub(crate) const fn new(range: RangeInclusive<usize>) -> Self {
        Self { size: *range.start(), range }
    }

    /// Records that `amount` was transferred with this latency.
    pub(crate) fn adapt(&mut self, amount: usize, latency: Duration) {
        if latency > LATENCY_MAX {
            self.size = (self.size / 2).max(*self.range.start());
        } else if latency < LATENCY_MAX / 2 {
            self.size = (self.size + amount).min(*self.range.end());
        }
    }
}
