//! This node's wall clock and the evidence for trusting it: how long it has run without a jump, and its skew against
//! other members.
//!
//! A region's nodes usually share a time source, and it is unknown which of two regions is right. So a clock is judged
//! within its region. The times of other regions only break ties, and delay what cannot be undone.

use alloc::vec::Vec;
use core::time::Duration;

use crate::id::NodeId;
use crate::layout::RegionId;
use crate::limits;
use crate::sorted::SortedMap;
use crate::time::{Time, WallTime};

/// The validity period of a report. It covers several polling intervals.
const VALID_FOR: Duration = Duration::from_secs(300);
/// The polling interval while the local clock or a region is skewed, so that a correction elsewhere is noticed quickly.
pub(super) const OFF_INTERVAL: Duration = Duration::from_secs(1);

/// The error detail for a clock-dependent request that arrives before any other member has reported its time.
pub(super) const UNCHECKED: &str = "it has not compared its clock with those of the other members yet";
/// The error detail for a listing that would show data which has expired by the other members' clocks.
pub(super) const BEHIND: &str = "its clock may be behind those of the other members: correct it, or use another node";

/// A wall-clock reading and the local monotonic time at which it was taken.
#[derive(Clone, Copy, Debug, Default)]
struct Reading(Time, WallTime);

impl Reading {
    fn at(self, now: Time) -> WallTime {
        self.1.after(now.since(self.0))
    }
}

/// A member's time.
#[derive(Clone, Copy, Debug)]
struct Report {
    region: RegionId,
    reading: Reading,
}

/// The local clock and the latest reports from other members.
#[derive(Clone, Debug)]
pub(super) struct Clocks {
    own: Reading,
    /// The part of a millisecond that the local clock showed beyond `own`. Without it, the shards of one machine would
    /// disagree for that long on whether a value has expired.
    fraction: Duration,
    /// The start of the process, or the last jump of its clock.
    steady_since: Time,
    others: SortedMap<NodeId, Report>,
    /// The region whose ring this node uses.
    region: RegionId,
    /// The owners of that region.
    owners: Vec<NodeId>,
    /// The last known time of each other region: the lower median of its reports. It outlasts them and any jump of the
    /// local clock, so that it protects that region's values during a partition too.
    remote: SortedMap<RegionId, Option<Reading>>,
    /// The offset in milliseconds from the local clock to the median if it exceeds the drift limit, otherwise 0. Cached
    /// because every write needs it.
    correction_ms: i64,
}

impl Clocks {
    pub(super) fn new(now: Time) -> Self {
        Self {
            own: Reading(now, WallTime::default()),
            fraction: Duration::ZERO,
            steady_since: now,
            others: SortedMap::new(),
            region: RegionId::FIRST,
            owners: Vec::new(),
            remote: SortedMap::new(),
            correction_ms: 0,
        }
    }

    /// Returns this node's wall-clock time.
    pub(super) fn wall(&self, now: Time) -> WallTime {
        self.own.at(now + self.fraction)
    }

    /// Like [`Self::wall`], but rounded up to a millisecond, so that a TTL which counts from it is not cut short.
    pub(super) fn wall_rounded_up(&self, now: Time) -> WallTime {
        self.wall(now + Duration::from_nanos(999_999))
    }

    /// Records a reading of the local clock, and returns true if it has jumped. A jump discards the other members'
    /// reports, because a time server may have stepped their clocks too.
    pub(super) fn set(&mut self, now: Time, since_epoch: Duration) -> bool {
        let wall = WallTime::default().after(since_epoch);
        let has_jumped = is_far(self.wall(now).0.abs_diff(wall.0));
        self.own = Reading(now, wall);
        self.fraction = since_epoch.saturating_sub(wall.into());
        if has_jumped {
            self.steady_since = now;
            self.others.clear();
        }
        self.correct(now);
        has_jumped
    }

    /// Returns how long the local clock has run without a jump.
    pub(super) fn steady_for(&self, now: Time) -> Duration {
        now.since(self.steady_since)
    }

    /// Records that the clock of a member of `region` read `wall` at local time `at`.
    pub(super) fn note(&mut self, node: NodeId, region: RegionId, at: Time, wall: WallTime) {
        self.others.retain(|_, report| at.since(report.reading.0) <= VALID_FOR);
        self.others.insert(node, Report { region, reading: Reading(at, wall) });
        if self.remote.contains_key(&region) {
            let (median, _) = medians_of(self.reports_in(region, at));
            self.remote.insert(region, Some(Reading(at, median)));
        }
        self.correct(at);
    }

