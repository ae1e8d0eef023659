//! The promises about deadlines. The world knows the true time; the nodes know what their own clocks show.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::client::Open;
use super::host::{self, Host};
use super::network::HostIndex;
use super::world::World;
use super::{Invariant, Violation};
use crate::causality::{Content, Dot, SiblingSet, Version};
use crate::hash::Position;
use crate::id::Key;
use crate::request::Success;
use crate::shard;
use crate::time::{Time, WallTime};
use crate::view::ProcessState;

/// A clock counts as right within this difference from the true time.
const RIGHT_WITHIN: Duration = Duration::from_secs(2);
/// Intervals of collection that must be enough once all clocks have passed a deadline long ago.
const INTERVALS: u32 = 8;
/// Deadlines further away than this are not waited for at the end of a run.
const WAITED_FOR: Duration = Duration::from_secs(120);

/// A clock that is this far from all others is noticed even by a node that has heard of one of them only.
const CLEARLY_OFF: Duration = Duration::from_secs(150);

/// What the clocks have shown.
#[derive(Clone, Debug, Default)]
pub(super) struct ClockHistory {
    /// How far each clock was ahead of the true time, in milliseconds, and from when on.
    offsets: Vec<Vec<(Time, i64)>>,
    /// The latest time that a node has shown while it was the only owner, and had no clock to compare its own with.
    latest_alone: WallTime,
}

impl ClockHistory {
    fn note(&mut self, host: HostIndex, now: Time, ahead_ms: i64) {
        if self.offsets.len() <= host {
            self.offsets.resize(host + 1, Vec::from([(Time::ZERO, 0)]));
        }
        let changes = &mut self.offsets[host];
        if changes.last().is_none_or(|(_, last)| Duration::from_millis(last.abs_diff(ahead_ms)) > RIGHT_WITHIN / 4) {
            changes.push((now, ahead_ms));
        }
    }

    /// The offsets of a clock since a time, each with the time until which it lasted. A process learns of a change late.
    fn since(&self, host: HostIndex, since: Time, now: Time) -> impl Iterator<Item = (i64, Time)> {
        let changes = self.offsets.get(host).map_or(&[(Time::ZERO, 0)][..], Vec::as_slice);
        let ends = changes.iter().skip(1).map(|(at, _)| *at + RIGHT_WITHIN).chain([now]);
        changes.iter().map(|(_, ahead_ms)| *ahead_ms).zip(ends).filter(move |(_, until)| *until >= since)
    }

    /// A time that a clock has not passed since a moment.
    fn latest(&self, host: HostIndex, since: Time, now: Time) -> WallTime {
        let shown = |(ahead_ms, until)| WallTime(host::true_wall(until).0.saturating_add_signed(ahead_ms));
        self.since(host, since, now).map(shown).max().unwrap_or_default().after(RIGHT_WITHIN)
    }
}

impl World {
    /// Notes how far the clocks are from the true time.
    pub(super) fn note_clocks(&mut self) {
        for (index, host) in self.hosts.iter().enumerate() {
            let ahead_ms = host.clock_ahead_ms(self.now);
            self.checker.clocks.note(index, self.now, ahead_ms);
            if host.control().is_some_and(|control| control.rings().layout().len() == 1) {
                self.checker.clocks.latest_alone = self.checker.clocks.latest_alone.max(host.latest_wall(self.now));
            }
            self.checker.oracle.forgets_requests |= ahead_ms != 0 || self.setting.older > 0;
        }
    }

    /// The latest time that a clock has shown since a write: what it showed before says nothing about that write.
    fn latest_since(&self, host: HostIndex, written: Time) -> WallTime {
        self.hosts[host].latest_wall(self.now).min(self.checker.clocks.latest(host, written, self.now))
    }

    /// True if a list may leave a value out: it expires soon, or more than one clock was ahead.
    pub(super) fn may_expire_in_lists(&self, key: &Key, dot: Dot, deadline: WallTime) -> bool {
        let has_passed = |host: HostIndex| self.hosts[host].latest_wall(self.now).after(CLEARLY_OFF) >= deadline;
        // With a read quorum of one, a node that is cut off has no other clock to go by.
        let is_compared = self.setting.replication.r.get() > 1 && self.owners_of(key).len() > 1;
        (0..self.hosts.len()).filter(|host| has_passed(*host)).count() > usize::from(is_compared)
            || self.checker.clocks.latest_alone.after(CLEARLY_OFF) >= deadline
            || self.checker.losses.is_beyond(key, dot, has_passed)
    }

    /// A write with a TTL was acknowledged by several nodes: the clock that set its expiry time was not the one wrong one.
    pub(super) fn judge_ttl(&mut self, open: &Open, success: &Success) {
        let offsets = |host, since| {
            self.checker.clocks.since(host, since, self.now).map(|(ms, _)| Duration::from_millis(ms.unsigned_abs()))
        };
        let others = (0..self.hosts.len()).filter(|host| *host != open.host);
        let is_alone_wrong = offsets(open.host, open.began).all(|off| off > CLEARLY_OFF)
            && others.flat_map(|host| offsets(host, Time::ZERO)).all(|off| off < CLEARLY_OFF / 10);
        if is_alone_wrong && success.answers.successful.len() > 1 {
            let detail =
                format!("{} set the expiry time of {:?} by a wrong clock", self.host_name(open.host), open.asked.key());
            self.checker.breaks(Invariant::DeadlinesAreKept, self.now, detail);
        }
    }

