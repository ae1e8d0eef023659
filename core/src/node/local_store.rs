//! Detection of stale and cloned stores. A store that was restored from an old copy, or cloned, would reissue dots and
//! vote without data that it once acknowledged. So the shards get no routing snapshot until other members have
//! confirmed that they remember nothing newer. The check reads no objects.
//!
//! Members remember each other's store identity (`Life` in messages): the actor, a counter that increases at every
//! start (`boot`), the process using it (`nonce`), and a counter (`tick`). The store increments the tick every few
//! seconds, and reports it once it is durable.
//!
//! A store is stale or cloned if its boot number goes backwards, or if two processes report the same one. A copy taken
//! during the last boot is detected by its tick, which is lower than one that the store has already reported.
//!
//! Such a store mints a new actor, and pulls all its data again before it counts towards quorums. It keeps its objects,
//! because pulled data is merged. The sync marks name the old actor, so they all become invalid at once.
//!
//! Some stale copies are not detected:
//!
//! - A copy taken after the last tick that any member received.
//! - A copy taken before any other node joined, until a member contacts it.
//! - A copy whose newer identity is remembered only by members that are considered dead or do not respond within
//!   [`Config::confirm_timeout`]. A member that knows that identity only from a layout detects only the actor that it replaced.
//! - A copy whose actor no responding member knows, and whose boot number is above all that they remember.
//! - A restore of the whole cluster from copies taken at the same time. Contexts that clients obtained since then cover
//!   dots that will be reissued. After such a restore, clients must read before they write.
//!
//! As a second defence, a shard reports when a peer has dots of this store that it does not remember issuing. The store
//! then gets a new actor.
//!
//! A node that is alone in its layout has no peer to confirm it. It gets a new actor at each start, because clients may
//! hold contexts with dots that a restored copy has forgotten. The same applies to a store that is still unconfirmed
//! when the layout no longer names another owner, because the others are lost.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::ToShard;
use super::context::Context;
use super::rows::{self, Rows, StoreRow};
use crate::config::Config;
use crate::event::EventKind;
use crate::id::{ActorId, NodeId};
use crate::layout::{History, Layout, LayoutGossipDigest};
use crate::limits;
use crate::membership::{self, Member, Membership};
use crate::message::{IdentityVerdict, NodeMessage};
use crate::planted::planted;
use crate::sorted::SortedSet;
use crate::storage::{Batch, Seq, Space, Storage};
use crate::time::Time;

/// The retry interval for unresponsive members, until the store is confirmed and its timeout has passed.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The retry interval afterwards. All members should learn this identity, even those that were down when it began.
const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between two ticks.
const TICK_INTERVAL: Duration = Duration::from_secs(5);
/// The number of members that receive each tick or layout request.
const TICK_FANOUT: usize = 3;
/// The maximum valid boot number and tick. No store reaches it; messages with a higher one are malformed.
const TICKS_MAX: u64 = limits::COUNTER_MAX - 1;

/// The identity of this node's store. Its actor is in this node's member record.
#[derive(Clone, Debug)]
pub(super) struct LocalStore {
    /// Distinguishes this process from others with the same name.
    nonce: u64,
    boot: u64,
    /// The boot number that the cluster remembered for this node when the store entered it.
    inherited_boot: u64,
    /// The tick that was last written.
    ticks: u64,
    /// The tick to report. A later one may be lost in a crash, after which this store would look like a stale copy.
    durable_ticks: u64,
    /// The actor under which this store voted before it was excluded and rejoined. It still has that actor's promises.
    former: Option<ActorId>,
    /// See [`Config::confirm_timeout`].
    timeout: Duration,
    check: IdentityCheck,
}

/// The decision to continue under a new actor, which [`LocalStore::mint_actor`] executes.
#[must_use]
pub(super) struct NewActor {
    boot: u64,
    /// True if the store is known to be a stale copy.
    forgot: bool,
    former: Option<ActorId>,
    reason: String,
}

/// The state of the check that this store is the one that the other members remember.
#[derive(Clone, Debug, Default)]
struct IdentityCheck {
    confirmed: bool,
    responded: SortedSet<NodeId>,
    /// True once another member has sent this process the layout. It may have changed, or excluded this store, while
    /// the process was down.
    has_layout: bool,
    /// The end of the wait for unresponsive members.
    until: Time,
    /// The time of the next retry. `None` if all members have responded.
    due: Option<Time>,
    tick_due: Time,
    /// The batch that increments the tick. The tick is reported once the batch is durable.
    ticking: Option<Seq>,
    origin: ActorOrigin,
    /// True if a salvage lost rows of this actor. The store then needs a new actor even if it is confirmed.
    is_salvaged: bool,
}

