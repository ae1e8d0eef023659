//! The background jobs of a shard, and their timers. A job owns its state and never calls another. Its methods receive
//! the context, and whatever else they read or change, as arguments. `dispatch` brings each input to its job.

mod clocks;
mod dispatch;
mod feed;
mod gc;
mod integrity;
mod pushes;
mod rebalancing;
mod regions;
mod repair;
mod routing_change;

use self::clocks::ClockPolls;
use self::feed::replay::FeedReplay;
use self::feed::schedule::FeedSchedule;
use self::feed::trim::FeedTrim;
use self::gc::agreement::Agreements;
use self::gc::expiry::ExpiryScan;
use self::gc::long_keys::LongKeys;
use self::gc::survey::Surveys;
use self::gc::tombstones::Tombstones;
use self::integrity::corruption_repair::Repairs;
use self::integrity::indexing::Indexing;
use self::integrity::scrub::Scrub;
use self::pushes::Pushes;
use self::rebalancing::leftovers::Leftovers;
use self::rebalancing::transfer::Pulls;
use self::regions::confirmations::Confirmations;
use self::regions::outbox::Outbox;
use self::repair::anti_entropy::AntiEntropy;
use self::repair::hinted_handoff::HintedHandoff;
pub(super) use self::routing_change::RoutingChange;
use super::store::Context;
use crate::storage::Storage;
use crate::time::Time;
use crate::view::{AntiEntropyView, TombstoneGcView};

/// All background jobs.
#[derive(Clone, Debug)]
pub(super) struct Jobs {
    pushes: Pushes,
    pulls: Pulls,
    leftovers: Leftovers,
    tombstones: Tombstones,
    long_keys: LongKeys,
    surveys: Surveys,
    agreements: Agreements,
    expiry: ExpiryScan,
    anti_entropy: AntiEntropy,
    hinted_handoff: HintedHandoff,
    repairs: Repairs,
    scrub: Scrub,
    indexing: Indexing,
    outbox: Outbox,
    confirmations: Confirmations,
    clocks: ClockPolls,
    feed_replay: FeedReplay,
    feed_schedule: FeedSchedule,
    feed_trim: FeedTrim,
    #[cfg(test)]
    pub(super) is_reversed: bool,
}

/// A call of one job.
type Call<'a, S> = &'a dyn Fn(&mut Jobs, &mut Context<S>);

impl Jobs {
    pub(super) fn new<S: Storage>(context: &Context<S>) -> Self {
        Self {
            pushes: Pushes::default(),
            pulls: Pulls::default(),
            leftovers: Leftovers::default(),
            tombstones: Tombstones::new(context),
            long_keys: LongKeys::default(),
            surveys: Surveys::default(),
            agreements: Agreements::default(),
            expiry: ExpiryScan::new(context),
            anti_entropy: AntiEntropy::new(context),
            hinted_handoff: HintedHandoff::new(context),
            repairs: Repairs::default(),
            scrub: Scrub::new(context),
            indexing: Indexing::default(),
            outbox: Outbox::default(),
            confirmations: Confirmations::default(),
            clocks: ClockPolls::new(context),
            feed_replay: FeedReplay::default(),
            feed_schedule: FeedSchedule::new(context),
            feed_trim: FeedTrim::new(context),
            #[cfg(test)]
            is_reversed: false,
        }
    }

