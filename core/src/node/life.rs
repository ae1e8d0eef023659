//! Detection of old and cloned stores. A store that was restored from an old copy, or cloned, would issue dots a second
//! time and vote with data that it has forgotten. So the shards get no picture before the other members have confirmed
//! that they remember nothing newer. Objects are not read for that.
//!
//! Members remember each other's *life*. It consists of the actor, the number of times the store was opened (`boot`),
//! the process that runs with it (`nonce`), and a counter (`tick`). The store raises the counter every few seconds,
//! durably, before it tells others.
//!
//! A store is an old copy or a clone if its boot goes back, or if two processes show the same boot. A copy made during
//! the last boot is found by its ticks: it has forgotten some that the store had told.
//!
//! A store that learns this mints a new actor, and pulls everything again before it counts. It keeps its objects,
//! because pulling merges. The sync marks name the old actor, so all of them become void at once.
//!
//! Some old copies are not detected:
//!
//! - A copy that is younger than the last tick that any member received.
//! - A copy whose newer life is remembered only by members that are silent for [`PATIENCE`] or believed dead.
//! - Copies of one time, from which the whole cluster is restored. Contexts that clients got since then cover dots that
//!   will be issued again. After such a restore, clients must read before they write.
//!
//! As a second defence, a shard reports a peer that shows dots of this store that it never issued. The store gets a new
//! actor then.
//!
//! No other node remembers a node that is alone in its layout. It gets a new actor at each start, because clients may
//! hold contexts with dots that a restored copy has forgotten. The same happens to a store that is still unconfirmed
//! when the layout no longer names another owner: the others are lost.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use super::lives::{Lives, Remembered};
use super::{Node, Output, ShardEvent, ToShard, rows};
use crate::event::EventKind;
use crate::id::{ActorId, NodeId};
use crate::layout::{Layout, NewsDigest};
use crate::limits;
use crate::membership::{self, Member, State};
use crate::message::{LifeVerdict, NodeMessage};
use crate::planted::PlantedBug;
use crate::sorted::SortedSet;
use crate::storage::{Batch, Seq, Space, Storage};
use crate::time::Time;

/// The time that a start waits for silent members that are not believed dead, once one member has answered.
const PATIENCE: Duration = Duration::from_secs(2);
/// The interval at which a silent member is asked, until the store is confirmed and [`PATIENCE`] is over.
const ASK_INTERVAL: Duration = Duration::from_millis(200);
/// The same interval after that: all members should remember this life, even if they were away when it began.
const ASK_LATER: Duration = Duration::from_secs(2);
/// The interval between two ticks.
const TICK_INTERVAL: Duration = Duration::from_secs(5);
/// The number of members that are told each tick, or asked for the layout.
const TICK_FANOUT: usize = 3;
/// The greatest valid boot number and tick. No store reaches it; messages with a greater one are malformed.
const TICKS_MAX: u64 = limits::COUNTER_MAX - 1;

/// The state of the check that this store is the one that the other members remember.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    sure: bool,
    answered: SortedSet<NodeId>,
    /// True if another member has told this process the layout. It may have changed while the process was away, or have
    /// excluded this store.
    pub(super) told: bool,
    /// The end of the wait for silent members.
    until: Time,
    /// The time at which silent members are asked again; `None` if all have answered.
    due: Option<Time>,
    tick_due: Time,
    /// The batch that raises the tick; others are told once it is durable.
    ticking: Option<Seq>,
    origin: ActorOrigin,
    /// True if a salvage has lost rows of this actor. The store needs a new one even if it is confirmed.
    is_salvaged: bool,
}

/// The way in which this process got its actor. It decides what a verdict of `Stale` proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ActorOrigin {
    /// The actor may be that of an old copy.
    Unproven,
    /// The process minted it after its store was confirmed. Members that call it old remember more starts of an earlier store.
    Returned,
    /// The process minted it and gave up all earlier promises. Only a clone, with a greater boot, can have made others since.
    Reborn,
}

impl Trial {
    /// `sure` is true for a store that was never shared with others: it needs no confirmation.
    pub(super) fn new(sure: bool, now: Time) -> Self {
        let answered = SortedSet::new();
        let (until, tick_due) = (now + PATIENCE, now + TICK_INTERVAL);
        Self {
            sure,
            answered,
            told: false,
            until,
            due: Some(now),
            tick_due,
            ticking: None,
            origin: ActorOrigin::Unproven,
            is_salvaged: false,
        }
    }

