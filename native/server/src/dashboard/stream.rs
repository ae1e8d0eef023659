//! The stream of numbered messages to this node's viewers. Each message is serialised once for all of them, and recent
//! ones are kept for viewers that reconnect. Memory use is bounded however slowly a viewer reads.

use std::collections::VecDeque;

use axum::extract::ws::Utf8Bytes;
use quorate_core::view::{LiveKind, LiveMessage};
use tokio::sync::broadcast;

use crate::observability::watch::Place;

/// The maximum backlog of a slow viewer, in messages. A viewer that lags further is disconnected.
const BEHIND_MAX: usize = 256;
/// The maximum size of the messages kept for viewers that reconnect.
const KEPT_BYTES_MAX: usize = 1_024 * 1_024;

/// The broadcast stream and its replay buffer.
pub(super) struct Stream {
    id: u32,
    seq: u64,
    /// The most recent messages, oldest first.
    kept: VecDeque<Utf8Bytes>,
    kept_bytes: usize,
    live: broadcast::Sender<Utf8Bytes>,
}

impl Stream {
    /// Creates an empty stream. Its id distinguishes restarts of the process.
    pub(super) fn new(id: u32) -> Self {
        let (live, _) = broadcast::channel(BEHIND_MAX);
        Self { id, seq: 0, kept: VecDeque::new(), kept_bytes: 0, live }
    }

    pub(super) const fn id(&self) -> u32 {
        self.id
    }

    /// Returns the sequence number of the last message.
    pub(super) const fn seq(&self) -> u64 {
        self.seq
    }

    /// Assigns the next sequence number to a message and broadcasts it.
    pub(super) fn send(&mut self, message: LiveMessage) {
        self.seq += 1;
        let text = text(&LiveMessage { kind: LiveKind::View, seq: self.seq, ..message });
        self.kept_bytes += text.len();
        self.kept.push_back(text.clone());
        while self.kept_bytes > KEPT_BYTES_MAX {
            self.kept_bytes -= self.kept.pop_front().map_or(0, |dropped| dropped.len());
        }
        // There may be no viewer at the moment.
        let _ = self.live.send(text);
    }

    /// Subscribes to future messages.
    pub(super) fn listen(&self) -> broadcast::Receiver<Utf8Bytes> {
        self.live.subscribe()
    }

    /// Returns the messages after `last`, if all of them are still buffered.
    pub(super) fn since(&self, last: Place) -> Option<Vec<Utf8Bytes>> {
        let missed = usize::try_from(self.seq.checked_sub(last.seq)?).ok()?;
        let first = self.kept.len().checked_sub(missed).filter(|_| last.stream == self.id)?;
        Some(self.kept.range(first..).cloned().collect())
    }
}

pub(super) fn text(message: &LiveMessage) -> Utf8Bytes {
    serde_json::to_string(message).expect("all map keys are strings").into()
}

#[cfg(test)]
mod tests {
    use quorate_core::time::Time;

    use super::*;

    fn stream(messages: u64) -> Stream {
        let mut stream = Stream::new(7);
        for ms in 0..messages {
            stream.send(LiveMessage::new(LiveKind::View, 0, Time::from_ms(ms)));
        }
        stream
    }

    fn numbers(messages: &[Utf8Bytes]) -> Vec<u64> {
        let number = |text: &Utf8Bytes| serde_json::from_str::<LiveMessage>(text).expect("a message").seq;
        messages.iter().map(number).collect()
    }

    #[test]
    fn a_reconnecting_viewer_gets_exactly_the_missed_messages() {
        let stream = stream(5);
        let since = |id, seq| stream.since(Place { stream: id, seq }).map(|missed| numbers(&missed));
        assert_eq!(since(7, 3), Some(vec![4, 5]));
        assert_eq!(since(7, 5), Some(vec![]));
        assert_eq!(since(7, 6), None, "this one was never sent");
        assert_eq!(since(8, 3), None, "another process sent that");
    }

    #[test]
    fn the_replay_buffer_is_bounded_and_older_positions_cannot_resume() {
        let stream = stream(50_000);
        assert!(stream.kept_bytes <= KEPT_BYTES_MAX && stream.kept.len() > 10_000);
        assert_eq!(stream.since(Place { stream: 7, seq: 1 }), None);
        assert!(stream.since(Place { stream: 7, seq: 49_990 }).is_some_and(|missed| missed.len() == 10));
    }

    #[tokio::test]
    async fn a_slow_viewer_gets_a_lag_error() {
        let mut stream = Stream::new(7);
        let mut slow = stream.listen();
        for _ in 0..=BEHIND_MAX {
            stream.send(LiveMessage::new(LiveKind::View, 0, Time::ZERO));
        }
        assert!(matches!(slow.recv().await, Err(broadcast::error::RecvError::Lagged(1))));
    }
}