    /// Adopts a layout: the region whose ring this node uses, the owners of that ring, and all regions.
    pub(super) fn set_layout(&mut self, now: Time, region: RegionId, owners: Vec<NodeId>, regions: &[RegionId]) {
        let others = regions.iter().filter(|other| **other != region);
        self.remote = others.map(|other| (*other, self.remote.get(other).copied().flatten())).collect();
        self.others.retain(|_, report| regions.contains(&report.region));
        self.region = region;
        self.owners = owners;
        self.correct(now);
    }

    /// Recomputes the correction. Uses the lower median, so that one wrong clock out of two expires nothing.
    fn correct(&mut self, now: Time) {
        let (own, (median, _)) = (self.wall(now).0, self.medians(now));
        self.correction_ms = median.0.checked_signed_diff(own).filter(|ms| is_far(ms.unsigned_abs())).unwrap_or(0);
        // A later time hides live values. The reports may be those of a few members, of former ones, or all different.
        if self.correction_ms > 0 && !self.do_most_owners_show(now, median) {
            self.correction_ms = 0;
        }
    }

    /// Returns true if most owners have reported this time in the last round of polls. One that has been silent since
    /// may have been corrected, and so counts against it.
    fn do_most_owners_show(&self, now: Time, wall: WallTime) -> bool {
        let polls = u32::try_from(self.owners.len().div_ceil(limits::CLOCKS_POLLED)).unwrap_or(u32::MAX);
        // Two more, so that a lost response does not end the correction.
        let age_max = OFF_INTERVAL * polls.saturating_add(2);
        let readings = self.owners.iter().filter_map(|owner| self.others.get(owner)).map(|report| report.reading);
        let shows = |reading: &Reading| now.since(reading.0) <= age_max && !is_far(reading.at(now).0.abs_diff(wall.0));
        2 * readings.filter(shows).count() > self.owners.len()
    }

    fn valid_reports(&self, now: Time) -> impl Iterator<Item = &Report> {
        self.others.values().filter(move |report| now.since(report.reading.0) <= VALID_FOR)
    }

    fn all_reports(&self, now: Time) -> impl Iterator<Item = WallTime> {
        self.valid_reports(now).map(move |report| report.reading.at(now))
    }

    fn reports_in(&self, region: RegionId, now: Time) -> impl Iterator<Item = WallTime> {
        self.valid_reports(now).filter(move |report| report.region == region).map(move |report| report.reading.at(now))
    }

    /// Returns true if a member of the region has a valid report.
    pub(super) fn has_report_from(&self, region: RegionId, now: Time) -> bool {
        self.reports_in(region, now).next().is_some()
    }

    /// Returns true if too few of the `reachable` members of this region have reported.
    pub(super) fn is_unchecked(&self, now: Time, reachable: usize) -> bool {
        self.are_too_few(self.reports_in(self.region, now), now, reachable)
    }

    /// Returns true if this region has no other clock, and too few of the `reachable` members of the others have
    /// reported.
    pub(super) fn is_unchecked_remotely(&self, now: Time, reachable: usize) -> bool {
        self.is_only_clock_in_region(now) && self.are_too_few(self.all_reports(now), now, reachable)
    }

    /// One report suffices if it agrees with the local clock; otherwise a second one is needed to decide which clock is
    /// wrong. A node that reaches no member trusts its own clock, even a wrong one.
    fn are_too_few(&self, mut reports: impl Iterator<Item = WallTime>, now: Time, reachable: usize) -> bool {
        match (reports.next(), reports.next()) {
            (None, _) => reachable > 0,
            (Some(only), None) => reachable > 1 && is_far(only.0.abs_diff(self.wall(now).0)),
            (Some(_), Some(_)) => false,
        }
    }

    /// Returns true if no other member's report is valid.
    pub(super) fn is_only_clock(&self, now: Time) -> bool {
        self.all_reports(now).next().is_none()
    }

    pub(super) fn is_only_clock_in_region(&self, now: Time) -> bool {
        !self.has_report_from(self.region, now)
    }

