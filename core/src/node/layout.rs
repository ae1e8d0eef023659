//! The node's own steps through a layout change: it learns new versions, reports its progress, lets its slices advance,
//! and tells other nodes. Each step is durable before the node acts on it. New versions are proposed in `decide`.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Node, Output, rows};
use crate::event::EventKind;
use crate::hash::{Position, Slice};
use crate::id::{ActorId, Key, NodeId};
use crate::layout::{Farewell, History, Layout, LayoutId, Learned, News, NewsDigest, Role, bit};
use crate::membership::{self, State};
use crate::message::NodeMessage;
use crate::planted::PlantedBug;
use crate::sorted::SortedMap;
use crate::storage::{Batch, Space, Storage};
use crate::time::Time;

/// The number of members that are sent news at once; they pass it on.
const FANOUT: usize = 3;
/// The shortest interval between two rounds of news.
const NEWS_PAUSE: Duration = Duration::from_millis(50);
/// The interval at which the layout is compared with one random member when there is no news.
const COMPARE_INTERVAL: Duration = Duration::from_secs(2);

/// An excluded node must have been dead for this long before its confirmation is no longer waited for. That is longer
/// than most broken links or suspended processes last. The wait is needed because a client that is cut off together
/// with the node may still read there.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(30);

/// The node's progress under the newest layout.
#[derive(Clone, Debug)]
pub(super) struct Standing {
    /// The slices of which this store holds all that the node owns under the newest layout, one bit each.
    pub(super) synced: u64,
    /// The same under any layout, since this store began its current life.
    pub(super) ever_synced: u64,
    /// The slices that the shards no longer read under an older layout.
    moved: u64,
    /// The slices of which this store holds no objects of other owners, and no hint.
    cleared: u64,
    pub(super) objects_pulled: u64,
    /// The last key that a pull found corrupt, and the node at which it is.
    pub(super) waits_for: Option<(Key, NodeId)>,
    /// True if there is news that was not sent yet.
    is_news: bool,
    /// Nodes that lack something of what this one knows. They are told with the next round of news: an answer at once would
    /// be answered at once, as long as both find out more.
    behind: BTreeSet<NodeId>,
    news_due: Time,
    compare_due: Time,
    /// True if this process was an owner with a confirmed store. A layout that excludes it then tells it to leave. A
    /// process that finds itself excluded when it starts comes back as a new one.
    was_owner: bool,
    /// True if the node owns nothing any more, and leaves once it has handed over its data.
    pub(super) leaving: bool,
}

impl Standing {
    /// A clause that names the corrupt key for which a pull still waits; empty if there is none.
    pub(super) fn corrupt_key(&self) -> String {
        let waiting = self.waits_for.iter().find(|(key, _)| self.ever_synced & bit(Position::of(key).slice()) == 0);
        waiting.map_or_else(String::new, |(key, giver)| {
            let key = key.as_str();
            alloc::format!(
                "; the key {key:?} is corrupt at {giver}: if no owner has an intact replica, write or delete it"
            )
        })
    }

    pub(super) const fn new(now: Time) -> Self {
        Self {
            synced: 0,
            ever_synced: 0,
            waits_for: None,
            moved: 0,
            cleared: 0,
            objects_pulled: 0,
            is_news: false,
            behind: BTreeSet::new(),
            news_due: now,
            compare_due: now,
            was_owner: false,
            leaving: false,
        }
    }

    /// Notes that no slice counts as synced any more.
    pub(super) const fn unsync(&mut self) {
        (self.synced, self.ever_synced, self.objects_pulled) = (0, 0, 0);
    }

    pub(super) fn next_wake(&self) -> Time {
        if self.has_news() { self.news_due.min(self.compare_due) } else { self.compare_due }
    }

    fn has_news(&self) -> bool {
        self.is_news || !self.behind.is_empty()
    }
}

