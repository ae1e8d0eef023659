//! Accounts for the memory that clients can make this node hold, within `--client-memory`. A request waits for memory
//! before it has any effect, and meanwhile stalled clients are disconnected. This module only counts memory, and never
//! allocates it.
//!
//! ```text
//! pool     a number of bytes, and the requests that wait for some
//! account  the charge of the request in progress on one connection
//! strong   the size of a reply for strong keys
//! ```

mod account;
mod pool;
mod strong;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use prometheus::IntGaugeVec;
use tokio::sync::Notify;

pub(crate) use self::account::{Account, Exhausted, OPERATION_BYTES, READ_COPIES, UNCHARGED_BYTES};
pub(crate) use self::pool::{Charge, Pool};
pub(crate) use self::strong::returned_bytes;
use crate::limits::{MEMORY_WAITERS_MAX, Shares};

/// The interval at which connections are notified of an ongoing shortage.
pub(crate) const SHORTAGE_INTERVAL: Duration = Duration::from_millis(250);

/// The pools of a node.
#[derive(Debug)]
pub(crate) struct Memory {
    requests: Arc<Pool>,
    pub(crate) strong_reads: Arc<Pool>,
    /// The part of `strong_reads` that reads of one key may hold while they wait for a quorum. They are the smallest
    /// reservations, and would otherwise starve lists, transactions and stale reads.
    quorum_reads: Arc<Pool>,
    pub(crate) events: Arc<Pool>,
    pub(crate) buffers: Arc<Pool>,
    /// Notified when stalled connections must close.
    pub(crate) shortage: Notify,
    lacks_buffers: AtomicBool,
}

impl Memory {
    pub(crate) fn new(shares: Shares) -> Arc<Self> {
        Arc::new(Self {
            requests: Pool::with_waiters_max(shares.request_bytes, MEMORY_WAITERS_MAX),
            strong_reads: Pool::new(shares.strong_read_bytes),
            quorum_reads: Pool::new(shares.quorum_read_bytes()),
            events: Pool::new(shares.event_bytes),
            buffers: Pool::new(shares.buffer_bytes),
            shortage: Notify::new(),
            lacks_buffers: AtomicBool::new(false),
        })
    }

    /// Notifies the connections of each shortage that closing some of them can relieve.
    pub(crate) async fn announce_shortages(&self) -> Infallible {
        loop {
            tokio::time::sleep(SHORTAGE_INTERVAL).await;
            let short = [&self.buffers, &self.requests, &self.events].map(|pool| pool.take_shortage());
            self.lacks_buffers.store(short[0], Ordering::Relaxed);
            if short.contains(&true) {
                self.shortage.notify_waiters();
            } else {
                tokio::select! {
                    () = self.buffers.ran_short.notified() => {}
                    () = self.requests.ran_short.notified() => {}
                    () = self.events.ran_short.notified() => {}
                }
            }
        }
    }

    /// Returns the memory that all requests may hold together.
    pub(crate) fn request_capacity(&self) -> usize {
        self.requests.capacity()
    }

    /// Returns true if the last shortage included connection buffers, which idle connections also hold.
    pub(crate) fn lacks_buffers(&self) -> bool {
        self.lacks_buffers.load(Ordering::Relaxed)
    }

    /// Sets a gauge to the bytes in use for each pool.
    pub(crate) fn report(&self, gauges: &IntGaugeVec) {
        let Self { requests, strong_reads, events, buffers, .. } = self;
        let pools = [("requests", requests), ("strong_reads", strong_reads), ("events", events), ("buffers", buffers)];
        for (name, pool) in pools {
            gauges.with_label_values(&[name]).set(i64::try_from(pool.used()).unwrap_or(i64::MAX));
        }
    }
}
