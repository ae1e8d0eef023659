//! The invariants of expiry (TTL). The simulator knows the true time; the nodes see only their own clocks.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::causality::{Content, Dot, SiblingSet, Version};
use quorate_core::hash::Position;
use quorate_core::id::Key;
use quorate_core::request::Success;
use quorate_core::shard;
use quorate_core::time::{Time, WallTime};

use super::checker::Checker;
use super::clocks::RIGHT_WITHIN;
use super::exemption::Exemption;
use super::invariant::Invariant;
use super::verdict::Violation;
use crate::clients::Attempt;
use crate::world::{Cluster, Host, HostIndex, true_wall};

/// A clock this far from all others is detected even by a node that has a report from only one of them.
const CLEARLY_OFF: Duration = Duration::from_secs(150);
/// By the manual, a node whose clock is this far from the median judges expiry by the median.
const FAR_OFF: Duration = Duration::from_secs(60);
/// The time for which a node uses another member's report of its clock.
const REPORT_VALID_FOR: Duration = Duration::from_secs(300);

impl Checker {
    /// Records the offset of each clock from the true time.
    pub(crate) fn note_clocks(&mut self, cluster: &Cluster) {
        for (index, host) in cluster.hosts.iter().enumerate() {
            let ahead_ms = host.clock_ahead_ms(cluster.now);
            self.clocks.note(index, cluster.now, ahead_ms);
            if host.control().is_some_and(|control| control.rings().layout().len() == 1) {
                self.clocks.latest_alone = self.clocks.latest_alone.max(host.latest_wall(cluster.now));
                self.clocks.alone_until = cluster.now;
            }
            self.oracle.forgets_requests |= ahead_ms != 0;
        }
    }

    /// Returns a clock's latest reading since a write. Earlier readings are irrelevant to that write.
    fn latest_since(&self, cluster: &Cluster, host: HostIndex, written: Time) -> WallTime {
        cluster.hosts[host].latest_wall(cluster.now).min(self.clocks.latest(host, written, cluster.now))
    }

    /// Returns true if a listing may omit a value: it expires soon, or more than one clock was ahead.
    pub(super) fn may_expire_in_lists(&self, cluster: &Cluster, key: &Key, dot: Dot, deadline: WallTime) -> bool {
        if deadline > true_wall(cluster.now).after(self.clocks.skew()) {
            return false;
        }
        let has_passed = |host: HostIndex| cluster.hosts[host].latest_wall(cluster.now).after(CLEARLY_OFF) >= deadline;
        // With a read quorum of one, a partitioned node has no other clock to compare with.
        let mut rings = cluster.rings().into_iter().flat_map(|rings| rings.regional(rings.newest()).rings());
        let is_compared = self.replications.all().all(|quorums| quorums.r.get() > 1)
            && rings.all(|(_, active)| active.ring.preference_list(Position::of(key)).primaries().len() > 1);
        (0..cluster.hosts.len()).filter(|host| has_passed(*host)).count() > usize::from(is_compared)
            || self.clocks.latest_alone.after(CLEARLY_OFF) >= deadline
            || self.losses.is_beyond(key, dot, has_passed)
    }

    /// Checks that a write with a TTL that several nodes acknowledged did not get its expiry time from the only wrong
    /// clock.
    pub(super) fn check_ttl_clock(&mut self, cluster: &Cluster, open: &Attempt, success: &Success) {
        let offsets = |host, since| {
            self.clocks.since(host, since, cluster.now).map(|(ms, _)| Duration::from_millis(ms.unsigned_abs()))
        };
        let others = (0..cluster.hosts.len()).filter(|host| *host != open.host);
        let is_alone_wrong = offsets(open.host, open.began).all(|off| off > CLEARLY_OFF)
            && others.flat_map(|host| offsets(host, Time::ZERO)).all(|off| off < CLEARLY_OFF / 10);
        if is_alone_wrong && success.responders.successful.len() > 1 {
            let detail = format!(
                "{} set the expiry time of {:?} by a wrong clock",
                cluster.host_name(open.host),
                open.call.key()
            );
            self.breaks(Invariant::DeadlinesAreKept, cluster.now, detail);
        }
    }

    /// Records the time that all owners have passed. A horizon never decreases, so an owner that joins later with a
    /// slower clock does not change what had expired by then.
    pub(crate) fn note_passed(&mut self, cluster: &Cluster) {
        self.passed = self.passed.max(passed_by_all(cluster).unwrap_or_default());
    }