    /// Returns the lower and upper median of this region's clocks, including the local one. If they are far apart, the
    /// other regions decide between them.
    fn medians(&self, now: Time) -> (WallTime, WallTime) {
        let (low, high) = medians_of(self.reports_in(self.region, now).chain([self.wall(now)]));
        if !is_far(high.0 - low.0) {
            return (low, high);
        }
        let (global_low, global_high) = self.global_medians(now);
        (global_low.clamp(low, high), global_high.clamp(low, high))
    }

    /// Returns the latest time that half of this region's clocks show.
    pub(super) fn upper_median(&self, now: Time) -> WallTime {
        self.medians(now).1
    }

    fn global_medians(&self, now: Time) -> (WallTime, WallTime) {
        medians_of(self.all_reports(now).chain([self.wall(now)]))
    }

    /// Returns the local clock's skew from its region's median in milliseconds, positive if it is ahead.
    pub(super) fn off_ms(&self, now: Time) -> i64 {
        ms_ahead(self.wall(now), middle(self.medians(now)))
    }

    /// Like [`Self::off_ms`], but by the other regions' clocks if this region has no other.
    pub(super) fn off_globally_ms(&self, now: Time) -> i64 {
        if self.is_only_clock_in_region(now) {
            ms_ahead(self.wall(now), middle(self.global_medians(now)))
        } else {
            self.off_ms(now)
        }
    }

    /// Yields the other regions that have reported recently, each with the milliseconds by which it is ahead of this one.
    pub(super) fn region_skews(&self, now: Time) -> impl Iterator<Item = (RegionId, i64)> {
        let recent = self.remote_times(now).filter(move |(region, _)| self.has_report_from(*region, now));
        recent.map(move |(region, time)| (region, ms_ahead(time, middle(self.medians(now)))))
    }

    /// Returns true if the time of another region is far from that of this one.
    pub(super) fn has_skewed_region(&self, now: Time) -> bool {
        self.region_skews(now).any(|(_, ahead_ms)| is_far(ahead_ms.unsigned_abs()))
    }

    fn remote_times(&self, now: Time) -> impl Iterator<Item = (RegionId, WallTime)> {
        self.remote.iter().filter_map(move |(region, reading)| Some((*region, reading.as_ref()?.at(now))))
    }

    /// Returns true if the local clock is too far from the median to set expiry times.
    pub(super) fn is_off(&self, now: Time) -> bool {
        is_far(self.off_ms(now).unsigned_abs())
    }

    /// Returns the local time, or its region's median if the local clock is far from it.
    pub(super) fn corrected(&self, now: Time) -> WallTime {
        WallTime(self.wall(now).0.saturating_add_signed(self.correction_ms))
    }

    pub(super) const fn correction_ms(&self) -> i64 {
        self.correction_ms
    }

    /// Returns the earliest time by which a member of any region may judge expiry in a write. That is the epoch until
    /// every region has reported.
    pub(super) fn slowest(&self, now: Time) -> WallTime {
        let in_remote = |(region, reading): (&RegionId, &Option<Reading>)| match reading {
            Some(reading) => self.slowest_in(*region, reading.at(now), now),
            None => WallTime::default(),
        };
        self.remote.iter().map(in_remote).fold(self.slowest_in(self.region, self.corrected(now), now), WallTime::min)
    }

    /// Like [`Self::slowest`], for a region with the given time. A member that is far behind it uses the median.
    fn slowest_in(&self, region: RegionId, time: WallTime, now: Time) -> WallTime {
        self.reports_in(region, now).fold(time, WallTime::min).max(time.before(limits::CLOCK_DRIFT_MAX))
    }

    /// Returns the earlier of the local and the corrected time.
    pub(super) fn cautious(&self, now: Time) -> WallTime {
        self.wall(now).min(self.corrected(now))
    }

    /// Returns the earliest of the cautious time and the known times of the other regions.
    pub(super) fn earliest_region(&self, now: Time) -> WallTime {
        self.remote_times(now).map(|(_, time)| time).fold(self.cautious(now), WallTime::min)
    }

    /// Returns how far the fastest other region is ahead of the corrected time, or zero if that is within the drift limit.
    pub(super) fn lead_of_other_regions(&self, now: Time) -> Duration {
        let leads_ms = self.remote_times(now).map(|(_, time)| time.0.saturating_sub(self.corrected(now).0));
        Duration::from_millis(leads_ms.filter(|ms| is_far(*ms)).max().unwrap_or(0))
    }

