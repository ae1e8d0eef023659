//! The agreement of the owners of a slice to raise its floor. A leader asks all members of the layout, and raises the
//! floor only after all have answered. Any node may lead, and several leaders at once do no harm. Usually the leader is
//! the first owner of the slice's first position. This module removes no tombstones.
//!
//! 1. A store that holds old tombstones tells the leader the bound that it **wants** below the floor. The bound is, for
//!    each actor, the greatest counter that these keys know.
//! 2. All members of the layout **seal** that bound, durably, and say whether they keep hints. From then on a member
//!    refuses a fresh write or a hint whose dot lies below the bound, unless it holds that dot. The coordinator then
//!    mints another dot.
//! 3. Once all have sealed and no member keeps a hint, every owner sends digests of its live versions, for each part of
//!    the slice. One digest covers all versions. The other one covers the versions below the bound, without tombstones
//!    below the present floor: some owners may have forgotten those, and others not yet. Digests are taken after the
//!    seal, and sent once the versions are durable. A part is agreed once all its owners sent the same digest. That may
//!    take several attempts while clients go on writing.
//! 4. Once all parts are agreed under one layout, the floor is **raised** to the bound.
//!
//! With its seal each member tells its time of day. The earliest of these times, less `collect_after`, is the **horizon**
//! of the slice. It is raised with the floor, and told with it. A value whose deadline lies before the horizon has ended
//! by the clocks of all members, long ago: from then on it is a tombstone, whatever a clock says. So a clock that is
//! ahead deletes nothing, and one that is behind only holds collection up. If all clocks are ahead, two rules limit the
//! harm: the leader's clock must be steady, and a horizon holds only for versions that existed when the round began.
//!
//! # Why this is safe
//!
//! Let *d* be a dot below the bound, of a write that a client was told is safe. A quorum stored it durably. While no
//! more stores lose their data than the quorum allows for, one store still has it. That is an owner, a fallback with a
//! hint, or a former owner from which the present owner has pulled. (An owner that is not synced does not seal.) No
//! fallback has a hint when it seals, and it takes none below the bound afterwards. Where a hint was handed over, the
//! owner had it durably before the hint was removed, so before the digests. So an owner knows *d* when it sends its
//! digest.
//!
//! If *d* is live there, equal digests say that it is live at every owner: all have seen it. If it is not live, it was
//! superseded there by a write whose author had seen it, and no owner shows it as live. Then *d* is dead, and a node
//! that sends it later sends a dead version.
//!
//! The knowledge of a key is closed: a set that knows a write knows everything that the write has seen. The reason is
//! that contexts and sets travel whole. So an owner at which a tombstone is live knows everything that the tombstone
//! has replaced. After the agreement every owner knows that, or is ahead of it.
//!
//! # Rules that follow
//!
//! *A version below the floor that is not live here is dead* ([`Context::strip`]). When the owners agreed, it was live
//! at all of them or at none. One that was live here and is not any more has been superseded.
//!
//! *A key with nothing but tombstones may be forgotten once all that it knows lies below the floor* (`tombstones`).
//! Older versions are dropped when they arrive. Newer ones have dots above the floor, since no actor issues a counter
//! twice, and rightly stand alone.
//!
//! # Assumptions
//!
//! - The counters of a slice only grow, also over restarts: see the leases in `store::dots`.
//! - A restored store has a new actor (`node::life`). It has lost its floor, its seal and what it had seen, so it is
//!   not synced, and nothing is agreed meanwhile. It pulls pages, each with the floor of the giver, which is synced and
//!   owns the same arcs. A version below that floor that the giver does not show as live is dead (`bury_missing` in
//!   `transfer`). With its first pages the store has a floor again: the lowest one of its givers.
//! - A new owner does the same. It may have a floor of its own, from other arcs of the slice. Then it takes nothing
//!   from a giver that does not know that floor. Until it has pulled an arc, its floor says nothing about that arc
//!   ([`Context::strip`]).
//! - A change of the layout ends the round. The digests before it were sent before their owners acknowledged the new
//!   layout, so before they gave a new owner its pages.
//! - While a slice passes from one layout to the next, nothing is agreed: former owners may still be read, and are not
//!   asked.
//!
//! # Limits
//!
//! A write that no client was told is safe may lose every durable copy, so that a message alone is left. One owner may
//! then show it while the others drop it, until the key is written again.
//!
//! A member that is dead, not synced or under another layout stops all collection. It must, because its hints and
//! copies may be anything. Collection goes on once the member is heard again or leaves the layout.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::job::Job;
use super::parts::{Run, runs_of};
use super::survey::place_below_bound;
use crate::causality::Floor;
use crate::hash::{Position, Slice};
use crate::id::{NodeId, RequestId};
use crate::layout::{LayoutId, Rings};
use crate::limits;
use crate::message::{ArcDigest, CollectionMessage, Refusal, SealedStore, ShardMessage};
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// The shortest and the longest time between two attempts.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// A round that asks more questions than this waits for a node.
const QUESTIONS_USUAL: u32 = 4;