    /// Checks the garbage collection of a key: every value that the owner treats as gone must have expired on all
    /// nodes. A former owner never had the newer values, and treats none as gone.
    pub(super) fn check_collection(&mut self, cluster: &Cluster, host: HostIndex, key: &Key) {
        self.note_passed(cluster);
        // If none of the initial hosts remain, only the fastest clock bounds what had expired.
        let fastest = || cluster.hosts().map(|host| host.latest_wall(cluster.now)).max().unwrap_or_default();
        let passed = passed_by_all(cluster).map_or_else(fastest, |_| self.passed);
        let long_ago = passed.before(cluster.setting.repair.collect_after);
        let (slice, is_owner) = (Position::of(key).slice(), cluster.owners_of(key).contains(&host));
        let is_gone = |dot: Dot| is_owner && cluster.hosts[host].has_forgotten(slice, dot);
        let by_any_clock =
            |written| (0..cluster.hosts.len()).map(|host| self.latest_since(cluster, host, written)).max();
        let expired_by = |written| long_ago.min(by_any_clock(written).unwrap_or_default());
        let found = self.oracle.check_collected(cluster.now, key, expired_by, is_gone);
        self.report(found);
        self.oracle.collect(key, long_ago);
        self.growth.note_collected(key);
    }

    /// Returns the offsets by which a node should have judged expiry since a time: those of its own clock, and that of
    /// the true time if its own was far off.
    fn expiry_clock_offsets(&self, cluster: &Cluster, host: HostIndex, since: Time) -> Vec<i64> {
        let mut offsets: Vec<i64> = self.clocks.since(host, since, cluster.now).map(|(ahead_ms, _)| ahead_ms).collect();
        if offsets.iter().any(|ahead_ms| are_far_apart(*ahead_ms, 0)) {
            offsets.push(0);
        }
        offsets
    }

    /// Returns the recent offsets of the clocks that are far from a node's own. Any of them may be the median of the
    /// members that it has reached.
    fn far_clock_offsets(&self, cluster: &Cluster, host: HostIndex, since: Time) -> Vec<i64> {
        let own = || self.clocks.since(host, since, cluster.now).map(|(ahead_ms, _)| ahead_ms);
        let all = (0..cluster.hosts.len()).flat_map(|other| self.clocks.since(other, Time::ZERO, cluster.now));
        let recent = all.filter(|(_, until)| *until + REPORT_VALID_FOR >= since).map(|(ahead_ms, _)| ahead_ms);
        recent.filter(|other| own().any(|own| are_far_apart(own, *other))).collect()
    }

