//! How quickly each node has recently responded, so that no request waits for a slow one that it does not need.

use core::time::Duration;

use crate::id::NodeId;
use crate::sorted::SortedMap;
use crate::time::Time;

/// The number of responses that a node is judged by. Their median ignores two outliers.
const SAMPLES: usize = 5;
/// The time after which a node that has not been measured is no longer judged.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);

/// The latencies of one kind of request.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerLatencies(SortedMap<NodeId, Samples>);

#[derive(Clone, Debug)]
struct Samples {
    /// Oldest first.
    latest: [Duration; SAMPLES],
    noted_at: Time,
}

impl Samples {
    fn is_current(&self, now: Time) -> bool {
        now < self.noted_at + REMEMBERED_FOR
    }
}

impl PeerLatencies {
    /// Records the time that a response took.
    pub(super) fn note(&mut self, node: &NodeId, took: Duration, now: Time) {
        if let Some(samples) = self.0.get_mut(node).filter(|samples| samples.is_current(now)) {
            samples.latest.copy_within(1.., 0);
            samples.latest[SAMPLES - 1] = took;
            samples.noted_at = now;
        } else {
            self.0.retain(|_, samples| samples.is_current(now));
            self.0.insert(node.clone(), Samples { latest: [took; SAMPLES], noted_at: now });
        }
    }

    /// Records that a node has not responded for this long. It may take longer, so that never makes it look faster.
    pub(super) fn note_silence(&mut self, node: &NodeId, waited: Duration, now: Time) {
        if self.usual(node, now).is_none_or(|usual| usual < waited) {
            self.note(node, waited, now);
        }
    }

    /// Returns the time that a node usually takes, if that is known.
    pub(super) fn usual(&self, node: &NodeId, now: Time) -> Option<Duration> {
        let mut latest = self.0.get(node).filter(|samples| samples.is_current(now))?.latest;
        latest.sort_unstable();
        Some(latest[SAMPLES / 2])
    }

    /// Returns a key by which to sort some nodes, best first: the latency of a slow one, and zero for all others. A node is
    /// slow if it takes `margin` more than twice as long as the fastest.
    pub(super) fn handicaps<'a>(
        &self,
        nodes: impl Iterator<Item = &'a NodeId>,
        margin: Duration,
        now: Time,
    ) -> impl Fn(&NodeId) -> Duration {
        let fastest = nodes.filter_map(|node| self.usual(node, now)).min().unwrap_or_default();
        move |node| match self.usual(node, now) {
            Some(usual) if usual > 2 * fastest + margin => usual,
            _ => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_has_recently_been_much_slower_has_a_handicap() {
        let [fast, other] = ["fast", "other"].map(|name| NodeId::new(name).expect("a valid name"));
        let cases: [(&str, &[u64], u64, u64); 7] = [
            ("unknown", &[], 0, 0),
            ("a little slower", &[5], 0, 0),
            ("much slower", &[6], 0, 6),
            ("two outliers", &[2, 90, 90], 0, 0),
            ("it has become slow", &[2, 90, 90, 90], 0, 90),
            ("it has recovered", &[90, 2, 2, 2], 0, 0),
            ("slow long ago", &[90], 30_000, 0),
        ];
        for (what, samples_ms, age_ms, expected_ms) in cases {
            let mut latencies = PeerLatencies::default();
            for ms in samples_ms {
                latencies.note(&other, Duration::from_millis(*ms), Time::ZERO);
            }
            let now = Time::from_ms(age_ms);
            latencies.note(&fast, Duration::from_millis(2), now);
            let handicap = latencies.handicaps([&fast, &other].into_iter(), Duration::from_millis(1), now);
            assert_eq!([handicap(&fast), handicap(&other)], [0, expected_ms].map(Duration::from_millis), "{what}");
        }
    }
}