    /// Returns true if a member's reported time is far from the expected one.
    pub(super) fn is_surprising(&self, node: &NodeId, now: Time, wall: WallTime) -> bool {
        let expected = self.others.get(node).map_or(self.own, |report| report.reading);
        is_far(expected.at(now).0.abs_diff(wall.0))
    }

    /// Returns true if a member has reported a time far ahead of the local clock.
    pub(super) fn is_ahead(&self, node: &NodeId, now: Time) -> bool {
        self.others.get(node).is_some_and(|report| is_far(report.reading.at(now).0.saturating_sub(self.wall(now).0)))
    }
}

/// Returns the lower and upper median of at least one time. They are equal for an odd count.
fn medians_of(times: impl Iterator<Item = WallTime>) -> (WallTime, WallTime) {
    let mut all: Vec<WallTime> = times.collect();
    all.sort_unstable();
    (all[(all.len() - 1) / 2], all[all.len() / 2])
}

const fn middle((low, high): (WallTime, WallTime)) -> WallTime {
    WallTime(low.0.midpoint(high.0))
}

fn ms_ahead(time: WallTime, of: WallTime) -> i64 {
    time.0.checked_signed_diff(of.0).unwrap_or(i64::MAX)
}

fn is_far(difference_ms: u64) -> bool {
    Duration::from_millis(difference_ms) > limits::CLOCK_DRIFT_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;
    const NOON: u64 = 1_000_000_000_000;
    const HOME: RegionId = RegionId::FIRST;
    const US: RegionId = RegionId(1);

    /// Returns the clocks of a node at noon, with reports from peers that are ahead by the given offsets.
    fn clocks(others: &[i64]) -> Clocks {
        let mut clocks = Clocks::new(Time::ZERO);
        clocks.set(Time::ZERO, WallTime(NOON).into());
        for (number, ahead) in others.iter().enumerate() {
            let node = NodeId::new(&alloc::format!("n{number}")).expect("a valid name");
            clocks.note(node, HOME, Time::ZERO, WallTime(NOON.saturating_add_signed(*ahead)));
        }
        clocks
    }

    /// Like [`clocks`], with reports from a second region too.
    fn with_region(local: &[i64], remote: &[i64]) -> Clocks {
        let mut clocks = clocks(local);
        clocks.set_layout(Time::ZERO, HOME, Vec::new(), &[HOME, US]);
        for (number, ahead) in remote.iter().enumerate() {
            let node = NodeId::new(&alloc::format!("us{number}")).expect("a valid name");
            clocks.note(node, US, Time::ZERO, WallTime(NOON.saturating_add_signed(*ahead)));
        }
        clocks
    }

    #[test]
    fn other_regions_only_break_a_tie() {
        for (local, remote, off) in [
            (&[0, 0][..], &[DAY; 5][..], 0),
            (&[0, 0], &[-DAY; 5], 0),
            (&[], &[DAY; 3], 0),
            (&[DAY, DAY], &[0; 5], -DAY),
            (&[DAY], &[0; 3], 0),
            (&[DAY], &[DAY; 3], -DAY),
            (&[DAY], &[-DAY; 3], 0),
        ] {
            assert_eq!(with_region(local, remote).off_ms(Time::ZERO), off, "{local:?} and {remote:?}");
        }
    }

    #[test]
    fn other_regions_do_not_check_a_clock_in_place_of_its_own() {
        assert!(with_region(&[], &[0, 0, 0]).is_unchecked(Time::ZERO, 2));
    }

    #[test]
    fn the_time_of_a_region_outlasts_a_jump_and_its_reports_but_not_its_removal() {
        let (mut clocks, later) = (with_region(&[0, 0], &[0, 0, 0]), Time::from_ms(1_000_000));
        let ahead = WallTime(NOON.saturating_add_signed(DAY));
        clocks.set(later, ahead.into());
        assert_eq!([clocks.earliest_region(later), clocks.slowest(later)], [WallTime(NOON + 1_000_000); 2]);
        clocks.set_layout(later, HOME, Vec::new(), &[HOME]);
        assert_eq!([clocks.earliest_region(later), clocks.slowest(later)], [ahead; 2]);
    }

    #[test]
    fn nothing_has_expired_everywhere_until_every_region_has_reported() {
        assert_eq!(with_region(&[0, 0], &[]).slowest(Time::ZERO), WallTime::default());
    }

    #[test]
    fn a_clock_is_compared_with_the_median() {
        for (others, off, cautious) in [
            (&[][..], 0, 0),
            (&[0, 0], 0, 0),
            (&[-DAY, -DAY], DAY, -DAY),
            (&[DAY, DAY, 0, DAY], -DAY, 0),
            (&[DAY, 0], 0, 0),
            (&[-5_000, -5_000], 5_000, 0),
            // With two clocks, it is unknown which one is wrong.
            (&[-100_000], 50_000, -100_000),
        ] {
            let (clocks, now) = (clocks(others), Time::from_ms(2_000));
            assert_eq!(clocks.off_ms(now), off, "{others:?}");
            assert_eq!(clocks.cautious(now).0, (NOON + 2_000).saturating_add_signed(cautious), "{others:?}");
            assert_eq!(clocks.off_ms(Time::from_ms(400_000)), 0, "old reports do not count");
        }
    }

    #[test]
    fn a_clock_is_corrected_forwards_only_if_most_owners_agree() {
        let cases: [(&[&str], _, _); 4] = [
            (&["me", "n0", "n1"], [DAY, DAY], DAY),
            (&["me", "n0", "n1"], [DAY, 2 * DAY], 0),
            (&["me", "n0", "n1", "silent"], [DAY, DAY], 0),
            (&["me", "n0", "silent"], [DAY, DAY], 0),
        ];
        for (owners, reports, correction) in cases {
            let mut clocks = clocks(&reports);
            let ids = owners.iter().map(|name| NodeId::new(name).expect("a valid name")).collect();
            clocks.set_layout(Time::ZERO, HOME, ids, &[HOME]);
            assert_eq!(clocks.correction_ms(), correction, "{owners:?}");
        }
    }

    #[test]
    fn a_forward_correction_ends_once_the_owners_are_silent() {
        let mut clocks = clocks(&[DAY, DAY]);
        let owners = ["me", "n0", "n1"].map(|name| NodeId::new(name).expect("a valid name"));
        clocks.set_layout(Time::ZERO, HOME, owners.into(), &[HOME]);
        for (ms, correction) in [(3_000, DAY), (4_000, 0)] {
            clocks.set(Time::from_ms(ms), WallTime(NOON + ms).into());
            assert_eq!(clocks.correction_ms(), correction, "after {ms} ms");
        }
    }

    #[test]
    fn a_clock_is_checked_by_one_member_that_agrees_or_by_two() {
        for (others, reachable, is_unchecked) in [
            (&[][..], 0, false),
            (&[], 1, true),
            (&[0], 2, false),
            (&[DAY], 1, false),
            (&[70_000], 2, true),
            (&[DAY, DAY], 4, false),
        ] {
            assert_eq!(clocks(others).is_unchecked(Time::ZERO, reachable), is_unchecked, "{others:?} of {reachable}");
        }
    }

    #[test]
    fn the_time_does_not_depend_on_when_within_a_millisecond_the_clock_was_read() {
        for read_us in [0, 1, 500, 999] {
            let at = |us| Time::ZERO + Duration::from_micros(us);
            let mut clocks = Clocks::new(Time::ZERO);
            clocks.set(at(read_us), Duration::from_millis(NOON) + Duration::from_micros(read_us));
            assert_eq!([4_999, 5_000].map(|us| clocks.wall(at(us)).0), [NOON + 4, NOON + 5], "{read_us}");
        }
    }

    #[test]
    fn a_jump_discards_the_reports_and_restarts_the_steady_time() {
        let (mut clocks, now) = (clocks(&[0, 0]), Time::from_ms(9_000));
        assert!(!clocks.set(now, WallTime(NOON + 30_000).into()));
        assert_eq!((clocks.steady_for(now).as_secs(), clocks.is_unchecked(now, 2)), (9, false));
        assert!(clocks.set(now, WallTime(NOON - 100_000).into()));
        assert_eq!((clocks.steady_for(now).as_secs(), clocks.is_unchecked(now, 2)), (0, true));
    }
}
