//! Runs with the change feed: operators change its retention, and consumers of every speed follow it.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Draw, SETTLING};
use crate::{Action, ConsumerOptions, FEED_SEEDS, FeedAction, LayoutChange};

/// The retentions in seconds: from less than an outage to more than a run.
const RETENTIONS: [u32; 5] = [5, 30, 86_400, 86_400, 86_400];
/// The number of further attempts to enable the feed. One fails while a majority is down or a node is not upgraded.
const ATTEMPTS: u32 = 4;

impl Draw {
    /// Adds the feed, if the run has one. Call it after all other steps are drawn.
    pub(super) fn use_feed(&mut self) {
        if !FEED_SEEDS.contains(&self.setting.seed) {
            return;
        }
        let mut rng = Rng::labelled(self.setting.seed, "feed");
        let retain = |seconds| LayoutChange::feed(&FeedAction::Retain(seconds));
        let retention = *rng.pick(&RETENTIONS).expect("the list is not empty");
        let early = [SETTLING / 2, SETTLING].map(|after| Time::ZERO + after);
        let later: Vec<Time> = (0..ATTEMPTS).map(|_| self.moment(&mut rng)).collect();
        early.into_iter().chain(later).for_each(|at| self.request_change(at, retain(retention), &mut rng));
        if rng.chance(200_000) {
            let at = self.moment(&mut rng);
            self.request_change(at, retain(0), &mut rng);
            self.request_change(at + Duration::from_millis(rng.below(5_000)), retain(retention), &mut rng);
        }
        for _ in 0..rng.between(2, 4) {
            let at = if rng.chance(600_000) { Time::ZERO + SETTLING } else { self.moment(&mut rng) };
            let options = ConsumerOptions {
                prefix: if rng.chance(600_000) { String::new() } else { self.some_prefix(&mut rng) },
                limit: 1 << rng.below(8),
                pause_ms: (self.scale.duration.as_secs() as u32 * 2) << rng.below(7),
                waits: rng.chance(500_000),
            };
            self.request_change(at, LayoutChange::feed(&FeedAction::Follow(options)), &mut rng);
        }
    }

    /// Returns a key that clients use, or the start of one.
    fn some_prefix(&self, rng: &mut Rng) -> String {
        let keys = self.steps.iter().filter_map(|step| match &step.action {
            Action::Client { operation, .. } => Some(operation.key().as_str()),
            _ => None,
        });
        let key = rng.pick(&keys.collect::<Vec<_>>()).copied().unwrap_or_default();
        key.get(..key.len().saturating_sub(rng.below(3) as usize)).unwrap_or(key).into()
    }
}