/// The origin of this process's actor, which determines what a `Stale` verdict proves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ActorOrigin {
    /// The actor may belong to a stale copy.
    #[default]
    Unproven,
    /// Minted after the store was confirmed. A member that reports it as stale remembers more boots of an earlier
    /// store.
    Returned,
    /// Minted while giving up all earlier promises. Only a clone with a higher boot number can have made promises
    /// since.
    Reborn,
}

impl IdentityCheck {
    /// Starts the check. `confirmed` is true for a store that no other node knows, which needs no confirmation.
    fn new(confirmed: bool, now: Time, timeout: Duration) -> Self {
        let (until, tick_due) = (now + timeout, now + TICK_INTERVAL);
        Self { confirmed, until, due: Some(now), tick_due, ..Self::default() }
    }
}

impl LocalStore {
    pub(super) fn new(rows: &Rows, nonce: u64, now: Time, config: &Config) -> Self {
        let timeout = config.confirm_timeout;
        // A node that is alone has a new actor, and no peer to confirm it.
        let check = IdentityCheck { is_salvaged: rows.is_salvaged, ..IdentityCheck::new(rows.minted, now, timeout) };
        let Rows { boot, ticks, former, .. } = *rows;
        Self { nonce, boot, inherited_boot: 0, ticks, durable_ticks: ticks, former, timeout, check }
    }

    pub(super) const fn nonce(&self) -> u64 {
        self.nonce
    }

    pub(super) const fn boot(&self) -> u64 {
        self.boot
    }

    pub(super) const fn is_confirmed(&self) -> bool {
        self.check.confirmed
    }

    /// Returns whether this store votes on the successor of `layout`. A replacement store does not know its
    /// predecessor's promises, and abstains. A store that only changed its actor still knows them, and votes.
    pub(super) fn may_vote(&self, me: &Member, layout: &Layout) -> bool {
        let is_voter =
            layout.role(&me.node).is_some_and(|role| role.store == me.actor || Some(role.store) == self.former);
        is_voter && self.check.confirmed || layout.len() == 1
    }

    /// Records that another member has sent the layout.
    pub(super) const fn note_layout_received(&mut self) {
        self.check.has_layout = true;
    }

    /// Restarts the check in a new cluster, where no member can remember this store.
    pub(super) fn enter_cluster(&mut self, now: Time) {
        self.check = IdentityCheck::new(true, now, self.timeout);
    }

    /// Makes later boots and actors continue from the boot number of an earlier store of this node. With a lower number,
    /// a member that has not heard of them yet would take them for an old copy.
    pub(super) fn inherit_boot(&mut self, context: &mut Context<impl Storage>, me: &Member, boot: u64) {
        if boot > self.highest_boot() {
            self.inherited_boot = boot.min(TICKS_MAX - 1);
            self.save(context, me);
        }
    }

    fn highest_boot(&self) -> u64 {
        self.boot.max(self.inherited_boot)
    }

    pub(super) fn save(&self, context: &mut Context<impl Storage>, me: &Member) {
        let mut batch = self.row(me);
        match &self.former {
            Some(former) => batch.put(Space::Meta, rows::FORMER, rows::encode(former)),
            None => batch.remove(Space::Meta, rows::FORMER),
        }
        context.must_apply_identity(batch);
    }

    fn row(&self, me: &Member) -> Batch {
        let row = StoreRow { node: me.node.clone(), actor: me.actor, boot: self.highest_boot(), ticks: self.ticks };
        rows::batch(rows::STORE, &row)
    }

