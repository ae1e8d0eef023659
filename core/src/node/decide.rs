//! Proposals of new layout versions: changes that operators ask for, and changes that follow from the list of members.
//! Newcomers are let in together. A store that replaced another one may vote again. A node that has been dead for too
//! long is evicted.
//!
//! A node makes one attempt at a time. If two changes compete, the owners decide which comes first.

use alloc::collections::VecDeque;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use super::lives::Lives;
use super::removal::RemovalCheck;
use super::{Node, Output, rows};
use crate::id::{ActorId, NodeId, Token};
use crate::layout::{
    Acceptor, Active, Ballot, Change, ChangeError, Decision, Exclusion, Farewell, Layout, LayoutId, Plan, Proposal,
    Role, Step, Verdict,
};
use crate::limits;
use crate::membership::{Member, State};
use crate::message::NodeMessage;
use crate::planted::PlantedBug;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::{Batch, Space, Storage};
use crate::time::Time;

/// The time between the first newcomer and the change that lets it in, so that nodes that come together are let in
/// together.
const GATHER: Duration = Duration::from_millis(200);
/// Each next owner in line acts later by this, so that they seldom compete.
const STAGGER: Duration = Duration::from_millis(500);
/// The interval at which silent voters are asked again.
const ASK_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which an attempt is given up, and another one begun.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// The shortest and the longest pause, in milliseconds, of a proposer that was outbid.
const BACK_OFF_MS: (u64, u64) = (20, 300);
/// The time that an operator's wish may wait for a decision.
const WISH_TIMEOUT: Duration = Duration::from_secs(10);
/// Most wishes that wait; the next one is refused.
const WISHES_MAX: usize = 64;

/// An operator's wish for the layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    /// Several changes, applied in order, in one version.
    Changes {
        /// The version that the changes were planned for; `None` for the current one.
        base: Option<u64>,
        /// The changes.
        changes: Vec<Change>,
    },
    /// A return to the layout before all changes that are under way.
    Revert,
    /// Changes without a vote, because most owners are lost for ever. Data that only they hold is lost. If they are
    /// alive after all, they are overruled.
    Force {
        /// The changes.
        changes: Vec<Change>,
    },
}

/// A wish that waits for the owners.
#[derive(Clone, Debug)]
struct Waiting {
    token: Token,
    wish: Wish,
    until: Time,
    /// The layout that it led to when it was last proposed.
    wanted: Option<LayoutId>,
    check: Option<RemovalCheck>,
}

#[derive(Clone, Debug)]
struct Attempt {
    proposal: Proposal,
    ask_at: Time,
    until: Time,
}

/// A node's state in decisions about the layout.
#[derive(Clone, Debug)]
pub(super) struct Deciding {
    acceptor: Acceptor,
    /// The time at which a proposal was last accepted here, or at which this process began.
    accepted_at: Time,
    attempt: Option<Attempt>,
    /// The greatest round of any ballot that this node has seen.
    round: u64,
    not_before: Time,
    wishes: VecDeque<Waiting>,
    /// The time since which the list of members calls for another layout.
    wanted_since: Option<Time>,
    /// The time since which each dead owner is known to be dead.
    dead_since: SortedMap<NodeId, Time>,
    look_at: Time,
}

impl Deciding {
    pub(super) const fn new(acceptor: Acceptor, now: Time) -> Self {
        Self {
            acceptor,
            accepted_at: now,
            attempt: None,
            round: 0,
            not_before: now,
            wishes: VecDeque::new(),
            wanted_since: None,
            dead_since: SortedMap::new(),
            look_at: now,
        }
    }

    /// The layout that this node proposes or has accepted; of two, the one with the higher level.
    pub(super) fn proposed(&self) -> Option<&Layout> {
        let attempt = self.attempt.as_ref().map(|attempt| attempt.proposal.wanted());
        attempt.into_iter().chain(self.acceptor.any_accepted()).max_by_key(|layout| layout.level())
    }

    /// The time since which an owner of any active layout is known to be dead.
    pub(super) fn dead_since(&self, node: &NodeId) -> Option<Time> {
        self.dead_since.get(node).copied()
    }

    /// Notes that a node is up. The wish that has waited for that goes on at once.
    pub(super) fn hear(&mut self, from: &NodeId, now: Time) {
        let check = self.wishes.front_mut().and_then(|waiting| waiting.check.as_mut());
        if check.is_some_and(|check| check.hear(from)) {
            self.look_at = now;
        }
    }

