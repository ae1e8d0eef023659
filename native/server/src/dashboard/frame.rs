//! The frames that nodes exchange for the dashboard, on a dedicated lane: subscriptions and updates. The next frame
//! makes up for a lost one, except for its events, which are only a sample anyway.

use std::time::Duration;

use quorate_core::event::Event;
use quorate_core::id::Key;
use quorate_core::time::Time;
use quorate_core::view::ReportView;
use serde::{Deserialize, Serialize};

/// A frame on the dashboard lane.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Frame {
    /// Subscribes to the receiver's updates for a limited time.
    Watch(Subscription),
    /// An update from the sender.
    Update(Box<Update>),
}

/// A subscription: the data requested from a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subscription {
    /// A new number means that the subscriber has lost its state and needs a full report.
    pub(super) session: u32,
    /// The sampling interval: one request and one control-plane message are traced per interval.
    pub(super) interval: Duration,
    /// The keys whose local replicas are reported.
    pub(super) keys: Vec<Key>,
    /// The slices whose Merkle trees are reported.
    pub(super) slices: Vec<u8>,
}

/// An update from a node, with times by that node's clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Update {
    pub(super) now: Time,
    pub(super) report: Option<ReportView>,
    pub(super) events: Vec<Event>,
    pub(super) events_skipped: u64,
}

impl Update {
    /// Converts all times to a clock that is `ahead_ns` nanoseconds ahead.
    pub(super) fn shifted(mut self, ahead_ns: i64) -> Self {
        let shift = |at: &mut Time| at.0 = at.0.saturating_add_signed(ahead_ns);
        shift(&mut self.now);
        self.events.iter_mut().for_each(|event| shift(&mut event.at));
        if let Some(report) = &mut self.report {
            shift(&mut report.at);
            let members = report.view.iter_mut().flat_map(|view| &mut view.members);
            members.filter_map(|member| member.last_seen.as_mut()).for_each(shift);
        }
        self
    }
}

impl Frame {
    pub(super) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("every frame has a wire form")
    }

    /// Decodes a frame. Returns `None` if the bytes are invalid.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// The estimated offset of the local clock from a peer's: the smallest observed difference between a frame's receive
/// time and its send time. Converted times are thus never in the future, and are late by the minimum one-way latency.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockOffset(Option<i64>);

impl ClockOffset {
    /// Exceeds any frame's latency. A larger jump in the offset means that the clock is another process's.
    const JUMP_MIN_NS: i64 = 5_000_000_000;
    /// The offset grows by the excess latency of a frame divided by this, to follow clock drift.
    const DRIFT_SHARE: i64 = 1_024;

    /// Records a frame sent at `there` on the peer's clock and received at `here`. Returns the new offset.
    pub(super) fn observe(&mut self, there: Time, here: Time) -> i64 {
        let ns = |at: Time| i64::try_from(at.0).unwrap_or(i64::MAX);
        let seen = ns(here).saturating_sub(ns(there));
        let ahead = match self.0 {
            Some(known) if seen > known && seen - known < Self::JUMP_MIN_NS => {
                known + (seen - known) / Self::DRIFT_SHARE
            }
            _ => seen,
        };
        self.0 = Some(ahead);
        ahead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_offset_follows_the_minimum_latency_and_restarts() {
        let mut ahead = ClockOffset::default();
        let ms = |ms: u64| Time::from_ms(ms);
        assert_eq!(ahead.observe(ms(100), ms(5_103)), 5_003_000_000);
        assert_eq!(ahead.observe(ms(200), ms(5_201)), 5_001_000_000, "this frame was faster");
        let slow = ahead.observe(ms(300), ms(5_400));
        assert!((5_001_000_000..5_001_200_000).contains(&slow), "{slow}");
        // The peer restarted, which reset its clock.
        assert_eq!(ahead.observe(ms(1), ms(15_500)), 15_499_000_000);
        // The local process restarted.
        assert_eq!(ahead.observe(ms(20_000), ms(10)), -19_990_000_000);
    }
}