impl<S: Storage> Node<S> {
    /// The newest layout.
    pub(super) fn layout(&self) -> &Layout {
        self.history.layout()
    }

    pub(super) fn on_layout_digest(&mut self, from: &NodeId, theirs: &NewsDigest) {
        if *theirs != self.history.digest() {
            self.send(from.clone(), NodeMessage::Layout(self.history.news()));
        }
    }

    pub(super) fn on_layout(&mut self, from: &NodeId, news: &News) {
        if self.history.tells(news) {
            self.trial.told = true;
            return;
        }
        // Two operators have forced different layouts under one version. All nodes follow the same one of them; the
        // event tells operators.
        if let Some(version) = self.history.disagreement(news) {
            let other = from.clone();
            self.effects.event(|| EventKind::TwoLayouts { other, version });
        }
        self.learn_layout(news);
        self.trial.told = true;
        if !self.history.tells(news) {
            self.standing.behind.insert(from.clone());
        }
    }

    /// Compares this node's knowledge of the layout with that of another node.
    pub(super) fn compare_layout(&mut self, with: NodeId) {
        self.send(with, NodeMessage::LayoutDigest(self.history.digest()));
    }

    pub(super) fn learn_layout(&mut self, news: &News) {
        let alone = self.layout().len() == 1 && self.layout().is_owner(&self.start.node);
        let Learned { newer, changed } = self.history.learn(news, &self.start.config.cluster);
        if newer {
            self.layout_changed();
            // A node that is alone lets the next owner in itself, and that is durable first. If it hears of other
            // owners, its store is an old copy.
            if alone && self.layout().len() > 1 {
                self.on_forgotten("a layout names other owners, and this store has forgotten them");
            }
        } else if changed {
            // Slices that other nodes know to be settled are settled here too, durably first.
            if !self.history.is_routed_by(&self.rings) {
                self.save_layout();
            }
            self.move_on();
            self.spread_soon();
        }
    }

    /// Acts on a newer layout: makes it durable before any node or shard acts under it, then spreads it.
    pub(super) fn layout_changed(&mut self) {
        (self.standing.synced, self.standing.moved, self.standing.cleared) = (0, 0, 0);
        let (version, owners) = (self.layout().version(), self.layout().len());
        let owners = u32::try_from(owners).unwrap_or(u32::MAX);
        self.effects.event_as_cause(|| EventKind::LayoutChanged { version, owners });
        self.note_replaced_stores(self.rings.clone().layout());
        self.save_layout();
        self.move_on();
        self.end_wishes();
        self.ask_new_members();
        self.note_exclusion();
        self.spread_now();
    }

    /// Records this node's own progress, and advances every slice as far as the known progress of all nodes allows.
    pub(super) fn move_on(&mut self) {
        let me = self.start.node.clone();
        let Standing { synced, moved, .. } = self.standing;
        if self.history.active().any(|layout| layout.is_owner(&me)) {
            let news = self.history.track(&me, synced, moved);
            self.standing.is_news |= news;
        }
        if !self.history.is_settled() {
            self.advance();
        }
        if self.standing.synced == u64::MAX {
            self.history.forget_retired();
        }
        self.follow_rings();
    }

    /// Advances every slice as far as the known progress of all nodes allows.
    fn advance(&mut self) {
        let me = &self.start.node;
        // A dead node may never be synced, so reads do not wait for it. A suspected one may be alive, and is waited
        // for.
        let members = &self.membership;
        let is_present = |node: &NodeId| members.member(node).is_some_and(|known| known.member.state.is_present());
        let awaited = |node: &NodeId| node == me || is_present(node);
        let waits = self.start.config.has_bug(PlantedBug::WaitForRemoved);
        let given_up = if waits { SortedMap::new() } else { self.given_up() };
        let gone = |node: &NodeId, store| members.has_left(node, store) || given_up.get(node) == Some(&store);
        if self.history.advance(self.start.config.cluster.replication, awaited, gone) {
            self.save_layout();
        }
    }

