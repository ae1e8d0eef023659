//! The protocol by which a slice's owners agree to raise its GC watermark. A leader queries all members of the layout,
//! and raises the watermark only after all have responded. Any node may lead, and concurrent leaders are harmless. The
//! leader is usually the first owner of the slice's first position. This module removes no tombstones.
//!
//! The parent module defines *slice*, *dot*, *context* and *live*. A *member* is any node of the layout, which
//! `Layout::owners` yields, while an *owner* here is a member that replicates the keys in question. An *arc* is a range
//! of the ring whose keys have the same owners. A store is *synced* once it has pulled all that its node owns in the
//! slice. Messages call the watermark `floor`.
//!
//! 1. **Request.** A store that holds old tombstones sends the leader the bound that the watermark should cover: for
//!    each actor, the highest counter in the contexts of those keys.
//! 2. **Seal.** All members of the layout durably seal that bound, and report whether they hold hints. From then on a
//!    member rejects a fresh write or hint whose dot is below the bound, unless it already holds that dot. The
//!    coordinator then mints a new dot.
//! 3. **Compare.** Once all members have sealed and none holds a hint, every owner sends digests of its live versions
//!    for each part of the slice. One digest covers all versions. The other covers the versions below the bound,
//!    excluding tombstones below the current watermark, which only some owners may have removed so far. Digests are
//!    computed after the seal, and sent once the versions are durable. A part is agreed once all its owners have sent
//!    the same digest. Under concurrent writes this may take several attempts.
//! 4. **Raise.** Once all parts are agreed under one layout, the watermark is raised to the bound.
//!
//! Each member reports its wall-clock time with its seal. The earliest of these times, minus `collect_after`, is the
//! slice's **horizon**, which is raised and announced together with the watermark. A value that expires before the
//! horizon expired long ago by every member's clock, so from then on it counts as a tombstone regardless of any clock.
//! Hence a clock that is ahead deletes nothing, and one that is behind only delays garbage collection. If all clocks
//! are ahead, two rules limit the harm: the leader's clock must be steady, and a horizon applies only to versions that
//! existed when the round began.
//!
//! # Why this is safe
//!
//! Let *d* be a dot below the bound whose write was acknowledged to a client. A quorum stored it durably. As long as no
//! more stores lose their data than the quorum tolerates, at least one store still has it: an owner, a fallback with a
//! hint, or a former owner from which the current owner has pulled. (An unsynced owner does not seal.) No fallback has
//! a hint when it seals, and afterwards it acknowledges no write whose own dot is below the bound. (The hint of a newer
//! write may carry older versions along, but is not the copy that their quorum counted.) If a hint was handed off, the
//! owner stored it durably before the hint was removed, and therefore before the digests were computed. So some owner
//! has seen *d* when it sends its digest.
//!
//! If *d* is live on that owner, equal digests imply that it is live on every owner, so all have seen it. If it is not
//! live, it was superseded there by a write whose author had seen it, and no owner has it as live. Then *d* is dead,
//! and any node that sends it later is sending a dead version.
//!
//! The state of a key is causally closed: a set that has seen a write has seen everything that the write had seen,
//! because contexts and sets are always transferred whole. So an owner on which a tombstone is live has seen everything
//! that the tombstone replaced. After the agreement, every owner has reached that state or a later one.
//!
//! The exception is a write without a context. It is first sent as a *proposal*, which replaces what its coordinator
//! holds, and may then be *widened* under the same dot to replace more (`requests/optimistic_write.rs`). If an owner
//! holds only the proposal, the others keep the tombstone until the watermark covers their wider context.
//!
//! # Resulting rules
//!
//! *A version below the watermark that is not live locally is dead* ([`Context::strip`]). When the owners agreed, it
//! was live on all of them or on none. If it was live locally and no longer is, it has been superseded.
//!
//! *A key that holds only tombstones may be removed once its whole context is below the watermark* (`tombstones`).
//! Older versions are dropped on arrival. Newer ones have dots above the watermark, since no actor issues a counter
//! twice, so it is correct for them to stand alone.
//!
//! # Assumptions
//!
//! - A slice's counters only increase, even across restarts: see the leases in `store::objects::dots`.
//! - A restored store has a new actor (`node::local_store`). It has lost its watermark, its seal and what it had seen,
//!   so it is not synced, and no agreement completes until it is. It pulls pages, each carrying the watermark of its
//!   source, which is synced and owns the same arcs. A version below that watermark that is not live on the source is
//!   dead (`drop_dead_versions` in `transfer`). Once it is synced, the store gets a watermark again: the highest among
//!   its sources.
//! - A new owner does the same. It may already have a watermark from other arcs of the slice, in which case it accepts
//!   nothing from a source that has not reached that watermark. Its watermark does not apply to an arc until it has
//!   pulled that arc ([`Context::strip`]).
//! - A layout change aborts the round. Earlier digests were sent before their owners acknowledged the new layout, and
//!   therefore before they sent any pages to a new owner.
//! - No agreement completes while a slice is being rebalanced: former owners may still serve reads, but do not take
//!   part.
//!
//! # Limits
//!
//! A write that was never acknowledged may lose every durable replica and survive only in a message in flight. One
//! owner may then return it while the others drop it, until the key is written again.
//!
//! An owner that is still pulling cannot tell which versions are dead. A hint or a late write may bring it one after it
//! has pulled that key. The version stays on that owner if no source remembers it, which requires that none of them has
//! the newer write that carried it.
//!
//! A watermark holds a limited number of actors, and stops protecting those that it evicts ([`GcWatermark::raise`]).
//!
//! The owners of all regions take part, so a write that is still queued for another region (in an *outbox*) keeps its
//! part from being agreed.
//!
//! A member that is dead, unsynced or on a different layout keeps the watermark from rising. This is unavoidable,
//! because its hints and replicas could contain anything. Tombstones below the current watermark are still removed. The
//! others wait until the member responds again or leaves the layout.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::backlog::Blockers;
use super::parts::{Run, runs_of};
use super::survey::place_below_bound;
use crate::causality::GcWatermark;
use crate::hash::{Position, Slice};
use crate::id::{NodeId, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::message::{ArcDigest, Rejection, SealedStore, ShardMessage, TombstoneGcMessage};
use crate::planted::planted;
use crate::shard::replica::RequestHeader;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Seq, Storage};
use crate::time::{Time, WallTime};
use crate::view::GcBlockerView;