    /// Retries unresponsive members, increments the tick, and reports it once it is durable.
    pub(super) fn on_time(&mut self, context: &mut Context<impl Storage>, me: &Member, history: &History) {
        let now = context.now();
        if self.check.due.is_some_and(|due| due <= now) {
            let mut silent = witnesses(&me.node, history);
            if !self.check.confirmed && !self.check.has_layout {
                // A digest that differs from theirs makes them send the layout.
                let digest = history.digest();
                let request = NodeMessage::LayoutDigest(LayoutGossipDigest { hash: !digest.hash, ..digest });
                send_to_a_few(context, silent.clone(), &request);
            }
            silent.retain(|node| !self.check.responded.contains(node));
            self.check.due = None;
            if !silent.is_empty() || !self.check.confirmed {
                let is_late = self.check.confirmed && now >= self.check.until;
                self.check.due = Some(
                    now + if is_late {
                        SLOW_RETRY_INTERVAL + context.batch_window * 10
                    } else {
                        RETRY_INTERVAL + context.batch_window
                    },
                );
            }
            silent.into_iter().for_each(|node| context.send(node, self.report(me)));
        }
        if self.check.tick_due <= now {
            self.check.tick_due = now + TICK_INTERVAL;
            if self.check.confirmed && self.check.ticking.is_none() && !witnesses(&me.node, history).is_empty() {
                self.ticks = self.ticks.saturating_add(1).min(TICKS_MAX);
                // A failure is recorded in the trace, and the next tick retries.
                self.check.ticking = context.apply(self.row(me)).ok();
            }
        }
        if self.check.ticking.take_if(|seq| context.is_durable(*seq)).is_some() {
            self.durable_ticks = self.ticks;
            send_to_a_few(context, witnesses(&me.node, history), &self.report(me));
        }
    }

    const fn report(&self, me: &Member) -> NodeMessage {
        NodeMessage::StoreIdentity { actor: me.actor, boot: self.boot, nonce: self.nonce, tick: self.durable_ticks }
    }

    pub(super) fn next_wake(&self, me: &NodeId, history: &History) -> Time {
        let check = &self.check;
        let times_out = !check.confirmed && check.has_layout && self.has_response(&witnesses(me, history));
        check.due.into_iter().chain(times_out.then_some(check.until)).fold(check.tick_due, Time::min)
    }

    /// Schedules a check with owners of a new layout that may not know this store identity yet.
    pub(super) fn check_with_new_owners(&mut self, context: &Context<impl Storage>, history: &History) {
        if witnesses(context.me(), history).iter().any(|node| !self.check.responded.contains(node)) {
            self.check.due = Some(context.now());
        }
    }

    fn has_response(&self, witnesses: &[NodeId]) -> bool {
        witnesses.iter().any(|node| self.check.responded.contains(node))
    }

    /// Ends the check once an owner has responded and no other needs to be awaited.
    ///
    /// If the layout has no other owner, the store continues under a new actor, like one that starts alone. This
    /// happens when a layout was forced on the last survivor.
    pub(super) fn finish_check(
        &mut self,
        context: &Context<impl Storage>,
        membership: &Membership,
        history: &History,
    ) -> Option<NewActor> {
        if self.check.confirmed || history.layout().is_empty() {
            return None;
        }
        let (now, others) = (context.now(), witnesses(context.me(), history));
        let is_alone = others.is_empty();
        planted!(context.bugs(), WaitForNobody, is_alone = false);
        if is_alone {
            let reason = "the layout names no other owner that could remember this store";
            return Some(self.renew(now, false, None, reason));
        }
        let is_awaited = |node: &NodeId| !self.check.responded.contains(node) && membership.state_of(node).is_present();
        let is_over = !others.iter().any(is_awaited) || now >= self.check.until;
        self.check.confirmed = self.check.has_layout && self.has_response(&others) && is_over;
        (self.check.confirmed && self.check.is_salvaged).then(|| {
            self.check.origin = ActorOrigin::Returned;
            self.renew(now, false, self.voter(membership.me(), history.layout()), "a salvage lost rows of this store")
        })
    }

    /// Returns the actor that the layout names for this store. Under a new actor the store keeps that vote, provided
    /// that it has lost no promise.
    fn voter(&self, me: &Member, layout: &Layout) -> Option<ActorId> {
        layout.last_store(&me.node).filter(|store| *store == me.actor).or(self.former)
    }