    pub(super) fn after_salvage(self, is_salvaged: bool) -> Self {
        Self { is_salvaged, ..self }
    }

    pub(super) const fn is_sure(&self) -> bool {
        self.sure
    }
}

impl<S: Storage> Node<S> {
    /// Asks the members that have not answered, raises the tick, and ends the check when its time is over.
    pub(super) fn life_on_time(&mut self) {
        if self.identity.is_none() {
            return;
        }
        self.settle_trial();
        let now = self.effects.now;
        if self.trial.due.is_some_and(|due| due <= now) {
            let mut silent = self.others();
            if !self.trial.sure && !self.trial.told {
                self.ask_for_layout(silent.clone());
            }
            silent.retain(|node| !self.trial.answered.contains(node));
            self.trial.due = None;
            if !silent.is_empty() || !self.trial.sure {
                let is_late = self.trial.sure && now >= self.trial.until;
                self.trial.due = Some(now + if is_late { ASK_LATER } else { ASK_INTERVAL });
            }
            silent.into_iter().for_each(|node| self.tell_life(node));
        }
        if self.trial.tick_due <= now {
            self.trial.tick_due = now + TICK_INTERVAL;
            self.tick();
        }
        if self.trial.ticking.is_some_and(|seq| seq <= self.durable) {
            self.trial.ticking = None;
            let mut others = self.others();
            self.rng.shuffle(&mut others);
            others.into_iter().take(TICK_FANOUT).for_each(|node| self.tell_life(node));
        }
    }

    pub(super) fn life_wake(&self) -> Option<Time> {
        let patience = Some(self.trial.until).filter(|_| !self.trial.sure && self.trial.told && self.was_answered());
        [self.trial.due, patience, Some(self.trial.tick_due)].into_iter().flatten().min()
    }

    /// The other owners, which remember this store. If this node is the only owner, those of older layouts that are
    /// still active.
    fn others(&self) -> Vec<NodeId> {
        let others = |layout: &Layout| -> Vec<NodeId> {
            layout.owners().filter(|node| **node != self.start.node).cloned().collect()
        };
        let newest = others(self.layout());
        if !newest.is_empty() {
            return newest;
        }
        let before: SortedSet<NodeId> = self.history.active().flat_map(others).collect();
        before.into_iter().collect()
    }

    fn tell_life(&mut self, to: NodeId) {
        let (actor, boot, nonce, tick) = (self.actor(), self.boot, self.nonce, self.ticks);
        self.send(to, NodeMessage::Life { actor, boot, nonce, tick });
    }

    /// Asks a few members for the layout: they send it when they see a digest that differs from their own.
    fn ask_for_layout(&mut self, mut others: Vec<NodeId>) {
        let digest = self.history.digest();
        self.rng.shuffle(&mut others);
        for node in others.into_iter().take(TICK_FANOUT) {
            self.send(node, NodeMessage::LayoutDigest(NewsDigest { hash: !digest.hash, ..digest }));
        }
    }

    /// Raises the tick. A few members are told once it is durable; nothing else waits for that.
    fn tick(&mut self) {
        if !self.trial.sure || self.trial.ticking.is_some() || self.layout().len() <= 1 {
            return;
        }
        self.ticks = self.ticks.saturating_add(1).min(TICKS_MAX);
        let batch = self.store_row();
        // A failure is on the trace, and the next tick tries again.
        self.trial.ticking = self.apply(batch).ok();
    }

    /// Asks members of a new layout that may not know this life yet.
    pub(super) fn ask_new_members(&mut self) {
        if self.others().iter().any(|node| !self.trial.answered.contains(node)) {
            self.trial.due = Some(self.effects.now);
        }
    }

    /// True if a member has answered that is still an owner.
    fn was_answered(&self) -> bool {
        self.others().iter().any(|node| self.trial.answered.contains(node))
    }