    /// A time of day that the clocks of all owners have shown, as far as the same machines take part as at the beginning.
    fn passed_by_all(&self) -> Option<WallTime> {
        let rings = self.checker.rings()?;
        let began = &self.hosts[..usize::from(self.setting.nodes).min(self.hosts.len())];
        let stays = |host: &&Host| !host.has_left && rings.layout().is_owner(&host.node);
        began.iter().filter(stays).map(|host| host.latest_wall(self.now)).min()
    }

    /// Notes which time all owners have passed. A horizon never sinks, so an owner that comes later, with a slower clock,
    /// changes nothing about what had ended by then.
    pub(super) fn note_passed(&mut self) {
        self.checker.passed = self.checker.passed.max(self.passed_by_all().unwrap_or_default());
    }

    /// An owner has removed a key of which nothing was left: every value that it takes for gone must have ended for
    /// everybody. A node that no longer owns the key never had the newer values, and takes none for gone.
    pub(super) fn judge_collection(&mut self, host: HostIndex, key: &Key) {
        self.note_passed();
        // Where none of the first machines take part any more, nobody can say what had ended: then all may have.
        let passed = self.passed_by_all().map_or(WallTime(u64::MAX), |_| self.checker.passed);
        let long_ago = passed.before(self.setting.repair.collect_after);
        let (slice, is_owner) = (Position::of(key).slice(), self.owners_of(key).contains(&host));
        let is_gone = |dot: Dot| is_owner && self.hosts[host].has_forgotten(slice, dot);
        let by_any_clock = |written| (0..self.hosts.len()).map(|host| self.latest_since(host, written)).max();
        let ended_by = |written| long_ago.min(by_any_clock(written).unwrap_or_default());
        let found = self.checker.oracle.check_collected(self.now, key, ended_by, is_gone);
        found.into_iter().for_each(|violation| self.checker.broken(violation));
        self.checker.oracle.collect(key, long_ago);
    }

    /// A read was answered by a node whose clock was right all the time: it shows no value after its deadline, and hides
    /// none before.
    pub(super) fn judge_deadlines(&mut self, open: &Open, success: &Success) {
        let Some(coordinator) = self.index(&success.coordinator) else { return };
        if !self.hosts[coordinator].clock_is_right(open.began, self.now, RIGHT_WITHIN) {
            return;
        }
        let began = host::true_wall(open.began).before(RIGHT_WITHIN);
        let now = host::true_wall(self.now).after(RIGHT_WITHIN);
        // Where the clocks of most owners are ahead, they may have dropped the value already. One that did is as good as one
        // that lost it.
        let owners = self.owners_of(open.asked.key());
        let is_passed = |dot: Dot, deadline: WallTime| {
            let written = self.checker.oracle.minted_at(open.asked.key(), dot).unwrap_or(Time::ZERO);
            let has_passed = |host: HostIndex| self.latest_since(host, written) >= deadline;
            deadline <= now
                || 2 * owners.iter().filter(|owner| has_passed(**owner)).count() > owners.len()
                || self.checker.losses.is_beyond(open.asked.key(), dot, has_passed)
        };
        let mut found = Vec::new();
        for (dot, version) in success.set.live() {
            let Some(deadline) = self.checker.oracle.deadline(open.asked.key(), dot) else { continue };
            let detail = match &version.value {
                Content::Value(_) | Content::Until(..) if deadline <= began => "is shown after its deadline",
                Content::Ended(_) if !is_passed(dot, deadline) => "is hidden before its deadline",
                _ => continue,
            };
            let (key, dot) = (Some(open.asked.key().clone()), Some(dot));
            let detail = format!("a value of {:?} {detail}", open.asked.key());
            found.push(Violation { invariant: Invariant::DeadlinesAreKept, at: self.now, key, dot, detail });
        }
        found.into_iter().for_each(|violation| self.checker.broken(violation));
    }

    /// Sets the clocks right, waits until what ended is collected, and demands that nothing is left of it.
    pub(super) fn outlive_deadlines(&mut self) {
        if !self.checker.oracle.has_deadlines() {
            return;
        }
        let now = self.now;
        self.note_clocks();
        self.hosts.iter_mut().for_each(|host| host.set_clock_right(now));
        self.note_clocks();
        let repair = self.setting.repair;
        let within = WAITED_FOR + repair.collect_after * 2 + repair.collect_interval * INTERVALS;
        let by = host::true_wall(now).after(WAITED_FOR);
        self.wait_for(Invariant::EndedIsCollected, within, |world| world.ended_left(by));
    }

    /// The first key of which an owner has a row, though all that is left of it ends by a time.
    fn ended_left(&self, by: WallTime) -> Option<String> {
        let keys: Vec<&Key> = self.checker.oracle.keys().collect();
        keys.into_iter().find_map(|key| {
            let slice = Position::of(key).slice();
            let has_row = |host: &HostIndex| {
                let host = &self.hosts[*host];
                let held = shard::held(host.store_of(slice).memory(), key);
                // A deletion by a node whose clock was ahead is old only once all clocks have come that far.
                let over_since =
                    |version: &Version| version.value.deadline().unwrap_or(WallTime(version.stamp.wall_ms));
                let is_over = |set: &SiblingSet| set.live().all(|(_, version)| over_since(version) <= by);
                let ends = held.is_ok_and(|set| set.ends_at().is_some() && is_over(&set));
                host.state == ProcessState::Running && ends
            };
            let host = self.owners_of(key).into_iter().find(has_row)?;
            Some(format!("{} has {key:?}, which should have ended", self.host_name(host)))
        })
    }
}