/// The minimum and maximum interval between attempts.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// A round that needs more attempts than this is reported as blocked by a node.
const ATTEMPTS_USUAL: u32 = 4;

/// The current phase of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Sealing,
    Comparing,
}

/// An agreement that this node leads.
#[derive(Clone, Debug)]
struct Round {
    layout: LayoutId,
    upto: GcWatermark,
    /// The watermark below which the horizon will apply: the join of `upto` and the watermark at the start of the
    /// round.
    below: GcWatermark,
    stage: Stage,
    request: RequestId,
    sealed: SortedSet<NodeId>,
    /// The requested minimum for the horizon.
    horizon: WallTime,
    /// The earliest wall-clock time reported so far, and the member that reported it.
    earliest: Option<(WallTime, NodeId)>,
    /// The latest wall-clock time reported so far.
    latest: WallTime,
    /// The wall-clock time at which the round began, and its number of attempts.
    since: WallTime,
    attempts: u32,
    /// The digests of this attempt, by owner.
    compared: SortedMap<NodeId, BTreeMap<Position, ArcDigest>>,
    /// The agreed parts (by first position) and arcs (by last position).
    agreed: BTreeSet<Position>,
    due: Time,
}

impl Round {
    /// Compares the owners' digests and records the matches. Returns true if the whole slice is agreed, either part by
    /// part, or arc by arc for owners that only support whole-arc digests.
    fn evaluate(&mut self, runs: Vec<Run<'_>>, slice: Slice) -> bool {
        let mut all = true;
        for run in runs {
            for (_, part) in run.parts(slice) {
                let below_bound = place_below_bound(part).is_some_and(|place| self.digests_match(&run, place));
                if below_bound || self.digests_match(&run, part.first) {
                    self.agreed.insert(part.first);
                }
            }
            let arcs: Vec<Position> = run.arcs.iter().copied().filter(|arc| self.is_same_arc(&run, *arc)).collect();
            self.agreed.extend(arcs);
            all &= run.parts(slice).all(|(_, part)| self.agreed.contains(&part.first))
                || run.arcs.iter().all(|arc| self.agreed.contains(arc));
        }
        all
    }