/// The question that the leader asks at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Sealing,
    Comparing,
}

/// An agreement that this node leads.
#[derive(Clone, Debug)]
struct Round {
    layout: LayoutId,
    upto: Floor,
    /// The floor that the horizon will hold below: `upto`, and the floor when the round began.
    below: Floor,
    stage: Stage,
    request: RequestId,
    sealed: SortedSet<NodeId>,
    /// The time that should be before the horizon.
    horizon: WallTime,
    /// The earliest time of day that a member has told, and the member.
    earliest: Option<(WallTime, NodeId)>,
    /// The time of day at which the round began, and the number of its questions.
    since: WallTime,
    questions: u32,
    /// The digests of this attempt, by owner.
    compared: SortedMap<NodeId, BTreeMap<Position, ArcDigest>>,
    /// The agreed parts, by their first positions, and the agreed arcs, by their last ones.
    agreed: BTreeSet<Position>,
    due: Time,
}

impl Round {
    /// Compares the digests of the owners, and notes what they agree on. Returns true if the whole slice is agreed:
    /// part by part, or arc by arc where owners know only digests of whole arcs.
    fn judge(&mut self, rings: &Rings, slice: Slice) -> bool {
        let mut all = true;
        for run in runs_of(rings.ring(), slice) {
            for (_, part) in run.parts(slice) {
                let below_bound = place_below_bound(part).is_some_and(|place| self.is_given(&run, place));
                if below_bound || self.is_given(&run, part.first) {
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

    /// True if all owners of a run sent a digest for a position, and the same one.
    fn is_given(&self, run: &Run<'_>, at: Position) -> bool {
        let mut digests = run.owners.iter().map(|owner| self.compared.get(*owner).and_then(|given| given.get(&at)));
        let first = digests.next().flatten();
        first.is_some() && digests.all(|digest| digest == first)
    }

    /// True if all owners of a run have answered and sent the same for an arc: a digest, or none because the arc is
    /// empty.
    fn is_same_arc(&self, run: &Run<'_>, arc: Position) -> bool {
        let mut digests = run.owners.iter().map(|owner| self.compared.get(*owner).map(|given| given.get(&arc)));
        let first = digests.next().flatten();
        first.is_some() && digests.all(|digest| digest == first)
    }
}

/// The agreements that this node leads, by slice.
#[derive(Clone, Debug, Default)]
pub(super) struct Agreements(SortedMap<Slice, Round>);

impl Agreements {
    /// Begins a round for a store that holds old tombstones, unless its floor is high enough or a round is under way.
    fn on_wanted<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        layout: LayoutId,
        (upto, horizon): (Floor, WallTime),
    ) {
        if context.check_layout(from, layout).is_err() || !context.may_collect(slice) {
            return;
        }
        if context.floor(slice).descends(&upto) && context.horizon_below(slice, &upto) >= horizon {
            // The sender missed the news. This store itself may have stopped in the middle of its sweep.
            context.later(Task::Sweep(slice));
            return context.agreed(slice).into_iter().for_each(|agreed| context.post(from, slice, agreed));
        }
        if self.0.contains_key(&slice) {
            return;
        }
        let mut below = context.floor(slice);
        below.raise(&upto);
        let round = Round {
            layout,
            upto,
            below,
            stage: Stage::Sealing,
            request: context.new_request(),
            sealed: SortedSet::new(),
            horizon,
            earliest: None,
            since: context.wall_now(),
            questions: 0,
            compared: SortedMap::new(),
            agreed: BTreeSet::new(),
            due: context.effects.now,
        };
        self.0.insert(slice, round);
    }

    /// Asks the nodes that have not answered.
    fn drive<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(mut round) = self.0.remove(&slice) else { return };
        let Some(picture) = context.picture.clone() else { return };
        if round.layout != picture.rings.id || !context.may_collect(slice) {
            return context.waiting.go_on(slice);
        }
        let interval = context.start.config.repair.collect_interval;
        let members: Vec<NodeId> = picture.rings.layout().owners().cloned().collect();
        if let Some(down) = members.iter().find(|node| picture.down.contains(*node)) {
            context.waiting.hold_up(slice, round.since, down);
            round.due = context.effects.now + interval.max(RETRY.0);
            self.0.insert(slice, round);
            return;
        }
        round.due = context.effects.now + (interval / 8).clamp(RETRY.0, RETRY.1);
        let targets: Vec<NodeId> = match round.stage {
            Stage::Sealing => members.into_iter().filter(|node| !round.sealed.contains(node)).collect(),
            Stage::Comparing => {
                let owners: SortedSet<&NodeId> =
                    picture.rings.ring().arcs_of(slice).flat_map(|(_, owners)| owners).collect();
                if owners.iter().all(|owner| round.compared.contains_key(*owner)) {
                    // They did not agree: begins another attempt.
                    round.compared.clear();
                    round.request = context.new_request();
                }
                owners.into_iter().filter(|owner| !round.compared.contains_key(*owner)).cloned().collect()
            }
        };
        round.questions = round.questions.saturating_add(1);
        if let Some(silent) = targets.first().filter(|_| round.questions > QUESTIONS_USUAL) {
            context.waiting.hold_up(slice, round.since, silent);
        }
        let (stage, request, layout, upto) = (round.stage, round.request, round.layout, round.upto.clone());
        self.0.insert(slice, round);
        for node in targets {
            let upto = upto.clone();
            let message = match stage {
                Stage::Sealing => CollectionMessage::Seal { request, layout, upto },
                Stage::Comparing => CollectionMessage::Compare { request, layout, upto },
            };
            context.post(&node, slice, message);
        }
    }

    /// Returns the round that an answer belongs to.
    fn round_of(&mut self, slice: Slice, request: RequestId, stage: Stage) -> Option<&mut Round> {
        self.0.get_mut(&slice).filter(|round| round.request == request && round.stage == stage)
    }

    fn on_sealed<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<SealedStore, Refusal>,
        (horizon, wall): (WallTime, WallTime),
    ) {
        let Some(round) = self.round_of(slice, request, Stage::Sealing) else { return };
        let Ok(store) = result else { return };
        if !store.hints {
            round.sealed.insert(from.clone());
        }
        if round.earliest.as_ref().is_none_or(|(earliest, _)| wall < *earliest) {
            round.earliest = Some((wall, from.clone()));
        }
        let done = store.floor.descends(&round.upto) && horizon >= round.horizon;
        context.adopt_floor(slice, &store.floor);
        context.adopt_horizon(slice, &store.floor, horizon);
        if horizon < context.horizon_below(slice, &store.floor) {
            context.tell_agreed(from, slice);
        } else {
            context.bring_up(from, slice, &store.floor);
        }
        if done {
            // Another leader was faster.
            self.0.remove(&slice);
            context.waiting.go_on(slice);
        } else {
            self.compare_if_sealed(context, slice);
        }
    }

    fn compare_if_sealed<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let Some(picture) = context.picture.clone() else { return };
        let Some(round) = self.0.get(&slice) else { return };
        if picture.rings.layout().owners().all(|node| round.sealed.contains(node)) {
            let request = context.new_request();
            let now = context.effects.now;
            let round = self.0.get_mut(&slice).expect("it is there");
            (round.stage, round.request, round.due) = (Stage::Comparing, request, now);
        }
    }