    /// Returns the earliest time at which a job is due.
    pub(super) fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        let times = [
            self.pushes.due(),
            self.pulls.due(),
            self.tombstones.due(context),
            self.long_keys.due(context),
            self.surveys.due(context),
            self.agreements.due(context),
            context.rebuild_due(),
            self.anti_entropy.due(),
            self.repairs.due(),
            self.scrub.due(context),
            self.hinted_handoff.due(),
            self.outbox.due(),
            self.leftovers.due(),
            self.clocks.due(context),
            self.expiry.due(context),
            self.indexing.due(context),
            self.feed_replay.due(context),
            self.feed_schedule.due(context),
            self.feed_trim.due(context),
        ];
        times.iter().flatten().min().copied()
    }

    /// Runs all work that is due. A job cannot rely on being called before the time that its `due` returns.
    pub(super) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let calls: [Call<'_, S>; _] = [
            &|jobs, context| jobs.pushes.on_time(context),
            &|jobs, context| jobs.pulls.on_time(context),
            &|jobs, context| jobs.tombstones.on_time(context, jobs.expiry.backlog()),
            &|jobs, context| jobs.long_keys.on_time(context),
            &|jobs, context| jobs.surveys.on_time(context),
            &|jobs, context| jobs.agreements.on_time(context),
            &|_, context| context.rebuilds_on_time(),
            &|jobs, context| jobs.anti_entropy.on_time(context, &jobs.pushes),
            &|jobs, context| jobs.repairs.on_time(context),
            &|jobs, context| jobs.scrub.on_time(context, jobs.repairs.objects_healed()),
            &|jobs, context| jobs.hinted_handoff.on_time(context, &mut jobs.pushes),
            &|jobs, context| jobs.outbox.on_time(context, &jobs.pushes),
            &|jobs, context| jobs.leftovers.on_time(context, &mut jobs.pushes),
            &|jobs, context| jobs.clocks.on_time(context),
            &|jobs, context| jobs.expiry.on_time(context),
            &|jobs, context| jobs.indexing.on_time(context),
            &|jobs, context| jobs.feed_replay.on_time(context),
            &|jobs, context| jobs.feed_schedule.on_time(context),
            &|jobs, context| jobs.feed_trim.on_time(context),
        ];
        for call in self.in_order(calls) {
            context.effects.clear_cause();
            call(self, context);
        }
    }

    /// Notifies the jobs of a new routing snapshot.
    pub(super) fn on_routing_change<S: Storage>(&mut self, context: &mut Context<S>, change: &RoutingChange) {
        let calls: [Call<'_, S>; _] = [
            &|jobs, context| jobs.pulls.on_routing_change(context, change),
            &|jobs, _| jobs.anti_entropy.on_routing_change(change),
            &|jobs, context| jobs.repairs.on_routing_change(context, change),
            &|jobs, context| jobs.outbox.on_routing_change(context, change),
            &|jobs, context| jobs.confirmations.on_routing_change(context, change),
            &|jobs, context| jobs.leftovers.on_routing_change(context, change),
            &|jobs, context| jobs.clocks.on_routing_change(context, change),
        ];
        for call in self.in_order(calls) {
            call(self, context);
        }
    }

    /// Any order of the calls is correct, which a test checks by reversing it. But saved simulations replay only with
    /// the same order of outputs.
    fn in_order<T, const N: usize>(&self, calls: [T; N]) -> [T; N] {
        #[cfg(test)]
        if self.is_reversed {
            let mut reversed = calls;
            reversed.reverse();
            return reversed;
        }
        calls
    }

    /// Returns the time of the last progress of the slowest job that has data to transfer.
    pub(super) fn waiting_since(&self) -> Option<Time> {
        let times = [self.pulls.waiting_since(), self.hinted_handoff.waiting_since(), self.leftovers.waiting_since()];
        times.into_iter().flatten().min()
    }

    pub(super) fn repair_view<S: Storage>(&self, context: &Context<S>) -> AntiEntropyView {
        let exchanges = self.anti_entropy.counters();
        AntiEntropyView {
            keys_repaired: exchanges.keys_repaired + self.pushes.keys_repaired(),
            trees_built: context.trees_built(),
            objects_healed: self.repairs.objects_healed(),
            ..exchanges
        }
    }

    pub(super) fn gc_view(&self) -> TombstoneGcView {
        let backlog = self.expiry.backlog();
        TombstoneGcView { ended_keys: backlog.keys(), ended_bytes: backlog.bytes(), held_up: self.agreements.blocker() }
    }
}