    /// Updates the rings to the known state of the layout, and reports the slices that have passed to their new owners.
    fn follow_rings(&mut self) {
        if self.history.is_routed_by(&self.rings) {
            return;
        }
        let before = core::mem::replace(&mut self.rings, self.history.rings());
        let version = self.rings.id.version;
        let had_passed = |slice: Slice| before.id.version == version && before.is_settled(slice);
        let passes = |slice: &Slice| self.rings.is_settled(*slice) && !had_passed(*slice);
        let passed: Vec<Slice> = Slice::all().filter(passes).collect();
        for slice in passed {
            self.effects.event(|| EventKind::SlicePassed { slice: slice.number(), version });
        }
    }

    /// Nodes that own nothing any more and have been dead for long, each with the store that it had. Every former owner
    /// must confirm that it refuses old reads, so a change would never end if it waited for these.
    fn given_up(&self) -> SortedMap<NodeId, ActorId> {
        let now = self.effects.now;
        let for_long =
            |node: &NodeId| self.deciding.dead_since(node).is_some_and(|since| now.since(since) >= GIVEN_UP_AFTER);
        let is_dead = |node: &NodeId| match self.membership.member(node).map(|known| &known.member) {
            Some(member) if member.state != State::Dead => false,
            // A process that has announced its stop serves no more reads.
            Some(member) if member.stopped => true,
            _ => for_long(node),
        };
        let is_excluded = |node: &NodeId, role: &Role| {
            self.layout().exclusion(node).is_some_and(|exclusion| exclusion.store == role.store)
        };
        let roles = self.history.active().flat_map(Layout::roles);
        let given_up = roles.filter(|(node, role)| is_excluded(node, role) && is_dead(node));
        given_up.map(|(node, role)| (node.clone(), role.store)).collect()
    }

    /// Saves the layout. All messages that depend on it wait until it is durable.
    pub(super) fn save_layout(&mut self) {
        self.note_level();
        let mut batch = Batch::default();
        batch.put(Space::Meta, rows::LAYOUT, rows::encode(&self.history.row(&self.start.node)));
        self.must_apply(batch);
        self.follow_rings();
    }

    /// Replaces the whole history when a cluster is founded or entered.
    pub(super) fn begin_history(&mut self, history: History) {
        self.history = history;
        self.standing = Standing::new(self.effects.now);
        self.rings = self.history.rings();
    }

    /// Notes that a shard holds all that this node owns of a slice under a layout.
    pub(super) fn on_slice_synced(&mut self, slice: Slice, layout: LayoutId, objects: u64) {
        self.standing.ever_synced |= bit(slice);
        if layout != self.rings.id {
            return;
        }
        let before = self.standing.synced;
        self.standing.synced |= bit(slice);
        self.standing.objects_pulled += objects;
        if before != self.standing.synced {
            self.move_on();
            self.spread_soon();
        }
        if before != u64::MAX && self.standing.synced == u64::MAX {
            let objects = core::mem::take(&mut self.standing.objects_pulled);
            self.effects.event_as_cause(|| EventKind::Synced { objects });
        }
    }

    /// Notes that a shard no longer reads these slices under an older layout than this one.
    pub(super) fn on_slices_moved(&mut self, layout: LayoutId, slices: u64) {
        if layout == self.rings.id && self.standing.moved | slices != self.standing.moved {
            self.standing.moved |= slices;
            self.move_on();
            self.spread_soon();
        }
    }

    /// Notes which of a shard's `slices` hold no objects of other owners: those in `cleared`.
    pub(super) fn on_slices_cleared(&mut self, layout: LayoutId, slices: u64, cleared: u64) {
        if layout == self.rings.id {
            self.standing.cleared = (self.standing.cleared & !slices) | cleared;
            self.leave_if_cleared();
        }
    }