    fn on_compared<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        result: Result<Vec<(Position, ArcDigest)>, Refusal>,
    ) {
        let Some(picture) = context.picture.clone() else { return };
        let Some(round) = self.round_of(slice, request, Stage::Comparing) else { return };
        match result {
            Ok(arcs) if round.layout == picture.rings.id => {
                round.compared.insert(from.clone(), arcs.into_iter().collect());
                if round.judge(&picture.rings, slice) {
                    self.raise(context, slice);
                }
            }
            Ok(_) => {}
            Err(Refusal::Layout) => {}
            Err(_) => {
                // The owner was restored and has forgotten its seal, or it cannot read. The round begins again after a
                // while.
                round.stage = Stage::Sealing;
                round.sealed.clear();
                round.earliest = None;
                round.compared.clear();
                round.agreed.clear();
            }
        }
    }

    /// Raises the floor here: all owners have seen everything below the bound; and the horizon, which all clocks have
    /// passed. The others hear of it once it is durable here.
    fn raise<S: Storage>(&mut self, context: &mut Context<S>, slice: Slice) {
        let (Some(picture), Some(round)) = (context.picture.clone(), self.0.remove(&slice)) else {
            return;
        };
        context.waiting.go_on(slice);
        let floor = context.adopt_floor(slice, &round.upto);
        let earliest = round.earliest.filter(|_| context.knows_deadlines() && context.is_clock_steady());
        let horizon = earliest.and_then(|(earliest, node)| {
            let horizon = earliest.before(context.start.config.repair.collect_after);
            if horizon.after(limits::CLOCK_DRIFT_MAX) < round.horizon {
                context.waiting.hold_up(slice, round.since, &node);
            }
            context.adopt_horizon(slice, &round.below, horizon)
        });
        let Some(seq) = floor.max(horizon) else { return };
        let mut agreed = context.agreed(slice);
        // A horizon from clocks that were ahead is no news, and would have every key with a TTL looked at again.
        let now = context.wall_now();
        agreed.retain(|message| !matches!(message, CollectionMessage::RaisedTo { horizon, .. } if *horizon > now));
        for node in picture.rings.layout().owners().filter(|node| **node != picture.me) {
            agreed.iter().for_each(|agreed| context.post_after(Some(seq), node, slice, agreed.clone()));
        }
    }
}