    pub(super) fn next_wake(&self) -> Time {
        let attempt = self.attempt.as_ref().map(|attempt| attempt.ask_at.min(attempt.until));
        let wish = self.wishes.front().map(|wish| wish.until);
        [attempt, wish, Some(self.look_at)].into_iter().flatten().min().expect("there is one")
    }
}

impl<S: Storage> Node<S> {
    /// Takes an operator's wish. A forced change is made at once; others wait for the owners.
    pub(super) fn wish(&mut self, token: Token, wish: Wish) {
        if self.identity.is_none() || self.layout().is_empty() {
            return self.answer_wish(token, Err(ChangeError::NoCluster));
        }
        if let Wish::Force { changes } = &wish {
            let result = self.plan_force(changes).map(|layout| self.follow(layout));
            return self.answer_wish(token, result);
        }
        let waiting = self.deciding.wishes.len();
        if waiting >= WISHES_MAX {
            return self.answer_wish(token, Err(ChangeError::TooManyWaiting { waiting }));
        }
        let until = self.effects.now + WISH_TIMEOUT;
        self.deciding.wishes.push_back(Waiting { token, wish, until, wanted: None, check: None });
        self.deciding.look_at = self.effects.now;
    }

    /// Leaves out removals that the newest layout has already made while an older layout still counts on the node. To
    /// force such a removal means to stop waiting for that node.
    fn not_yet_made(&self, changes: &[Change]) -> Vec<Change> {
        let is_made = |change: &&Change| match change {
            Change::Remove { node, .. } => {
                !self.layout().is_owner(node) && self.history.active().any(|layout| layout.is_owner(node))
            }
            _ => false,
        };
        changes.iter().filter(|change| !is_made(change)).cloned().collect()
    }