    /// Checks that a read returns no expired value, and hides none before its expiry time, by its coordinator's clock.
    pub(super) fn check_expiry(&mut self, cluster: &Cluster, open: &Attempt, success: &Success) {
        let Some(coordinator) = cluster.index(&success.coordinator) else { return };
        let offsets = self.expiry_clock_offsets(cluster, coordinator, open.began);
        let offsets = || offsets.iter().copied();
        let clock = |at, ahead_ms: Option<i64>| WallTime(true_wall(at).0.saturating_add_signed(ahead_ms.unwrap_or(0)));
        let began = clock(open.began, offsets().min()).before(RIGHT_WITHIN);
        let now = clock(cluster.now, offsets().max()).after(RIGHT_WITHIN);
        // A process notices a jump of its clock with a delay.
        let has_jumped = !cluster.hosts[coordinator].clock_is_right(open.began, cluster.now, Duration::MAX);
        // If the clocks of most owners are ahead, they may already have dropped the value. Such an owner counts as
        // having lost it.
        let owners = cluster.owners_of(open.call.key());
        let region = cluster.region_of(&success.coordinator);
        let rings = cluster.rings();
        let is_local = |host: &HostIndex| cluster.region_of(cluster.host_name(*host)) == region;
        // A node compares its clock only with those of the layout's owners.
        let is_owner =
            |host: &HostIndex| rings.is_some_and(|rings| rings.layout().is_owner(&cluster.hosts[*host].node));
        let local = || (0..cluster.hosts.len()).filter(is_local).filter(is_owner);
        let is_passed = |dot: Dot, deadline: WallTime| {
            let written = self.oracle.minted_at(open.call.key(), dot).unwrap_or(Time::ZERO);
            let has_passed = |host: HostIndex| self.latest_since(cluster, host, written) >= deadline;
            let ahead = owners.iter().filter(|owner| has_passed(**owner)).count();
            let ahead_locally = local().filter(|host| has_passed(*host)).count();
            let is_writer_ahead = self.writers.get(&dot.actor).copied().is_some_and(has_passed);
            2 * ahead > owners.len()
                // Most clocks of the cluster are ahead, so earlier owners may have dropped it.
                || 2 * (0..cluster.hosts.len()).filter(|host| has_passed(*host)).count() > cluster.hosts.len()
                // Most clocks are ahead in the coordinator's region, whose median it uses even with `regions=all`.
                || (ahead.max(ahead_locally) > 1 && 2 * ahead_locally > local().count())
                // The only owner of that time dropped it, and the others have pulled it without its value.
                || (written <= self.clocks.alone_until && deadline <= self.clocks.latest_alone)
                // It has really expired, and was dropped before an owner with a slow clock could pull it.
                || (ahead > 0 && deadline <= true_wall(cluster.now).before(cluster.setting.repair.collect_after))
                // A write that failed may have reached only one owner, or only its writer, which may own it no more.
                || ((ahead > 0 || is_writer_ahead) && !self.oracle.is_acknowledged(open.call.key(), dot))
                || self.losses.is_beyond(open.call.key(), dot, has_passed)
        };
        let far = || self.far_clock_offsets(cluster, coordinator, open.began).into_iter();
        let is_live_by_median = |deadline| far().any(|ms| deadline > clock(open.began, Some(ms)).before(RIGHT_WITHIN));
        let mut found = Vec::new();
        for (dot, version) in success.set.live() {
            let Some(deadline) = self.oracle.deadline(open.call.key(), dot) else { continue };
            let (detail, is_skewed) = match &version.value {
                Content::Value(_) | Content::Until(..) if deadline <= began => {
                    ("is returned after its expiry time", has_jumped || is_live_by_median(deadline))
                }
                Content::Ended(_) if deadline > now => {
                    ("is hidden before its expiry time", has_jumped || is_passed(dot, deadline))
                }
                _ => continue,
            };
            let (key, dot) = (Some(open.call.key().clone()), Some(dot));
            let detail = format!("a value of {:?} {detail}", open.call.key());
            found.push((
                Violation { invariant: Invariant::DeadlinesAreKept, at: cluster.now, key, dot, detail },
                is_skewed,
            ));
        }
        found.retain(|(_, is_skewed)| !self.excuses.excuse(open.call.key(), &[(Exemption::ClockSkew, *is_skewed)]));
        self.report(found.into_iter().map(|(violation, _)| violation));
    }

    /// Describes the first key that an owner still stores although all of its versions expire by the given time.
    pub(crate) fn expired_left(&self, cluster: &Cluster, by: WallTime) -> Option<String> {
        self.oracle.keys().find_map(|key| {
            let slice = Position::of(key).slice();
            let has_row = |host: &HostIndex| {
                let host = &cluster.hosts[*host];
                let held = shard::load(host.store_of(slice).memory(), key);
                // A tombstone from a node whose clock was ahead counts as old only once all clocks have caught up.
                let over_since =
                    |version: &Version| version.value.expires_at().unwrap_or(WallTime(version.stamp.wall_ms));
                let is_over = |set: &SiblingSet| set.live().all(|(_, version)| over_since(version) <= by);
                let ends = held.is_ok_and(|set| set.expires_at().is_some() && is_over(&set));
                host.is_running() && ends
            };
            let host = cluster.owners_of(key).into_iter().find(has_row)?;
            Some(format!("{} still stores the expired key {key:?}", cluster.host_name(host)))
        })
    }
}

fn are_far_apart(one_ms: i64, other_ms: i64) -> bool {
    Duration::from_millis(one_ms.abs_diff(other_ms)) + RIGHT_WITHIN > FAR_OFF
}

/// Returns a wall-clock time that all owners have reached, considering only hosts of the initial cluster.
fn passed_by_all(cluster: &Cluster) -> Option<WallTime> {
    let rings = cluster.rings()?;
    let began = &cluster.hosts[..usize::from(cluster.setting.nodes).min(cluster.hosts.len())];
    let stays = |host: &&Host| !host.has_left && rings.layout().is_owner(&host.node);
    began.iter().filter(stays).map(|host| host.latest_wall(cluster.now)).min()
}
