//! The measured read freshness: a histogram of fresh and stale reads by the time since the write.

use std::time::Duration;

use super::staleness::Sight;
use crate::text::format;

/// The number of buckets of time since the write: up to 1 ms, 2 ms, 4 ms and so on. The last one is unbounded.
pub(super) const BUCKETS: usize = 14;

/// A histogram of reads by how long after a write they started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Freshness {
    reads: [u32; BUCKETS],
    missed: [u32; BUCKETS],
    /// The longest time after a write at which a read was still stale.
    last_missed: Option<Duration>,
}

impl Freshness {
    /// Counts a read.
    pub(crate) fn add(&mut self, sight: Sight) {
        let bucket = (0..BUCKETS - 1).find(|bucket| sight.after <= upper_bound(*bucket)).unwrap_or(BUCKETS - 1);
        self.reads[bucket] += 1;
        if sight.is_stale {
            self.missed[bucket] += 1;
            self.last_missed = self.last_missed.max(Some(sight.after));
        }
    }

    /// Adds the counts of another histogram.
    pub(crate) fn merge(&mut self, others: &Self) {
        self.reads.iter_mut().zip(others.reads).for_each(|(count, more)| *count += more);
        self.missed.iter_mut().zip(others.missed).for_each(|(count, more)| *count += more);
        self.last_missed = self.last_missed.max(others.last_missed);
    }

    /// Returns the number of stale reads.
    #[must_use]
    pub(crate) fn missed(&self) -> u32 {
        self.missed.iter().sum()
    }

    /// Returns the percentage of reads that saw the write for each bucket, or `None` for an empty bucket.
    #[must_use]
    pub(crate) fn series(&self) -> Vec<Option<f64>> {
        let share = |(reads, missed): (&u32, &u32)| {
            (*reads > 0).then(|| 100.0 - 100.0 * f64::from(*missed) / f64::from(*reads))
        };
        self.reads.iter().zip(&self.missed).map(share).collect()
    }

    /// Returns the axis ticks: the position of a bucket's start in percent, and its time since the write.
    #[must_use]
    pub(crate) fn axis() -> [(f64, &'static str); 4] {
        [(0, "0"), (4, "8 ms"), (7, "64 ms"), (11, "1 s")]
            .map(|(bucket, begin)| (100.0 * f64::from(bucket) / BUCKETS as f64, begin))
    }

    /// Returns true if no read has been counted.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.reads == [0; BUCKETS]
    }

    /// Returns a one-sentence summary.
    #[must_use]
    pub(crate) fn summary(&self) -> String {
        let reads = format::count(self.reads.iter().map(|count| u64::from(*count)).sum::<u64>(), "read");
        match self.last_missed {
            None => format!("None of {reads} missed an acknowledged write."),
            Some(last) => {
                let missed = self.missed();
                format!(
                    "{missed} of {reads} missed a write; the latest started {} after it was acknowledged.",
                    format::duration(last)
                )
            }
        }
    }
}

/// Returns the upper bound of a bucket.
pub(super) fn upper_bound(bucket: usize) -> Duration {
    Duration::from_millis(1 << bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sight(after_ms: u64, is_stale: bool) -> Sight {
        Sight { after: Duration::from_millis(after_ms), is_stale }
    }

    #[test]
    fn reads_are_bucketed_by_time_since_the_write() {
        let mut freshness = Freshness::default();
        for (after_ms, is_stale) in [(0, true), (1, false), (3, true), (4, true), (100_000, false)] {
            freshness.add(sight(after_ms, is_stale));
        }
        let series = freshness.series();
        assert_eq!(series.first(), Some(&Some(50.0)), "up to a millisecond");
        assert_eq!(series.get(1..3), Some([None, Some(0.0)].as_slice()), "an empty bucket has no value");
        assert_eq!(series.last(), Some(&Some(100.0)), "the last bucket is unbounded");
        assert_eq!(
            (upper_bound(3), upper_bound(6)),
            (Duration::from_millis(8), Duration::from_millis(64)),
            "the bounds match the axis"
        );
        assert_eq!(
            freshness.summary(),
            "3 of 5 reads missed a write; the latest started 4.0 ms after it was acknowledged."
        );
    }

    #[test]
    fn merge_adds_the_counts() {
        let (mut one, mut other) = (Freshness::default(), Freshness::default());
        one.add(sight(1, false));
        assert_eq!(one.summary(), "None of 1 read missed an acknowledged write.");
        other.add(sight(20, true));
        one.merge(&other);
        assert_eq!((one.missed(), one.last_missed), (1, Some(Duration::from_millis(20))));
    }
}