    /// Returns the layout that these changes would lead to, and the data that would move.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub fn plan(&self, changes: &[Change]) -> Result<(Layout, Plan), ChangeError> {
        let next = self.layout().with(changes, &self.start.config.cluster)?;
        let after = Active::new(next.clone(), &self.start.config.cluster);
        Ok((next, Plan::new(self.history.newest(), &after)))
    }

    /// Returns the layout that forcing these changes would lead to. They may remove a node that only an older active layout
    /// still has.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub fn plan_force(&self, changes: &[Change]) -> Result<Layout, ChangeError> {
        self.layout().forced(&self.beside_readmissions(&self.not_yet_made(changes)), &self.start.config.cluster)
    }

    fn answer_wish(&mut self, token: Token, result: Result<LayoutId, ChangeError>) {
        self.effects.push(Output::LayoutChanged { token, result });
    }

    pub(super) fn decide_on_time(&mut self) {
        let now = self.effects.now;
        if self.identity.is_none() || self.deciding.next_wake() > now {
            return;
        }
        self.deciding.look_at = now + GATHER;
        self.return_if_excluded();
        self.note_the_dead();
        while self.deciding.wishes.front().is_some_and(|wish| wish.until <= now) {
            let wish = self.deciding.wishes.pop_front().expect("there is a first one");
            let owners = self.layout().len();
            self.answer_wish(wish.token, Err(ChangeError::NoMajority { owners }));
        }
        if let Some(attempt) = &mut self.deciding.attempt {
            if attempt.until <= now || attempt.proposal.base() != self.rings.id {
                self.deciding.attempt = None;
            } else if attempt.ask_at <= now {
                attempt.ask_at = now + ASK_INTERVAL;
                self.ask_voters();
            }
        }
        if self.deciding.attempt.is_none() && self.deciding.not_before <= now && self.trial.is_sure() {
            self.begin_attempt();
        }
    }

    fn begin_attempt(&mut self) {
        let Some(layout) = self.next_wanted() else { return };
        let now = self.effects.now;
        self.deciding.round = round_above(self.deciding.round, self.rng.u64());
        let ballot = Ballot { round: self.deciding.round, node: self.start.node.clone() };
        let proposal = Proposal::new(self.layout(), layout, ballot);
        let jitter = Duration::from_millis(self.rng.between(BACK_OFF_MS.0, BACK_OFF_MS.1));
        let until = now + ATTEMPT_TIMEOUT + jitter;
        self.deciding.attempt = Some(Attempt { proposal, ask_at: now + ASK_INTERVAL, until });
        self.note_level();
        self.ask_voters();
    }

    /// The next version to propose: that of the first operator's wish, else the one that follows from the list of
    /// members.
    fn next_wanted(&mut self) -> Option<Layout> {
        let active = self.history.active().count();
        while let Some(mut waiting) = self.deciding.wishes.pop_front() {
            // An earlier proposal may still be decided, so a wish that was proposed once is not refused any more.
            let is_checked = waiting.wanted.is_some() || waiting.wish == Wish::Revert;
            let result = self.layout_for(&waiting.wish, active).and_then(|layout| {
                Ok((is_checked || self.check_removal(&mut waiting.check, &layout)?).then_some(layout))
            });
            match result {
                Ok(Some(layout)) => {
                    waiting.wanted = Some(layout.id());
                    self.deciding.wishes.push_front(waiting);
                    return Some(layout);
                }
                Ok(None) => {
                    self.deciding.wishes.push_front(waiting);
                    break;
                }
                Err(error) => self.answer_wish(waiting.token, Err(error)),
            }
        }
        self.wanted_by_members(active).or_else(|| self.left_undecided())
    }

    /// The next version that fulfils a wish, while `active` versions are active.
    fn layout_for(&self, wish: &Wish, active: usize) -> Result<Layout, ChangeError> {
        let cluster = &self.start.config.cluster;
        match wish {
            _ if active >= limits::LAYOUTS_ACTIVE_MAX => Err(ChangeError::TooManyActive { active }),
            Wish::Changes { base: Some(planned), .. } if *planned != self.layout().version() => {
                Err(ChangeError::Stale { planned: *planned, current: self.layout().version() })
            }
            Wish::Changes { changes, .. } | Wish::Force { changes } => {
                let alone = self.check_raise(changes).and_then(|()| self.layout().with(changes, cluster));
                alone.and_then(|_| self.layout().with(&self.beside_readmissions(changes), cluster))
            }
            Wish::Revert => match self.history.revertible() {
                Some(earlier) => self.layout().reverted_to(earlier, cluster),
                None => Err(ChangeError::NothingToRevert),
            },
        }
    }

    /// A layout that this node has accepted without learning the outcome. Its proposer may be gone, and it may be
    /// decided already.
    fn left_undecided(&self) -> Option<Layout> {
        let accepted = self.deciding.acceptor.accepted(self.rings.id)?;
        let due = self.deciding.accepted_at + ATTEMPT_TIMEOUT + STAGGER * self.place_in_line()?;
        (due <= self.effects.now).then(|| accepted.clone())
    }

    /// The number of living owners that act before this one, at most 8; `None` if this node is no owner.
    fn place_in_line(&self) -> Option<u32> {
        let mut living = self.layout().owners().filter(|node| self.is_alive(node));
        let place = living.position(|node| *node == self.start.node)?;
        Some(u32::try_from(place).unwrap_or(u32::MAX).min(8))
    }

    /// The layout that follows from the list of members, once it is this node's turn to propose it.
    fn wanted_by_members(&mut self, active: usize) -> Option<Layout> {
        let now = self.effects.now;
        let place = self.place_in_line();
        let changes: Vec<Change> = if place.is_some() {
            let changes = self.changes_for_members().into_iter();
            changes.chain(self.raise_when_due()).chain(self.change_of_group()).collect()
        } else {
            self.reopened_group().into_iter().collect()
        };
        if changes.is_empty() || active >= limits::LAYOUTS_ACTIVE_MAX {
            self.deciding.wanted_since = None;
            return None;
        }
        let since = *self.deciding.wanted_since.get_or_insert(now);
        if now.since(since) < GATHER + STAGGER * place.unwrap_or(0) {
            return None;
        }
        self.layout().with(&changes, &self.start.config.cluster).ok()
    }

    fn is_alive(&self, node: &NodeId) -> bool {
        *node == self.start.node || self.membership.member(node).is_some_and(|known| known.member.state == State::Alive)
    }

    fn living_members(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().map(|known| &*known.member).filter(|member| member.state == State::Alive)
    }

    /// True if a member has another store than this one, unless it is known to be an older one: news of members may be
    /// older than the layout.
    fn has_newer_store(&self, member: &Member, store: ActorId) -> bool {
        let is_old = |lives: &Lives| lives.is_before(member.actor, store);
        member.actor != store && !self.lives.get(&member.node).is_some_and(is_old)
    }

    /// True if a member has told this node of its store, which is durable then. A process that ends before it has heard that
    /// it is a member comes back with another store, and the first one could never vote.
    fn has_entered(&self, member: &Member) -> bool {
        self.lives.get(&member.node).is_some_and(|lives| lives.is_confirmed(member.actor))
    }

    /// Changes for owners whose store is not the one in the layout. They may not vote until the layout names their new
    /// store.
    fn readmissions(&self) -> impl Iterator<Item = Change> {
        let changed = |member: &&Member| {
            self.layout().role(&member.node).is_some_and(|role| self.has_newer_store(member, role.store))
        };
        let readmit = |member: &Member| Change::Readmit { node: member.node.clone(), store: member.actor };
        self.living_members().filter(changed).map(readmit)
    }

    /// Adds all pending readmissions to a change. After an owner has gone, the remaining voters might be too few to let
    /// the others vote again.
    fn beside_readmissions(&self, changes: &[Change]) -> Vec<Change> {
        self.readmissions().chain(changes.iter().cloned()).collect()
    }

    fn changes_for_members(&self) -> Vec<Change> {
        let is_new = |member: &&Member| {
            let excluded = self.layout().exclusion(&member.node);
            let has_returned = |excluded: &Exclusion| self.has_newer_store(member, excluded.store);
            !self.layout().is_owner(&member.node) && excluded.is_none_or(has_returned) && self.has_entered(member)
        };
        let admit = |member: &Member| Change::Admit { node: member.node.clone(), role: role_of(member) };
        let mut changes: Vec<Change> =
            self.readmissions().chain(self.living_members().filter(is_new).map(admit)).collect();
        let remove = |node: &NodeId, why| Change::Remove { node: node.clone(), why };
        // Some owners have already left for good: a late revert can make such a node an owner again after it has handed
        // over everything.
        let has_left = |node: &NodeId, role: &Role| self.membership.has_left(node, role.store);
        let gone = self.layout().roles().filter(|(node, role)| has_left(node, role));
        changes.extend(gone.map(|(node, _)| remove(node, Farewell::Removed)));
        if let Some(evict_after) = self.start.config.evict_after.filter(|_| self.can_do_without_the_dead()) {
            let now = self.effects.now;
            let dead = self.deciding.dead_since.iter().filter(|(_, since)| now.since(**since) >= evict_after);
            let waits = |node: &NodeId| self.layout().role(node).is_some_and(|role| !has_left(node, role));
            // With fewer owners than copies, no node could take over the dead one's data.
            let spare = self.layout().len().saturating_sub(usize::from(self.start.config.cluster.replication.n.get()));
            let owners = dead.filter(|(node, _)| waits(node)).take(spare);
            changes.extend(owners.map(|(node, _)| remove(node, Farewell::Evicted)));
        }
        changes
    }

    /// True if new owners could pull the data of the dead ones. That needs fewer dead owners than a write quorum, so
    /// that no acknowledged write is only on them. Otherwise the change would never end.
    fn can_do_without_the_dead(&self) -> bool {
        let has_left =
            |node: &NodeId| self.membership.member(node).is_some_and(|known| known.member.state == State::Left);
        let dead = self.deciding.dead_since.keys().filter(|node| !has_left(node)).count();
        dead < usize::from(self.start.config.cluster.replication.w.get())
    }

    /// Notes the time since which owners are dead, also those of older layouts that are still active.
    fn note_the_dead(&mut self) {
        let now = self.effects.now;
        let is_dead = |node: &NodeId| {
            self.membership.member(node).is_none_or(|known| matches!(known.member.state, State::Dead | State::Left))
        };
        let owners = self.history.active().flat_map(Layout::owners);
        let dead: SortedSet<NodeId> =
            owners.filter(|node| **node != self.start.node && is_dead(node)).cloned().collect();
        self.deciding.dead_since.retain(|node, _| dead.contains(node));
        for node in dead {
            self.deciding.dead_since.entry(node).or_insert(now);
        }
    }

    /// Sends the current question to every voter that has not answered it, and asks this node last.
    fn ask_voters(&mut self) {
        let Some(attempt) = &self.deciding.attempt else { return };
        let question = attempt.proposal.question();
        let silent: Vec<NodeId> = attempt.proposal.silent().cloned().collect();
        let me = self.start.node.clone();
        for node in silent.iter().filter(|node| **node != me) {
            self.send(node.clone(), NodeMessage::Decision(question.clone()));
        }
        if silent.contains(&me)
            && let Some(answer) = self.vote(question)
        {
            self.take_vote(&me, answer);
        }
    }

    pub(super) fn on_decision(&mut self, from: &NodeId, decision: Decision) {
        if decision.base != self.rings.id {
            // One of the two nodes has missed a version.
            return self.compare_layout(from.clone());
        }
        if decision.ballot.round >= limits::COUNTER_MAX {
            return self.reject(from.clone(), "a ballot of a round that no proposer reaches".to_string());
        }
        self.deciding.round = self.deciding.round.max(decision.ballot.round);
        match decision.verdict {
            Verdict::Prepare | Verdict::Accept { .. } => {
                if let Some(answer) = self.vote(decision) {
                    self.send(from.clone(), NodeMessage::Decision(answer));
                }
            }
            Verdict::Promise { .. } | Verdict::Accepted | Verdict::Outbid => self.take_vote(from, decision),
        }
    }

    /// This node's vote on a ballot; it is durable before it is sent. A store that replaced another one does not know
    /// the old store's promises, and abstains. A store that only has a new actor still knows them, and votes.
    fn vote(&mut self, decision: Decision) -> Option<Decision> {
        let is_mine = |store| store == self.actor() || Some(store) == self.former;
        let is_voter = self.layout().role(&self.start.node).is_some_and(|role| is_mine(role.store));
        let trusts_itself = self.start.config.has_bug(PlantedBug::VoteAfterLoss);
        if !(is_voter && self.trial.is_sure() || self.layout().len() == 1 || trusts_itself) {
            return None;
        }
        if self.start.config.has_bug(PlantedBug::TwoContents) {
            self.deciding.acceptor = Acceptor::default();
        }
        let answer = self.deciding.acceptor.answer(decision)?;
        if answer.verdict == Verdict::Accepted {
            self.deciding.accepted_at = self.effects.now;
        }
        self.note_level();
        let mut batch = Batch::default();
        batch.put(Space::Meta, rows::ACCEPTOR, rows::encode(&self.deciding.acceptor));
        self.must_apply(batch);
        Some(answer)
    }

    fn take_vote(&mut self, from: &NodeId, answer: Decision) {
        let now = self.effects.now;
        let Some(attempt) = &mut self.deciding.attempt else { return };
        match attempt.proposal.take(from, answer) {
            Step::Wait => {}
            Step::AskToAccept => {
                attempt.ask_at = now + ASK_INTERVAL;
                self.ask_voters();
            }
            Step::Outbid(round) => {
                self.deciding.round = self.deciding.round.max(round);
                self.deciding.attempt = None;
                let back_off = Duration::from_millis(self.rng.between(BACK_OFF_MS.0, BACK_OFF_MS.1));
                self.deciding.not_before = now + back_off;
                self.deciding.look_at = self.deciding.look_at.min(now + back_off);
            }
            Step::Decided(layout) => {
                self.deciding.attempt = None;
                self.follow(layout);
            }
        }
    }

    /// Acts under a layout that was decided or forced, and sends it to all owners.
    fn follow(&mut self, layout: Layout) -> LayoutId {
        let id = layout.id();
        self.history.follow(layout, &self.start.config.cluster);
        self.layout_changed();
        self.tell_of_layout(id);
        let concerned: Vec<NodeId> = self.history.active().flat_map(Layout::owners).cloned().collect();
        for node in self.living_others().into_iter().filter(|node| concerned.contains(node)) {
            self.send(node, NodeMessage::Layout(self.history.news()));
        }
        id
    }

    /// Answers the wishes that the new layout fulfils.
    pub(super) fn end_wishes(&mut self) {
        let id = self.rings.id;
        self.deciding.wanted_since = None;
        self.deciding.look_at = self.effects.now;
        let is_met = |waiting: &Waiting| waiting.wanted == Some(id);
        while self.deciding.wishes.front().is_some_and(is_met) {
            let met = self.deciding.wishes.pop_front().expect("there is a first one");
            self.answer_wish(met.token, Ok(id));
        }
    }

    /// Gives up all that this node owns. The node leaves once everything is handed over.
    pub(super) fn leave(&mut self, token: Token) {
        let node = self.start.node.clone();
        if self.standing.leaving {
            let id = self.rings.id;
            return self.answer_wish(token, Ok(id));
        }
        if self.identity.is_some() && !self.layout().is_owner(&node) && self.may_go() {
            let id = self.rings.id;
            self.answer_wish(token, Ok(id));
            return self.leave_now();
        }
        let changes = alloc::vec![Change::Remove { node, why: Farewell::Removed }];
        self.wish(token, Wish::Changes { base: None, changes });
    }
}

/// Returns a round above all that were seen. Its lower half is random, because a ballot must never be used twice. A
/// proposer that is not a voter forgets its ballots when it restarts; one that lost its disk even forgets its boots.
const fn round_above(heard: u64, random: u64) -> u64 {
    (((heard >> u32::BITS) + 1) << u32::BITS) | (random >> u32::BITS)
}

/// The role of a new owner.
fn role_of(member: &Member) -> Role {
    Role::of(member.node.clone(), member.zone.clone(), member.weight, member.actor)
}
