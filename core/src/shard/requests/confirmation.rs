//! A read of all owners before a write. Only that shows that no owner has extended a TTL, or holds increments that this
//! store has lost. It is an optional step: without it, the write keeps expired data hidden, or adds a run to a counter.
//!
//! With several regions, the write goes ahead without it. The read runs in the background, for the next write.

use alloc::boxed::Box;
use core::time::Duration;

use super::coordination::{Confirmation, Stage};
use super::coordinator::Coordinator;
use super::forwarding::UNRESPONSIVE_PENALTY;
use super::mint::MintError;
use super::quorum::{Requirements, RoundKind};
use crate::causality::{CohortState, SiblingSet, Timeline};
use crate::change::{Resolution, Rules};
use crate::cluster_version::ClusterVersion;
use crate::limits;
use crate::planted::planted;
use crate::shard::task::Task;
use crate::storage::Storage;
use crate::time::WallTime;

/// The time to wait for an owner, beyond the usual latency.
const TIMEOUT: Duration = Duration::from_millis(500);
/// The error allowed for in the estimates of the other members' clocks.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

impl<S: Storage> Coordinator<'_, S> {
    /// Returns the circumstances of a write to this set.
    pub(super) fn rules(&self, set: &SiblingSet) -> Rules {
        let context = &self.context;
        let slice = self.position().slice();
        let now = self.effective_time();
        let confirmed = match self.operation.confirmation {
            // All owners were read after every clock had passed this time, so the write has seen any extension of what
            // had expired by then.
            Confirmation::Complete(passed) => passed,
            // No other owner can hold an extension.
            _ if context.decides_alone(slice) => now,
            // Nothing is confirmed, so expired data stays, hidden.
            _ => WallTime::default(),
        };
        planted!(
            context.bugs(),
            ExpiredCounterIsNotReset,
            confirmed = if matches!(self.operation.confirmation, Confirmation::Complete(_)) { confirmed } else { now }
        );
        let in_all_regions = context.confirmed_upto(&self.operation.request.key).unwrap_or_default();
        let confirmed = confirmed.max(in_all_regions).max(context.horizon_of(slice, [set]));
        let resolution = Resolution::of(&self.routing.config.strategies, &self.operation.request.key);
        let now = set.caught_up(now);
        let has_dates = self.routing.rings.layout().cluster_version() >= ClusterVersion::KEPT_WRITES;
        planted!(context.bugs(), ChangeBeforeUpgrade, has_dates = true);
        Rules { now, confirmed, resolution, has_dates, bugs: context.bugs() }
    }

    fn has_several_regions(&self) -> bool {
        self.routing.rings.layout().has_several_regions()
    }

    /// Returns a time that every member's clock has passed. No node can still find live, and extend, what had expired
    /// by then.
    fn passed_everywhere(&self) -> WallTime {
        self.context.clocks.slowest(self.context.effects.now).before(CLOCK_MARGIN)
    }

    /// Interrupts the write for a read of all owners if that would allow it to remove expired data.
    pub(super) fn confirm_expired(&self, set: &SiblingSet, rules: &Rules) -> Result<(), MintError> {
        let passed = self.passed_everywhere();
        let has_expired_everywhere = |state: &CohortState| !state.is_live(passed);
        let is_unconfirmed = |state: &CohortState| state.is_live(rules.confirmed);
        if !Timeline::of(set).cohorts().any(|state| has_expired_everywhere(state) && is_unconfirmed(state)) {
            return Ok(());
        }
        // A write never waits for another region.
        if self.has_several_regions() {
            return self.request_background_read();
        }
        self.has_read_all_owners()?;
        Ok(())
    }

    /// Returns whether the write may resume a run of a counter that has this many, because it has seen the increments
    /// which this store has lost. A read in the background comes too late to save a run, except at the limit.
    pub(super) fn may_resume_run(&self, runs: usize) -> Result<bool, MintError> {
        if !self.has_several_regions() {
            return Ok(runs >= limits::COUNTER_RUNS_GROWN && self.has_read_all_owners()?);
        }
        let is_confirmed = self.context.confirmed_upto(&self.operation.request.key).is_some();
        if !is_confirmed && runs >= limits::COUNTER_RUNS_MAX {
            self.request_background_read()?;
        }
        Ok(is_confirmed && runs >= limits::COUNTER_RUNS_GROWN)
    }

    const fn request_background_read(&self) -> Result<(), MintError> {
        if self.operation.has_background_read { Ok(()) } else { Err(MintError::BackgroundReadNeeded) }
    }

    pub(super) fn begin_background_read(&mut self) {
        self.operation.has_background_read = true;
        let key = self.operation.request.key.clone();
        let passed = self.passed_everywhere();
        self.context.queue_task(Task::Confirm { key, passed });
    }

    /// Returns whether the write has seen the replicas of all local owners. Interrupts it if they are worth reading.
    pub(super) fn has_read_all_owners(&self) -> Result<bool, MintError> {
        if self.context.decides_alone(self.position().slice()) {
            return Ok(true);
        }
        match self.operation.confirmation {
            Confirmation::Complete(_) => Ok(true),
            Confirmation::NotTried if self.may_read_all_owners() => Err(MintError::ConfirmationNeeded),
            _ => Ok(false),
        }
    }

    /// Like [`Self::has_read_all_owners`], with the owners in all regions. Those are read in the background, for a retry.
    pub(super) fn has_read_all_regions(&self) -> Result<bool, MintError> {
        if !self.has_read_all_owners()? {
            return Ok(false);
        }
        if !self.has_several_regions() || self.context.confirmed_upto(&self.operation.request.key).is_some() {
            return Ok(true);
        }
        self.request_background_read()?;
        Ok(false)
    }

    fn may_read_all_owners(&self) -> bool {
        let now = self.context.effects.now;
        let owners = self.routing.rings.ring().preference_list(self.position()).primaries();
        // The read would fail, and only delay the write.
        let is_silent = |owner| self.routing.down.contains(owner) || self.shared.is_unresponsive(owner, now);
        if owners.iter().any(is_silent) {
            return false;
        }
        // During a rebalancing, a node that this read does not reach may hold the extension.
        if !self.context.may_collect(self.position().slice()) {
            return false;
        }
        // The time up to which the read confirms expiry is estimated from the members' clocks.
        if self.context.is_clock_unchecked() {
            return false;
        }
        // A write that has been sent must be completed as it is.
        !self.operation.may_be_stored
    }

    pub(super) fn begin_confirming(&mut self, seen: Option<SiblingSet>) {
        self.end_renewals();
        // Another region may have extended a TTL.
        let passed = if self.has_several_regions() { WallTime::default() } else { self.passed_everywhere() };
        self.operation.confirmation = Confirmation::Reading(seen.map(Box::new), passed);
        let all = self.view.replication().n.get();
        let now = self.context.effects.now;
        let needs = Requirements { votes: Some(all), primaries: all, kind: RoundKind::ReadBeforeWrite, sloppy: false };
        self.begin_round(needs, Stage::Reading);
        // It ends when its first retry is due, which must leave time for the write.
        let latest = now + self.operation.deadline.since(now) / 4;
        if let Some(round) = self.operation.round() {
            round.retry.at = latest.min(now + round.hedge_delay + TIMEOUT);
        }
        self.reschedule();
    }

    pub(super) const fn is_confirming(&self) -> bool {
        matches!(self.operation.confirmation, Confirmation::Reading(..))
    }

    /// Continues the write with the responses that have arrived.
    pub(super) fn end_confirming(&mut self, is_complete: bool) {
        let state = core::mem::replace(&mut self.operation.confirmation, Confirmation::Failed);
        let Confirmation::Reading(seen, passed) = state else { return };
        let Some(round) = self.operation.round() else { return };
        let seen = SiblingSet::merged([&round.merged()].into_iter().chain(seen.as_deref()));
        for owner in round.waiting(self.view) {
            self.shared.unresponsive_until.insert(owner.clone(), self.context.effects.now + UNRESPONSIVE_PENALTY);
        }
        if is_complete {
            self.operation.confirmation = Confirmation::Complete(passed);
        }
        self.begin_writing(Some(seen));
    }
}
