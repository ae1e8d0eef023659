//! The clock skew of this node, and that between regions. No node rejects a request for the latter, since none can tell
//! which region is right.

use std::collections::BTreeMap;

use quorate_api::wording::duration;
use quorate_core::id::Region;
use quorate_core::shard::Shard;

use super::regions;
use crate::runtime::{NoResponse, Runtime};

const MINUTE_MS: u64 = 60_000;
/// The skew from which a node warns of its own clock, as in the alert `QuorateClockOff`.
const SKEW_MAX_MS: u64 = 10_000;

/// Describes this node's skew from its region, if that is too great.
pub(super) async fn describe_own(runtime: &Runtime) -> Result<Option<String>, NoResponse> {
    let skews = runtime.shards(Shard::clock_skew_ms).await?.into_iter();
    let skew = skews.max_by_key(|ms| ms.unsigned_abs()).filter(|ms| ms.unsigned_abs() > SKEW_MAX_MS);
    Ok(skew.map(|ms| {
        format!(
            "its clock is {} {} its region's median. Beyond a minute, a node rejects writes with a TTL. Synchronise it \
             with NTP",
            duration(ms.unsigned_abs() / 1_000),
            if ms > 0 { "ahead of" } else { "behind" },
        )
    }))
}

/// Returns the milliseconds by which each region is ahead of this node's. Each shard polls by itself, and the greatest
/// skew counts.
pub(crate) async fn region_skews_ms(runtime: &Runtime) -> Result<BTreeMap<Region, i64>, NoResponse> {
    let mut skews: Vec<_> = runtime.shards(Shard::region_clock_skews_ms).await?.into_iter().flatten().collect();
    skews.sort_by_key(|(_, ahead_ms)| ahead_ms.unsigned_abs());
    let mut greatest = BTreeMap::from([(runtime.node(regions::own).await?, 0)]);
    greatest.extend(skews);
    Ok(greatest)
}

/// Describes the skews of more than a minute. They are rounded, so that the log does not repeat the warning.
pub(super) fn describe(skews_ms: &BTreeMap<Region, i64>) -> Option<String> {
    let describe = |(region, ahead_ms): (&Region, &i64)| {
        let minutes = ahead_ms.unsigned_abs().saturating_add(MINUTE_MS / 2) / MINUTE_MS;
        let direction = if *ahead_ms > 0 { "ahead of" } else { "behind" };
        format!("the clocks of the region {region} are {minutes} min {direction} those of this node's region")
    };
    let skewed: Vec<String> = skews_ms.iter().filter(|(_, ms)| ms.unsigned_abs() > MINUTE_MS).map(describe).collect();
    (!skewed.is_empty()).then(|| {
        format!(
            "{}. Values with a TTL expire early in the region that is ahead. Compare `date -u` in each region, and \
             synchronise the wrong clocks with NTP",
            skewed.join(", and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning(us_ms: i64, ap_ms: i64) -> Option<String> {
        let region = |name| Region::new(name).expect("a valid region");
        describe(&BTreeMap::from([(region("us"), us_ms), (region("ap"), ap_ms)]))
    }

    #[test]
    fn a_skew_of_more_than_a_minute_is_reported_with_its_region_and_remedy() {
        assert_eq!(warning(60_000, -60_000), None);
        let message = warning(299_990, 5_000).expect("a warning");
        assert!(message.starts_with("the clocks of the region us are 5 min ahead of") && message.contains("NTP"));
        assert!(warning(0, -61_000).is_some_and(|message| message.contains("ap are 1 min behind")));
    }

    #[test]
    fn jitter_does_not_change_the_message() {
        assert_eq!(warning(299_990, 0), warning(300_010, 0));
    }
}
