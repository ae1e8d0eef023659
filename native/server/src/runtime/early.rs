//! The messages that reach a shard before its first routing snapshot. Peers count a restarted node as alive slightly before
//! it has confirmed its store's identity. Its shards would drop their messages meanwhile, and the outcome of a forwarded
//! write that gets no response is unknown.

use std::time::Duration;

use quorate_core::time::Time;

/// The time for which they may wait. A node that takes longer is not about to serve.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The inbox's budget bounds the queue, because each arrival holds its share.
pub(super) struct Early<T> {
    /// `None` once they have been released.
    waiting: Option<Vec<T>>,
    /// Set by the first message.
    pub(super) deadline: Option<Time>,
}

impl<T> Default for Early<T> {
    fn default() -> Self {
        Self { waiting: Some(Vec::new()), deadline: None }
    }
}

impl<T> Early<T> {
    /// Queues messages, or returns them if the early ones have been released.
    pub(super) fn hold(&mut self, now: Time, messages: T) -> Option<T> {
        let Some(waiting) = &mut self.waiting else { return Some(messages) };
        self.deadline.get_or_insert(now + DELAY_MAX);
        waiting.push(messages);
        None
    }

    /// Returns the queued messages in order, once the shard is ready or their time is up.
    pub(super) fn release(&mut self, now: Time, is_ready: bool) -> Vec<T> {
        if !is_ready && self.deadline.is_none_or(|deadline| now < deadline) {
            return Vec::new();
        }
        self.deadline = None;
        self.waiting.take().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_wait_once_until_the_shard_is_ready_or_their_time_is_up() {
        let (first, soon) = (Time::ZERO + 9 * DELAY_MAX, Time::ZERO + 9 * DELAY_MAX + DELAY_MAX / 2);
        for (now, is_ready) in [(soon, true), (first + DELAY_MAX, false)] {
            let mut early = Early::default();
            assert!(early.release(first, false).is_empty());
            assert_eq!([early.hold(first, 1), early.hold(soon, 2)], [None, None]);
            assert!(early.release(soon, false).is_empty());
            assert_eq!(early.release(now, is_ready), [1, 2]);
            assert_eq!((early.hold(now, 3), early.deadline), (Some(3), None));
        }
    }
}