/// Seals a slice for a leader, and answers once the seal is durable.
fn serve_seal<S: Storage>(
    context: &mut Context<S>,
    from: &NodeId,
    slice: Slice,
    request: RequestId,
    layout: LayoutId,
    upto: &Floor,
) {
    let result = context.check_layout(from, layout).and_then(|()| match context.may_collect(slice) {
        true => context.seal(slice, upto).map_err(Refusal::Storage),
        false => Err(Refusal::NotSynced),
    });
    let sealed = if context.knows_deadlines() {
        let horizon = context.horizon_below(slice, &context.floor(slice));
        CollectionMessage::SealedAt { request, result, horizon, wall: context.wall_now() }
    } else {
        CollectionMessage::Sealed { request, result }
    };
    context.post_once_marked(from, slice, sealed);
}

impl Job for Agreements {
    fn new<S: Storage>(_: &Context<S>) -> Self {
        Self::default()
    }

    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        self.0.values().map(|round| round.due).min().filter(|_| context.picture.is_some())
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let due = self.0.iter().filter(|(_, round)| round.due <= now && context.picture.is_some());
        let due: Vec<Slice> = due.map(|(slice, _)| *slice).collect();
        due.into_iter().for_each(|slice| self.drive(context, slice));
    }

    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        let ShardMessage::Collection(message) = message else { return Some(message) };
        match message {
            CollectionMessage::Wanted { layout, upto } => {
                self.on_wanted(context, from, slice, layout, (upto, WallTime::default()));
            }
            CollectionMessage::WantedSince { layout, upto, horizon } => {
                self.on_wanted(context, from, slice, layout, (upto, horizon));
            }
            CollectionMessage::Seal { request, layout, upto } => {
                serve_seal(context, from, slice, request, layout, &upto);
            }
            CollectionMessage::Sealed { request, result } => {
                self.on_sealed(context, from, slice, request, result, Default::default());
            }
            CollectionMessage::SealedAt { request, result, horizon, wall } => {
                self.on_sealed(context, from, slice, request, result, (horizon, wall));
            }
            CollectionMessage::Compared { request, result } => self.on_compared(context, from, slice, request, result),
            CollectionMessage::Compare { .. }
            | CollectionMessage::Raised { .. }
            | CollectionMessage::RaisedTo { .. }
            | CollectionMessage::AskTime { .. }
            | CollectionMessage::TellTime { .. } => {
                return Some(ShardMessage::Collection(message));
            }
        }
        None
    }

    fn on_task<S: Storage>(&mut self, _: &mut Context<S>, task: &Task) {
        if matches!(task, Task::Entered) {
            self.0.clear();
        }
    }
}
