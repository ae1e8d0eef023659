//! Delay-based congestion control above TCP. TCP fills the queue of a slow link, in which heartbeats then wait for
//! seconds, although they have their own connections. The send window keeps that queue short: it is the measured delivery
//! rate times the sum of the base round trip and [`TARGET_DELAY`].

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The receiver acknowledges this many bytes promptly. Smaller acknowledgements say nothing about the link.
pub(super) const SAMPLE_BYTES: u64 = 2 * 1_024;
/// The initial and smallest window.
const WINDOW_MIN: u64 = 2 * SAMPLE_BYTES;
/// The queueing delay that bulk data may cause. Well below the timeouts of probes and elections.
const TARGET_DELAY: Duration = Duration::from_millis(100);
/// A window of this size shows a fast link. There, data may wait a round trip for TCP's own slow start.
const FAST_WINDOW: u64 = 96 * 1_024;
/// Delays below this are noise.
const JITTER: Duration = Duration::from_millis(12);
/// A delay that a shrinking window has not removed within this time has another cause, such as a new route.
const REBASE_AFTER: Duration = Duration::from_secs(3);
/// The limit for raising the base round trip. Connections that share a link would otherwise outbid each other.
const REBASE_MAX: Duration = Duration::from_millis(300);
/// The window restarts after this many round trips without a sample, because the link may have changed.
const RESTART_ROUND_TRIPS: u32 = 300;
/// The shortest time after which it restarts.
const RESTART_MIN: Duration = Duration::from_secs(1);

/// A write that is not fully acknowledged.
#[derive(Clone, Copy, Debug)]
struct Write {
    /// The stream offset of its end.
    end: u64,
    at: Instant,
    /// The offset that was acknowledged at that time.
    acknowledged: u64,
}

/// The bytes in flight on a connection, and their limit.
#[derive(Debug)]
pub(super) struct Window {
    size: u64,
    written: u64,
    acknowledged: u64,
    writes: VecDeque<Write>,
    /// The shortest round trip so far.
    shortest: Duration,
    /// The round trip without this connection's queue. Usually the shortest one.
    base: Duration,
    sampled_at: Instant,
    congested_since: Option<Instant>,
}

impl Window {
    pub(super) const fn new(base: Duration, now: Instant) -> Self {
        let writes = VecDeque::new();
        Self {
            size: WINDOW_MIN,
            written: 0,
            acknowledged: 0,
            writes,
            shortest: base,
            base,
            sampled_at: now,
            congested_since: None,
        }
    }

    pub(super) const fn in_flight(&self) -> u64 {
        self.written - self.acknowledged
    }

    /// Returns the number of bytes that may be written now.
    pub(super) fn available(&mut self, now: Instant) -> u64 {
        if now - self.sampled_at > RESTART_MIN.max(self.shortest * RESTART_ROUND_TRIPS) {
            self.size = WINDOW_MIN;
        }
        self.size.saturating_sub(self.in_flight())
    }

    pub(super) fn on_write(&mut self, bytes: u64, now: Instant) {
        self.written += bytes;
        self.writes.push_back(Write { end: self.written, at: now, acknowledged: self.acknowledged });
    }

    /// Handles an acknowledgement, and returns the delay beyond the base round trip. Ignores an offset that is not in
    /// flight.
    pub(super) fn on_ack(&mut self, offset: u64, now: Instant) -> Option<Duration> {
        let bytes = offset.checked_sub(self.acknowledged).filter(|bytes| *bytes > 0)?;
        let index = self.writes.partition_point(|write| write.end < offset);
        let write = *self.writes.get(index)?;
        self.writes.drain(..index);
        self.acknowledged = offset;
        let round_trip = now - write.at;
        (self.shortest, self.base) = (self.shortest.min(round_trip), self.base.min(round_trip));
        if bytes >= SAMPLE_BYTES {
            self.resize(bytes, offset - write.acknowledged, round_trip, now);
        }
        Some(round_trip.saturating_sub(self.base))
    }