    /// Begins to leave if the layout excludes this store, and stays if it no longer does.
    pub(super) fn note_exclusion(&mut self) {
        match self.exclusion() {
            // The node is running when it is removed: it hands over its data, then leaves.
            Some(Farewell::Removed) if self.standing.was_owner => {
                if !core::mem::replace(&mut self.standing.leaving, true) {
                    self.effects.event_as_cause(|| EventKind::Leaving);
                }
            }
            Some(_) => {}
            None => self.standing.leaving = false,
        }
    }

    /// The reason why the layout excludes this store; `None` if it does not.
    fn exclusion(&self) -> Option<Farewell> {
        let exclusion = self.layout().exclusion(&self.start.node)?;
        (exclusion.store == self.actor()).then_some(exclusion.why)
    }

    /// Comes back as a new store if the layout has excluded this one while it was away. It waits until no active layout
    /// names the old store: until then, other nodes may still have to pull data from it.
    pub(super) fn return_if_excluded(&mut self) {
        let names_me = |layout: &Layout| layout.role(&self.start.node).is_some_and(|role| role.store == self.actor());
        let (is_owner, was_owner) = (names_me(self.layout()), self.history.active().any(names_me));
        self.standing.was_owner |= self.trial.is_sure() && is_owner;
        if self.exclusion().is_some() && !self.standing.leaving && self.trial.is_sure() && !was_owner {
            self.standing.was_owner = false;
            self.return_as_another("the layout has excluded this store while it was away");
        }
    }

    /// The number of slices, of 64, that are handed over completely; `None` unless this node is leaving for good.
    #[must_use]
    pub const fn slices_handed_over(&self) -> Option<u32> {
        if self.standing.leaving { Some(self.standing.cleared.count_ones()) } else { None }
    }

    pub(super) fn leave_if_cleared(&mut self) {
        if self.standing.leaving && self.may_go() && self.standing.cleared == u64::MAX && self.rings.is_all_settled() {
            self.leave_now();
        }
    }

    /// Tells the other members that this node has left for good. They no longer wait for its answers, so this store
    /// sends none. A process that starts with it joins as a new store.
    pub(super) fn leave_now(&mut self) {
        let mut effects = membership::Effects::default();
        self.membership.leave(self.effects.now, &mut effects);
        self.return_as_another("this store has left for good");
        self.carry_out(effects);
        self.effects.event_as_cause(|| EventKind::Left);
        self.effects.push(Output::Left);
    }

    pub(super) const fn spread_soon(&mut self) {
        self.standing.is_news = true;
    }

    /// Sends the layout to a few members, and to all that lack something of it.
    pub(super) fn spread_now(&mut self) {
        self.standing.is_news = true;
        self.tell_news();
    }

    fn tell_news(&mut self) {
        self.standing.news_due = self.effects.now + NEWS_PAUSE;
        let mut listeners = core::mem::take(&mut self.standing.behind);
        if core::mem::take(&mut self.standing.is_news) {
            let mut others = self.living_others();
            self.rng.shuffle(&mut others);
            listeners.extend(others.into_iter().take(FANOUT));
        }
        for listener in listeners {
            self.send(listener, NodeMessage::Layout(self.history.news()));
        }
    }

    pub(super) fn layout_on_time(&mut self) {
        let now = self.effects.now;
        if self.standing.has_news() && self.standing.news_due <= now {
            self.tell_news();
        }
        if self.standing.compare_due <= now {
            self.standing.compare_due = now + COMPARE_INTERVAL;
            // A member that reads waited for may have died.
            self.move_on();
            let others = self.living_others();
            if let Some(other) = self.rng.pick(&others).cloned() {
                self.compare_layout(other);
            }
        }
    }

    /// The other members that are alive.
    pub(super) fn living_others(&self) -> Vec<NodeId> {
        let members = self.membership.members().map(|known| &known.member);
        let others = members.filter(|member| member.node != self.start.node && member.state == State::Alive);
        others.map(|member| member.node.clone()).collect()
    }
}