    /// Ends the check once an owner has answered and no other one must be waited for.
    ///
    /// If the layout leaves no other owner to ask, the store goes on under a new actor, like one that starts alone.
    /// That happens when a layout was forced at the last survivor.
    fn settle_trial(&mut self) {
        if self.trial.sure || self.layout().is_empty() {
            return;
        }
        let others = self.others();
        if others.is_empty() && !self.start.config.has_bug(PlantedBug::WaitForNobody) {
            let reason = "the layout names no other owner that could remember this store";
            return self.begin_life(self.boot, false, None, reason);
        }
        let down = |node: &NodeId| self.membership.member(node).is_none_or(|known| !known.member.state.is_present());
        let waited_for = others.iter().any(|node| !self.trial.answered.contains(node) && !down(node));
        let is_over = !waited_for || self.effects.now >= self.trial.until;
        self.trial.sure = self.trial.told && self.was_answered() && is_over;
        if self.trial.sure && self.trial.is_salvaged {
            self.trial.origin = ActorOrigin::Returned;
            self.begin_life(self.boot, false, self.voter(), "a salvage has lost rows of this store");
        }
    }

    /// The actor whose vote a store keeps under a new one, if it has forgotten no promise: the one that the layout names.
    fn voter(&self) -> Option<ActorId> {
        self.layout().last_store(&self.start.node).filter(|store| *store == self.actor()).or(self.former)
    }

    /// Answers another member that has started, or that reports a tick.
    pub(super) fn on_life(&mut self, from: &NodeId, actor: ActorId, boot: u64, nonce: u64, tick: u64) {
        if !self.layout().is_owner(from) && self.membership.member(from).is_none() {
            return self.reject(from.clone(), "it asks about its life and is no member".to_string());
        }
        let before = self.lives.get(from).cloned().unwrap_or_default();
        let mut lives = before.clone();
        let verdict = lives.judge(Remembered { actor, boot, nonce: Some(nonce), tick });
        let is_new = !before.0.is_empty() && !before.knows(actor) && verdict == LifeVerdict::Confirmed;
        let is_listed = self.membership.member(from).is_some_and(|known| known.member.actor == actor);
        if !is_listed && (is_new || self.is_only_named(from, actor)) {
            // Only the list of members shows the order of a node's actors: it may still bring an earlier one, or this
            // message may be late. A store that runs asks again.
            return;
        }
        let ticked = before.0.last().is_some_and(|life| life.nonce == Some(nonce));
        if lives != before {
            self.save_lives(from.clone(), lives, !ticked);
        }
        self.send(from.clone(), NodeMessage::LifeAnswer { actor, nonce, verdict });
    }

    pub(super) fn on_life_answer(&mut self, from: &NodeId, actor: ActorId, nonce: u64, verdict: LifeVerdict) {
        // The answer is for another process of this store, or for its old actor.
        if actor != self.actor() || nonce != self.nonce {
            return;
        }
        match verdict {
            LifeVerdict::Stale { boot } if !self.start.config.has_bug(PlantedBug::TrustOldCopy) => {
                let forgot = match self.trial.origin {
                    ActorOrigin::Unproven => true,
                    ActorOrigin::Returned => false,
                    // Otherwise the member has heard of two actors in the wrong order.
                    ActorOrigin::Reborn => boot > self.boot,
                };
                let former = self.voter().filter(|_| !forgot);
                let reason = alloc::format!("{from} remembers a later life of this store");
                self.begin_life(boot, forgot, former, &reason);
            }
            LifeVerdict::Stale { .. } | LifeVerdict::Confirmed => {
                self.trial.answered.insert(from.clone());
                self.settle_trial();
            }
        }
    }

    /// Begins a new life because the store has forgotten something. Either a shard was shown dots that the store never
    /// issued, or a layout names other owners that the store does not know.
    pub(super) fn on_forgotten(&mut self, reason: &str) {
        if !self.start.config.has_bug(PlantedBug::TrustOldCopy) {
            self.begin_life(self.boot, true, None, reason);
        }
    }

    /// Comes back as a new store after the other members have stopped counting on this one. Its data is still there.
    /// The old actor is remembered as `former`: if a revert makes it an owner again, it still has its vote.
    pub(super) fn return_as_another(&mut self, reason: &str) {
        self.trial.origin = if self.trial.sure { ActorOrigin::Returned } else { ActorOrigin::Unproven };
        self.begin_life(self.boot, false, Some(self.actor()), reason);
    }