    /// Adapts to a round trip in which `delivered` bytes were acknowledged, `bytes` of them just now.
    fn resize(&mut self, bytes: u64, delivered: u64, round_trip: Duration, now: Instant) {
        self.sampled_at = now;
        let delay = if self.size < FAST_WINDOW { TARGET_DELAY } else { TARGET_DELAY.max(self.shortest + JITTER) };
        let target = self.base + delay;
        let scaled = |bytes: u64| {
            u64::try_from(u128::from(bytes) * target.as_micros() / round_trip.as_micros().max(1)).unwrap_or(u64::MAX)
        };
        if round_trip > target {
            // Each acknowledgement scales only its share of the window, so a single late one does little harm.
            self.size = self.size.saturating_sub(bytes - scaled(bytes)).max(WINDOW_MIN);
            if now - *self.congested_since.get_or_insert(now) > REBASE_AFTER && self.size == WINDOW_MIN {
                self.base = self.base.max(round_trip.min(REBASE_MAX));
            }
            return;
        }
        self.congested_since = None;
        // Round trips are expensive on a long link, so the window outgrows TCP's slow start until a queue forms.
        let grown = if self.shortest > JITTER && round_trip < self.shortest + JITTER {
            (4 * delivered).min(self.size + 3 * bytes)
        } else {
            (2 * delivered).min(self.size + bytes).min(scaled(delivered))
        };
        self.size = self.size.max(grown);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends through one FIFO queue. Returns the duration of the transfer and the longest queueing delay.
    fn transfer(mut windows: Vec<Window>, bytes: u64, rate: u64, round_trip: Duration) -> (Duration, Duration) {
        let start = Instant::now();
        let (mut now, mut free_at, mut longest) = (start, start, Duration::ZERO);
        let (mut sent, mut acks) = (0, VecDeque::new());
        loop {
            for (index, window) in windows.iter_mut().enumerate() {
                while sent < bytes && window.available(now) > 0 {
                    window.on_write(SAMPLE_BYTES, now);
                    sent += SAMPLE_BYTES;
                    free_at = free_at.max(now) + Duration::from_nanos(SAMPLE_BYTES * 1_000_000_000 / rate);
                    longest = longest.max(free_at - now);
                    acks.push_back((free_at + round_trip, index, window.written));
                }
            }
            let Some((at, index, offset)) = acks.pop_front() else { return (now - start, longest) };
            now = at;
            windows[index].on_ack(offset, now);
        }
    }

    #[test]
    fn one_late_acknowledgement_keeps_most_of_the_window() {
        let now = Instant::now();
        let mut window = Window { size: 1_000_000, ..Window::new(Duration::ZERO, now) };
        window.on_write(1_000_000, now);
        window.on_ack(SAMPLE_BYTES, now + 5 * TARGET_DELAY);
        assert!(window.size > 990_000);
    }

    #[test]
    fn a_transfer_fills_the_link_but_not_its_queue() {
        let ms = Duration::from_millis;
        for (connections, rate, handshake_ms, round_trip_ms, duration_max_ms, delay_max_ms) in [
            (1, 125_000, 1, 1, 130_000, 150),
            (1, 125_000, 200, 200, 130_000, 200),
            (4, 125_000, 1, 1, 130_000, 450),
            (4, 125_000, 200, 200, 130_000, 300),
            (1, 125_000_000, 1, 1, 140, 150),
            (1, 125_000_000, 200, 200, 1_800, 150),
            (1, 125_000_000, 1, 200, 9_000, 150),
        ] {
            let windows = (0..connections).map(|_| Window::new(ms(handshake_ms), Instant::now())).collect();
            let (duration, delay) = transfer(windows, 16_000_000, rate, ms(round_trip_ms));
            assert!(
                duration <= ms(duration_max_ms) && delay <= ms(delay_max_ms),
                "{connections} at {rate} B/s and {round_trip_ms} ms: took {duration:?}, queued for {delay:?}"
            );
        }
    }
}