    /// Returns true if all owners of a run sent the same digest for a position.
    fn digests_match(&self, run: &Run<'_>, at: Position) -> bool {
        let mut digests = run.owners.iter().map(|owner| self.compared.get(*owner).and_then(|sent| sent.get(&at)));
        let first = digests.next().flatten();
        first.is_some() && digests.all(|digest| digest == first)
    }

    /// Returns true if all owners of a run have responded and agree on an arc: the same digest, or none because the arc
    /// is empty.
    fn is_same_arc(&self, run: &Run<'_>, arc: Position) -> bool {
        let mut digests = run.owners.iter().map(|owner| self.compared.get(*owner).map(|sent| sent.get(&arc)));
        let first = digests.next().flatten();
        first.is_some() && digests.all(|digest| digest == first)
    }
}

/// The agreements that this node leads.
#[derive(Clone, Debug, Default)]
pub(in crate::shard::jobs) struct Agreements {
    rounds: SortedMap<Slice, Round>,
    /// The slices whose last announcement was repeated. Once is the limit, because every store with a backlog of
    /// tombstones keeps requesting the watermark that it has.
    repeated: SortedSet<Slice>,
    blockers: Blockers,
}

impl Agreements {
    /// Starts a round for a store that holds old tombstones, unless the watermark is already high enough or a round is
    /// in progress.
    pub(in crate::shard::jobs) fn on_wanted<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        layout: LayoutId,
        (upto, horizon): (GcWatermark, WallTime),
    ) {
        if context.check_layout(from, layout).is_err() || !context.may_collect(slice) {
            return;
        }
        if context.watermark(slice).descends(&upto) && context.horizon_below(slice, &upto) >= horizon {
            // The sender missed the announcement. After a crash of this node all did, and the local sweep was lost too.
            context.queue_task(Task::Sweep(slice, WallTime::default()));
            if self.repeated.insert(slice) {
                announce(context, slice, context.pending_marks(slice), from, context.wall_now());
            }
            for agreed in context.agreed(slice) {
                context.post(from, slice, agreed);
            }
            return;
        }
        if self.rounds.contains_key(&slice) {
            return;
        }
        let mut below = context.watermark(slice);
        below.raise(&upto);
        let round = Round {
            layout,
            upto,
            below,
            stage: Stage::Sealing,
            request: context.next_request_id(),
            sealed: SortedSet::new(),
            horizon,
            earliest: None,
            latest: WallTime::default(),
            since: context.wall_now(),
            attempts: 0,
            compared: SortedMap::new(),
            agreed: BTreeSet::new(),
            due: context.effects.now,
        };
        self.rounds.insert(slice, round);
    }

    /// Queries the nodes that have not responded yet.
    fn drive<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(mut round) = self.rounds.remove(&slice) else { return };
        let Some(routing) = context.routing.clone() else { return };
        // Seals and digests vouch only for the owners of one layout: a new owner may lack what they all had.
        if round.layout != routing.rings.id || !context.may_collect(slice) {
            return self.blockers.unblock(slice);
        }
        let interval = context.start.config.repair.collect_interval;
        let members: Vec<NodeId> = routing.rings.layout().owners().cloned().collect();
        // A member that is down may hold a hint or a stale replica, so no quorum can stand in for it.
        if let Some(down) = members.iter().find(|node| routing.down.contains(*node)) {
            self.blockers.block(slice, round.since, down);
            round.due = context.effects.now + interval.max(RETRY.0);
            self.rounds.insert(slice, round);
            return;
        }
        round.due = context.effects.now + (interval / 8).clamp(RETRY.0, RETRY.1);
        let targets: Vec<NodeId> = match round.stage {
            Stage::Sealing => members.into_iter().filter(|node| !round.sealed.contains(node)).collect(),
            Stage::Comparing => {
                let owners: SortedSet<&NodeId> =
                    routing.rings.arcs_in_all_regions(slice).flat_map(|(_, owners)| owners).collect();
                if owners.iter().all(|owner| round.compared.contains_key(*owner)) {
                    // The digests did not match, so start another attempt.
                    round.compared.clear();
                    round.request = context.next_request_id();
                }
                owners.into_iter().filter(|owner| !round.compared.contains_key(*owner)).cloned().collect()
            }
        };
        round.attempts = round.attempts.saturating_add(1);
        if let Some(silent) = targets.first()
            && round.attempts > ATTEMPTS_USUAL
        {
            self.blockers.block(slice, round.since, silent);
        }
        let stage = round.stage;
        let request = round.request;
        let layout = round.layout;
        let upto = round.upto.clone();
        self.rounds.insert(slice, round);
        for node in targets {
            let upto = upto.clone();
            let message = match stage {
                Stage::Sealing => TombstoneGcMessage::Seal { request, layout, upto },
                Stage::Comparing => TombstoneGcMessage::Compare { request, layout, upto },
            };
            context.post(&node, slice, message);
        }
    }

    /// Returns the round that a response belongs to.
    fn round_of(&mut self, slice: Slice, request: RequestId, stage: Stage) -> Option<&mut Round> {
        self.rounds.get_mut(&slice).filter(|round| round.request == request && round.stage == stage)
    }

    pub(in crate::shard::jobs) fn on_sealed<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<SealedStore, Rejection>,
        (horizon, wall): (WallTime, WallTime),
    ) {
        let Some(round) = self.round_of(slice, request, Stage::Sealing) else { return };
        let Ok(store) = result else { return };
        // A hint may be the last copy of a write below the bound, so its store counts only once it has delivered it.
        if !store.hints {
            round.sealed.insert(from.clone());
        }
        round.latest = round.latest.max(wall);
        // The horizon follows the slowest clock, so that no member still returns a value that another removes.
        if round.earliest.as_ref().is_none_or(|(earliest, _)| wall < *earliest) {
            round.earliest = Some((wall, from.clone()));
        }
        let is_already_agreed = store.floor.descends(&round.upto) && horizon >= round.horizon;
        context.adopt_watermark(slice, &store.floor);
        context.adopt_horizon(slice, &store.floor, horizon);
        if horizon < context.horizon_below(slice, &store.floor) {
            context.send_agreed(from, slice);
        } else {
            context.send_watermark_if_behind(from, slice, &store.floor);
        }
        if is_already_agreed {
            // Another leader finished first, and the store that has requested this round may have missed that too.
            let now = round.latest.max(context.wall_now());
            self.rounds.remove(&slice);
            self.blockers.unblock(slice);
            announce(context, slice, context.pending_marks(slice), from, now);
        } else {
            self.compare_if_sealed(context, slice);
        }
    }

    fn compare_if_sealed<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let (Some(routing), Some(round)) = (&context.routing, self.rounds.get_mut(&slice)) else { return };
        // Until all have sealed, a write below the bound could still be accepted after the owners were compared.
        if routing.rings.layout().owners().all(|node| round.sealed.contains(node)) {
            round.stage = Stage::Comparing;
            round.request = context.next_request_id();
            round.due = context.effects.now;
        }
    }

    pub(in crate::shard::jobs) fn on_compared<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<Vec<(Position, ArcDigest)>, Rejection>,
    ) {
        let Some(routing) = context.routing.clone() else { return };
        let Some(round) = self.round_of(slice, request, Stage::Comparing) else { return };
        match result {
            Ok(arcs) if round.layout == routing.rings.id => {
                round.compared.insert(from.clone(), arcs.into_iter().collect());
                let runs = runs_of(&routing.rings, slice);
                planted!(
                    context.bugs(),
                    CollectInOneRegion,
                    runs = {
                        let mut runs = runs;
                        runs.iter_mut().for_each(|run| run.owners.retain(|owner| !routing.rings.is_remote(owner)));
                        runs
                    }
                );
                if round.evaluate(runs, slice) {
                    self.raise(context, slice);
                }
            }
            Ok(_) | Err(Rejection::Layout) => {}
            Err(_) => {
                // The owner was restored and has lost its seal, or it has a read error. Restart the round after a
                // delay.
                round.stage = Stage::Sealing;
                round.sealed.clear();
                round.earliest = None;
                round.latest = WallTime::default();
                round.compared.clear();
                round.agreed.clear();
            }
        }
    }

    /// Raises the local watermark, since all owners have seen everything below the bound, and the horizon, which all
    /// clocks have passed. Announces both to the other members once they are durable.
    fn raise<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let (Some(routing), Some(round)) = (context.routing.clone(), self.rounds.remove(&slice)) else { return };
        self.blockers.unblock(slice);
        let watermark = context.adopt_watermark(slice, &round.upto);
        let mut horizon = None;
        // If all clocks have just jumped ahead, they agree on a wrong time. So the leader's must have run steadily.
        if let Some((earliest, slowest)) = round.earliest
            && context.is_clock_steady()
        {
            let passed_by_all = earliest.before(context.start.config.repair.collect_after);
            // The horizon may fall short of the requested one. With ordinary skew a later round soon reaches it, so
            // only a clock that is further behind is reported to the operator. The report changes nothing else.
            let is_far_behind = passed_by_all.after(limits::CLOCK_DRIFT_MAX) < round.horizon;
            if is_far_behind {
                self.blockers.block(slice, round.since, &slowest);
            }
            horizon = context.adopt_horizon(slice, &round.below, passed_by_all);
        }
        if let Some(seq) = watermark.max(horizon) {
            self.repeated.remove(&slice);
            // The fastest clock may have passed an older horizon. Its member sweeps by that, so all others must too.
            let now = round.latest.max(context.wall_now());
            context.queue_task(Task::Sweep(slice, context.horizon_passed_at(slice, now)));
            announce(context, slice, Some(seq), &routing.me, now);
        }
    }
}

