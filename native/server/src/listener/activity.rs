//! Tracks whether the client of a connection is idle or stalled.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::CLIENT_RATE_MIN;
use crate::memory::{Charge, SHORTAGE_INTERVAL};

/// During a shortage, a connection that has been idle for this long is closed.
pub(crate) const IDLE_MIN: Duration = Duration::from_secs(1);
/// The bytes that a client must transfer between two shortage notifications.
const QUOTA_BYTES: usize = CLIENT_RATE_MIN / 4;
const _: () = assert!(SHORTAGE_INTERVAL.as_millis() * 4 == 1_000);

/// The activity of one connection.
pub(crate) struct Activity {
    pub(crate) requests: usize,
    /// When the first bytes of an unfinished head arrived.
    pub(crate) head_since: Option<Instant>,
    /// The time at which the connection opened, its last request ended, or the client last received response data.
    pub(crate) since: Instant,
    /// True after an upgrade to another protocol, which has its own limits.
    pub(crate) is_upgraded: bool,
    pub(crate) head_bytes: usize,
    /// The node waits for the client to send, or to receive.
    pub(crate) blocked: Blocked,
    /// The bytes sent and received since the last shortage notification.
    pub(crate) moved: usize,
    /// The bytes by which the client is behind the minimum rate.
    pub(crate) debt: usize,
    pub(crate) buffers: Option<Charge>,
}

#[derive(Default)]
pub(crate) struct Blocked {
    pub(crate) read: bool,
    pub(crate) write: bool,
}

impl Activity {
    pub(crate) fn new() -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self {
            requests: 0,
            head_since: None,
            since: Instant::now(),
            is_upgraded: false,
            head_bytes: 0,
            blocked: Blocked::default(),
            moved: 0,
            debt: 0,
            buffers: None,
        }))
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.requests == 0 && self.since.elapsed() >= IDLE_MIN
    }

    pub(crate) const fn has_grown(&self) -> bool {
        self.buffers.is_some()
    }

    /// Handles a shortage notification. Returns true once the client is a second behind the minimum rate. Counting
    /// notifications instead of time keeps a busy node from blaming clients for its own delay.
    pub(crate) fn is_stalled(&mut self) -> bool {
        let is_awaited = self.blocked.write || self.blocked.read && (self.requests > 0 || self.head_since.is_some());
        let moved = std::mem::take(&mut self.moved);
        self.debt = if is_awaited { (self.debt + QUOTA_BYTES).saturating_sub(moved) } else { 0 };
        self.debt >= CLIENT_RATE_MIN
    }

    pub(crate) fn note_read(&mut self, bytes: usize) {
        self.moved = self.moved.saturating_add(bytes);
        if bytes > 0 && self.requests == 0 {
            self.head_since.get_or_insert_with(Instant::now);
            self.head_bytes += bytes;
        }
    }

    /// Records bytes that were moved while sending a response, and whether the client keeps the rest waiting.
    pub(crate) fn note_transfer(&mut self, bytes: usize, is_blocked: bool) {
        if bytes > 0 || !self.blocked.write {
            self.since = Instant::now();
        }
        (self.blocked.write, self.moved) = (is_blocked, self.moved.saturating_add(bytes));
    }

    /// Records that the node waits for a request, or for its rest. A connection that `holds_memory` meanwhile counts as
    /// stalled in a shortage.
    pub(crate) fn await_request(&mut self, has_begun: bool, holds_memory: bool) {
        (self.requests, self.since, self.blocked.read) = (has_begun.into(), Instant::now(), true);
        self.head_since = holds_memory.then_some(self.since);
        if !has_begun && !holds_memory {
            (self.debt, self.moved) = (0, 0);
        }
    }

    /// Ends [`Self::await_request`].
    pub(crate) const fn begin_request(&mut self, bytes: usize) {
        (self.requests, self.blocked.read, self.moved) = (1, false, self.moved.saturating_add(bytes));
    }

    /// Returns the time for which the client has neither continued its request nor received its response.
    pub(crate) fn stalled_for(&self) -> Duration {
        if self.blocked.write || self.blocked.read && self.requests > 0 { self.since.elapsed() } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use quorate_storage::locked;

    use super::*;

    #[test]
    fn a_client_is_stalled_once_it_is_a_second_behind_the_minimum_rate() {
        for (is_awaited, moved, notices) in [
            (true, 0, Some(4)),
            (true, 1, Some(5)),
            (true, QUOTA_BYTES / 2, Some(8)),
            (true, QUOTA_BYTES, None),
            (false, 0, None),
        ] {
            let activity = Activity::new();
            let mut activity = locked(&activity);
            activity.blocked.write = is_awaited;
            let stalled_at = (1..100).find(|_| {
                activity.moved = moved;
                activity.is_stalled()
            });
            assert_eq!(stalled_at, notices, "{moved} bytes between notices");
        }
    }
}