    /// Handles a member's verdict on the identity that this process reported.
    pub(super) fn on_verdict(
        &mut self,
        context: &Context<impl Storage>,
        membership: &Membership,
        history: &History,
        from: NodeId,
        verdict: IdentityVerdict,
    ) -> Option<NewActor> {
        planted!(context.bugs(), TrustOldCopy, verdict = IdentityVerdict::Confirmed);
        match verdict {
            IdentityVerdict::Stale { boot } => {
                let forgot = match self.check.origin {
                    ActorOrigin::Unproven => true,
                    ActorOrigin::Returned => false,
                    // Otherwise the member has learned of two actors in the wrong order.
                    ActorOrigin::Reborn => boot > self.boot,
                };
                let former = self.voter(membership.me(), history.layout()).filter(|_| !forgot);
                let reason = alloc::format!("{from} remembers a later state of this store");
                self.boot = self.boot.max(boot);
                Some(self.renew(context.now(), forgot, former, &reason))
            }
            IdentityVerdict::Confirmed => {
                self.check.responded.insert(from);
                self.finish_check(context, membership, history)
            }
        }
    }

    /// Takes a new identity because the store has lost state: either a shard saw dots that the store does not remember
    /// issuing, or a layout names owners that it does not know.
    pub(super) fn on_forgotten(&mut self, context: &Context<impl Storage>, reason: &str) -> Option<NewActor> {
        planted!(context.bugs(), TrustOldCopy, return None);
        Some(self.renew(context.now(), true, None, reason))
    }

    /// Rejoins as a new store after the other members have stopped relying on this one. Its data is intact. The old
    /// actor is kept as `former`, so that it still has its vote if a revert makes it an owner again.
    pub(super) fn rejoin(&mut self, now: Time, actor: ActorId, reason: &str) -> NewActor {
        self.check.origin = if self.check.confirmed { ActorOrigin::Returned } else { ActorOrigin::Unproven };
        self.renew(now, false, Some(actor), reason)
    }

    /// Takes a new actor for another cluster. The sync marks of the old one must not count there, even after a crash.
    pub(super) fn change_cluster(&self) -> NewActor {
        NewActor { boot: self.boot, forgot: false, former: None, reason: "this store joins another cluster".into() }
    }

    /// Ends the check: the store continues under a new actor, keeping the objects but pulling every slice again.
    fn renew(&mut self, now: Time, forgot: bool, former: Option<ActorId>, reason: &str) -> NewActor {
        (self.check.confirmed, self.check.until) = (true, now + self.timeout);
        if forgot {
            self.check.origin = ActorOrigin::Reborn;
        }
        NewActor { boot: self.highest_boot().saturating_add(1), forgot, former, reason: reason.into() }
    }

    /// Mints a new actor and persists it before any dot is issued under it. Returns the effects of the new member
    /// record, and the events for the shards.
    pub(super) fn mint_actor(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &mut Membership,
        new: NewActor,
    ) -> (membership::Effects, Vec<ToShard>) {
        let NewActor { boot, forgot, former, reason } = new;
        let actor = ActorId(context.rng.u128());
        (self.boot, self.former) = (boot.min(TICKS_MAX), former);
        context.effects.event_as_cause(|| EventKind::ActorMinted { actor, reason });
        let mut effects = membership::Effects::default();
        membership.renew(context.now(), actor, self.boot, &mut effects);
        let mut events = Vec::from([ToShard::Reborn { actor, boot: self.boot }]);
        if forgot {
            // Before the new actor, under which the store no longer looks stale.
            context.persist(rows::batch(rows::STALE, &actor));
            events.push(ToShard::FoundStale(actor));
        }
        self.save(context, membership.me());
        if core::mem::take(&mut self.check.is_salvaged) {
            let mut batch = Batch::default();
            batch.remove(Space::Meta, rows::SALVAGED);
            context.persist(batch);
        }
        self.check.responded.clear();
        self.check.due = Some(context.now());
        (effects, events)
    }
}

/// Returns the other owners, which remember this store. If this node is the only owner, returns those of older active
/// layouts.
fn witnesses(me: &NodeId, history: &History) -> Vec<NodeId> {
    let others = |layout: &Layout| -> Vec<NodeId> { layout.owners().filter(|node| *node != me).cloned().collect() };
    let newest = others(history.layout());
    if !newest.is_empty() {
        return newest;
    }
    let before: SortedSet<NodeId> = history.active().flat_map(others).collect();
    before.into_iter().collect()
}

fn send_to_a_few(context: &mut Context<impl Storage>, mut nodes: Vec<NodeId>, message: &NodeMessage) {
    context.rng.shuffle(&mut nodes);
    nodes.into_iter().take(TICK_FANOUT).for_each(|node| context.send(node, message.clone()));
}
