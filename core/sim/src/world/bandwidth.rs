//! Links of limited bandwidth. All messages to a node share its downlink. Like TCP connections, each lane delivers in
//! order, and a small message on an idle lane waits only for the router's queue, not for whole transfers.

use alloc::collections::BTreeMap;
use core::time::Duration;

use quorate_core::message::Lane;
use quorate_core::time::Time;

/// The size of a packet.
const PACKET_BYTES: u64 = 1_500;
/// The backlog of a lane at which its sender drops messages, as the server does.
const BACKLOG_BYTES_MAX: u64 = 64 * 1_024 * 1_024;

/// The capacity of each node's downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    /// The rate.
    pub(crate) bits_per_second: u64,
    /// The delay that the router's queue adds when it is full.
    pub(crate) queue: Duration,
}

impl Bandwidth {
    /// Creates a link with this rate and queue.
    #[must_use]
    pub const fn new(bits_per_second: u64, queue: Duration) -> Self {
        Self { bits_per_second, queue }
    }

    /// Returns the time in which an idle link transmits these bytes.
    #[must_use]
    pub(crate) fn time_for(self, bytes: u64) -> Duration {
        Duration::from_micros(bytes.saturating_mul(8_000_000) / self.bits_per_second.max(1))
    }
}

/// The queues of all downlinks, by host index.
#[derive(Clone, Debug)]
pub(crate) struct Downlinks {
    bandwidth: Bandwidth,
    busy_until: BTreeMap<usize, Time>,
    last_arrival: BTreeMap<(usize, usize, Lane), Time>,
    /// The bytes sent on the lanes that carry data.
    pub(crate) bulk_bytes: u64,
}

impl Downlinks {
    pub(crate) const fn new(bandwidth: Bandwidth) -> Self {
        Self { bandwidth, busy_until: BTreeMap::new(), last_arrival: BTreeMap::new(), bulk_bytes: 0 }
    }

    /// Queues a message that reaches the downlink `at` that time. Returns its arrival, or `None` if it is dropped.
    pub(super) fn enqueue(&mut self, at: Time, path @ (_, to, lane): (usize, usize, Lane), bytes: u64) -> Option<Time> {
        let (last_arrival, busy_until) =
            (self.last_arrival.entry(path).or_default(), self.busy_until.entry(to).or_default());
        if last_arrival.since(at) > self.bandwidth.time_for(BACKLOG_BYTES_MAX) {
            return None;
        }
        let (backlog, transmission) = (busy_until.since(at), self.bandwidth.time_for(bytes));
        *busy_until = at + backlog + transmission;
        let waits = if bytes > PACKET_BYTES { backlog } else { backlog.min(self.bandwidth.queue) };
        *last_arrival = (*last_arrival).max(at + waits + transmission);
        self.bulk_bytes += if matches!(lane, Lane::Data | Lane::Log) { bytes } else { 0 };
        Some(*last_arrival)
    }
}