/// Sends a slice's watermark and horizons to the other members, except one, once the batch `after` is durable.
fn announce<S: Storage>(context: &mut Context<S>, slice: Slice, after: Option<Seq>, except: &NodeId, now: WallTime) {
    let Some(routing) = context.routing.clone() else { return };
    let mut agreed = context.agreed(slice);
    // Do not announce a horizon after `now`, from clocks that were ahead: members would rescan every key with a TTL.
    agreed.retain(|message| !matches!(message, TombstoneGcMessage::RaisedTo { horizon, .. } if *horizon > now));
    for node in routing.rings.layout().owners().filter(|node| **node != routing.me && *node != except) {
        for message in &agreed {
            context.send_after(after, node.clone(), slice, ShardMessage::Collection(message.clone()));
        }
    }
}

/// Seals a slice for a leader, and responds once the seal is durable.
pub(in crate::shard::jobs) fn serve_seal<S: Storage>(
    context: &mut Context<S>,
    header: RequestHeader<'_>,
    slice: Slice,
    upto: &GcWatermark,
) {
    let RequestHeader { from, request, layout } = header;
    // No store holds an undecided proposal, so the comparison of the owners would not protect it from the watermark.
    let is_ready = context.may_collect(slice) && !context.is_proposing_below(slice, upto);
    let result = context.check_layout(from, layout).and_then(|()| {
        if is_ready { context.seal(slice, upto).map_err(Rejection::Storage) } else { Err(Rejection::NotSynced) }
    });
    let horizon = context.horizon_below(slice, &context.watermark(slice));
    let sealed = TombstoneGcMessage::SealedAt { request, result, horizon, wall: context.wall_now() };
    // The seal is a promise, which a crash must not undo.
    context.send_once_marked(from.clone(), slice, ShardMessage::Collection(sealed));
}

impl Agreements {
    pub(in crate::shard::jobs) fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        context.routing.as_ref()?;
        self.rounds.values().map(|round| round.due).min()
    }

    pub(in crate::shard::jobs) fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let due = self.rounds.iter().filter(|(_, round)| round.due <= now && context.routing.is_some());
        let due: Vec<Slice> = due.map(|(slice, _)| *slice).collect();
        for slice in due {
            self.drive(context, slice);
        }
    }

    /// Returns the node that has blocked an agreement for longest.
    pub(in crate::shard::jobs) fn blocker(&self) -> Option<GcBlockerView> {
        self.blockers.oldest()
    }
}