    /// Continues as a new store that already holds some objects: under a new actor, and with every slice to be pulled.
    /// `forgot` is true if the store is known to be an old copy.
    fn begin_life(&mut self, boot: u64, forgot: bool, former: Option<ActorId>, reason: &str) {
        self.mint_actor(boot.max(self.boot).saturating_add(1), forgot, former, reason);
        (self.trial.sure, self.trial.until) = (true, self.effects.now + PATIENCE);
        if forgot {
            self.trial.origin = ActorOrigin::Reborn;
        }
        self.show_anew();
    }

    /// Takes a new actor, durably, before any dot is issued under it. No slice counts as synced after that.
    pub(super) fn mint_actor(&mut self, boot: u64, forgot: bool, former: Option<ActorId>, reason: &str) {
        let actor = ActorId(self.rng.u128());
        self.boot = boot.min(TICKS_MAX);
        self.former = former;
        let reason = String::from(reason);
        self.effects.event_as_cause(|| EventKind::ActorMinted { actor, reason });
        let mut effects = membership::Effects::default();
        self.membership.renew(self.effects.now, actor, self.boot, &mut effects);
        self.save_store();
        if core::mem::take(&mut self.trial.is_salvaged) {
            let mut batch = Batch::default();
            batch.remove(Space::Meta, rows::SALVAGED);
            self.must_apply(batch);
        }
        self.carry_out(effects);
        self.standing.unsync();
        self.trial.answered.clear();
        self.trial.due = Some(self.effects.now);
        self.effects.push(Output::Shards(ShardEvent(ToShard::Reborn { actor, boot: self.boot, forgot })));
    }

    /// Remembers another node's life as the list of members shows it.
    pub(super) fn hear_of_life(&mut self, member: &Member) {
        if member.node == self.start.node || member.state == State::Left {
            return;
        }
        let mut lives = self.lives.get(&member.node).cloned().unwrap_or_default();
        if self.is_only_named(&member.node, member.actor) {
            // The layout was ahead of the list, which may have shown earlier actors since.
            lives.forget(member.actor);
        }
        if lives.hear(member.actor, member.boot) {
            self.save_lives(member.node.clone(), lives, true);
        }
    }

    /// True if the layout names a store of a node, and is the only source by which this node knows of that store.
    fn is_only_named(&self, node: &NodeId, actor: ActorId) -> bool {
        self.layout().last_store(node) == Some(actor)
            && self.lives.get(node).is_some_and(|lives| lives.lacks_boot(actor))
    }

    /// Remembers which stores the newest layout has replaced, so that an old member record is never taken for a newer
    /// store. `before` is the layout that this node acted under.
    pub(super) fn note_replaced_stores(&mut self, before: &Layout) {
        let replaced = |node: &NodeId| {
            let (old, new) = (before.last_store(node)?, self.layout().last_store(node)?);
            (old != new && *node != self.start.node).then(|| (node.clone(), old, new))
        };
        let members = self.membership.members().map(|known| &known.member.node);
        let replaced: Vec<_> = members.filter_map(replaced).collect();
        for (node, old, new) in replaced {
            let mut lives = self.lives.get(&node).cloned().unwrap_or_default();
            if lives.note_order(old, new) {
                self.save_lives(node, lives, true);
            }
        }
    }

    /// Remembers the lives of a node. `shown` is true if later messages rely on that, so that they must wait until it
    /// is durable. A tick alone is not worth a wait.
    fn save_lives(&mut self, node: NodeId, lives: Lives, shown: bool) {
        let known = |node: &NodeId| self.layout().is_owner(node) || self.membership.member(node).is_some();
        let mut batch = Batch::default();
        let forgotten: Vec<NodeId> = self.lives.keys().filter(|of| **of != node && !known(of)).cloned().collect();
        let forgets = !forgotten.is_empty();
        for of in forgotten {
            batch.remove(Space::Meta, rows::life_key(&of));
            self.lives.remove(&of);
        }
        batch.put(Space::Meta, rows::life_key(&node), rows::encode(&lives));
        let actors = |lives: &Lives| lives.0.iter().map(|life| life.actor).collect::<Vec<_>>();
        let new = actors(&lives);
        if self.lives.insert(node, lives).is_none_or(|before| actors(&before) != new) || forgets {
            // The picture lists the node of each actor, so it must be checked again.
            self.fits = None;
        }
        if shown {
            self.must_apply(batch);
        } else {
            // A failure is on the trace, and the next tick tries again.
            let _ = self.apply(batch);
        }
    }
}
